"""Tests that the stored money journal stays complete despite crashes, missed facts and concurrent processes.

The journal derives its rows from facts, which are delivered to it or read from the ledger, the authoritative
database. `Sale` produces facts in memory, or has the recorded facts of rules without a journal.
"""

import asyncio

import pytest

from tests.support.domain.partition import ORGANIZER
from tests.support.journal import Sale, all_rows, create_journal
from tests.support.money_stories.in_process import VirtualClock
from tests.support.outages import in_simulated_time
from tests.support.platform import until
from veltrix.adapters.memory import MemoryJournal
from veltrix.domain import limits
from veltrix.ports.errors import OutcomeUnknown, Unavailable
from veltrix.ports.journal import RowFilter


class FlakyJournalStore(MemoryJournal):
    """A journal store that yields before each write and counts writes.

    If `fails` is set, two of every three writes raise an error.
    """

    def __init__(self, *, fails=False):
        super().__init__()
        self.fails = fails
        self.writes = 0

    async def append(self, *arguments):
        await asyncio.sleep(0)
        self.writes += 1
        if self.fails and self.writes % 3 == 1:
            raise Unavailable("killed before the commit")
        stored = await super().append(*arguments)
        if self.fails and self.writes % 3 == 2:
            raise OutcomeUnknown("killed after the commit")
        return stored


@pytest.fixture(autouse=True)
def small_pages(monkeypatch):
    monkeypatch.setattr(limits, "READER_PAGE_FACTS", 3)
    monkeypatch.setattr(limits, "JOURNAL_PAGE_ROWS", 4)
    monkeypatch.setattr("veltrix.features.journal.journal.JOURNAL_DELAY_S", 0.001)
    monkeypatch.setattr("veltrix.foundation.records.fact_reader.READER_STANDBY_S", 0.01)
    monkeypatch.setattr("veltrix.foundation.records.fact_reader.READER_TAKEOVER_S", 0.2)


def sell(sale, count):
    """Add `count` orders. Each produces three facts and three rows: a charge and two payments."""
    registrations = [sale.register("std") for _ in range(count)]
    for registration in registrations:
        sale.pay(registration, 4_000)
        sale.pay(registration, 6_000)
    return sale


def deliver_facts(journal, facts):
    for fact in facts:
        journal.apply_fact(fact)


async def rebuild_rows(sale):
    """Return the expected rows, by building a new journal from the whole ledger."""
    return await all_rows(create_journal(sale.ledger, MemoryJournal()))


@pytest.mark.parametrize("is_recorded", [False, True])
async def test_journal_resumes_after_crashes_without_lost_or_duplicate_rows(is_recorded):
    sale = Sale("five paid orders") if is_recorded else sell(Sale(), 5)
    store = FlakyJournalStore(fails=True)
    crashes = 0
    while True:
        try:
            rows = await all_rows(create_journal(sale.ledger, store))
            break
        except (Unavailable, OutcomeUnknown):
            crashes += 1
    assert crashes > 3
    assert (len(rows), rows) == (15, await rebuild_rows(sale))


@pytest.mark.parametrize("is_recorded", [False, True])
async def test_concurrent_processes_each_see_every_row_once(is_recorded):
    sale = Sale("five paid orders") if is_recorded else sell(Sale(), 5)
    store = FlakyJournalStore()
    results = await asyncio.gather(*(all_rows(create_journal(sale.ledger, store)) for _ in range(3)))
    assert results == [await rebuild_rows(sale)] * 3


async def test_delivered_facts_need_no_ledger_read_and_free_tickets_no_write():
    sale = sell(Sale(), 2)
    store = FlakyJournalStore()
    journal = create_journal(sale.ledger, store)
    deliver_facts(journal, sale.ledger.all)
    assert len(await all_rows(journal)) == 6
    writes = store.writes
    delivered = len(sale.ledger.all)
    for _ in range(20):
        sale.partition.registered(sale.event, "free")
    deliver_facts(journal, sale.ledger.all[delivered:])
    assert await journal.catch_up() == {0: delivered + 20}
    assert (sale.ledger.reads, store.writes) == (0, writes)


@pytest.mark.parametrize("lost", [slice(0), slice(0, 3), slice(4, 6), slice(9, None)])
@pytest.mark.parametrize("buffer_size", [2, 100])
async def test_missed_or_evicted_facts_are_read_from_the_ledger(lost, buffer_size, monkeypatch):
    monkeypatch.setattr("veltrix.foundation.records.fact_reader.READER_BUFFERED_FACTS_MAX", buffer_size)
    sale = sell(Sale(), 4)
    journal = create_journal(sale.ledger, MemoryJournal())
    delivered = list(sale.ledger.all)
    del delivered[lost]
    deliver_facts(journal, delivered)
    assert await all_rows(journal) == await rebuild_rows(sale)


@pytest.mark.parametrize("sold_since", [0, 6])
async def test_journal_drops_rows_of_facts_lost_in_a_ledger_restore(sold_since):
    """The journal has seen three orders when the ledger is restored from a backup with only one."""
    store = MemoryJournal()
    restored = sell(Sale(), 1)
    original = sell(Sale(), 1)
    sell(original, 2)
    await all_rows(create_journal(original.ledger, store))
    restored.partition.advance_time(60)
    sell(restored, sold_since)
    assert await all_rows(create_journal(restored.ledger, store)) == await rebuild_rows(restored)


async def test_background_task_stores_old_and_new_facts_with_retries_and_throttling():
    sale = sell(Sale(), 2)
    store = FlakyJournalStore(fails=True)
    throttle_calls = []

    async def throttle():
        throttle_calls.append(None)

    journal = create_journal(sale.ledger, store)
    task = asyncio.create_task(journal.run(lambda: throttle))
    try:
        await until(lambda: store.writes > 1)
        deliver_facts(journal, sell(sale, 1).ledger.all[-3:])
        async with asyncio.timeout(30):
            while len(await journal.select(RowFilter(ORGANIZER), None, 9)) < 9:  # noqa: ASYNC110 - no signal
                await asyncio.sleep(0.001)
    finally:
        task.cancel()
    assert len(throttle_calls) >= store.writes


@in_simulated_time
async def test_only_one_process_writes_and_another_takes_over_when_it_dies():
    sale = Sale()
    store = FlakyJournalStore()
    clock = VirtualClock(asyncio.get_running_loop())
    writers = set()
    journals = {
        name: create_journal(
            sale.ledger, store, clock=clock, on_stored=lambda *_, name=name: writers.add(name)
        )
        for name in "abc"
    }

    async def throttle():
        pass

    async def writers_of_sales(count):
        """Sell `count` tickets, and return the names of the journals that wrote rows."""
        writers.clear()
        for _ in range(count):
            facts = sell(sale, 1).ledger.all[-3:]
            for journal in journals.values():
                deliver_facts(journal, facts)
            for journal in journals.values():
                assert await all_rows(journal) == await rebuild_rows(sale)
        return writers

    tasks = {name: asyncio.create_task(journal.run(lambda: throttle)) for name, journal in journals.items()}
    while journals:
        await writers_of_sales(2)
        journals = dict(reversed(journals.items()))
        (writer,) = await writers_of_sales(5)
        tasks[writer].cancel()
        del journals[writer]
