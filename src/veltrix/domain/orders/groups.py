"""Helpers for group tickets, which admit several people for one price.

Commands, quotes and forms list one item per person, so that capacities and limits count people. A group's
first item carries the price and the access code. `ticket_types` is the ticket type key of each item.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable

from veltrix.domain.events.event import EventSpec


def item_count(spec: EventSpec, key: str) -> int:
    """Return how many items one ticket of this type adds to an order, or 1 for an unknown type."""
    ticket_type = spec.ticket_type(key)
    return ticket_type.item_count if ticket_type else 1


def group_start_indexes(spec: EventSpec, ticket_types: Iterable[str]) -> list[int]:
    """For each item, the index of the first item of its group. A single ticket has its own index."""
    start_indexes = []
    open_groups = dict[str, list[int]]()
    for index, key in enumerate(ticket_types):
        group = open_groups.setdefault(key, [])
        group.append(index)
        start_indexes.append(group[0])
        if len(group) == item_count(spec, key):
            group.clear()
    return start_indexes


def missing_members(spec: EventSpec, ticket_types: Iterable[str]) -> list[str]:
    """The ticket types of the items that would complete all groups."""
    missing: list[str] = []
    for key, count in Counter(ticket_types).items():
        missing_count = -count % item_count(spec, key)  # the distance to the next multiple of the group size
        missing += [key] * missing_count
    return missing
