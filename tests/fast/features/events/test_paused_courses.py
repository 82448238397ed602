"""A course has four evenings from 4 October 2031. Only those that took place count as held."""

import pytest

from tests.support.console.browsing import running_console
from tests.support.console.forms import form_of
from tests.support.invoices.business import SELLER
from tests.support.invoices.lost_addresses import COMPANY
from tests.support.platform import new_idempotency_key, running_platform
from tests.support.rescheduling import (
    PRICED_EVENT,
    EventClient,
    event_with_mail,
    mails_after,
    move_clock_to_utc,
    open_event_client,
    settle,
)
from veltrix.ports.access import Scope

COURSE = PRICED_EVENT | {
    "days": {"starts_at": "2031-10-04T19:00", "ends_at": "2031-10-04T22:00", "rule": "FREQ=WEEKLY;COUNT=4"},
    "ends_at": "2031-10-25T22:00",
}
HELD = ["day-1", "day-2"]
RESUMPTION = "2031-11-22T19:00"


async def attend_two_evenings(event):
    order = await event.buy()
    for day in "04", "11":
        await move_clock_to_utc(f"2031-10-{day}T17:00")
        assert (await event.scan(order)).is_success
    await move_clock_to_utc("2031-10-13T09:00")
    return order


async def submit_once(browser, form):
    """Submit a form without accepting the confirmation that follows."""
    return (await browser.client.post(browser.page.url.path, data=form)).text


async def dates_of(event):
    return [day["starts_at"][5:10] for day in (await event.call("GET"))["days"]]


async def attended_days(event):
    return list((await event.call("GET", "/attendance"))["items"][0]["days"])


async def test_dialogs_keep_the_evenings_that_are_over_and_offer_no_refund():
    async with running_console() as (platform, _, sign_in):
        event = await open_event_client(platform, COURSE)
        order = await attend_two_evenings(event)
        browser = await sign_in()
        await browser.send(form_of(await browser.open(f"{event.console}/postpone")))
        calendar = (await platform.public.get(f"/r/{order['link']}/calendar.ics")).text
        assert (calendar.count("STATUS:CONFIRMED"), calendar.count("STATUS:TENTATIVE")) == (2, 2)
        form = form_of(await browser.open(f"{event.console}/settings/time"))
        assert form["begins"] == "2031-10-18T19:00"
        await browser.send(form_of(await submit_once(browser, form | {"begins": RESUMPTION})))
        assert await dates_of(event) == ["10-04", "10-11", "11-22", "11-29"]
        assert (await event.call("GET"))["full_refund_until"] is None
        await move_clock_to_utc("2031-11-22T18:00")
        assert (await event.scan(order)).is_success
        assert await attended_days(event) == [*HELD, "day-3"]


@pytest.mark.extended
async def test_dialog_explains_that_a_day_must_be_left():
    async with running_console() as (platform, _, sign_in):
        event = await open_event_client(platform, COURSE)
        await move_clock_to_utc("2031-10-25T18:00")
        browser = await sign_in()
        form = form_of(await browser.open(f"{event.console}/postpone")) | {"held.day-4": "1"}
        page = await submit_once(browser, form)
        assert "nothing is left to postpone" in page and "held.day-4" in form_of(page)


@pytest.mark.extended
@pytest.mark.parametrize("now", ["2031-10-04T18:00", "2031-10-26T09:00"])
async def test_no_refund_is_preselected_while_the_organizer_may_still_select_days(now):
    async with running_console() as (platform, _, sign_in):
        event = await open_event_client(platform, COURSE)
        await event.buy()
        await move_clock_to_utc(now)
        browser = await sign_in()
        page = await browser.open(f"{event.console}/postpone")
        assert "full_refund" not in form_of(page) and "Up to €20" in page
        await browser.send(form_of(page))
        assert "Which days took place?" in await browser.open(f"{event.console}/settings/time")


@pytest.mark.parametrize(
    ("held", "dates"),
    [
        ([], ["11-22", "11-29", "12-06", "12-13"]),
        (["day-1"], ["10-04", "11-22", "11-29", "12-06"]),
        (["day-2"], ["10-11", "11-22", "12-06", "12-13"]),
    ],
)
async def test_only_the_other_days_move_and_are_valid_again(held, dates):
    async with running_platform() as platform:
        event = await open_event_client(platform, COURSE)
        await attend_two_evenings(event)
        paused = await event.call("POST", "/postpone", held_days=held)
        assert await event.call("PATCH", **paused) == paused
        await event.call("POST", "/reschedule", starts_at=RESUMPTION, revalidate_tickets=True)
        await settle()
        assert (await dates_of(event), await attended_days(event)) == (dates, held)


async def test_attendance_before_the_pause_is_entered_after_tickets_became_valid_again():
    async with running_platform() as platform:
        event = await open_event_client(platform, COURSE)
        await event.buy()
        await move_clock_to_utc("2031-10-13T09:00")
        await event.call("POST", "/postpone", held_days=HELD)
        await event.call("POST", "/reschedule", starts_at=RESUMPTION, revalidate_tickets=True)
        await settle()
        scan = {"seat": 1, "holder": 1, "list": "day-1", "scanned_at": "2031-10-04T17:00:00Z"}
        key = await platform.new_key(Scope.DOOR)
        path, headers = f"/v1/events/{event.id}/check-ins", {"authorization": f"Bearer {key}"}
        assert (
            await platform.organizer.post(path, json=scan | {"scan_id": "late"}, headers=headers)
        ).is_success
        assert await attended_days(event) == ["day-1"]


async def test_programme_and_deadlines_of_held_days_stay():
    programme = [{"day": day, "time": "19:00", "title": "Talk"} for day in (8, 15)]
    windows = [{"closes_at": "2031-10-04T17:00:00Z"}]
    async with running_platform() as platform:
        event = await open_event_client(platform, COURSE, programme=programme, windows=windows)
        await attend_two_evenings(event)
        paused = await event.call("POST", "/postpone", held_days=HELD)
        resumed = await event.call("POST", "/reschedule", starts_at=RESUMPTION)
        assert [item["day"] for item in resumed["programme"]] == [8, 50]
        assert resumed["windows"] == paused["windows"]


@pytest.mark.parametrize(
    ("action", "body", "pointer"),
    [
        ("postpone", {"held_days": ["day-1", "day-3"]}, "/held_days/1"),
        ("postpone", {"held_days": ["unknown"]}, "/held_days/0"),
        ("reschedule", {"starts_at": "2031-10-10T19:00"}, "/starts_at"),
    ],
)
async def test_held_days_must_have_begun_and_come_first(action, body, pointer):
    async with running_platform() as platform:
        event = await open_event_client(platform, COURSE)
        await attend_two_evenings(event)
        await event.call("POST", "/postpone", held_days=HELD)
        response = await platform.organizer.post(f"{event.path}/{action}", json=body)
        assert response.status_code == 422 and f'{pointer}"' in response.text


@pytest.mark.parametrize("held", [HELD, []])
async def test_mail_about_the_new_dates_denies_no_admission(held):
    async with event_with_mail(**COURSE) as harness:
        event = EventClient(harness.platform, harness.event)
        await attend_two_evenings(event)
        await event.call("POST", "/postpone", held_days=held)
        mail = (await mails_after(harness, event.call("POST", "/reschedule", starts_at=RESUMPTION)))["ada"]
        assert "New time: Sat 22 Nov" in mail and "no additional admission" not in mail
        assert ("valid on its other days" in mail) == (not held)


@pytest.mark.parametrize(
    ("held", "from_day", "refund_minor"), [([], None, 0), (HELD, "day-3", 1000), (["day-2"], "day-1", 1500)]
)
async def test_old_dates_pass_without_counting_even_after_a_cancellation(held, from_day, refund_minor):
    async with running_platform() as platform:
        event = await open_event_client(platform, COURSE)
        await attend_two_evenings(event)
        await event.call("POST", "/postpone", held_days=held, full_refund=False)
        await move_clock_to_utc("2031-10-21T09:00")
        assert "remaining date" not in (await platform.public.get(f"/e/{event.id}")).text
        await event.call("POST", "/cancel")
        impact = await event.call("GET", "/cancellation-impact")
        assert (impact["from_day"], impact["refund_minor"]) == (from_day, refund_minor)


@pytest.mark.parametrize(
    ("snapshot", "from_day"), [("01", None), ("01-cancelled", None), ("06-cancelled", "day-2")]
)
async def test_postponement_from_before_the_update_counts(snapshot, from_day):
    """Rules 14 postponed a booked course on this day of October, and perhaps cancelled it on the 21st."""
    async with running_platform(snapshot=f"rescheduling/course-postponed-{snapshot}") as platform:
        await settle()
        event = EventClient(platform, platform.recorded["event"])
        await event.call("POST", "/cancel")
        assert (await event.call("GET", "/cancellation-impact"))["from_day"] == from_day


async def test_order_and_task_show_the_pause_right_after_an_evening():
    async with running_platform() as platform:
        event = await open_event_client(platform, COURSE)
        order = await event.buy()
        await event.call("PATCH", needs_approval=True)
        await event.order("Bob")
        await move_clock_to_utc("2031-10-11T20:05")
        await event.call("POST", "/postpone", held_days=HELD, full_refund=False)
        await settle()
        page = " ".join((await platform.public.get(f"/r/{order['link']}")).text.split())
        tasks = (await platform.organizer.get("/v1/tasks")).json()["tasks"]
        days = {task["kind"]: " ".join(task["subject"].split()[2:]) for task in tasks}
        assert (days["postponed"], days["applications"]) == ("18 October", "18 October (postponed)")
        assert "Sat 11 Oct, 19:00" not in page


async def test_tasks_do_not_call_a_cancelled_event_postponed():
    async with running_platform() as platform:
        event = await open_event_client(platform, COURSE)
        await event.buy()
        await move_clock_to_utc("2031-10-11T20:05")
        await event.call("POST", "/postpone", held_days=HELD, full_refund=False)
        await event.call("POST", "/cancel")
        await settle()
        tasks = (await platform.organizer.get("/v1/tasks")).json()["tasks"]
        assert {" ".join(task["subject"].split()[2:]) for task in tasks if task["event"]} == {"18 October"}


async def test_invoice_of_a_buyer_who_waited_begins_with_the_first_charged_day():
    async with running_platform() as platform:
        await platform.organizer.put("/v1/invoice-details", json=SELLER)
        scarce = {"pools": [{"key": "main", "capacity": 1}], "waitlist": {"size": 5}}
        event = await open_event_client(platform, COURSE | scarce, prorated=True)
        await event.order("Bob")
        await move_clock_to_utc("2031-10-03T09:00")
        order = await event.order(invoice=COMPANY)
        await move_clock_to_utc("2031-10-13T09:00")
        await event.call("PATCH", pools=[{"key": "main", "capacity": 2}])
        await settle()
        (invoice,) = (await platform.ledger.registration(order["id"])).invoices
        assert (await event.read(order))["payment"]["due_minor"] == 1000
        assert invoice.starts.startswith("2031-10-18")


@pytest.mark.parametrize("resumes", [True, False])
async def test_invoice_of_a_buyer_who_leaves_ends_with_the_last_held_day(resumes):
    async with running_platform() as platform:
        await platform.organizer.put("/v1/invoice-details", json=SELLER)
        event = await open_event_client(platform, COURSE)
        order = await event.order(invoice=COMPANY)
        await move_clock_to_utc("2031-10-13T09:00")
        await event.call("POST", "/postpone", held_days=HELD, full_refund=False)
        if resumes:
            await event.call("POST", "/reschedule", starts_at=RESUMPTION, full_refund=False)
        for action, body in (
            ("payments", {"amount_minor": 2000}),
            ("cancel", {}),
            ("payments", {"amount_minor": -1000}),
        ):
            path, headers = (
                f"/v1/registrations/{order['id']}/{action}",
                {"idempotency-key": new_idempotency_key()},
            )
            (await platform.organizer.post(path, json=body, headers=headers)).raise_for_status()
        await settle()
        invoice = (await platform.ledger.registration(order["id"])).invoices[-1]
        assert (invoice.starts, invoice.ends) == ("2031-10-04T19:00", "2031-10-11T22:00")
        assert not invoice.undated
