"""What a registration's page says about online refunds that failed, and about chargebacks."""

from __future__ import annotations

from msgspec import UNSET

from veltrix.commands.booked_occurrences import DatesTogether
from veltrix.domain.registration import MoneySource, PaymentState, Registration
from veltrix.payments.online.records import PaymentRecord
from veltrix.records.store import Records
from veltrix.registrations.actions import Subject
from veltrix.web.requests import Call


class RefundStatus:
    """Reads the registration's online payments."""

    def __init__(self, records: Records[PaymentRecord], dates: DatesTogether) -> None:
        self._records = records
        self._dates = dates

    async def refund_failed(self, _: Call, subject: Subject) -> str:
        """The name of the text that says why the provider has not returned money; empty if it has."""
        for found, event in await self._dates.given_back_with(subject.registration):
            if found.payment_state() is PaymentState.REFUND_OWED:
                for each in await self._paid_with(event.organizer, found):
                    if each.has_failed(found.id):
                        return "owed_disputed" if each.disputed else "owed_otherwise"
        return ""

    async def left_by_bank(self, subject: Subject) -> int | None:
        """How much can still go back online after a bank has taken money back; None if none has."""
        paid = await self._paid_with(subject.entry.event.organizer, subject.registration)
        if not any(each.withdrawn_minor for each in paid):
            return None
        return sum(each.returnable_minor for each in paid)

    async def _paid_with(self, organizer: str, registration: Registration) -> list[PaymentRecord]:
        """The online payments of which a registration has money."""
        payment = registration.payment
        money = () if payment is UNSET else payment.money or ()
        ids = dict.fromkeys(each.reference for each in money if each.source is MoneySource.PROVIDER)
        found = [await self._records.get(organizer, each) for each in ids]
        return [each.value for each in found if each is not None]
