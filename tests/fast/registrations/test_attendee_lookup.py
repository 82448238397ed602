"""Attendees whom a contact registered: found by their own address, and erased without the contact.

Since rules version 4, those with an own address have own encrypted data. Before, the contact's data named
them. All of this works for both.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from typing import Any

import pytest

from tests.support.house import House, a_house, person, strong_key
from tests.support.registrations.erasure import erase, readable
from tests.support.rules_versions import TICKETING
from veltrix.ops.audit import audit

GINA = {"name": "Gina Guest", "email": "gina@example.org"}
HUGO = {"name": "Hugo Guest", "email": "hugo@example.org"}


@pytest.fixture(params=[TICKETING - 1, TICKETING])
async def house(request: pytest.FixtureRequest) -> AsyncIterator[House]:
    """A house in which guests are part of the contact's data, and one in which they have their own."""
    async with a_house(rules_version=request.param) as opened:
        await opened.adopted()
        yield opened


@pytest.fixture
async def newest() -> AsyncIterator[House]:
    """A house in which guests have own data."""
    async with a_house() as opened:
        await opened.adopted()
        yield opened


def party(*guests: dict[str, str], name: str = "Ada") -> dict[str, Any]:
    """A registration of a contact with guests, each of whom has an answer of their own."""
    seats = [{"category": "std", "attendee": guest, "answers": {"diet": guest["name"]}} for guest in guests]
    return person(name) | {"seats": [{"category": "std", "answers": {"diet": name}}, *seats]}


async def an_event(house: House) -> str:
    """An event with room, that asks everybody what they eat."""
    diet = {"key": "diet", "label": "Diet", "kind": "text", "scope": "seat"}
    return await house.open_event(pools=[{"key": "main", "capacity": 100}], form={"questions": [diet]})


async def found(house: House, event: str, email: str) -> list[dict[str, Any]]:
    """What a search by address finds."""
    answer = await house.organizer.get(f"/v1/events/{event}/registrations", params={"email": email})
    assert answer.status_code == 200, answer.text
    items: list[dict[str, Any]] = answer.json()["items"]
    return items


async def report(house: House, email: str) -> dict[str, Any]:
    """The personal-data report."""
    answer = await house.organizer.get("/v1/people/export", params={"email": email})
    assert answer.status_code == 200, answer.text
    kept: dict[str, Any] = answer.json()
    return kept


async def test_a_search_finds_guests_and_says_which_seat_is_theirs(house: House):
    """However the address is written; a contact has the seats that nobody else was named for."""
    event = await an_event(house)
    made = (await house.register(event, party(GINA, HUGO))).json()["registration"]
    await house.register(event, party(name="Eve"))
    numbers = [seat["number"] for seat in made["seats"]]
    for email, seats in (
        ("GINA@Example.org", numbers[1:2]),
        ("hugo@example.org", numbers[2:]),
        ("ada@example.org", numbers[:1]),
    ):
        [row] = await found(house, event, email)
        assert (row["id"], row["matching_seats"]) == (made["id"], seats)
    assert await found(house, event, "nobody@example.org") == []


async def test_a_search_has_pages(house: House):
    """Each registration comes once, by arrival."""
    event = await an_event(house)
    made = [
        (await house.register(event, party(GINA, name=name))).json()["registration"]["id"]
        for name in ("Ada", "Eve", "Ida")
    ]
    seen, query = [], {"email": GINA["email"], "limit": "2"}
    while True:
        answer = await house.organizer.get(f"/v1/events/{event}/registrations", params=query)
        seen += [row["id"] for row in answer.json()["items"]]
        if answer.json()["next_cursor"] is None:
            break
        query["cursor"] = answer.json()["next_cursor"]
    assert seen == made


async def test_a_guest_s_report_has_nothing_of_others(house: House):
    """Name, address, seat, ticket and answers are the guest's; neither the contact's nor another guest's."""
    event = await an_event(house)
    made = (await house.register(event, party(GINA, HUGO))).json()["registration"]
    kept = await report(house, GINA["email"])
    [of_event] = kept["events"]
    [seat] = of_event["seats"]
    assert (seat["number"], seat["ticket"]) == (made["seats"][1]["number"], made["seats"][1]["ticket"])
    assert (seat["name"], seat["email"]) == (GINA["name"], GINA["email"])
    assert seat["answers"] == {"diet": GINA["name"]}
    assert "Ada" not in str(kept) and "ada@" not in str(kept) and "Hugo" not in str(kept)


async def test_a_guest_is_erased_and_nobody_else(house: House):
    """Every request that named them is covered: the registration as it is and as it was, a repeated request,
    one under a used key, a refused one. Contact and other guests stay, and the audit passes."""
    event = await an_event(house)
    key = strong_key()
    made = (await house.register(event, party(GINA, HUGO), idempotency_key=key)).json()["registration"]
    path = f"/v1/registrations/{made['id']}"
    assert (await house.register(event, party(GINA, HUGO), idempotency_key=key)).status_code == 201
    assert (await house.register(event, party(GINA), idempotency_key=key)).status_code == 422
    refused = await house.register(event, party(GINA) | {"seats": party(GINA)["seats"] * 6})
    assert refused.status_code == 422
    changed = await house.organizer.patch(path, json={"metadata": {"table": "7"}})
    assert changed.status_code == 200, changed.text
    other = (await house.register(event, party(HUGO, name="Eve"))).json()["registration"]["id"]
    assert "gina@" in await readable(house, event)

    await erase(house, event, GINA["email"])
    left = await readable(house, event)
    assert "Gina" not in left and "gina@" not in left
    shown = (await house.organizer.get(path)).json()
    assert (shown["contact"]["name"], shown["metadata"]) == ("Ada", {"table": "7"})
    seats = shown["registration"]["seats"]
    assert [seat["attendee"] for seat in seats] == [None, None, HUGO]
    assert [seat["answers"] for seat in seats] == [{"diet": "Ada"}, {}, {"diet": "Hugo Guest"}]
    assert (await house.organizer.get(f"/v1/registrations/{other}")).json()["contact"]["name"] == "Eve"
    assert await found(house, event, GINA["email"]) == []
    assert (await report(house, GINA["email"]))["events"][0]["seats"] == []
    assert len(await found(house, event, HUGO["email"])) == 2
    await erase(house, event, "ada@example.org")  # what was encrypted anew is the contact's still
    assert "Ada" not in await readable(house, event)
    await house.pause()
    assert (await audit(house.log, house.ledger, lambda *_: None)).passed


async def test_a_guest_of_a_cancelled_registration_is_erased(house: House):
    """The contact can still be read, though nothing of the registration can be changed any more."""
    event = await an_event(house)
    made = (await house.register(event, party(GINA))).json()["registration"]["id"]
    await house.organizer.post(f"/v1/registrations/{made}/cancel")
    await house.organizer.post(f"/v1/events/{event}/cancel")
    await erase(house, event, GINA["email"])
    assert "gina@" not in await readable(house, event)
    shown = (await house.organizer.get(f"/v1/registrations/{made}")).json()
    assert shown["contact"]["name"] == "Ada"


async def test_a_guest_of_a_registration_that_was_handed_on_is_erased(house: House):
    """Neither the data of the former holder nor that of the present one names them."""
    event = await an_event(house)
    made = (await house.register(event, party(GINA))).json()["registration"]
    path = f"/v1/registrations/{made['id']}"
    seat = made["seats"][1]["number"]
    contact = {"name": "Hugo", "email": HUGO["email"]}
    assert (
        await house.organizer.post(f"{path}/transfer", json={"contact": contact, "seat": seat})
    ).is_success
    await erase(house, event, GINA["email"])
    assert "gina@" not in await readable(house, event)
    [theirs] = await found(house, event, HUGO["email"])
    assert len(theirs["matching_seats"]) == 1
    assert (await house.organizer.post(f"{path}/transfer", json={"contact": contact})).is_success
    await erase(house, event, HUGO["email"])
    assert "Ada" in await readable(house, event)


@pytest.mark.parametrize("changes", [1, 4])
async def test_no_change_brings_an_erased_guest_back(house: House, changes: int):
    """The contact changes the registration while the guest is erased: each change is kept or refused, and
    neither leaves anything of the guest that can be read."""
    event = await an_event(house)
    made = (await house.register(event, party(GINA))).json()["registration"]["id"]
    path = f"/v1/registrations/{made}"
    erasing = asyncio.create_task(erase(house, event, GINA["email"]))
    answers = await asyncio.gather(
        *(house.organizer.patch(path, json={"metadata": {f"n{n}": "1"}}) for n in range(changes))
    )
    await erasing
    kept = [n for n, answer in enumerate(answers) if answer.status_code == 200]
    assert {answer.status_code for answer in answers} <= {200, 409}
    shown = (await house.organizer.get(path)).json()
    assert shown["contact"]["name"] == "Ada"
    assert shown["metadata"] == {f"n{n}": "1" for n in kept}
    left = ["gina@"]

    async def look() -> None:
        while "gina@" in left[0]:
            left[0] = await readable(house, event)
            await asyncio.sleep(0)

    await asyncio.wait_for(look(), 30)


async def test_who_is_contact_and_guest_is_erased_as_both(house: House):
    """Their own registration cannot be read any more, and the one of the contact who named them can."""
    event = await an_event(house)
    own = (await house.register(event, party(HUGO, name="Gina"))).json()["registration"]["id"]
    other = (await house.register(event, party(GINA))).json()["registration"]["id"]
    assert {row["id"] for row in await found(house, event, GINA["email"])} == {own, other}
    await erase(house, event, GINA["email"])
    assert (await house.organizer.get(f"/v1/registrations/{own}")).json()["erased"] is True
    assert (await house.organizer.get(f"/v1/registrations/{other}")).json()["contact"]["name"] == "Ada"
    assert "gina" not in (await readable(house, event)).lower()


async def test_erasing_a_contact_keeps_guests_with_own_data(newest: House):
    """Whom the contact named without an address is part of their data and goes with it."""
    house = newest
    event = await an_event(house)
    made = (await house.register(event, party(GINA, {"name": "Ida Guest"}))).json()["registration"]
    await erase(house, event, "ada@example.org")
    left = await readable(house, event)
    assert "gina@" in left and "Ada" not in left and "Ida" not in left
    shown = (await house.organizer.get(f"/v1/registrations/{made['id']}")).json()
    assert shown["erased"] is True
    assert [seat["attendee"] for seat in shown["registration"]["seats"]] == [None, GINA, None]


async def test_what_guests_change_themselves_is_theirs(newest: House):
    """It stays when the contact is erased, is reported to them, and goes when they are erased."""
    house = newest
    event = await an_event(house)
    made = (await house.register(event, party(GINA))).json()["registration"]
    link = house.signer.seat_link(made["id"], made["seats"][1]["number"], 1)
    changed = await house.public.patch(
        f"/v1/registrations/{link}",
        json={"contact": {"name": "Georgina"}},
        headers={"idempotency-key": strong_key()},
    )
    assert changed.status_code == 200, changed.text
    await erase(house, event, "ada@example.org")
    assert "Georgina" in await readable(house, event)
    [of_event] = (await report(house, GINA["email"]))["events"]
    assert [each["name"] for each in of_event["seats"]] == ["Georgina"]
    assert [each["request"] for each in of_event["decisions"]] == ["change_answers"]
    assert [each["data"]["name"] for each in of_event["decisions"]] == ["Georgina"]
    await erase(house, event, GINA["email"])
    assert await readable(house, event) == ""


async def test_a_ticket_that_was_passed_on_is_in_its_new_holders_report(newest: House):
    """With the data that they gave, and nothing of the giver, whose report has nothing of them."""
    house = newest
    event = await an_event(house)
    made = (await house.register(event, party(GINA))).json()["registration"]
    body = {"contact": HUGO, "seat": made["seats"][0]["number"]}
    assert (await house.organizer.post(f"/v1/registrations/{made['id']}/transfer", json=body)).is_success
    kept = await report(house, HUGO["email"])
    [of_event] = kept["events"]
    [registration] = of_event["registrations"]
    [decision] = of_event["decisions"]
    assert registration["id"] == decision["registration"] != made["id"]
    assert decision["data"]["email"] == HUGO["email"]
    assert "Ada" not in str(kept) and "Hugo" not in str(await report(house, "ada@example.org"))
