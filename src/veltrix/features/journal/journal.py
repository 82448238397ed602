"""Writes and reads the journal, the append-only record of all charges and movements of money.

The journal follows the ledger: it converts facts into rows, and stores them in the same transaction as its
cursor.

Writing the rows in the ledger's own transaction would slow the deciding process.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from typing import Final

from veltrix.domain import limits
from veltrix.domain.accounts.journal import Totals
from veltrix.domain.facts import NumberedFact
from veltrix.domain.identifiers import ORDER, REGISTRATION
from veltrix.features.journal.conversion import FactConverter, concerns_journal
from veltrix.foundation.records.fact_reader import FactReader, cursor_at
from veltrix.observability.logging import get_logger
from veltrix.ports.journal import (
    CashPosition,
    Cursor,
    JournalRow,
    JournalStore,
    MonthFilter,
    RowFilter,
    RowPosition,
)
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock

_log = get_logger("registration")

JOURNAL_DELAY_S: Final = 0.5  # facts that arrive within this time share a transaction


class Journal(FactReader[int]):
    """Writes and reads the journal. Call `catch_up` before reading. Methods may raise `PortError`."""

    def __init__(
        self,
        store: JournalStore,
        queries: Queries,
        partitions: int,
        converter: FactConverter,
        clock: Clock,
        on_stored: Callable[[Sequence[NumberedFact], Sequence[JournalRow]], None],
    ) -> None:
        failure_log = _log.backoff("journal_not_stored", JOURNAL_DELAY_S, limits.READER_RETRY_MAX_S)
        super().__init__(queries, clock, partitions, _seq_if_relevant, JOURNAL_DELAY_S, failure_log)
        self._journal = store
        self._converter = converter
        self._on_stored = on_stored

    async def select(self, selection: RowFilter, after: RowPosition | None, limit: int) -> list[JournalRow]:
        return await self._journal.rows(selection, after, limit)

    async def cash_rows(
        self, selection: MonthFilter, before: CashPosition | None, limit: int
    ) -> list[JournalRow]:
        return await self._journal.cash_rows(selection, before, limit)

    async def totals(self, selection: MonthFilter) -> dict[tuple[str, str], Totals]:
        return await self._journal.totals(selection)

    def scan(self, selection: RowFilter, after: RowPosition | None = None) -> AsyncIterator[JournalRow]:
        return scan_rows(self._journal, selection, after)

    async def registrations_of(self, organizer: str, order: str) -> list[str]:
        """The ids of the registrations that ever had a charge of this order or money of its buyer.

        The oldest come first. Some may have been deleted since.
        """
        return await self._journal.registrations_of(organizer, order, limits.ORDER_REGISTRATIONS_MAX)

    async def registrations_without_rows(self, order: str) -> list[str]:
        """Return candidate registration ids for an order without journal rows, such as a free order.

        The caller must check that the registrations exist and belong to the right organizer.
        """
        # A simple order shares its id with its registration, apart from the prefix. For other orders,
        # `FactConverter` stores a space-separated list of registration ids.
        ids = [REGISTRATION + order.removeprefix(ORDER)]
        for partition in range(len(self._buffers)):
            ids += (await self._journal.states(partition, [order])).get(order, b"").decode().split()
        return sorted(set(ids))

    async def _cursors(self) -> Mapping[int, Cursor]:
        return await self._journal.cursors()

    async def _store(self, cursor: Cursor, facts: Sequence[NumberedFact], last: NumberedFact) -> bool:
        batch = await self._converter.convert(last.partition, facts)
        if is_stored := await self._journal.append(last.partition, cursor, cursor_at(last), batch):
            self._on_stored(facts, batch.rows)
        return is_stored

    async def _reset(self, partition: int, cursor: Cursor) -> None:
        if await self._journal.reset(partition, cursor):
            _log.warning("journal_rebuilt", partition=partition, after_seq=cursor.seq)


def _seq_if_relevant(numbered: NumberedFact) -> int | None:
    """Return the sequence number as a relevant fact's subject. It is unique, so no fact is skipped."""
    return numbered.seq if concerns_journal(numbered.fact) else None


async def scan_rows(
    store: JournalStore, selection: RowFilter, after: RowPosition | None = None
) -> AsyncIterator[JournalRow]:
    """All selected rows, the oldest first, read a page at a time."""
    while True:
        page = await store.rows(selection, after, limits.JOURNAL_PAGE_ROWS)
        for row in page:
            yield row
        if len(page) < limits.JOURNAL_PAGE_ROWS:
            return
        after = page[-1].position
        await asyncio.sleep(0)
