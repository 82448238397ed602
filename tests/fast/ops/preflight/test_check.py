"""The whole examination, and the command that shows it."""

from __future__ import annotations

import socket
import time

from tests.support.engines import free_port
from tests.support.preflight.fitting import codes, configured
from tests.support.preflight.loopback import LOOPBACK
from veltrix.ops.preflight import Level, examine


def pointing_at(endpoint):
    """A configuration whose engines are all at one address."""
    where = {"kafka_bootstrap_servers": endpoint, "postgres_hosts": endpoint, "etcd_endpoints": endpoint}
    return configured(**(LOOPBACK | where))


async def test_engines_that_are_down_are_findings():
    """Where nothing listens each engine is a finding, and the verdict is not good."""
    verdict = await examine(pointing_at(f"127.0.0.1:{free_port()}"))
    down = {"kafka_unreachable", "postgres_unreachable", "etcd_unreachable", "mail_server"}
    assert codes(verdict.findings) >= down
    assert not verdict.good
    assert Level.UNKNOWN in {finding.level for finding in verdict.findings}


async def test_engines_that_hang_are_findings_too():
    """What accepts connections and never says a word is given up within some seconds."""
    with socket.create_server(("127.0.0.1", 0), backlog=64) as mute:
        began_s = time.monotonic()
        verdict = await examine(pointing_at(f"127.0.0.1:{mute.getsockname()[1]}"))
        took_s = time.monotonic() - began_s
    assert codes(verdict.findings) >= {"kafka_unreachable", "postgres_unreachable", "etcd_unreachable"}
    assert took_s < 30, "bounded, also on a machine that is busy"


async def test_the_gravest_comes_first():
    """Dangers stand before what could not be judged, and advice comes last; nothing is said twice."""
    verdict = await examine(pointing_at(f"127.0.0.1:{free_port()}"))
    order = [list(Level).index(finding.level) for finding in verdict.findings]
    assert order == sorted(order)
    assert len(set(verdict.findings)) == len(verdict.findings)
