"""Tests the less common ways to a members' ticket: those of the organizer, a draw, and later changes."""

import asyncio
import re
from datetime import date

import pytest

from tests.support.console.browsing import mails
from tests.support.draws import open_draw
from tests.support.imports.files import import_file, registered_people
from tests.support.memberships.buying import (
    ADA,
    CLUB,
    club_event,
    create_club,
    end_memberships,
    member_type,
    order_as_member,
    problem_of,
    prove,
)
from tests.support.platform import order_body, running_platform
from tests.support.series import bookings, passes
from tests.support.series.date_changes import create_rebookable_series, fetch_registration
from tests.support.series.passes import post_as_holder
from tests.support.series.priced_series import accepted, as_staff
from tests.support.slots import programme_item

pytestmark = pytest.mark.extended

TWO_DAYS = club_event() | {
    "starts_at": "2031-10-04T10:00",
    "ends_at": "2031-10-05T18:00",
    "days": [
        {"key": key, "starts_at": f"{day}T10:00", "ends_at": f"{day}T18:00"}
        for key, day in (("day-1", "2031-10-04"), ("day-2", "2031-10-05"))
    ],
    "programme": [
        programme_item(key, "10:00", categories=["std", "member"], capacity=5, day=f"day-{number}")
        | {"day": number}
        for number, key in enumerate(("sat", "sun"), 1)
    ],
}


@pytest.fixture
async def platform():
    async with running_platform() as running:
        yield running


async def require_club(platform, event, key="std"):
    change = {"membership": {"list": CLUB}}
    accepted(await platform.organizer.patch(f"/v1/events/{event}/categories/{key}", json=change))


async def test_an_import_and_the_box_office_sell_to_anybody_without_a_limit(platform):
    await create_club(platform)
    event = await platform.open_event(payment={"at_door": True}, **club_event())
    await import_file(platform, event, "name,email,category\nBo,bo@example.org,member\n")
    door = platform.client(await platform.new_key("door"))
    for scan_id in "ab":
        body = {"seats": [{"category": "member"}], "scan_id": scan_id}
        accepted(await door.post(f"/v1/events/{event}/door-sales", json=body))
    assert [person[1] for person in await registered_people(platform, event)] == ["member"] * 3


async def test_a_draw_needs_the_proof_to_enter_and_never_checks_again(platform):
    await create_club(platform, ADA)
    draw = await open_draw(platform, **club_event())
    unproven = await platform.register(draw.event, order_body(ticket_type="member"))
    assert problem_of(unproven) == "membership_required"
    proof = await prove(platform, draw.event)
    first, second = [await draw.request(ticket_type="member", membership_proof=proof) for _ in range(2)]
    accepted(await draw.verify(first))
    assert problem_of(await draw.verify(second)) == "seats_per_member"
    await end_memberships(platform)
    await draw.finish()
    assert (await fetch_registration(platform, first["link"]))["status"] in ("held", "confirmed")


async def test_a_ticket_from_the_organizer_cannot_be_passed_on_by_a_change_of_address(platform):
    await create_club(platform)
    event = await platform.open_event(**club_event())
    body = order_body(ticket_type="member")
    link = accepted(await platform.organizer.post(f"/v1/events/{event}/registrations", json=body))["link"]
    refused = await post_as_holder(platform, link, "address", email="bo@example.org")
    assert refused.status_code != 204 and problem_of(refused) == "organizer_must_change"
    assert f"/r/{link}/address" not in (await platform.public.get(f"/r/{link}")).text


async def test_a_change_of_address_on_another_date_leaves_a_members_ticket_with_the_member(platform):
    await create_club(platform, ADA)
    _, events = await create_rebookable_series(platform, **club_event())
    booking = accepted(await bookings.book(platform, bookings.booking_body(events[:3])))
    first, upgraded, third = booking["dates"]
    change = {"seat": 1, "category": "member", "membership_proof": await prove(platform, events[1])}
    accepted(await post_as_holder(platform, upgraded["link"], "move", **change))

    assert (await post_as_holder(platform, first["link"], "address", email="bo@example.org")).is_success
    await asyncio.sleep(3)
    (mail,) = [mail for recipient, mail in mails(platform) if recipient == "bo@example.org"]
    (token,) = re.findall(r"/a/([\w.-]+)", mail.get_body(("plain",)).get_content())
    accepted(await platform.public.post(f"/v1/addresses/{token}/confirm", json={}))
    await asyncio.sleep(3)
    addresses = []
    for booked in (upgraded, third):
        order = accepted(await platform.organizer.get(f"/v1/registrations/{booked['registration']}"))
        addresses.append(order["registration"]["contact"]["email"])
    assert addresses == [ADA, "bo@example.org"]


async def test_a_cancelled_date_for_everybody_opens_no_date_for_members(platform):
    await create_club(platform)
    _, events = await create_rebookable_series(platform, **club_event())
    await require_club(platform, events[1])
    link = accepted(await platform.register(events[0], order_body()))["link"]
    accepted(await platform.organizer.post(f"/v1/events/{events[0]}/cancel"))
    assert not (await post_as_holder(platform, link, "other-dates", event=events[1])).is_success
    accepted(await post_as_holder(platform, link, "other-dates", event=events[2]))


async def test_a_pass_for_everybody_books_no_date_for_members(platform):
    await create_club(platform)
    series, sale = await passes.create_pass_sale(platform)
    link = await passes.buy_pass(platform, sale)
    dates = accepted(await platform.organizer.get(f"/v1/series/{series}/dates"))["items"]
    await require_club(platform, dates[1]["event"])
    refused = await passes.book(platform, link, dates[1]["event"])
    assert not refused.is_success and problem_of(refused) == "membership_required"
    accepted(await passes.book(platform, link, dates[2]["event"]))


async def test_a_members_pass_from_the_organizer_books_its_dates(platform):
    await create_club(platform)
    series, sale = await passes.create_pass_sale(platform, categories=[member_type("std", 1200)])
    (offer,) = accepted(await platform.organizer.get(f"/v1/events/{sale}"))["categories"]
    body = order_body(ticket_type=offer["key"], paid=True)
    link = accepted(await platform.organizer.post(f"/v1/events/{sale}/registrations", json=body))["link"]
    dates = accepted(await platform.organizer.get(f"/v1/series/{series}/dates"))["items"]
    accepted(await passes.book(platform, link, dates[0]["event"]))


async def test_a_change_to_a_time_slot_on_another_day_checks_again(platform):
    await create_club(platform, ADA, last_day=date(2031, 10, 4))
    event = await platform.open_event(**TWO_DAYS)
    body = order_body(membership_proof=await prove(platform, event))
    body["seats"] = [{"category": "std", "slot": "sat/1"}, {"category": "member", "slot": "sat/1"}]
    link = accepted(await platform.register(event, body))["link"]
    for change in ({"seat": 2, "category": "member"}, {"seat": 1, "category": "std", "together": [2]}):
        refused = await post_as_holder(platform, link, "move", slot="sun/1", **change)
        assert not refused.is_success and problem_of(refused) == "membership_required"
    form = {"key": "k" * 40, "seat": "2", "slot": "sun/1"}
    assert (await platform.public.post(f"/r/{link}/slots", data=form)).status_code == refused.status_code
    await end_memberships(platform)
    accepted(await post_as_holder(platform, link, "move", seat=2, category="member", slot="sat/2"))
    accepted(await as_staff(platform, link, "move", seat=2, category="member", slot="sun/1"))


async def test_a_change_of_ticket_type_checks_the_day_of_the_tickets_time_slot(platform):
    await create_club(platform, ADA, last_day=date(2031, 10, 4))
    event = await platform.open_event(**TWO_DAYS)
    body = order_body() | {"seats": [{"category": "std", "slot": "sun/1"}]}
    link = accepted(await platform.register(event, body))["link"]
    change = {"seat": 1, "category": "member", "membership_proof": await prove(platform, event)}
    refused = await post_as_holder(platform, link, "move", **change)
    assert not refused.is_success and problem_of(refused) == "membership_required"


async def test_a_member_waits_within_the_limit_and_is_promoted_without_a_check(platform):
    await create_club(platform, ADA)
    one_seat = {"pools": [{"key": "main", "capacity": 1}], "waitlist": {"size": 5}}
    event = await platform.open_event(**club_event() | one_seat)
    seated = accepted(await platform.register(event, order_body("Bo")))["link"]
    unproven = await platform.register(event, order_body("Cy", ticket_type="member"))
    assert problem_of(unproven) == "membership_required"
    proof = await prove(platform, event)
    waiting = accepted(await order_as_member(platform, event, proof))["link"]
    assert problem_of(await order_as_member(platform, event, proof)) == "seats_per_member"
    await end_memberships(platform)
    accepted(await post_as_holder(platform, seated, "cancel"))
    assert (await fetch_registration(platform, waiting))["status"] in ("held", "confirmed")


async def test_a_guest_cannot_pass_a_members_ticket_on_by_a_change_of_address(platform):
    await create_club(platform, ADA)
    event = await platform.open_event(**club_event())
    guest = {"name": "Gus", "email": "gus@example.org"}
    body = order_body(membership_proof=await prove(platform, event))
    body["seats"] = [{"category": key, "attendee": guest} for key in ("std", "member")]
    order = accepted(await platform.register(event, body))["registration"]
    regular, members = [platform.signer.ticket_link(order["id"], number, holder=1) for number in (1, 2)]
    form = {"key": "k" * 40, "email": "bo@example.org"}
    assert (await platform.public.post(f"/r/{members}/address", data=form)).is_client_error
    assert "bo@example.org" not in dict(mails(platform))
    assert (await platform.public.post(f"/r/{regular}/address", data=form)).status_code == 303
    assert f"/r/{members}/address" not in (await platform.public.get(f"/r/{members}?all=1")).text
