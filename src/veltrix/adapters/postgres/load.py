"""Loads the state that is needed to decide a batch of commands, with one query for each kind of row.

The queries need no common snapshot, because only the caller, which owns the log partition, changes these
rows. `person` is a keyed hash that identifies a person, `arrival` orders registrations by request, and
entries are the registrations in a draw.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from typing import Any, Final

from veltrix.adapters.postgres.queries import SCAN_ROWS, TAKEN_SEATS
from veltrix.adapters.postgres.rows import (
    DECISION_COLUMNS,
    EVENT_COLUMNS,
    IS_ACTIVE,
    IS_FIRST_DECISION,
    decision_of,
    decode_code_uses,
    decode_registration,
    event_of,
)
from veltrix.domain.orders.registration import Registration
from veltrix.domain.slots.timetable import pool_capacities
from veltrix.domain.state import EventState, Person, Pool, RequiredKeys
from veltrix.ports.ledger import ADDON_WAITING, LoadedState

_Fetch = Callable[..., Awaitable[Sequence[Any]]]
"""Runs one query under its own timeout. All pages of a large event together may take longer."""

_EVENTS: Final = f"""
SELECT {EVENT_COLUMNS} FROM ledger.events e JOIN ledger.counters c ON c.event = e.id
WHERE e.id = ANY ($1::text[])
"""
_POOLS: Final = "SELECT event, pool, capacity, taken FROM ledger.pools WHERE event = ANY ($1::text[])"
_WAITLIST_PAGE: Final = """
SELECT arrival, snapshot FROM ledger.registrations
WHERE event = $1 AND status = 'waitlisted' AND arrival > $2 ORDER BY arrival LIMIT $3
"""
_DRAW_ENTRIES_PAGE: Final = """
SELECT arrival, snapshot FROM ledger.registrations
WHERE event = $1 AND status NOT IN ('unverified', 'refused') AND arrival > $2 ORDER BY arrival LIMIT $3
"""
_NEWEST_ACTIVE_PAGE: Final = f"""
SELECT arrival, snapshot FROM ledger.registrations
WHERE event = $1 AND arrival < $2 AND {IS_ACTIVE} ORDER BY arrival DESC LIMIT $3
"""
_MAX_ARRIVAL: Final = 2**63 - 1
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
SELECT {DECISION_COLUMNS} FROM ledger.decisions d WHERE d.command = ANY ($1::text[]) AND {IS_FIRST_DECISION}
"""
# A person gets a registration only by a `register` or `transfer` command, so the decisions' index on `person`
# finds all of the person's registrations.
_PEOPLE: Final = f"""
SELECT DISTINCT r.id, r.event, r.person, r.snapshot
FROM ledger.decisions d
JOIN ledger.registrations r ON r.id = d.subject AND r.person = d.person
WHERE d.person = ANY ($1::text[]) AND d.outcome = 'accepted' AND d.kind IN ('register', 'transfer')
    AND r.{IS_ACTIVE}
"""
# Also returns the ids of already decided commands. Usually there are none, which saves the query `_DECIDED`.
_PEOPLE_AND_DECIDED: Final = f"""({_PEOPLE}) UNION ALL
SELECT d.command, NULL, NULL, NULL FROM ledger.decisions d
WHERE d.command = ANY ($2::text[]) AND {IS_FIRST_DECISION}
"""
_TICKETS: Final = """
SELECT s.event, s.number, s.registration FROM unnest($1::text[], $2::bigint[]) AS w(event, number)
JOIN ledger.seats s ON s.event = w.event AND s.number = w.number
"""
_REGISTRATIONS: Final = "SELECT id, snapshot FROM ledger.registrations WHERE id = ANY ($1::text[])"


async def load_batch(fetch: _Fetch, needs: RequiredKeys) -> LoadedState:
    """Load the rows that `needs` lists, and add them to the state of their event if that is loaded too."""
    loaded = LoadedState()
    decided_command_ids = list(needs.commands)
    if needs.people:
        decided_command_ids = await _load_people(fetch, needs, loaded)
    if decided_command_ids:
        for row in await fetch(_DECIDED, decided_command_ids):
            decision = decision_of(tuple(row))
            loaded.decided[decision.command] = decision
    if needs.events:
        await _load_events(fetch, list(needs.events), loaded)
    if needs.slugs:
        loaded.slugs.update(dict.fromkeys(needs.slugs))
        organizers, slugs = zip(*needs.slugs, strict=True)
        for organizer, slug, event in await fetch(_SLUGS, organizers, slugs):
            loaded.slugs[organizer, slug] = event
    if needs.ticket_numbers:
        loaded.ticket_owners.update(dict.fromkeys(needs.ticket_numbers))
        events, numbers = zip(*needs.ticket_numbers, strict=True)
        for event, number, owner in await fetch(_TICKETS, events, numbers):
            loaded.ticket_owners[event, number] = owner
    owners = {owner for owner in loaded.ticket_owners.values() if owner is not None}
    registration_ids = needs.registrations | owners
    if registration_ids:
        loaded.registrations.update(dict.fromkeys(registration_ids))
        for key, snapshot in await fetch(_REGISTRATIONS, list(registration_ids)):
            loaded.registrations[key] = decode_registration(snapshot)
    loaded.fill_events()
    return loaded


async def _load_events(fetch: _Fetch, event_ids: list[str], loaded: LoadedState) -> None:
    """Load events with their pools, counters and waitlists."""
    loaded.events.update(dict.fromkeys(event_ids))
    pools: dict[str, dict[str, Pool]] = {event: {} for event in event_ids}
    for event_id, key, capacity, taken in await fetch(_POOLS, event_ids):
        pools[event_id][key] = Pool(capacity, taken)
    for row in await fetch(_EVENTS, event_ids):
        event = event_of(tuple(row))
        event_pools = pools[event.id]
        ordered_pools = {key: event_pools[key] for key in pool_capacities(event.spec) if key in event_pools}
        *_, next_ticket_number, code_uses, _reminded_ms = row
        state = EventState(event, ordered_pools, next_ticket_number, decode_code_uses(code_uses))
        loaded.events[event.id] = state
        if event.spec.hall is not None:
            state.load_occupancy(seat for seat, _ in await fetch(TAKEN_SEATS, event.id))
        # Always load the waitlist: its registrations remain after the organizer turns the waitlist off.
        await _load_in_pages(fetch, _WAITLIST_PAGE, -1, state, state.load_waitlisted)
        await _load_in_pages(fetch, _WAITING_FOR_ADDONS, "", state, state.load_waiting_addons)
        if event.has_pending_draw:
            await _load_in_pages(fetch, _DRAW_ENTRIES_PAGE, -1, state, state.add_entries)
        await _load_unpaid(fetch, state)


async def _load_unpaid(fetch: _Fetch, state: EventState) -> None:
    """Rebuild the event's counts of unpaid tickets by origin (the buyer's network and mailbox).

    Unpaid registrations are mostly recent, so the scan starts at the newest and stops at the stored total.
    """
    uncounted_tickets = state.counters.unpaid_tickets
    before_arrival = _MAX_ARRIVAL
    while uncounted_tickets:
        page = await fetch(_NEWEST_ACTIVE_PAGE, state.event.id, before_arrival, SCAN_ROWS)
        if not page:
            break
        uncounted_tickets -= sum(state.count_unpaid(decode_registration(snapshot)) for _, snapshot in page)
        before_arrival = page[-1][0]


async def _load_in_pages(
    fetch: _Fetch,
    query: str,
    after: int | str,
    state: EventState,
    add_page: Callable[[list[Registration]], None],
) -> None:
    """Pass a query's registrations to `add_page` page by page, letting other tasks run in between.

    `after` is the initial cursor, which must sort before every value of the query's first column.
    """
    while page := await fetch(query, state.event.id, after, SCAN_ROWS):
        add_page([decode_registration(snapshot) for _, snapshot in page])
        if len(page) < SCAN_ROWS:
            return
        after = page[-1][0]


async def _load_people(fetch: _Fetch, needs: RequiredKeys, loaded: LoadedState) -> list[str]:
    """Count each person's active registrations and tickets into `loaded.people`.

    Return the ids in `needs.commands` that already have a decision, which the same query finds.
    """
    counts = {key: Person() for key in needs.people}
    people = list({person for _, person in counts})
    decided_command_ids = []
    for row_id, event, person, snapshot in await fetch(_PEOPLE_AND_DECIDED, people, list(needs.commands)):
        if event is None:
            decided_command_ids.append(row_id)
            continue
        totals = counts.get((event, person))
        if totals is not None:
            totals.count(decode_registration(snapshot))
    loaded.people.update(counts)
    return decided_command_ids
