"""Tracks when tickets lapse, which means that their days or their time slot are over or cancelled.

For example, somebody who still waits for a festival's Friday ticket on Saturday is removed from the waitlist.
The time depends on the sales channel, because organizers may still issue tickets for a past day.
"""

from __future__ import annotations

from collections.abc import Mapping
from heapq import heappop, heappush

from veltrix.domain.events.event import EventSpec
from veltrix.domain.orders.registration import SEATED, Registration, Ticket
from veltrix.domain.policies import UNLIMITED_MS, SalesChannel, offered_until_ms

_QueueEntry = tuple[int, int, str]
"""When the first waiting ticket of an order lapses, the order's arrival number, and its id."""


class Lapses:
    """The times at which tickets lapse, for one version of an event.

    The object is only a cache: each result follows from the event and its registrations.
    """

    def __init__(self, spec: EventSpec) -> None:
        self._spec = spec
        self.are_possible = spec.has_own_schedules
        """Whether any ticket can lapse, which requires day tickets or time slots."""
        self._until_ms: dict[tuple[str, SalesChannel, bool], int] = {}
        self._queue: list[_QueueEntry] | None = None
        """A heap that is built on demand, and may have outdated entries."""

    def offered_until_ms(self, kind: str, channel: SalesChannel, *, all_day: bool = False) -> int:
        """Return when tickets of a `kind` (a ticket type with its time slot, if any) lapse.

        With `all_day`, a time slot lasts until the end of its day.
        """
        key = (kind, channel, all_day)
        if key not in self._until_ms:
            self._until_ms[key] = offered_until_ms(self._spec, kind, channel, all_day=all_day)
        return self._until_ms[key]

    def ticket_until_ms(self, order: Registration, item: Ticket, channel: SalesChannel) -> int:
        """Return when a ticket or add-on lapses.

        An add-on without a slot lapses when its ticket's days are over. A ticket that is valid only for the
        slots of its add-ons (appointments) lapses with the last of those slots.
        """
        until_ms = self.offered_until_ms(item.kind, channel)
        if item.addon:
            ticket = next(other for other in order.items if other.number == item.addon.ticket)
            return until_ms if item.slot else self.offered_until_ms(ticket.kind, channel, all_day=True)
        ticket_type = self._spec.ticket_type(item.ticket_type)
        # `valid_days` is None for "all days", and empty for "only the booked slots".
        if item.slot or ticket_type is None or ticket_type.valid_days != ():
            return until_ms
        appointments_ms = (
            self.offered_until_ms(other.kind, channel)
            for other in order.active_tickets()
            if other.slot and other.addon and other.addon.ticket == item.number
        )
        return max(appointments_ms, default=until_ms)

    def waiting_tickets(self, order: Registration) -> dict[int, int]:
        """Return when each waitlisted ticket lapses, by ticket number."""
        return {
            ticket.number: self.ticket_until_ms(order, ticket, SalesChannel.WAITLIST)
            for ticket in order.items
            if ticket.active and not (order.status in SEATED and ticket.has_place)
        }

    def watch(self, order: Registration, waiting_parties: int) -> None:
        """Queue an order's new version. `waiting_parties` is the number of orders on the waitlist.

        Entries for older versions stay in the queue. Once they are the majority, the queue is dropped, and
        `first_lapsed` rebuilds it.
        """
        if self._queue is not None and (entry := self._queue_entry(order)):
            heappush(self._queue, entry)
            if len(self._queue) > 2 * waiting_parties:
                self._queue = None

    def first_lapsed(self, orders: Mapping[str, Registration | None], now_ms: int) -> Registration | None:
        """The order whose waiting ticket lapsed first, if any has lapsed."""
        if self._queue is None:
            self._queue = sorted(filter(None, map(self._queue_entry, orders.values())))
        while self._queue:
            lapses_ms, _, order_id = self._queue[0]
            if lapses_ms > now_ms:
                break
            order = orders.get(order_id)
            if self._queue_entry(order) == self._queue[0]:
                return order
            heappop(self._queue)
        return None

    def _queue_entry(self, order: Registration | None) -> _QueueEntry | None:
        if order is None or not order.waits():
            return None
        until_ms = min(self.waiting_tickets(order).values())
        return (until_ms, order.arrival, order.id) if until_ms < UNLIMITED_MS else None
