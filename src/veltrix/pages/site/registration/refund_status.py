"""Looks up failed online refunds and chargebacks, for display on a registration's page."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable

from veltrix.domain.orders.registration import MoneySource
from veltrix.domain.statement import PaymentLine, has_payments, holder_statement, statement_of
from veltrix.features.payments.online.records import PaymentRecord
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.features.registrations.booked_occurrences import BookingLookup
from veltrix.foundation.records.store import RecordStore
from veltrix.foundation.web.requests import HttpRequest


class RefundStatus:
    """Reads the registration's online payments."""

    def __init__(self, records: RecordStore[PaymentRecord], booked_occurrences: BookingLookup) -> None:
        self._records = records
        self._booked_occurrences = booked_occurrences

    async def refund_failed(self, _: HttpRequest, access: RegistrationAccess) -> str:
        """Return the key of the text that explains why an online refund failed, or "" if no refund failed."""
        # The page shows one refund for the cancelled dates of a booking, so check each of those dates.
        for registration, event in await self._booked_occurrences.refund_group(access.registration):
            if not has_payments(event, registration):
                continue
            owed = [line for line in holder_statement([(event, registration)]).payments if line.owed_minor]
            for payment in await self._online_payments(event.organizer, owed):
                if payment.has_failed_refund(registration.id):
                    is_disputed = payment.has_open_dispute or payment.withdrawn_minor
                    return "owed_disputed" if is_disputed else "owed_otherwise"
        return ""

    async def chargebacks(self, access: RegistrationAccess) -> Counter[str]:
        """Return the charged-back amounts that have not been offset yet, by payment id.

        In a chargeback, the payer's bank withdraws money. That money still counts as paid for the tickets
        until it is offset, which means deducted from the registration's account.
        """
        event = access.cached_event.event
        account = access.registration.account
        amounts = Counter[str]()
        if not has_payments(event, access.registration):
            return amounts
        for line in statement_of(event, access.registration).payments:
            if not line.held_minor:
                continue
            # The list has one record for an online payment, and none for other payments.
            for payment in await self._online_payments(event.organizer, [line]):
                amounts[line.payment.id] = payment.withdrawn_minor
        if account:
            for dispute in account.disputes:
                amounts[dispute.payment] -= dispute.offset_minor
        # Unary plus drops the entries that are not positive.
        return +amounts

    async def _online_payments(self, organizer: str, lines: Iterable[PaymentLine]) -> list[PaymentRecord]:
        """Load the record of each online payment among a statement's lines."""
        records = [
            await self._records.get(organizer, line.payment.reference)
            for line in lines
            if line.payment.source is MoneySource.PROVIDER
        ]
        return [record.value for record in records if record is not None]
