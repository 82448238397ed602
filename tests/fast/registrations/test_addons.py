"""Add-ons that wait for a place, as people and organizers see them."""

from __future__ import annotations

from typing import Any

from tests.support.house import House, a_house, lines, person
from tests.support.imports.files import send
from tests.support.imports.sheets import column

WORKSHOP = {"key": "workshop", "title": "Workshop", "pools": ["workshop"], "addon_to": []}


async def a_conference(house: House) -> str:
    """An event with five seats, and a workshop for one."""
    await house.adopted()
    return await house.open_event(
        pools=[{"key": "main", "capacity": 5}, {"key": "workshop", "capacity": 1}],
        categories=[{"key": "std", "title": "Standard", "pools": ["main"]}, WORKSHOP],
        waitlist={"size": 10},
    )


async def registered(house: House, event: str, name: str) -> dict[str, Any]:
    """Somebody who wants to join the workshop."""
    body = person(name) | {"seats": [{"category": "std", "addons": ["workshop"]}]}
    answer = await house.register(event, body)
    assert answer.status_code == 201, answer.text
    made: dict[str, Any] = answer.json()
    return made


async def test_people_see_the_place_of_their_addon_in_line():
    """When they register and later, also after somebody before them left. One with a place has none in
    line."""
    async with a_house() as house:
        event = await a_conference(house)
        made = [await registered(house, event, name) for name in ("Ada", "Bob", "Eve")]
        addons = [each["registration"]["seats"][1] for each in made]
        assert [each["status"] for each in addons] == ["active", "waiting", "waiting"]
        assert [each.get("waitlist_ahead") for each in addons] == [None, 0, 1]
        seats = (await house.public.get(f"/v1/events/{event}/seats")).json()
        assert (seats["waiting"], seats["waiting_addons"]) == (0, {"workshop": 2})
        await house.public.post(f"/v1/registrations/{made[1]['link']}/cancel")
        view = (await house.public.get(f"/v1/registrations/{made[2]['link']}")).json()
        assert view["registration"]["seats"][1]["waitlist_ahead"] == 0


async def test_a_dry_run_counts_with_addons_that_wait():
    """It says what the import then does."""
    async with a_house() as house:
        event = await a_conference(house)
        for name in ("Ada", "Bob"):
            await registered(house, event, name)
        content = "name,email,category\n" + "".join(f"P{n},p{n}@example.org,std\n" for n in range(4))
        tried, _ = await send(house, event, content, query="?dry_run=true")
        done, _ = await send(house, event, content)
        assert column(tried, "status") == column(done, "status") == [*["confirmed"] * 3, "waitlisted"]


async def test_organizers_find_registrations_by_payment_and_category():
    """In lists and exports, together with other conditions and in pages; what does not exist is an error."""
    async with a_house() as house:
        await house.adopted()
        dinner = {"key": "dinner", "title": "Dinner", "pools": ["main"], "price": {"amount_minor": 900}}
        event = await house.open_event(
            pools=[{"key": "main", "capacity": 50}],
            categories=[{"key": "std", "title": "Standard", "pools": ["main"]}, dinner | {"addon_to": []}],
            payment={"at_door": True},
        )
        free = person("Ada")
        eats = {"seats": [{"category": "std", "addons": ["dinner"]}]}
        for body in (free, person("Bob") | eats, person("Eve") | eats, person("Ida") | eats):
            assert (await house.register(event, body)).status_code == 201
        path = f"/v1/events/{event}/registrations"

        async def names(**query: str) -> list[str]:
            answer = await house.organizer.get(path, params=query)
            assert answer.status_code == 200, answer.text
            return [row["contact"]["name"] for row in answer.json()["items"]]

        (paid,) = (await house.organizer.get(path, params={"email": "eve@example.org"})).json()["items"]
        recorded = await house.organizer.post(
            f"/v1/registrations/{paid['id']}/payments", json={"amount_minor": 900}
        )
        assert recorded.status_code == 200, recorded.text
        assert await names(payment="due") == ["Bob", "Ida"]
        assert await names(payment="paid,refund_owed") == ["Eve"]
        assert await names(category="dinner", email="ada@example.org") == []
        assert await names(category="dinner", status="confirmed") == ["Bob", "Eve", "Ida"]
        first = (await house.organizer.get(path, params={"payment": "due", "limit": "1"})).json()
        assert await names(payment="due", cursor=first["next_cursor"]) == ["Ida"]
        exported = await house.organizer.get(f"/v1/events/{event}/export", params={"payment": "due"})
        assert [row["contact"]["name"] for row in lines(exported.text)] == ["Bob", "Ida"]
        for query in (
            {"payment": "owed"},
            {"category": "lunch"},
            {"payment": "paid", "cursor": first["next_cursor"]},
        ):
            assert (await house.organizer.get(path, params=query)).status_code == 400
