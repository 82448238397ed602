"""Splits a bank transfer among the registrations of a booking (several occurrences booked at once). The
payment reference names one registration, but the amount covers all of them."""

from __future__ import annotations

from collections import Counter

from veltrix.commands.booked_occurrences import BookedOccurrence, total_amount_due
from veltrix.domain.commands import RecordPayment
from veltrix.domain.registration import MoneySource, Registration, RegistrationStatus
from veltrix.domain.rules.bridge.accounts import is_converted
from veltrix.domain.statement import PaymentLine, payable_minor
from veltrix.payments.bank.booking_payments_legacy import possible_amounts
from veltrix.ports.access import ApiKey
from veltrix.ports.queries import Queries
from veltrix.series.bookings.booking_actions import BookingActions, SharedPayment, all_cancelled


class BookingTransferAllocator:
    def __init__(self, queries: Queries, actions: BookingActions) -> None:
        self._queries = queries
        self._actions = actions

    async def owes_minor(self, key: ApiKey, registration: Registration) -> int:
        """The amount that a payment could be used for in the whole booking."""
        return payable_minor(registration) + total_amount_due(await self._others(key, registration))

    async def amounts_by_hand(self, key: ApiKey, registration: Registration) -> set[int]:
        """The amounts of the booking's payments that were recorded by hand."""
        occurrences = await self._visible_occurrences(key, registration)
        amounts, old_shares = Counter[str](), list[PaymentLine]()
        for booked in occurrences:
            for line in filter(_is_by_hand, booked.statement.payments):
                if len(occurrences) > 1 and is_converted(booked.registration, line.payment):
                    old_shares.append(line)
                else:
                    amounts[line.payment.id] += line.held_minor
        return {*amounts.values(), *possible_amounts(old_shares)}

    async def record(
        self, key: ApiKey, registration: Registration, command: RecordPayment, identity: str
    ) -> bool:
        """Split a payment among the booking; False if it concerns only this registration. The decision for
        this one has the id `identity`, so that the payment is not recorded again. Raises `Problem`."""
        others = await self._others(key, registration)
        if not others:
            return False
        if await self._queries.decision(identity) is not None:
            return True
        is_late = registration.status is RegistrationStatus.CANCELLED and all_cancelled(others)
        if not total_amount_due(others) and not is_late:
            return False
        payment = SharedPayment(
            "recordPayment", command.amount_minor, command.reference, MoneySource.TRANSFER,
            bool(command.accept_less), day=command.day or "", identity=identity,
        )  # fmt: skip
        await self._actions.pay(key, registration, payment, identity)
        return True

    async def _others(self, key: ApiKey, registration: Registration) -> list[BookedOccurrence]:
        occurrences = await self._visible_occurrences(key, registration)
        return [booked for booked in occurrences if booked.registration.id != registration.id]

    async def _visible_occurrences(self, key: ApiKey, registration: Registration) -> list[BookedOccurrence]:
        """The booking's occurrences; only the registration's own if the key is limited to some of them."""
        occurrences = await self._actions.dates.occurrences_of(registration)
        if all(key.sees(booked.event.id) for booked in occurrences):
            return occurrences
        return [booked for booked in occurrences if booked.registration.id == registration.id]


def _is_by_hand(line: PaymentLine) -> bool:
    """Whether the money is still there, and came neither online nor from a bank statement."""
    is_imported = (
        line.payment.source in (MoneySource.TRANSFER, MoneySource.PROVIDER) and line.payment.reference
    )
    return bool(line.held_minor) and not is_imported
