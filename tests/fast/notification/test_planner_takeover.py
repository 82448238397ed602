"""Tests for competing notice planners: one plans a partition, and the others stand by until its position
stops advancing.
"""

from __future__ import annotations

import pytest

from tests.support.notification.stage import Stage
from veltrix.adapters.memory import MemoryNotices


class CountedNotices(MemoryNotices):
    """A notice store that counts calls to `position` and `record`."""

    looks = 0
    tries = 0

    async def position(self, *args, **kwargs):
        self.looks += 1
        return await super().position(*args, **kwargs)

    async def record(self, *args, **kwargs):
        self.tries += 1
        return await super().record(*args, **kwargs)


@pytest.fixture
async def stage():
    return await Stage(notices=CountedNotices()).begin()


async def met(stage):
    """Return an event, the active planner, and a planner that it has fenced off."""
    event = await stage.event()
    await stage.register(event, "Ada")
    await stage.publish()
    first, second = stage.parts(), stage.parts()
    await second.plan()
    await stage.register(event, "Bob")
    await stage.publish()
    await first.plan()
    await second.plan()
    return event, first, second


async def test_fenced_planner_does_not_write_while_the_other_advances(stage):
    event, first, second = await met(stage)
    for name in ("Eve", "Dan", "Kim"):
        record_calls = stage.notices.tries
        registration = await stage.register(event, name)
        await stage.publish()
        await first.plan()
        await second.plan()
        assert stage.notices.tries == record_calls + 1
        assert len(await stage.told(registration)) == 1


async def test_standby_takes_over_when_the_position_stops_advancing(stage):
    event, _, second = await met(stage)
    await second.plan()
    dan = await stage.register(event, "Dan")
    await stage.publish()
    await second.plan()
    await second.plan()
    assert len(await stage.told(dan)) == 1
    kim = await stage.register(event, "Kim")
    await stage.publish()
    await second.plan()
    assert len(await stage.told(kim)) == 1, "the second planner now owns the partition"


async def test_standby_does_not_take_over_from_a_lagging_but_advancing_planner(stage):
    event, first, second = await met(stage)
    for name in ("Dan", "Kim", "Lea"):
        await stage.register(event, name)
        await stage.publish()
        record_calls = stage.notices.tries
        await second.plan()
        assert stage.notices.tries == record_calls
        await first.plan()


async def test_standby_ignores_facts_from_the_feed(stage):
    event, _, second = await met(stage)
    await stage.register(event, "Dan")
    second.planner.receive(stage.hint(stage.facts[-1:]))
    position_reads = stage.notices.looks
    assert not await second.planner.step()
    assert stage.notices.looks == position_reads
