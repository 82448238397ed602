"""Tests for competing notice planners: one plans a partition, and the others stand by until its position
stops advancing.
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
async def stage():
    return await NotificationHarness(notices=CountedNotices()).begin()


async def set_up_two_planners(harness):
    """Return an event, the active planner, and a planner that it has fenced off."""
    event = await harness.event()
    await harness.register(event, "Ada")
    await harness.publish()
    first, second = harness.new_process(), harness.new_process()
    await second.plan()
    await harness.register(event, "Bob")
    await harness.publish()
    await first.plan()
    await second.plan()
    return event, first, second


async def test_fenced_planner_does_not_write_while_the_other_advances(stage):
    event, first, second = await set_up_two_planners(stage)
    for name in ("Eve", "Dan", "Kim"):
        record_calls = stage.notices.record_calls
        registration = await stage.register(event, name)
        await stage.publish()
        await first.plan()
        await second.plan()
        assert stage.notices.record_calls == record_calls + 1
        assert len(await stage.kinds_and_recipients(registration)) == 1


async def test_standby_takes_over_when_the_position_stops_advancing(stage):
    event, _, second = await set_up_two_planners(stage)
    await second.plan()
    dan = await stage.register(event, "Dan")
    await stage.publish()
    await second.plan()
    await second.plan()
    assert len(await stage.kinds_and_recipients(dan)) == 1
    kim = await stage.register(event, "Kim")
    await stage.publish()
    await second.plan()
    assert len(await stage.kinds_and_recipients(kim)) == 1, "the second planner now owns the partition"


async def test_standby_does_not_take_over_from_a_lagging_but_advancing_planner(stage):
    event, first, second = await set_up_two_planners(stage)
    for name in ("Dan", "Kim", "Lea"):
        await stage.register(event, name)
        await stage.publish()
        record_calls = stage.notices.record_calls
        await second.plan()
        assert stage.notices.record_calls == record_calls
        await first.plan()


async def test_standby_ignores_facts_from_the_feed(stage):
    event, _, second = await set_up_two_planners(stage)
    await stage.register(event, "Dan")
    second.planner.receive(stage.hint(stage.facts[-1:]))
    position_reads = stage.notices.position_reads
    assert not await second.planner.step()
    assert stage.notices.position_reads == position_reads
