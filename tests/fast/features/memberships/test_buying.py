"""Tests through the API that every way of ordering a members' ticket needs a proof and a membership."""

import asyncio
from datetime import date

import pytest

from tests.support.clock import wall_clock
from tests.support.memberships.buying import (
    ADA,
    CLUB,
    club_event,
    code_in,
    create_club,
    end_memberships,
    member_mails,
    member_type,
    order_as_member,
    problem_of,
    prove,
)
from tests.support.platform import EVENT, fast_settings, order_body, running_platform
from tests.support.series import bookings, passes
from tests.support.series.date_changes import create_rebookable_series, fetch_registration
from tests.support.series.passes import post_as_holder
from tests.support.series.priced_series import accepted, as_staff
from veltrix.domain import limits
from veltrix.domain.rules.transfers import has_fixed_address
from veltrix.ports.queries import Filter

SECOND_DATE = date(2031, 3, 25)


@pytest.fixture
async def platform():
    async with running_platform(fast_settings(limit_per_recipient=True)) as running:
        yield running


async def request_code(platform, event, email=ADA):
    return await platform.public.post(f"/v1/events/{event}/membership-codes", json={"email": email})


async def test_an_order_needs_the_proof_of_its_own_address(platform):
    await create_club(platform, ADA)
    event = await platform.open_event(**club_event())
    proof = await prove(platform, event)

    assert (
        problem_of(await platform.register(event, order_body(ticket_type="member"))) == "membership_required"
    )
    for wrong in (proof[:-3], "ä"):
        assert problem_of(await order_as_member(platform, event, wrong)) == "membership_required"
    other = await order_as_member(platform, event, proof, email="bo@example.org")
    assert [error["field"] for error in other.json()["errors"]] == ["/contact/email"]
    accepted(await order_as_member(platform, event, proof))


async def test_each_membership_of_a_family_counts_and_a_cancellation_frees_the_limit(platform, caplog):
    await create_club(platform, ADA, ADA)
    event = await platform.open_event(**club_event(member_type(per_member=2)))
    proof = await prove(platform, event)
    first = accepted(await order_as_member(platform, event, proof, tickets=3))
    assert problem_of(await order_as_member(platform, event, proof, tickets=2)) == "seats_per_member"
    accepted(await order_as_member(platform, event, proof))
    accepted(await post_as_holder(platform, first["link"], "cancel"))
    accepted(await order_as_member(platform, event, proof, tickets=3))
    assert "decision_raised" not in caplog.text  # a decision that lacks the buyer's orders is tried again


async def test_the_variants_of_an_address_at_a_domain_are_one_member(platform):
    await create_club(platform)
    event = await platform.open_event(**club_event())
    results = []
    for variant in ("cy+1@uni.example.org", "cy+2@uni.example.org"):
        proof = await prove(platform, event, variant)
        results.append(
            (await order_as_member(platform, event, proof, email="cy@uni.example.org")).status_code
        )
    assert results == [201, 409]


async def test_a_proof_expires_and_ending_a_membership_stops_orders_but_cancels_no_ticket(platform):
    await create_club(platform, ADA)
    events = [await platform.open_event(**club_event()) for _ in range(2)]
    proof = await prove(platform, events[0])
    link = accepted(await order_as_member(platform, events[0], proof))["link"]
    wall_clock.advance(2 * limits.DAY_MS)
    assert problem_of(await order_as_member(platform, events[1], proof)) == "membership_required"
    proof = await prove(platform, events[1])
    await end_memberships(platform)
    assert problem_of(await order_as_member(platform, events[1], proof)) == "membership_required"
    assert (await fetch_registration(platform, link))["status"] == "confirmed"


async def test_only_members_get_a_mail_and_only_a_few_a_day(platform):
    await create_club(platform, ADA)
    event = await platform.open_event(**club_event())
    responses = set()
    for _ in range(limits.MAILS_PER_MAILBOX_MAX + 2):
        for email in (ADA, ADA, "stranger@example.org"):
            response = await request_code(platform, event, email)
            responses.add((response.status_code, response.text))
        await asyncio.sleep(limits.TICKET_RESEND_INTERVAL_S)
    assert responses == {(204, "")}
    assert [recipient for recipient, _ in await member_mails(platform)] == [
        ADA
    ] * limits.MAILS_PER_MAILBOX_MAX


async def test_mails_are_limited_by_network_and_by_organizer(monkeypatch):
    monkeypatch.setattr(limits, "REQUESTED_MAIL_NETWORK_BURST", 4)
    monkeypatch.setattr(limits, "REQUESTED_MAIL_ORGANIZER_BURST", 2)
    async with running_platform() as platform:
        await create_club(platform)
        event = await platform.open_event(**club_event())
        responses = [await request_code(platform, event, f"s{number}@uni.example.org") for number in range(5)]
        assert [response.status_code for response in responses] == [204] * 4 + [429]
        assert len(await member_mails(platform)) == 2


async def test_guessing_a_code_is_limited(platform):
    await create_club(platform, ADA)
    event = await platform.open_event(**club_event())
    await request_code(platform, event)
    code = code_in((await member_mails(platform))[0][1])

    async def enter(typed):
        body = {"email": ADA, "code": typed}
        return (await platform.public.post(f"/v1/events/{event}/membership-proofs", json=body)).status_code

    assert await enter(f" {code[:4]} {code[4:]}") == 200
    assert {await enter("1") for _ in range(limits.MEMBER_CODE_BURST)} == {422}
    assert await enter(code) == 429


async def test_the_organizer_sells_to_anybody_and_only_the_organizer_passes_the_ticket_on(platform):
    await create_club(platform)
    event = await platform.open_event(**club_event())
    body = order_body(tickets=2, ticket_type="member")
    link = accepted(await platform.organizer.post(f"/v1/events/{event}/registrations", json=body))["link"]
    friend = order_body("Bo")["contact"]
    assert (
        problem_of(await post_as_holder(platform, link, "transfer", contact=friend))
        == "organizer_must_change"
    )
    accepted(await as_staff(platform, link, "transfer", contact=friend))


async def test_a_change_of_ticket_type_needs_the_proof(platform):
    await create_club(platform, ADA)
    event = await platform.open_event(**club_event())
    link = accepted(await platform.register(event, order_body(tickets=2)))["link"]
    assert (
        problem_of(await post_as_holder(platform, link, "move", seat=1, category="member"))
        == "membership_required"
    )
    change = {"category": "member", "membership_proof": await prove(platform, event)}
    accepted(await post_as_holder(platform, link, "move", seat=1, **change))
    assert problem_of(await post_as_holder(platform, link, "move", seat=2, **change)) == "seats_per_member"


async def test_a_booking_checks_each_date_of_a_series(platform):
    await create_club(platform, ADA, last_day=SECOND_DATE)
    _, events = await create_rebookable_series(platform, **club_event())

    async def book(chosen, **fields):
        dates = [{"event": event, "seats": [{"category": "member"}]} for event in chosen]
        return await bookings.book(platform, bookings.booking_body(chosen, dates=dates, **fields))

    assert problem_of(await book(events[:2])) == "dates_refused"
    proof = await prove(platform, events[0])
    too_late = await book(events[:3], membership_proof=proof)
    assert [error["field"] for error in too_late.json()["errors"]] == ["/dates/2"]
    accepted(await book(events[:2], membership_proof=proof))


async def test_a_change_of_date_checks_again_unless_the_date_was_cancelled(platform):
    await create_club(platform, ADA, last_day=SECOND_DATE)
    _, events = await create_rebookable_series(platform, **club_event())
    proof = await prove(platform, events[0])
    link = accepted(await order_as_member(platform, events[0], proof))["link"]

    assert not (await post_as_holder(platform, link, "other-dates", event=events[2])).is_success
    link = accepted(await post_as_holder(platform, link, "other-dates", event=events[1]))["link"]
    assert problem_of(await order_as_member(platform, events[1], proof)) == "seats_per_member"
    accepted(await platform.organizer.post(f"/v1/events/{events[1]}/cancel"))
    accepted(await post_as_holder(platform, link, "other-dates", event=events[2]))


async def test_a_pass_for_a_members_ticket_needs_a_membership_only_when_it_is_bought(platform):
    await create_club(platform, ADA, last_day=date(2027, 1, 31))
    series, sale = await passes.create_pass_sale(platform, categories=[member_type("std", 1200)])
    (offer,) = accepted(await platform.organizer.get(f"/v1/events/{sale}"))["categories"]
    assert offer["membership"]["list"] == CLUB
    refused = await platform.register(sale, order_body(ticket_type=offer["key"]))
    assert problem_of(refused) == "membership_required"

    proof = await prove(platform, sale)
    links = [
        accepted(await order_as_member(platform, sale, proof, key=offer["key"]))["link"] for _ in range(2)
    ]
    accepted(await as_staff(platform, links[0], "payments", amount_minor=offer["price"]["amount_minor"]))
    await end_memberships(platform)
    dates = accepted(await platform.organizer.get(f"/v1/series/{series}/dates"))["items"]
    accepted(await passes.book(platform, links[0], dates[0]["event"]))
    (visit,) = await platform.ledger.registrations(Filter(dates[0]["event"]), -1, 10)
    assert has_fixed_address((await platform.ledger.event(visit.event)).event.spec, visit, ticket_number=None)
    assert visit.memberships == {CLUB: 1}


async def test_a_ticket_type_names_an_existing_list(platform):
    refused = await platform.organizer.post("/v1/events", json=EVENT | club_event())
    assert [error["field"] for error in refused.json()["errors"]] == ["/categories/1/membership/list"]
    await create_club(platform)
    event = await platform.open_event(**club_event(member_type(per_member=2)))
    regular, for_members = accepted(await platform.organizer.get(f"/v1/events/{event}"))["categories"]
    assert for_members["membership"] == {"list": CLUB, "per_member": 2}
    assert "membership" not in regular
    change = {"membership": {"list": "mls_other"}}
    changed = await platform.organizer.patch(f"/v1/events/{event}/categories/std", json=change)
    assert changed.status_code == 422


async def test_a_list_cannot_be_deleted_while_an_event_or_a_series_requires_it(platform):
    async def delete():
        return await platform.organizer.delete(f"/v1/membership-lists/{CLUB}")

    await create_club(platform)
    series, events = await create_rebookable_series(platform, title="Padel", **club_event())
    assert "“Padel”" in (await delete()).text
    for event in events:
        accepted(
            await platform.organizer.patch(f"/v1/events/{event}/categories/member", json={"membership": None})
        )
    assert "“Padel”" in (await delete()).text  # new dates would still require it
    assert (await platform.organizer.delete(f"/v1/series/{series}")).is_success
    assert (await delete()).status_code == 204
