"""Decides whether a checkout (a payment page at the provider) may still be paid.

While the page is open, the order may lose its seats or change its price, the event may be cancelled, or the
organizer may leave test mode.
"""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import UNSET

from veltrix.domain.events.event import EventStatus
from veltrix.domain.orders.registration import SEATED, OpenedPayment, Registration
from veltrix.domain.statement import statement_of
from veltrix.features.payments.online.accounts import AccountStore
from veltrix.features.payments.online.purchases import Purchases, open_checkout_of
from veltrix.features.payments.online.records import PaymentRecord
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.records.store import Record
from veltrix.ports.system import Clock


class CheckoutValidity:
    """Compares a checkout with the current state of what it pays for."""

    def __init__(
        self, clock: Clock, event_cache: EventCache, accounts: AccountStore, purchases: Purchases
    ) -> None:
        self._clock = clock
        self._event_cache = event_cache
        self._accounts = accounts
        self._purchases = purchases

    async def is_obsolete_test(self, record: Record[PaymentRecord]) -> bool:
        """Whether the checkout takes test money although the organizer now has a live key."""
        if not record.value.is_test:
            return False
        account = await self._accounts.current_account(record.document.organizer)
        return account is not None and not account.test

    async def is_payable(
        self,
        record: Record[PaymentRecord],
        registrations: Sequence[Registration],
        *,
        is_just_opened: bool = False,
    ) -> bool:
        """Whether the checkout may still be completed.

        `is_just_opened` means that `OpenPayment` has just been accepted. The rules have then checked the
        event and the amount, so these checks are skipped.
        """
        if await self.is_obsolete_test(record):
            return False
        for registration in registrations:
            checkout = self._current_checkout(record, registration)
            if checkout is None or not (is_just_opened or await self._is_due(registration, checkout)):
                return False
        # The checkout may also cover tickets that the buyer gave to others. These amounts must be unchanged.
        due_for_transferred_tickets = record.value.transferred
        return (
            not due_for_transferred_tickets
            or due_for_transferred_tickets == await self._purchases.transferred_due(registrations[0])
        )

    def _current_checkout(
        self, record: Record[PaymentRecord], registration: Registration
    ) -> OpenedPayment | None:
        """Return the payment's checkout, if that belongs to the current holder and has not expired."""
        if not record.value.belongs_to_current_holder(registration):
            return None
        checkout, hold_deadline_ms = open_checkout_of(registration), registration.hold_deadline_ms
        if checkout is None or checkout.id != record.id or registration.status not in SEATED:
            return None
        # `closing_until_ms` is set once the hold has expired and only awaits the provider's result.
        if checkout.closing_until_ms is not UNSET or (
            hold_deadline_ms is not None and hold_deadline_ms <= self._clock.now_ms()
        ):
            return None
        return checkout

    async def _is_due(self, registration: Registration, checkout: OpenedPayment) -> bool:
        """Whether the event is not cancelled, and the checkout's amount is still the amount due."""
        event = (await self._event_cache.latest(registration.event)).event
        if event.status is EventStatus.CANCELLED:
            return False
        due_minor = statement_of(event, registration).due_minor
        return checkout.amount_minor in (due_minor, due_minor - registration.others_debt_minor())
