"""An event without a new date waits: nothing that depends on its old date, 4 October 2031, happens."""

import pytest

from tests.support.console.browsing import running_console
from tests.support.platform import new_idempotency_key, running_platform
from tests.support.rescheduling import (
    PRICED_EVENT,
    TRANSFER,
    EventClient,
    event_with_mail,
    mail_text,
    mails_after,
    move_clock_to_utc,
    open_event_client,
    schedule_message,
    settle,
)
from tests.support.slots import programme_item

POSTPONED = "Postponed, new date to follow"
NEW_START = "2032-06-05T19:00"


async def test_postponed_event_says_so_outlasts_its_date_and_takes_place_later():
    async with event_with_mail(**PRICED_EVENT, answers_kept_days=1) as harness:
        event, public = EventClient(harness.platform, harness.event), harness.platform.public
        ada = await event.buy("Ada")
        await schedule_message(event, "Thanks for coming", when="at", time="2031-10-05T08:00:00Z")
        await schedule_message(event, "Packing list", when="before_start", hours=48)
        sent = await mails_after(harness, event.call("POST", "/postpone", change_note="Ill singer"))
        assert all(words in sent["ada"] for words in (POSTPONED, "Ill singer", "full refund"))
        for moment in "2031-10-03T18:00", "2031-10-05T09:00", "2032-03-01T09:00":
            assert await mails_after(harness, move_clock_to_utc(moment)) == {}
        assert (await event.call("GET"))["status"] == "closed"
        refused = await harness.platform.organizer.post(f"{event.path}/open")
        assert refused.json()["type"].endswith("event_postponed")
        for page in f"/e/{event.id}", f"/r/{ada['link']}":
            assert POSTPONED in (await public.get(page)).text
            calendar = (await public.get(f"{page}/calendar.ics")).text
            assert "SUMMARY:Postponed" in calendar and "STATUS:TENTATIVE" in calendar
        found = await mails_after(harness, public.post("/v1/tickets", json={"email": "ada@example.org"}))
        assert ada["link"] in found["ada"]
        sent = await mails_after(harness, event.call("POST", "/reschedule", starts_at=NEW_START))
        assert "New time" in sent["ada"] and (await event.call("GET"))["status"] == "open"
        assert "Packing list" in (await mails_after(harness, move_clock_to_utc("2032-06-03T17:01")))["ada"]
        await move_clock_to_utc("2032-06-05T17:00")
        assert (await event.scan(ada)).is_success
        assert "Thanks" in (await mails_after(harness, move_clock_to_utc("2032-06-06T08:01")))["ada"]


async def test_event_can_take_place_on_its_old_date_after_all():
    async with event_with_mail(**PRICED_EVENT) as harness:
        event = EventClient(harness.platform, harness.event)
        await event.buy("Ada")
        await event.call("POST", "/postpone", notify=True)
        assert await mails_after(harness, event.call("POST", "/postpone", notify=True)) == {}
        assert "postponed_at" in await event.call("PATCH", title="Renamed")
        sent = await mails_after(harness, event.call("POST", "/reschedule", starts_at="2031-10-04T19:00"))
        assert "New time" in sent["ada"] and "postponed_at" not in await event.call("GET")


@pytest.mark.parametrize(("postponed_on", "refund_minor"), [("2031-09-01", 2000), ("2031-10-01", 1000)])
async def test_refund_terms_neither_lapse_nor_return_while_the_event_has_no_date(postponed_on, refund_minor):
    steps = [{"hours": 168, "percent": 100}, {"hours": 24, "percent": 50}]
    async with running_platform() as platform:
        event = await open_event_client(platform, returning=True, refund_steps=steps)
        order = await event.buy()
        await move_clock_to_utc(f"{postponed_on}T09:00")
        await event.call("POST", "/postpone", full_refund=False)
        await move_clock_to_utc("2031-12-01T09:00")
        cancelled = (await event.cancel_as_attendee(order)).json()["registration"]
        assert cancelled["payment"]["refund_minor"] == refund_minor


async def test_helper_link_outlasts_the_old_date():
    async with running_platform() as platform:
        event = await open_event_client(platform)
        await move_clock_to_utc("2031-10-01T09:00")
        link = await event.call("POST", "/doors", label="Gate")
        await event.call("POST", "/postpone", notify=True)
        await move_clock_to_utc("2031-10-20T09:00")
        assert [door["id"] for door in (await event.call("GET", "/doors"))["links"]] == [link["id"]]


async def test_reservation_and_waitlist_for_a_slot_outlast_the_old_date():
    changes = {"programme": [programme_item("visit", "19:00", "std")], "waitlist": {"size": 5}}
    async with running_platform() as platform:
        event = await open_event_client(platform, **changes, payment={"transfer": TRANSFER})
        await move_clock_to_utc("2031-10-01T09:00")
        orders = [
            await event.order(name, [{"category": "std", "slot": "visit/1"}]) for name in ("Ada", "Bob")
        ]
        await event.call("POST", "/postpone", notify=True)
        await move_clock_to_utc("2031-10-20T09:00")
        await event.call("PATCH", title="Renamed")
        assert [(await event.read(order))["status"] for order in orders] == ["held", "waitlisted"]


@pytest.mark.parametrize("action", ["reschedule", "postpone", "cancel"])
@pytest.mark.parametrize(
    ("day", "is_attended", "is_possible"),
    [
        ("2031-10-17", True, True),
        ("2031-10-25", True, False),
        ("2032-01-01", False, True),
        ("2032-01-04", False, False),
    ],
)
async def test_event_that_nobody_attended_can_be_changed_for_90_days(action, day, is_attended, is_possible):
    async with running_console() as (platform, _, sign_in):
        event = await open_event_client(platform)
        order = await event.buy()
        assert not is_attended or (await event.scan(order)).is_success
        await move_clock_to_utc(f"{day}T09:00")
        browser = await sign_in()
        assert ("Reschedule" in await browser.open(event.console)) == is_possible
        assert ("may have taken place" in await browser.open(f"{event.console}/postpone")) == is_possible
        body = {"starts_at": NEW_START} if action == "reschedule" else {}
        assert (await platform.organizer.post(f"{event.path}/{action}", json=body)).is_success == is_possible


async def test_order_is_found_for_as_long_as_its_refund_is_owed():
    async with event_with_mail(**PRICED_EVENT) as harness:
        event = EventClient(harness.platform, harness.event)
        order = await event.buy("Ada")
        await event.call("POST", "/postpone", notify=True)
        assert "postponed_at" not in await event.call("POST", "/cancel")
        await move_clock_to_utc("2032-10-01T09:00")
        request = harness.platform.public.post("/v1/tickets", json={"email": "ada@example.org"})
        assert order["link"] in (await mails_after(harness, request))["ada"]


async def test_code_does_not_expire_while_the_event_has_no_date():
    code = {"code": "MEMBERS", "closes_at": "2031-10-01T10:00:00Z"}
    async with running_platform() as platform:
        event = await open_event_client(platform, access_codes=[code])
        await event.call("POST", "/postpone", notify=True)
        await move_clock_to_utc("2032-03-01T09:00")
        await event.call("POST", "/reschedule", starts_at=NEW_START)
        assert (await event.order(access_code="MEMBERS"))["status"] == "confirmed"


async def test_slots_are_swapped_and_offered_to_the_waitlist_after_the_old_date():
    programme = [programme_item("visit", "19:00", "std", count=2)]
    async with running_platform() as platform:
        event = await open_event_client(
            platform, programme=programme, waitlist={"size": 5, "promote_after_close": True}
        )
        ada, bob = [
            await event.order(name, [{"category": "std", "slot": "visit/1"}]) for name in ("Ada", "Bob")
        ]
        await event.call("POST", "/postpone", notify=True)
        await move_clock_to_utc("2031-10-20T09:00")
        swap, headers = (
            {"seat": 1, "category": "std", "slot": "visit/2"},
            {"idempotency-key": new_idempotency_key()},
        )
        response = await platform.public.post(
            f"/v1/registrations/{ada['link']}/move", json=swap, headers=headers
        )
        assert response.is_success, response.text
        (await platform.organizer.post(f"/v1/registrations/{ada['id']}/cancel", json={})).raise_for_status()
        assert (await event.read(bob))["status"] == "confirmed"


async def test_other_dates_of_a_booking_mark_the_old_date():
    async with running_platform() as platform:
        event = await open_event_client(platform)
        body = {"event": event.id, "rule": "FREQ=WEEKLY;COUNT=2", "open": True}
        series = (await platform.organizer.post("/v1/series", json=body)).json()["id"]
        await settle()
        dates = (await platform.organizer.get(f"/v1/series/{series}/dates")).json()["items"]
        booking = {
            "contact": {"name": "Ada", "email": "ada@example.org"},
            "dates": [{"event": date["event"], "seats": [{"category": "std"}]} for date in dates],
        }
        response = await platform.public.post(
            "/v1/bookings", json=booking, headers={"idempotency-key": new_idempotency_key()}
        )
        await event.call("POST", "/postpone", notify=True)
        await settle()
        page = await platform.public.get(f"/r/{response.json()['dates'][1]['link']}")
        assert "19:00 (postponed)" in page.text.partition("Booked together")[2]


async def test_each_task_mentions_the_postponement_once():
    async with running_platform() as platform:
        event = await open_event_client(platform, needs_approval=True)
        await event.order()
        await event.call("POST", "/postpone", notify=True)
        await settle()
        tasks = (await platform.organizer.get("/v1/tasks")).json()["tasks"]
        mentions = {task["kind"]: (task["text"] + task["subject"]).count("postponed") for task in tasks}
        assert mentions["postponed"] == mentions["applications"] == 1


@pytest.mark.extended
async def test_console_marks_the_old_date_after_a_cancellation():
    async with running_console() as (platform, _, sign_in):
        event, other = await open_event_client(platform), await open_event_client(platform, slug="other")
        browser = await sign_in()
        await browser.open(f"{event.console}/messages")
        await browser.send({}, f"{event.console}/messages/news")
        await event.call("POST", "/postpone", notify=True)
        await event.call("POST", "/cancel")
        assert "October 2031 (postponed), 19:00" in await browser.open(f"{event.console}/settings")
        assert "2031 (postponed)" in await browser.open(f"{other.console}/messages/new")


async def test_cancellation_gives_a_waiting_message_no_time():
    async with running_platform() as platform:
        event = await open_event_client(platform)
        await schedule_message(event, "Packing list", when="before_start", hours=48)
        await event.call("POST", "/postpone", notify=True)
        await move_clock_to_utc("2031-11-01T09:00")
        await event.call("POST", "/cancel")
        assert (await event.call("GET", "/messages"))["items"][0]["sends_at"] is None
        await move_clock_to_utc("2031-11-01T10:00")
        assert (await event.call("GET", "/messages"))["items"][0]["reason"] == "cancelled"


async def test_expired_buyer_is_not_asked_to_order_while_the_event_has_no_date():
    async with event_with_mail(**PRICED_EVENT | {"payment": {"transfer": TRANSFER}}) as harness:
        event = EventClient(harness.platform, harness.event)
        await event.order()
        await event.call("POST", "/postpone", notify=True)
        await settle()
        await move_clock_to_utc("2031-09-01T09:00")
        (mail,) = (text for text in map(mail_text, harness.mailbox.sent.values()) if "has expired" in text)
        assert "order again" not in mail
