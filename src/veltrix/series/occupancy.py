"""How many places a date has, and whether too few are booked."""

from __future__ import annotations

from typing import Final, NamedTuple

from veltrix.domain import limits
from veltrix.domain.event import EventStatus
from veltrix.domain.ticket_pools import counted_pools
from veltrix.ports.queries import EventView
from veltrix.series.records import Series

_OPEN: Final = frozenset({EventStatus.OPEN, EventStatus.CLOSED})


class Places(NamedTuple):
    """The places for tickets of an event."""

    capacity: int
    taken: int
    free: int


def places_of(view: EventView) -> Places:
    """The places for tickets. Pools that limit only some of them are not counted again, nor are extras."""
    tickets = [each.pools for each in view.event.spec.categories if each.addon_to is None]
    wanted = set(counted_pools(tickets))
    counted = [each for each in view.pools if each.key in wanted]
    return Places(*(sum(getattr(each, name) for each in counted) for name in Places._fields))


def free_for(view: EventView, ticket: str) -> int:
    """How many places are free for one kind of ticket; 0 if there is none."""
    category = view.event.spec.category(ticket)
    free = {each.key: each.free for each in view.pools}
    return 0 if category is None else min((free.get(each, 0) for each in category.pools), default=0)


def too_few(series: Series, view: EventView, now_ms: int) -> bool:
    """Whether so few have a place that somebody should decide whether the date takes place."""
    warn, spec = series.warn, view.event.spec
    if warn is None or view.event.status not in _OPEN or spec.starts_ms() <= now_ms:
        return False
    late = now_ms >= spec.starts_ms() - warn.days * limits.DAY_MS
    return late and places_of(view).taken < warn.people
