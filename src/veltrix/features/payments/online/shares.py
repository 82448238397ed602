"""Finds the registrations that hold the money of an online payment.

The money follows the tickets when they are transferred to another person or rebooked to another date, so one
payment can be spread over several registrations. Each share is a `PaymentShare`.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.accounts.account import MoneySource, ReceivedPayment, Refund, RefundStatus
from veltrix.domain.events.event import Event, EventStatus
from veltrix.domain.money.orders import order_of, transferred_registration_ids
from veltrix.domain.orders.registration import ACTIVE, Registration
from veltrix.domain.statement import PaymentLine, statement_of
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.ports.queries import Queries


@dataclass(frozen=True, slots=True)
class PaymentShare:
    """One registration's share of a payment."""

    event: Event
    registration: Registration
    line: PaymentLine
    """The payment's amounts in this registration.

    All are zero if the money was never there or has moved on.
    """
    refunds: dict[str, Refund]
    """All refunds of the registration by id, including refunds of other payments."""

    @property
    def is_inactive(self) -> bool:
        """Whether the registration is no longer active, or its event is cancelled."""
        return self.registration.status not in ACTIVE or self.event.status is EventStatus.CANCELLED

    @property
    def unsent_minor(self) -> int:
        """The refundable amount: the money held here, less the refunds that are being sent."""
        return self.line.held_minor - self.line.sending_minor

    @property
    def too_late_minor(self) -> int:
        """The amount to refund of a payment that just arrived for tickets that no longer exist.

        A registration without an account does not mark that money as owed.
        """
        return self.line.held_minor if self.registration.account is UNSET else self.line.automatic_minor

    def has_refund(self, refund_id: str, status: RefundStatus) -> bool:
        return refund_id in self.refunds and self.refunds[refund_id].status is status


def payment_share_of(event: Event, registration: Registration, payment_id: str) -> PaymentShare:
    """Return the registration's share of the payment, which is empty if it has none of the money."""
    statement = statement_of(event, registration)
    line = next((line for line in statement.payments if line.payment.id == payment_id), None)
    if line is None:
        payment = ReceivedPayment(
            payment_id,
            order_of(registration),
            MoneySource.PROVIDER,
            reference=payment_id,
            at_ms=0,
            day="",
            arrived_minor=0,
        )
        line = PaymentLine(registration.id, payment, by_previous_holder=False, refund_source=payment.source)
    return PaymentShare(event, registration, line, {refund.id: refund for refund in statement.refunds})


class PaymentShareLookup:
    def __init__(self, queries: Queries, event_cache: EventCache) -> None:
        self._queries = queries
        self._event_cache = event_cache

    async def load(self, registration_id: str, payment_id: str) -> PaymentShare | None:
        registration = await self._queries.registration(registration_id)
        return None if registration is None else await self._share(registration, payment_id)

    async def find_all(
        self, payment_id: str, bought: Iterable[Registration], known_ids: Iterable[str]
    ) -> dict[str, PaymentShare]:
        """Return the payment's shares by registration id.

        Starts from the registrations in `bought` and `known_ids`, and follows their transfers and rebookings.
        """
        shares = {registration.id: await self._share(registration, payment_id) for registration in bought}
        pending = [*known_ids, *_successor_ids(shares.values())]
        # Each round follows the tickets through one more transfer or rebooking, up to a limit.
        for _ in range(limits.PASSED_ON_FOLLOWED):
            ids = [
                registration_id for registration_id in dict.fromkeys(pending) if registration_id not in shares
            ]
            loaded = [
                share for registration_id in ids if (share := await self.load(registration_id, payment_id))
            ]
            if not loaded:
                break
            shares |= {share.registration.id: share for share in loaded}
            pending = _successor_ids(loaded)
        return shares

    async def _share(self, registration: Registration, payment_id: str) -> PaymentShare:
        return payment_share_of(
            (await self._event_cache.find(registration.event)).event, registration, payment_id
        )


def _successor_ids(shares: Iterable[PaymentShare]) -> list[str]:
    """Return the ids of the registrations to which tickets were transferred or rebooked."""
    ids = []
    for share in shares:
        ids += transferred_registration_ids(share.registration)
        if (account := share.registration.account) is not UNSET and account.rebooked is not None:
            ids.append(account.rebooked.to)
    return ids
