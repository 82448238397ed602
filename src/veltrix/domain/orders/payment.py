"""The payment method, terms and state of an order. Its payments and refunds are in `accounts/account.py`.

A hold reserves an order's seats until a deadline. The fields are serialized by name, so they cannot be
renamed.
"""

from __future__ import annotations

from enum import StrEnum

from msgspec import UNSET, Struct, UnsetType, field

from veltrix.domain.accounts.account import MoneySource
from veltrix.domain.events.terms import QuantityDiscount


class PaymentMethod(StrEnum):
    """How a registration is paid."""

    AT_DOOR = "at_door"
    TRANSFER = "transfer"
    ONLINE = "online"


class Arrangement(StrEnum):
    """A payment arrangement by the organizer, which overrides the event's payment terms. Such seats are never
    held.

    Complimentary seats and seats paid elsewhere appear in no charge, invoice or refund.
    """

    FREE = "free"
    PAID_ELSEWHERE = "paid_elsewhere"
    PAY_LATER = "pay_later"


class Arranged(Struct, frozen=True):
    """A ticket's payment arrangement."""

    kind: Arrangement
    covered_minor: int = 0
    """The price that the arrangement replaced. It is credited when the ticket changes type."""
    settled_minor: int | UnsetType = UNSET
    """The part of `covered_minor` that was kept as a fee or marked as refunded."""


class GroupPrice(Struct, frozen=True):
    """The prices, before any refund, of a ticket that counts towards quantity discounts."""

    full_minor: int
    """The price without any discount."""
    single_minor: int
    """The price with only the access code's discount."""
    charged_minor: int
    """The price charged, which takes the order's quantity discount into account."""


class LateJoin(Struct, frozen=True):
    """The time at which a ticket got its seat, if that was after its order was placed.

    `days` holds the keys of the event's days that were still to come at that time.
    """

    at_ms: int
    days: tuple[str, ...] = ()


class PaymentState(StrEnum):
    """Whether a registration is paid: money is due, all is paid, or a refund is owed."""

    DUE = "due"
    PAID = "paid"
    REFUND_OWED = "refund_owed"


class Money(Struct, frozen=True):
    """A part of a payment, or a refund, in an order without an account. `domain/history` converts it.

    `of_giver` is true if a previous ticket holder paid the amount. For a refund, `taken` lists the parts of
    payments that were returned.
    """

    source: MoneySource
    amount_minor: int
    reference: str = ""
    at_ms: int | UnsetType = UNSET
    of_giver: bool | UnsetType = UNSET
    taken: tuple[Money, ...] | UnsetType = UNSET
    day: str | UnsetType = UNSET


class PromisedRefund(Struct, frozen=True):
    """A refund promised at purchase: `percent` of the price for a cancellation before `until_ms`."""

    until_ms: int
    percent: int


class GrantedTerms(Struct, frozen=True):
    """The refund terms that were published at log time `at_ms`, when a ticket got its place.

    A move of the event before that time does not restrict these terms (see `money/refunds.py`).
    """

    at_ms: int
    promised: tuple[PromisedRefund, ...]


class EntryDelay(Struct, frozen=True, omit_defaults=True):
    """How much later a ticket's promised deadlines fall for its slot (see `money/entry_delays.py`)."""

    delay_ms: int
    is_fixed: bool = False
    """Whether the current terms get this delay too, because a later slot would have revived a refund."""


class MovedTerms(Struct, frozen=True):
    """The fields of an order's `Payment` that are kept when it is rebooked to another date."""

    promised: tuple[PromisedRefund, ...] | UnsetType = UNSET
    lead_ms: int | UnsetType = UNSET
    """How much earlier the refund deadlines fall, as they count from a former date or a course's start."""
    discounts: tuple[QuantityDiscount, ...] | UnsetType = UNSET


class MovedDiscount(Struct, frozen=True):
    """The fields of a `Ticket` that explain its price and are kept when it is rebooked to another date."""

    code: str | UnsetType = UNSET
    group_price: GroupPrice | UnsetType = UNSET
    refunded_minor: int | UnsetType = UNSET


class OpenedPayment(Struct, frozen=True):
    """An online payment that has been started and may still complete."""

    id: str
    amount_minor: int
    closing_until_ms: int | UnsetType = UNSET
    """Set once the hold has expired: until when the seats stay reserved for the provider's final result."""
    of_giver: bool | UnsetType = UNSET
    """Whether a previous holder started the payment. Only checkouts without a `payer` have this."""
    not_for: tuple[int, ...] | UnsetType = UNSET
    """The numbers of the tickets that were already transferred when the payment started."""
    payer: str | UnsetType = UNSET
    """The order id of the previous holder who started the payment, if any."""


class Payment(Struct, frozen=True):
    """How a registration is paid, and on which terms. The money itself is in its `Account`.

    - `paid_minor` is the total that has been paid.
    - `questions` lists unmatched payments that may be for the registration.
    - `overdue` means that its seats are still held after their deadline.
    - `promised` holds the refund terms at the purchase, earliest first.
    - In `test_mode`, no money moved, and the tickets cannot be checked in.
    - `bought_ms` is the log time of the purchase, if the ticket was transferred since.
    - `lead_ms` moves refund deadlines earlier, to count from a course's start or a former occurrence.
    - `money` (payments) and `returned` (refunds) are never written, and only `domain/history` reads them.
    """

    method: PaymentMethod
    paid_minor: int = 0
    money: tuple[Money, ...] | UnsetType = UNSET
    questions: tuple[str, ...] | UnsetType = UNSET
    overdue: bool | UnsetType = UNSET
    opened: OpenedPayment | UnsetType = UNSET
    """The online payment in progress, if any."""
    returned: tuple[Money, ...] | UnsetType = UNSET
    promised: tuple[PromisedRefund, ...] | UnsetType = UNSET
    test_mode: bool | UnsetType = field(default=UNSET, name="practice")
    bought_ms: int | UnsetType = UNSET
    lead_ms: int | UnsetType = UNSET
    refunded_days: tuple[str, ...] | UnsetType = UNSET
    """The keys of the cancelled days whose share was taken off the prices, in that order."""
    announced_minor: int | UnsetType = UNSET
    """The online refund that mails about lower prices announced, so no further mail is needed."""
    bought_days: tuple[str, ...] | UnsetType = UNSET
    """The event's days that were still to come at the purchase. The price is divided among these days."""
    suspicious: bool | UnsetType = UNSET
    """Whether the organizer cancelled the order as one of many unpaid orders from one network or mailbox."""
    missed_ms: int | UnsetType = UNSET
    """The missed bank transfer deadline, set when the hold is extended for a grace period."""
    discounts: tuple[QuantityDiscount, ...] | UnsetType = UNSET
    """The event's quantity discounts at the purchase."""
    deducted_days: tuple[str, ...] | UnsetType = UNSET
    """The `refunded_days` without a notice: they only reduced a ticket that was added or changed later."""

    def returns_by_transfer(self, source: MoneySource) -> bool:
        """Whether money from this source is refunded by bank transfer.

        For orders placed with that method, this includes all money that did not come through a provider.
        """
        ordered_by_transfer = self.method is PaymentMethod.TRANSFER and source is not MoneySource.PROVIDER
        return source is MoneySource.TRANSFER or ordered_by_transfer
