"""Setting up and checking an account at a payment provider. Errors are those of `PaymentProvider`."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Final, Protocol, Self

from veltrix.domain.money.currencies import MINOR_DIGITS
from veltrix.ports.errors import OutcomeUnknown, Rejected, Unavailable
from veltrix.ports.payment_provider import ProviderAccount, RateLimit

ONLY_CURRENCY: Final = {
    "bancontact": "EUR",
    "blik": "PLN",
    "eps": "EUR",
    "ideal": "EUR",
    "swish": "SEK",
    "twint": "CHF",
}
"""The methods that take one currency. Stripe and Mollie use the same names for them."""

Send = Callable[[], Awaitable[tuple[int, bytes]]]
"""Sends one request, and returns the response's status and body."""
Interceptor = Callable[[str, Send], Awaitable[tuple[int, bytes]]]
"""Wraps a request, which is named by method and path."""


class Permission(StrEnum):
    """What a key must be allowed. `key` only requires that the provider knows it."""

    KEY = "key"
    CHECKOUTS = "checkouts"
    PAYMENTS = "payments"
    REFUNDS = "refunds"
    DISPUTES = "disputes"
    BALANCE = "balance"
    PAYOUTS = "payouts"


@dataclass(frozen=True, slots=True)
class ProviderTraits:
    """What differs between providers. Other code asks for a trait, and never for a provider's name."""

    methods: tuple[str, ...] = ()
    """The payment methods that settle at once, by the provider's names. Cards come first."""
    currencies: frozenset[str] = frozenset(MINOR_DIGITS)
    minimum_minor: Mapping[str, int] = field(default_factory=dict)
    """The smallest payment, by currency. The currency of the payouts may impose another minimum."""
    test_key_prefixes: tuple[str, ...] = ()
    signs_webhooks: bool = False
    """Whether the account has one webhook with a signing secret. Otherwise each payment carries a URL."""
    needs_payouts_token: bool = False
    """Whether balances and payouts are read with `books_secret` instead of the API key."""
    permission_names: Mapping[str, str] = field(default_factory=dict)
    """The permissions that each step of the account check needs, if API keys can be restricted."""
    test_payment_advice: str = ""
    """The key of the text that explains test payments, if the number of a test card does not decide them."""

    @property
    def card_method(self) -> str:
        return self.methods[0]


class PaymentSetup(Protocol):
    traits: ProviderTraits

    async def probe(self, account: ProviderAccount, permission: Permission) -> None:
        """Check a permission without changing anything at the provider.

        Raises `Rejected` if it is missing.
        """
        ...

    async def register_webhook(self, account: ProviderAccount, url: str) -> str:
        """Register a webhook, and return its signing secret.

        Return "" if the provider needs no webhook or already has one for this URL. If `account` has no
        signing secret, a webhook that Veltrix registered earlier is replaced.
        """
        ...

    def reported_rate_limit(self, account: ProviderAccount) -> RateLimit | None:
        """Return the limit that the provider's latest responses have named for the account, if any."""
        ...

    def intercepted(self, interceptor: Interceptor) -> Self:
        """Return the same provider and connections, with all requests passing through the interceptor."""
        ...


class WithoutSetup:
    """`PaymentSetup` for a provider that is not reached over HTTP."""

    traits = ProviderTraits()

    async def probe(self, account: ProviderAccount, permission: Permission) -> None:
        """Every key has every permission."""

    async def register_webhook(self, account: ProviderAccount, url: str) -> str:
        return ""

    def reported_rate_limit(self, account: ProviderAccount) -> RateLimit | None:
        return None

    def intercepted(self, interceptor: Interceptor) -> Self:
        return self


async def is_permitted(provider: PaymentSetup, account: ProviderAccount, permission: Permission) -> bool:
    """Return False only if the provider denies the permission. An outage counts as permitted."""
    try:
        with suppress(Unavailable, OutcomeUnknown):
            await provider.probe(account, permission)
    except Rejected:
        return False
    return True
