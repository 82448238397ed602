"""The interface to the in-memory index that searches an event's registrations by name, address or answer, and
computes totals for reports.

`category` fields hold the key of a ticket type.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from typing import ClassVar, Protocol

from msgspec import UNSET

from veltrix.domain.accounts.journal import EntryKind
from veltrix.domain.events.event import Event, EventStatus
from veltrix.domain.money.paid_elsewhere import elsewhere_refund_minor
from veltrix.domain.orders.registration import ACTIVE, SEATED, Registration, RegistrationStatus
from veltrix.domain.slots.cancelled_days import tickets_on_cancelled_days
from veltrix.domain.slots.schedule import tickets_without_slot
from veltrix.ports.queries import Filter


class Pending(StrEnum):
    """What the organizer has to settle for a registration."""

    TRANSFER = "transfer"
    """A bank transfer is overdue."""
    SHORTFALL = "shortfall"
    """The payment deadline has passed with part of the price unpaid, and the tickets are still reserved."""
    REFUND_ELSEWHERE = "refund_elsewhere"
    """Money that was paid outside Veltrix awaits a refund, or a decision about one."""
    SLOT = "slot"
    """A ticket that is valid only for a time slot has no slot."""
    CANCELLED_DAY = "cancelled_day"
    """A ticket is for a day of the event that was cancelled."""

    def applies(self, event: Event, registration: Registration) -> bool:
        """Return whether the registration has this kind of open issue."""
        if self is Pending.SLOT:
            return registration.status is RegistrationStatus.CONFIRMED and any(
                ticket.price_minor or ticket.arranged
                for ticket in tickets_without_slot(event.spec, registration)
            )
        if self is Pending.CANCELLED_DAY:
            has_tickets = registration.status in SEATED and event.status is not EventStatus.CANCELLED
            return has_tickets and bool(tickets_on_cancelled_days(event.spec, registration))
        if self is Pending.TRANSFER:
            return registration.overdue_since_ms is not None
        if self is Pending.SHORTFALL:
            # The hold is overdue, and no unmatched transfer (`questions`) awaits review.
            payment = registration.payment
            return bool(
                registration.hold_deadline_ms and payment and payment.overdue and not payment.questions
            )
        return elsewhere_refund_minor(event, registration) > 0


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
    """Whether to keep the original order of arrival, although a draw (ticket lottery) has reordered it."""


@dataclass(frozen=True, slots=True)
class SuspiciousGroup:
    """Many unpaid orders of one "mailbox" or "network". The id reveals neither."""

    id: str
    reason: str
    registrations: frozenset[str]
    seats: int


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
    """An event's statistics.

    Hours are numbered from the Unix epoch, and `complete` is as in `PeopleFound`.

    `counted` holds these counters:

    - `registrations`, `payments`: registrations by status, and by payment state.
    - `taken`, `waiting`, `checked_in`: tickets by ticket type.
    - `entered`: tickets requested by undecided draw entries, by ticket type.
    - `with_ticket`: active registrations by ticket type.
    - `money`: amounts in minor units, such as `paid`, `due`, `refund` and `returned`.
    - `received`: amounts received, by payment source.
    - `transfer_hours`: reservations that await a bank transfer, by the hour of their deadline.
    - `practice`: the `tickets` and `paid` amount of test mode orders, which the other counters include.
    """

    COUNTED: ClassVar = (
        "registrations", "taken", "waiting", "checked_in", "with_ticket", "payments", "money", "received",
        "entered", "transfer_hours", "practice",
    )  # fmt: skip

    counted: dict[str, dict[str, int]]
    hours: dict[int, int]
    """The number of registrations by hour of arrival."""
    complete: bool
    tickets: dict[int, int] = field(default_factory=dict)
    """The current number of tickets, by the hour in which their registration arrived."""
    tags: dict[str, int] = field(default_factory=dict)
    """The number of registrations with each tag."""
    metadata: dict[str, int] = field(default_factory=dict)
    """The number of registrations with each metadata key."""
    mail_returned: int = 0
    """The number of registrations whose mail bounced."""
    twice: int = 0
    """The number of active registrations whose contact has several."""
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

    `returned` counts returned tickets, and `amount_minor` is the total price of those with a seat.
    """

    returned: int = 0
    amount_minor: int = 0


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
    """What to count of an event: with a `category`, only those who have a ticket or add-on of it."""

    event: str
    time_zone: str
    category: str = ""


@dataclass(slots=True)
class Counts:
    """An event's sales by category and by the day of registration (ISO 8601), and the answers by question.

    `registrations` and `tickets` are all who could have answered. `complete` is as in `PeopleFound`.
    """

    sales: dict[str, Sales]
    days: dict[str, Sales]
    registrations: Standing
    tickets: Standing
    answers: dict[str, Answered]
    complete: bool = True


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


@dataclass(frozen=True, slots=True)
class Movements:
    """Some movements of money in an event, the newest first, and how many there are in all."""

    items: tuple[Movement, ...]
    total: int
    complete: bool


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
        if registration.is_application:
            return
        keys = [
            registration.person,
            *(ticket.person for ticket in registration.seats if ticket.active and ticket.person),
        ]
        if registration.invitation is not UNSET:
            keys.append(str(registration.invitation))
        for key in keys:
            if registration.status in ACTIVE:
                self.active[key] = registration.id
            elif registration.status is RegistrationStatus.CANCELLED:
                self.cancelled_ms[key] = max(registration.changed_ms, self.cancelled_ms.get(key, 0))
            elif registration.status is RegistrationStatus.EXPIRED:
                self.expired_ms[key] = max(registration.changed_ms, self.expired_ms.get(key, 0))


class PeopleSearch(Protocol):
    """An index in memory, which is never written to disk. Erased people are gone from it at once."""

    async def find(self, query: PeopleQuery) -> PeopleFound:
        """Search. Sees at least what was committed before the call, once it is complete.

        Raises `Unavailable`.
        """
        ...

    async def totals(self, event: str) -> Totals:
        """Count an event's registrations. Raises `Unavailable`."""
        ...

    async def counts(self, query: ReportQuery) -> Counts:
        """Count an event's sales and answers. Raises `Unavailable`."""
        ...

    async def money(self, event: str, offset: int, limit: int) -> Movements:
        """Return an event's payments and refunds. Raises `Unavailable`."""
        ...

    async def guest_list(self, event: str) -> GuestList:
        """Return who is registered for an event. Raises `Unavailable`."""
        ...

    async def close(self) -> None:
        """Discard the index; safe to call twice."""
        ...
