"""The interface to a payment provider with a hosted checkout page, such as Stripe or Mollie.

Veltrix trusts only the payment state that it fetches from the provider (`PaymentProvider.look`). A webhook
(called a notice here) or the buyer's return from the checkout merely triggers that fetch.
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
    """The limit for each single API endpoint; `total` applies to all together."""

    @property
    def buyers_per_s(self) -> float:
        """The number of buyers a second that the account can sustain.

        Each buyer needs two requests to different endpoints: checkout and confirmation. As a safety margin,
        Veltrix uses only the fraction `PROVIDER_RATE_USED` of the limit.
        """
        return limits.PROVIDER_RATE_USED * min(self.endpoint, self.total / 2)


class TooManyRequests(Unavailable):
    """The account's rate limit was exceeded. The request had no effect."""

    def __init__(self, message: str, retry_after_s: float = 0.0) -> None:
        super().__init__(message)
        self.retry_after_s = retry_after_s


class RefundPostponed(Unavailable):
    """The provider will not accept this refund before `until_ms`. The request had no effect."""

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
    """A way in which money deviates from the usual path through the account's balance to a payout."""

    RESERVE = "reserve"
    """The provider withholds the amount as a reserve, or releases it."""
    BYPASS = "bypass"
    """The money never reaches the balance, as with PayPal at Mollie, so the movement has no amount."""


@dataclass(frozen=True, slots=True)
class Movement:
    """A transaction on the provider account, in the payout currency. Outgoing amounts are negative."""

    id: str
    kind: MovementKind
    amount_minor: int
    fee_minor: int
    """The provider's fee, which is not yet deducted from `amount_minor`."""
    currency: str
    at_ms: int
    payment: str = ""
    """Veltrix's id of the payment, if Veltrix created it."""
    detour: Detour | None = None

    @property
    def net_minor(self) -> int:
        return self.amount_minor - self.fee_minor


@dataclass(frozen=True, slots=True)
class ProviderAccount:
    """The credentials and settings of an organizer's provider account. `secret` is the API key."""

    secret: str
    notice_secret: str = ""
    """The secret that signs the provider's webhooks."""
    methods: tuple[str, ...] = ()
    """The payment methods of the checkout page, by the provider's names."""
    books_secret: str = ""
    """A separate credential for reading payouts, if the API key cannot read them."""


@dataclass(frozen=True, slots=True)
class CheckoutRequest:
    """A request to create a checkout. The amount is in ISO 4217 minor units."""

    id: str
    """Veltrix's payment id.

    Repeating the request returns the same checkout, or a checkout that nobody has seen.
    """
    attempt: int
    """A counter that is incremented after an unknown outcome."""
    amount_minor: int
    currency: str
    title: str
    email: str
    language: str
    success_url: str
    cancel_url: str
    notice_url: str
    """The URL to which the provider sends its webhooks."""
    closes_ms: int
    """When the checkout should expire."""
    only_method: str = ""
    """If set, the only payment method to offer, with no fallback if the provider refuses it."""


@dataclass(frozen=True, slots=True)
class ProviderPayment:
    """A payment as reported by the provider, under the provider's `id`."""

    id: str
    state: ProviderPaymentState
    url: str = ""
    """The checkout page, while the payment is open."""
    reference: str = ""
    """The identifier by which refunds refer to the completed payment."""
    paid_minor: int = 0
    fee_minor: int | None = None
    """The provider's fee, or None if it is not known yet."""
    disputed: bool = False
    withdrawn_minor: int = 0
    """The amount that the payer's bank took back in a dispute, provisionally or finally."""
    refunded_minor: int | None = None
    """The sum of the refunds that have not failed, or None if the API key may not read it here."""
    respond_by_ms: int = 0
    """The deadline for the organizer's response to a dispute, or 0."""
    dispute_status: DisputeStatus | None = None
    movements: tuple[Movement, ...] = ()
    """The transactions of the payment and its disputes, if the provider includes them."""
    is_test: bool | None = None
    """Whether this is a test payment, or None if the provider does not say."""
    test_url: str = ""
    """A page on which the organizer can dispute a test payment."""


@dataclass(frozen=True, slots=True)
class RefundOrder:
    """A request to refund all or part of a payment."""

    id: str
    """Veltrix's refund id. Repeating the request returns the same refund."""
    attempt: int
    """A counter that is incremented after an unknown outcome."""
    payment: str
    """Veltrix's payment id."""
    reference: str
    """The provider's identifier of the payment, from `ProviderPayment.reference`."""
    amount_minor: int
    currency: str


@dataclass(frozen=True, slots=True)
class ProviderRefund:
    """A refund as reported by the provider."""

    id: str
    state: RefundState
    detail: str = ""
    """The provider's reason for a failure."""
    amount_minor: int = 0
    order: str = ""
    """The id of the `RefundOrder`, or empty if the refund was made outside Veltrix."""
    at_ms: int = 0
    awaits_balance: bool = False
    """Whether the provider has queued the refund until the account has enough funds."""


@dataclass(frozen=True, slots=True)
class VerifiedAccount:
    """The provider account that a valid API key belongs to."""

    name: str
    test: bool
    """Whether the key is a test key, which moves no real money."""
    restricted: bool = True
    """Whether the key has limited permissions."""
    id: str = ""
    """The provider's account id, if the key may read it."""


@dataclass(frozen=True, slots=True)
class NoticeEndpoint:
    """Where the provider sends webhooks. `missing_events` are needed, but not selected there."""

    enabled: bool
    missing_events: tuple[str, ...] = ()


class PaymentProvider(Protocol):
    """The interface to one provider. Every call is safe to repeat.

    Methods raise `Unavailable` if the call had no effect, `OutcomeUnknown` if it may have had one, and
    `Rejected` if it can never succeed as requested.
    """

    async def open(self, account: ProviderAccount, opening: CheckoutRequest) -> ProviderPayment:
        """Create a payment with a checkout page."""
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
        """Return all refunds of the payment with this reference, whoever made them, also failed ones."""
        ...

    async def cancel_refund(self, account: ProviderAccount, reference: str, refund: str) -> None:
        """Cancel a refund that is queued for lack of funds, by the provider's id.

        Raises `Rejected` if impossible.
        """
        ...

    async def check(self, account: ProviderAccount) -> VerifiedAccount:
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
