"""Loads the state that is needed to decide a batch of commands, with one query for each kind of row.

`RequiredKeys` lists what to load, and `LoadedState` receives it. A decision is the stored outcome of a
command. In the tables, `person` is a keyed hash that identifies a person, `arrival` orders registrations by
request, and `snapshot` is a whole serialized registration.
"""

from __future__ import annotations

import asyncio
import sqlite3
from collections.abc import Callable, Collection, Iterable
from typing import Final

from veltrix.adapters.sqlite.decision_index import by_commands_query, by_people_query
from veltrix.adapters.sqlite.key_filters import LedgerKeyFilters
from veltrix.adapters.sqlite.queries import TAKEN_SEATS, pools_of
from veltrix.adapters.sqlite.schema import (
    ACTIVE,
    DECISION_COLUMNS,
    EVENT_COLUMNS,
    decision_of,
    decode_code_uses,
    encode_json,
    event_of,
    registration_of,
)
from veltrix.domain.orders.registration import Registration
from veltrix.domain.outcomes import Decision
from veltrix.domain.state import EventState, Person, Pool, RequiredKeys
from veltrix.ports.ledger import ADDON_WAITING, LoadedState

_LOAD_PAGE_ROWS: Final = 50  # registrations that are loaded in one step of the event loop

# The next two queries search the index of decisions, which is written in blocks (see `decision_index.py`).
# Their parameters are JSON arrays:
#   ?1  the command ids or people to look up
#   ?2  the blocks to search
#   ?3  the ids of matching decisions that are not indexed yet
_FIRST_DECISIONS: Final = f"""
SELECT {DECISION_COLUMNS} FROM decisions
WHERE id IN ({by_commands_query("SELECT value AS lookup_key FROM json_each(?1)", "?2", "?3")})
"""
# CROSS JOIN fixes the join order: look up each wanted key, instead of searching the list for every row.
_ACTIVE_REGISTRATIONS_OF_PEOPLE: Final = f"""
SELECT DISTINCT r.id, r.event, r.person, r.snapshot
FROM ({by_people_query("SELECT value AS lookup_key FROM json_each(?1)", "?2", "?3", holder=True)}) found
CROSS JOIN decisions d ON d.id = found.id
CROSS JOIN (SELECT id, event, person, snapshot FROM registrations WHERE {ACTIVE}) r
    ON r.id = d.subject AND r.person = d.person
"""
_REGISTRATIONS: Final = """
SELECT r.id, r.snapshot
FROM (SELECT value AS wanted FROM json_each(?)) CROSS JOIN registrations r ON r.id = wanted
"""
_WAITLISTED: Final = """
SELECT arrival, snapshot FROM registrations
WHERE event = ? AND status = 'waitlisted' AND arrival > ? ORDER BY arrival LIMIT ?
"""
# The registrations that take part in a draw.
_DRAW_ENTRIES: Final = """
SELECT arrival, snapshot FROM registrations
WHERE event = ? AND status NOT IN ('unverified', 'refused') AND arrival > ? ORDER BY arrival LIMIT ?
"""
_ACTIVE_NEWEST_FIRST: Final = f"""
SELECT arrival, snapshot FROM registrations
WHERE event = ? AND arrival < ? AND {ACTIVE} ORDER BY arrival DESC LIMIT ?
"""
_MAX_ARRIVAL: Final = 2**63 - 1
# Sorted by registration id. DISTINCT is needed because the index has one row per waiting add-on.
_WAITING_FOR_ADDONS: Final = f"""
SELECT r.id, r.snapshot
FROM (SELECT DISTINCT registration FROM seats
      WHERE event = ? AND status = '{ADDON_WAITING}' AND registration > ? ORDER BY registration LIMIT ?)
CROSS JOIN registrations r ON r.id = registration ORDER BY registration
"""


def load_batch(
    connection: sqlite3.Connection, needs: RequiredKeys, loaded: LoadedState, key_filters: LedgerKeyFilters
) -> None:
    """Load a batch's rows, except events, into `loaded` and into the event states that it contains."""
    loaded.slugs.update(_event_ids_by_slug(connection, needs.slugs))
    # Bloom filters rule out most new commands, so only possible duplicates are looked up.
    commands = key_filters.possibly_decided(needs.commands)
    loaded.decided.update(first_decisions(connection, commands, key_filters))
    if needs.people:
        _load_people(connection, needs.people, loaded, key_filters)
    for event, number in needs.ticket_numbers:
        row = connection.execute(
            "SELECT registration FROM seats WHERE event = ? AND number = ?", (event, number)
        ).fetchone()
        loaded.ticket_owners[event, number] = None if row is None else row[0]
    owners = {owner for owner in loaded.ticket_owners.values() if owner is not None}
    registration_ids = needs.registrations | owners
    if registration_ids:
        loaded.registrations.update(dict.fromkeys(registration_ids))
        for key, snapshot in connection.execute(_REGISTRATIONS, (_json(registration_ids),)):
            loaded.registrations[key] = registration_of(snapshot)
    loaded.fill_events()


def first_decisions(
    connection: sqlite3.Connection, commands: Collection[str], key_filters: LedgerKeyFilters
) -> dict[str, Decision]:
    """Return the first decision of each command that has already been decided."""
    if not commands:
        return {}
    unindexed_ids = key_filters.unindexed.ids_for_commands(connection, commands)
    rows = connection.execute(
        _FIRST_DECISIONS, (_json(commands), key_filters.blocks.as_json(connection), unindexed_ids)
    )
    return {decision.command: decision for decision in map(decision_of, rows)}


async def load_events(connection: sqlite3.Connection, events: Iterable[str], loaded: LoadedState) -> None:
    """Load events with their pools, counters and waitlists from the connection's snapshot."""
    for event_id in events:
        row = connection.execute(
            f"SELECT {EVENT_COLUMNS} FROM events e JOIN counters c ON c.event = e.id WHERE e.id = ?",
            (event_id,),
        ).fetchone()
        if row is None:
            loaded.events[event_id] = None
            continue
        event = event_of(row)
        pools = {key: Pool(capacity, taken) for key, capacity, taken in pools_of(connection, event)}
        *_, next_ticket_number, code_uses, _reminded_ms = row
        state = EventState(event, pools, next_ticket_number, decode_code_uses(code_uses))
        loaded.events[event_id] = state
        if event.spec.hall is not None:
            state.load_occupancy(seat for seat, _ in connection.execute(TAKEN_SEATS, (event_id,)))
        await _load_in_pages(connection, _WAITLISTED, -1, state, state.load_waitlisted)
        await _load_in_pages(connection, _WAITING_FOR_ADDONS, "", state, state.load_waiting_addons)
        if event.has_pending_draw:
            await _load_in_pages(connection, _DRAW_ENTRIES, -1, state, state.add_entries)
        await _load_unpaid(connection, state)


async def _load_unpaid(connection: sqlite3.Connection, state: EventState) -> None:
    """Rebuild the event's counts of unpaid tickets by origin (the buyer's network and mailbox).

    Unpaid registrations are mostly recent, so the scan starts at the newest and stops at the stored total.
    """
    uncounted = state.counters.unpaid_tickets
    before_arrival = _MAX_ARRIVAL
    while uncounted:
        parameters = (state.event.id, before_arrival, _LOAD_PAGE_ROWS)
        page = connection.execute(_ACTIVE_NEWEST_FIRST, parameters).fetchall()
        if not page:
            break
        uncounted -= sum(state.count_unpaid(registration_of(snapshot)) for _, snapshot in page)
        before_arrival = page[-1][0]
        await asyncio.sleep(0)


async def _load_in_pages(
    connection: sqlite3.Connection,
    query: str,
    after: int | str,
    state: EventState,
    add_page: Callable[[list[Registration]], None],
) -> None:
    """Pass a query's registrations to `add_page` page by page, letting other tasks run in between.

    `after` is the initial cursor, which must sort before every value of the query's first column.
    """
    while page := connection.execute(query, (state.event.id, after, _LOAD_PAGE_ROWS)).fetchall():
        add_page([registration_of(snapshot) for _, snapshot in page])
        if len(page) < _LOAD_PAGE_ROWS:
            return
        after = page[-1][0]
        await asyncio.sleep(0)


def _event_ids_by_slug(
    connection: sqlite3.Connection, slugs: Iterable[tuple[str, str]]
) -> dict[tuple[str, str], str | None]:
    event_ids: dict[tuple[str, str], str | None] = {}
    for key in slugs:
        row = connection.execute("SELECT id FROM events WHERE organizer = ? AND slug = ?", key).fetchone()
        event_ids[key] = None if row is None else row[0]
    return event_ids


def _load_people(
    connection: sqlite3.Connection,
    people: Iterable[tuple[str, str]],
    loaded: LoadedState,
    key_filters: LedgerKeyFilters,
) -> None:
    """Count the active registrations and tickets of each (event id, person) pair into `loaded.people`."""
    counts = {key: Person() for key in people}
    loaded.people.update(counts)
    holders = {person for _, person in counts if key_filters.may_hold_registration(person)}
    if not holders:
        return
    unindexed_ids = key_filters.unindexed.ids_for_people(connection, holders, holder=True)
    values = (_json(holders), key_filters.blocks.as_json(connection), unindexed_ids)
    for _, event, person, snapshot in connection.execute(_ACTIVE_REGISTRATIONS_OF_PEOPLE, values):
        totals = counts.get((event, person))
        if totals is not None:
            totals.count(registration_of(snapshot))


def _json(values: Iterable[str]) -> str:
    return encode_json(list(values)).decode()
