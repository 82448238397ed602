"""A registration for one or more seats, which are decided together.

`Registration` and `Ticket` are values: only the code that creates one assigns to its fields. The dataclasses
are not frozen, because that would make creating them three times slower, and every command creates some.
Personal data is only in the encrypted `box`.

Fields that are `UNSET` by default were added after the first release. Unset ones are not written, so stored
registrations keep their bytes.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from msgspec import UNSET, UnsetType

from veltrix.domain.accounts.account import Account, Pot
from veltrix.domain.accounts.account import MoneySource as MoneySource
from veltrix.domain.draws.model import Entry as Entry
from veltrix.domain.events.event import Day
from veltrix.domain.events.programme import seat_kind
from veltrix.domain.orders.holder_versions import HolderSkips, version_before
from veltrix.domain.orders.payment import Arranged as Arranged
from veltrix.domain.orders.payment import Arrangement as Arrangement
from veltrix.domain.orders.payment import GroupPrice, LateJoin
from veltrix.domain.orders.payment import Money as Money
from veltrix.domain.orders.payment import OpenedPayment as OpenedPayment
from veltrix.domain.orders.payment import Payment as Payment
from veltrix.domain.orders.payment import PaymentMethod as PaymentMethod
from veltrix.domain.orders.payment import PaymentState as PaymentState
from veltrix.domain.orders.payment import PromisedRefund as PromisedRefund


class RegistrationStatus(StrEnum):
    """The status of a registration. Held and confirmed ones have seats; waitlisted ones wait for them.
    Applied ones wait for the organizer, who approves or declines them. Entered ones wait for a draw, and
    unverified ones are ignored until their address is confirmed. Deleted ones are never returned or
    counted."""

    HELD = "held"
    """Has seats until the deadline, unless somebody confirms it."""
    CONFIRMED = "confirmed"
    """Has its seats."""
    WAITLISTED = "waitlisted"
    """Waits for seats."""
    REFUSED = "refused"
    """Was refused. The decision says why."""
    CANCELLED = "cancelled"
    """Was cancelled as a whole, or its hold was released."""
    EXPIRED = "expired"
    """Was not confirmed before its deadline."""
    DELETED = "deleted"
    """Was made in test mode, which has ended. The API never shows it."""
    APPLIED = "applied"
    """Waits for the organizer's approval, without seats."""
    DECLINED = "declined"
    """Was an application that the organizer declined."""
    UNVERIFIED = "unverified"
    """Would enter a draw once its address is confirmed. It counts for nothing."""
    ENTERED = "entered"
    """Waits for the draw, without seats."""


SEATED = frozenset({RegistrationStatus.HELD, RegistrationStatus.CONFIRMED})
SHOWN = tuple(each for each in RegistrationStatus if each is not RegistrationStatus.DELETED)
UNDECIDED = frozenset({RegistrationStatus.APPLIED, RegistrationStatus.ENTERED})
"""Active, but without seats, charges or a position on the waitlist."""
ACTIVE = SEATED | UNDECIDED | {RegistrationStatus.WAITLISTED}


class Source(StrEnum):
    """Who created the registration."""

    PUBLIC = "public"
    ORGANIZER = "organizer"
    IMPORT = "import"


@dataclass(slots=True)
class EncryptedPayload:
    """Personal data encrypted with the key `key_id`. `command` and `form_version` are part of the AAD."""

    key_id: str
    command: str
    form_version: int
    sealed: bytes


@dataclass(frozen=True, slots=True)
class Origin:
    """Where a visitor's order comes from, as hashes under the event's key. Its unpaid tickets count for both.

    The network is a whole prefix, so even the key reveals no visitor's address. `provisional`: the order was
    beyond its network's allowance, and is held only briefly. `asked`: it had the usual terms of payment until
    the organizer made it provisional, so money may be on its way. `verified`: its contact has since shown
    that our mail arrived, so it counts only for the mailbox.
    """

    network: str
    mailbox: str
    provisional: bool | UnsetType = UNSET
    verified: bool | UnsetType = UNSET
    asked: bool | UnsetType = UNSET


class AddOnStatus(StrEnum):
    """Whether an add-on has its place: given, held until it is paid, or waiting in line. Two say why it has
    none and is not active: it was full, or it was held and not paid in time."""

    GIVEN = "given"
    HELD = "held"
    WAITING = "waiting"
    FULL = "full"
    EXPIRED = "expired"


@dataclass(frozen=True, slots=True)
class AddOn:
    """Marks a seat as an add-on to a ticket of the same registration, such as a workshop or a dinner.

    `ticket` is the number of the ticket's seat. `arrival` is the arrival number of the request, which
    determines the place in line. `until_ms` is the log time at which a held one is released. `missed_ms` is
    as in `Payment`.
    """

    ticket: int
    arrival: int
    status: AddOnStatus
    until_ms: int | UnsetType = UNSET
    missed_ms: int | UnsetType = UNSET


@dataclass(frozen=True, slots=True)
class Visits:
    """How often a ticket was checked in on a check-in list, and when and by which device the last time.

    `list_key` is empty if the event has no lists. `device` is empty for scanners that use the API.
    """

    list_key: str
    times: int
    at_ms: int
    device: str = ""


@dataclass(slots=True)
class Ticket:
    """One seat: a ticket, or an add-on to one. `number` is unique in the event; `holder` rises with each
    transfer.

    `box` is set when the attendee has their own data: they were registered with their own address, or only
    this seat was transferred. `person` is the keyed hash of that address. `code` is the access code that
    opened this seat or reduced its price; a ticket with its add-ons is one use of it. `passed_on`: the seat
    was given to somebody who has a registration of their own. `checked_in_ms` is the first check-in, and
    `visits` has one entry for each check-in list that the ticket was checked in on. `kept_minor` is set once
    it is decided what comes back for a seat: so much of its price is kept, and the rest goes back. Before,
    `promised_minor` goes back in any case: it was promised when the seat was cancelled. `claimed`:
    it was not given to its attendee by somebody else, although `holder` has risen. `renewed`: the holder
    versions that replaced only its code, and not its link. `paid_by` are the parts of payments that paid for
    it, the oldest first, also if they went back since; they are not known from before rules version 10.
    """

    number: int
    category: str
    price_minor: int
    currency: str
    active: bool = True
    holder: int = 1
    checked_in_ms: int | None = None
    box: EncryptedPayload | None = None
    addon: AddOn | UnsetType = UNSET
    person: str | UnsetType = UNSET
    code: str | UnsetType = UNSET
    passed_on: bool | UnsetType = UNSET
    visits: tuple[Visits, ...] | UnsetType = UNSET
    kept_minor: int | UnsetType = UNSET
    claimed: bool | UnsetType = UNSET
    promised_minor: int | UnsetType = UNSET
    renewed: tuple[int, ...] | UnsetType = UNSET
    paid_by: tuple[Money, ...] | UnsetType = UNSET
    downgrade_fee_minor: int | UnsetType = UNSET
    """What is retained of the difference after a change to a cheaper category."""
    downgrade_minor: int | UnsetType = UNSET
    """The part of that difference which the organizer has yet to decide about."""
    ended_before_transfer: bool | UnsetType = UNSET
    """It was not active when its registration was transferred as a whole."""
    holder_skips: HolderSkips = UNSET
    arranged: Arranged | UnsetType = UNSET
    group_price: GroupPrice | UnsetType = UNSET
    refunded_minor: int | UnsetType = UNSET
    """What refunds in the provider's dashboard took off its price. It counts towards a promised refund."""

    slot: str | UnsetType = UNSET
    """The key of its time slot."""
    invoiced_as: str | UnsetType = UNSET
    """Its category before swaps that changed neither price nor tax, and so need no new invoice."""
    spot: str | UnsetType = UNSET
    """Its key in the seating plan. A ticket that has ended keeps the key: see `Registration.spot_of`."""
    wished_spot: str | UnsetType = UNSET
    """The spot that it asked for, if it got another one."""
    list_minor: int | UnsetType = UNSET
    """The price for all days when the ticket was ordered, if late joiners pay less."""
    late_join: LateJoin | UnsetType = UNSET
    """Replaces the order's time and days of purchase in this ticket's price."""
    rebooked: bool | UnsetType = UNSET
    """The ticket has moved to another date, and its access code stays used at this one."""
    part_of: int | UnsetType = UNSET
    """For the further people of a group ticket, the number of its first seat."""
    donation: bool | UnsetType = UNSET
    """Its category admits nobody."""

    @property
    def admits(self) -> bool:
        """Whether it stands for a person, and so has a ticket code."""
        return self.addon is UNSET and self.donation is UNSET

    @property
    def kind(self) -> str:
        return self.category if self.slot is UNSET else seat_kind(self.category, self.slot)

    @property
    def covered_minor(self) -> int:
        return 0 if self.arranged is UNSET else self.arranged.covered_minor

    @property
    def is_paid_elsewhere(self) -> bool:
        """Also if a later change of its category cost more here."""
        return self.arranged is not UNSET and self.arranged.kind is Arrangement.PAID_ELSEWHERE

    @property
    def is_of_former_holder(self) -> bool:
        """Whether the registration's present holder never had it, and must not see it."""
        return not self.active and self.ended_before_transfer is True

    @property
    def fee_minor(self) -> int:
        return (self.kept_minor or 0) + (self.downgrade_fee_minor or 0)

    def is_checked_in(self, day: Day | None) -> bool:
        """On this day; for an event without days, at all."""
        if day is None:
            return self.checked_in_ms is not None
        return any(visits.list_key == day.key for visits in self.visits or ())

    def link_holders(self) -> list[int]:
        """The holder versions whose links to this ticket are valid, the present one first."""
        holders = [self.holder]
        while holders[-1] in (self.renewed or ()):
            holders.append(version_before(holders[-1], self.holder_skips))
        return holders

    @property
    def is_transferred(self) -> bool:
        """Whether this ticket alone was given to somebody else, and stayed in the registration.

        Guests also have data of their own, but the contact registered them and may see their tickets.
        """
        return self.box is not None and (self.person is UNSET or self.holder > 1) and self.claimed is UNSET

    @property
    def has_place(self) -> bool:
        """Whether it takes a place while its registration is seated: it was not cancelled, and does not wait
        in line as an add-on."""
        return self.active and (self.addon is UNSET or self.addon.status is not AddOnStatus.WAITING)

    @property
    def held_until_ms(self) -> int | None:
        """Until when it is held as an add-on that is not paid yet; None if it is not."""
        if not self.active or self.addon is UNSET or self.addon.until_ms is UNSET:
            return None
        return self.addon.until_ms

    @property
    def overdue_since_ms(self) -> int | None:
        """The missed deadline of an add-on that is held for a grace period."""
        return self.addon.missed_ms or None if self.addon and self.held_until_ms else None


OTHER_DATES: Final = 2**32
"""Invoices for several dates number the seats of the second one from here on, those of the third from twice
that. No seat has such a number: ticket codes hold four bytes of it."""

OTHER_DATES_BEFORE_9: Final = 1_000
"""The same before rules version 9. Events with more tickets have such numbers too."""


@dataclass(frozen=True, slots=True)
class InvoiceLine:
    """The same thing for some seats: `title` as people saw it, and what each costs with the tax in it.

    `tax_bp` is the tax rate in hundredths of a percent. `worth_minor` is what somebody gets for it, where the
    rest is a donation. `kept`: the seat was given back, and this part of its price was not; if it is
    `undecided`, it may still go back. On an invoice for several occurrences, `day` is that of the line, and
    seats of the other ones have numbers from `OTHER_DATES` on. A seat keeps its number when it is transferred
    or rebooked. `event` is set on lines of other registrations, and `downgrade` on a `kept` fee for a change
    to a cheaper ticket, both since rules 11.
    """

    title: str
    category: str
    seats: tuple[int, ...]
    price_minor: int
    tax_bp: int = 0
    worth_minor: int | UnsetType = UNSET
    kept: bool | UnsetType = UNSET
    day: str | UnsetType = UNSET
    undecided: bool | UnsetType = UNSET
    event: str | UnsetType = UNSET
    downgrade: bool | UnsetType = UNSET


@dataclass(frozen=True, slots=True)
class Invoice:
    """An invoice for an order, or a credit note (`cancels`). It never changes: a correction is a credit note
    that names it in `about`, and usually a new invoice.

    `number` has no gaps in an event. Dates are local ones of the event: `date` is when it was issued,
    `starts` and `ends` are those of the service, `due` is until when to pay. `paid_minor` was paid by then,
    and `others_paid_minor` is the part of that in other registrations. `holder` is the buyer's holder version
    in this registration, and `version` the registration's version that issued it. `box` has seller, buyer and
    names; without it, those of the previous document apply. `range` names the event's last restore.

    Rules 10 and earlier stored no `order`, and split an invoice when a ticket was transferred. `received`
    marks the part that went along, and `partly` a document that corrects only a part of the one in `about`.
    """

    number: int
    prefix: str
    date: str
    currency: str
    lines: tuple[InvoiceLine, ...]
    title: str
    starts: str
    ends: str
    language: str
    holder: int
    paid_minor: int = 0
    due: str | UnsetType = UNSET
    cancels: bool | UnsetType = UNSET
    about: str | UnsetType = UNSET
    box: EncryptedPayload | UnsetType = UNSET
    received: bool | UnsetType = UNSET
    version: int = 0
    others_paid_minor: int | UnsetType = UNSET
    partly: bool | UnsetType = UNSET
    order: str | UnsetType = UNSET
    range: str | UnsetType = UNSET
    refunded_dates: tuple[str, ...] | UnsetType = UNSET
    """The dates of the cancelled days whose share was taken off its prices."""

    @property
    def is_practice(self) -> bool:
        """Whether it only shows how the invoice of a practice order would look. It is never stored."""
        return not self.number

    @property
    def full_prefix(self) -> str:
        """What stands before the number. Under rules 10, a range can only be a part of `prefix`."""
        return self.prefix if self.range is UNSET else self.prefix.removesuffix(self.range) + self.range

    @property
    def name(self) -> str:
        """The number as people write it."""
        return f"{self.full_prefix}{self.number:04}"

    def total_minor(self) -> int:
        """The sum with all taxes. That of a cancellation is positive, too."""
        return sum(line.price_minor * len(line.seats) for line in self.lines)


@dataclass(frozen=True, slots=True)
class InvoiceWish:
    """Somebody asked for an invoice when they registered. `prefix`, `language` and `box` are those of the
    invoice, which is written as soon as there is something to pay for. A `receipt` waits until it is paid.
    `together`: it is for several dates, and is written when all are confirmed; or for a date that is taken
    instead of another, and is written when the money has gone along."""

    prefix: str
    language: str
    box: EncryptedPayload
    receipt: bool | UnsetType = UNSET
    together: bool | UnsetType = UNSET


@dataclass(frozen=True, slots=True)
class PassUse:
    """A visit that a card was used for. `id` is that of its `PassVisit`, and `event` the date, which
    begins at `starts_ms`."""

    id: str
    event: str
    starts_ms: int


@dataclass(frozen=True, slots=True)
class Pass:
    """The state of a registration's passes: the visits that they were used for, the oldest first.

    The organizer may have added `more` visits, or removed some, and set another end of their validity. A pass
    that was transferred from another registration was `bought_ms`, and its visits may have been `booked_with`
    those earlier registrations.
    """

    uses: tuple[PassUse, ...] = ()
    more: int = 0
    until_ms: int | UnsetType = UNSET
    bought_ms: int | UnsetType = UNSET
    booked_with: tuple[str, ...] | UnsetType = UNSET


@dataclass(frozen=True, slots=True)
class PassVisit:
    """A date was booked with a card, which is the registration `card`. `spent`: the visit does not come back,
    because the ticket was given back too late. A transferred ticket has it too, so it does not prove that the
    holder of the ticket holds the pass."""

    id: str
    card: str
    spent: bool | UnsetType = UNSET


@dataclass(frozen=True, slots=True)
class FormerHolder:
    """Somebody who transferred the whole registration, and keeps their order.

    Their order link is signed with `holder`: their last holder version, or a new one after a correction.
    """

    order: str
    holder: int
    person: str
    box: EncryptedPayload


@dataclass(slots=True)
class Registration:
    """The state of one registration after a fact; `version` counts its facts, from 1.

    `arrival` is the arrival number of its command, which always determines its place on the waitlist. An
    application that joins the waitlist takes that of its approval, and an entry the one that it draws.
    `person` is the keyed hash of the contact's e-mail address. `hold_number` counts its holds;
    `hold_deadline_ms` is log time. A confirmed registration has a deadline while add-ons are held: when the
    first of them is released. `invoices` has all documents about it, the oldest first. `invoice_wish` is
    there until the first of them is written. `booking` is the same for all dates that were booked together.
    `card` is set once something became of its cards, and `visit` if it was booked with one. `holder` rises
    with each transfer; `corrected` are its versions that only gave the same person another address, since
    rules version 9. Since then, a ticket that was passed on from a date of a booking is `from_booking`.
    """

    id: str
    event: str
    arrival: int
    status: RegistrationStatus
    person: str
    box: EncryptedPayload
    seats: tuple[Ticket, ...]
    decided_ms: int
    changed_ms: int
    version: int = 1
    holder: int = 1
    source: Source = Source.PUBLIC
    access_code: str | None = None
    hold_number: int = 0
    hold_deadline_ms: int | None = None
    external_ref: str | None = None
    payment: Payment | UnsetType = UNSET
    invoices: tuple[Invoice, ...] | UnsetType = UNSET
    invoice_wish: InvoiceWish | UnsetType = UNSET
    booking: str | UnsetType = UNSET
    card: Pass | UnsetType = UNSET
    visit: PassVisit | UnsetType = UNSET
    corrected: tuple[int, ...] | UnsetType = UNSET
    from_booking: str | UnsetType = UNSET
    account: Account | UnsetType = UNSET
    """Unset if it is free, or rules 10 or earlier changed it last. Read it through `domain/statement.py`."""
    former_holders: tuple[FormerHolder, ...] | UnsetType = UNSET
    holder_skips: HolderSkips = UNSET
    invitation: int | UnsetType = UNSET
    """The number of the invitation that it accepted."""
    origin: Origin | UnsetType = UNSET
    approved: bool | UnsetType = UNSET
    """Set if it began as an application. Once approved, it has days to pay for its seats."""
    entry: Entry | UnsetType = UNSET
    """Set if it was made while its event's draw was unfinished."""

    @property
    def has_fixed_address(self) -> bool:
        """Whether only the organizer may change the contact's address."""
        return bool(self.approved) or self.status is RegistrationStatus.ENTERED

    @property
    def is_application(self) -> bool:
        """Whether it is an application, or has ended as one."""
        return self.approved is False

    @property
    def undrawn_arrival(self) -> int:
        """An arrival number that a draw does not change."""
        return self.arrival if self.entry is UNSET else self.entry.arrival

    def held_since(self, holder: int) -> int:
        """The first holder version of the person who had this one; 1 stands for the very first."""
        while holder in (self.corrected or ()):
            holder = version_before(holder, self.holder_skips)
        return 1 if version_before(holder, self.holder_skips) == 0 else holder

    def boxes(self) -> list[EncryptedPayload]:
        """The personal data in use: of the contact, of attendees with their own, and of former holders."""
        return [
            self.box,
            *(ticket.box for ticket in self.seats if ticket.box is not None),
            *(former.box for former in self.former_holders or ()),
        ]

    def invoices_under(self, key_id: str) -> list[Invoice]:
        """The invoices whose names and addresses are encrypted with this key."""
        found, present = [], ""
        for invoice in self.invoices or ():
            present = present if invoice.box is UNSET else invoice.box.key_id
            if present == key_id:
                found.append(invoice)
        return found

    def kept_until(self, invoice: Invoice, years: int) -> str:
        """The last day on which an invoice is kept: the end of a year, counted from the last document under
        its key."""
        keys = (each.box.key_id for each in self.invoices or () if each.box is not UNSET)
        *_, last = next((some for some in map(self.invoices_under, keys) if invoice in some), [invoice])
        return f"{int(last.date[:4]) + years}-12-31"

    def is_theirs(self, holder: int) -> bool:
        """Whether a holder version is one of the person who has the registration now."""
        return self.held_since(holder) == self.held_since(self.holder)

    @property
    def is_passed_on(self) -> bool:
        """Whether somebody else than its buyer has it."""
        return not self.is_theirs(1)

    def set_seats(self, tickets: tuple[Ticket, ...]) -> None:
        """Replace the seats. If it is confirmed, its deadline follows from the add-ons that are held."""
        self.seats = tickets
        if self.status is not RegistrationStatus.CONFIRMED:
            return
        ends = [ticket.held_until_ms for ticket in tickets]
        deadline_ms = min((end_ms for end_ms in ends if end_ms is not None), default=None)
        if deadline_ms is not None and deadline_ms != self.hold_deadline_ms:
            self.hold_number += 1
        self.hold_deadline_ms = deadline_ms

    @property
    def overdue_since_ms(self) -> int | None:
        """The missed deadline of a bank transfer, while seats are held for a grace period."""
        if self.hold_deadline_ms is None or self.payment is UNSET:
            return None
        if self.status is RegistrationStatus.HELD:
            return self.payment.missed_ms or None
        return max(ticket.overdue_since_ms or 0 for ticket in self.seats) or None

    @property
    def pay_by_ms(self) -> int | None:
        """The deadline that its buyer is shown. A grace period is no promise, because it can end any time."""
        return self.overdue_since_ms or self.hold_deadline_ms

    @property
    def uses_invitation(self) -> bool:
        """Whether its invitation cannot be accepted again. A ticket that was transferred out of it keeps the
        invitation used, or one invitation could admit any number of people."""
        if self.invitation is UNSET or self.status is RegistrationStatus.DELETED:
            return False
        return self.status in ACTIVE or any(ticket.passed_on for ticket in self.seats)

    def has_paid_elsewhere(self) -> bool:
        return any(ticket.active and ticket.is_paid_elsewhere for ticket in self.seats)

    def active_seats(self) -> list[Ticket]:
        """The seats that were not cancelled individually."""
        return [ticket for ticket in self.seats if ticket.active]

    def tickets(self) -> list[Ticket]:
        """The active seats that are not add-ons."""
        return [ticket for ticket in self.seats if ticket.active and ticket.addon is UNSET]

    def group_of(self, ticket: Ticket) -> list[Ticket]:
        """All seats of this seat's group ticket, beginning with the priced one. Any other seat is alone."""
        first = ticket.part_of or ticket.number
        return [other for other in self.seats if first in (other.number, other.part_of)]

    def returned_with(self, ticket: Ticket) -> list[Ticket]:
        """The seat's group, and the group's active add-ons."""
        group = self.group_of(ticket)
        numbers = {ticket.number for ticket in group}
        return group + [
            other for other in self.active_seats() if other.addon and other.addon.ticket in numbers
        ]

    @property
    def is_donation(self) -> bool:
        """Whether it has nothing but donations."""
        return {ticket.donation for ticket in self.seats if ticket.active} == {True}

    def ticket_kinds(self) -> tuple[str, ...]:
        return tuple(ticket.kind for ticket in self.tickets())

    def spot_of(self, ticket: Ticket) -> str | None:
        """The spot that one of its seats occupies."""
        return ticket.spot if ticket.spot is not UNSET and ticket.active and self.status in SEATED else None

    def spots(self) -> dict[int, str]:
        """The spots that it occupies, by the number of the ticket."""
        return {ticket.number: seat for ticket in self.seats if (seat := self.spot_of(ticket))}

    def mailed_tickets(self) -> list[Ticket]:
        """The tickets whose codes are in the contact's mails, and were not used yet."""
        if self.status is not RegistrationStatus.CONFIRMED:
            return []
        return [
            ticket for ticket in self.tickets() if ticket.checked_in_ms is None and not ticket.is_transferred
        ]

    def place_of(self, ticket: int) -> int:
        """Which of its tickets this is, from 1. Cancelled ones keep their place, and add-ons have none."""
        return [ticket.number for ticket in self.seats if ticket.addon is UNSET].index(ticket) + 1

    def categories_of(self, ticket: int) -> list[str]:
        """The categories of an active ticket and its add-ons. Empty for a donation, which has no attendee."""
        return [
            seat.category
            for seat in self.seats
            if seat.active
            and not seat.donation
            and (seat.number == ticket if seat.addon is UNSET else seat.addon.ticket == ticket)
        ]

    def checked_in(self) -> bool:
        """Whether somebody was checked in with one of its tickets."""
        return any(ticket.checked_in_ms is not None for ticket in self.seats if ticket.active)

    def admitted_to(self, ticket: int) -> list[str]:
        """The categories in which a ticket and its add-ons have a place."""
        return [
            seat.category
            for seat in self.seats
            if seat.has_place
            and (seat.number == ticket if seat.addon is UNSET else seat.addon.ticket == ticket)
        ]

    def waits(self) -> bool:
        """Whether it is on the waitlist, or one of its add-ons is."""
        if self.status is RegistrationStatus.WAITLISTED:
            return True
        return self.status in SEATED and any(
            ticket.active and ticket.addon is not UNSET and ticket.addon.status is AddOnStatus.WAITING
            for ticket in self.seats
        )

    @property
    def is_practice(self) -> bool:
        """Whether somebody only practised to buy these tickets."""
        return self.payment is not UNSET and self.payment.practice is True

    @property
    def is_test(self) -> bool:
        """Whether all its payments were made with a provider's test key. The tickets are valid."""
        return self.account is not UNSET and 0 < len(self.account.test_payments) == len(self.account.payments)

    @property
    def has_sample_invoice(self) -> bool:
        """Whether an invoice would be a sample without a number, because no real money was paid."""
        return self.is_practice or (self.is_test and not self.invoices)

    def total_minor(self) -> int:
        """The prices of the seats that it has, and the fees for those that it had."""
        seated = self.status in SEATED
        return sum(
            ticket.fee_minor
            + (ticket.price_minor if seated and ticket.has_place and ticket.kept_minor is UNSET else 0)
            for ticket in self.seats
        )

    def is_listed(self) -> bool:
        """Whether it is on the list of its event's draw."""
        return self.entry is not UNSET and self.entry.listed

    def has_price(self) -> bool:
        """Whether any of its seats costs something, or did."""
        for ticket in self.seats:  # noqa: SIM110 - `any` takes three times as long, and every fact asks
            if ticket.price_minor:
                return True
        return False

    def kept_minor(self) -> int:
        """The sum of its cancellation fees."""
        return sum(ticket.fee_minor for ticket in self.seats)

    def spendable_minor(self) -> int:
        """The money that pays for its seats and fees, or could. Expired seats count anybody's money."""
        if self.account is UNSET:
            return 0 if self.payment is UNSET else self.payment.paid_minor
        spendable_minor = self.account.spendable_minor()
        if self.status is RegistrationStatus.EXPIRED:
            parts = self.account.undecided_of_others({ticket.number for ticket in self.active_seats()})
            spendable_minor += sum(part.amount_minor for part in parts)
        return spendable_minor

    def payment_states(self) -> tuple[PaymentState, ...]:
        """Empty if there was nothing to pay, or if the event had no payment terms. Money can be due while a
        refund is owed to a previous holder, or is being sent."""
        if self.payment is UNSET:
            return ()
        if self.account is UNSET:
            total_minor = self.total_minor()
            is_due, is_owed = self.payment.paid_minor < total_minor, self.payment.paid_minor > total_minor
        else:
            total_minor, is_due = self.account.total_minor(), self.account.due_minor() > 0
            is_owed = self.account.funds_minor(Pot.UNDECIDED, Pot.OWED, Pot.SENDING) > 0
        states = (PaymentState.DUE,) * is_due + (PaymentState.REFUND_OWED,) * is_owed
        return states or (PaymentState.PAID,) * bool(total_minor)

    def payment_state(self) -> PaymentState | None:
        """The most urgent of `payment_states`."""
        states = self.payment_states()
        return states[0] if states else None

    def following(self, at_ms: int) -> Registration:
        """A copy with the next version, for the caller to change. `replace` takes four times as long."""
        return Registration(
            self.id,
            self.event,
            self.arrival,
            self.status,
            self.person,
            self.box,
            self.seats,
            self.decided_ms,
            at_ms,
            self.version + 1,
            self.holder,
            self.source,
            self.access_code,
            self.hold_number,
            self.hold_deadline_ms,
            self.external_ref,
            self.payment,
            self.invoices,
            self.invoice_wish,
            self.booking,
            self.card,
            self.visit,
            self.corrected,
            self.from_booking,
            self.account,
            self.former_holders,
            self.holder_skips,
            self.invitation,
            self.origin,
            self.approved,
            self.entry,
        )


def listed_among(registrations: Iterable[Registration]) -> dict[str, Entry]:
    """The entries that are on the list of a draw, by registration."""
    return {order.id: order.entry for order in registrations if order.entry and order.entry.listed}
