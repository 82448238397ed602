"""Tests for competing planners, which turn a log partition's facts into notices (queued mails).

The shared store keeps a position, the number of the last planned fact. A planner that writes from an outdated
position is fenced off (rejected), and stands by until the position stops advancing although facts are
waiting.
"""

from __future__ import annotations

import pytest

from tests.support.notification.harness import NotificationHarness
from veltrix.adapters.memory import MemoryNotices


class CountedNotices(MemoryNotices):
    """A notice store that counts calls to `position` and `record`."""

    position_reads = 0
    record_calls = 0

    async def position(self, *args, **kwargs):
        self.position_reads += 1
        return await super().position(*args, **kwargs)

    async def record(self, *args, **kwargs):
        self.record_calls += 1
        return await super().record(*args, **kwargs)


@pytest.fixture
async def harness():
    return await NotificationHarness(notices=CountedNotices()).begin()


async def set_up_two_planners(harness):
    """Return an event, the active planner, and a planner that it has fenced off."""
    event = await harness.event()
    await harness.register(event, "Ada")
    await harness.publish()
    active, standby = harness.new_process(), harness.new_process()
    await standby.plan()
    await harness.register(event, "Bob")
    await harness.publish()
    await active.plan()
    await standby.plan()
    return event, active, standby


async def test_fenced_planner_does_not_write_while_the_other_advances(harness):
    event, active, standby = await set_up_two_planners(harness)
    for name in ("Eve", "Dan", "Kim"):
        record_calls = harness.notices.record_calls
        registration = await harness.register(event, name)
        await harness.publish()
        await active.plan()
        await standby.plan()
        assert harness.notices.record_calls == record_calls + 1
        assert len(await harness.kinds_and_recipients(registration)) == 1


async def test_standby_takes_over_when_the_position_stops_advancing(harness):
    """The standby needs two rounds: one to see the waiting fact, and one to see that nobody has planned
    it.
    """
    event, _, standby = await set_up_two_planners(harness)
    await standby.plan()
    dan = await harness.register(event, "Dan")
    await harness.publish()
    await standby.plan()
    await standby.plan()
    assert len(await harness.kinds_and_recipients(dan)) == 1
    kim = await harness.register(event, "Kim")
    await harness.publish()
    await standby.plan()
    assert len(await harness.kinds_and_recipients(kim)) == 1, "the standby now owns the partition"


async def test_standby_does_not_take_over_from_a_lagging_but_advancing_planner(harness):
    event, active, standby = await set_up_two_planners(harness)
    for name in ("Dan", "Kim", "Lea"):
        await harness.register(event, name)
        await harness.publish()
        record_calls = harness.notices.record_calls
        await standby.plan()
        assert harness.notices.record_calls == record_calls
        await active.plan()


async def test_standby_ignores_facts_from_the_feed(harness):
    event, _, standby = await set_up_two_planners(harness)
    await harness.register(event, "Dan")
    standby.planner.receive(harness.hint(harness.facts[-1:]))
    position_reads = harness.notices.position_reads
    assert not await standby.planner.step()
    assert harness.notices.position_reads == position_reads
