"""The in-memory store of the journal, which lists each organizer's movements of money.

The journal is derived from the facts of each log partition. A partition's cursor records how far its facts
were processed; `append` and `reset` return False if the cursor is not the expected one. States are opaque
values that the journal's writer keeps between batches. A `JournalRow` wraps the accounting data (`row.row`)
with its organizer, event and position.
"""

from __future__ import annotations

from bisect import bisect_right, insort
from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from itertools import islice
from operator import attrgetter
from typing import Final

from veltrix.domain.accounts.journal import Totals, moves_cash, totals_of
from veltrix.ports.errors import Unavailable
from veltrix.ports.journal import (
    CashPosition,
    Cursor,
    JournalBatch,
    JournalRow,
    MonthFilter,
    RowFilter,
    RowPosition,
)

_POSITION: Final = attrgetter("position")


class MemoryJournal:
    def __init__(self) -> None:
        self._cursors: dict[int, Cursor] = {}
        self._rows = defaultdict[str, list[JournalRow]](list)
        """The rows of each organizer, sorted by position."""
        self._states = defaultdict[int, dict[str, bytes]](dict)
        self._closed = False

    async def cursors(self) -> Mapping[int, Cursor]:
        self._check_open()
        return dict(self._cursors)

    async def append(self, partition: int, before: Cursor, after: Cursor, batch: JournalBatch) -> bool:
        self._check_open()
        if self._cursors.get(partition, Cursor()) != before:
            return False
        self._cursors[partition] = after
        for row in batch.rows:
            insort(self._rows[row.organizer], row, key=_POSITION)
        for subject, state in batch.states.items():
            if state is None:
                self._states[partition].pop(subject, None)
            else:
                self._states[partition][subject] = state
        return True

    async def reset(self, partition: int, before: Cursor) -> bool:
        self._check_open()
        if self._cursors.get(partition) != before:
            return False
        del self._cursors[partition]
        self._states[partition].clear()
        for rows in self._rows.values():
            rows[:] = [row for row in rows if row.partition != partition]
        return True

    async def states(self, partition: int, subjects: Collection[str]) -> dict[str, bytes]:
        self._check_open()
        states = self._states[partition]
        return {subject: states[subject] for subject in subjects if subject in states}

    async def rows(self, selection: RowFilter, after: RowPosition | None, limit: int) -> list[JournalRow]:
        self._check_open()
        rows = self._rows.get(selection.organizer, [])
        start = 0 if after is None else bisect_right(rows, after, key=_POSITION)
        return list(islice((row for row in rows[start:] if _matches(selection, row)), limit))

    async def cash_rows(
        self, selection: MonthFilter, before: CashPosition | None, limit: int
    ) -> list[JournalRow]:
        rows = [
            row
            for row in self._rows_of_events(selection)
            if moves_cash(row.row)
            and row.row.day.startswith(selection.month)
            and (before is None or row.cash_position < before)
        ]
        return sorted(rows, key=attrgetter("cash_position"), reverse=True)[:limit]

    async def totals(self, selection: MonthFilter) -> dict[tuple[str, str], Totals]:
        """Return totals by (event, currency).

        Each event has its amounts due and refundable, over all months. The event "" has the money that
        moved in the selected month.
        """
        totals = defaultdict[tuple[str, str], Totals](Totals)
        for row in self._rows_of_events(selection):
            row_totals = totals_of(row.row)
            balances = Totals(due_minor=row_totals.due_minor, refund_minor=row_totals.refund_minor)
            is_in_month = row.row.day.startswith(selection.month)
            month_cash = row_totals._replace(due_minor=0, refund_minor=0) if is_in_month else Totals()
            for event, change in ((row.event, balances), ("", month_cash)):
                totals[event, row.currency] = totals[event, row.currency].plus(change)
        # Events without a balance are omitted, but the month's totals are kept even if they are zero.
        return {
            (event, currency): sums for (event, currency), sums in totals.items() if any(sums) or not event
        }

    async def registrations_of(self, organizer: str, order: str, limit: int) -> list[str]:
        self._check_open()
        registrations = (row.registration for row in self._rows[organizer] if order in row.orders)
        return list(dict.fromkeys(registrations))[:limit]

    async def events_since(self, organizer: str, month: str) -> set[str]:
        return {row.event for row in self._rows[organizer] if row.row.day >= month}

    async def events_of(self, organizer: str, orders: Sequence[str]) -> set[str]:
        return {row.event for row in self._rows[organizer] if row.orders.intersection(orders)}

    async def close(self) -> None:
        self._closed = True

    def _rows_of_events(self, selection: MonthFilter) -> list[JournalRow]:
        self._check_open()
        rows = self._rows.get(selection.organizer, ())
        return [row for row in rows if not selection.events or row.event in selection.events]

    def _check_open(self) -> None:
        if self._closed:
            raise Unavailable("the store is closed")


def _matches(selection: RowFilter, row: JournalRow) -> bool:
    entry = row.row
    return (
        selection.order in ("", entry.order)
        and (not selection.events or row.event in selection.events)
        and selection.first_day <= entry.day
        and (not selection.last_day or entry.day <= selection.last_day)
    )
