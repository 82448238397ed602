"""Conformance tests for `Beacon`, the public source of randomness for ticket lotteries.

A beacon publishes one signature for each numbered round, at a fixed time. The tests run against the in-memory
beacon and against the drand client with a local fake server.
"""

from types import SimpleNamespace

import pytest

from tests.support.drand import PUBLIC_KEY, Fault, drand_double
from tests.support.manual_clock import ManualClock
from veltrix.adapters.drand.relays import DrandRelays
from veltrix.adapters.memory import MemoryBeacon
from veltrix.domain.draws.protocol import round_time_ms
from veltrix.ports.errors import Unavailable

ROUND = 40_000_000


@pytest.fixture(params=["memory", "drand"])
def source(request):
    """A namespace with a `beacon`, its `clock` set to the time of `ROUND`, and `set_down` to fake an
    outage.
    """
    clock = ManualClock(round_time_ms(ROUND))
    if request.param == "memory":
        beacon = MemoryBeacon(clock)
        yield SimpleNamespace(
            beacon=beacon, clock=clock, set_down=lambda down: setattr(beacon, "is_down", down)
        )
        return
    with drand_double(clock.now_ms) as double:
        yield SimpleNamespace(
            beacon=DrandRelays([double.url], PUBLIC_KEY, timeout_s=60),
            clock=clock,
            set_down=lambda down: setattr(double, "fault", Fault.DOWN if down else None),
        )


async def test_each_round_has_a_stable_unique_signature(source):
    """A signature is 48 bytes in lower-case hex."""
    signature = await source.beacon.signature(ROUND)
    assert (len(signature), bytes.fromhex(signature).hex()) == (96, signature)
    source.clock.ms += 10**10
    assert await source.beacon.signature(ROUND) == signature
    assert await source.beacon.signature(ROUND + 1) != signature


async def test_a_round_is_unavailable_before_its_time(source):
    """The newest round is never returned in its place."""
    source.clock.ms = round_time_ms(ROUND + 1) - 1
    with pytest.raises(Unavailable):
        await source.beacon.signature(ROUND + 1)
    source.clock.ms += 1
    assert await source.beacon.signature(ROUND + 1)


async def test_beacon_is_unavailable_during_outage_and_recovers(source):
    source.set_down(True)
    with pytest.raises(Unavailable):
        await source.beacon.signature(ROUND)
    source.set_down(False)
    assert await source.beacon.signature(ROUND)
