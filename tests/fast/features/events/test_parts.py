"""Tests of the API routes that change a single ticket type, access code or question of an event."""

import asyncio

from tests.support.platform import order_body, running_platform
from tests.support.site.camp import faulty_fields


async def test_a_new_price_changes_nothing_else():
    """The ticket type keeps its title and tax, and the others keep their prices."""
    async with running_platform() as platform:
        path = f"/v1/events/{await platform.open_event()}"
        await platform.organizer.patch(f"{path}/categories/std", json={"tax_percent": 19})
        expected = (await platform.organizer.get(path)).json()["categories"]
        expected[0]["price"]["amount_minor"] = 3000
        response = await platform.organizer.patch(
            f"{path}/categories/std", json={"price": {"amount_minor": 3000}}
        )
        assert response.json() == expected[0]
        assert (await platform.organizer.get(path)).json()["categories"] == expected


async def test_concurrent_changes_of_different_codes_all_succeed():
    """A code with a new text has a new id, and a removed code is no longer accepted."""
    async with running_platform() as platform:
        event = await platform.open_event()
        path = f"/v1/events/{event}/access-codes"
        added = await asyncio.gather(
            *(platform.organizer.post(path, json={"code": f"CODE-{number}"}) for number in range(3))
        )
        renamed, removed = await asyncio.gather(
            platform.organizer.patch(added[0].headers["location"], json={"code": "RENAMED"}),
            platform.organizer.delete(added[1].headers["location"]),
        )
        assert (renamed.json()["code"], removed.status_code) == ("RENAMED", 204)
        for code, is_valid in {"CODE-0": False, "CODE-1": False, "CODE-2": True, "RENAMED": True}.items():
            assert (await platform.register(event, order_body(access_code=code))).is_success == is_valid
        assert (await platform.organizer.get(f"{path}/{renamed.json()['id']}")).json()["used"] == 1


async def test_a_new_question_raises_the_form_version():
    """Buyers then have to answer the question."""
    async with running_platform() as platform:
        event = await platform.open_event()
        question = {"key": "diet", "label": "Diet", "required": True}
        await platform.organizer.post(f"/v1/events/{event}/questions", json=question)
        assert (await platform.public.get(f"/v1/events/{event}")).json()["form"]["version"] == 2
        assert faulty_fields(await platform.register(event)) == ["/answers/diet"]


async def test_a_refused_change_names_its_field_and_changes_nothing():
    """Duplicates are refused, a published ticket type cannot be deleted, and other organizers get 404."""
    async with running_platform() as platform:
        path = f"/v1/events/{await platform.open_event(access_codes=[{'code': 'MEMBER-1'}])}"
        before = (await platform.organizer.get(path)).json()
        response = await platform.organizer.patch(
            f"{path}/categories/vip", json={"price": {"amount_minor": -1}}
        )
        assert faulty_fields(response) == ["/price/amount_minor"]
        assert faulty_fields(await platform.organizer.post(f"{path}/questions", json={"key": "a"})) == [
            "/label"
        ]
        assert faulty_fields(await platform.organizer.post(f"{path}/categories", json={"key": "vip"}))
        faulty_duplicate = {"key": "vip", "tax_parts": [{"title": "More than the price", "amount_minor": 1}]}
        assert faulty_fields(await platform.organizer.post(f"{path}/categories", json=faulty_duplicate))
        assert faulty_fields(await platform.organizer.post(f"{path}/access-codes", json={"code": "MEMBER-1"}))
        assert faulty_fields(await platform.organizer.delete(f"{path}/categories/vip"))
        stranger = platform.client(await platform.new_key("write", organizer="other"))
        for method in ("GET", "PATCH", "DELETE"):
            assert (
                await platform.organizer.request(method, f"{path}/categories/x", json={})
            ).status_code == 404
            assert (await stranger.request(method, f"{path}/categories/vip", json={})).status_code == 404
        assert (await platform.organizer.get(path)).json() == before
