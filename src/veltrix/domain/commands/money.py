"""The commands for payments, refunds and invoices."""

from __future__ import annotations

from dataclasses import dataclass

from msgspec import UNSET, UnsetType

from veltrix.domain.accounts.account import RefundStatus
from veltrix.domain.orders.registration import (
    EncryptedPayload,
    InvoiceLine,
    MoneySource,
)


@dataclass(frozen=True, slots=True)
class RecordPayment:
    """Record money that arrived.

    `person` is the registration's contact, because a late payment may seat them again. `reference` is the
    bank's or the provider's. `accept_less`: what is still unpaid then is waived. `question` is the one that
    this payment answers, see `QuestionPayment`. `practice`: no money moved. `moved`: one mail about several
    occurrences announces it. `day` is the local date on which it moved, if that was earlier. `payment` is the
    id that the shares of one payment for several occurrences have in common. `payer` names their order.

    Negative amounts, `refund_failed`, `mistaken`, `told` and `of_giver` are for rules 10 and earlier. Only
    the bridge writes and reads them.
    """

    registration: str
    person: str
    amount_minor: int
    reference: str = ""
    source: MoneySource | UnsetType = UNSET
    accept_less: bool | UnsetType = UNSET
    question: str | UnsetType = UNSET
    refund_failed: bool | UnsetType = UNSET
    practice: bool | UnsetType = UNSET
    mistaken: bool | UnsetType = UNSET
    moved: bool | UnsetType = UNSET
    day: str | UnsetType = UNSET
    told: bool | UnsetType = UNSET
    of_giver: bool | UnsetType = UNSET
    payment: str | UnsetType = UNSET
    payer: str | UnsetType = UNSET
    device: str | UnsetType = UNSET
    test: bool | UnsetType = UNSET
    """The payment was made with a provider's test key."""


@dataclass(frozen=True, slots=True)
class ReversePayment:
    """Take back money that was recorded by mistake, of the `payment` with this id only if one is named. With
    `accept_less`, it is not due again. `announced`: another mail tells the contact."""

    registration: str
    person: str
    amount_minor: int
    source: MoneySource
    reference: str = ""
    announced: bool = False
    accept_less: bool = False
    payment: str | UnsetType = UNSET
    device: str | UnsetType = UNSET


@dataclass(frozen=True, slots=True)
class RecordRefund:
    """Record a refund that the organizer has made, of these `payments` only if any are named.

    A payment with the same `reference` is refunded first. With `accept_less`, seats that stay valid cost that
    much less. `day` is the local date on which it moved, if that was earlier. `after_restore`: it is recorded
    for the second time, so nobody is notified. Of the prices, that of `seat` is refunded first.
    """

    registration: str
    person: str
    amount_minor: int
    source: MoneySource
    reference: str = ""
    payments: tuple[str, ...] = ()
    accept_less: bool = False
    day: str = ""
    announced: bool = False
    after_restore: bool | UnsetType = UNSET
    seat: int | UnsetType = UNSET
    only_seats: tuple[int, ...] | UnsetType = UNSET
    """Only money that was paid for these seats is refunded."""
    device: str | UnsetType = UNSET


@dataclass(frozen=True, slots=True)
class BeginRefund:
    """Set money of these `payments` aside, before a provider or a bank is told to send it.

    `refund` is the sender's id for it. An online refund has the payment's id as its `reference`. Without
    `owed_only`, it may take money that pays for seats, like `RecordRefund`. `external`: it was made in the
    provider's dashboard, and lowers the prices that its money paid.
    """

    registration: str
    person: str
    refund: str
    amount_minor: int
    source: MoneySource
    reference: str
    payments: tuple[str, ...]
    owed_only: bool = True
    accept_less: bool = False
    announced: bool = False
    practice: bool = False
    seat: int | UnsetType = UNSET
    external: bool | UnsetType = UNSET


@dataclass(frozen=True, slots=True)
class EndRefund:
    """Record what became of a refund. It repeats amount, source and reference, which old rules need."""

    registration: str
    person: str
    refund: str
    status: RefundStatus
    amount_minor: int
    source: MoneySource
    reference: str
    announced: bool = False
    practice: bool = False
    after_restore: bool | UnsetType = UNSET


@dataclass(frozen=True, slots=True)
class RecordDispute:
    """Set what a bank has taken of an online payment, and how much of the registration's money is offset
    against that. Both are totals; see `Dispute`."""

    registration: str
    payment: str
    withdrawn_minor: int
    offset_minor: int
    is_lost: bool


@dataclass(frozen=True, slots=True)
class SettleAccount:
    """Remove the unpaid charges of a registration whose event was cancelled, or take a recorded
    `test_payment` out of its books."""

    registration: str
    test_payment: str | UnsetType = UNSET


@dataclass(frozen=True, slots=True)
class QuestionPayment:
    """Note that a payment which may be for this registration waits for the organizer's decision, or with
    `answered` no longer does. Meanwhile its places stay held."""

    registration: str
    question: str
    answered: bool = False


@dataclass(frozen=True, slots=True)
class OpenPayment:
    """Begin to pay what a registration owes online. `payment` is the id of this try. Until it is closed or
    paid, the places stay held. `practice`: no money will move. `booking`: it also pays for the other dates of
    this booking. `longer`: it was begun before, and people need more time."""

    registration: str
    payment: str
    practice: bool | UnsetType = UNSET
    booking: str | UnsetType = UNSET
    longer: bool | UnsetType = UNSET


@dataclass(frozen=True, slots=True)
class ClosePayment:
    """Note that an online payment was not made, and cannot be made any more."""

    registration: str
    payment: str


@dataclass(frozen=True, slots=True)
class ReturnMoney:
    """Decide that everything goes back that was paid for places which a registration no longer has; of a
    cancelled event, for all its places. With `percent`, that part of the price of the places that it has:
    they stay valid and cost less, unless the event is cancelled. With `keep`, nothing more goes back of
    places that it no longer has. `told`: one mail about several dates says it (since rules version 10).
    With `from_day`, a cancelled event is refunded from that day on. `elsewhere` only notes that the organizer
    has refunded what was paid elsewhere. `unused` refunds a cancelled event except for used tickets."""

    registration: str
    percent: int | UnsetType = UNSET
    keep: bool | UnsetType = UNSET
    told: bool | UnsetType = UNSET
    from_day: str | UnsetType = UNSET
    elsewhere: bool | UnsetType = UNSET
    unused: bool | UnsetType = UNSET


@dataclass(frozen=True, slots=True)
class IssueInvoice:
    """Issue an invoice for the charges of an `order`, after a credit note for its open one.

    `box` has seller, buyer and names, encrypted under a key that erasing the person does not destroy.
    `language` is that of the invoice's titles. `others` are the lines of the order's other registrations,
    `others_paid_minor` is what was paid for them, and `others_due_ms` until when they are held. `elsewhere`
    are seats that took their part of the invoice along, when they were transferred under rules 10 or earlier.
    """

    registration: str
    prefix: str
    language: str
    box: EncryptedPayload
    others: tuple[InvoiceLine, ...] | UnsetType = UNSET
    others_paid_minor: int | UnsetType = UNSET
    elsewhere: tuple[int, ...] | UnsetType = UNSET
    order: str | UnsetType = UNSET
    others_due_ms: int | UnsetType = UNSET
