"""Splits a bank transfer among the registrations of a booking (several dates of a series booked at once).

For example, a buyer pays €60 for three dates (occurrences) at €20. The payment reference names only one of
the three registrations, but each must receive €20.

`OrderOccurrences` lists a buyer's registrations: `held` are those that the buyer still owns, and
`transferred` those given to somebody else, for which the buyer may still owe money. A `payer` is the id of
the buyer's order.
"""

from __future__ import annotations

from collections import Counter

from msgspec import UNSET

from veltrix.domain.commands import RecordPayment
from veltrix.domain.history.accounts import is_converted
from veltrix.domain.history.split_payments import possible_amounts
from veltrix.domain.money.orders import order_of
from veltrix.domain.orders.registration import MoneySource, Registration, RegistrationStatus
from veltrix.domain.statement import PaymentLine, payable_minor
from veltrix.features.registrations.booked_occurrences import BookedOccurrence, OrderOccurrences
from veltrix.features.series.bookings.booking_actions import BookingActions, SharedPayment, all_cancelled
from veltrix.ports.access import ApiKey
from veltrix.ports.queries import Queries


class BookingTransferAllocator:
    def __init__(self, queries: Queries, actions: BookingActions) -> None:
        self._queries = queries
        self._actions = actions

    async def payable_occurrences(
        self, key: ApiKey, registration: Registration, payer: str = ""
    ) -> OrderOccurrences:
        """Return the occurrences among which a payment from `payer` (default: the holder) is split.

        If the API key cannot see all of them, only this registration is returned.
        """
        order = await self._actions.booking_lookup.order_occurrences(registration, payer)
        if all(key.can_access_event(occurrence.event.id) for occurrence in (*order.held, *order.transferred)):
            return order
        this_occurrence = [
            occurrence for occurrence in order.held if occurrence.registration.id == registration.id
        ]
        return OrderOccurrences(order.order, this_occurrence, [])

    async def record(
        self, key: ApiKey, registration: Registration, command: RecordPayment, command_id: str
    ) -> bool:
        """Split a payment among the booking, or return False if it concerns only this registration.

        `command_id` belongs to this registration's share, and prevents duplicates. Raises `Problem`.
        """
        order = await self.payable_occurrences(key, registration, command.payer or "")
        if all(
            occurrence.registration.id == registration.id for occurrence in (*order.held, *order.transferred)
        ):
            return False
        # An earlier attempt has already submitted this payment.
        if await self._queries.decision(command_id) is not None:
            return True
        is_booking_cancelled = registration.status is RegistrationStatus.CANCELLED and all_cancelled(
            order.held
        )
        # Treat it as the booking's payment if other dates are unpaid, or if the whole booking is cancelled.
        if not _due_on_other_registrations(order, registration) and not is_booking_cancelled:
            return False
        payment = SharedPayment(
            "recordPayment", command.amount_minor, command.reference, MoneySource.TRANSFER,
            bool(command.accept_less), day=command.day or "", identity=command_id,
            payer=UNSET if order.order == order_of(registration) else order.order,
        )  # fmt: skip
        await self._actions.pay(key, registration, payment, command_id)
        return True


def payable_amounts(order: OrderOccurrences, registration: Registration) -> dict[str, int]:
    """Return the amounts that a payment for this registration could settle, by registration id.

    The current holder's debt is excluded if the payer is a previous holder with debts of their own.
    """
    due = _due_on_other_registrations(order, registration)
    if due and order.order != order_of(registration):
        return due | order.transferred_due()
    return due | {registration.id: payable_minor(registration)}


def manual_payment_amounts(order: OrderOccurrences, referenced: BookedOccurrence) -> set[int]:
    """The amounts of the order's payments that were recorded by hand."""
    occurrences = {
        occurrence.registration.id: occurrence for occurrence in (referenced, *order.held, *order.transferred)
    }
    amounts, unlinked_shares = Counter[str](), list[tuple[int, int]]()
    for occurrence in occurrences.values():
        for line in filter(_is_manual, occurrence.statement.payments):
            # Converted shares have no common payment id, so their totals must be guessed.
            if len(occurrences) > 1 and is_converted(occurrence.registration, line.payment):
                unlinked_shares.append((line.payment.at_ms, line.held_minor))
            else:
                amounts[line.payment.id] += line.held_minor  # the part that was not refunded
    return {*amounts.values(), *possible_amounts(unlinked_shares)}


def _due_on_other_registrations(order: OrderOccurrences, registration: Registration) -> dict[str, int]:
    due = {
        occurrence.registration.id: occurrence.payable_minor for occurrence in order.held
    } | order.transferred_due()
    return {
        registration_id: due_minor
        for registration_id, due_minor in due.items()
        if due_minor and registration_id != registration.id
    }


def _is_manual(line: PaymentLine) -> bool:
    """Whether the payment still holds money, and came neither from a provider nor from a bank statement."""
    is_imported = (
        line.payment.source in (MoneySource.TRANSFER, MoneySource.PROVIDER) and line.payment.reference
    )
    return bool(line.held_minor) and not is_imported
