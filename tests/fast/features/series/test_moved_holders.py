"""Tests that a change of date copies the stored tickets with their holders."""

import pytest

from tests.support.clock import wall_clock
from tests.support.platform import order_body, running_platform
from tests.support.series.date_changes import fetch_registration
from tests.support.series.passes import post_as_holder
from tests.support.series.priced_series import accepted, paid_order, priced_series, ticket_type
from veltrix.features.series.rebooking.replacement import Replacements

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("nothing_is_cached")]
TABLES = {"categories": [ticket_type("std", 10000, admits=4)], "passing_on": True}


async def pass_on(platform, link, index):
    number = (await fetch_registration(platform, link))["seats"][index]["number"]
    accepted(
        await post_as_holder(platform, link, "transfer", seat=number, contact=order_body("Bo")["contact"])
    )


async def visible_tickets(platform, link):
    return [
        ("ticket" in ticket, ticket["attendee"])
        for ticket in (await fetch_registration(platform, link))["seats"]
    ]


@pytest.mark.parametrize("index", [0, 2])
async def test_a_transferred_seat_of_a_table_stays_with_its_holder(index):
    async with running_platform() as platform:
        _, events = await priced_series(platform, **TABLES)
        link = await paid_order(platform, events[0])
        await pass_on(platform, link, index)
        before = await visible_tickets(platform, link)
        assert sum(has_code for has_code, _ in before) == 3
        for event in events[1:3]:
            link = accepted(await post_as_holder(platform, link, "other-dates", event=event))["link"]
            assert await visible_tickets(platform, link) == before
        order = await fetch_registration(platform, link)
        again = {"seat": order["seats"][index]["number"], "contact": order_body("Cy")["contact"]}
        assert (await post_as_holder(platform, link, "transfer", **again)).is_client_error
        assert (order["status"], order["payment"]["total_minor"]) == ("confirmed", 10000)

        ticket = (await platform.ledger.registration(order["id"])).items[index]
        scan = {
            "ticket": platform.signer.ticket_code(events[2], ticket.number, ticket.holder),
            "scan_id": "scan-1",
        }
        admitted = accepted(await platform.organizer.post(f"/v1/events/{events[2]}/check-ins", json=scan))
        assert admitted["attendee"]["name"] == "Bo"


async def test_a_transfer_during_the_change_of_date_keeps_the_old_date(monkeypatch):
    register = Replacements.register
    async with running_platform() as platform:
        _, events = await priced_series(platform, **TABLES)
        link = await paid_order(platform, events[0])

        async def transfer_first(*arguments, **options):
            await pass_on(platform, link, 2)
            return await register(*arguments, **options)

        monkeypatch.setattr(Replacements, "register", transfer_first)
        assert (await post_as_holder(platform, link, "other-dates", event=events[1])).status_code == 409
        assert (await fetch_registration(platform, link))["status"] == "confirmed"


async def test_names_and_consents_follow_their_tickets_after_one_was_cancelled():
    photos = {"key": "photos", "label": "Photos", "kind": "permission", "scope": "seat"}
    tickets = [
        {"category": "std", "attendee": {"name": name}, "answers": {"photos": name != "Cy"}}
        for name in ("Bo", "Cy", "Di")
    ]
    async with running_platform() as platform:
        _, events = await priced_series(platform, form={"version": 1, "questions": [photos]})
        link = accepted(await platform.register(events[0], order_body() | {"seats": tickets}))["link"]
        before = await fetch_registration(platform, link)
        accepted(await post_as_holder(platform, link, "cancel", seat=before["seats"][0]["number"]))
        wall_clock.advance(60_000)
        moved = accepted(await post_as_holder(platform, link, "other-dates", event=events[1]))
        after = await fetch_registration(platform, moved["link"])
        assert [ticket["attendee"]["name"] for ticket in after["seats"]] == ["Cy", "Di"]
        assert after["consents"] == [before["consents"][1] | {"key": "photos.2"}]
