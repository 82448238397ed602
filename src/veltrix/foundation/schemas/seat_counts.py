"""The API's response with the free and taken seats of an event."""

from __future__ import annotations

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.domain.figures import Places, room_and_online_places
from veltrix.formats.formatting.venues import online_ticket_keys
from veltrix.foundation.schemas.events import hidden_pools
from veltrix.ports.queries import EventView


class PoolSeats(msgspec.Struct):
    """The free seats of a pool."""

    key: str
    capacity: int
    taken: int
    free: int


class PlaceCounts(msgspec.Struct):
    """How many places there are, and how many of them are taken and left."""

    capacity: int
    taken: int
    left: int


class PlacesOut(PlaceCounts):
    """An event's places for people, without add-ons. A cancelled slot has none. If every ticket needs a
    private slot, `private_slots` counts those."""

    private_slots: PlaceCounts | None


class AsOf(msgspec.Struct):
    """A position in the log: all commands of the partition before `offset` are counted."""

    partition: int
    offset: int


class Seats(msgspec.Struct):
    """The free seats of an event. `waiting` is the number of registrations on the waitlist.

    `waiting_addons` has the number of add-ons that wait although their ticket has a seat, by category. It is
    omitted if there are none. Only the organizer gets `places`, and `in_line`: the undecided requests.
    """

    event: str
    as_of: AsOf
    pools: list[PoolSeats]
    waiting: int
    waiting_addons: dict[str, int] | UnsetType = UNSET
    in_line: int | UnsetType = UNSET
    places: PlacesOut | UnsetType = UNSET
    room_places: PlacesOut | UnsetType = UNSET
    online_places: PlacesOut | UnsetType = UNSET


def places_out(places: Places) -> PlacesOut:
    slots = places.private_slots
    private_slots = PlaceCounts(slots.capacity, slots.taken, slots.left) if slots else None
    return PlacesOut(places.capacity, places.taken, places.left, private_slots)


def seats_out(view: EventView, *, full: bool = False) -> Seats:
    """Return the free seats of an event. `full` includes the pools of hidden tickets, for the organizer."""
    hidden = set() if full else hidden_pools(view.event.spec)
    seats = Seats(
        view.event.id,
        AsOf(view.partition, view.next_offset),
        [
            PoolSeats(pool.key, pool.capacity, pool.taken, pool.free)
            for pool in view.pools
            if pool.key not in hidden
        ],
        view.waiting,
        dict(sorted(view.waiting_addons.items())) or UNSET,
        places=places_out(view.places) if full else UNSET,
    )
    if full and (online_keys := online_ticket_keys(view.event.spec)):
        room, online = room_and_online_places(view.event.spec, view.taken, online_keys)
        seats.room_places, seats.online_places = places_out(room), places_out(online)
    return seats
