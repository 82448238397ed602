"""Where the sale of an event stands: its state, and the places that are taken."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import datetime
from typing import Any, NamedTuple

from veltrix.domain.ticket_pools import counted_pools

Event = dict[str, Any]
"""An event as the API has it."""


class Sale(NamedTuple):
    """The state of an event, as its badge says it: its status, or else `planned` if the sale of an open event
    begins at `opens_ms`, or `over` if it has ended.
    """

    state: str
    opens_ms: int = 0


class Room(NamedTuple):
    """The places of an event that are taken, of all that it has."""

    taken: int
    capacity: int


def sale_of(event: Event, now_ms: int) -> Sale:
    """Where the sale of an event stands now."""
    if event["status"] != "open":
        return Sale(event["status"])
    tickets = [each for each in event["categories"] if each["addon_to"] is None]
    spans = [*event["windows"], *tickets]
    times = {now_ms, *(opens for opens, _ in map(_times, spans) if opens > now_ms)}
    for time in sorted(times):
        if open_at(event["windows"], time) and open_at(tickets, time):
            return Sale("open") if time == now_ms else Sale("planned", round(time))
    return Sale("over")


def open_at(spans: Iterable[Event], now_ms: float) -> bool:
    """Whether one of these spans has begun and not ended, or there are none."""
    times = [_times(each) for each in spans]
    return not times or any(opens <= now_ms < closes for opens, closes in times)


def room_of(event: Event, seats: Event) -> Room:
    """The places for tickets. Pools that limit only some of the tickets of another one are not counted again,
    nor are those of extras."""
    wanted = set(counted_pools(each["pools"] for each in event["categories"] if each["addon_to"] is None))
    counted = {each["key"]: each for each in seats["pools"] if each["key"] in wanted}
    return Room(*(sum(each[name] for each in counted.values()) for name in ("taken", "capacity")))


def _times(span: Event) -> tuple[float, float]:
    """From when to when, in milliseconds."""
    return _ms(span["opens_at"], 0), _ms(span["closes_at"], float("inf"))


def _ms(time: str | None, default: float) -> float:
    return default if time is None else datetime.fromisoformat(time).timestamp() * 1000
