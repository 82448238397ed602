"""The commands for payments, refunds and invoices.

Field names are stored: `seat` is a ticket's number, `practice` marks test mode, and `announced` means that
another mail informs the contact.
"""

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
    """Record a received payment.

    `person` is the contact, needed because a late payment may reinstate their tickets. `reference` is the
    bank's or provider's. `accept_less` waives the unpaid rest. `question` is the unmatched payment that this
    resolves (see `QuestionPayment`). `moved` means that one mail announces the payment for several
    occurrences, whose shares have the common id `payment`. `payer` is the payer's order id. `day` is the
    local date of the payment, if earlier than today.

    Negative amounts, `refund_failed`, `mistaken`, `told` and `of_giver` are for rules 10 and earlier. Only
    the bridge to those rules writes and reads them.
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
    """Reverse money that was recorded by mistake, only from `payment` if that is given.

    With `accept_less`, the amount does not become due again.
    """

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
    """Record a refund that the organizer has made, only from `payments` if any are given.

    A payment with the same `reference` is refunded first, as is the price of the ticket `seat`. With
    `accept_less`, the remaining tickets' prices drop by the amount. `day` is the local date of the refund, if
    earlier than today. `after_restore` suppresses the notice, because the refund is being recorded again.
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
    """Only money that was paid for these tickets is refunded."""
    device: str | UnsetType = UNSET


@dataclass(frozen=True, slots=True)
class BeginRefund:
    """Set money of these `payments` aside, before a provider or a bank is told to send it.

    `refund` is the sender's id for it. An online refund has the payment's id as its `reference`. Without
    `owed_only`, it may take money that pays for tickets, like `RecordRefund`. `external`: it was made in the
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
    """Record a refund's outcome. Amount, source and reference are repeated because old rules need them."""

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
    """Keep a registration held while an unmatched payment that may belong to it awaits a decision.

    `answered` ends the wait.
    """

    registration: str
    question: str
    answered: bool = False


@dataclass(frozen=True, slots=True)
class OpenPayment:
    """Start the online payment attempt `payment`. The tickets stay held until it is paid or closed.

    With `booking`, it also covers that booking's other occurrences. `longer` extends an open attempt.
    """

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
    """Decide to refund the tickets that a registration no longer has, or all if the event is cancelled.

    `percent`: refund this share of the current tickets, which stay valid unless the event is cancelled.
    `keep`: refund nothing more for the tickets that the registration no longer has.
    `told`: one mail about several occurrences announces the decision (since rules 10).
    `from_day`: refund a cancelled event from that day on.
    `elsewhere`: only note that the organizer has refunded what was paid elsewhere.
    `unused`: refund a cancelled event except for used tickets.
    """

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
    are tickets that took their part of the invoice along in a transfer under rules 10 or earlier.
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
