"""What tests of moves and restores share."""

from __future__ import annotations

from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from tests.support.engines import PostgresServer
from tests.support.moving.prepared import Cluster, clusters


@pytest.fixture
async def cluster(
    tmp_path: Path, kafka_broker: str, postgres_server: PostgresServer, etcd_server: str
) -> AsyncIterator[Cluster]:
    """A prepared cluster that nobody has used."""
    async with clusters(tmp_path / "cluster", kafka_broker, postgres_server, etcd_server) as made:
        yield made
