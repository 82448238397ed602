"""Finds the tickets that a buyer has transferred to other people, for the buyer's own order page.

A transfer can move a ticket to a new registration, but the buyer keeps their order with its debts and
refunds. The search follows later transfers, and also rebookings (moves to another date) that involve the
buyer's charges or payments. The resulting view shows only the buyer's money, and nothing about the new
holders.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.accounts.account import Account, Handover
from veltrix.domain.events.event import Event, EventSpec, EventStatus
from veltrix.domain.history.accounts import is_first_buyer, previous_order
from veltrix.domain.money.bookings import shared_deadline_ms
from veltrix.domain.money.orders import order_of, transferred_registration_ids
from veltrix.domain.money.returns import donated_funds
from veltrix.domain.orders.registration import Registration
from veltrix.domain.statement import orders_statement
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.features.registrations.booked_occurrences import BookingLookup
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.formatting.slot_labels import numbered_tickets_label
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.pages.site.common.payment_view import PaymentView, bank_transfer_view, payment_view
from veltrix.ports.queries import Queries


class OrderPart(NamedTuple):
    """A registration with transferred tickets, and the order id under which it records the buyer's money."""

    event: Event
    registration: Registration
    order: str


class TransferredTickets:
    def __init__(self, queries: Queries, event_cache: EventCache, booked_occurrences: BookingLookup) -> None:
        self._queries = queries
        self._event_cache = event_cache
        self._booked_occurrences = booked_occurrences

    async def of(self, access: RegistrationAccess) -> list[OrderPart]:
        """Return the registrations with tickets that the visitor transferred; none for a ticket's link."""
        if access.ticket_number is not None:
            return []
        return await self.of_order(OrderPart(access.cached_event.event, access.registration, access.order))

    async def of_order(self, origin: OrderPart) -> list[OrderPart]:
        """Find the transferred tickets of an order whose buyer holds or held the registration `origin`."""
        if origin.registration.payment is UNSET:
            return []
        # If the registration is now another buyer's, it was transferred as a whole, and is itself the first
        # part.
        is_holder = origin.order == order_of(origin.registration)
        parts = await self._split_from(origin, is_origin=True) if is_holder else [origin]
        # The loop also visits the parts that it appends, and so follows chains of transfers.
        for part in parts:
            if len(parts) < limits.TRANSFERS_FOLLOWED_MAX:
                is_origin = part is origin
                parts += await self._split_from(part, is_origin=is_origin) + await self._rebooked_from(part)
        return parts

    async def _split_from(self, source: OrderPart, *, is_origin: bool) -> list[OrderPart]:
        """Find the registrations that transfers split off from `source`.

        Transfers that did not record who made them are found only
        if the original buyer made them directly from their own registration (`is_origin`).
        """
        parts = []
        for registration_id in transferred_registration_ids(source.registration):
            received = await self._queries.registration(registration_id)
            if received is None:
                continue
            buyers = () if received.account is UNSET else received.account.buyers
            if any(buyer.order == source.order for buyer in buyers):
                parts.append(OrderPart(source.event, received, source.order))
            elif is_origin and is_first_buyer(source.registration, source.order):
                # `previous_order` supplies an order id for the buyer whom the transfer did not record.
                parts.append(OrderPart(source.event, received, previous_order(received)))
        return parts

    async def _rebooked_from(self, source: OrderPart) -> list[OrderPart]:
        """Find the registration that replaced `source` in a rebooking, if the buyer's money is involved."""
        account = source.registration.account
        order = source.order
        # A registration without an `account` does not name its replacement.
        if account is UNSET:
            organizer = source.event.organizer
            rebooked = await self._booked_occurrences.current_registration(organizer, source.registration.id)
            order = order if rebooked is None else previous_order(rebooked)
        else:
            rebooked = await self._queries.registration(account.rebooked.to) if account.rebooked else None
        if rebooked is None or rebooked.id == source.registration.id:
            return []
        if account and not (_involves(account.rebooked, order) or _involves(rebooked.account or None, order)):
            return []
        return [OrderPart((await self._event_cache.find(rebooked.event)).event, rebooked, order)]


def _involves(money: Account | Handover | None, order: str) -> bool:
    """Whether one of the charges or payments belongs to the order."""
    return money is not None and (
        any(charge.order == order for charge in money.charges)
        or any(payment.payer == order for payment in money.payments)
    )


def current_events(parts: Sequence[OrderPart]) -> list[Event]:
    """Return the distinct events that the tickets are now for, following only the rebookings within
    `parts`.
    """
    visible_ids = {part.registration.id for part in parts}
    events = {}
    for part in parts:
        account = part.registration.account
        is_replaced = account and account.rebooked and account.rebooked.to in visible_ids
        if not is_replaced:
            events[part.event.id] = part.event
    return list(events.values())


def _date_label(spec: EventSpec, fmt: Formatter) -> str:
    """Omit the time of day if tickets have their own times, which their labels name."""
    if spec.has_own_schedules:
        return fmt.days(spec.starts_ms(), spec.ends_ms(), spec.time_zone, weekday=True)
    return fmt.when(spec.starts_ms(), spec.time_zone)


def transferred_view(
    access: RegistrationAccess, parts: Sequence[OrderPart], fmt: Formatter
) -> PaymentView | None:
    """Build the payment section for transferred tickets, with the reference from the previous holder's
    invoice.
    """
    if not parts:
        return None
    spec = access.cached_event.event.spec
    orders = {part.order for part in parts}
    statement = orders_statement(orders, [(part.event, part.registration) for part in parts])
    if all(part.registration.id != access.registration.id for part in parts):
        # A dispute is recorded on the registration that was paid, which keeps only a part of the payment.
        kept = orders_statement({access.order}, [(access.cached_event.event, access.registration)])
        statement.withdrawn_minor += max(0, kept.withdrawn_minor - kept.own_minor)
    cancelled_parts = [part for part in parts if part.event.status is EventStatus.CANCELLED]
    cancelled = orders_statement(orders, [(part.event, part.registration) for part in cancelled_parts])
    donated_minor = sum(
        funds.amount_minor
        for part in cancelled_parts
        for funds in donated_funds(part.registration)
        if funds.order == part.order
    )
    awaits_decision = cancelled.total_minor > cancelled.fee_minor + donated_minor
    view = payment_view(statement, spec.time_zone, fmt, awaits_decision=awaits_decision)
    if view is None:
        return None
    events = [event for event in current_events(parts) if not event.spec.sells_passes]
    dates = tuple(_date_label(event.spec, fmt) for event in events)
    view = view._replace(dates=dates)
    order = access.registration
    if access.order == order_of(order) and not order.former_holders:
        given = [ticket for ticket in order.tickets(with_ended=True) if ticket.passed_on]
        view = view._replace(given_tickets=numbered_tickets_label(spec, order.places_and_kinds(given), fmt))
    if not view.due:
        return view
    deadline_ms = shared_deadline_ms(part.registration for part in parts)
    transfer = bank_transfer_view(spec, access.registration, access.order, statement, deadline_ms, fmt)
    return view._replace(transfer=transfer)
