"""Finds the registrations that the payments of a bank statement may be for.

Buyers copy a payment reference into their transfer, which encodes an event and a number. For payments without
one, this module lists all registrations with an amount due (debtors) as candidates.

A booking of several occurrences of a series has a registration for each, but is paid as a whole: a transfer
of €60 with one reference settles three occurrences of €20. These registrations therefore share a `Balance`.
The `scope` names the events for which the statement is imported, and the caller's API key.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import AsyncIterator, Iterable
from dataclasses import dataclass

from veltrix.domain import limits
from veltrix.domain.events.event import Event, EventStatus
from veltrix.domain.money.orders import only_payer
from veltrix.domain.money.payment_reference import payers_by_number
from veltrix.domain.orders.registration import Registration, RegistrationStatus
from veltrix.domain.statement import payable_minor, statement_of
from veltrix.features.payments.bank.booking_payments import (
    BookingTransferAllocator,
    manual_payment_amounts,
    payable_amounts,
)
from veltrix.features.payments.bank.match_suggestions import Debtor, DebtorIndex
from veltrix.features.payments.bank.statement_scope import StatementScope
from veltrix.features.payments.bank.statements.reader import StatementPayment
from veltrix.features.registrations.booked_occurrences import (
    BookedOccurrence,
    BookingLookup,
    OrderOccurrences,
)
from veltrix.features.registrations.order_rows.reader import OrderRows
from veltrix.features.registrations.transfers import follow_transfers
from veltrix.formats.formatting.formats import local_day
from veltrix.formats.formatting.name_matching import phonetic_key
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.schemas.personal_data import decrypt_registrations
from veltrix.foundation.web.problems import Problem
from veltrix.ports.order_rows import Label
from veltrix.ports.paging import load_events, registration_pages
from veltrix.ports.queries import Filter, Queries
from veltrix.ports.vault import Vault


@dataclass(slots=True, eq=False)
class Balance:
    """The amounts due and paid for a registration, its booking, and the tickets transferred from it.

    Earlier payments of the same file count as already recorded.
    """

    registrations: list[str]
    due_minor: int
    paid_minor: int
    manual_amounts: set[int]
    """The amounts of payments recorded by hand. A transfer of such an amount may be a duplicate."""


@dataclass(frozen=True, slots=True)
class Match:
    """The registration that a payment reference leads to."""

    referenced: Registration
    """The registration that the reference belongs to."""
    current: Registration
    """The registration that receives the money. It differs from `referenced` after a change of date."""
    balance: Balance
    payer: str
    """The id of the order whose buyer was given the reference, or empty if several people were given it."""


@dataclass(frozen=True, slots=True)
class ReferenceMatches:
    """What each payment reference leads to, by (event id, reference number)."""

    in_scope: dict[tuple[str, int], Match]
    out_of_scope: dict[tuple[str, int], str]
    """Only the event id, for registrations that the import does not cover or the caller may not access."""
    last_days: dict[tuple[str, int], str]
    """For registrations that owe nothing, the last day on which a transfer is still likely to be for them."""
    lapsed: set[tuple[str, int]]
    """The references of expired holds for past events."""

    def are_outdated(self, payment: StatementPayment) -> bool:
        """Whether the payment's references lead only to orders that were settled long before it."""
        last_days = [self.last_days.get(reference) for reference in self._known_references(payment)]
        return bool(last_days) and all(day and day < payment.day for day in last_days)

    def are_void(self, payment: StatementPayment) -> bool:
        """Whether the payment's references are outdated, and lead only to expired holds."""
        return self.are_outdated(payment) and self.lapsed.issuperset(self._known_references(payment))

    def _known_references(self, payment: StatementPayment) -> list[tuple[str, int]]:
        return [
            (event, number)
            for event, numbers in payment.references.items()
            for number in numbers
            if (event, number) in self.in_scope or (event, number) in self.out_of_scope
        ]


class PaymentMatcher:
    def __init__(
        self,
        queries: Queries,
        orders: OrderRows,
        vault: Vault,
        event_cache: EventCache,
        bookings: BookingLookup,
        allocator: BookingTransferAllocator,
    ) -> None:
        self._queries = queries
        self._orders = orders
        self._vault = vault
        self._event_cache = event_cache
        self._bookings = bookings
        self._allocator = allocator

    async def match(self, scope: StatementScope, payments: Iterable[StatementPayment]) -> ReferenceMatches:
        """Resolve the payments' references, reading each referenced event's registrations only once."""
        references: dict[str, set[int]] = defaultdict(set)
        for payment in payments:
            for event_id, numbers in payment.references.items():
                references[event_id].update(numbers)
        matches = ReferenceMatches({}, {}, {}, set())
        balances = dict[str, Balance]()
        for event_id, event_numbers in references.items():
            async for number, referenced, payer in self._find_by_reference(event_id, event_numbers):
                current = (
                    await self._bookings.current_registration(scope.organizer, referenced.id) or referenced
                )
                event = (await self._event_cache.find(current.event)).event
                if is_lapsed := _is_lapsed(event, current):
                    matches.lapsed.add((event_id, number))
                if is_lapsed or not payable_minor(current):
                    matches.last_days[event_id, number] = _last_day(event, current)
                is_in_scope = scope.includes(event_id) or scope.includes(current.event)
                if not scope.key.can_access_event(current.event) or not is_in_scope:
                    matches.out_of_scope[event_id, number] = current.event
                    continue
                booking = await self._allocator.payable_occurrences(
                    scope.key, current, only_payer(current, [payer])
                )
                booking_ids = _ids_sharing_balance(booking, current)
                # A booking's matches share one mutable balance, so each payment sees the earlier ones.
                if booking_ids[0] not in balances:
                    balances[booking_ids[0]] = await self._balance(booking, current)
                matches.in_scope[event_id, number] = Match(
                    referenced, current, balances[booking_ids[0]], payer
                )
        return matches

    async def debtors(self, scope: StatementScope, excluded: Iterable[str]) -> dict[str, DebtorIndex]:
        """Return the registrations in the scope that have an amount due or expired unpaid, by currency.

        A booking of several dates is represented by its first date.
        """
        debtors = defaultdict[str, list[Debtor]](list)
        skipped = set(excluded)
        pages_by_event = await self._orders.of_organizer(scope.organizer, Label.DEBTOR)
        events = await load_events(self._queries, filter(scope.includes, pages_by_event))
        for event in sorted(events.values(), key=lambda event: event.spec.planned_start_ms()):
            # An import for all events skips those that expect no payments.
            if not scope.event and (event.spec.payment is None or event.status is EventStatus.CANCELLED):
                continue
            async for page in self._readable(event.id, pages_by_event[event.id]):
                debtors[event.spec.price_currency] += await self._debtors_among(scope, event, page, skipped)
        return {currency: DebtorIndex(group) for currency, group in debtors.items()}

    async def _debtors_among(
        self, scope: StatementScope, event: Event, registrations: list[Registration], skipped: set[str]
    ) -> list[Debtor]:
        """Return the debtors, and add their bookings to `skipped`, so that each booking is listed once."""
        debtors = list[Debtor]()
        decrypted = await decrypt_registrations(self._vault, registrations)
        for registration, data in zip(registrations, decrypted, strict=True):
            if registration.id in skipped:
                continue
            booking = await self._allocator.payable_occurrences(scope.key, registration)
            skipped.update(_ids_sharing_balance(booking, registration))
            if due_minor := sum(payable_amounts(booking, registration).values()):
                name = "" if data.person is None else data.person.name
                name_keys = frozenset(phonetic_key(name).split())
                is_lapsed = _is_lapsed(event, registration)
                debtors.append(
                    Debtor(registration, due_minor, name_keys, is_lapsed, _first_day(event, registration))
                )
        return debtors

    async def _find_by_reference(
        self, event: str, numbers: set[int]
    ) -> AsyncIterator[tuple[int, Registration, str]]:
        """Yield each reference number that is in use, with its registration and its payer."""
        missing = set(numbers)
        async for page in self._readable(event, registration_pages(self._queries, Filter(event))):
            for registration in page:
                if not registration.item_numbers():
                    continue
                for number, payer in payers_by_number(registration).items():
                    if number in missing:
                        missing.remove(number)
                        yield number, registration, payer
            if not missing:
                return

    async def _readable(
        self, event: str, pages: AsyncIterator[list[Registration]]
    ) -> AsyncIterator[list[Registration]]:
        """Yield the pages, and stop if the event can no longer be loaded."""
        async for page in pages:
            try:
                await self._event_cache.find(event)
            except Problem:  # the event's keys were destroyed after the retention period
                return
            yield page
            await asyncio.sleep(0)  # let other requests run during a long scan

    async def _balance(self, booking: OrderOccurrences, registration: Registration) -> Balance:
        transferred = await follow_transfers(self._queries, registration)
        payable = payable_amounts(booking, registration) | {
            other.id: payable_minor(other) for other in transferred
        }
        event = (await self._event_cache.find(registration.event)).event
        return Balance(
            registrations=_ids_sharing_balance(booking, registration),
            due_minor=sum(payable.values()),
            paid_minor=statement_of(event, registration).paid_minor,
            manual_amounts=manual_payment_amounts(booking, BookedOccurrence(registration, event)),
        )


def _is_lapsed(event: Event, registration: Registration) -> bool:
    """Whether the registration is an expired hold for an event that has ended or was cancelled."""
    is_over = event.status in (EventStatus.ENDED, EventStatus.CANCELLED)
    return is_over and registration.status is RegistrationStatus.EXPIRED


def _first_day(event: Event, registration: Registration) -> str:
    """Return the earliest booking date of a transfer that is likely to be for the registration."""
    first_ms = registration.decided_ms - limits.TRANSFER_BEFORE_ORDER_DAYS * limits.DAY_MS
    return local_day(first_ms, event.spec.time_zone).isoformat()


def _last_day(event: Event, registration: Registration) -> str:
    """Return the last booking date of a transfer that is likely to be for the registration.

    This is a fixed time after the event's end, the last payment or the last refund, whichever is latest.
    """
    statement = statement_of(event, registration)
    times_ms = [event.spec.effective_end_ms()]
    times_ms += [line.payment.at_ms for line in statement.payments]
    times_ms += [refund.at_ms for refund in statement.refunds]
    last_ms = max(times_ms) + limits.REFERENCE_OUTDATED_DAYS * limits.DAY_MS
    return local_day(min(last_ms, limits.CLOCK_MAX_MS), event.spec.time_zone).isoformat()


def _ids_sharing_balance(booking: OrderOccurrences, registration: Registration) -> list[str]:
    """Return the ids of the registrations that were booked together and so have one balance."""
    return [occurrence.registration.id for occurrence in booking.held] or [registration.id]
