"""What the caller of a box office operation may sell and refund."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from veltrix.domain.events.event import EventSpec
from veltrix.domain.orders.registration import Registration, Ticket
from veltrix.domain.outcomes import Refusal
from veltrix.domain.slots.timetable import find_slot
from veltrix.features.door.sale_schemas import DoorAddOnIn, DoorTicketIn
from veltrix.foundation.web.problems import Problem


@dataclass(frozen=True, slots=True)
class DoorRights:
    """The box office permissions granted by a helper's link. Team members and API keys are unrestricted."""

    lists: Sequence[str] = ()
    """Keys of the check-in lists whose tickets the caller may handle. Empty means all tickets."""
    may_sell: bool = True
    may_refund: bool = True

    def require_sale(self, spec: EventSpec, tickets: Iterable[DoorTicketIn]) -> None:
        if not self.may_sell:
            raise Problem("forbidden", params={"scope": "may_sell"})
        if not all(self.admits(spec, [ticket, *ticket.addons]) for ticket in tickets):
            raise Problem(Refusal.NOT_ON_LIST.value)

    def covers_sold_tickets(
        self, spec: EventSpec, registration: Registration, tickets: Iterable[Ticket]
    ) -> bool:
        """Return whether the caller's check-in lists cover all these tickets of an existing registration."""
        return all(self.admits(spec, registration.with_addons(ticket.number)) for ticket in tickets)

    def admits(self, spec: EventSpec, items: Sequence[Ticket | DoorTicketIn | DoorAddOnIn]) -> bool:
        """Return whether one of the link's check-in lists covers `items`, a ticket followed by its add-ons.

        A list key may name a day, a row of time slots or a custom list. Cancelled tickets and days are
        covered too, because their buyers come for refunds.
        """
        type_keys = [ticket.ticket_type for ticket in items]
        booked_rows = [slot.row for ticket in items if (slot := find_slot(spec, ticket.slot))]
        booked_days = {row.day for row in booked_rows}
        has_entry_time = bool(items[0].slot)

        def list_covers_ticket(list_key: str) -> bool:
            # A ticket with an entry time counts only on the days of its slots.
            if spec.day(list_key):
                return list_key in booked_days or (
                    not has_entry_time and spec.day_admits(list_key, type_keys)
                )
            # Several rows of slots can share a ticket type, so the list of a row goes by the booked slots.
            if booked_rows and any(row.key == list_key for row in spec.slot_rows):
                return any(row.key == list_key for row in booked_rows)
            check_in_list = spec.check_in_list(list_key)
            return check_in_list is not None and check_in_list.admits(type_keys)

        return not self.lists or any(map(list_covers_ticket, self.lists))
