"""Tests of events that need approval: people apply, and the organizer approves or declines.

The sample event has three seats and a waitlist of two. It is paid by bank transfer to an IBAN that starts
with "DE44", so an approved order is "held" until the money arrives. `sign_in` returns the test browser of a
new team member; its `send` submits a form of the open page.
"""

import asyncio

import pytest

from tests.support.console.browsing import running_console
from tests.support.invoices.business import SELLER
from tests.support.payments.transfers import TRANSFER_PAYMENT
from tests.support.platform import POLL_S, order_body, running_platform
from tests.support.series.series import create_weekly_series
from tests.support.site.ticket_form import blank_form, fetch_details_step
from veltrix.features.events.copies import copy_request_body

MOTIVATION_FORM = {"form": {"questions": [{"key": "why", "label": "Why join?"}]}}
APPROVAL_EVENT = {"needs_approval": True, **MOTIVATION_FORM, **TRANSFER_PAYMENT}


async def submit_applications(platform, event, *names):
    responses = [
        await platform.register(event, order_body(name, answers={"why": f"{name} likes boats"}))
        for name in names
    ]
    return [response.json() for response in responses]


async def statuses(platform, event):
    page = (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()
    return {row["contact"]["name"]: row["status"] for row in page["items"]}


async def run_previewed_job(platform, member):
    """Begin the job whose preview is open, and wait for its end."""
    job = member.page.url.path.rpartition("/")[2]
    await member.send({"action": "begin"})
    while (await platform.organizer.get(f"/v1/jobs/{job}")).json()["status"] != "done":  # noqa: ASYNC110 - polls
        await asyncio.sleep(POLL_S)


async def test_application_form_asks_for_no_payment_and_explains_next_steps():
    async with running_platform() as platform:
        event = await platform.open_event(**APPROVAL_EVENT)
        assert "By approval" in (await platform.public.get(f"/e/{event}")).text
        form = await fetch_details_step(platform, event)
        assert ">Send application</button>" in form
        assert 'name="payment"' not in form
        fields = await blank_form(platform, event) | {
            "name": "Ada",
            "email": "ada@example.org",
            "s0.category": "std",
        }
        page = (await platform.public.post(f"/e/{event}", data=fields, follow_redirects=True)).text
        for words in ("You’ve applied", "You pay only if you’re approved.", "Withdraw application"):
            assert words in page
        assert "DE44" not in page
        assert "Pass on" not in page


async def test_a_full_event_with_a_waitlist_still_takes_applications():
    """Applicants join the waitlist only when they are approved."""
    async with running_platform() as platform:
        event = await platform.open_event(**APPROVAL_EVENT)
        await platform.organizer.post(f"/v1/events/{event}/registrations", json=order_body("Eve", tickets=3))
        fields = await blank_form(platform, event) | {
            "name": "Ada",
            "email": "ada@example.org",
            "s0.category": "std",
        }
        assert (await platform.public.post(f"/e/{event}", data=fields)).status_code == 303
        assert (await statuses(platform, event))["Ada"] == "applied"


async def test_the_organizer_reads_answers_and_approves():
    """The `approve` field holds the application's id and version, so an outdated version is not approved."""
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**APPROVAL_EVENT)
        member = await sign_in()
        (ada,) = await submit_applications(platform, event, "Ada")
        assert "1 application to answer" in await member.open(f"/console/events/{event}")
        assert "Ada likes boats" in await member.open(f"/console/events/{event}/guests")
        await platform.public.patch(
            f"/v1/registrations/{ada['link']}", json={"answers": {"why": "Free food"}}
        )
        assert "Free food" in await member.send({"approve": f"{ada['registration']['id']} 1"})
        assert await statuses(platform, event) == {"Ada": "applied"}
        assert "No open applications" in await member.send({"approve": f"{ada['registration']['id']} 2"})
        assert await statuses(platform, event) == {"Ada": "held"}
        assert "DE44" in (await platform.public.get(f"/r/{ada['link']}")).text


@pytest.mark.parametrize(
    ("waitlist", "expected"), [({"size": 2}, "Approve for the waitlist"), (None, "No seat left")]
)
async def test_the_page_says_beforehand_that_no_seat_is_left(waitlist, expected):
    """Without a waitlist, the page offers no approval."""
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**APPROVAL_EVENT, waitlist=waitlist)
        member = await sign_in()
        await submit_applications(platform, event, "Ada")
        await platform.organizer.post(f"/v1/events/{event}/registrations", json=order_body("Eve", tickets=3))
        page = await member.open(f"/console/events/{event}/guests")
        assert expected in page
        assert ('name="approve"' in page) == bool(waitlist)


async def test_decline_note_is_shown_to_applicant_exported_and_erased():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**APPROVAL_EVENT)
        member = await sign_in()
        (ada,) = await submit_applications(platform, event, "Ada")
        registration_id = ada["registration"]["id"]
        assert "needs your answer" in await member.open(f"/console/events/{event}/people/{registration_id}")
        await member.open(f"/console/events/{event}/people/{registration_id}?open=decline&list=1")
        await member.send({"action": "decline", "note": "Try <next> year"})
        assert member.page.url.path.endswith("/guests")
        assert "Try &lt;next&gt; year" in (await platform.public.get(f"/r/{ada['link']}")).text
        assert (
            "Try <next> year"
            in (await platform.organizer.get(f"/v1/registrations/{registration_id}/export")).text
        )
        history = await member.open(f"/console/events/{event}/people/{registration_id}")
        assert "registration." not in history.partition('class="timeline')[2]
        await platform.organizer.post(f"/v1/events/{event}/erasures", json={"email": "ada@example.org"})
        assert "next" not in (await platform.organizer.get(f"/v1/registrations/{registration_id}")).text


async def test_approving_all_fills_seats_and_waitlist_in_order():
    """Applications that do not fit stay open, and are then declined with a shared note."""
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(needs_approval=True, **MOTIVATION_FORM)
        member = await sign_in()
        *_, last = await submit_applications(platform, event, *"ABCDEF")
        await member.open(f"/console/events/{event}/guests")
        preview = await member.send({"action": "approve"})
        assert "This affects 6 orders." in preview
        assert "3 of 3 seats left" in preview
        await run_previewed_job(platform, member)
        assert await statuses(platform, event) == dict(
            zip("ABCDEF", ["confirmed"] * 3 + ["waitlisted"] * 2 + ["applied"], strict=True)
        )
        job = member.page.url.path.rpartition("/")[2]
        counts = (await platform.organizer.get(f"/v1/jobs/{job}")).json()["counts"]
        assert counts == {"done": 3, "waitlisted": 2, "refused": 1}
        assert (await member.open(member.page.url.path)).count("On the waitlist") == 3
        path = f"/console/events/{event}/actions?status=applied&action=decline"
        await member.open(path)
        await member.send({"action": "decline", "note": "Next time"}, path)
        await run_previewed_job(platform, member)
        view = (await platform.public.get(f"/v1/registrations/{last['link']}")).json()
        assert (view["registration"]["status"], view["decline_note"]) == ("declined", "Next time")


async def test_applicants_do_not_count_towards_ticket_or_payment_totals():
    async with running_platform() as platform:
        event = await platform.open_event(**APPROVAL_EVENT)
        before = (await platform.organizer.get(f"/v1/events/{event}/summary")).json()["tickets"]
        ada, _ = await submit_applications(platform, event, "Ada", "Bob")
        await platform.public.post(f"/v1/registrations/{ada['link']}/cancel")
        summary = (await platform.organizer.get(f"/v1/events/{event}/summary")).json()
        assert (summary["registrations"], summary["payments"]) == ({"applied": 1, "cancelled": 1}, None)
        assert [(row["taken"], row["waiting"]) for row in summary["tickets"]] == [(0, 0)] * len(before)


async def test_approval_can_be_enabled_per_event_and_per_ticket_type():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**TRANSFER_PAYMENT)
        member = await sign_in()
        await member.open(f"/console/events/{event}/tickets?edit=t-vip")
        await member.send({"t1.approval": "1"})
        await member.open(f"/console/events/{event}/settings/approval")
        await member.send({"needs_approval": "1", "approval_days": "3"})
        changed = (await platform.organizer.get(f"/v1/events/{event}")).json()
        assert (changed["needs_approval"], changed["approval_days"]) == (True, 3)
        assert [ticket_type["needs_approval"] for ticket_type in changed["categories"]] == [False, True]


async def test_a_copy_names_approval_only_if_the_event_has_it():
    """A series stores the body of a copy, and release 0.7.0 refuses fields that it does not know."""
    async with running_platform() as platform:
        plain = (await platform.organizer.get(f"/v1/events/{await platform.open_event()}")).json()
        assert "approval" not in str(copy_request_body(plain))
        copy = copy_request_body(plain | {"needs_approval": True, "approval_days": 3})
        assert (copy["needs_approval"], copy["approval_days"]) == (True, 3)


async def test_an_event_with_approval_cannot_be_repeated():
    async with running_platform() as platform:
        event = await platform.open_event(needs_approval=True)
        response = await platform.organizer.post(
            "/v1/series", json={"event": event, "rule": "FREQ=WEEKLY;COUNT=3"}
        )
        assert "cannot combine a series with approval" in response.text


async def test_approved_applicant_cannot_change_names_or_address():
    """Answers can still be changed, and the organizer can correct the rest."""
    async with running_console() as (platform, _, _):
        event = await platform.open_event(**APPROVAL_EVENT)
        body = order_body("Ada", tickets=2)
        body["seats"][1]["attendee"] = {"name": "Bob"}
        ada = (await platform.register(event, body)).json()
        link_path = f"/v1/registrations/{ada['link']}"
        registration_id = ada["registration"]["id"]
        assert (
            await platform.public.patch(link_path, json={"contact": {"name": "Ada King"}})
        ).status_code == 200
        await platform.organizer.post(f"/v1/registrations/{registration_id}/approve", json={})
        second_ticket = ada["registration"]["seats"][1]["number"]
        for change in (
            {"contact": {"name": "Eve"}},
            {"seats": [{"number": second_ticket, "attendee": {"name": "Eve"}}]},
        ):
            assert "organizer_must_change" in (await platform.public.patch(link_path, json=change)).text
        email_change = await platform.public.post(f"{link_path}/address", json={"email": "eve@example.org"})
        assert "organizer_must_change" in email_change.text
        assert "Change e-mail address" not in (await platform.public.get(f"/r/{ada['link']}/details")).text
        answers_only_change = {"contact": {"name": "Ada King"}, "answers": {"why": "Sails"}}
        assert (await platform.public.patch(link_path, json=answers_only_change)).status_code == 200
        corrected = {"contact": {"name": "Ada Byron"}}
        assert (
            await platform.organizer.patch(f"/v1/registrations/{registration_id}", json=corrected)
        ).status_code == 200


async def test_pages_show_approved_withdrawn_and_unanswered_applications():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**APPROVAL_EVENT)
        member = await sign_in()
        ada, bob, _ = await submit_applications(platform, event, "Ada", "Bob", "Cy")
        await platform.organizer.post(f"/v1/registrations/{ada['registration']['id']}/approve", json={})
        await platform.public.post(f"/v1/registrations/{bob['link']}/cancel")
        assert "Your application was approved." in (await platform.public.get(f"/r/{ada['link']}")).text
        assert "Application withdrawn" in (await platform.public.get(f"/r/{bob['link']}")).text
        page = await member.open(f"/console/events/{event}/guests")
        assert "Going 1" in page
        assert "Not going 1" in page
        assert "Everybody 1" not in page
        await platform.organizer.post(f"/v1/events/{event}/cancel")
        page = await member.open(f"/console/events/{event}/guests")
        assert "1 application was not answered" in page
        assert "seats left" not in page


async def test_an_application_form_offers_an_invoice_without_a_payment_heading():
    """There is nothing to pay yet."""
    async with running_platform() as platform:
        await platform.organizer.put("/v1/invoice-details", json=SELLER)
        form = await fetch_details_step(platform, await platform.open_event(**APPROVAL_EVENT))
        assert 'name="invoice"' in form
        assert "paying-title" not in form


async def test_the_tickets_of_a_series_offer_no_approval():
    """The API refuses approval in a series."""
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event()
        member = await sign_in()
        path = f"/console/events/{event}/tickets?edit=t-std"
        assert "People apply for it" in await member.open(path)
        await create_weekly_series(platform, event=event)
        page = await member.open(path)
        assert member.page.status_code == 200
        assert "People apply for it" not in page
