"""Defines the figures that organizers see: sales, tickets, people and places.

Every page, mail, export and command that shows one of these figures adds up the results of this module. The
money figures satisfy this equation, in which the last three terms on the left are usually zero:

    sales - due + to refund + prepaid - disputed - external = received

For example, Ada has paid €80 for two tickets and returned one for a fee of €5, and Ben will pay €40 at the
door. Sales are €85, €40 are due, €35 are to refund, and €80 were received.

The books (VAT), the box office and the payment provider have views of their own. Amounts are in minor units.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping
from typing import Final, NamedTuple

from msgspec import UNSET, Struct
from msgspec.structs import astuple

from veltrix.domain.accounts.account import Account, Pot
from veltrix.domain.events.event import Event, EventSpec, EventStatus, TicketType
from veltrix.domain.history.accounts import account_of
from veltrix.domain.orders.registration import SEATED, Registration, RegistrationStatus, Ticket
from veltrix.domain.slots.timetable import Slot, event_slots
from veltrix.domain.waitlist_promotion import counted_pools

NO_TICKET_TYPE: Final = ""
"""The key of money that belongs to no ticket type, such as an overpayment."""
_CHARGED_POTS: Final = (Pot.PRICE, Pot.FEE)


class Figures(Struct):
    """The figures of any number of orders in one currency. No field is negative."""

    tickets: int = 0
    """The tickets sold. A group ticket counts once, and so does a pass, whose visits are no tickets."""
    extras: int = 0
    """The add-ons and donations sold."""
    people: int = 0
    """Who is admitted: each member of a group and each visit with a pass, but no donor."""
    checked_in: int = 0
    """The people who were checked in."""
    sales_minor: int = 0
    """The prices of confirmed tickets, add-ons and donations, and cancellation fees, with VAT."""
    due_minor: int = 0
    """The part of the sales that is not paid yet."""
    to_refund_minor: int = 0
    """Money that belongs to a buyer, whether or not its refund is decided."""
    reserved_minor: int = 0
    """The prices of reservations, which become sales when they are confirmed."""
    prepaid_minor: int = 0
    """What was paid towards reservations."""
    external_minor: int = 0
    """The sales of orders without payment terms, whose money Veltrix does not track."""
    withdrawn_minor: int = 0
    """What banks have taken back in chargebacks, including open disputes."""
    charged_back_minor: int = 0
    """What orders have lost to chargebacks. The other figures no longer include this money."""
    reserved_tickets: int = 0
    reserved_extras: int = 0

    def __add__(self, other: Figures) -> Figures:
        return total_of([self, other])

    def __mul__(self, times: int) -> Figures:
        return Figures(*(value * times for value in astuple(self)))

    @property
    def disputed_minor(self) -> int:
        """What banks have taken back, but still counts as paid."""
        return self.withdrawn_minor - self.charged_back_minor

    @property
    def received_minor(self) -> int:
        """Payments, less refunds and chargebacks."""
        paid_sales_minor = self.sales_minor - self.due_minor - self.external_minor
        return paid_sales_minor + self.to_refund_minor + self.prepaid_minor - self.disputed_minor


def total_of(parts: Iterable[Figures]) -> Figures:
    return Figures(*map(sum, zip(*map(astuple, parts), strict=True)))


def figures_by_type(event: Event, registration: Registration) -> dict[str, Figures]:
    """Return a registration's figures by the key of the ticket type."""
    type_keys = {item.number: item.ticket_type for item in registration.items}
    by_type: dict[str, Figures] = {}
    for number, figures in figures_by_item(event, registration).items():
        key = type_keys.get(number, NO_TICKET_TYPE)
        by_type[key] = by_type[key] + figures if key in by_type else figures
    return by_type


def figures_by_item(event: Event, registration: Registration) -> dict[int, Figures]:
    """Return a registration's figures by the number of the item. Money for no item has the number 0.

    Money paid with a provider's test key never counts. An order placed in test mode does, so that its event
    can be tried out: whoever adds up several events skips those with `is_test_mode`.
    """
    if registration.status is RegistrationStatus.DELETED:
        return {}
    by_item: defaultdict[int, Figures] = defaultdict(Figures)
    admits_people = not event.spec.sells_passes
    for item in _valid_items(event, registration):
        figures = by_item[item.number]
        is_ticket = item.admits and not item.part_of and not registration.visit
        if _is_reserved(registration, item):
            figures.reserved_tickets = int(is_ticket)
            figures.reserved_extras = int(not item.admits)
        elif item.admits:
            figures.tickets = int(is_ticket)
            figures.people = int(admits_people)
            figures.checked_in = int(item.checked_in_ms is not None)
        else:
            figures.extras = 1
    if registration.payment is not UNSET or registration.has_price():
        account = account_of(event.spec, registration).without_test_payments()
        _add_money(by_item, event, registration, account)
        if event.status is EventStatus.CANCELLED:  # an unpaid donation is no longer due
            for donation in registration.donations():
                if donation.number in by_item and not by_item[donation.number].sales_minor:
                    by_item[donation.number].extras = 0
    return dict(by_item)


def _valid_items(event: Event, registration: Registration) -> list[Ticket]:
    """Return the items that are sold or reserved. Of a cancelled event, donations and used tickets stay."""
    if registration.status not in SEATED:
        return []
    items = [item for item in registration.items if item.has_place or item.is_left_donation]
    if event.status is not EventStatus.CANCELLED:
        return items
    used_parties = {item.party for item in items if item.checked_in_ms is not None}
    return [
        item
        for item in items
        if not _is_reserved(registration, item)
        and (item.party in used_parties or (item.donation and item.kept_minor != 0))
    ]


def _is_reserved(registration: Registration, item: Ticket) -> bool:
    """Whether an item has its place only until a deadline."""
    return registration.status is RegistrationStatus.HELD or item.held_until_ms is not None


def _add_money(
    by_item: defaultdict[int, Figures], event: Event, registration: Registration, account: Account
) -> None:
    items = {item.number: item for item in registration.items}
    # The charged and the paid amount, by ticket number and pot.
    charged: defaultdict[tuple[int, Pot], int] = defaultdict(int)
    paid: defaultdict[tuple[int, Pot], int] = defaultdict(int)
    for charge in account.charges:
        if charge.pot in _CHARGED_POTS:
            charged[charge.ticket_number, charge.pot] += charge.amount_minor
    for funds in account.funds:
        if funds.pot in _CHARGED_POTS:
            paid[funds.ticket_number, funds.pot] += funds.amount_minor
        else:
            by_item[0].to_refund_minor += funds.amount_minor
    for dispute in account.disputes:
        by_item[0].withdrawn_minor += dispute.withdrawn_minor
        by_item[0].charged_back_minor += dispute.offset_minor
    for (number, pot), charged_minor in charged.items():
        item, paid_minor = items[number], paid[number, pot]
        figures = by_item[number]
        if event.status is EventStatus.CANCELLED:
            # Nothing is due any more, and a ticket's price is the buyer's until the organizer decides.
            if pot is Pot.PRICE and not item.donation:
                figures.to_refund_minor += paid_minor
            else:
                figures.sales_minor += paid_minor
        elif pot is Pot.PRICE and _is_reserved(registration, item):
            figures.reserved_minor += charged_minor
            figures.prepaid_minor += paid_minor
        else:
            figures.sales_minor += charged_minor
            if registration.payment is UNSET:
                figures.external_minor += charged_minor
            else:
                figures.due_minor += charged_minor - paid_minor


class Places(NamedTuple):
    """An event's places for people. Reservations take places, and a cancelled slot has none."""

    capacity: int
    taken: int
    left: int
    private_slots: Places | None = None
    """The same numbers in slots, if every ticket needs a private slot."""

    @property
    def bookable(self) -> int:
        """The number that buyers see: the private slots that are left, or else the places."""
        return min(self.left, self.private_slots.left) if self.private_slots else self.left


def places_of(spec: EventSpec, taken_by_pool: Mapping[str, int]) -> Places:
    """Count an event's places from what is taken in its pools and slots, without add-ons."""
    return _places_for(spec, taken_by_pool, spec.ticket_types)


def room_and_online_places(
    spec: EventSpec, taken_by_pool: Mapping[str, int], online_keys: Collection[str]
) -> tuple[Places, Places]:
    """Count a hybrid event's places apart. `online_keys` are the ticket types that are not for the room."""
    in_room = (ticket_type for ticket_type in spec.ticket_types if ticket_type.key not in online_keys)
    online = (ticket_type for ticket_type in spec.ticket_types if ticket_type.key in online_keys)
    return _places_for(spec, taken_by_pool, in_room), _places_for(spec, taken_by_pool, online)


def _places_for(spec: EventSpec, taken_by_pool: Mapping[str, int], offered: Iterable[TicketType]) -> Places:
    """Count the places of some ticket types.

    A pool that only caps a subset of another pool's places, such as student tickets, is not counted again.
    """
    ticket_types = [ticket_type for ticket_type in offered if ticket_type.is_for_people]
    pool_keys = set(counted_pools([ticket_type.pools for ticket_type in ticket_types]))
    capacity = taken = left = 0
    for pool in spec.pools:
        if pool.key in pool_keys:
            pool_taken = taken_by_pool.get(pool.key, 0)
            capacity += pool.capacity
            taken += pool_taken
            left += max(0, pool.capacity - pool_taken)
    slots = entry_slots(spec, ticket_types)
    if not slots:
        return Places(capacity, taken, left)
    left_by_slot = [slot.free(taken_by_pool.get(slot.key, 0)) for slot in slots]
    private_slots = None
    if all(slot.row.exclusive for slot in slots):
        open_count = sum(not slot.is_closed for slot in slots)
        left_count = sum(slot_left > 0 for slot_left in left_by_slot)
        private_slots = Places(open_count, open_count - left_count, left_count)
    slot_capacity = sum(slot.capacity for slot in slots)
    return Places(min(capacity, slot_capacity), taken, min(left, sum(left_by_slot)), private_slots)


def entry_slots(spec: EventSpec, ticket_types: Iterable[TicketType]) -> list[Slot]:
    """Return the time slots of these ticket types, or none if one of the types needs no slot."""
    keys = {ticket_type.key for ticket_type in ticket_types}
    if keys.difference(*(row.ticket_types for row in spec.slot_rows)):
        return []
    return [slot for slot in event_slots(spec) if keys.intersection(slot.ticket_types)]
