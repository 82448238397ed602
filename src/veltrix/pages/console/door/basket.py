"""The basket of the box office page, where a cashier sells tickets at the door.

The server keeps no basket between requests: each submission of the form is parsed into a new `Basket`. If the
cashier enters two adults (`n.adult=2`), the page comes back with the total and, for reserved seating, two
suggested seats. The next submission either changes the selection or sells it, using `Basket.order`.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from itertools import cycle, islice
from typing import NamedTuple

from msgspec import UNSET
from msgspec.structs import replace

from veltrix.domain import limits
from veltrix.domain.events.event import EventSpec, TicketType
from veltrix.domain.money.pricing import TicketChoice, is_past_step, price_steps, prorated, quote
from veltrix.domain.orders.groups import group_start_indexes
from veltrix.domain.policies import SalesChannel, is_offered, slot_offered_until_ms
from veltrix.domain.seats.occupancy import Occupancy
from veltrix.domain.slots.timetable import Slot, event_slots, find_slot
from veltrix.features.door.rights import DoorRights
from veltrix.features.door.sale_schemas import DoorAddOnIn, DoorTicketIn
from veltrix.formats.formatting.number_parsing import whole_number
from veltrix.foundation.schemas.group_tickets import with_whole_groups
from veltrix.pages.kit.seat_maps import MapTicket
from veltrix.ports.queries import EventView


class Offer(NamedTuple):
    """A ticket type on sale."""

    ticket_type: TicketType
    free: int
    """How many tickets are available, including those at later prices."""
    slots: list[Slot]
    """The time slots that can still be booked, if the ticket type has any."""


class TimeField(NamedTuple):
    """The choice of a time for all offered ticket types that have the same slots."""

    name: str
    offers: list[Offer]
    chosen: Slot
    """The slot to select: the cashier's choice or, if that is no longer on offer, the next one."""
    is_replaced: bool

    def titles(self, language: str) -> list[str]:
        return [offer.ticket_type.title.best(language) for offer in self.offers]


class Basket:
    """The ticket types on sale (`offers`), the selected tickets (`tickets`) and their price (`quote`)."""

    def __init__(
        self, view: EventView, fields: Mapping[str, str], rights: DoorRights, list_key: str, now_ms: int
    ) -> None:
        """Parse the form's `fields`.

        A check-in list defines which tickets an entrance admits. `rights` has the lists that the cashier's
        device may use, and `list_key` is the list that the cashier has selected, or empty.
        """
        spec = view.event.spec
        free_by_pool = {pool.key: pool.free for pool in view.pools}
        self._fields, self._spec = fields, spec
        self.offers: list[Offer] = []
        for ticket_type in spec.ticket_types:
            if ticket_type.hidden:
                continue
            # Keep a selected ticket type that is no longer on sale, so that the whole order is refused
            # instead of being sold in part.
            if not _is_sold_now(spec, ticket_type, now_ms, free_by_pool) and not self._count(ticket_type):
                continue
            steps = price_steps(spec, ticket_type.key)
            slots = event_slots(spec, ticket_type.key)
            # Each price step, such as early bird or regular, is limited by its fullest capacity pool. The
            # step with the most room determines how many tickets can be sold.
            available = max(
                min((free_by_pool.get(pool, 0) for pool in step.pools), default=limits.CAPACITY_MAX)
                for step in steps
            )
            upcoming_slots = [
                slot
                for slot in slots
                if now_ms < slot_offered_until_ms(slot, SalesChannel.BOX_OFFICE) and view.free_in(slot)
            ]
            if slots:
                available = min(available, sum(map(view.free_in, upcoming_slots)))
            self.offers.append(
                Offer(
                    ticket_type=prorated(spec, ticket_type, now_ms),
                    free=max(0, available) // ticket_type.item_count,
                    slots=upcoming_slots,
                )
            )
        # A device sells only tickets that it may also check in.
        self.offers = _admitted_offers(spec, self.offers, rights)
        # Narrow the offers to the selected check-in list, unless that would leave only add-ons.
        offers_of_list = _admitted_offers(spec, self.offers, DoorRights([list_key] if list_key else []))
        self.is_filtered = offers_of_list != self.offers and any(
            offer.ticket_type.addon_to is None for offer in offers_of_list
        )
        if self.is_filtered:
            self.offers = offers_of_list
        self.tickets = self._selected_tickets()
        choices = [
            TicketChoice(ticket.ticket_type, tuple(addon.ticket_type for addon in ticket.addons))
            for ticket in self.tickets
        ]
        self.quote = quote(spec, choices, now_ms, free_by_pool)

    @property
    def selection(self) -> str:
        """The selected quantities as text, such as "adult=2 child=0"."""
        return " ".join(f"{ticket_type.key}={self._count(ticket_type)}" for ticket_type, _, _ in self.offers)

    @property
    def was_quoted(self) -> bool:
        """Whether the selection is still the one for which the page last showed a total and seats."""
        return self._fields.get("quoted") == self.selection

    def time_fields(self) -> dict[str, TimeField]:
        """Return the fields for times, each by the key of the last ticket type that uses it."""
        offers_by_field: dict[str, list[Offer]] = {}
        for offer in self.offers:
            if offer.slots:
                offers_by_field.setdefault(self._time_field_name(offer.ticket_type), []).append(offer)
        time_fields = {}
        for name, offers in offers_by_field.items():
            slots = offers[0].slots
            wanted = find_slot(self._spec, self._fields.get(name) or UNSET) or slots[0]
            later = (slot for slot in slots if slot.planned_start_ms >= wanted.planned_start_ms)
            chosen = wanted if wanted in slots else next(later, slots[0])
            time_fields[offers[-1].ticket_type.key] = TimeField(
                name, offers, chosen, chosen.key != wanted.key
            )
        return time_fields

    def suggest_seats(self, occupancy: Occupancy) -> None:
        """Set each ticket's reserved seat to the one that automatic assignment would give it now."""
        hall = occupancy.hall
        # The (ticket index, price area) of each ticket that needs a reserved seat.
        seated_tickets = [
            (line.ticket, area) for line in self.quote.lines if (area := hall.pool_of(line.ticket_type))
        ]
        areas = [area for _, area in seated_tickets]
        if not areas or any(occupancy.free_in(area) < count for area, count in Counter(areas).items()):
            return
        requested = self.order()
        requested_seats = [requested[index].seat for index, _ in seated_tickets]
        # For each seat, the index of the first seat of its group ticket.
        group_starts = group_start_indexes(
            self._spec, (requested[index].ticket_type for index, _ in seated_tickets)
        )
        seats = occupancy.choose(areas, requested_seats, group_ids=group_starts)
        for (index, _), seat in zip(seated_tickets, seats, strict=True):
            self.tickets[index].seat = seat

    def order(self) -> list[DoorTicketIn]:
        """Return the tickets to sell, each with its seat.

        A seat that the cashier picked on the map (`wish.N`) comes first. Otherwise the seat that the page
        suggested (`spots.N`) is kept while the selection is unchanged, so a resubmitted form is the same
        order.
        """
        quoted_fields = self._fields if self.was_quoted else {}
        return [
            replace(ticket, seat=self._fields.get(f"wish.{index}") or quoted_fields.get(f"spots.{index}"))
            for index, ticket in enumerate(self.tickets)
        ]

    def map_tickets(self, language: str) -> list[MapTicket]:
        """Return the tickets that have a reserved seat, for the seat map."""
        titles = {ticket_type.key: ticket_type.title.best(language) for ticket_type, _, _ in self.offers}
        return [
            MapTicket(f"wish.{index}", titles[ticket.ticket_type], ticket.seat)
            for index, ticket in enumerate(self.tickets)
            if ticket.seat
        ]

    def _time_field_name(self, ticket_type: TicketType) -> str:
        """Name the field after the first ticket type with the same rows of slots, on sale or not."""

        def rows_of(other: TicketType) -> list[str]:
            return [row.key for row in self._spec.slot_rows if other.key in row.ticket_types]

        rows = rows_of(ticket_type)
        return "slot." + next(other.key for other in self._spec.ticket_types if rows_of(other) == rows)

    def _count(self, ticket_type: TicketType) -> int:
        count = whole_number(self._fields.get(f"n.{ticket_type.key}", ""))
        # Cap the quantity just above the limit, so that an excessive order is refused instead of reduced.
        return min(count or 0, limits.TICKETS_PER_REGISTRATION_MAX + 1)

    def _selected_tickets(self) -> list[DoorTicketIn]:
        """Build the selected tickets, and then attach the add-ons to them.

        The API validates the result later.

        The form has only quantities, so add-ons are dealt out in turn: with two tickets and three drinks, the
        first ticket gets two drinks and the second gets one.
        """
        tickets: list[DoorTicketIn] = []
        addons_last = sorted(self.offers, key=lambda offer: offer.ticket_type.addon_to is not None)
        for ticket_type, _, _ in addons_last:
            count = self._count(ticket_type)
            slot = self._fields.get(self._time_field_name(ticket_type)) or None
            if ticket_type.addon_to is None:
                tickets += with_whole_groups(
                    self._spec, [DoorTicketIn(ticket_type.key, slot) for _ in range(count)]
                )
                continue
            admission_tickets = [
                ticket for ticket in tickets if not self._spec.is_donation(ticket.ticket_type)
            ]
            eligible = [ticket for ticket in admission_tickets if ticket.ticket_type in ticket_type.addon_to]
            fewest_addons_first = sorted(eligible or admission_tickets, key=lambda ticket: len(ticket.addons))
            for ticket in islice(cycle(fewest_addons_first), count):
                ticket.addons.append(DoorAddOnIn(ticket_type.key, slot))
        return tickets


def _is_sold_now(spec: EventSpec, ticket_type: TicketType, now_ms: int, free: Mapping[str, int]) -> bool:
    """Whether the box office sells this ticket type now. `free` is the remaining capacity by pool key."""
    return is_offered(spec, ticket_type, now_ms, SalesChannel.BOX_OFFICE) and not is_past_step(
        spec, ticket_type, now_ms, free
    )


def _admitted_offers(spec: EventSpec, offers: list[Offer], rights: DoorRights) -> list[Offer]:
    """Filter the offers and their time slots to what the check-in lists in `rights` admit.

    A ticket also qualifies if it is admitted together with an add-on. Add-ons are always kept.
    """

    def admits(ticket_type: TicketType, slot: str | None) -> bool:
        ticket = DoorTicketIn(ticket_type.key, slot)
        addons = (
            DoorAddOnIn(offer.ticket_type.key, key)
            for offer in offers
            if offer.ticket_type.adds_to(ticket_type.key)
            for key in (None, *(addon_slot.key for addon_slot in offer.slots))
        )
        return (
            ticket_type.addon_to is not None
            or rights.admits(spec, [ticket])
            or any(rights.admits(spec, [ticket, addon]) for addon in addons)
        )

    admitted = []
    for offer in offers:
        slots = [slot for slot in offer.slots if admits(offer.ticket_type, slot.key)]
        if slots or (not offer.slots and admits(offer.ticket_type, None)):
            admitted.append(offer._replace(slots=slots))
    return admitted
