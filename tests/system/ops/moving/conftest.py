"""The cluster fixture for tests of `veltrix move` and `veltrix restore`."""

from __future__ import annotations

from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from tests.support.engines import PostgresServer
from tests.support.moving.prepared import Cluster, temporary_cluster


@pytest.fixture
async def cluster(
    tmp_path: Path, kafka_broker: str, postgres_server: PostgresServer, etcd_server: str
) -> AsyncIterator[Cluster]:
    """A prepared, empty cluster."""
    async with temporary_cluster(
        tmp_path / "cluster", kafka_broker, postgres_server, etcd_server
    ) as new_cluster:
        yield new_cluster
