"""The store of order rows: what lists and totals need to know about each registration.

The rows are derived from facts, so the store can be rebuilt. A row points to its registration's last fact,
and holds names, addresses and answers only in its encrypted search text.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from enum import IntFlag, auto
from operator import attrgetter
from typing import Final, NamedTuple, Protocol

import msgspec

from veltrix.domain.accounts.journal import EntryKind
from veltrix.domain.values import replace
from veltrix.ports.journal import Cursor
from veltrix.ports.sales import EventOutline, Sale, SalesRows

ROW_FORMAT: Final = 2
"""The format in which this release writes rows.

Rows of an older format stay in use until they are refilled. A release that changes what a row holds raises
this number, and adds an index for it in place of `order_rows_before_format_2`.
"""


class Label(IntFlag):
    """What orders are selected by. Several labels select the orders that have any of them.

    Names and values are stored, so new labels go at the end.
    """

    OUTDATED = auto()
    """The event has changed, and the row must be computed again."""
    ORDER = auto()
    """Every order."""
    # The members of `RegistrationStatus`.
    HELD = auto()
    CONFIRMED = auto()
    WAITLISTED = auto()
    REFUSED = auto()
    CANCELLED = auto()
    EXPIRED = auto()
    APPLIED = auto()
    DECLINED = auto()
    UNVERIFIED = auto()
    ENTERED = auto()
    # The members of `PaymentState`.
    DUE = auto()
    PAID = auto()
    REFUND_OWED = auto()
    # The members of `Pending`.
    TRANSFER = auto()
    SHORTFALL = auto()
    REFUND_ELSEWHERE = auto()
    SLOT = auto()
    CANCELLED_DAY = auto()

    INVOICED = auto()
    MONEY_KEPT = auto()
    """The event is cancelled, and the order has money for tickets that could be refunded."""
    DEBTOR = auto()
    """A bank transfer may be meant for the order: an amount is due, or the order has expired unpaid."""
    RELEASABLE = auto()
    """The order is unpaid, and may be one of a suspicious group."""
    VERIFIED_MAILBOX = auto()
    LARGE_INVOICE = auto()
    """The total of an invoice is high enough to require the buyer's address."""
    MIXED_MONEY = auto()
    WITHHELD_INVOICE = auto()
    LOST_ADDRESS = auto()


@dataclass(frozen=True, slots=True)
class Movement:
    """A payment or, with a negative amount, a refund. `at_ms` is 0 if unknown, and `day` is set if the money
    moved earlier. `payers` are the orders of those whose money it is."""

    registration: str
    source: str
    amount_minor: int
    at_ms: int
    reference: str
    id: str
    day: str
    payers: tuple[str, ...]
    kind: EntryKind = EntryKind.PAYMENT

    @property
    def key(self) -> str:
        """The same for the parts of a payment that covers several registrations."""
        return self.id if self.kind is EntryKind.PAYMENT else f"{self.registration}/{self.id}"


class OrderRow(NamedTuple):
    """A registration as of the fact `seq`. A deleted registration has no labels, figures or movements."""

    registration: str
    seq: int
    arrival: int
    labels: Label
    person: str
    """The keyed hash of the contact's address while the registration has active tickets, or else empty."""
    figures: Mapping[str, int]
    """What the registration adds to its event's totals, by name."""
    movements: Sequence[Movement] = ()
    invoices: Collection[tuple[str, str]] = ()
    """The order and date of each invoice and credit note, without duplicates."""
    sale: Sale | None = None
    """None if the order adds nothing to reports."""
    format: int = ROW_FORMAT


class SearchText(msgspec.Struct, array_like=True, gc=False):
    """What an order is found by. Each text has one item per line."""

    registration: str
    arrival: int
    words: str
    """Matched by any part: ticket numbers, names, addresses, answers and metadata."""
    codes: str
    """Matched by their beginning: the id, and the payment references in the ways that payers write them."""
    seats: str
    """Matched by their end: the reserved seats and their rows."""


class StoredText(msgspec.Struct, array_like=True):
    public: SearchText
    """The text without personal data."""
    parts: list[tuple[str, bytes]]
    """Each person's key id and encrypted words. The bytes are empty if the key was missing."""
    has_marks: bool = False
    """Whether the words have the marks of answers and invoices."""


class TextRow(msgspec.Struct):
    """An order row as a search reads it. `text` is None until it is written."""

    event: str
    registration: str
    seq: int
    labels: int
    text: StoredText | None


class RowsVersion(NamedTuple):
    """The greatest `seq` of an event's rows, and that of the event's last erasure."""

    last_seq: int = 0
    erasure_seq: int = 0


class EventTerms(NamedTuple):
    """What bank statements and books need to know of every event. Most events have the same terms."""

    currency: str
    iban: str
    time_zone: str
    takes_payments: bool
    is_current: bool
    """Whether the event is open or closed."""


@dataclass(slots=True)
class EventChanges:
    """An event as of the fact `seq`, with its changed rows. A deleted event has no `terms`."""

    event: str
    organizer: str
    seq: int
    terms: EventTerms | None
    outdated: Label | None = None
    """Stored rows with any of these labels get the label `OUTDATED`, unless `rows` replaces them."""
    rows: list[OrderRow] = field(default_factory=list)
    erasure_seq: int | None = None
    """The last erasure among these changes."""
    texts: Mapping[str, StoredText] = field(default_factory=dict)
    """The search texts of some or all of `rows`, by registration."""
    outline: EventOutline | None = None
    """None as an earlier release writes it: the event then has to be refilled."""


class OrderRowWrites(Protocol):
    """What the writer of the rows needs. Every write is one transaction."""

    async def cursors(self) -> Mapping[int, Cursor]:
        """Return the cursors by partition. A missing partition is at `Cursor()`."""
        ...

    async def write(
        self, partition: int, before: Cursor, after: Cursor, changes: Sequence[EventChanges]
    ) -> bool:
        """Replace rows, adjust the totals and move the cursor, if it is still at `before`."""
        ...

    async def reset(self, partition: int, before: Cursor) -> bool:
        """Delete everything of a partition, if its cursor is still at `before`."""
        ...

    async def event_seqs(self, events: Collection[str]) -> list[int]:
        """Return the `seq` of each of these events that is stored, in any order."""
        ...

    async def outdated_events(self) -> dict[str, str]:
        """Return the organizer of each event that has rows with the label `OUTDATED`."""
        ...


class OlderRows(Protocol):
    """Finds the rows whose format is older than `ROW_FORMAT`. That is cheap if there are none."""

    async def events_to_refill(self, organizer: str | None, limit: int) -> list[str]:
        """Return some events that have such rows or lack a current outline, of one organizer or of all."""
        ...

    async def rows_to_refill(self, event: str, limit: int) -> list[int]:
        """Return the `seq` of some such rows of the event."""
        ...


class SearchTexts(Protocol):
    """The rows' search texts. A row may be written without one, and loses its text when it is replaced."""

    async def without_text(self, partition: int, limit: int) -> list[int]:
        """Return the `seq` of some rows that have no text."""
        ...

    async def add_texts(self, partition: int, cursor: Cursor, texts: Sequence[StoredText]) -> bool:
        """Store the texts in their rows, if the partition's cursor is still at `cursor`."""
        ...

    async def versions(self, events: Sequence[str]) -> dict[str, RowsVersion]:
        """Return the version of each of these events that is stored."""
        ...

    async def texts(self, events: Sequence[str], after_seq: int, limit: int) -> list[TextRow]:
        """Return a few events' rows after this `seq`, by event and `seq`, including deleted registrations."""
        ...


class InvoiceRows(Protocol):
    """Finds events by their invoices and credit notes."""

    async def events_invoiced_since(self, organizer: str, day: str) -> set[str]:
        """Return the events with a document of this day or later. A month stands for its first day."""
        ...

    async def events_invoicing(self, organizer: str, orders: Sequence[str]) -> set[str]:
        """Return the events with a document of one of these orders."""
        ...


class OrderRowStore(OrderRowWrites, OlderRows, SearchTexts, InvoiceRows, SalesRows, Protocol):
    async def totals(self, event: str) -> dict[str, int]:
        """Return the positive sums of the rows' figures, at a cost independent of the number of rows."""
        ...

    async def select(self, event: str, labels: Label, offset: int, limit: int) -> dict[str, int]:
        """Return the `seq` of a page of rows by registration, the latest arrival first."""
        ...

    async def duplicates(self, event: str) -> int:
        """Count the rows that share their `person` with another row."""
        ...

    async def movements(self, event: str, limit: int) -> tuple[list[Movement], int]:
        """Return the first `limit` of the event's `merged_movements`, and their total number."""
        ...

    async def events_with(self, organizer: str, figures: Collection[str]) -> list[str]:
        """Return the sorted ids of the events in which any of these figures has a positive sum."""
        ...

    async def event_terms(self, organizer: str) -> dict[str, EventTerms]:
        """Return the terms of the events that are not deleted, sorted by id."""
        ...

    async def close(self) -> None:
        """Close; safe to call twice."""
        ...


def sum_figures(figures: Iterable[Mapping[str, int]]) -> Counter[str]:
    totals: dict[str, int] = {}
    for row_figures in figures:
        for name, amount in row_figures.items():
            totals[name] = totals.get(name, 0) + amount
    return Counter(totals)


def count_duplicates(rows: Iterable[OrderRow]) -> int:
    """Count the rows that share their `person` with another row."""
    return sum(count for count in Counter(row.person for row in rows if row.person).values() if count > 1)


def merged_movements(rows: Iterable[OrderRow]) -> list[Movement]:
    """Return the rows' movements, the newest first.

    A payment that covers several registrations is listed once, with its total, under the first to arrive.
    """
    merged: dict[str, Movement] = {}
    for row in sorted(rows, key=attrgetter("arrival", "registration")):
        for movement in row.movements:
            first = merged.setdefault(movement.key, movement)
            if first is not movement:
                merged[movement.key] = replace(first, amount_minor=first.amount_minor + movement.amount_minor)
    return sorted(merged.values(), key=attrgetter("at_ms", "registration"), reverse=True)
