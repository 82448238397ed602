"""The simulated payment provider of test mode. This is product code, not a test.

Organizers use it to try payments, declined cards and refunds before they have an account at a real provider.
`open` returns the URL of a checkout page that Veltrix serves itself, and paying on that page calls `end`. No
money moves and there are no fees. A real provider has its own ids for a checkout and for the money paid (the
`reference`); here both are our payment id.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping
from copy import deepcopy
from typing import Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.ports.documents import Documents
from veltrix.ports.errors import Rejected
from veltrix.ports.payment_books import KnownPayment, Page, Payout, PayoutState, WithoutBalance
from veltrix.ports.payment_provider import (
    CheckoutRequest,
    Movement,
    MovementKind,
    NoticeEndpoint,
    ProviderAccount,
    ProviderPayment,
    ProviderPaymentState,
    ProviderRefund,
    RefundOrder,
    RefundState,
    VerifiedAccount,
)
from veltrix.ports.system import Clock, Entropy

TEST_MODE_PROVIDER: Final = "practice"
_NO_ORGANIZER: Final = ""
"""Test payments belong to no organizer: the id in their URL is the secret."""


class BuiltInTestPayment(msgspec.Struct):
    """A simulated payment. `refunds` maps refund ids to amounts."""

    amount_minor: int
    currency: str
    title: str
    back_url: str
    state: ProviderPaymentState = ProviderPaymentState.OPEN
    refunds: dict[str, int] = {}


class BuiltInTestProvider(WithoutBalance):
    """A `PaymentProvider` that keeps its payments in the document store."""

    def __init__(
        self, documents: Documents, clock: Clock, entropy: Entropy, signer: Signer, base_url: str
    ) -> None:
        self._clock = clock
        self._base_url = base_url
        self._records = RecordStore(documents, signer, entropy, "practice_payment", BuiltInTestPayment)

    async def open(self, account: ProviderAccount, opening: CheckoutRequest) -> ProviderPayment:
        """Open a payment with our id."""
        now_ms = self._clock.now_ms()
        simulated = BuiltInTestPayment(
            opening.amount_minor, opening.currency, opening.title, opening.success_url
        )
        expires_ms = now_ms + limits.PAYMENT_CLOSED_KEPT_DAYS * limits.DAY_MS
        # In test mode, `secret` is the organizer's id. `about` indexes the payment under it.
        await self._records.add(
            self._records.new(
                _NO_ORGANIZER, opening.id, simulated, now_ms, about=account.secret, expires_ms=expires_ms
            )
        )
        return self._to_provider_payment(await self.get_record(opening.id))

    async def look(self, account: ProviderAccount, payment: str) -> ProviderPayment:
        """Return the current state of the payment with this id."""
        return self._to_provider_payment(await self.get_record(payment))

    async def close(self, account: ProviderAccount, payment: str) -> ProviderPayment:
        """Close the payment, unless it was paid."""
        return self._to_provider_payment(await self.end(payment, ProviderPaymentState.CLOSED))

    async def refund(self, account: ProviderAccount, order: RefundOrder) -> ProviderRefund:
        """Record a refund, which succeeds immediately. Repeating the same `order.id` refunds only once."""
        while True:
            record = await self.get_record(order.reference)
            simulated = deepcopy(record.value)
            simulated.refunds.setdefault(order.id, order.amount_minor)
            if sum(simulated.refunds.values()) > simulated.amount_minor:
                raise Rejected("more would go back than was paid")
            if await self._records.change(record, simulated) is not None:
                return ProviderRefund(
                    order.id, RefundState.DONE, amount_minor=simulated.refunds[order.id], order=order.id
                )

    async def refunds(self, account: ProviderAccount, reference: str, currency: str) -> list[ProviderRefund]:
        """Return a payment's refunds; the list is empty once the payment's record has expired."""
        record = await self._records.get(_NO_ORGANIZER, reference)
        refunds = {} if record is None else record.value.refunds
        return [
            ProviderRefund(refund_id, RefundState.DONE, amount_minor=amount_minor, order=refund_id)
            for refund_id, amount_minor in refunds.items()
        ]

    async def cancel_refund(self, account: ProviderAccount, reference: str, refund: str) -> None:
        raise Rejected("no refund waits for balance")

    async def check(self, account: ProviderAccount) -> VerifiedAccount:
        """Accept any credentials."""
        return VerifiedAccount("", test=True)

    async def noticed(
        self, account: ProviderAccount, headers: Mapping[bytes, bytes], body: bytes, now_ms: int
    ) -> str | None:
        """Reject the request, because this provider sends no webhooks."""
        raise Rejected("practice payments have no notices")

    async def payouts(self, account: ProviderAccount, after: str = "") -> Page[Payout]:
        """Return one payout per currency, covering all payments and refunds."""
        sums: dict[str, int] = {}
        async for movement in self._all_movements(account):
            sums[movement.currency] = sums.get(movement.currency, 0) + movement.amount_minor
        now_ms = self._clock.now_ms()
        return Page(
            [
                Payout(
                    f"{TEST_MODE_PROVIDER}_{currency}", PayoutState.ON_ITS_WAY, amount_minor, currency, now_ms
                )
                for currency, amount_minor in sums.items()
            ]
        )

    async def payout(self, account: ProviderAccount, payout: str) -> Payout:
        for candidate in (await self.payouts(account)).items:
            if candidate.id == payout:
                return candidate
        raise Rejected(f"there is no payout {payout}")

    async def movements(self, account: ProviderAccount, payout: str, after: str = "") -> Page[Movement]:
        """Return all payments and refunds in the payout's currency, on one page."""
        return Page(
            [
                movement
                async for movement in self._all_movements(account)
                if payout.endswith(movement.currency)
            ]
        )

    async def payments(
        self, account: ProviderAccount, since_ms: int, until_ms: int, after: str = ""
    ) -> Page[KnownPayment]:
        return Page(
            [
                KnownPayment(
                    record.id,
                    record.id,
                    record.value.amount_minor,
                    sum(record.value.refunds.values()),
                    record.value.currency,
                    record.document.created_ms,
                )
                async for record in self._paid_records(account)
                if since_ms <= record.document.created_ms <= until_ms
            ]
        )

    async def _all_movements(self, account: ProviderAccount) -> AsyncIterator[Movement]:
        async for record in self._paid_records(account):
            simulated = record.value
            common_fields = (record.value.currency, record.document.created_ms, record.id)
            yield Movement(record.id, MovementKind.PAYMENT, simulated.amount_minor, 0, *common_fields)
            for refund_id, amount_minor in simulated.refunds.items():
                yield Movement(refund_id, MovementKind.REFUND, -amount_minor, 0, *common_fields)

    async def _paid_records(self, account: ProviderAccount) -> AsyncIterator[Record[BuiltInTestPayment]]:
        """Yield the account's paid payments, newest first."""
        if not account.secret:
            return
        async for record in self._records.scan(_NO_ORGANIZER, about=account.secret):
            if record.value.state is ProviderPaymentState.PAID:
                yield record

    async def endpoint(self, account: ProviderAccount, url: str) -> NoticeEndpoint | None:
        """Report webhooks as enabled, because this provider needs no setup."""
        return NoticeEndpoint(enabled=True)

    async def close_connections(self) -> None:
        """Do nothing: this provider has no connections."""

    async def get_record(self, payment: str) -> Record[BuiltInTestPayment]:
        """Return the payment with this id, or raise `Rejected`."""
        record = await self._records.get(_NO_ORGANIZER, payment)
        if record is None:
            raise Rejected(f"there is no practice payment {payment}")
        return record

    async def end(self, payment: str, state: ProviderPaymentState) -> Record[BuiltInTestPayment]:
        """Move the payment to `state` if it is still open, and return its record."""
        while True:
            record = await self.get_record(payment)
            if record.value.state is not ProviderPaymentState.OPEN:
                return record
            simulated = deepcopy(record.value)
            simulated.state = state
            changed = await self._records.change(record, simulated)
            if changed is not None:
                return changed

    def _to_provider_payment(self, record: Record[BuiltInTestPayment]) -> ProviderPayment:
        simulated = record.value
        is_paid = simulated.state is ProviderPaymentState.PAID
        url = f"{self._base_url}/practice-payments/{record.id}"
        return ProviderPayment(
            record.id,
            simulated.state,
            url if simulated.state is ProviderPaymentState.OPEN else "",
            record.id,
            paid_minor=simulated.amount_minor if is_paid else 0,
            fee_minor=0 if is_paid else None,
            refunded_minor=sum(simulated.refunds.values()),
        )
