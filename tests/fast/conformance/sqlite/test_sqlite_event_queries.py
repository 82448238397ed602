"""Tests that SQLite's queries of events use their indexes, and cover what an earlier release has written."""

from __future__ import annotations

import sqlite3
from contextlib import closing

import pytest

from tests.support.conformance.batches import new_partition_owner
from tests.support.domain.partition import event_spec
from veltrix.adapters.sql.event_selection import EventSelection
from veltrix.adapters.sqlite import SqliteLedger
from veltrix.adapters.sqlite.layout import layout
from veltrix.formats.encoding.wire import encode_spec
from veltrix.ports.event_query import FINISHED, UPCOMING, EventOrder, EventQuery, EventTrait


async def test_a_change_by_an_earlier_release_is_indexed_on_opening(tmp_path):
    path = tmp_path / "ledger.db"
    ledger = await SqliteLedger.open(path)
    await (await new_partition_owner(ledger)).create()
    await ledger.close()
    with closing(sqlite3.connect(path)) as older, older:
        older.execute(
            "UPDATE events SET version = version + 1, spec = ?", (encode_spec(event_spec(archived=True)),)
        )
    ledger = await SqliteLedger.open(path)
    assert await ledger.count_events(EventQuery("org_1", archived=True)) == 1
    await ledger.close()


def steps_of_first_page(query: EventQuery, past_events: int, *, share_traits: bool = False) -> int:
    steps = []
    with closing(sqlite3.connect(":memory:")) as connection:
        connection.executescript(layout("ledger").script)
        connection.executemany(
            "INSERT INTO events (id, partition, organizer, slug, status, version, hash_key, created_ms, "
            "changed_ms, ends_ms, spec, first_start_ms, archived, answers_due_ms) "
            "VALUES (?1, 0, 'org_1', ?1, 'ended', 1, '', ?1, ?1, ?1, x'', ?1, 0, ?1)",
            [(number,) for number in range(past_events)],
        )
        if share_traits:
            connection.execute("UPDATE events SET iban = id % 2, hall_hash = id % 2")
        selection = EventSelection(query, "events", "json_each")
        statement = selection.page("SELECT id FROM events e", "", 5, 0).replace("$", "?")
        connection.set_progress_handler(lambda: steps.append(1), 1)
        connection.execute(statement, selection.values).fetchall()
    return len(steps)


@pytest.mark.parametrize(
    "conditions",
    [
        # The past is read from its end. Reading it from its beginning sorts the entries of the index.
        *({"order": order} for order in EventOrder if order is not EventOrder.EARLIEST_START),
        *({"having": trait, "order": EventOrder.LATEST_START} for trait in EventTrait),
        {"having": EventTrait.BANK_ACCOUNT, "distinct": True},
        {"statuses": UPCOMING, "archived": False, "excluded_ids": ["1"]},
        {"statuses": FINISHED, "order": EventOrder.LATEST_START, "starts_before_ms": 9_000},
        {"ends_after_ms": 9_000},
        {"order": EventOrder.LATEST_START, "ended_by_ms": 9_000},
        {"answers_due_ms": (8_000, 9_000)},
        {"ids": ["1", "2"], "order": EventOrder.ID},
    ],
    ids="-".join,
)
def test_the_work_for_a_page_does_not_grow_with_past_events(conditions):
    query = EventQuery("org_1", **conditions)
    assert steps_of_first_page(query, 500) == steps_of_first_page(query, 50)


@pytest.mark.parametrize("trait", [EventTrait.BANK_ACCOUNT, EventTrait.SEATING_PLAN])
def test_the_work_for_distinct_values_does_not_grow_with_the_events_that_share_them(trait):
    query = EventQuery("org_1", having=trait, distinct=True)
    short, long = (steps_of_first_page(query, events, share_traits=True) for events in (100, 1_000))
    assert long == short
