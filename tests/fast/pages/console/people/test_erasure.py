"""Tests erasing a person's data in the organizer console.

A course is a series of events ("dates") that are booked together, so the person has one registration per
date.
"""

import re

import pytest

from tests.support.console.browsing import running_console
from tests.support.payments.shop import eventually
from tests.support.platform import order_body
from tests.support.rescheduling import open_event_client, settle
from tests.support.series.bookings import book, booking_body
from tests.support.series.courses import create_course_series


async def test_person_is_erased_from_all_dates_of_a_course():
    async with running_console() as (platform, _, sign_in):
        _, event_ids = await create_course_series(platform)
        assert (await book(platform, booking_body(event_ids, "Zenobia", payment="at_door"))).is_success

        async def people(event):
            return (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]

        owner = await sign_in()
        path = f"/console/events/{event_ids[0]}/people/{(await people(event_ids[0]))[0]['id']}"
        # The page that lists the person's stored data has this section.
        assert "Other e-mails" in await owner.open(f"{path}/data")
        await owner.open(path)
        confirmation = (await owner.client.post(path, data=owner.hidden_fields() | {"action": "erase"})).text
        assert f"This includes {len(event_ids) - 1} other dates" in confirmation
        await owner.open(path)
        # Unlike the plain POST above, `send` also accepts the confirmation dialog.
        assert "The data is erased." in await owner.send({"action": "erase"}, path)

        async def is_erased():
            return "Zenobia" not in str([await people(event) for event in event_ids])

        await eventually(is_erased)


@pytest.mark.parametrize("names", [("Ada", "Bo"), ("Bo", "Ada")], ids=["buyer_first", "guest_first"])
async def test_buyer_and_guest_with_own_address_are_erased_separately(names):
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event()
        addresses = {name: f"{name.lower()}@example.org" for name in names}
        tickets = [
            {"category": "std", "attendee": {"name": name, "email": addresses[name]}} for name in names
        ]
        order = (await platform.register(event, order_body("Ada") | {"seats": tickets})).json()[
            "registration"
        ]
        owner = await sign_in()
        path = f"/console/events/{event}/people/{order['id']}"

        async def shows_only_remaining_addresses():
            return set(re.findall(r"\b(?:ada|bo)@example.org", await owner.open(path))) == {
                *addresses.values()
            }

        for name in names:
            forms = re.findall(r'<form [^>]*action="([^"]+)"(.*?)</form>', await owner.open(path), re.DOTALL)
            erasures = [(url, form) for url, form in forms if "Erase personal data" in form]
            assert len(erasures) == len(addresses)
            url, form = erasures[0 if name == "Ada" else -1]
            fields = dict(re.findall(r'name="(\w+)" value="([^"]*)"', form))
            page = await owner.send(fields, url)
            assert owner.page.url.path == path
            assert owner.confirmation.startswith(f"Erase the data of {name}?")
            assert "The data is erased." in page
            del addresses[name]
            await eventually(shows_only_remaining_addresses)
            await owner.send(fields, url)  # an outdated page erases nobody else
            assert owner.page.status_code == 404


async def test_order_of_an_erased_person_is_cancelled_after_a_confirmation():
    async with running_console() as (platform, _, sign_in):
        event = await open_event_client(platform)
        order = await event.buy()
        await event.call("POST", "/erasures", email="ada@example.org")
        await settle()
        owner, path = await sign_in(), f"{event.console}/people/{order['id']}"
        page = await owner.open(path)
        assert "Cancel order" in page and "Erase personal data" not in page
        await owner.send({"action": "cancel"}, path)
        assert "Erased person" in owner.confirmation
        assert (await event.read(order))["status"] == "cancelled"
