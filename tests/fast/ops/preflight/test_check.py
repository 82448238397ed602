"""Tests for `examine`, the preflight check of a deployment's fitness for production, when the engines (Kafka,
PostgreSQL and etcd) are unreachable.

The verdict lists findings, each with a code and a severity level. `UNKNOWN` marks what could not be checked.
"""

from __future__ import annotations

import asyncio
import socket

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.engines import free_port
from tests.support.preflight.loopback import LOOPBACK
from tests.support.preflight.valid_config import codes, load_valid_config
from veltrix.ops.preflight import Level, examine


def config_for_endpoint(endpoint):
    """Return a configuration whose engines are all at one address."""
    addresses = {"kafka_bootstrap_servers": endpoint, "postgres_hosts": endpoint, "etcd_endpoints": endpoint}
    return load_valid_config(**(LOOPBACK | addresses))


async def test_unreachable_engines_are_reported():
    verdict = await examine(config_for_endpoint(f"127.0.0.1:{free_port()}"))
    down = {"kafka_unreachable", "postgres_unreachable", "etcd_unreachable", "mail_server"}
    assert codes(verdict.findings) >= down
    assert not verdict.is_production_ready
    assert Level.UNKNOWN in {finding.level for finding in verdict.findings}


async def test_unresponsive_engines_time_out_and_are_reported():
    with socket.create_server(("127.0.0.1", 0), backlog=64) as silent_server:
        async with asyncio.timeout(HANG_TIMEOUT_S):
            verdict = await examine(config_for_endpoint(f"127.0.0.1:{silent_server.getsockname()[1]}"))
    assert codes(verdict.findings) >= {"kafka_unreachable", "postgres_unreachable", "etcd_unreachable"}


async def test_findings_are_unique_and_sorted_by_severity():
    verdict = await examine(config_for_endpoint(f"127.0.0.1:{free_port()}"))
    order = [list(Level).index(finding.level) for finding in verdict.findings]
    assert order == sorted(order)
    assert len(set(verdict.findings)) == len(verdict.findings)
