"""Suppresses the mails about individual online refunds when one combined mail announces the refunds of
several occurrences."""

from __future__ import annotations

from collections.abc import Set

from msgspec import UNSET

from veltrix.domain.accounts.account import MoneySource
from veltrix.domain.history.accounts import summarized_online_payments
from veltrix.domain.orders.registration import Registration
from veltrix.features.payments.online.records import PaymentRecord
from veltrix.foundation.records.store import RecordStore
from veltrix.ports.system import Clock


class AnnouncedRefunds:
    def __init__(self, records: RecordStore[PaymentRecord], clock: Clock) -> None:
        self._records = records
        self._clock = clock

    async def suppress_refund_mail(self, organizer: str, registration: Registration) -> None:
        """Add the registration to `told` in its online payments, so that their refunds send no mail.

        Call this before the command that makes the registration's money refundable.
        """

        def mark(payment: PaymentRecord | None) -> PaymentRecord | None:
            if payment is None or registration.id in payment.told:
                return None
            payment.told.append(registration.id)
            return payment

        for payment_id in sorted(online_payment_ids(registration)):
            await self._records.update(organizer, payment_id, mark, self._clock.now_ms())


def online_payment_ids(registration: Registration) -> Set[str]:
    account = registration.account
    if account is UNSET:
        return summarized_online_payments(registration)
    return {paid.id for paid in account.payments if paid.source is MoneySource.PROVIDER}
