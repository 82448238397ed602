"""The store of the accounting journal, an append-only list of what orders cost and how they were paid.

A row is a `Charge`, which changes what an order costs, or an `Entry`, which moves money. A converter derives
the rows from facts, so the store can be rebuilt (`features/journal/journal.py`). It holds no personal data.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple, Protocol

from veltrix.domain.accounts.journal import Charge, Entry, Totals


class RowPosition(NamedTuple):
    """The sort key of a row: its fact's log time, partition and number, and its index in the fact."""

    at_ms: int
    partition: int
    seq: int
    index: int  # type: ignore[assignment] # shadows `tuple.index`, which is not used


class CashPosition(NamedTuple):
    """The sort key of an entry that moves real money, which may be recorded after its day."""

    day: str
    position: RowPosition


@dataclass(frozen=True, slots=True)
class JournalRow:
    """A charge or entry with the fact that it belongs to. The charges of a fact come before its entries."""

    organizer: str
    event: str
    registration: str
    currency: str
    partition: int
    seq: int
    index: int
    at_ms: int
    row: Charge | Entry
    device: str = ""
    """The id of the check-in device that took the money at the door, if any."""

    @property
    def position(self) -> RowPosition:
        return RowPosition(self.at_ms, self.partition, self.seq, self.index)

    @property
    def orders(self) -> set[str]:
        """The row's order, and the order of an entry's payer."""
        return {self.row.order, self.row.payer} if isinstance(self.row, Entry) else {self.row.order}

    @property
    def cash_position(self) -> CashPosition:
        return CashPosition(self.row.day, self.position)


@dataclass(frozen=True, slots=True)
class RowFilter:
    """Selects an organizer's rows. Empty conditions select all; both days are included."""

    organizer: str
    order: str = ""
    events: frozenset[str] = frozenset()
    first_day: str = ""
    last_day: str = ""


@dataclass(frozen=True, slots=True)
class MonthFilter:
    """Selects an organizer's money. Empty conditions select all; a month is written `2031-03`."""

    organizer: str
    events: frozenset[str] = frozenset()
    month: str = ""


class Cursor(NamedTuple):
    """The last fact of a partition that a reader has handled."""

    seq: int = 0
    mark: str = ""
    """A fingerprint of the fact. After a restore from backup, a different fact may have the same `seq`."""


@dataclass(slots=True)
class JournalBatch:
    """The journal changes derived from a run of consecutive facts."""

    rows: list[JournalRow] = field(default_factory=list)
    states: dict[str, bytes | None] = field(default_factory=dict)
    """What the converter remembers between facts, by event, registration or order id.

    None deletes a state.
    """


class JournalWrites(Protocol):
    """What the journal's writer needs. Every write is one transaction, and durable when it returns."""

    async def cursors(self) -> Mapping[int, Cursor]:
        """Return the cursors by partition. A missing partition is at `Cursor()`."""
        ...

    async def append(self, partition: int, before: Cursor, after: Cursor, batch: JournalBatch) -> bool:
        """Store the batch and move the cursor, if it is still at `before`; else do nothing."""
        ...

    async def reset(self, partition: int, before: Cursor) -> bool:
        """Delete all rows and states of a partition and its cursor, if that is still at `before`."""
        ...

    async def states(self, partition: int, subjects: Collection[str]) -> dict[str, bytes]:
        """Return the stored converter states for `subjects`, which are event, registration or order ids."""
        ...


class JournalStore(JournalWrites, Protocol):
    async def rows(self, selection: RowFilter, after: RowPosition | None, limit: int) -> list[JournalRow]:
        """Return the matching rows after `after`, in ascending position."""
        ...

    async def cash_rows(
        self, selection: MonthFilter, before: CashPosition | None, limit: int
    ) -> list[JournalRow]:
        """Return the entries before `before` that move real money, in descending position."""
        ...

    async def totals(self, selection: MonthFilter) -> dict[tuple[str, str], Totals]:
        """Return totals by event and currency, at a cost independent of the number of settled events.

        An event has only the amounts that are due or to be refunded, and is omitted if there are none. The
        empty event id has the money that moved in the month, for each currency that was ever used.
        """
        ...

    async def registrations_of(self, organizer: str, order: str, limit: int) -> list[str]:
        """Return the registrations that have a row for this order or paid by its buyer, earliest first."""
        ...

    async def events_since(self, organizer: str, month: str) -> set[str]:
        """Return the events that have a row dated in this month or later."""
        ...

    async def events_of(self, organizer: str, orders: Sequence[str]) -> set[str]:
        """Return the events with a row of one of these orders, or with money of its buyer."""
        ...

    async def close(self) -> None:
        """Close; safe to call twice."""
        ...
