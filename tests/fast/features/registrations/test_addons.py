"""Tests of waitlists for add-ons, and of filtering registrations by add-on and payment status.

An add-on is a ticket type (`category`) with `addon_to`, where an empty list allows it with any ticket. It
follows its ticket in the registration's `seats`. A pool is a capacity that ticket types draw from.
"""

from __future__ import annotations

from typing import Any

from tests.support.imports.files import import_file
from tests.support.imports.sheets import column
from tests.support.platform import Platform, order_body, parse_ndjson, running_platform

WORKSHOP = {"key": "workshop", "title": "Workshop", "pools": ["workshop"], "addon_to": []}


async def open_conference(platform: Platform) -> str:
    """Open an event with five seats and a one-seat workshop."""
    await platform.wait_for_rules_adoption()
    return await platform.open_event(
        pools=[{"key": "main", "capacity": 5}, {"key": "workshop", "capacity": 1}],
        categories=[{"key": "std", "title": "Standard", "pools": ["main"]}, WORKSHOP],
        waitlist={"size": 10},
    )


async def register_with_workshop(platform: Platform, event: str, name: str) -> dict[str, Any]:
    body = order_body(name) | {"seats": [{"category": "std", "addons": ["workshop"]}]}
    response = await platform.register(event, body)
    assert response.status_code == 201, response.text
    created: dict[str, Any] = response.json()
    return created


async def test_waitlisted_addon_shows_its_current_position():
    async with running_platform() as platform:
        event = await open_conference(platform)
        created = [await register_with_workshop(platform, event, name) for name in ("Ada", "Bob", "Eve")]
        addons = [body["registration"]["seats"][1] for body in created]
        assert [addon["status"] for addon in addons] == ["active", "waiting", "waiting"]
        assert [addon.get("waitlist_ahead") for addon in addons] == [None, 0, 1]
        seats = (await platform.public.get(f"/v1/events/{event}/seats")).json()
        assert (seats["waiting"], seats["waiting_addons"]) == (0, {"workshop": 2})
        await platform.public.post(f"/v1/registrations/{created[1]['link']}/cancel")
        view = (await platform.public.get(f"/v1/registrations/{created[2]['link']}")).json()
        assert view["registration"]["seats"][1]["waitlist_ahead"] == 0


async def test_dry_run_matches_the_import_if_addons_are_waitlisted():
    async with running_platform() as platform:
        event = await open_conference(platform)
        for name in ("Ada", "Bob"):
            await register_with_workshop(platform, event, name)
        content = "name,email,category\n" + "".join(f"P{n},p{n}@example.org,std\n" for n in range(4))
        dry_run, _ = await import_file(platform, event, content, query="?dry_run=true")
        imported, _ = await import_file(platform, event, content)
        assert column(dry_run, "status") == column(imported, "status") == [*["confirmed"] * 3, "waitlisted"]


async def test_lists_and_exports_filter_by_payment_status_and_ticket_type():
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        dinner = {"key": "dinner", "title": "Dinner", "pools": ["main"], "price": {"amount_minor": 900}}
        event = await platform.open_event(
            pools=[{"key": "main", "capacity": 50}],
            categories=[{"key": "std", "title": "Standard", "pools": ["main"]}, dinner | {"addon_to": []}],
            payment={"at_door": True},
        )
        free = order_body("Ada")
        with_dinner = {"seats": [{"category": "std", "addons": ["dinner"]}]}
        for body in (
            free,
            order_body("Bob") | with_dinner,
            order_body("Eve") | with_dinner,
            order_body("Ida") | with_dinner,
        ):
            assert (await platform.register(event, body)).status_code == 201
        path = f"/v1/events/{event}/registrations"

        async def names(**query: str) -> list[str]:
            response = await platform.organizer.get(path, params=query)
            assert response.status_code == 200, response.text
            return [row["contact"]["name"] for row in response.json()["items"]]

        (paid,) = (await platform.organizer.get(path, params={"email": "eve@example.org"})).json()["items"]
        recorded = await platform.organizer.post(
            f"/v1/registrations/{paid['id']}/payments", json={"amount_minor": 900}
        )
        assert recorded.status_code == 200, recorded.text
        assert await names(payment="due") == ["Bob", "Ida"]
        assert await names(payment="paid,refund_owed") == ["Eve"]
        assert await names(category="dinner", email="ada@example.org") == []
        assert await names(category="dinner", status="confirmed") == ["Bob", "Eve", "Ida"]
        first = (await platform.organizer.get(path, params={"payment": "due", "limit": "1"})).json()
        assert await names(payment="due", cursor=first["next_cursor"]) == ["Ida"]
        exported = await platform.organizer.get(f"/v1/events/{event}/export", params={"payment": "due"})
        assert [row["contact"]["name"] for row in parse_ndjson(exported.text)] == ["Bob", "Ida"]
        for query in (
            {"payment": "owed"},
            {"category": "lunch"},
            {"payment": "paid", "cursor": first["next_cursor"]},
        ):
            assert (await platform.organizer.get(path, params=query)).status_code == 400
