"""API tests of multi-day events: the list of days, moving and cancelling a day, attendance and refunds.

The sample course has eight weekly evenings and costs 18,000 cents, so one day's share is 2,250. A background
job refunds that share when a day is cancelled. Days need a recent version of the business rules, which a new
platform adopts shortly after it starts (`wait_for_rules_adoption`).
"""

import csv
import io
import re
from datetime import datetime

import icalendar
import pytest

from tests.support.clock import wall_clock
from tests.support.invoices import business
from tests.support.payments.refunds import BO, buy_online, cancel_as_attendee, wait_for_recorded_refund
from tests.support.payments.shop import create_held_order, eventually, online_shop
from tests.support.platform import EVENT, new_idempotency_key, order_body, running_platform
from veltrix.domain.notices import addressees, buyer_notices
from veltrix.features.events.copies import copy_request_body, moved_body
from veltrix.formats.texts import texts

pytestmark = pytest.mark.usefixtures("nothing_is_cached")
WEEKLY_RECURRENCE = {
    "starts_at": "2031-03-13T18:00",
    "ends_at": "2031-03-13T20:00",
    "rule": "FREQ=WEEKLY;COUNT=8",
}
COURSE = {
    "days": WEEKLY_RECURRENCE,
    "starts_at": "2031-03-13T18:00",
    "ends_at": "2031-05-01T20:00",
    "pools": [{"key": "main", "capacity": 12}],
    "categories": [{"key": "std", "price": {"amount_minor": 18_000}}],
}
FAULT_CODES = (
    "days_in_series", "day_order", "day_overlap", "ends_before_start", "day_twice", "skipped_time",
    "follows_days", "day_cancelled_fixed", "many_days", "no_rule", "day_missing", "day_refund_decided",
    "no_local_time", "no_time_zone", "missing",
)  # fmt: skip
EVENT_WITHOUT_TIMES = {name: value for name, value in EVENT.items() if name not in ("starts_at", "ends_at")}


def evening(date, starts="18:00", ends="20:00", **fields):
    return {"starts_at": f"2031-{date}T{starts}", "ends_at": f"2031-{date}T{ends}", **fields}


def set_clock(date):
    now_ms = round(datetime.fromisoformat(f"2031-{date}T12:00Z").timestamp() * 1000)
    wall_clock.freeze(now_ms)


def validation_errors(response):
    """Assert that validation failed, and return the field and fault code of each error."""
    assert response.status_code == 422, response.text
    return [(error["field"], _code_of(error)) for error in response.json()["errors"]]


def _code_of(error):
    """Return the fault code whose English message matches the error."""
    messages = texts("en", "faults")
    patterns = {
        code: re.sub(r"\\\{.*?\\\}", ".*", re.escape(messages[code]["fault"])) for code in FAULT_CODES
    }
    return next(code for code in FAULT_CODES if re.search(patterns[code], " ".join(error.values())))


async def change_day(platform, event, key, action, body, **headers):
    return await platform.organizer.post(
        f"/v1/events/{event}/days/{key}/{action}", json=body, headers=headers
    )


async def wait_for_jobs(platform):
    async def are_done():
        return all(
            job["status"] == "done" for job in (await platform.organizer.get("/v1/jobs")).json()["items"]
        )

    await eventually(are_done)


async def total_and_paid(platform, registration):
    """Return the order's total and the amount paid."""
    response = await platform.organizer.get(f"/v1/registrations/{registration}")
    payment = response.json()["registration"]["payment"]
    return payment["total_minor"], payment["paid_minor"]


async def notices_since_cancellation(platform):
    """Return the kinds of mail due to ticket holders, and to buyers, since the first day was cancelled."""
    facts = [numbered.fact for numbered in await platform.ledger.facts(partition=0, after_seq=0, limit=1_000)]
    facts = facts[[fact.kind for fact in facts].index("event.day_cancelled") :]
    holder_notices = [addressee.kind for fact in facts for addressee in addressees(fact)]
    return holder_notices, [notice.kind for fact in facts for notice in buyer_notices(fact)]


async def test_recurrence_rule_expands_to_days_with_the_same_local_times():
    """The days cross a daylight saving change. A copy of the event has shifted days."""
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        body = EVENT_WITHOUT_TIMES | {"days": WEEKLY_RECURRENCE | {"without": ["2031-03-20"]}}
        event = (await platform.organizer.post("/v1/events", json=body)).json()
        assert [day["key"] for day in event["days"]] == [f"day-{number}" for number in range(1, 8)]
        assert event["days"][1] == evening("03-27", key="day-2", cancelled=False)
        assert event["start_time"] == "2031-03-13T18:00:00+01:00"
        assert event["end_time"] == "2031-05-01T20:00:00+02:00"
        await change_day(platform, event["id"], "day-1", "cancel", {})
        event = (await platform.organizer.get(f"/v1/events/{event['id']}")).json()
        body = moved_body(copy_request_body(event), "2031-04-03T18:00") | {"slug": "again"}
        copy = (await platform.organizer.post("/v1/events", json=body)).json()
        assert (len(copy["days"]), copy["starts_at"]) == (6, "2031-04-03T18:00")
        series = await platform.organizer.post(
            "/v1/series", json={"event": copy["id"], "rule": "FREQ=YEARLY"}
        )
        assert validation_errors(series) == [("/event", "days_in_series")]


async def test_invalid_days_report_the_field_and_the_fault():
    cases = [
        ({}, "/starts_at", "missing"),
        ({"days": [evening("03-20"), evening("03-13")]}, "/days/1/starts_at", "day_order"),
        (
            {"days": [evening("03-13"), evening("03-13", "19:00", "21:00")]},
            "/days/1/starts_at",
            "day_overlap",
        ),
        ({"days": [evening("03-13", ends="17:00")]}, "/days/0/ends_at", "ends_before_start"),
        ({"days": [evening("03-13", key="a"), evening("03-14", key="a")]}, "/days", "day_twice"),
        ({"days": [evening("03-30", "02:30")]}, "/days/0/starts_at", "skipped_time"),
        ({"days": [evening("13-13")]}, "/days/0/starts_at", "no_local_time"),
        ({"days": [evening("03-13", cancelled=True)]}, "/days/0/cancelled", "day_cancelled_fixed"),
        ({"days": WEEKLY_RECURRENCE, "ends_at": "2031-03-13T20:00"}, "/ends_at", "follows_days"),
        ({"days": WEEKLY_RECURRENCE, "time_zone": "Nowhere"}, "/time_zone", "no_time_zone"),
        ({"days": WEEKLY_RECURRENCE | {"rule": "FREQ=WEEKLY"}}, "/days/rule", "many_days"),
        ({"days": WEEKLY_RECURRENCE | {"rule": "FREQ=DAILY;COUNT=61"}}, "/days/rule", "many_days"),
        ({"days": WEEKLY_RECURRENCE | {"rule": "often"}}, "/days/rule", "no_rule"),
        ({"days": WEEKLY_RECURRENCE | {"starts_at": "soon"}}, "/days/starts_at", "no_local_time"),
        ({"days": WEEKLY_RECURRENCE | {"ends_at": "2031-03-21T20:00"}}, "/days/rule", "day_overlap"),
    ]
    async with running_platform() as platform:
        for changes, pointer, code in cases:
            response = await platform.organizer.post("/v1/events", json=EVENT_WITHOUT_TIMES | changes)
            assert validation_errors(response)[0] == (pointer, code), changes


async def test_day_can_be_removed_only_before_anyone_registers():
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        event = await platform.open_event(**COURSE)
        path = f"/v1/events/{event}"
        shorter = await platform.organizer.patch(
            path, json={"days": WEEKLY_RECURRENCE | {"rule": "FREQ=WEEKLY;COUNT=3"}}
        )
        assert shorter.json()["ends_at"] == "2031-03-27T20:00"
        await platform.register(event)
        await change_day(platform, event, "day-2", "cancel", {})
        days = (await platform.organizer.patch(path, json={"venue": "Studio"})).json()["days"]
        assert [day["cancelled"] for day in days] == [False, True, False]
        assert validation_errors(await platform.organizer.patch(path, json={"days": days[:2]})) == [
            ("/days", "day_missing")
        ]
        longer = await platform.organizer.patch(path, json={"days": [evening("03-06"), *days]})
        assert [day["key"] for day in longer.json()["days"]] == ["day-4", "day-1", "day-2", "day-3"]


async def test_moving_and_cancelling_days_update_event_times_and_calendar_feed():
    """A day keeps its calendar UID. Only a change of the event's start entitles buyers to a full refund."""
    async with online_shop(**COURSE) as (platform, _, event):
        await create_held_order(platform, event)

        async def feed():
            text = (await platform.public.get(f"/e/{event}/calendar.ics")).text
            return {str(entry["uid"]): entry for entry in icalendar.Calendar.from_ical(text).events}

        before = await feed()
        overlap = await change_day(platform, event, "day-2", "move", evening("03-27", "19:00", "21:00"))
        assert validation_errors(overlap) == [("/starts_at", "day_overlap")]
        assert "2031-03-27T" not in overlap.text
        assert (await change_day(platform, event, "day-9", "cancel", {})).status_code == 404
        moved = (await change_day(platform, event, "day-2", "move", evening("05-08"))).json()
        assert (moved["days"][-1]["key"], moved["ends_at"]) == ("day-2", "2031-05-08T20:00")
        assert moved["full_refund_until"] is None
        cancelled = (await change_day(platform, event, "day-1", "cancel", {})).json()
        assert cancelled["starts_at"] == "2031-03-27T18:00"
        assert cancelled["full_refund_until"]
        late = await change_day(platform, event, "day-1", "cancel", {"refund": True})
        assert validation_errors(late) == [("/refund", "day_refund_decided")]
        after = await feed()
        uid = f"{event}.day-2"
        assert after.keys() == before.keys()
        assert len(after) == 8
        assert after[uid].sequence > before[uid].sequence
        assert (after[uid].start.day, after[event]["status"]) == (8, "CANCELLED")


async def test_attendance_is_listed_and_exported_by_day():
    """A scan without a list counts for the current day. Attendees stay listed after cancelling."""
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        event = await platform.open_event(**COURSE)
        path = f"/v1/events/{event}"
        registration = (await platform.register(event)).json()["registration"]
        ticket = registration["seats"][0]["ticket"]
        await platform.register(event, order_body("Bo"))

        async def scan(**fields):
            body = {"ticket": ticket, "scan_id": new_idempotency_key(), **fields}
            response = await platform.organizer.post(f"{path}/check-ins", json=body)
            return "admitted" if response.is_success else response.json()["refusal"]

        assert await scan() == "list_not_open"
        set_clock("03-13")
        assert [await scan(), await scan(), await scan(list="day-2")] == [
            "admitted", "already_checked_in", "list_not_open",
        ]  # fmt: skip
        await change_day(platform, event, "day-1", "move", evening("05-08"))
        set_clock("03-20")
        assert await scan() == "admitted"
        first = (await platform.organizer.get(f"{path}/attendance", params={"limit": 1})).json()
        assert [(row["name"], [*row["days"]]) for row in first["items"]] == [("Ada", ["day-1", "day-2"])]
        second = (
            await platform.organizer.get(f"{path}/attendance", params={"cursor": first["next_cursor"]})
        ).json()
        assert [(row["name"], row["days"]) for row in second["items"]] == [("Bo", {})]
        assert second["next_cursor"] is None
        export = await platform.organizer.get(f"{path}/export", params={"by": "seat", "format": "csv"})
        ada, bo = csv.DictReader(io.StringIO(export.text))
        assert ada["days.day-2"] == first["items"][0]["days"]["day-2"]
        assert ada["days.day-3"] == ""
        assert bo["days.day-2"] == ""
        for file_format in "xlsx", "readable":
            assert (
                await platform.organizer.get(f"{path}/export", params={"by": "seat", "format": file_format})
            ).is_success
        for row in first["items"] + second["items"]:
            await platform.organizer.post(f"/v1/registrations/{row['registration']}/cancel", json={})
        rows = (await platform.organizer.get(f"{path}/attendance")).json()["items"]
        assert [(row["name"], row["cancelled"]) for row in rows] == [("Ada", True)]


async def test_a_bulk_check_in_counts_for_the_current_day():
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        event = await platform.open_event(**COURSE)
        path = f"/v1/events/{event}"
        check_in = {"action": "check_in", "at_once": True}
        await platform.register(event)
        set_clock("03-13")
        await platform.organizer.post(f"{path}/actions", json=check_in)
        await wait_for_jobs(platform)
        await change_day(platform, event, "day-1", "cancel", {})
        set_clock("03-20")
        await platform.organizer.post(f"{path}/actions", json=check_in)
        await wait_for_jobs(platform)
        (row,) = (await platform.organizer.get(f"{path}/attendance")).json()["items"]
        assert [*row["days"]] == ["day-1", "day-2"]


async def test_each_cancelled_day_refunds_its_share_once_with_one_mail():
    """Ada has paid for two tickets, and Bo's unpaid order is reduced instead of refunded.

    Cy orders at the full price when seven days are left, so the next cancelled day takes off a seventh
    (2,572). When Ada finally cancels, only the rest of her 36,000 is refunded.
    """
    async with online_shop(**COURSE, refund_steps=[{"hours": 24, "percent": 100}]) as (
        platform,
        provider,
        event,
    ):
        ada, link, payment = await buy_online(platform, provider, event, "Ada", 2)
        bo, _ = await create_held_order(platform, event, "Bo")
        impact = (await platform.organizer.get(f"/v1/events/{event}/days/day-3/impact")).json()
        assert impact == {
            "people": 2, "currency": "EUR", "refund_minor": 4_500, "refunded_registrations": 1,
            "waived_minor": 2_250, "paid_elsewhere": 0, "slots_refund_minor": 0,
        }  # fmt: skip
        for _ in range(2):
            assert (await change_day(platform, event, "day-3", "cancel", {"refund": True})).status_code == 200
        await wait_for_jobs(platform)
        await wait_for_recorded_refund(platform, provider, payment, 4_500)
        assert await notices_since_cancellation(platform) == (["day_cancelled"] * 2, [])
        cy, _ = await create_held_order(platform, event, "Cy")
        for key in "day-3", "day-4":
            await change_day(platform, event, key, "cancel", {"refund": True})
        await wait_for_jobs(platform)
        await wait_for_recorded_refund(platform, provider, payment, 9_000)
        assert [await total_and_paid(platform, buyer) for buyer in (ada, bo, cy)] == [
            (27_000, 27_000),
            (13_500, 0),
            (15_428, 0),
        ]
        assert (await cancel_as_attendee(platform, link)).is_success
        await wait_for_recorded_refund(platform, provider, payment, 36_000)
        assert (await notices_since_cancellation(platform))[0][-2:] == ["cancelled", "refunded"]


async def test_day_refund_for_a_transferred_ticket_goes_to_its_payer_once():
    async with online_shop(**COURSE) as (platform, provider, event):
        ada, _, payment = await buy_online(platform, provider, event, "Ada", 2)
        await platform.organizer.post(f"/v1/registrations/{ada}/transfer", json=BO | {"seat": 1})
        await change_day(platform, event, "day-3", "cancel", {"refund": True})
        await wait_for_jobs(platform)
        await wait_for_recorded_refund(platform, provider, payment, 4_500)
        assert await notices_since_cancellation(platform) == (["day_cancelled"] * 2, ["refunded"])
        await platform.organizer.post(f"/v1/registrations/{ada}/transfer", json=BO | {"seat": 2})
        await change_day(platform, event, "day-3", "cancel", {"refund": True})
        await wait_for_jobs(platform)
        rows = (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert sorted(row["payment"]["total_minor"] for row in rows) == [0, 15_750, 15_750]


async def test_the_refund_job_is_not_misled_by_a_stale_read(monkeypatch):
    """A former database primary may still show the day as scheduled, and the job would then do nothing."""
    async with online_shop(**COURSE) as (platform, _, event):
        ada, _ = await create_held_order(platform, event, "Ada")
        queries = platform.service.foundation.ports.queries
        stale = [await queries.event(event)]
        read_event = queries.event

        async def read_stale_event(event):
            return stale[0] if stale else await read_event(event)

        async def barrier():
            stale.clear()

        monkeypatch.setattr(queries, "event", read_stale_event)
        monkeypatch.setattr(queries, "sync_reads", barrier)
        await change_day(platform, event, "day-3", "cancel", {"refund": True})
        await wait_for_jobs(platform)
        assert await total_and_paid(platform, ada) == (15_750, 0)


async def test_page_of_a_started_course_shows_past_and_remaining_days():
    transfer = {"account_holder": "Acme", "iban": "DE02120300000000202051"}
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        event = await platform.open_event(**COURSE, payment={"transfer": transfer})
        set_clock("03-25")
        page = " ".join((await platform.public.get(f"/e/{event}")).text.split())
        assert page.count('class="tile over"') == 2
        assert "Already begun: 6 of 8 dates are left" in page and "for the 6 remaining dates" in page
        assert "may not arrive" not in page


async def test_the_calendar_file_has_only_the_tickets_days():
    """A check-in list with a day's key determines which ticket types are valid on that day."""
    ticket_types = [{"key": "std"}, {"key": "full"}]
    lists = [{"key": "day-2", "title": "Workshop", "categories": ["full"]}]
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        event = await platform.open_event(**COURSE | {"categories": ticket_types}, check_in_lists=lists)
        link = (await platform.register(event)).json()["link"]
        assert (await platform.public.get(f"/r/{link}/calendar.ics")).text.count("BEGIN:VEVENT") == 7


async def test_a_corrected_invoice_names_the_cancelled_day():
    async with business.invoicing_platform(**COURSE) as (platform, event):
        registration, _ = await business.register_buyer(platform, event)
        await business.request_invoice(platform, registration)
        await change_day(platform, event, "day-3", "cancel", {"refund": True})
        await wait_for_jobs(platform)
        (*_, invoice) = (await platform.ledger.registration(registration)).invoices
        pdf = await platform.organizer.get(f"/v1/registrations/{registration}/invoices/{invoice.number}/pdf")
        assert "reduced for cancelled dates: 27 March 2031" in business.text_of_pdf(pdf.content)
