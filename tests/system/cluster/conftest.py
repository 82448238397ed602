"""Clusters for tests; where an engine is missing, their tests are skipped (tests/support/engines.py)."""

from __future__ import annotations

import shutil
import tempfile
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import pytest

from tests.support.cluster.console import Console
from tests.support.cluster.running import Cluster
from tests.support.engines import PostgresServer, unavailable
from veltrix.lab.cluster.tools import EngineMissing, Tools


@pytest.fixture
async def cluster(
    tmp_path: Path, kafka_broker: str, postgres_server: PostgresServer, etcd_server: str
) -> AsyncIterator[Cluster]:
    """A prepared cluster without processes; what a test starts ends with it."""
    made = Cluster(tmp_path, kafka_broker, postgres_server, etcd_server, f"run_{tmp_path.name[-12:].lower()}")
    await made.prepare()
    try:
        yield made
    finally:
        await made.close()


@pytest.fixture
def console(engine_tools: Tools) -> Iterator[Console]:
    """A directory for a cluster; whatever runs there is stopped and removed at the end."""
    try:
        engine_tools.kafka()
        engine_tools.etcd()
        engine_tools.postgres_programs()
    except EngineMissing as missing:
        unavailable(missing)
    made = Console(Path(tempfile.mkdtemp(prefix="veltrix-test-cluster-", dir="/var/tmp")))
    yield made
    made.run("down", "--remove")
    shutil.rmtree(made.directory, ignore_errors=True)
