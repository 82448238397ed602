"""Parses the box office form into the tickets on offer, the selection and its price.

Each ticket type has the fields `n.KEY` (quantity) and `slot.KEY` (time slot). `wish.N` is the seat chosen for
ticket N, and `spots.N` the suggested one. `quoted` is the selection for which the page last showed a total.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from itertools import cycle, islice
from typing import NamedTuple

from msgspec.structs import replace

from veltrix.domain import limits
from veltrix.domain.events.event import EventSpec, TicketType
from veltrix.domain.money.pricing import TicketChoice, is_past_step, price_steps, prorated, quote
from veltrix.domain.orders.groups import group_start_indexes
from veltrix.domain.policies import SalesChannel, is_offered, slot_offered_until_ms
from veltrix.domain.seats.occupancy import Occupancy
from veltrix.domain.slots.timetable import Slot, event_slots
from veltrix.door.rights import DoorRights
from veltrix.door.sale_schemas import DoorAddOnIn, DoorSeatIn
from veltrix.formatting.number_parsing import whole_number
from veltrix.kit.seat_maps import MapTicket
from veltrix.ports.queries import EventView
from veltrix.schemas.group_tickets import with_whole_groups


class Offer(NamedTuple):
    """A ticket type on sale. `free` is the quantity available, including later price steps."""

    category: TicketType
    free: int
    slots: list[Slot]


class Basket:
    """The state of the box office form.

    `offers` are the ticket types on sale, `seats` the selected tickets, and `quote` their price. On a ticket,
    `category` is the key of the ticket type, and `spot` is the reserved seat.
    """

    def __init__(
        self, view: EventView, fields: Mapping[str, str], rights: DoorRights, list_key: str, now_ms: int
    ) -> None:
        """Parse the form's `fields`. `list_key` is the check-in list selected on the device, or empty."""
        spec = view.event.spec
        free = {pool.key: pool.free for pool in view.pools}
        self._fields, self._spec = fields, spec
        self.offers: list[Offer] = []
        for ticket_type in spec.categories:
            # Keep a selected ticket type that is no longer on sale, so that the whole order is refused
            # instead of being sold in part.
            if ticket_type.hidden or not (
                is_sold_now(spec, ticket_type, now_ms, free) or self._count(ticket_type)
            ):
                continue
            steps = price_steps(spec, ticket_type.key)
            slots = event_slots(spec, ticket_type.key)
            # Each price step, such as early bird or regular, is limited by its fullest capacity pool. The
            # step with the most room determines how many tickets can be sold.
            available = max(
                min((free.get(pool, 0) for pool in step.pools), default=limits.CAPACITY_MAX) for step in steps
            )
            upcoming_slots = [
                slot
                for slot in slots
                if now_ms < slot_offered_until_ms(slot, SalesChannel.BOX_OFFICE) and view.free_in(slot)
            ]
            available = min(available, sum(map(view.free_in, upcoming_slots))) if slots else available
            self.offers.append(
                Offer(
                    prorated(spec, ticket_type, now_ms),
                    max(0, available) // ticket_type.seat_count,
                    upcoming_slots,
                )
            )
        # A device sells only tickets that it may also check in.
        self.offers = _admitted_offers(spec, self.offers, rights)
        # Narrow the offers to the selected check-in list, unless that would leave only add-ons.
        offers_of_list = _admitted_offers(spec, self.offers, DoorRights([list_key] if list_key else []))
        self.is_filtered = offers_of_list != self.offers and any(
            offer.category.addon_to is None for offer in offers_of_list
        )
        if self.is_filtered:
            self.offers = offers_of_list
        self.seats = self._selected_tickets()
        choices = [
            TicketChoice(ticket.category, tuple(addon.category for addon in ticket.addons))
            for ticket in self.seats
        ]
        self.quote = quote(spec, choices, now_ms, free)

    @property
    def selection(self) -> str:
        """The selected quantities as text, such as "adult=2 child=0"."""
        return " ".join(f"{ticket_type.key}={self._count(ticket_type)}" for ticket_type, _, _ in self.offers)

    @property
    def was_quoted(self) -> bool:
        return self._fields.get("quoted") == self.selection

    def suggest_seats(self, occupancy: Occupancy) -> None:
        """Fill in the seats that automatic seat assignment would give the tickets now."""
        hall = occupancy.hall
        # The (ticket index, price area) of each ticket that needs a reserved seat.
        seated_tickets = [
            (line.ticket, pool) for line in self.quote.lines if (pool := hall.pool_of(line.category))
        ]
        pools = [pool for _, pool in seated_tickets]
        if not pools or any(occupancy.free_in(pool) < count for pool, count in Counter(pools).items()):
            return
        requested = self.order()
        requested_seats = [requested[ticket].spot for ticket, _ in seated_tickets]
        # For each seat, the index of the first seat of its group ticket.
        group_starts = group_start_indexes(
            self._spec, (requested[ticket].category for ticket, _ in seated_tickets)
        )
        for (ticket, _), key in zip(
            seated_tickets, occupancy.choose(pools, requested_seats, group_ids=group_starts), strict=True
        ):
            self.seats[ticket].spot = key

    def order(self) -> list[DoorSeatIn]:
        """Return the tickets with their quoted seats, so that a resubmitted form yields the same order."""
        quoted_fields = self._fields if self.was_quoted else {}
        return [
            replace(ticket, spot=self._fields.get(f"wish.{index}") or quoted_fields.get(f"spots.{index}"))
            for index, ticket in enumerate(self.seats)
        ]

    def map_tickets(self, language: str) -> list[MapTicket]:
        titles = {ticket_type.key: ticket_type.title.best(language) for ticket_type, _, _ in self.offers}
        return [
            MapTicket(f"wish.{index}", titles[ticket.category], ticket.spot)
            for index, ticket in enumerate(self.seats)
            if ticket.spot
        ]

    def _count(self, ticket_type: TicketType) -> int:
        count = whole_number(self._fields.get(f"n.{ticket_type.key}", ""))
        # Cap the quantity just above the limit, so that an excessive order is refused instead of reduced.
        return min(count or 0, limits.SEATS_PER_REGISTRATION_MAX + 1)

    def _selected_tickets(self) -> list[DoorSeatIn]:
        """Build the selected tickets and distribute the add-ons among them.

        The API validates the result later.
        """
        tickets: list[DoorSeatIn] = []
        for ticket_type, _, _ in sorted(self.offers, key=lambda offer: offer.category.addon_to is not None):
            count = self._count(ticket_type)
            slot = self._fields.get(f"slot.{ticket_type.key}") or None
            if ticket_type.addon_to is None:
                tickets += with_whole_groups(
                    self._spec, [DoorSeatIn(ticket_type.key, slot) for _ in range(count)]
                )
                continue
            admission_tickets = [ticket for ticket in tickets if not self._spec.is_donation(ticket.category)]
            eligible = [
                ticket for ticket in admission_tickets if ticket.category in ticket_type.addon_to
            ] or admission_tickets
            for ticket in islice(cycle(sorted(eligible, key=lambda ticket: len(ticket.addons))), count):
                ticket.addons.append(DoorAddOnIn(ticket_type.key, slot))
        return tickets


def is_sold_now(spec: EventSpec, ticket_type: TicketType, now_ms: int, free: Mapping[str, int]) -> bool:
    return is_offered(spec, ticket_type, now_ms, SalesChannel.BOX_OFFICE) and not is_past_step(
        spec, ticket_type, now_ms, free
    )


def _admitted_offers(spec: EventSpec, offers: list[Offer], rights: DoorRights) -> list[Offer]:
    """Filter the offers and their time slots to what the check-in lists in `rights` admit.

    A ticket also qualifies if it is admitted together with an add-on. Add-ons are always kept.
    """

    def admits(ticket_type: TicketType, slot: str | None) -> bool:
        ticket = DoorSeatIn(ticket_type.key, slot)
        addons = (
            DoorAddOnIn(offer.category.key, key)
            for offer in offers
            if offer.category.adds_to(ticket_type.key)
            for key in (None, *(addon_slot.key for addon_slot in offer.slots))
        )
        return (
            ticket_type.addon_to is not None
            or rights.admits(spec, [ticket])
            or any(rights.admits(spec, [ticket, addon]) for addon in addons)
        )

    admitted = []
    for offer in offers:
        slots = [slot for slot in offer.slots if admits(offer.category, slot.key)]
        if slots or (not offer.slots and admits(offer.category, None)):
            admitted.append(offer._replace(slots=slots))
    return admitted
