"""An in-memory payment provider with realistic faults: lost responses, rate limiting, and refunds that
fail later.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from itertools import count

from veltrix.adapters.payment_providers.stripe import Stripe
from veltrix.ports.errors import OutcomeUnknown, Rejected
from veltrix.ports.payment_books import KnownPayment, Payout, PayoutState, WithoutBalance
from veltrix.ports.payment_books import Page as ResultPage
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
    TooManyRequests,
    VerifiedAccount,
)
from veltrix.ports.simulated import buggify


@dataclass(slots=True)
class Page:
    """The provider's payment page, and the money that it took."""

    opening: CheckoutRequest
    """The request with which Veltrix opened this page."""
    state: ProviderPaymentState = ProviderPaymentState.OPEN
    fee_minor: int | None = None
    disputed: bool = False
    withdrawn_minor: int = 0
    """The amount that a dispute has taken back."""
    refunds: dict[str, ProviderRefund] = field(default_factory=dict)
    orders: dict[str, RefundOrder] = field(default_factory=dict)
    """The refund requests, under the same ids as their results in `refunds`."""

    @property
    def refunded_minor(self) -> int:
        """The sum of completed and pending refunds."""
        not_failed = [
            refund_id for refund_id, refund in self.refunds.items() if refund.state is not RefundState.FAILED
        ]
        return sum(self.orders[refund_id].amount_minor for refund_id in not_failed)

    def refund_view(self, refund_id: str) -> ProviderRefund:
        return replace(
            self.refunds[refund_id], amount_minor=self.orders[refund_id].amount_minor, order=refund_id
        )


class SimulatedProvider(WithoutBalance):
    """The simulated provider.

    `busy` is the number of upcoming requests that are rate-limited, and `lost` the number that take effect
    but lose their response. While `refunds_arrive` is false, refunds stay pending.
    """

    traits = Stripe.traits

    def __init__(self) -> None:
        self.pages: dict[str, Page] = {}
        self.busy = self.lost = 0
        self.refunds_arrive = True
        self._numbers = count(1)
        self._page_ids_by_key: dict[str, str] = {}

    def page_of(self, payment: str) -> Page:
        """Return the newest page for a Veltrix payment id."""
        return [page for page in self.pages.values() if page.opening.id == payment][-1]

    def pay(self, payment: str) -> bool:
        """Pay on the newest page for a Veltrix payment id. Return False if the page is not open."""
        return self.pay_at([name for name, page in self.pages.items() if page.opening.id == payment][-1])

    def pay_at(self, url: str) -> bool:
        """Pay on the page at this URL. Return False if the page is not open."""
        page = self.pages.get(url.rpartition("/")[2])
        if page is None or page.state is not ProviderPaymentState.OPEN:
            return False
        page.state = ProviderPaymentState.PAID
        return True

    async def open(self, account: ProviderAccount, opening: CheckoutRequest) -> ProviderPayment:
        """Open a payment page. A retry of the same attempt returns the existing page."""
        self._raise_if_busy()
        key = f"{opening.id}-{opening.attempt}-{opening.closes_ms}"
        if key not in self._page_ids_by_key:
            self._page_ids_by_key[key] = f"page_{next(self._numbers)}"
            self.pages[self._page_ids_by_key[key]] = Page(opening)
        self._raise_if_response_lost()
        return self._payment_view(self._page_ids_by_key[key])

    async def look(self, account: ProviderAccount, payment: str) -> ProviderPayment:
        """Return the current state of a payment."""
        self._raise_if_busy()
        return self._payment_view(payment)

    async def close(self, account: ProviderAccount, payment: str) -> ProviderPayment:
        """Close the page, if nobody has paid."""
        self._raise_if_busy()
        page = self._require_page(payment)
        if page.state is ProviderPaymentState.OPEN:
            page.state = ProviderPaymentState.CLOSED
        self._raise_if_response_lost()
        return self._payment_view(payment)

    async def refund(self, account: ProviderAccount, order: RefundOrder) -> ProviderRefund:
        """Start a refund. Repeating the same refund order has no effect."""
        self._raise_if_busy()
        page = self._require_page(order.reference)
        if order.id not in page.refunds:
            if page.refunded_minor + order.amount_minor > page.opening.amount_minor:
                raise Rejected("more would go back than was paid")
            page.orders[order.id] = order
            page.refunds[order.id] = ProviderRefund(order.id, RefundState.ON_ITS_WAY)
        self._raise_if_response_lost()
        return page.refund_view(order.id)

    async def refunds(self, account: ProviderAccount, reference: str, currency: str) -> list[ProviderRefund]:
        """Return a payment's refunds, first completing pending ones if `refunds_arrive` is set."""
        self._raise_if_busy()
        page = self._require_page(reference)
        for refund_id, refund in page.refunds.items():
            if self.refunds_arrive and refund.state is RefundState.ON_ITS_WAY:
                page.refunds[refund_id] = ProviderRefund(refund_id, RefundState.DONE)
        return [page.refund_view(refund_id) for refund_id in page.refunds]

    def fail_refund(self, refund: str) -> bool:
        """Mark a refund as failed at the bank. Return False if it does not exist."""
        for page in self.pages.values():
            if refund in page.refunds:
                page.refunds[refund] = ProviderRefund(refund, RefundState.FAILED, "the card is closed")
                return True
        return False

    async def cancel_refund(self, account: ProviderAccount, reference: str, refund: str) -> None:
        raise Rejected("no refund waits for balance")

    async def check(self, account: ProviderAccount) -> VerifiedAccount:
        """Accept every API key except "wrong"."""
        self._raise_if_busy()
        if account.secret == "wrong":  # noqa: S105 - of the simulator
            raise Rejected("invalid key")
        return VerifiedAccount("Simulated", test="test_" in account.secret, id="simulated")

    async def noticed(
        self, account: ProviderAccount, headers: Mapping[bytes, bytes], body: bytes, now_ms: int
    ) -> str | None:
        """Return the Veltrix payment id, which is the whole body of a simulated webhook."""
        return body.decode().strip('"')

    async def payouts(self, account: ProviderAccount, after: str = "") -> ResultPage[Payout]:
        """Return a single payout that covers all movements, if there are any."""
        movements = [movement for name in self.pages for movement in self._movements_of(name)]
        if not movements:
            return ResultPage([])
        return ResultPage([await self.payout(account, "po_1")])

    async def payout(self, account: ProviderAccount, payout: str) -> Payout:
        movements = [movement for name in self.pages for movement in self._movements_of(name)]
        sum_minor = sum(movement.amount_minor - movement.fee_minor for movement in movements)
        return Payout(payout, PayoutState.DONE, sum_minor, movements[0].currency, 0)

    async def movements(self, account: ProviderAccount, payout: str, after: str = "") -> ResultPage[Movement]:
        """Return the movements of one payment page, and the cursor of the next."""
        page_ids = list(self.pages)
        index = int(after or 0)
        next_cursor = str(index + 1) if index + 1 < len(page_ids) else ""
        return ResultPage(list(self._movements_of(page_ids[index])) if page_ids else [], next_cursor)

    async def payments(
        self, account: ProviderAccount, since_ms: int, until_ms: int, after: str = ""
    ) -> ResultPage[KnownPayment]:
        """Return all completed payments, ignoring the time range."""
        return ResultPage(
            [
                KnownPayment(
                    page_id,
                    page.opening.id,
                    page.opening.amount_minor,
                    page.refunded_minor,
                    page.opening.currency,
                    until_ms,
                    disputed=page.disputed,
                    reference=page_id,
                    return_url=page.opening.success_url,
                    title=page.opening.title,
                    payer_email=page.opening.email,
                )
                for page_id, page in self.pages.items()
                if page.state is ProviderPaymentState.PAID
            ]
        )

    def _movements_of(self, page_id: str) -> Iterator[Movement]:
        page = self.pages[page_id]
        at_ms = 0
        common_fields = page.opening.currency, at_ms, page.opening.id
        if page.state is ProviderPaymentState.PAID:
            fee_minor = page.fee_minor or 0
            amount_minor = page.opening.amount_minor
            yield Movement(page_id, MovementKind.PAYMENT, amount_minor, fee_minor, *common_fields)
        if page.refunded_minor:
            yield Movement(f"{page_id}-back", MovementKind.REFUND, -page.refunded_minor, 0, *common_fields)

    async def endpoint(self, account: ProviderAccount, url: str) -> NoticeEndpoint | None:
        """Report the webhook endpoint as enabled."""
        return NoticeEndpoint(enabled=True)

    async def close_connections(self) -> None:
        """Do nothing: there are no connections."""

    def _require_page(self, payment: str) -> Page:
        if payment not in self.pages:
            raise Rejected(f"there is no payment {payment}")
        return self.pages[payment]

    def _payment_view(self, payment: str) -> ProviderPayment:
        page = self._require_page(payment)
        paid = page.state is ProviderPaymentState.PAID
        url = f"https://pay.example/{payment}" if page.state is ProviderPaymentState.OPEN else ""
        paid_minor = page.opening.amount_minor if paid else 0
        return ProviderPayment(
            payment,
            page.state,
            url,
            reference=payment,
            paid_minor=paid_minor,
            fee_minor=page.fee_minor,
            disputed=page.disputed,
            withdrawn_minor=page.withdrawn_minor,
            refunded_minor=page.refunded_minor,
        )

    def _raise_if_busy(self) -> None:
        if self.busy or buggify("provider.busy"):
            self.busy = max(0, self.busy - 1)
            raise TooManyRequests("too many requests")

    def _raise_if_response_lost(self) -> None:
        if self.lost or buggify("provider.lost"):
            self.lost = max(0, self.lost - 1)
            raise OutcomeUnknown("the answer was lost")
