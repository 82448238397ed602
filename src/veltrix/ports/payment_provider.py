"""The interface to a payment provider with a hosted checkout page.

Only `look` is authoritative for a payment's state. The provider's webhooks (called notices here) and the
browser's return merely trigger a call to it.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum
from typing import Protocol

from veltrix.domain import limits
from veltrix.ports.errors import Rejected, Unavailable


@dataclass(frozen=True, slots=True)
class RateLimit:
    """The requests a second that a provider accepts from one account. The defaults apply in test mode."""

    total: int = limits.PROVIDER_RATE
    endpoint: int = limits.PROVIDER_RATE

    @property
    def buyers_per_s(self) -> float:
        """The sustainable rate of buyers.

        Each needs two requests to different endpoints: checkout and confirmation.
        """
        return limits.PROVIDER_RATE_USED * min(self.endpoint, self.total / 2)


class TooManyRequests(Unavailable):
    """The account's rate limit was exceeded. The request had no effect."""


class RefundPostponed(Unavailable):
    """The provider takes this refund only from `until_ms` on. Nothing happened."""

    def __init__(self, message: str, until_ms: int) -> None:
        super().__init__(message)
        self.until_ms = until_ms


class NotPermitted(Rejected):
    """The key is valid, but lacks a permission."""


class ProviderPaymentState(StrEnum):
    """Whether a payment can still be made, was made, or cannot be made any more."""

    OPEN = "open"
    PAID = "paid"
    CLOSED = "closed"


class RefundState(StrEnum):
    """The status of a refund. `on_its_way`: the provider accepted the refund; it may still fail days
    later."""

    REQUESTED = "requested"
    ON_ITS_WAY = "on_its_way"
    DONE = "done"
    FAILED = "failed"


class DisputeStatus(StrEnum):
    """The status of a dispute at the provider. An `inquiry` moves no money, and ends as `closed` unless it
    becomes a chargeback. `unknown`: the key may not read disputes."""

    NEEDS_RESPONSE = "needs_response"
    INQUIRY = "inquiry"
    UNDER_REVIEW = "under_review"
    UNKNOWN = "unknown"
    LOST = "lost"
    WON = "won"
    CLOSED = "closed"

    @property
    def is_open(self) -> bool:
        return self not in (DisputeStatus.LOST, DisputeStatus.WON, DisputeStatus.CLOSED)


class MovementKind(StrEnum):
    """The kind of transaction on the account. `dispute`: a chargeback or its reversal."""

    PAYMENT = "payment"
    REFUND = "refund"
    DISPUTE = "dispute"
    FEE = "fee"
    PAYOUT = "payout"
    OTHER = "other"


class Detour(StrEnum):
    """`reserve`: the provider withholds the amount, or releases it. `bypass`: the movement has no amount,
    because the money of its payment never reaches the balance, as with PayPal at Mollie."""

    RESERVE = "reserve"
    BYPASS = "bypass"


@dataclass(frozen=True, slots=True)
class Movement:
    """Money that moved on the account, in the currency of its payout; negative if it left. `fee_minor` is
    what the provider keeps of it, or besides. `payment` is our id of the payment, if it is one of ours."""

    id: str
    kind: MovementKind
    amount_minor: int
    fee_minor: int
    currency: str
    at_ms: int
    payment: str = ""
    detour: Detour | None = None

    @property
    def net_minor(self) -> int:
        return self.amount_minor - self.fee_minor


@dataclass(frozen=True, slots=True)
class ProviderAccount:
    """An organizer's account. `secret` is its API key, `notice_secret` signs the provider's notices, and
    `methods` are the ways to pay that its page offers, by the provider's names. `books_secret` reads payouts,
    if the API key cannot."""

    secret: str
    notice_secret: str = ""
    methods: tuple[str, ...] = ()
    books_secret: str = ""


@dataclass(frozen=True, slots=True)
class Opening:
    """A payment to open. `id` is ours: opening it twice gives the same payment, or another one that nobody
    has seen. `attempt` rises after an unknown outcome.

    The amount is in minor units as ISO 4217 counts them. `closes_ms` is when it should end by itself.
    With `only_method`, no other method is offered, even if the provider refuses that one.
    """

    id: str
    attempt: int
    amount_minor: int
    currency: str
    title: str
    email: str
    language: str
    success_url: str
    cancel_url: str
    notice_url: str
    closes_ms: int
    only_method: str = ""


@dataclass(frozen=True, slots=True)
class ProviderPayment:
    """A payment as the provider sees it. `id` is the provider's, `url` its page while it is open.

    Of a payment that was made, `reference` is what refunds name, and `fee_minor` what the provider keeps;
    None if it does not say yet. `disputed`: whoever paid wants the money back from their bank, which took
    `withdrawn_minor` for now or for good. `refunded_minor` is the sum of the refunds that have not failed;
    None if the key may not read it here. `respond_by_ms` is the deadline of a dispute that awaits the
    organizer's response, or 0. `movements` are those of the payment and its disputes, if the provider
    includes them. `is_test` is None if the provider does not say. At `test_url`, the organizer can dispute a
    test payment.
    """

    id: str
    state: ProviderPaymentState
    url: str = ""
    reference: str = ""
    paid_minor: int = 0
    fee_minor: int | None = None
    disputed: bool = False
    withdrawn_minor: int = 0
    refunded_minor: int | None = None
    respond_by_ms: int = 0
    dispute_status: DisputeStatus | None = None
    movements: tuple[Movement, ...] = ()
    is_test: bool | None = None
    test_url: str = ""


@dataclass(frozen=True, slots=True)
class RefundOrder:
    """A refund to make. `id` is ours: ordering it twice gives the same refund. `attempt` rises after an
    unknown outcome. `payment` is our id of the payment, and `reference` the provider's."""

    id: str
    attempt: int
    payment: str
    reference: str
    amount_minor: int
    currency: str


@dataclass(frozen=True, slots=True)
class ProviderRefund:
    """A refund as the provider sees it. `detail` says why it failed, in the provider's words. `order`
    is the id of our `RefundOrder`; empty if somebody else made the refund. `awaits_balance`: the provider has
    taken the order, but sends nothing until the account has enough money."""

    id: str
    state: RefundState
    detail: str = ""
    amount_minor: int = 0
    order: str = ""
    at_ms: int = 0
    awaits_balance: bool = False


@dataclass(frozen=True, slots=True)
class AccountFound:
    """What a valid key belongs to. `test`: nobody pays real money. `restricted`: it cannot do everything.
    `id` is the provider's, if the key may read it."""

    name: str
    test: bool
    restricted: bool = True
    id: str = ""


@dataclass(frozen=True, slots=True)
class NoticeEndpoint:
    """Where the provider sends webhooks. `missing_events` are needed, but not selected there."""

    enabled: bool
    missing_events: tuple[str, ...] = ()


class PaymentProvider(Protocol):
    """One provider. Methods raise `Unavailable` if nothing happened and it may be tried again,
    `OutcomeUnknown` if something may have, and `Rejected` if it can never happen as asked. Repeating a call
    is safe."""

    async def open(self, account: ProviderAccount, opening: Opening) -> ProviderPayment:
        """Open a payment."""
        ...

    async def look(self, account: ProviderAccount, payment: str) -> ProviderPayment:
        """Fetch a payment's current state by the provider's id."""
        ...

    async def close(self, account: ProviderAccount, payment: str) -> ProviderPayment:
        """Close a payment if the provider can. Returns its state, which may be `paid` or still `open`."""
        ...

    async def refund(self, account: ProviderAccount, order: RefundOrder) -> ProviderRefund:
        """Refund money to the original payment method."""
        ...

    async def refunds(self, account: ProviderAccount, reference: str, currency: str) -> list[ProviderRefund]:
        """All refunds of the payment with this reference, whoever made them, also failed ones."""
        ...

    async def cancel_refund(self, account: ProviderAccount, reference: str, refund: str) -> None:
        """Cancel a refund that waits for balance, by the provider's id. Raises `Rejected` if it cannot."""
        ...

    async def check(self, account: ProviderAccount) -> AccountFound:
        """Validate the API key and describe its account, without moving money.

        Raises `Rejected` if the key is invalid or lacks a needed permission, such as refunds.
        """
        ...

    async def noticed(
        self, account: ProviderAccount, headers: Mapping[bytes, bytes], body: bytes, now_ms: int
    ) -> str | None:
        """Verify a webhook and return our id of its payment, or None if the payment is not ours.

        Raises `Rejected` if the provider did not send the webhook.
        """
        ...

    async def endpoint(self, account: ProviderAccount, url: str) -> NoticeEndpoint | None:
        """Return the provider's webhook configuration for this URL, if any.

        Raises `Rejected` if the key may not read it.
        """
        ...

    async def close_connections(self) -> None:
        """Close; safe to call twice."""
        ...
