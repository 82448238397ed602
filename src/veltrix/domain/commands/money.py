"""The commands for payments, refunds and invoices. `veltrix.domain.decider` accepts or refuses them.

An online payment starts with `OpenPayment`, and ends with `RecordPayment` or, if unpaid, `ClosePayment`. A
bank transfer needs only `RecordPayment`. After a cancellation, `ReturnMoney` records how much the organizer
will refund. `BeginRefund` and `EndRefund` then enclose the provider's payout, whereas `RecordRefund` records
one that has already happened.

`person` is always the keyed hash of the contact's e-mail address, and amounts are in minor units, such as
cents. The log keeps every command, so a field must remain even if only stored commands have it. An `UNSET`
field is not stored.
"""

from __future__ import annotations

from msgspec import UNSET, Struct, UnsetType, field

from veltrix.domain.accounts.account import Rates, RefundStatus
from veltrix.domain.events.event import VatHistory
from veltrix.domain.orders.registration import (
    EncryptedPayload,
    InvoiceLine,
    MoneySource,
)


class RecordPayment(Struct, frozen=True):
    """Record a received payment.

    A negative amount, `refund_failed`, `mistaken`, `told` and `of_giver` describe a refund, a reversal or
    another payer. `history/payment_commands.py` translates such a command to the one that is decided.
    """

    registration: str
    person: str
    """The contact, who is needed because a late payment may reinstate their tickets."""
    amount_minor: int
    reference: str = ""
    """The bank's or payment provider's reference."""
    source: MoneySource | UnsetType = UNSET
    accept_less: bool | UnsetType = UNSET
    """Whether to waive the amount that remains unpaid."""
    question: str | UnsetType = UNSET
    """The id of the unmatched payment that this command resolves (see `QuestionPayment`)."""
    refund_failed: bool | UnsetType = UNSET
    """Whether the amount is that of a refund that failed."""
    test_mode: bool | UnsetType = field(default=UNSET, name="practice")
    """Whether the payment was simulated in Veltrix's own test mode."""
    mistaken: bool | UnsetType = UNSET
    """Whether a negative amount reverses a payment that was recorded by mistake."""
    moved: bool | UnsetType = UNSET
    """Whether to suppress the usual mail: the money follows a rebooking within an event series, or one
    mail announces the payment for several occurrences of the series.
    """
    day: str | UnsetType = UNSET
    """The local date of the payment, if earlier than today."""
    told: bool | UnsetType = UNSET
    """For a refund, the equivalent of `RecordRefund.announced`."""
    of_giver: bool | UnsetType = UNSET
    """Whether the money is that of a previous holder, who has transferred the ticket."""
    payment: str | UnsetType = UNSET
    """The payment id, which is shared if one payment is split among several occurrences."""
    payer: str | UnsetType = UNSET
    """The payer's order id. After a ticket transfer, the old and the new holder each have their own."""
    device: str | UnsetType = UNSET
    """The id of the door staff's device that took the payment."""
    test: bool | UnsetType = UNSET
    """Whether a real payment provider took the payment, but with a test key."""
    recovered: bool | UnsetType = UNSET
    """Whether a restore had lost the payment, and perhaps its invoice."""


class ReversePayment(Struct, frozen=True):
    """Reverse a payment that was recorded by mistake."""

    registration: str
    person: str
    amount_minor: int
    source: MoneySource
    reference: str = ""
    announced: bool = False
    """Whether to suppress the usual mail, because another mail informs the contact."""
    accept_less: bool = False
    """Whether to waive the amount, which otherwise becomes due again."""
    payment: str | UnsetType = UNSET
    """If set, only money of the payment with this id is reversed."""
    device: str | UnsetType = UNSET


class RecordRefund(Struct, frozen=True):
    """Record a refund that the organizer has made."""

    registration: str
    person: str
    amount_minor: int
    source: MoneySource
    reference: str = ""
    """A payment with the same reference is refunded first."""
    payments: tuple[str, ...] = ()
    """The ids of the payments that may be refunded; empty for all."""
    accept_less: bool = False
    """Whether the prices of the remaining tickets drop by the amount."""
    day: str = ""
    """The local date of the refund, if earlier than today."""
    announced: bool = False
    """Whether to suppress the usual mail, because another mail informs the contact."""
    after_restore: bool | UnsetType = UNSET
    """Whether the refund is recorded again after a backup was restored, which sends no mail."""
    ticket_number: int | UnsetType = field(default=UNSET, name="seat")
    """The number of the ticket whose price is refunded first."""
    only_tickets: tuple[int, ...] | UnsetType = field(default=UNSET, name="only_seats")
    """Only money that was paid for these tickets is refunded."""
    device: str | UnsetType = UNSET


class BeginRefund(Struct, frozen=True):
    """Reserve money from `payments` for a refund, before a provider or bank is told to send it."""

    registration: str
    person: str
    refund: str
    """The refund id, which the sender of the command chooses."""
    amount_minor: int
    source: MoneySource
    reference: str
    """For an online refund, the id of the refunded payment."""
    payments: tuple[str, ...]
    owed_only: bool = True
    """If false, the refund may also take money that pays for tickets, like `RecordRefund`."""
    accept_less: bool = False
    """Whether the prices of the remaining tickets drop by the amount."""
    announced: bool = False
    """Whether to suppress the usual mail, because another mail informs the contact."""
    test_mode: bool = field(default=False, name="practice")
    """Whether the refund is simulated in Veltrix's own test mode."""
    ticket_number: int | UnsetType = field(default=UNSET, name="seat")
    external: bool | UnsetType = UNSET
    """Whether the refund was made in the provider's dashboard, which lowers the refunded tickets' prices."""


class EndRefund(Struct, frozen=True):
    """Record a refund's outcome.

    The amount, source and reference repeat those of `BeginRefund`, and identify a refund that has another id.
    """

    registration: str
    person: str
    refund: str
    status: RefundStatus
    amount_minor: int
    source: MoneySource
    reference: str
    announced: bool = False
    test_mode: bool = field(default=False, name="practice")
    after_restore: bool | UnsetType = UNSET


class RecordDispute(Struct, frozen=True):
    """Record the chargeback of an online payment. See `Dispute`."""

    registration: str
    payment: str
    withdrawn_minor: int
    """The total that the bank has taken back so far."""
    offset_minor: int
    """The total of the registration's money that has been offset against the chargeback."""
    is_lost: bool


class SettleAccount(Struct, frozen=True):
    """Update a registration's charges after its event was cancelled, or its VAT was corrected."""

    registration: str
    test_payment: str | UnsetType = UNSET
    """If set, the command instead takes this test payment out of the registration's account."""
    rates: tuple[tuple[int, Rates], ...] | UnsetType = UNSET
    """The rates at which the tickets were sold, by ticket number, if the charges have lost them."""
    address_lost: bool | UnsetType = UNSET
    """If set, the requested invoice waits for a new address."""


class RestoreVat(Struct, frozen=True):
    """Store the VAT history that the event has lost, if the event still has version `if_version`."""

    history: VatHistory
    if_version: int


class QuestionPayment(Struct, frozen=True):
    """Keep a registration's seats reserved while the organizer decides whether a bank transfer is for it."""

    registration: str
    question: str
    """The id of the unmatched payment from the bank statement."""
    answered: bool = False
    """Whether the organizer has decided, which ends the wait."""


class OpenPayment(Struct, frozen=True):
    """Start the online payment attempt `payment`. The tickets stay held until it is paid or closed."""

    registration: str
    payment: str
    test_mode: bool | UnsetType = field(default=UNSET, name="practice")
    booking: str | UnsetType = UNSET
    """The booking's id, if the attempt pays for several occurrences that were booked together."""
    longer: bool | UnsetType = UNSET
    """Whether to extend an attempt that is already open."""


class ClosePayment(Struct, frozen=True):
    """Note that an online payment was not made, and cannot be made any more."""

    registration: str
    payment: str


class ReturnMoney(Struct, frozen=True):
    """Record the organizer's decision to refund cancelled tickets, or all tickets of a cancelled event."""

    registration: str
    percent: int | UnsetType = UNSET
    """The percentage to refund of the current tickets, which stay valid unless the event is cancelled."""
    keep: bool | UnsetType = UNSET
    """Whether the organizer instead keeps the remaining money for the cancelled tickets."""
    told: bool | UnsetType = UNSET
    """Whether one mail about several occurrences announces the decision."""
    from_day: str | UnsetType = UNSET
    """The first day to refund of a cancelled multi-day event."""
    elsewhere: bool | UnsetType = UNSET
    """Whether to record only that the organizer has refunded money paid outside Veltrix."""
    unused: bool | UnsetType = UNSET
    """Whether to refund only the unused tickets of a cancelled event."""


class IssueInvoice(Struct, frozen=True):
    """Issue an invoice for the charges of `order`.

    A credit note first cancels the order's current invoice.
    """

    registration: str
    prefix: str
    """The prefix of the invoice number."""
    language: str
    """The language of the titles on the invoice."""
    payload: EncryptedPayload = field(name="box")
    """The seller, buyer and attendee names, encrypted under a key that survives the person's erasure."""
    others: tuple[InvoiceLine, ...] | UnsetType = UNSET
    """The invoice lines for the order's other registrations."""
    others_paid_minor: int | UnsetType = UNSET
    """The amount paid for the other registrations."""
    elsewhere: tuple[int, ...] | UnsetType = UNSET
    """The numbers of tickets that were transferred with their share of an invoice without an `order`."""
    order: str | UnsetType = UNSET
    others_due_ms: int | UnsetType = UNSET
    """The time until which the other registrations are held."""
    others_paid_by_ticket: tuple[tuple[int, int], ...] | UnsetType = UNSET
    """`others_paid_minor` by ticket number, if the event has separate invoices."""
