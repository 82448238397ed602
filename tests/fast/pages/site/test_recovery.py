"""How long paying buyers wait when a service stops, and after an outage has ended, in virtual time."""

from __future__ import annotations

import asyncio
from contextlib import asynccontextmanager, nullcontext, suppress
from unittest.mock import patch

import pytest

from tests.support.failing_database import FailingDatabase
from tests.support.outages import in_simulated_time
from tests.support.payments.shop import create_held_order, online_shop
from tests.support.site.paying_crowd import RATE_LIMIT, DistantProvider, paying_crowd
from veltrix.ports.errors import OutcomeUnknown, Unavailable

pytestmark = pytest.mark.extended

GOAL_S = 3
AFTER_RECOVERY_S = 2
HAND_OVER_S = 1.4
KAFKA_TIMEOUT_S = 10


@asynccontextmanager
async def database_refuses(crowd, database):
    with patch.object(database, "fault", "refuses"):
        yield


@asynccontextmanager
async def database_hangs(crowd, database):
    with patch.object(database, "fault", "hangs"):
        yield


@asynccontextmanager
async def log_refuses(crowd, database):
    with patch.object(crowd.platform.log, "append", side_effect=Unavailable("no leader")):
        yield


@asynccontextmanager
async def log_hangs(crowd, database):
    append, recovered = crowd.platform.log.append, asyncio.Event()

    async def append_after_recovery(partition, record):
        with suppress(TimeoutError):
            await asyncio.wait_for(recovered.wait(), KAFKA_TIMEOUT_S)
            return await append(partition, record)
        raise OutcomeUnknown("message timed out")

    with patch.object(crowd.platform.log, "append", append_after_recovery):
        yield
    recovered.set()


@asynccontextmanager
async def provider_is_down(crowd, database):
    with patch.object(crowd.provider, "is_down", new=True):
        yield


@asynccontextmanager
async def processing_stops(crowd, database):
    await crowd.platform.stop_processing()
    yield
    await crowd.platform.start_processing()


@asynccontextmanager
async def web_process_stops(crowd, database):
    await crowd.stop_web_process()
    yield


OUTAGES = [database_refuses, database_hangs, log_refuses, log_hangs, provider_is_down, processing_stops]


@pytest.mark.parametrize(
    "outage_s", [12, *(pytest.param(seconds, marks=pytest.mark.slow) for seconds in (1, 3, 23, 70, 300))]
)
@pytest.mark.parametrize("outage", OUTAGES)
@in_simulated_time
async def test_every_waiting_buyer_continues_within_2_s_of_a_recovery(monkeypatch, outage, outage_s):
    database = FailingDatabase(monkeypatch)
    async with paying_crowd(seed=outage_s) as crowd:
        journeys = await crowd.buy_during(outage(crowd, database), outage_s)
    recovered_s = crowd.recovered_s
    ends_s = [
        wait.end_s for journey in journeys for wait in journey if wait.start_s < recovered_s < wait.end_s
    ]
    # More buyers than the provider accepts in a second must also queue for its rate limit.
    queue_s = len(ends_s) / RATE_LIMIT.buyers_per_s if len(ends_s) > RATE_LIMIT.buyers_per_s else 0
    assert max(ends_s) - recovered_s <= AFTER_RECOVERY_S + queue_s
    assert len(crowd.provider.pages) == len(journeys)


@pytest.mark.parametrize("seed", [0, *(pytest.param(seed, marks=pytest.mark.slow) for seed in range(1, 5))])
@pytest.mark.parametrize("stop", [processing_stops, web_process_stops])
@in_simulated_time
async def test_no_buyer_waits_over_3_s_for_a_ticket_when_a_service_stops(stop, seed):
    async with paying_crowd(seed) as crowd:
        journeys = await crowd.buy_during(stop(crowd, None), HAND_OVER_S)
    assert max(journey.waited_s for journey in journeys) <= GOAL_S


@in_simulated_time
async def test_no_worker_opens_a_payment_that_a_slow_request_is_opening():
    async with paying_crowd(seed=0) as crowd:
        crowd.provider.response_s = 8
        journeys = await crowd.buy_during(nullcontext(), 0)
    assert [*crowd.provider.openings.values()] == [1] * len(journeys)


async def test_a_second_page_awaits_the_checkout_that_the_first_page_is_opening(monkeypatch):
    async with online_shop() as (platform, provider, event):
        _, link = await create_held_order(platform, event)
        distant = DistantProvider()
        distant.response_s = 2
        monkeypatch.setattr(provider, "open", distant.open)
        pages = await asyncio.gather(*(platform.public.get(f"/r/{link}/checkout") for _ in range(2)))
        (checkout,) = distant.pages
        assert [page.headers["location"].endswith(checkout) for page in pages] == [True, True]
        assert distant.openings.total() == 1


async def test_a_payment_survives_minutes_in_which_its_start_is_undecided():
    async with online_shop() as (platform, _, event):
        _, link = await create_held_order(platform, event)
        await platform.stop_processing()
        await platform.public.get(f"/r/{link}/checkout")
        await asyncio.sleep(120)
        await platform.start_processing()
        await asyncio.sleep(1)
        assert 'id="provider"' in (await platform.public.get(f"/r/{link}/pay")).text
