"""Guests (attendees registered by a contact) can be found, exported and erased by their own e-mail address.

A guest with an address has a separate encrypted payload, but stored orders may have their guests in the
contact's payload. Most tests run with both layouts.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from typing import Any
from unittest.mock import patch

import pytest

from tests.support.platform import Platform, new_idempotency_key, order_body, running_platform
from tests.support.registrations.erasure import decryptable_data, erase
from tests.support.registrations.guests import keep_guests_in_contact_data
from veltrix.ops.audit import audit

pytestmark = pytest.mark.extended

GINA = {"name": "Gina Guest", "email": "gina@example.org"}
HUGO = {"name": "Hugo Guest", "email": "hugo@example.org"}
RECORDED_PARTY = "privacy/guests-in-contact-data"
"""Rules 3 decided `party(GINA, HUGO)`, so nothing has the hashes of the guests' addresses."""


@pytest.fixture(params=[False, True], ids=["in the contact's data", "own data"])
async def platform(
    request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch
) -> AsyncIterator[Platform]:
    """Yield a platform for each of the two layouts of guest data."""
    if not request.param:
        keep_guests_in_contact_data(monkeypatch)
    async with running_platform() as opened:
        await opened.wait_for_rules_adoption()
        yield opened


@pytest.fixture
async def newest_platform() -> AsyncIterator[Platform]:
    """Yield a platform on which guests have separate payloads."""
    async with running_platform() as opened:
        await opened.wait_for_rules_adoption()
        yield opened


def party(*guests: dict[str, str], name: str = "Ada") -> dict[str, Any]:
    """Return a registration body for a contact and guests, each with their own answer."""
    tickets = [{"category": "std", "attendee": guest, "answers": {"diet": guest["name"]}} for guest in guests]
    return order_body(name) | {"seats": [{"category": "std", "answers": {"diet": name}}, *tickets]}


async def open_diet_event(platform: Platform) -> str:
    """Open an event that asks each attendee about their diet."""
    diet = {"key": "diet", "label": "Diet", "kind": "text", "scope": "seat"}
    return await platform.open_event(pools=[{"key": "main", "capacity": 100}], form={"questions": [diet]})


async def search_by_email(platform: Platform, event: str, email: str) -> list[dict[str, Any]]:
    response = await platform.organizer.get(f"/v1/events/{event}/registrations", params={"email": email})
    assert response.status_code == 200, response.text
    items: list[dict[str, Any]] = response.json()["items"]
    return items


async def export_person(platform: Platform, email: str) -> dict[str, Any]:
    response = await platform.organizer.get("/v1/people/export", params={"email": email})
    assert response.status_code == 200, response.text
    export: dict[str, Any] = response.json()
    return export


async def test_search_by_address_returns_the_matching_tickets(platform: Platform):
    """The search ignores case. The contact matches the tickets that name no attendee."""
    event = await open_diet_event(platform)
    created = (await platform.register(event, party(GINA, HUGO))).json()["registration"]
    await platform.register(event, party(name="Eve"))
    numbers = [ticket["number"] for ticket in created["seats"]]
    for email, tickets in (
        ("GINA@Example.org", numbers[1:2]),
        ("hugo@example.org", numbers[2:]),
        ("ada@example.org", numbers[:1]),
    ):
        [row] = await search_by_email(platform, event, email)
        assert (row["id"], row["matching_seats"]) == (created["id"], tickets)
    assert await search_by_email(platform, event, "nobody@example.org") == []


async def test_search_is_paginated_in_arrival_order(platform: Platform):
    event = await open_diet_event(platform)
    created_ids = [
        (await platform.register(event, party(GINA, name=name))).json()["registration"]["id"]
        for name in ("Ada", "Eve", "Ida")
    ]
    listed_ids = []
    query = {"email": GINA["email"], "limit": "2"}
    while True:
        response = await platform.organizer.get(f"/v1/events/{event}/registrations", params=query)
        listed_ids += [row["id"] for row in response.json()["items"]]
        if response.json()["next_cursor"] is None:
            break
        query["cursor"] = response.json()["next_cursor"]
    assert listed_ids == created_ids


@pytest.mark.parametrize("snapshot", ["", RECORDED_PARTY])
async def test_guests_export_has_no_data_of_others(snapshot: str):
    async with running_platform(snapshot=snapshot) as platform:
        if snapshot:
            created = platform.recorded["order"]
        else:
            event = await open_diet_event(platform)
            created = (await platform.register(event, party(GINA, HUGO))).json()["registration"]
        export = await export_person(platform, GINA["email"])
    [event_data] = export["events"]
    [ticket] = event_data["seats"]
    assert ticket["number"] == created["seats"][1]["number"]
    assert ticket["ticket"] == created["seats"][1]["ticket"]
    assert (ticket["name"], ticket["email"]) == (GINA["name"], GINA["email"])
    assert ticket["answers"] == {"diet": GINA["name"]}
    assert "Ada" not in str(export) and "ada@" not in str(export) and "Hugo" not in str(export)


async def test_a_guest_of_a_recorded_order_is_found_and_erased():
    async with running_platform(snapshot=RECORDED_PARTY) as platform:
        event = platform.recorded["event"]
        assert len(await search_by_email(platform, event, GINA["email"])) == 1
        await erase(platform, event, GINA["email"])
        remaining = await decryptable_data(platform, event)
        assert [name for name in ("Ada", "Gina", "gina@", "Hugo") if name in remaining] == ["Ada", "Hugo"]


async def test_export_finds_a_guest_who_was_named_by_an_edit(newest_platform: Platform):
    """Such a guest is part of the contact's payload, and has no hash."""
    event = await open_diet_event(newest_platform)
    created = (await newest_platform.register(event, order_body(tickets=2))).json()["registration"]
    change = {"seats": [{"number": 2, "attendee": GINA}]}
    (
        await newest_platform.organizer.patch(f"/v1/registrations/{created['id']}", json=change)
    ).raise_for_status()
    [event_data] = (await export_person(newest_platform, GINA["email"]))["events"]
    assert [ticket["number"] for ticket in event_data["seats"]] == [2]
    assert (await export_person(newest_platform, HUGO["email"]))["events"] == []


async def test_export_reads_no_key_of_a_stranger(newest_platform: Platform):
    platform = newest_platform
    events = [await open_diet_event(platform) for _ in range(2)]
    await platform.register(events[0], party(GINA))
    strangers = [
        (await platform.register(event, party(name="Eve"))).json()["registration"] for event in events
    ]
    foreign_keys = {
        (await platform.ledger.registration(stranger["id"])).payload.key_id for stranger in strangers
    }
    with patch.object(platform.vault, "keys", wraps=platform.vault.keys) as read_keys:
        export = await export_person(platform, GINA["email"])
    assert [event_data["event"] for event_data in export["events"]] == events[:1]
    assert foreign_keys.isdisjoint(key for call in read_keys.call_args_list for key in call.args[0])


async def test_a_guest_is_erased_and_nobody_else(platform: Platform):
    """The erasure must cover every request that named the guest, including retried, conflicting and
    refused ones.
    """
    event = await open_diet_event(platform)
    key = new_idempotency_key()
    created = (await platform.register(event, party(GINA, HUGO), idempotency_key=key)).json()["registration"]
    path = f"/v1/registrations/{created['id']}"
    assert (await platform.register(event, party(GINA, HUGO), idempotency_key=key)).status_code == 201
    assert (await platform.register(event, party(GINA), idempotency_key=key)).status_code == 422
    refused = await platform.register(event, party(GINA) | {"seats": party(GINA)["seats"] * 6})
    assert refused.status_code == 422
    changed = await platform.organizer.patch(path, json={"metadata": {"table": "7"}})
    assert changed.status_code == 200, changed.text
    other = (await platform.register(event, party(HUGO, name="Eve"))).json()["registration"]["id"]
    assert "gina@" in await decryptable_data(platform, event)

    await erase(platform, event, GINA["email"])
    remaining = await decryptable_data(platform, event)
    assert "Gina" not in remaining and "gina@" not in remaining
    view = (await platform.organizer.get(path)).json()
    assert (view["contact"]["name"], view["metadata"]) == ("Ada", {"table": "7"})
    tickets = view["registration"]["seats"]
    assert [ticket["attendee"] for ticket in tickets] == [None, None, HUGO]
    assert [ticket["answers"] for ticket in tickets] == [{"diet": "Ada"}, {}, {"diet": "Hugo Guest"}]
    assert (await platform.organizer.get(f"/v1/registrations/{other}")).json()["contact"]["name"] == "Eve"
    assert await search_by_email(platform, event, GINA["email"]) == []
    assert (await export_person(platform, GINA["email"]))["events"][0]["seats"] == []
    assert len(await search_by_email(platform, event, HUGO["email"])) == 2
    await erase(platform, event, "ada@example.org")  # re-encrypted data still belongs to the contact
    assert "Ada" not in await decryptable_data(platform, event)
    await platform.stop_processing()
    assert (await audit(platform.log, platform.ledger, lambda *_: None)).passed


async def test_a_guest_of_a_cancelled_registration_is_erased(platform: Platform):
    event = await open_diet_event(platform)
    registration_id = (await platform.register(event, party(GINA))).json()["registration"]["id"]
    await platform.organizer.post(f"/v1/registrations/{registration_id}/cancel")
    await platform.organizer.post(f"/v1/events/{event}/cancel")
    await erase(platform, event, GINA["email"])
    assert "gina@" not in await decryptable_data(platform, event)
    view = (await platform.organizer.get(f"/v1/registrations/{registration_id}")).json()
    assert view["contact"]["name"] == "Ada"


async def test_guest_is_erased_after_their_ticket_was_transferred(platform: Platform):
    event = await open_diet_event(platform)
    created = (await platform.register(event, party(GINA))).json()["registration"]
    path = f"/v1/registrations/{created['id']}"
    ticket = created["seats"][1]["number"]
    contact = {"name": "Hugo", "email": HUGO["email"]}
    assert (
        await platform.organizer.post(f"{path}/transfer", json={"contact": contact, "seat": ticket})
    ).is_success
    await erase(platform, event, GINA["email"])
    assert "gina@" not in await decryptable_data(platform, event)
    [received] = await search_by_email(platform, event, HUGO["email"])
    assert len(received["matching_seats"]) == 1
    assert (await platform.organizer.post(f"{path}/transfer", json={"contact": contact})).is_success
    await erase(platform, event, HUGO["email"])
    assert "Ada" in await decryptable_data(platform, event)


@pytest.mark.parametrize("changes", [1, 4])
async def test_concurrent_change_does_not_restore_an_erased_guest(platform: Platform, changes: int):
    event = await open_diet_event(platform)
    registration_id = (await platform.register(event, party(GINA))).json()["registration"]["id"]
    path = f"/v1/registrations/{registration_id}"
    erasing = asyncio.create_task(erase(platform, event, GINA["email"]))
    responses = await asyncio.gather(
        *(platform.organizer.patch(path, json={"metadata": {f"n{n}": "1"}}) for n in range(changes))
    )
    await erasing
    accepted = [n for n, response in enumerate(responses) if response.status_code == 200]
    assert {response.status_code for response in responses} <= {200, 409}
    view = (await platform.organizer.get(path)).json()
    assert view["contact"]["name"] == "Ada"
    assert view["metadata"] == {f"n{n}": "1" for n in accepted}
    remaining = ["gina@"]

    async def wait_until_erased() -> None:
        while "gina@" in remaining[0]:
            remaining[0] = await decryptable_data(platform, event)
            await asyncio.sleep(0)

    await asyncio.wait_for(wait_until_erased(), 30)


async def test_person_is_erased_both_as_contact_and_as_guest(platform: Platform):
    event = await open_diet_event(platform)
    own = (await platform.register(event, party(HUGO, name="Gina"))).json()["registration"]["id"]
    other = (await platform.register(event, party(GINA))).json()["registration"]["id"]
    assert {row["id"] for row in await search_by_email(platform, event, GINA["email"])} == {own, other}
    await erase(platform, event, GINA["email"])
    assert (await platform.organizer.get(f"/v1/registrations/{own}")).json()["erased"] is True
    assert (await platform.organizer.get(f"/v1/registrations/{other}")).json()["contact"]["name"] == "Ada"
    assert "gina" not in (await decryptable_data(platform, event)).lower()


async def test_erasing_a_contact_keeps_guests_with_own_data(newest_platform: Platform):
    """A guest without an address is part of the contact's payload and is erased with it."""
    platform = newest_platform
    event = await open_diet_event(platform)
    created = (await platform.register(event, party(GINA, {"name": "Ida Guest"}))).json()["registration"]
    await erase(platform, event, "ada@example.org")
    remaining = await decryptable_data(platform, event)
    assert "gina@" in remaining and "Ada" not in remaining and "Ida" not in remaining
    view = (await platform.organizer.get(f"/v1/registrations/{created['id']}")).json()
    assert view["erased"] is True
    assert [ticket["attendee"] for ticket in view["registration"]["seats"]] == [None, GINA, None]


async def test_guests_own_change_is_exported_and_erased_only_with_the_guest(newest_platform: Platform):
    platform = newest_platform
    event = await open_diet_event(platform)
    created = (await platform.register(event, party(GINA))).json()["registration"]
    link = platform.signer.ticket_link(created["id"], created["seats"][1]["number"], holder=1)
    changed = await platform.public.patch(
        f"/v1/registrations/{link}",
        json={"contact": {"name": "Georgina"}},
        headers={"idempotency-key": new_idempotency_key()},
    )
    assert changed.status_code == 200, changed.text
    await erase(platform, event, "ada@example.org")
    assert "Georgina" in await decryptable_data(platform, event)
    [event_data] = (await export_person(platform, GINA["email"]))["events"]
    assert [ticket["name"] for ticket in event_data["seats"]] == ["Georgina"]
    assert [decision["request"] for decision in event_data["decisions"]] == ["change_answers"]
    assert [decision["data"]["name"] for decision in event_data["decisions"]] == ["Georgina"]
    await erase(platform, event, GINA["email"])
    assert await decryptable_data(platform, event) == ""


async def test_transferred_ticket_is_in_the_new_holders_export_without_the_senders_data(
    newest_platform: Platform,
):
    platform = newest_platform
    event = await open_diet_event(platform)
    created = (await platform.register(event, party(GINA))).json()["registration"]
    body = {"contact": HUGO, "seat": created["seats"][0]["number"]}
    assert (
        await platform.organizer.post(f"/v1/registrations/{created['id']}/transfer", json=body)
    ).is_success
    export = await export_person(platform, HUGO["email"])
    [event_data] = export["events"]
    [registration] = event_data["registrations"]
    [decision] = event_data["decisions"]
    assert registration["id"] == decision["registration"] != created["id"]
    assert decision["data"]["email"] == HUGO["email"]
    assert "Ada" not in str(export) and "Hugo" not in str(await export_person(platform, "ada@example.org"))
