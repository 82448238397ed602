"""Counts the database calls of a paid purchase, from the order until the buyer is sent to the ticket.

One buyer a second uses three web processes, and returns together with the provider's webhook. Processing and
the background work of all web processes count, but the notification service does not run. Time is virtual,
so a buyer's wait shows how many calls were made in a row.
"""

import asyncio
from statistics import median

import pytest

from tests.support.failing_database import CountingDatabase
from tests.support.outages import in_simulated_time
from tests.support.site.paying_crowd import paying_crowd

pytestmark = pytest.mark.extended

BUYERS = 120
CALL_S = 0.02
AFTERMATH_S = 45
"""Long enough for all background work that follows the last purchase."""


@in_simulated_time
async def test_a_paid_purchase_makes_at_most_35_calls_and_15_in_a_row(monkeypatch):
    database = CountingDatabase(monkeypatch)
    async with paying_crowd(seed=0) as crowd:

        async def buy(number):
            await asyncio.sleep(number)
            return await crowd.buy(number)

        async def sell(buyers):
            database.calls.clear()
            _, *journeys = await asyncio.gather(asyncio.sleep(BUYERS + AFTERMATH_S), *map(buy, range(buyers)))
            return database.calls.copy(), journeys

        await asyncio.gather(asyncio.sleep(AFTERMATH_S), *(crowd.buy(BUYERS + number) for number in range(6)))
        database.call_s = CALL_S
        idle_calls, _ = await sell(0)
        calls, journeys = await sell(BUYERS)
    in_all = (calls.total() - idle_calls.total()) / BUYERS
    in_a_row = (median(journey.waited_s for journey in journeys) - 2 * crowd.provider.response_s) / CALL_S
    assert in_all <= 35, calls - idle_calls
    assert round(in_a_row) <= 15
