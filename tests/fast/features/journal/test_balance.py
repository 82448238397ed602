"""Tests of the money journal's continuous balance check and of its lag metric.

The journal lists charges and money movements (entries), derived from the facts in the ledger. The check
compares a registration's rows with its stored account. `Sale` produces facts for one event in memory.
"""

import asyncio
from dataclasses import replace
from unittest.mock import AsyncMock

import pytest

from tests.support.domain.partition import ORGANIZER
from tests.support.journal import Sale, create_journal
from tests.support.manual_clock import ManualClock
from tests.support.observability.samples import total
from tests.support.platform import until
from veltrix.adapters.memory import MemoryJournal
from veltrix.domain.commands import Actor, LeaveOccurrence
from veltrix.features.journal.balance import BalanceCheck
from veltrix.observability.logging import captured
from veltrix.observability.metrics import Metrics
from veltrix.ports.errors import Unavailable
from veltrix.ports.journal import RowFilter


class FaultyJournalStore(MemoryJournal):
    """A journal store that counts reads and can drop rows or be unavailable."""

    reads = 0
    loses_rows = False
    is_down = False

    async def append(self, partition, before, after, batch):
        stored = replace(batch, rows=batch.rows[1:]) if self.loses_rows else batch
        return await super().append(partition, before, after, stored)

    async def rows(self, selection, after, limit):
        if self.is_down:
            raise Unavailable("the disk")
        self.reads += 1
        return await super().rows(selection, after, limit)


class CheckedSale(Sale):
    """A sale with a journal, a balance check and a store that can be made to fail."""

    def __init__(self, recorded=""):
        super().__init__(recorded)
        self.store = FaultyJournalStore()
        self.metrics = Metrics()
        self.balance = BalanceCheck(self.store, self.metrics)
        self.journal = create_journal(self.ledger, self.store, on_stored=self.balance.rows_stored)

    def sell(self):
        registration = self.register("std")
        self.pay(registration, 4_000)
        return registration

    async def run_checks(self):
        """Run pending checks, and return the total numbers of balanced and unbalanced results."""
        await self.journal.catch_up()
        await self.balance.check_next()
        return [
            total(self.metrics, "veltrix_journal_checks_total", outcome=outcome)
            for outcome in ("balanced", "unbalanced")
        ]


@pytest.mark.parametrize("recorded", ["", "five partly paid orders"])
async def test_only_registrations_with_new_rows_are_read(recorded):
    """A later payment shares the pending check of its sale. The second run finds nothing new."""
    sale = CheckedSale(recorded)
    first, *_ = sale.registrations() or [sale.sell() for _ in range(5)]
    await sale.journal.catch_up()
    sale.pay(first, 1_000)
    assert (await sale.run_checks(), sale.store.reads) == ([5, 0], 5)
    assert (await sale.run_checks(), sale.store.reads) == ([5, 0], 5)
    sale.pay(first, 500)
    assert (await sale.run_checks(), sale.store.reads) == ([6, 0], 6)


async def test_lost_row_is_detected_and_logged_with_its_registration():
    sale = CheckedSale()
    sale.store.loses_rows, registration = True, sale.sell()
    with captured() as lines:
        assert await sale.run_checks() == [0, 1]
    assert [(line["message"], line["registration"]) for line in lines] == [
        ("journal_unbalanced", registration)
    ]


async def test_missing_entry_is_detected_when_the_next_row_is_checked():
    sale = CheckedSale()
    registration = sale.sell()
    sale.ledger.all[-1].fact.entries = ()  # the payment's fact loses its money movements
    sale.pay(registration, 1_000)
    assert await sale.run_checks() == [0, 1]


async def test_money_in_transit_is_balanced():
    """Money is in transit when a rebooking has left its old date but not reached the new one.

    Release 0.7.0 could leave it there permanently, so an alert would never end.
    """
    sale = CheckedSale()
    old = sale.sell()
    new = sale.register("std")
    leave_old_date = LeaveOccurrence(
        old, sale.partition.registration(old).person, to=new, ticket_numbers=(1,)
    )
    sale.submit(leave_old_date, actor=Actor.SYSTEM)
    assert await sale.run_checks() == [2, 0]


async def test_check_is_retried_after_an_outage_and_skipped_after_a_journal_reset():
    """The reset journal is rebuilt, which adds one check for each of the two sales."""
    sale = CheckedSale()
    sale.sell()
    sale.store.is_down = True
    with pytest.raises(Unavailable):
        await sale.run_checks()
    sale.store.is_down = False
    assert await sale.run_checks() == [1, 0]
    sale.sell()
    await sale.journal.catch_up()
    partition = 0
    cursor = (await sale.store.cursors())[partition]
    assert await sale.store.reset(partition, cursor)
    await sale.balance.check_next()
    assert await sale.run_checks() == [3, 0]


async def test_lag_persists_across_retries_until_rows_are_stored(monkeypatch):
    monkeypatch.setattr("veltrix.features.journal.journal.JOURNAL_DELAY_S", 0.001)
    sale = Sale()
    clock = ManualClock()
    store = MemoryJournal()
    sale.register("std")
    journal = create_journal(sale.ledger, store, clock=clock)
    attempts = []

    async def count_attempt():
        attempts.append(clock.ms)

    store.append = AsyncMock(side_effect=Unavailable("the disk"))
    clock.ms += 200_000
    task = asyncio.create_task(journal.run(lambda: count_attempt))
    await until(lambda: len(attempts) > 2)
    assert journal.lag_s == pytest.approx(200)
    del store.append
    await until(lambda: journal.lag_s == 0)
    assert await journal.select(RowFilter(ORGANIZER), None, 9)
    task.cancel()
    await asyncio.gather(task, return_exceptions=True)
