"""Read access to a payment provider's accounting data: balance, transactions, payouts and payments.

Lists are paginated, newest first. `after` is the cursor from the previous page. It is empty when requesting
the first page, and in the last page.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum
from typing import Generic, Protocol, TypeVar

from veltrix.ports.errors import Rejected
from veltrix.ports.payment_provider import Movement, PaymentProvider, ProviderAccount
from veltrix.ports.payment_setup import PaymentSetup, WithoutSetup

T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class Page(Generic[T]):
    """A part of a list."""

    items: list[T]
    after: str = ""


class PayoutState(StrEnum):
    """Whether the money of a payout has arrived at the organizer's bank."""

    ON_ITS_WAY = "on_its_way"
    DONE = "done"
    FAILED = "failed"


@dataclass(frozen=True, slots=True)
class Payout:
    """Money that the provider sends to the organizer's bank account; negative if it takes some from there.
    `at_ms` is when it arrives. `is_itemized`: the provider can list its movements."""

    id: str
    state: PayoutState
    amount_minor: int
    currency: str
    at_ms: int
    is_itemized: bool = True


@dataclass(frozen=True, slots=True)
class KnownPayment:
    """A completed payment in the provider's records. Text fields are empty if the provider lacks them.

    `return_url` and `title` come from the `CheckoutRequest`, and `reference` is as in `ProviderPayment`.
    """

    id: str
    payment: str
    """Veltrix's id of the payment, if Veltrix created it."""
    paid_minor: int
    refunded_minor: int | None
    """The sum of completed and pending refunds, or None if the API key may not read it."""
    currency: str
    at_ms: int
    disputed: bool = False
    reference: str = ""
    return_url: str = ""
    title: str = ""
    payer_name: str = ""
    payer_email: str = ""


class PaymentBooks(Protocol):
    """The books of one account. Errors are those of `PaymentProvider`; `Rejected` also if the key may not
    read them."""

    async def payouts(self, account: ProviderAccount, after: str = "") -> Page[Payout]:
        """Return a page of the account's payouts."""
        ...

    async def payout(self, account: ProviderAccount, payout: str) -> Payout:
        """Return the payout with this id."""
        ...

    async def movements(self, account: ProviderAccount, payout: str, after: str = "") -> Page[Movement]:
        """Return a page of an itemized payout's transactions.

        The payout's amount is their sum minus their fees.
        """
        ...

    async def balances(self, account: ProviderAccount) -> dict[str, int]:
        """Return the money on the account by currency, including what is not yet available for payouts."""
        ...

    async def transactions(self, account: ProviderAccount, since_ms: int, after: str = "") -> Page[Movement]:
        """Return everything that has changed the balances since this time, including payouts."""
        ...

    async def payments(
        self, account: ProviderAccount, since_ms: int, until_ms: int, after: str = ""
    ) -> Page[KnownPayment]:
        """Return a page of the paid payments that were started in this period, including those not created
        by Veltrix.
        """
        ...


class WithoutBalance(WithoutSetup):
    """Implements the balance methods of `PaymentBooks` for a provider at which no real money moves."""

    async def balances(self, account: ProviderAccount) -> dict[str, int]:
        raise Rejected("this provider keeps no balance")

    async def transactions(self, account: ProviderAccount, since_ms: int, after: str = "") -> Page[Movement]:
        return Page([])


class FullPaymentProvider(PaymentProvider, PaymentBooks, PaymentSetup, Protocol):
    """The complete provider interface: payments, accounting data and account setup."""
