"""Defines which sales restrictions apply to each sales channel, and until when a channel offers a ticket.

The public checkout obeys every `Policy`; `OVERRIDES` lists the exemptions of the other channels. No channel
can override a cancelled day or time slot, a full capacity pool or a taken seat.
"""

from __future__ import annotations

from enum import StrEnum, auto
from typing import Final

from veltrix.domain.events.event import EventSpec, TicketType
from veltrix.domain.events.programme import split_ticket_kind_key
from veltrix.domain.events.times import is_reached, known_or
from veltrix.domain.slots.schedule import ticket_type_days
from veltrix.domain.slots.timetable import Slot, find_slot

CANCELLED_MS: Final = 0
"""The "offered until" time of a ticket whose days or slot are cancelled; it is always in the past."""
UNLIMITED_MS: Final = 2**63
"""The "offered until" time of a ticket that is available until the event ends."""


class SalesChannel(StrEnum):
    """The way in which a ticket or add-on is sold or given a seat."""

    CHECKOUT = auto()
    """A buyer orders, or changes an order."""
    BOX_OFFICE = auto()
    ORGANIZER = auto()
    """The console, an API key or an import."""
    WAITLIST = auto()
    """An order has waited for a free seat, or for a draw."""
    RESERVATION = auto()
    """An application is approved, or an expired order is paid."""
    PASS = auto()
    """The holder of a pass books a visit."""
    REBOOKING = auto()
    """An order is moved from another date of its series, after the rebooking policy was checked."""


class Policy(StrEnum):
    """A condition of the checkout that another channel may override."""

    OPEN_SALE = auto()
    """The organizer has not stopped the sale."""
    TICKET_LIMITS = auto()
    """The maximum number of tickets per order and per person applies."""
    EVENT_WINDOW = auto()
    """The event's sales period is running."""
    TICKET_TYPE_WINDOW = auto()
    """The ticket type's sales period is running."""
    WITHDRAWAL = auto()
    """The organizer has not taken the ticket type off sale."""
    ACCESS_CODE = auto()
    INVITATION = auto()
    MEMBERSHIP = auto()
    """The buyer has proven the membership that the ticket type requires."""
    SELECTION = auto()
    """Buyers must apply for approval or enter the draw, if the event requires it."""
    LIST_PRICE = auto()
    """The list price applies: no custom price, payment arrangement or amount below the minimum."""
    TRANSFER_CALENDAR = auto()
    """A bank transfer must be able to arrive in time."""
    SMALLEST_GROUP = auto()
    """The order has the minimum number of people for its time slot."""
    BEGUN_SLOT = auto()
    """The ticket's time slot has not begun."""
    PAST_PERIOD = auto()
    """The ticket's last day or its slot is not over."""
    LATE_JOINER_PRICE = auto()
    """The price is prorated to the days that remain when the ticket gets its seat."""


_CONDITIONS_OF_SALE: Final = frozenset(
    {
        Policy.EVENT_WINDOW,
        Policy.TICKET_TYPE_WINDOW,
        Policy.WITHDRAWAL,
        Policy.ACCESS_CODE,
        Policy.INVITATION,
        Policy.MEMBERSHIP,
        Policy.SELECTION,
        Policy.LIST_PRICE,
        Policy.TRANSFER_CALENDAR,
        Policy.SMALLEST_GROUP,
    }
)
"""Staff are exempt from these policies, and a stored order met them when it was placed."""

OVERRIDES: Final[dict[SalesChannel, frozenset[Policy]]] = {
    SalesChannel.CHECKOUT: frozenset(),
    SalesChannel.BOX_OFFICE: (_CONDITIONS_OF_SALE - {Policy.WITHDRAWAL}) | {Policy.BEGUN_SLOT},
    SalesChannel.ORGANIZER: _CONDITIONS_OF_SALE | {Policy.BEGUN_SLOT, Policy.PAST_PERIOD},
    SalesChannel.WAITLIST: _CONDITIONS_OF_SALE,
    SalesChannel.RESERVATION: _CONDITIONS_OF_SALE | {Policy.BEGUN_SLOT, Policy.LATE_JOINER_PRICE},
    SalesChannel.PASS: frozenset(
        {
            Policy.TICKET_TYPE_WINDOW,
            Policy.WITHDRAWAL,
            Policy.ACCESS_CODE,
            Policy.MEMBERSHIP,
            Policy.SMALLEST_GROUP,
        }
    ),
    SalesChannel.REBOOKING: _CONDITIONS_OF_SALE | {Policy.OPEN_SALE, Policy.TICKET_LIMITS},
}


def is_offered(spec: EventSpec, ticket_type: TicketType, now_ms: int, channel: SalesChannel) -> bool:
    """Whether the channel sells the ticket type now, apart from codes, slots and free seats."""
    return is_in_window(ticket_type, now_ms, channel) and now_ms < offered_until_ms(
        spec, ticket_type.key, channel
    )


def is_in_window(ticket_type: TicketType, now_ms: int, channel: SalesChannel) -> bool:
    window = ticket_type.window
    policy = Policy.WITHDRAWAL if ticket_type.withdrawn else Policy.TICKET_TYPE_WINDOW
    return window is None or window.contains(now_ms) or policy in OVERRIDES[channel]


def offered_until_ms(spec: EventSpec, kind: str, channel: SalesChannel, *, all_day: bool = False) -> int:
    """Return until when a ticket is offered, given its time slot or days.

    `kind` is a ticket type key, optionally combined with a slot key (`Ticket.kind`). With `all_day`, a slot
    counts as its whole day.
    """
    ticket_type_key, slot_key = split_ticket_kind_key(kind)
    slot = find_slot(spec, slot_key)
    if slot and (slot.is_closed or not all_day):
        return slot_offered_until_ms(slot, channel)
    slot_day = spec.day(slot.row.day) if slot else None
    days = [slot_day] if slot_day else ticket_type_days(spec, spec.ticket_type(ticket_type_key))
    # None means that days do not apply to the type. An empty list means that it is valid only for a separate
    # check-in list, and every channel but the checkout may still issue such a ticket.
    if days is None or (not days and channel is not SalesChannel.CHECKOUT):
        return UNLIMITED_MS
    ends_ms = [known_or(spec.ends_ms(day), UNLIMITED_MS) for day in days if not day.cancelled]
    if not ends_ms:
        return CANCELLED_MS
    # A ticket whose last day lasts until the event's end needs no limit of its own.
    if Policy.PAST_PERIOD in OVERRIDES[channel] or is_reached(spec.ends_ms(), max(ends_ms)):
        return UNLIMITED_MS
    return max(ends_ms)


def slot_offered_until_ms(slot: Slot, channel: SalesChannel) -> int:
    if slot.is_closed:
        return CANCELLED_MS
    if Policy.BEGUN_SLOT not in OVERRIDES[channel]:
        return known_or(slot.starts_ms, UNLIMITED_MS)
    return UNLIMITED_MS if Policy.PAST_PERIOD in OVERRIDES[channel] else known_or(slot.ends_ms, UNLIMITED_MS)
