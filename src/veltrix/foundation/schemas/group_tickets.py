"""Expands the group tickets of a request to one ticket per person, because a request need not list every
member.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from msgspec.structs import replace

from veltrix.domain import limits
from veltrix.domain.events.event import EventSpec
from veltrix.domain.orders.groups import item_count


def with_whole_groups(spec: EventSpec, requested: Iterable[Any]) -> list[Any]:
    """Return one `TicketIn` or `DoorTicketIn` per person.

    A ticket with `joins_group` fills a vacancy in the last group of its type, if any. An oversized order is
    truncated to one above the limit, so that the rules still refuse it.
    """
    tickets, vacant_indexes = list[Any](), dict[str, list[int]]()
    for ticket in requested:
        if ticket.joins_group and vacant_indexes.get(ticket.ticket_type):
            index = vacant_indexes[ticket.ticket_type].pop(0)
            tickets[index] = replace(ticket, slot=tickets[index].slot)
            continue
        tickets.append(ticket)
        extra_people = item_count(spec, ticket.ticket_type) - 1
        if extra_people:
            # Add a placeholder for each other member, which a later ticket of the request may replace.
            vacant_indexes[ticket.ticket_type] = list(range(len(tickets), len(tickets) + extra_people))
            tickets += [
                type(ticket)(ticket.ticket_type, slot=ticket.slot, joins_group=True)
                for _ in range(extra_people)
            ]
    return tickets[: limits.TICKETS_PER_REGISTRATION_MAX + 1]
