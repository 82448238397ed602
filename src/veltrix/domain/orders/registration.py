"""A registration for one or more tickets, which are decided together.

`Registration` and `Ticket` are values: only the code that creates one assigns to its fields. The dataclasses
are not frozen, because that would make creating them three times slower, and every command creates some.
Personal data is only in the encrypted `payload`.

Stored registrations may lack the fields that are `UNSET` by default. Unset fields are not written, so those
registrations keep their bytes.

To add a `RegistrationStatus`, put it in the sets below that class and add the text
`console/person_status/NAME`. The commit code of both databases restricts which statuses may change their
arrival number. Tests do not find every place that forgets a status, so search the source, the SQL and the
templates for the most similar existing status.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from enum import StrEnum
from typing import Final

from msgspec import UNSET, Struct, UnsetType, field

from veltrix.domain.accounts.account import Account, Pot
from veltrix.domain.accounts.account import MoneySource as MoneySource
from veltrix.domain.draws.model import Entry as Entry
from veltrix.domain.orders.holder_versions import HolderSkips, version_before
from veltrix.domain.orders.items import AddOn as AddOn
from veltrix.domain.orders.items import AddOnStatus as AddOnStatus
from veltrix.domain.orders.items import EncryptedPayload as EncryptedPayload
from veltrix.domain.orders.items import OrderItems
from veltrix.domain.orders.items import Ticket as Ticket
from veltrix.domain.orders.items import Visits as Visits
from veltrix.domain.orders.passes import Pass as Pass
from veltrix.domain.orders.passes import PassUse as PassUse
from veltrix.domain.orders.passes import PassVisit as PassVisit
from veltrix.domain.orders.payment import Arranged as Arranged
from veltrix.domain.orders.payment import Arrangement as Arrangement
from veltrix.domain.orders.payment import Money as Money
from veltrix.domain.orders.payment import OpenedPayment as OpenedPayment
from veltrix.domain.orders.payment import Payment as Payment
from veltrix.domain.orders.payment import PaymentMethod as PaymentMethod
from veltrix.domain.orders.payment import PaymentState as PaymentState
from veltrix.domain.orders.payment import PromisedRefund as PromisedRefund
from veltrix.domain.values import replace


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
VISIBLE_STATUSES = tuple(status for status in RegistrationStatus if status is not RegistrationStatus.DELETED)
UNDECIDED = frozenset({RegistrationStatus.APPLIED, RegistrationStatus.ENTERED})
"""Active, but without seats, charges or a position on the waitlist."""
ACTIVE = SEATED | UNDECIDED | {RegistrationStatus.WAITLISTED}


class Source(StrEnum):
    """Who created the registration."""

    PUBLIC = "public"
    ORGANIZER = "organizer"
    IMPORT = "import"


class Origin(Struct, frozen=True):
    """The keyed hashes of an order's IP network and mailbox. Unpaid tickets count towards both limits.

    The network is a whole prefix, so even the key reveals no visitor's address. A `provisional` order
    exceeded its network's allowance, and is held only briefly. `asked` means that the organizer made the
    order provisional later, so money may be on its way. A `verified` order was confirmed by mail, and counts
    only towards the mailbox's limit.
    """

    network: str
    mailbox: str
    provisional: bool | UnsetType = UNSET
    verified: bool | UnsetType = UNSET
    asked: bool | UnsetType = UNSET


INVOICE_DATE_OFFSET: Final = 2**32
"""The offset added to ticket numbers for each further date on an invoice for several dates.

Real ticket numbers are smaller, because ticket codes store them in four bytes.
"""

SHORT_INVOICE_DATE_OFFSET: Final = 1_000
"""The offset that some stored invoices have instead. It overlaps with real ticket numbers of large events."""


class InvoiceLine(Struct, frozen=True):
    """An invoice line for identical tickets, with their displayed `title` and unit price including tax."""

    title: str
    ticket_type: str = field(name="category")
    ticket_numbers: tuple[int, ...] = field(name="seats")
    """The ticket numbers, which survive transfers and rebookings. See the offsets above."""
    price_minor: int
    tax_bp: int = 0
    """The tax rate in hundredths of a percent."""
    worth_minor: int | UnsetType = UNSET
    """The value received, if the rest of the price is a donation."""
    kept: bool | UnsetType = UNSET
    """Whether the line is a cancellation fee, which may still be refunded if it is `undecided`."""
    day: str | UnsetType = UNSET
    """The line's date on an invoice for several occurrences of a series."""
    undecided: bool | UnsetType = UNSET
    event: str | UnsetType = UNSET
    """The event id, on lines of other registrations."""
    downgrade: bool | UnsetType = UNSET
    """Whether the line is a fee for a change to a cheaper ticket."""
    slot_day: str | UnsetType = UNSET
    """The date of an add-on's time slot."""
    undated: bool | UnsetType = UNSET
    """Whether a postponement has abandoned the line's `day`."""


class Invoice(Struct, frozen=True):
    """An immutable invoice, or a credit note (`cancels`) for the invoice named in `about`.

    - `number` has no gaps in an event, and `range` identifies the event's last restore from backup.
    - `date` (of issue), `starts` and `ends` (of the service) and `due` are the event's local dates.
    - `paid_minor` was paid at issue, including `others_paid_minor` in the order's other registrations.
    - `holder` is the buyer's holder version, and `version` the registration's version at issue.
    - `payload` holds the seller, buyer and attendee names; if unset, the previous document's `payload`
      applies.

    A stored invoice without an `order` may have been split when a ticket was transferred. `received`
    marks the recipient's part, and `partly` a document that corrects only part of an invoice.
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
    payload: EncryptedPayload | UnsetType = field(default=UNSET, name="box")
    received: bool | UnsetType = UNSET
    version: int = 0
    others_paid_minor: int | UnsetType = UNSET
    partly: bool | UnsetType = UNSET
    order: str | UnsetType = UNSET
    range: str | UnsetType = UNSET
    refunded_dates: tuple[str, ...] | UnsetType = UNSET
    """The dates of the cancelled days whose share was taken off its prices."""
    separate: bool | UnsetType = UNSET
    """Whether other invoices of the order stay valid beside this document."""
    undated: bool | UnsetType = UNSET
    """Whether the event was postponed, so that `starts` and `ends` are abandoned."""
    postponement_in_xml: bool | UnsetType = UNSET
    """Whether the XML names the abandoned date, as the PDF does. Otherwise the XML has no date."""

    @property
    def is_test_mode(self) -> bool:
        """Whether this is a sample invoice for a test-mode order. Samples are never stored."""
        return not self.number

    @property
    def full_prefix(self) -> str:
        """The text before the invoice number, ending in `range`. A stored `prefix` may include the range."""
        return self.prefix if self.range is UNSET else self.prefix.removesuffix(self.range) + self.range

    @property
    def name(self) -> str:
        """The printed invoice number: the prefix followed by at least four digits."""
        return f"{self.full_prefix}{self.number:04}"

    def total_minor(self) -> int:
        """Return the total including tax, which is positive for credit notes too."""
        return sum(line.price_minor * len(line.ticket_numbers) for line in self.lines)


class InvoiceWish(Struct, frozen=True):
    """A request for an invoice, made at registration. The invoice is issued once something is charged.

    A `receipt` is issued only after payment. `together` defers the invoice until all dates of a booking are
    confirmed, or until the money of a rebooked order has moved.
    """

    prefix: str
    language: str
    payload: EncryptedPayload = field(name="box")
    receipt: bool | UnsetType = UNSET
    together: bool | UnsetType = UNSET
    withheld: bool | UnsetType = UNSET
    """A restore may have lost the invoice, so it is issued only on a new request."""
    address_lost: bool | UnsetType = UNSET
    """The invoice is `withheld` for another reason: the key of `payload` was destroyed too early."""


class FormerHolder(Struct, frozen=True):
    """Somebody who transferred the whole registration, and keeps their order.

    Their order link is signed with `holder`: their last holder version, or a new one after a correction.
    """

    order: str
    holder: int
    person: str
    payload: EncryptedPayload = field(name="box")


class Registration(OrderItems, Struct):
    """The state of one registration (order). `version` counts its recorded changes, from 1."""

    id: str
    event: str
    arrival: int
    """The request's log position, which orders the waitlist. An approval or draw can replace it."""
    status: RegistrationStatus
    person: str
    """The keyed hash of the e-mail address of the contact, the person who registered."""
    payload: EncryptedPayload = field(name="box")
    items: tuple[Ticket, ...] = field(name="seats")
    decided_ms: int
    changed_ms: int
    version: int = 1
    holder: int = 1
    """The holder version, which rises with each transfer and so invalidates older links."""
    source: Source = Source.PUBLIC
    access_code: str | None = None
    hold_number: int = 0
    """Counts the holds (temporary reservations), so that an outdated expiry is ignored."""
    hold_deadline_ms: int | None = None
    """When the hold ends. For a confirmed registration, the earliest deadline of its held add-ons."""
    external_ref: str | None = None
    payment: Payment | UnsetType = UNSET
    invoices: tuple[Invoice, ...] | UnsetType = UNSET
    """All invoices and credit notes, oldest first. `invoice_wish` is kept until the first is issued."""
    invoice_wish: InvoiceWish | UnsetType = UNSET
    booking: str | UnsetType = UNSET
    """An id shared by the registrations for occurrences of a series that were booked together."""
    pass_state: Pass | UnsetType = field(default=UNSET, name="card")
    """The state of the passes bought with this registration, once one is used or changed."""
    visit: PassVisit | UnsetType = UNSET
    """Set if a pass paid for this registration."""
    corrected: tuple[int, ...] | UnsetType = UNSET
    """The holder versions that only corrected the holder's address."""
    from_booking: str | UnsetType = UNSET
    """The booking from which a transferred ticket came."""
    account: Account | UnsetType = UNSET
    """The account, to be read through `domain/statement.py`.

    It is unset if the order is free. For a priced order without one, `history/accounts.py` derives it.
    """
    former_holders: tuple[FormerHolder, ...] | UnsetType = UNSET
    holder_skips: HolderSkips = UNSET
    invitation: int | UnsetType = UNSET
    """The number of the invitation that it accepted."""
    origin: Origin | UnsetType = UNSET
    approved: bool | UnsetType = UNSET
    """False for an application, True once approved (which allows days to pay), and otherwise unset."""
    entry: Entry | UnsetType = UNSET
    """The entry in the event's draw, if the registration was made before the draw finished."""
    donor_invitation: int | UnsetType = UNSET
    """The invitation of somebody who only donated. It is accepted if they add a ticket."""
    referral: str | UnsetType = UNSET
    """The label of the link that brought the buyer. No rule reads it."""
    first_sold_ms: int | UnsetType = UNSET
    """`sold_ms` of the registration from which the tickets were transferred or rebooked."""
    memberships: dict[str, int] | UnsetType = UNSET
    """Set if the contact proved their address as a member: `MemberProof.memberships`."""

    @property
    def sold_ms(self) -> int:
        """The date of sale in reports, which transfers and changes of date keep.

        Without `first_sold_ms`, only a transferred ticket with payment terms has the original date.
        """
        if self.first_sold_ms is not UNSET:
            return self.first_sold_ms
        if self.payment is not UNSET and self.payment.bought_ms is not UNSET:
            return self.payment.bought_ms
        return self.decided_ms

    def proven_ticket_types(self) -> list[str]:
        """Return the type of each ticket if the contact ordered as a member, and otherwise nothing."""
        return [ticket.ticket_type for ticket in self.tickets()] if self.memberships else []

    @property
    def is_application(self) -> bool:
        """Whether this is an application that has not been approved, whether pending or ended."""
        return self.approved is False

    @property
    def undrawn_arrival(self) -> int:
        """The arrival number from before the draw, which assigns a new one."""
        return self.arrival if self.entry is UNSET else self.entry.arrival

    def held_since(self, holder: int) -> int:
        """Return the first holder version of the person who had version `holder`; 1 for the first holder.

        If Ada (1) transfers to Ben (2), whose address is then corrected (3), the result for 3 is 2.
        """
        while holder in (self.corrected or ()):
            holder = version_before(holder, self.holder_skips)
        return 1 if version_before(holder, self.holder_skips) == 0 else holder

    def payloads(self) -> list[EncryptedPayload]:
        """The personal data in use: of the contact, of attendees with their own, and of former holders."""
        return [
            self.payload,
            *(ticket.payload for ticket in self.items if ticket.payload is not None),
            *(former.payload for former in self.former_holders or ()),
        ]

    def invoices_under(self, key_id: str) -> list[Invoice]:
        """The invoices whose names and addresses are encrypted with this key."""
        invoices = []
        current_key_id = ""
        for invoice in self.invoices or ():
            current_key_id = current_key_id if invoice.payload is UNSET else invoice.payload.key_id
            if current_key_id == key_id:
                invoices.append(invoice)
        return invoices

    def kept_until(self, invoice: Invoice, years: int) -> str:
        """Return the invoice's last day of retention: 31 December, `years` years after the last document
        that shares its encryption key.
        """
        keys = (document.payload.key_id for document in self.invoices or () if document.payload is not UNSET)
        documents_by_key = map(self.invoices_under, keys)
        same_key = next((documents for documents in documents_by_key if invoice in documents), [invoice])
        last_document = same_key[-1]
        return f"{int(last_document.date[:4]) + years}-12-31"

    def is_current_holder(self, holder: int) -> bool:
        """Whether this holder version belongs to the registration's current holder."""
        return self.held_since(holder) == self.held_since(self.holder)

    @property
    def is_passed_on(self) -> bool:
        """Whether the registration was transferred away from its original buyer."""
        return self.holder != 1 and not self.is_current_holder(1)

    def with_items(self, change: Callable[[Ticket], Ticket]) -> Registration:
        """Return a copy in which each item has passed through `change`."""
        return replace(self, items=tuple(map(change, self.items)))

    def set_tickets(self, tickets: tuple[Ticket, ...]) -> None:
        """Replace the tickets, and derive a confirmed registration's deadline from its held add-ons."""
        self.items = tickets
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
        return max(ticket.overdue_since_ms or 0 for ticket in self.items) or None

    @property
    def pay_by_ms(self) -> int | None:
        """The payment deadline shown to the buyer, without any grace period, which can end at any time."""
        return self.overdue_since_ms or self.hold_deadline_ms

    @property
    def uses_invitation(self) -> bool:
        """Whether this registration uses up its invitation.

        Transferred tickets still count; otherwise one invitation could admit any number of people.
        """
        if self.invitation is UNSET or self.status is RegistrationStatus.DELETED:
            return False
        return self.status in ACTIVE or any(ticket.passed_on for ticket in self.items)

    def has_paid_elsewhere(self) -> bool:
        return any(ticket.active and ticket.is_paid_elsewhere for ticket in self.items)

    def seat_of(self, ticket: Ticket) -> str | None:
        """Return the reserved seat that the ticket occupies, if any."""
        return ticket.seat if ticket.seat is not UNSET and ticket.active and self.status in SEATED else None

    def reserved_seats(self) -> dict[int, str]:
        """Return the occupied reserved seats, by ticket number."""
        return {ticket.number: seat for ticket in self.items if (seat := self.seat_of(ticket))}

    def mailed_tickets(self) -> list[Ticket]:
        """The tickets whose codes are in the contact's mails, and were not used yet."""
        if self.status is not RegistrationStatus.CONFIRMED:
            return []
        return [
            ticket
            for ticket in self.tickets_and_donations()
            if ticket.checked_in_ms is None and not ticket.is_transferred
        ]

    def waits(self) -> bool:
        """Whether the registration or one of its add-ons is on the waitlist."""
        if self.status is RegistrationStatus.WAITLISTED:
            return True
        return self.status in SEATED and any(
            ticket.active and ticket.addon is not UNSET and ticket.addon.status is AddOnStatus.WAITING
            for ticket in self.items
        )

    @property
    def is_test_mode(self) -> bool:
        """Whether the order was placed in test mode."""
        return self.payment is not UNSET and self.payment.test_mode is True

    @property
    def is_test(self) -> bool:
        """Whether all its payments were made with a provider's test key. The tickets are valid."""
        return self.account is not UNSET and 0 < len(self.account.test_payments) == len(self.account.payments)

    @property
    def has_sample_invoice(self) -> bool:
        """Whether an invoice would be a sample without a number, because no real money was paid."""
        return self.is_test_mode or (self.is_test and not self.invoices)

    def total_minor(self) -> int:
        """Return the sum of the prices of current tickets and of all cancellation fees."""
        seated = self.status in SEATED
        return sum(
            ticket.fee_minor
            + (ticket.price_minor if seated and ticket.has_place and ticket.kept_minor is UNSET else 0)
            for ticket in self.items
        )

    def is_listed(self) -> bool:
        """Whether the registration is on the entry list of its event's draw."""
        return self.entry is not UNSET and self.entry.listed

    def has_price(self) -> bool:
        """Whether any ticket has a price, including cancelled tickets."""
        for ticket in self.items:  # noqa: SIM110 - `any` takes three times as long, and this is a hot path
            if ticket.price_minor:
                return True
        return False

    def kept_minor(self) -> int:
        """The sum of its cancellation fees."""
        return sum(ticket.fee_minor for ticket in self.items)

    def others_debt_minor(self) -> int:
        account = self.account
        lost_money = account and (account.disputes or account.others_reversed_minor)
        return account.others_debt_minor() if account and lost_money else 0

    def spendable_minor(self) -> int:
        """Return the money available for tickets and fees.

        For an expired registration, this includes the undecided money of previous holders.
        """
        if self.account is UNSET:
            return 0 if self.payment is UNSET else self.payment.paid_minor
        spendable_minor = self.account.spendable_minor()
        if self.status is RegistrationStatus.EXPIRED:
            parts = self.account.undecided_of_previous_holders(
                {ticket.number for ticket in self.active_tickets()}
            )
            spendable_minor += sum(part.amount_minor for part in parts)
        return spendable_minor

    def payment_states(self) -> tuple[PaymentState, ...]:
        """Return all payment states that apply: none if the order is free or has no payment terms.

        Money can be due while a refund is owed to a previous holder, or is being sent.
        """
        if self.payment is UNSET:
            return ()
        if self.account is UNSET:
            total_minor = self.total_minor()
            is_due, is_owed = self.payment.paid_minor < total_minor, self.payment.paid_minor > total_minor
        else:
            total_minor, is_due = self.account.total_minor(), self.account.due_minor() > 0
            is_owed = self.account.funds_minor(Pot.UNDECIDED, Pot.OWED, Pot.SENDING) > 0
        if is_due:
            return (PaymentState.DUE, PaymentState.REFUND_OWED) if is_owed else (PaymentState.DUE,)
        if is_owed:
            return (PaymentState.REFUND_OWED,)
        return (PaymentState.PAID,) if total_minor else ()

    def payment_state(self) -> PaymentState | None:
        """The most urgent of `payment_states`."""
        states = self.payment_states()
        return states[0] if states else None

    def following(self, at_ms: int) -> Registration:
        """Return a copy with the next version number. `dataclasses.replace` is four times slower."""
        return Registration(
            self.id,
            self.event,
            self.arrival,
            self.status,
            self.person,
            self.payload,
            self.items,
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
            self.pass_state,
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
            self.donor_invitation,
            self.referral,
            self.first_sold_ms,
            self.memberships,
        )


def listed_draw_entries(registrations: Iterable[Registration]) -> dict[str, Entry]:
    """The entries that are on the list of a draw, by registration."""
    return {order.id: order.entry for order in registrations if order.entry and order.entry.listed}
