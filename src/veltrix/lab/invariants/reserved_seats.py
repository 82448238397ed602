"""Checks the assignment of reserved seats by replaying an event's facts.

1. No seat ever has two tickets.
2. Exactly the held and confirmed tickets of a price area (pool) occupy its seats, and the database agrees.
3. A ticket's seat changes only as a command requests.
4. Requested seats are granted if all are free. Otherwise an order's seats are adjacent if possible.

Only the seating plan parser is shared with the production code.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping

from veltrix.domain.commands import ChangeSeats, Command, Register
from veltrix.domain.events.event import EventSpec
from veltrix.domain.facts import Fact, FactKind
from veltrix.domain.orders.registration import SEATED, Registration, Ticket
from veltrix.domain.seats.hall import parse_hall


class ReservedSeatChecker:
    """Follows the facts of one event, which has a seating plan throughout."""

    def __init__(self, spec: EventSpec) -> None:
        self._orders: dict[str, Registration] = {}
        self._ticket_by_seat: dict[str, Ticket] = {}
        # Transferring a ticket produces two facts: the ticket leaves its order, and a new order receives it.
        # This list carries the ticket's seat from the first fact to the second.
        self._transferred_seats: list[object] = []
        self._read_plan(spec)

    def _read_plan(self, spec: EventSpec) -> None:
        self._hall = hall = parse_hall(spec.hall or "")
        self._pool_by_seat = {key: seat.pool for key, seat in hall.seats.items() if seat.is_for_sale}
        self._pool_by_type = {
            ticket_type.key: pool
            for ticket_type in spec.ticket_types
            for pool in ticket_type.pools
            if pool in hall.capacities
        }

    def apply_fact(self, fact: Fact, command: Command | None) -> Iterator[str]:
        """Apply a fact and yield its violations. `command` caused the fact, and is None if it was refused."""
        if fact.event_after is not None:
            self._read_plan(fact.event_after.spec)
        elif fact.registration is not None:
            yield from self._apply_order(fact, fact.registration, command)
        for seat, ticket in self._ticket_by_seat.items():
            if self._pool_by_seat.get(seat, "") != self._pool_by_type.get(ticket.ticket_type):
                yield f"ticket {ticket.number} has no spot of its pool, but {seat}"

    def compare(self, stored: Mapping[str, int]) -> Iterator[str]:
        """Report differences from `stored`, the database's mapping of seats to ticket numbers."""
        expected = {(seat, ticket.number) for seat, ticket in self._ticket_by_seat.items()}
        differences = stored.items() ^ expected
        if differences:
            yield f"the ledger's spots differ from the tickets: {sorted(differences)[:5]}"

    def _tickets(self, order: Registration | None) -> list[Ticket]:
        """Return the order's held or confirmed tickets that have a reserved seat, or should have one."""
        tickets = order.active_tickets() if order and order.status in SEATED else []
        return [ticket for ticket in tickets if ticket.seat or ticket.ticket_type in self._pool_by_type]

    def _apply_order(self, fact: Fact, after: Registration, command: Command | None) -> Iterator[str]:
        """Check points 1, 3 and 4 for a changed order, and record the seats that it now occupies."""
        before = self._orders.get(after.id)
        self._orders[after.id] = after
        old_seats = {ticket.number: str(ticket.seat) for ticket in self._tickets(before)}
        tickets = self._tickets(after)
        if fact.kind is FactKind.REGISTRATION_RECEIVED:
            # A transferred ticket must keep its seat.
            yield from self._check_choice(after, self._transferred_seats)
        elif before is None and isinstance(command, Register):
            yield from self._check_choice(after, list(command.seats or ()))
        elif before is not None and before.status not in SEATED:
            # The order had no seats, as on the waitlist, so its stored seats were only requests.
            yield from self._check_choice(after, [ticket.seat for ticket in before.items])
        self._transferred_seats = [old_seats.get(fact.ticket_number or 0)]
        requested = {}
        if isinstance(command, ChangeSeats):
            requested = dict(zip(command.ticket_numbers, command.seats, strict=True))
        for seat in old_seats.values():
            self._ticket_by_seat.pop(seat, None)
        for ticket in tickets:
            old_seat = old_seats.get(ticket.number, "")
            is_same_pool = self._pool_by_seat.get(old_seat) == self._pool_by_type.get(ticket.ticket_type)
            expected_seat = requested.get(ticket.number, old_seat)
            if is_same_pool and ticket.seat != expected_seat:
                yield f"ticket {ticket.number} went from {old_seat} to {ticket.seat} unasked"
            occupant = self._ticket_by_seat.setdefault(str(ticket.seat), ticket)
            if occupant is not ticket:
                yield f"spot {ticket.seat} has two tickets"

    def _check_choice(self, order: Registration, requested_seats: list[object]) -> Iterator[str]:
        """Check rule 4 for an order that has just got its seats."""
        requested_by_ticket = {
            ticket.number: seat for ticket, seat in zip(order.items, requested_seats, strict=False) if seat
        }
        for pool in self._hall.capacities:
            party = [
                ticket
                for ticket in self._tickets(order)
                if self._pool_by_type.get(ticket.ticket_type) == pool
            ]
            pool_seats = {seat for seat, seat_pool in self._pool_by_seat.items() if seat_pool == pool}
            free = pool_seats - self._ticket_by_seat.keys()
            requested_in_pool = [
                requested_by_ticket[ticket.number] for ticket in party if ticket.number in requested_by_ticket
            ]
            # Requested seats are binding if all of them are free and none is requested twice.
            if requested_in_pool and len(free.intersection(requested_in_pool)) == len(requested_in_pool):
                if any(
                    ticket.seat != requested_by_ticket.get(ticket.number, ticket.seat) for ticket in party
                ):
                    yield f"{order.id} did not get its free wishes"
                continue
            sits_apart = self._longest_run([ticket.seat for ticket in party]) < len(party)
            if sits_apart and self._longest_run(free) >= len(party):
                yield f"{order.id} sits apart without need"

    def _longest_run(self, seats: Collection[object]) -> int:
        """Return the length of the longest run of adjacent seats among `seats`."""
        longest = 0
        for row in self._hall.rows:
            run = 0
            for cell in row.cells:
                run = run + 1 if cell and cell.key in seats else 0
                longest = max(longest, run)
        return longest
