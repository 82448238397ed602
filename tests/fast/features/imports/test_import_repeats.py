"""API tests of duplicate detection across repeated attendee imports, and of dry runs.

`TWO_ATTENDEES_CSV` lists Ada and Byron. `import_file` returns the import report's rows and summary line.
"""

from __future__ import annotations

import asyncio

import pytest

from tests.support.imports.files import (
    CAPACITY_100,
    TWO_ATTENDEES_CSV,
    import_file,
    ndjson,
    registered_people,
)
from tests.support.imports.sheets import column
from tests.support.platform import order_body, running_platform

pytestmark = pytest.mark.extended

NDJSON = "application/x-ndjson"


async def test_reimporting_an_extended_list_registers_only_new_people():
    """`TWO_ATTENDEES_CSV[18:]` is the list without its header row."""
    async with running_platform() as platform:
        event = await platform.open_event(**CAPACITY_100)
        await import_file(platform, event, TWO_ATTENDEES_CSV)
        rows, last_line = await import_file(
            platform, event, b"Name,Email,Ticket\nEve,e@example.org,std\n" + TWO_ATTENDEES_CSV[18:]
        )
        assert column(rows, "refusal") == [None, "already_registered", "already_registered"]
        assert last_line["summary"]["accepted"] == 1
        assert len(await registered_people(platform, event)) == 3


async def test_duplicates_are_detected_in_json_imports():
    async with running_platform() as platform:
        event = await platform.open_event(**CAPACITY_100)
        content = ndjson(order_body("Ada"), order_body("Byron"))
        await import_file(platform, event, content, NDJSON)
        rows, _ = await import_file(platform, event, content, NDJSON)
        assert column(rows, "refusal") == ["already_registered"] * 2


async def test_concurrent_imports_of_one_list_register_nobody_twice():
    async with running_platform() as platform:
        event = await platform.open_event(**CAPACITY_100)
        await asyncio.gather(*(import_file(platform, event, TWO_ATTENDEES_CSV) for _ in range(2)))
        assert len(await registered_people(platform, event)) == 2


async def test_shared_address_or_repeated_row_within_a_list_is_not_a_duplicate():
    async with running_platform() as platform:
        event = await platform.open_event(**CAPACITY_100)
        rows = b"Ada,family@example.org,std\nByron,family@example.org,std\nAda,family@example.org,std\n"
        for accepted in (3, 0):
            _, last_line = await import_file(platform, event, b"Name,Email,Ticket\n" + rows)
            assert last_line["summary"]["accepted"] == accepted
        _, last_line = await import_file(platform, event, b"Name,Email,Ticket\nAda,family@example.org,vip\n")
        assert last_line["summary"]["accepted"] == 1  # a different ticket type is not a duplicate


async def test_duplicate_is_detected_after_its_name_or_ticket_type_changed():
    async with running_platform() as platform:
        event = await platform.open_event(**CAPACITY_100)
        rows, _ = await import_file(platform, event, TWO_ATTENDEES_CSV)
        ada, byron = (f"/v1/registrations/{row['registration']}" for row in rows)
        changed = await platform.organizer.patch(ada, json={"contact": {"name": "Augusta"}})
        assert changed.status_code == 200, changed.text
        moved = await platform.organizer.post(f"{byron}/move", json={"seat": 2, "category": "vip"})
        assert moved.status_code == 200, moved.text
        rows, _ = await import_file(platform, event, TWO_ATTENDEES_CSV)
        assert column(rows, "refusal") == ["already_registered"] * 2


async def test_cancelled_person_is_reimported_only_on_request():
    async with running_platform() as platform:
        event = await platform.open_event(**CAPACITY_100)
        (first, _), _ = await import_file(platform, event, TWO_ATTENDEES_CSV)
        await platform.organizer.post(f"/v1/registrations/{first['registration']}/cancel")
        rows, _ = await import_file(platform, event, TWO_ATTENDEES_CSV)
        assert column(rows, "status") == ["cancelled", "confirmed"]
        assert "again=cancelled" in rows[0]["errors"][0]["remedy"]
        for accepted in (1, 0):
            _, last_line = await import_file(platform, event, TWO_ATTENDEES_CSV, query="?again=cancelled")
            assert last_line["summary"]["accepted"] == accepted


async def test_dry_run_predicts_the_import_and_registers_nobody():
    async with running_platform() as platform:
        event = await platform.open_event(pools=[{"key": "main", "capacity": 2}], waitlist={"size": 1})
        await import_file(platform, event, b"Name,Email,Ticket\nAda,a@example.org,std\n")
        content = TWO_ATTENDEES_CSV + b"Eve,e@example.org,std\nKid,kid,std\nZoe,z@example.org,vip\n"
        predicted, last_line = await import_file(platform, event, content, query="?dry_run=true")
        assert last_line["dry_run"] is True
        assert column(predicted, "result") == ["refused", "accepted", "accepted", "invalid", "refused"]
        assert column(predicted, "status") == ["confirmed", "confirmed", "waitlisted", None, None]
        assert predicted[4]["refusal"] == "waitlist_full"
        assert len(await registered_people(platform, event)) == 1
        actual, _ = await import_file(platform, event, content)
        for name in ("row", "result", "status", "refusal"):
            assert column(actual, name) == column(predicted, name)


@pytest.mark.parametrize("query", ["dry_run=maybe", "dryrun=true", "unknown_columns=drop", "again=all"])
async def test_options_that_are_not_known_are_refused(query):
    """A misspelt `dry_run` must not result in a real import."""
    async with running_platform() as platform:
        event = await platform.open_event()
        _, problem = await import_file(platform, event, TWO_ATTENDEES_CSV, query=f"?{query}")
        assert problem["status"] == 400
        assert await registered_people(platform, event) == []
