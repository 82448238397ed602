"""Tests that a person's consents can be seen and withdrawn at any time, by the person and by the office."""

import asyncio
import re
from html import unescape
from unittest.mock import patch

import pytest

from tests.support.console.browsing import running_console
from tests.support.name_expiry import MARCH, skip_to
from tests.support.platform import order_body, running_platform
from tests.support.series.bookings import FREE, book, booking_body, open_dates
from tests.support.series.courses import hidden_inputs
from tests.support.series.priced_series import PRICED, accepted
from tests.support.site.order_page import fetch_page_text
from veltrix.domain.events.questions import Form
from veltrix.ports.members import Role

pytestmark = pytest.mark.usefixtures("nothing_is_cached")
YES = {"sponsor": True}
PERSON_PAGE = "/console/people/person?email=ada%40example.org"


def form(label="Tell Acme", kind="consent", **fields):
    return {"questions": [{"key": "sponsor", "label": label, "kind": kind, **fields}]}


async def order(platform, event, name="Ada", **fields):
    return accepted(await platform.register(event, order_body(name) | (fields or {"answers": YES})))


async def given(platform, email="ada@example.org"):
    """Return the wording of each consent that is in force."""
    person = accepted(await platform.organizer.get("/v1/people/profile", params={"email": email}))
    return sorted(each["text"] for each in person["consents"] if not each["withdrawn_at"])


def withdrawal_form(page, label):
    """Return the target and the fields of the button beside a consent."""
    (row,) = [row for row in re.findall(r"<li>.*?</li>", page, re.DOTALL) if label in row]
    assert "Withdraw" in row
    return unescape(re.search(r'action="([^"]+)"', row)[1]), hidden_inputs(row)


async def withdraw_by_link(platform, link, label):
    assert f"/r/{link}/permissions" in (await platform.public.get(f"/r/{link}?all=1")).text
    target, fields = withdrawal_form((await platform.public.get(f"/r/{link}/permissions")).text, label)
    assert (await platform.public.post(target, data=fields)).status_code == 303
    await asyncio.sleep(5)


@pytest.mark.parametrize("kind", ["consent", "permission"])
@pytest.mark.parametrize(("terms", "status"), [(FREE, "confirmed"), (PRICED, "expired")])
async def test_a_link_withdraws_after_the_event(kind, terms, status):
    async with running_platform() as platform:
        event = await platform.open_event(**terms | MARCH, form=form(kind=kind))
        payment = {} if terms is FREE else {"payment": "transfer"}
        placed = await order(platform, event, answers=YES, **payment)
        await skip_to(platform, "2031-06-01")
        await asyncio.sleep(120)
        stored = accepted(await platform.organizer.get(f"/v1/registrations/{placed['registration']['id']}"))
        assert stored["registration"]["status"] == status
        assert await given(platform) == ["Tell Acme"]
        await withdraw_by_link(platform, placed["link"], "Tell Acme")
        assert await given(platform) == []


async def test_the_printed_data_has_the_source_and_both_times_of_a_withdrawn_consent():
    async with running_console() as (platform, _, sign_in):
        placed = await order(platform, await platform.open_event(form=form()), answers=YES, referral="poster")
        await skip_to(platform, "2027-02-03")
        await withdraw_by_link(platform, placed["link"], "Tell Acme")
        page = await (await sign_in()).open("/console/people/person/data?email=ada%40example.org")
        assert re.search(r"Source</dt>\s*<dd[^>]*>\s*poster", page)
        assert re.search(r"No · Given on [^·<]*Jan[^·<]* · Withdrawn on [^·<]*Feb", page)


async def test_rules_that_must_be_accepted_are_no_consent():
    async with running_platform() as platform:
        placed = await order(platform, await platform.open_event(form=form(required=True)))
        assert await given(platform) == []
        assert "/permissions" not in (await platform.public.get(f"/r/{placed['link']}")).text


async def test_a_tick_from_an_earlier_release_is_listed_and_its_withdrawal_spreads():
    async with running_platform() as platform:
        events = await open_dates(platform, [9] * 2, form=form())
        with patch.object(Form, "permissions", []):  # those releases stored only the answer
            first, second = [await order(platform, event) for event in events]
        await asyncio.sleep(60)
        path = f"/v1/registrations/{second['registration']['id']}"
        edited = accepted(await platform.organizer.patch(path, json={"contact": {"name": "Ada King"}}))
        assert edited["registration"]["consents"][0]["time"] == second["registration"]["decided_at"]
        assert await given(platform) == ["Tell Acme"] * 2
        await withdraw_by_link(platform, first["link"], "Tell Acme")
        assert await given(platform) == []


@pytest.mark.parametrize("scope", ["registration", "seat"])
async def test_one_link_has_the_consents_of_all_dates_of_a_booking(scope):
    async with running_platform() as platform:
        body = booking_body(await open_dates(platform, [9], "plain"))
        for slug, label in (("a", "Tell Acme"), ("b", "Tell Beta"), ("c", "Tell Beta")):
            (event,) = await open_dates(platform, [9], slug, form=form(label, scope=scope))
            seat = {"category": "std", "answers": YES if scope == "seat" else {}}
            body["dates"].append({"event": event, "seats": [seat], "answers": {} if scope == "seat" else YES})
        booked = accepted(await book(platform, body))["dates"]
        plain, acme = (date["link"] for date in booked[:2])
        assert f"/r/{acme}/permissions" in (await platform.public.get(f"/r/{acme}/change")).text
        page = await fetch_page_text(platform, f"/r/{acme}/permissions")
        assert (page.count("Tell Acme"), page.count("Tell Beta")) == (1, 1)
        await withdraw_by_link(platform, plain, "Tell Beta")
        assert await given(platform) == ["Tell Acme"]


async def test_the_office_withdraws_on_the_persons_page_in_any_order():
    async with running_console() as (platform, _, sign_in):
        own, cancelled = await open_dates(platform, [9] * 2, form=form())
        (as_guest,) = await open_dates(platform, [9], "guest", form=form(scope="seat"))
        (other,) = await open_dates(platform, [9], "other", form=form("Tell Beta"))
        orders = [await order(platform, event) for event in (own, cancelled, other)]
        accepted(await platform.organizer.post(f"/v1/registrations/{orders[1]['registration']['id']}/cancel"))
        seat = {"category": "std", "answers": YES}
        guest = seat | {"attendee": {"name": "Ada", "email": "ada@example.org"}}
        await order(platform, as_guest, "Bo", seats=[seat, guest])
        assert "Withdraw" not in await (await sign_in(Role.VIEWER)).open(PERSON_PAGE)
        owner = await sign_in()
        target, fields = withdrawal_form(await owner.open(PERSON_PAGE), "Tell Acme")
        assert "Withdrawn on" in await owner.send(fields, target)
        assert await given(platform) == ["Tell Beta"]
        await asyncio.sleep(5)
        assert await given(platform, "bo@example.org") == ["Tell Acme"]


async def test_a_limited_member_withdraws_nothing_in_an_order_of_another_event():
    async with running_console() as (platform, _, sign_in):
        (own,) = await open_dates(platform, [9], "own", form=form("Tell Beta"))
        (hidden,) = await open_dates(platform, [9], form=form())
        await order(platform, own)
        placed = await order(platform, hidden)
        member = await sign_in(Role.MANAGER, events=(own,))
        target, fields = withdrawal_form(await member.open(PERSON_PAGE), "Tell Beta")
        await member.send(fields, target)
        await member.open(f"/console/events/{own}/people")
        await member.send(fields | {"registration": placed["registration"]["id"]}, target)
        assert member.page.status_code == 404
        assert await given(platform) == ["Tell Acme"]
