"""Tests that memberships are in a person's copy of data, and end only with the organization's erasure."""

import asyncio

import pytest

from tests.support.memberships.lists import Club, json_of
from tests.support.name_expiry import MARCH, run_batch, skip_to
from tests.support.platform import order_body, running_platform
from tests.support.series.bookings import FREE

ADA = {"email": "ada@example.org"}


async def test_memberships_are_exported_and_survive_the_erasure_from_one_event():
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        client = platform.organizer
        club, choir = await Club.create(client), await Club.create(client, "Choir")
        await club.import_file("Name,Mail,Until\nAda,ada@example.org,2027\nAlan,alan@example.org,")
        await choir.change(await choir.add("ada@example.org", "Ada L."), ended=True)
        event = await platform.open_event()
        link = json_of(await platform.register(event, order_body("Ada")))["link"]
        assert "Choir" not in (await platform.public.get(f"/v1/registrations/{link}/export")).text
        json_of(await client.post(f"/v1/events/{event}/erasures", json=ADA))

        records = json_of(await client.get("/v1/people/export", params=ADA))["records"]
        assert sorted((record["title"], record["name"], record["last_day"]) for record in records) == [
            ("Choir", "Ada L.", "2027-01-13"),
            ("Club members", "Ada", "2027-12-31"),
        ]

        upload = json_of(await club.upload("ada@example.org"))
        json_of(await client.post("/v1/people/erasures", json=ADA))
        await asyncio.sleep(3)
        assert (await club.current_names(), await choir.memberships()) == (["Alan"], [])
        response = await client.post(f"{club.path}/uploads/{upload['id']}/import", json={})
        assert response.json()["type"].endswith("unknown_file")


@pytest.mark.usefixtures("nothing_is_cached")
async def test_the_expiry_of_names_spares_current_members_and_erases_former_ones():
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        club, event = await Club.create(platform.organizer), await platform.open_event(**MARCH | FREE)
        await club.add("ada@example.org", "Ada")
        await club.change(await club.add("otto@example.org", "Otto"), ended=True)
        for name in "Ada", "Otto":
            json_of(await platform.register(event, order_body(name)))
        await skip_to(platform, "2031-10-01")
        await run_batch(platform)
        orders = (await platform.organizer.get(f"/v1/events/{event}/registrations")).text
        assert "ada@" in orders and "otto@" not in orders
        assert [membership["name"] for membership in await club.memberships()] == ["Ada"]
