"""Repeated imports of the same people, and dry runs."""

from __future__ import annotations

import asyncio

import pytest

from tests.support.house import a_house, person
from tests.support.imports.files import LIST, ROOM, ndjson, people, send
from tests.support.imports.sheets import column

NDJSON = "application/x-ndjson"


async def test_a_list_that_grew_registers_only_who_is_new():
    """Without any key, the second import of a list says of known rows that they are registered already."""
    async with a_house() as house:
        event = await house.open_event(**ROOM)
        await send(house, event, LIST)
        rows, last = await send(house, event, b"Name,Email,Ticket\nEve,e@example.org,std\n" + LIST[18:])
        assert column(rows, "refusal") == [None, "already_registered", "already_registered"]
        assert last["summary"]["accepted"] == 1
        assert len(await people(house, event)) == 3


async def test_json_rows_are_known_again_too():
    """The format does not matter: what was imported as JSON is known when it comes again."""
    async with a_house() as house:
        event = await house.open_event(**ROOM)
        content = ndjson(person("Ada"), person("Byron"))
        await send(house, event, content, NDJSON)
        rows, _ = await send(house, event, content, NDJSON)
        assert column(rows, "refusal") == ["already_registered"] * 2


async def test_two_lists_at_the_same_moment_register_nobody_twice():
    """A double click sends a list twice at once: the second one waits for the first and finds its people."""
    async with a_house() as house:
        event = await house.open_event(**ROOM)
        await asyncio.gather(*(send(house, event, LIST) for _ in range(2)))
        assert len(await people(house, event)) == 2


async def test_who_shares_an_address_or_is_listed_twice_is_registered():
    """Two names at one address are two people, and two equal rows are two registrations."""
    async with a_house() as house:
        event = await house.open_event(**ROOM)
        rows = b"Ada,family@example.org,std\nByron,family@example.org,std\nAda,family@example.org,std\n"
        for accepted in (3, 0):
            _, last = await send(house, event, b"Name,Email,Ticket\n" + rows)
            assert last["summary"]["accepted"] == accepted
        _, last = await send(house, event, b"Name,Email,Ticket\nAda,family@example.org,vip\n")
        assert last["summary"]["accepted"] == 1  # another ticket


async def test_changes_since_the_import_do_not_hide_a_registration():
    """A list names people as they were: a corrected name or another category makes nobody new."""
    async with a_house() as house:
        event = await house.open_event(**ROOM)
        rows, _ = await send(house, event, LIST)
        ada, byron = (f"/v1/registrations/{row['registration']}" for row in rows)
        changed = await house.organizer.patch(ada, json={"contact": {"name": "Augusta"}})
        assert changed.status_code == 200, changed.text
        moved = await house.organizer.post(f"{byron}/move", json={"seat": 2, "category": "vip"})
        assert moved.status_code == 200, moved.text
        rows, _ = await send(house, event, LIST)
        assert column(rows, "refusal") == ["already_registered"] * 2


async def test_who_cancelled_is_registered_again_only_on_request():
    """A list that comes again does not undo what people chose, unless its sender says so."""
    async with a_house() as house:
        event = await house.open_event(**ROOM)
        (first, _), _ = await send(house, event, LIST)
        await house.organizer.post(f"/v1/registrations/{first['registration']}/cancel")
        rows, _ = await send(house, event, LIST)
        assert column(rows, "status") == ["cancelled", "confirmed"]
        assert "again=cancelled" in rows[0]["errors"][0]["remedy"]
        for accepted in (1, 0):
            _, last = await send(house, event, LIST, query="?again=cancelled")
            assert last["summary"]["accepted"] == accepted


async def test_a_dry_run_says_what_would_happen_and_does_nothing():
    """It knows capacity, waitlist, duplicates and faults; the import after it agrees."""
    async with a_house() as house:
        event = await house.open_event(pools=[{"key": "main", "capacity": 2}], waitlist={"size": 1})
        await send(house, event, b"Name,Email,Ticket\nAda,a@example.org,std\n")
        content = LIST + b"Eve,e@example.org,std\nKid,kid,std\nZoe,z@example.org,vip\n"
        tried, last = await send(house, event, content, query="?dry_run=true")
        assert last["dry_run"] is True
        assert column(tried, "result") == ["refused", "accepted", "accepted", "invalid", "refused"]
        assert column(tried, "status") == ["confirmed", "confirmed", "waitlisted", None, None]
        assert tried[4]["refusal"] == "waitlist_full"
        assert len(await people(house, event)) == 1
        done, _ = await send(house, event, content)
        for name in ("row", "result", "status", "refusal"):
            assert column(done, name) == column(tried, name)


@pytest.mark.parametrize("query", ["dry_run=maybe", "dryrun=true", "unknown_columns=drop", "again=all"])
async def test_options_that_are_not_known_are_refused(query):
    """A misspelt dry run registers nobody."""
    async with a_house() as house:
        event = await house.open_event()
        _, problem = await send(house, event, LIST, query=f"?{query}")
        assert problem["status"] == 400
        assert await people(house, event) == []
