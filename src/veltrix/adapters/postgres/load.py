"""Loads everything that is needed to decide a batch, with one query for each kind of row.

The queries do not share a snapshot. They need none: only the partition's owner changes these rows.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Final

from veltrix.adapters.postgres.connections import Connection
from veltrix.adapters.postgres.queries import SCAN_ROWS, TAKEN_SEATS
from veltrix.adapters.postgres.rows import (
    ACTIVE,
    DECISION_COLUMNS,
    EVENT_COLUMNS,
    FIRST,
    decision_of,
    decode_registration,
    decode_uses,
    event_of,
)
from veltrix.domain.orders.registration import Registration
from veltrix.domain.slots.timetable import pool_capacities
from veltrix.domain.state import EventState, Needs, Person, Pool
from veltrix.ports.ledger import ADDON_WAITING, Loaded

_EVENTS: Final = f"""
SELECT {EVENT_COLUMNS} FROM ledger.events e JOIN ledger.counters c ON c.event = e.id
WHERE e.id = ANY ($1::text[])
"""
_POOLS: Final = "SELECT event, pool, capacity, taken FROM ledger.pools WHERE event = ANY ($1::text[])"
_WAITING: Final = """
SELECT arrival, snapshot FROM ledger.registrations
WHERE event = $1 AND status = 'waitlisted' AND arrival > $2 ORDER BY arrival LIMIT $3
"""
_ENTRIES: Final = """
SELECT arrival, snapshot FROM ledger.registrations
WHERE event = $1 AND status NOT IN ('unverified', 'refused') AND arrival > $2 ORDER BY arrival LIMIT $3
"""
_NEWEST: Final = f"""
SELECT arrival, snapshot FROM ledger.registrations
WHERE event = $1 AND arrival < $2 AND {ACTIVE} ORDER BY arrival DESC LIMIT $3
"""
_LAST_ARRIVAL: Final = 2**63 - 1
# Paged by registration id, which the index can contain several times.
_WAITING_FOR_ADDONS: Final = f"""
SELECT r.id, r.snapshot
FROM (SELECT DISTINCT registration FROM ledger.seats
      WHERE event = $1 AND status = '{ADDON_WAITING}' AND registration > $2 ORDER BY registration LIMIT $3) s
JOIN ledger.registrations r ON r.id = s.registration ORDER BY r.id
"""
_SLUGS: Final = """
SELECT e.organizer, e.slug, e.id FROM unnest($1::text[], $2::text[]) AS w(organizer, slug)
JOIN ledger.events e ON e.organizer = w.organizer AND e.slug = w.slug
"""
_DECIDED: Final = f"""
SELECT {DECISION_COLUMNS} FROM ledger.decisions d WHERE d.command = ANY ($1::text[]) AND {FIRST}
"""
# Every registration was given to its person by a decision, so the index on decisions finds it.
_PEOPLE: Final = f"""
SELECT DISTINCT r.id, r.event, r.person, r.active_seats
FROM ledger.decisions d
JOIN ledger.registrations r ON r.id = d.subject AND r.person = d.person
WHERE d.person = ANY ($1::text[]) AND d.outcome = 'accepted' AND d.kind IN ('register', 'transfer')
    AND r.{ACTIVE}
"""
# Usually no command was decided before, and this single query replaces two.
_PEOPLE_AND_DECIDED: Final = f"""({_PEOPLE}) UNION ALL
SELECT d.command, NULL, NULL, 0 FROM ledger.decisions d WHERE d.command = ANY ($2::text[]) AND {FIRST}
"""
_TICKETS: Final = """
SELECT s.event, s.number, s.registration FROM unnest($1::text[], $2::bigint[]) AS w(event, number)
JOIN ledger.seats s ON s.event = w.event AND s.number = w.number
"""
_REGISTRATIONS: Final = "SELECT id, snapshot FROM ledger.registrations WHERE id = ANY ($1::text[])"


async def load_batch(connection: Connection, needs: Needs) -> Loaded:
    """Load the rows that `needs` lists, and add them to the state of their event if that is loaded too."""
    loaded = Loaded()
    repeated = list(needs.commands)
    if needs.people:
        repeated = await _load_people(connection, needs, loaded)
    if repeated:
        for row in await connection.fetch(_DECIDED, repeated):
            decision = decision_of(tuple(row))
            loaded.decided[decision.command] = decision
    if needs.events:
        await _load_events(connection, list(needs.events), loaded)
    if needs.slugs:
        loaded.slugs.update(dict.fromkeys(needs.slugs))
        organizers, slugs = zip(*needs.slugs, strict=True)
        for organizer, slug, event in await connection.fetch(_SLUGS, organizers, slugs):
            loaded.slugs[organizer, slug] = event
    if needs.seats:
        loaded.seat_owners.update(dict.fromkeys(needs.seats))
        events, numbers = zip(*needs.seats, strict=True)
        for event, number, owner in await connection.fetch(_TICKETS, events, numbers):
            loaded.seat_owners[event, number] = owner
    owners = {owner for owner in loaded.seat_owners.values() if owner is not None}
    registration_ids = needs.registrations | owners
    if registration_ids:
        loaded.registrations.update(dict.fromkeys(registration_ids))
        for key, snapshot in await connection.fetch(_REGISTRATIONS, list(registration_ids)):
            loaded.registrations[key] = decode_registration(snapshot)
    loaded.fill_events()
    return loaded


async def _load_events(connection: Connection, event_ids: list[str], loaded: Loaded) -> None:
    """Load events with their pools, counters and waitlists."""
    loaded.events.update(dict.fromkeys(event_ids))
    pools: dict[str, dict[str, Pool]] = {event: {} for event in event_ids}
    for event_id, key, capacity, taken in await connection.fetch(_POOLS, event_ids):
        pools[event_id][key] = Pool(capacity, taken)
    for row in await connection.fetch(_EVENTS, event_ids):
        event = event_of(tuple(row))
        event_pools = pools[event.id]
        ordered = {key: event_pools[key] for key in pool_capacities(event.spec) if key in event_pools}
        state = EventState(event, ordered, row[11], decode_uses(row[12]))
        loaded.events[event.id] = state
        if event.spec.hall is not None:
            state.occupy(seat for seat, _ in await connection.fetch(TAKEN_SEATS, event.id))
        # People keep waiting when an event's waitlist is removed.
        await _load_waiting(connection, _WAITING, -1, state, state.load_waitlisted)
        await _load_waiting(connection, _WAITING_FOR_ADDONS, "", state, state.load_waiting_addons)
        if event.has_pending_draw:
            await _load_waiting(connection, _ENTRIES, -1, state, state.add_entries)
        await _load_unpaid(connection, state)


async def _load_unpaid(connection: Connection, state: EventState) -> None:
    """Count the unpaid tickets of each origin. They are mostly new, so reading backwards ends early."""
    missing, before = state.counters.unpaid_tickets, _LAST_ARRIVAL
    while missing and (page := await connection.fetch(_NEWEST, state.event.id, before, SCAN_ROWS)):
        missing -= sum(state.count_unpaid(decode_registration(snapshot)) for _, snapshot in page)
        before = page[-1][0]


async def _load_waiting(
    connection: Connection,
    query: str,
    after: int | str,
    state: EventState,
    line_up: Callable[[list[Registration]], None],
) -> None:
    """Pass a query's registrations to `line_up` page by page, letting other tasks run in between."""
    while page := await connection.fetch(query, state.event.id, after, SCAN_ROWS):
        line_up([decode_registration(snapshot) for _, snapshot in page])
        if len(page) < SCAN_ROWS:
            return
        after = page[-1][0]
        await asyncio.sleep(0)


async def _load_people(connection: Connection, needs: Needs, loaded: Loaded) -> list[str]:
    """Count the registrations that a Register or Transfer gave to a person and that they still have.

    Returns which of the commands were decided before.
    """
    counts = {key: Person() for key in needs.people}
    people = list({person for _, person in counts})
    repeated = []
    for row_id, event, person, tickets in await connection.fetch(
        _PEOPLE_AND_DECIDED, people, list(needs.commands)
    ):
        if event is None:
            repeated.append(row_id)
            continue
        count = counts.get((event, person))
        if count is not None:
            count.registrations += 1
            count.seats += tickets
    loaded.people.update(counts)
    return repeated
