"""After a start, a large event is loaded while the other events of its partition go on."""

from __future__ import annotations

import asyncio
from contextlib import asynccontextmanager

import pytest

from tests.support.draws import open_draw
from tests.support.platform import running_platform
from veltrix.domain import limits
from veltrix.features.events.draw_worker import DRAW_LOAD_CHECKS, DRAW_POLL_S
from veltrix.ports.errors import Unavailable

LOAD_S = 4


@pytest.fixture(autouse=True)
def _small_events_count_as_large(monkeypatch):
    monkeypatch.setattr(limits, "LARGE_EVENT_TICKETS", 2)
    monkeypatch.setattr(limits, "READ_WAIT_S", 1)


@asynccontextmanager
async def stopped_with_large_draws(count=1, failed_loads=0):
    """Yield a platform without processing, draws that load slowly, a small event, and the loaded draws."""
    async with running_platform() as platform:
        draws = [await open_draw(platform, beacon=False) for _ in range(count)]
        for draw in draws:
            await draw.enter("Ada")
            await draw.enter("Bo")
        small_event = await platform.open_event()
        await platform.stop_processing()
        load, loads = platform.ledger.load, []

        async def load_slowly(partition, needs):
            loaded = await load(partition, needs)
            for event in needs.events - {small_event}:
                loads.append(event)
                await asyncio.sleep(LOAD_S)
                if len(loads) <= failed_loads:
                    raise Unavailable("no primary")
            return loaded

        platform.ledger.load = load_slowly
        yield platform, draws, small_event, loads


async def test_a_draw_that_became_due_during_a_stop_delays_no_other_event():
    async with stopped_with_large_draws() as (platform, (draw,), small_event, loads):
        draw.advance_clock(draw.closes_ms)
        await asyncio.sleep(2)
        await platform.start_processing()
        await asyncio.sleep(1)
        assert (await asyncio.wait_for(platform.register(small_event), 0.5)).status_code == 201
        assert (await asyncio.wait_for(draw.finish(), LOAD_S + 2)).draw.entries == 2
        assert loads == [draw.event]


@pytest.mark.parametrize("index", [0, 1])
async def test_an_entry_that_arrives_during_the_preloading_is_not_lost(index):
    """One draw is being loaded, and the other one is next. Neither is loaded twice."""
    async with stopped_with_large_draws(count=2) as (platform, draws, _, loads):
        await platform.start_processing()
        await asyncio.sleep(1)
        await draws[index].enter("Cy")
        await asyncio.sleep(2 * LOAD_S)
        assert (await draws[index].finish()).draw.entries == 3
        assert sorted(loads) == sorted(draw.event for draw in draws)


async def test_a_draw_closes_although_its_preloading_failed():
    async with stopped_with_large_draws(failed_loads=1) as (platform, (draw,), _, _):
        draw.advance_clock(draw.closes_ms)
        await platform.start_processing()
        await asyncio.sleep(2 * LOAD_S + limits.BACKOFF_MAX_S + 3)
        assert (await draw.stored_event()).draw.entries == 2


async def test_a_draw_closes_without_an_announcement_in_the_end(monkeypatch):
    """A partition's owner may be of an older release."""
    monkeypatch.setattr(limits, "LARGE_EVENTS_PRELOADED", 0)
    async with stopped_with_large_draws() as (platform, (draw,), _, _):
        draw.advance_clock(draw.closes_ms)
        await platform.start_processing()
        await asyncio.sleep(DRAW_LOAD_CHECKS * limits.DRAW_RETRY_S + LOAD_S + 1)
        assert (await draw.stored_event()).draw.entries == 2


async def test_a_draw_that_has_grown_large_stays_in_a_full_cache_and_closes_on_time(monkeypatch):
    monkeypatch.setattr(limits, "EVENTS_CACHED", 1)
    async with running_platform() as platform:
        draw = await open_draw(platform, beacon=False)
        await draw.enter("Ada")
        await draw.enter("Bo")
        await platform.register(await platform.open_event())
        draw.advance_clock(draw.closes_ms)
        await asyncio.sleep(DRAW_POLL_S + 3)
        assert (await draw.stored_event()).draw.entries == 2
