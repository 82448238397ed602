"""Tests the list of an organization's people, its search, and what one person has."""

import asyncio

import pytest

from tests.support.payments.shop import eventually
from tests.support.people import PAID, found_names, list_people, place_order, read_person, ticket_for
from tests.support.platform import running_platform
from veltrix.domain import limits
from veltrix.features.people import name_cache
from veltrix.foundation.web.authentication import new_api_key
from veltrix.ports.access import Scope

PERMISSIONS = {
    "version": 1,
    "questions": [
        {"key": "news", "label": "Send me news", "kind": "permission"},
        {"key": "photos", "label": "Photos of me", "kind": "permission", "scope": "seat"},
    ],
}


async def test_a_person_is_listed_once_with_all_orders_and_the_latest_event_first():
    async with running_platform() as platform:
        early = await platform.open_event(starts_at="2030-01-05T10:00", ends_at="2030-01-05T12:00")
        late = await platform.open_event()
        await place_order(platform, early, "Bo")
        await place_order(platform, early, contact={"name": "A. Byron", "email": "ADA@example.org"})
        await place_order(platform, late, seats=[ticket_for("Tim", "ada@example.org"), ticket_for("Kid")])
        first = await list_people(platform, limit=1)
        second = await list_people(platform, limit=1, cursor=first["next_cursor"])
        assert (first["total"], first["complete"], second["next_cursor"]) == (2, True, None)
        assert [
            (person["name"], person["email"], person["orders"], person["latest_event"]["id"])
            for person in first["items"] + second["items"]
        ] == [("Ada", "ada@example.org", 2, late), ("Bo", "bo@example.org", 1, early)]
        assert (await list_people(platform, "Ada@Example.org"))["items"] == first["items"]
        (by_other_name,) = (await list_people(platform, "byron"))["items"]
        assert (by_other_name["name"], by_other_name["orders"]) == ("A. Byron", 2)


async def test_a_buyer_who_repeats_their_name_on_a_ticket_is_found_once():
    async with running_platform() as platform:
        for spelling in ("Ada", "ADA"):
            order = await place_order(platform, await platform.open_event(), seats=[ticket_for(spelling)])
        for text in ("ada", order["seats"][0]["ticket"]):
            (person,) = (await list_people(platform, text))["items"]
            assert (person["email"], person["orders"]) == ("ada@example.org", 2)


async def test_a_search_matches_the_beginnings_of_words():
    async with running_platform() as platform:
        event = await platform.open_event()
        guests = [ticket_for("Grace Hopper", "grace@navy.example"), ticket_for("Kid Müller")]
        await place_order(
            platform, event, contact={"name": "Jo Müller-Lenz", "email": "j@example.org"}, seats=guests
        )
        await place_order(platform, event, contact={"name": "山田太郎", "email": "y@example.org"})
        expected = {
            "hop gra": ["Grace Hopper"],
            "opper": [],
            "mueller": ["Jo Müller-Lenz", "Kid Müller"],
            "lenz": ["Jo Müller-Lenz"],
            "navy": ["Grace Hopper"],
            "grace@na": ["Grace Hopper"],
            "grace@navy.example": ["Grace Hopper"],
            "nobody@navy.example": [],
            "太郎": ["山田太郎"],
        }
        assert {text: await found_names(platform, text) for text in expected} == expected


async def test_a_ticket_code_finds_its_holder_and_not_the_same_number_in_another_event():
    async with running_platform() as platform:
        orders = [await place_order(platform, await platform.open_event(), name) for name in ("Ada", "Bo")]
        assert await found_names(platform, f"Code: {orders[1]['seats'][0]['ticket'].lower()}") == ["Bo"]
        path = f"/v1/registrations/{orders[0]['id']}"
        contact = {"name": "Cy", "email": "cy@example.org"}
        assert (await platform.organizer.post(f"{path}/transfer", json={"contact": contact})).is_success
        (ticket,) = (await platform.ledger.registration(orders[0]["id"])).tickets()
        new_code = platform.signer.ticket_code(orders[0]["event"], ticket.number, ticket.holder)
        assert await found_names(platform, new_code) == ["Cy"]
        assert await found_names(platform) == ["Ada", "Bo", "Cy"]
        (order,) = (await read_person(platform))["orders"]
        assert (order["role"], order["tickets"], order["upcoming"]) == ("former_holder", [], False)


async def test_a_corrected_address_moves_only_that_order():
    async with running_platform() as platform:
        moved, kept = [await place_order(platform, await platform.open_event()) for _ in range(2)]
        assert (await list_people(platform))["total"] == 1
        change = {"contact": {"email": "new@example.org"}}
        assert (await platform.organizer.patch(f"/v1/registrations/{moved['id']}", json=change)).is_success
        for email, order in {"ada@example.org": kept, "new@example.org": moved}.items():
            orders = (await read_person(platform, email))["orders"]
            assert [each["registration"] for each in orders] == [order["id"]]
        assert [person["orders"] for person in (await list_people(platform))["items"]] == [1, 1]


async def test_an_attendee_has_only_their_own_tickets_and_consents_and_no_amounts():
    async with running_platform() as platform:
        event = await platform.open_event(**PAID, form=PERMISSIONS)
        guest = ticket_for("Bo", "bo@example.org") | {"answers": {"photos": True}}
        tickets = [{"category": "std", "answers": {"photos": False}}, guest]
        await place_order(platform, event, seats=tickets, answers={"news": True})
        ada, bo = await read_person(platform), await read_person(platform, "bo@example.org")
        assert [
            (order["role"], len(order["tickets"]), order["due_minor"], order["upcoming"])
            for order in ada["orders"] + bo["orders"]
        ] == [("contact", 2, 3600, True), ("attendee", 1, 0, True)]
        assert [consent["text"] for consent in ada["consents"]] == ["Send me news"]
        assert [consent["text"] for consent in bo["consents"]] == ["Photos of me"]


async def test_a_member_who_is_limited_to_one_event_learns_nothing_about_the_others():
    async with running_platform() as platform:
        own, other = await platform.open_event(), await platform.open_event()
        await place_order(platform, own)
        key, secret = new_api_key("acme", [Scope.READ, Scope.WRITE], platform.entropy, platform.clock)
        platform.add_member_key(key, [own])
        member = platform.client(secret)
        paths = [f"/v1/people?q={text}" for text in ("", "a", "bo", "ada@example.org", "bo@example.org")]
        paths += [f"/v1/people/profile?email={name}@example.org" for name in ("ada", "bo")]
        before = [(await member.get(path)).raise_for_status().json() for path in paths]
        for name in "Ada", "Bo", "Cy":
            await place_order(platform, other, name)
        assert await found_names(platform) != ["Ada"]
        assert [(await member.get(path)).json() for path in paths] == before

        cy = {"email": "cy@example.org"}
        job = (await platform.organizer.post("/v1/people/erasures", json=cy)).json()
        assert (await member.get(f"/v1/jobs/{job['id']}")).status_code in (403, 404)
        assert (await member.post("/v1/people/erasures", json=cy)).status_code == 403
        assert (await member.get("/v1/name-expiry")).status_code == 403
        assert (await member.put("/v1/name-expiry", json={"months": 1})).status_code == 403
        assert (await member.post("/v1/name-expiry/counts", json={"months": 1})).status_code == 403


async def test_another_organizer_finds_nobody():
    async with running_platform() as platform:
        code = (await place_order(platform, await platform.open_event()))["seats"][0]["ticket"]
        assert await found_names(platform) == ["Ada"]
        other_key = await platform.new_key("read", organizer="other")
        platform.organizer.headers["authorization"] = f"Bearer {other_key}"
        for text in ("", "ada", "ada@example.org", code):
            assert await found_names(platform, text) == []


async def test_the_list_is_incomplete_until_the_background_task_has_read_the_rest(monkeypatch):
    async with running_platform() as platform:
        event = await platform.open_event()
        for name in ("Ada", "Bo", "Cy"):
            await place_order(platform, event, name)
        monkeypatch.setattr(name_cache, "_READ_IN_REQUEST_S", 0)
        monkeypatch.setattr(limits, "PAGE_MAX_ROWS", 1)
        assert (await list_people(platform))["complete"] is False
        await asyncio.sleep(1)
        page = await list_people(platform)
        assert (page["complete"], page["total"]) == (True, 3)


async def test_beyond_the_limit_the_latest_names_are_kept_and_an_address_is_still_found(monkeypatch):
    monkeypatch.setattr(limits, "SEARCH_CACHED_ROWS_MAX", 1)
    monkeypatch.setattr(limits, "EVENTS_READ_AT_ONCE", 1)
    async with running_platform() as platform:
        early = await platform.open_event(starts_at="2030-01-05T10:00", ends_at="2030-01-05T12:00")
        await place_order(platform, early, "Ada")
        await place_order(platform, await platform.open_event(), "Bo")
        assert (await found_names(platform), (await list_people(platform))["complete"]) == (["Bo"], False)
        assert await found_names(platform, "ada@example.org") == ["Ada"]


async def test_an_erased_name_leaves_the_memory_without_another_search():
    async with running_platform() as platform:
        event = await platform.open_event()
        await place_order(platform, event)
        assert await found_names(platform) == ["Ada"]
        await platform.organizer.post(f"/v1/events/{event}/erasures", json={"email": "ada@example.org"})

        async def is_forgotten():
            return not platform.service.features.names._names

        await eventually(is_forgotten)
        assert await found_names(platform) == []


@pytest.mark.parametrize("path", ["?cursor=x", "?q=" + "a" * 201, "/profile", "/profile?email=ada"])
async def test_a_wrong_query_is_refused(path):
    async with running_platform() as platform:
        assert (await platform.organizer.get(f"/v1/people{path}")).status_code in (400, 422)
