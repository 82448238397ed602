"""The console's Money tab shows the same data with and without its caches.

This is checked after each step of a "story", a seeded random sequence of orders, payments and refunds.
"""

import sys
from contextlib import asynccontextmanager
from unittest.mock import patch

import pytest

from tests.support.money_stories.in_process import run_in_process
from tests.support.money_stories.mutants import planted
from tests.support.money_stories.player import Player
from tests.support.money_stories.story import BOOKS_SEEDS, DAYS_EVERY, PARTIAL_REFUNDS_EVERY, play
from tests.support.simulator.mutants.planting import Patch
from veltrix.features.payments.bank.refund_list import BankRefundList
from veltrix.features.payments.lists import PaymentListOperations
from veltrix.features.registrations.order_rows.reader import OrderRows

pytestmark = pytest.mark.extended

# The seed selects a story's theme: two stories about disputes and payouts, three general ones, one about
# partial refunds, and one about cancelled days.
SEEDS = (*BOOKS_SEEDS[:2], 1, 2, 6, PARTIAL_REFUNDS_EVERY, DAYS_EVERY)
STALE_CACHES = {
    # An order's row is never replaced.
    "payments": Patch(
        "veltrix.adapters.memory.order_rows",
        "rows[row.registration] = row\n",
        "rows.setdefault(row.registration, row)\n",
    ),
    # The journal cache advances its position but loses its rows.
    "journal": Patch(
        "veltrix.features.payments.lists", "[event.id] = position, rows", "[event.id] = position, []"
    ),
    # The refund list ignores the registrations that the order rows name.
    "refunds": Patch("veltrix.features.payments.bank.refund_list", "in result.registrations", "in ()"),
}
"""Source patches (module, old text, new text) that each break one cache."""


@asynccontextmanager
async def without_caches():
    """Read directly from the ledger and the journal, leaving the caches untouched."""

    def from_ledger(refunds, *query):
        return refunds._queries.registrations(*query)

    with (
        patch.object(OrderRows, "of_event", lambda orders, event: orders._scan(event, sys.maxsize)),
        patch.object(PaymentListOperations, "_journal_cache", property(lambda _: {}), create=True),
        patch.object(BankRefundList, "_registrations", from_ledger),
    ):
        yield


async def read_money_tab(player: Player, event: str) -> dict:
    return {
        "sums": (await player.read(f"/v1/events/{event}/summary")).get("payments"),
        "payments": await player.read(f"/v1/events/{event}/payments"),
        "refunds": await player.read(f"/v1/events/{event}/transfer-refunds"),
    }


def play_and_compare(seed: int):
    """Return the story, and each of its Money tabs with and without caches."""
    tabs = []
    observe = Player.refresh_snapshot

    async def observe_money_tabs(player):
        snapshot = await observe(player)
        for event in sorted({registration.event.id for registration in snapshot.registrations}):
            cached = await read_money_tab(player, event)
            async with without_caches():
                tabs.append((cached, await read_money_tab(player, event)))
        return snapshot

    with patch.object(Player, "refresh_snapshot", observe_money_tabs):
        return run_in_process(seed, lambda transport: play(transport, seed)), tabs


@pytest.mark.alike(every=3)
@pytest.mark.parametrize("seed", SEEDS)
def test_cached_money_tab_equals_the_uncached_one(seed):
    story, tabs = play_and_compare(seed)
    assert not story.violations, str(story)
    assert any(uncached["payments"]["items"] for _, uncached in tabs)
    for cached, uncached in tabs:
        assert cached == uncached, str(story)


@pytest.mark.parametrize("cache", STALE_CACHES)
def test_a_planted_bug_in_a_cache_causes_a_difference(cache):
    """This shows that the stories exercise each of the three caches."""
    with planted(STALE_CACHES[cache]):
        assert any(cached != uncached for seed in SEEDS for cached, uncached in play_and_compare(seed)[1])
