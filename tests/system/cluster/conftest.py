"""Cluster fixtures. Tests are skipped if Kafka, PostgreSQL or etcd is missing (tests/support/engines.py)."""

from __future__ import annotations

import shutil
import tempfile
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import pytest

from tests.support.cluster.console import ClusterCli
from tests.support.cluster.running import Cluster
from tests.support.engines import PostgresServer, unavailable
from veltrix.lab.cluster.tools import EngineMissing, Tools


@pytest.fixture
async def cluster(
    tmp_path: Path, kafka_broker: str, postgres_server: PostgresServer, etcd_server: str
) -> AsyncIterator[Cluster]:
    """A prepared cluster with no processes. Processes that a test starts are stopped afterwards."""
    new_cluster = Cluster(
        tmp_path, kafka_broker, postgres_server, etcd_server, f"run_{tmp_path.name[-12:].lower()}"
    )
    await new_cluster.prepare()
    try:
        yield new_cluster
    finally:
        await new_cluster.close()


@pytest.fixture
def console(engine_tools: Tools) -> Iterator[ClusterCli]:
    """A runner of `veltrix cluster` commands in a temporary directory, whose cluster is removed
    afterwards.
    """
    try:
        engine_tools.kafka()
        engine_tools.etcd()
        engine_tools.postgres_programs()
    except EngineMissing as missing:
        unavailable(missing)
    runner = ClusterCli(Path(tempfile.mkdtemp(prefix="veltrix-test-cluster-", dir="/var/tmp")))
    yield runner
    runner.run("down", "--remove")
    shutil.rmtree(runner.directory, ignore_errors=True)
