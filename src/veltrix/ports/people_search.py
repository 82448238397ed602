"""The interface to the in-memory index that searches an event's registrations by name, address or answer, and
computes totals for reports.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Protocol

from veltrix.domain import limits
from veltrix.domain.accounts.account import Rates
from veltrix.domain.figures import Figures
from veltrix.domain.orders.registration import ACTIVE, Registration, RegistrationStatus
from veltrix.ports.queries import Filter


class Pending(StrEnum):
    """What the organizer has to settle for a registration."""

    TRANSFER = "transfer"
    """A bank transfer is overdue."""
    SHORTFALL = "shortfall"
    """The payment deadline has passed with part of the price unpaid, and the tickets are still reserved."""
    REFUND_ELSEWHERE = "refund_elsewhere"
    """Money that was paid outside Veltrix awaits a refund, or a decision about one."""
    MIXED_MONEY = "mixed_money"
    """The order holds both test money and real money."""
    WITHHELD_INVOICE = "withheld_invoice"
    """A restore may have lost the requested invoice, so no second one was issued."""
    SLOT = "slot"
    """A ticket that is valid only for a time slot has no slot."""
    CANCELLED_DAY = "cancelled_day"
    """A ticket is for a day of the event that was cancelled."""


@dataclass(frozen=True, slots=True)
class PeopleQuery:
    """A search among the registrations that match the filter `wanted`, paged by `offset` and `limit`."""

    wanted: Filter
    text: str = ""
    """Words that must all occur, in any order."""
    offset: int = 0
    limit: int | None = None
    answer: tuple[str, str] | None = None
    """A (question key, answer) pair to match. An empty answer matches an unanswered question."""
    tags: tuple[str, ...] = ()
    """Tags of which a registration must have at least one."""
    registrations: frozenset[str] | None = None
    """The registration ids to which the search is limited."""
    mail_returned: bool = False
    """Whether to select only people whose mail bounced."""
    twice: bool = False
    """Whether to select only people with several active registrations."""
    metadata: tuple[str, str] | None = None
    """A (metadata key, value) pair to match. An empty value matches a missing key."""
    suspicious: str = ""
    """Only the orders of the `SuspiciousGroup` with this id; "true" for all groups."""
    pending: Pending | None = None
    slot: str = ""
    """The key of a time slot, or of a row of slots."""
    undrawn_order: bool = False
    """Whether to keep the original order of arrival, although a draw has reordered it."""


@dataclass(frozen=True, slots=True)
class SuspiciousGroup:
    """Many unpaid orders of one "mailbox" or "network". The id reveals neither."""

    id: str
    reason: str
    registrations: frozenset[str]
    ticket_count: int


@dataclass(frozen=True, slots=True)
class PeopleFound:
    """The ids of registrations, the newest first, and how many there are in all.

    `complete` is False while the event's people are still being read; then there may be more.
    """

    registrations: tuple[str, ...]
    total: int
    complete: bool


@dataclass(frozen=True, slots=True)
class Totals:
    """An event's figures that come from personal data. `complete` is as in `PeopleFound`."""

    complete: bool = True
    metadata: dict[str, int] = field(default_factory=dict)
    """The number of registrations with each metadata key."""
    suspicious: Sequence[SuspiciousGroup] = ()


@dataclass(slots=True)
class Standing:
    """The number of people with a seat (`places`), with an unpaid or only reserved seat, and on the
    waitlist.
    """

    places: int = 0
    unpaid: int = 0
    waiting: int = 0


@dataclass(slots=True)
class Sales(Standing):
    """The sales of a ticket type or day.

    `returned` counts each person of a cancelled ticket, and `cancelled` a group ticket once. `amount_minor`
    is the total price of the tickets with a seat.
    """

    returned: int = 0
    cancelled: int = 0
    amount_minor: int = 0
    figures: Figures = field(default_factory=Figures)
    by_rates: dict[Rates, Sales] = field(default_factory=dict)
    """The parts of these sales by the VAT rates at which they were charged."""

    @property
    def charged_minor(self) -> int:
        """The total charged: the sales, the reservations, and a cancelled event's unrefunded prices."""
        return self.figures.sales_minor + self.figures.reserved_minor + self.figures.to_refund_minor

    def add(self, part: Sales, rates: Rates) -> None:
        for total in (self, self.by_rates.setdefault(rates, Sales())):
            total.places += part.places
            total.unpaid += part.unpaid
            total.waiting += part.waiting
            total.returned += part.returned
            total.cancelled += part.cancelled
            total.amount_minor += part.amount_minor
            total.figures += part.figures


@dataclass(slots=True)
class Answered:
    """The statistics of one form question."""

    people: Standing
    """The number of people who answered."""
    different: int
    """The number of distinct answers."""
    answers: list[tuple[str | int | float, Standing]]
    """The most frequent answers with their counts."""
    sum: int | float = 0
    """The sum of the numeric answers of people with a seat."""


@dataclass(frozen=True, slots=True)
class ReportQuery:
    """What to count of an event: with `ticket_type`, only those who have one of its comma-separated types."""

    event: str
    time_zone: str
    ticket_type: str = ""


@dataclass(slots=True)
class Counts:
    """An event's sales by ticket type and by the day of registration (ISO 8601), and the answers by question.

    `registrations` and `tickets` are all who could have answered. `complete` is as in `PeopleFound`.
    """

    sales: dict[str, Sales]
    days: dict[str, Sales]
    registrations: Standing
    tickets: Standing
    answers: dict[str, Answered]
    complete: bool = True
    row_sales: dict[str, dict[str, Sales]] = field(default_factory=dict)
    """The sales by ticket type and by the slot row of an add-on. Everything else has an empty row key."""


@dataclass(frozen=True, slots=True)
class GuestList:
    """An event's registrations, keyed by the address hashes of contacts and guests and by invitation number.

    `active` maps each key to a registration id. `cancelled_ms` and `expired_ms` map it to the time of the
    last change of a cancelled or expired registration. Applications are omitted, because anybody can apply
    under any address. `complete` is as in `PeopleFound`.
    """

    active: dict[str, str] = field(default_factory=dict)
    cancelled_ms: dict[str, int] = field(default_factory=dict)
    expired_ms: dict[str, int] = field(default_factory=dict)
    complete: bool = True

    def add(self, registration: Registration) -> None:
        tickets = registration.tickets(with_ended=True)
        if registration.is_application or not tickets:  # a donation alone does not answer an invitation
            return
        has_returned_all = not any(ticket.active or ticket.passed_on for ticket in tickets)
        status = RegistrationStatus.CANCELLED if has_returned_all else registration.status
        keys = [
            registration.person,
            *(ticket.person for ticket in registration.guests() if ticket.person),
        ]
        # An order that has only donations left keeps its invitation's number in `donor_invitation`.
        if invitation := registration.invitation or (has_returned_all and registration.donor_invitation):
            keys.append(str(invitation))
        for key in keys:
            if status in ACTIVE:
                self.active[key] = registration.id
            elif status is RegistrationStatus.CANCELLED:
                self.cancelled_ms[key] = max(registration.changed_ms, self.cancelled_ms.get(key, 0))
            elif status is RegistrationStatus.EXPIRED:
                self.expired_ms[key] = max(registration.changed_ms, self.expired_ms.get(key, 0))


class PeopleSearch(Protocol):
    """An index in memory, which is never written to disk. Erased people are gone from it at once."""

    async def find(self, query: PeopleQuery) -> PeopleFound:
        """Search. Sees at least what was committed before the call, once it is complete.

        Raises `Unavailable`.
        """
        ...

    async def totals(self, event: str, wait_s: float = limits.SEARCH_WAIT_S) -> Totals:
        """Count, after waiting for up to `wait_s` while the event is loading. Raises `Unavailable`."""
        ...

    async def counts(self, query: ReportQuery) -> Counts:
        """Count an event's sales and answers. Raises `Unavailable`."""
        ...

    async def guest_list(self, event: str) -> GuestList:
        """Return who is registered for an event. Raises `Unavailable`."""
        ...

    async def refresh(self) -> None:
        """Apply all new facts now, so that erased people leave the memory. Raises `Unavailable`."""
        ...

    async def close(self) -> None:
        """Discard the index; safe to call twice."""
        ...
