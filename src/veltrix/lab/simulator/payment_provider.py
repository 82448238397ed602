"""A payment provider in memory, with the faults of real ones: answers that are lost after the work is done,
requests that are refused for now, refunds that fail later."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from itertools import count

from veltrix.ports.errors import OutcomeUnknown, Rejected
from veltrix.ports.payment_books import KnownPayment, Payout, PayoutState, WithoutBalance
from veltrix.ports.payment_books import Page as Books
from veltrix.ports.payment_provider import (
    AccountFound,
    Movement,
    MovementKind,
    NoticeEndpoint,
    Opening,
    ProviderAccount,
    ProviderPayment,
    ProviderPaymentState,
    ProviderRefund,
    RefundOrder,
    RefundState,
    TooManyRequests,
)
from veltrix.ports.simulated import buggify


@dataclass(slots=True)
class Page:
    """The provider's payment page, and the money that it took."""

    opening: Opening
    state: ProviderPaymentState = ProviderPaymentState.OPEN
    fee_minor: int | None = None
    disputed: bool = False
    withdrawn_minor: int = 0
    refunds: dict[str, ProviderRefund] = field(default_factory=dict)
    orders: dict[str, RefundOrder] = field(default_factory=dict)

    @property
    def refunded_minor(self) -> int:
        """What went back, or is on its way."""
        good = [name for name, refund in self.refunds.items() if refund.state is not RefundState.FAILED]
        return sum(self.orders[name].amount_minor for name in good)

    def shown_refund(self, name: str) -> ProviderRefund:
        return replace(self.refunds[name], amount_minor=self.orders[name].amount_minor, order=name)


class SimulatedProvider(WithoutBalance):
    """The provider. `pay` is what people do on its pages. `busy` and `lost` are how many of the next requests
    fail before the work, and after it. Unless `refunds_arrive`, they stay on their way, however often a
    worker looks."""

    def __init__(self) -> None:
        self.pages: dict[str, Page] = {}
        self.busy = self.lost = 0
        self.refunds_arrive = True
        self._numbers = count(1)
        self._by_key: dict[str, str] = {}

    def page_of(self, payment: str) -> Page:
        """The newest page for one of our payments."""
        return [page for page in self.pages.values() if page.opening.id == payment][-1]

    def pay(self, payment: str) -> bool:
        """Somebody pays on the newest page for one of our payments. False if it is closed."""
        return self.pay_at([name for name, page in self.pages.items() if page.opening.id == payment][-1])

    def pay_at(self, url: str) -> bool:
        """Somebody pays on the page at this URL. False if it is closed."""
        page = self.pages.get(url.rpartition("/")[2])
        if page is None or page.state is not ProviderPaymentState.OPEN:
            return False
        page.state = ProviderPaymentState.PAID
        return True

    async def open(self, account: ProviderAccount, opening: Opening) -> ProviderPayment:
        """Open a page, or return that of the same attempt."""
        self._before()
        key = f"{opening.id}-{opening.attempt}-{opening.closes_ms}"
        if key not in self._by_key:
            self._by_key[key] = f"page_{next(self._numbers)}"
            self.pages[self._by_key[key]] = Page(opening)
        self._after()
        return self._shown(self._by_key[key])

    async def look(self, account: ProviderAccount, payment: str) -> ProviderPayment:
        """The page."""
        self._before()
        return self._shown(payment)

    async def close(self, account: ProviderAccount, payment: str) -> ProviderPayment:
        """Close the page, if nobody has paid."""
        self._before()
        page = self._known(payment)
        if page.state is ProviderPaymentState.OPEN:
            page.state = ProviderPaymentState.CLOSED
        self._after()
        return self._shown(payment)

    async def refund(self, account: ProviderAccount, order: RefundOrder) -> ProviderRefund:
        """Give money back. The same order is carried out once."""
        self._before()
        page = self._known(order.reference)
        if order.id not in page.refunds:
            if page.refunded_minor + order.amount_minor > page.opening.amount_minor:
                raise Rejected("more would go back than was paid")
            page.orders[order.id] = order
            page.refunds[order.id] = ProviderRefund(order.id, RefundState.ON_ITS_WAY)
        self._after()
        return page.shown_refund(order.id)

    async def refunds(self, account: ProviderAccount, reference: str, currency: str) -> list[ProviderRefund]:
        """The refunds, which arrive once somebody looks."""
        self._before()
        page = self._known(reference)
        for name, refund in page.refunds.items():
            if self.refunds_arrive and refund.state is RefundState.ON_ITS_WAY:
                page.refunds[name] = ProviderRefund(name, RefundState.DONE)
        return [page.shown_refund(name) for name in page.refunds]

    def fail_refund(self, refund: str) -> bool:
        """A bank returns the money of a refund. False if there is no such refund."""
        for page in self.pages.values():
            if refund in page.refunds:
                page.refunds[refund] = ProviderRefund(refund, RefundState.FAILED, "the card is closed")
                return True
        return False

    async def cancel_refund(self, account: ProviderAccount, reference: str, refund: str) -> None:
        raise Rejected("no refund waits for balance")

    async def check(self, account: ProviderAccount) -> AccountFound:
        """One key is wrong."""
        self._before()
        if account.secret == "wrong":  # noqa: S105 - of the simulator
            raise Rejected("invalid key")
        return AccountFound("Simulated", test="test_" in account.secret)

    async def noticed(
        self, account: ProviderAccount, headers: Mapping[bytes, bytes], body: bytes, now_ms: int
    ) -> str | None:
        """A notice is our id of a payment."""
        return body.decode().strip('"')

    async def payouts(self, account: ProviderAccount, after: str = "") -> Books[Payout]:
        """One payout of everything."""
        moved = [each for name in self.pages for each in self._moved(name)]
        if not moved:
            return Books([])
        return Books([await self.payout(account, "po_1")])

    async def payout(self, account: ProviderAccount, payout: str) -> Payout:
        """The payout."""
        moved = [each for name in self.pages for each in self._moved(name)]
        sum_minor = sum(each.amount_minor - each.fee_minor for each in moved)
        return Payout(payout, PayoutState.DONE, sum_minor, moved[0].currency, 0)

    async def movements(self, account: ProviderAccount, payout: str, after: str = "") -> Books[Movement]:
        """What moved on one page after the other."""
        names = list(self.pages)
        number = int(after or 0)
        following = str(number + 1) if number + 1 < len(names) else ""
        return Books(list(self._moved(names[number])) if names else [], following)

    async def payments(
        self, account: ProviderAccount, since_ms: int, until_ms: int, after: str = ""
    ) -> Books[KnownPayment]:
        """All payments that were made."""
        return Books(
            [
                KnownPayment(
                    name,
                    page.opening.id,
                    page.opening.amount_minor,
                    page.refunded_minor,
                    page.opening.currency,
                    until_ms,
                    disputed=page.disputed,
                    reference=name,
                    return_url=page.opening.success_url,
                    title=page.opening.title,
                    payer_email=page.opening.email,
                )
                for name, page in self.pages.items()
                if page.state is ProviderPaymentState.PAID
            ]
        )

    def _moved(self, name: str) -> Iterator[Movement]:
        page = self.pages[name]
        about = page.opening.currency, 0, page.opening.id
        if page.state is ProviderPaymentState.PAID:
            fee_minor, amount_minor = page.fee_minor or 0, page.opening.amount_minor
            yield Movement(name, MovementKind.PAYMENT, amount_minor, fee_minor, *about)
        if page.refunded_minor:
            yield Movement(f"{name}-back", MovementKind.REFUND, -page.refunded_minor, 0, *about)

    async def endpoint(self, account: ProviderAccount, url: str) -> NoticeEndpoint | None:
        """Nothing has to be set up."""
        return NoticeEndpoint(enabled=True)

    async def close_connections(self) -> None:
        """Nothing is open."""

    def _known(self, payment: str) -> Page:
        if payment not in self.pages:
            raise Rejected(f"there is no payment {payment}")
        return self.pages[payment]

    def _shown(self, payment: str) -> ProviderPayment:
        page = self._known(payment)
        paid = page.state is ProviderPaymentState.PAID
        url = f"https://pay.example/{payment}" if page.state is ProviderPaymentState.OPEN else ""
        paid_minor = page.opening.amount_minor if paid else 0
        afterwards = page.fee_minor, page.disputed, page.withdrawn_minor, page.refunded_minor
        return ProviderPayment(payment, page.state, url, payment, paid_minor, *afterwards)

    def _before(self) -> None:
        if self.busy or buggify("provider.busy"):
            self.busy = max(0, self.busy - 1)
            raise TooManyRequests("too many requests")

    def _after(self) -> None:
        if self.lost or buggify("provider.lost"):
            self.lost = max(0, self.lost - 1)
            raise OutcomeUnknown("the answer was lost")
