"""Tests creating a series and generating its dates (occurrences), each of which is a separate event.

The sample series has six Tuesdays from 18 March 2031, with three seats each. In the API, `without` lists
excluded dates, `by_hand` marks a manually edited date, `extra` marks a date that is no longer in the
schedule, and `unmade` counts the dates that have no event yet.
"""

from __future__ import annotations

import asyncio
import io
from datetime import datetime, timedelta
from unittest.mock import AsyncMock

import pytest
from python_calamine import CalamineWorkbook

from tests.support.clock import wall_clock
from tests.support.payments.shop import eventually
from tests.support.platform import order_body, running_platform
from tests.support.series.series import TUESDAYS, create_weekly_series, fetch_dates, wait_for_series
from veltrix.domain import limits
from veltrix.domain.events.local_times import instant_ms
from veltrix.features.series.occurrence_generator import unscheduled_occurrences
from veltrix.features.series.records import Occurrence, Series
from veltrix.features.series.recurrence_text import describe_recurrence
from veltrix.foundation.schemas.recurrence import Recurrence, expand_recurrence, validate_recurrence
from veltrix.foundation.web.problems import Problem

ZONE = "Europe/Berlin"


def expand_rule(rule, starts="2031-03-18T19:00", after="2031-01-01T00:00", **options):
    """Return the start times of a recurrence rule as strings."""
    recurrence = Recurrence(starts, rule, **options)
    assert list(validate_recurrence(recurrence, ZONE)) == []
    occurrences = expand_recurrence(recurrence, ZONE, datetime.fromisoformat(after), limits.SERIES_AHEAD_DAYS)
    return [f"{start:%m-%d %H:%M}" for start in occurrences]


@pytest.mark.parametrize(
    ("rule", "expected"),
    [
        ("FREQ=WEEKLY;BYDAY=TU;COUNT=3", ["03-18 19:00", "03-25 19:00", "04-01 19:00"]),
        ("FREQ=WEEKLY;INTERVAL=2;BYDAY=TU,TH;COUNT=3", ["03-18 19:00", "03-20 19:00", "04-01 19:00"]),
        ("FREQ=MONTHLY;BYDAY=1SA;COUNT=2", ["03-18 19:00", "04-05 19:00", "05-03 19:00"]),
        (
            "FREQ=MONTHLY;BYDAY=MO,TU,WE,TH,FR;BYSETPOS=-1;UNTIL=20310430",
            ["03-18 19:00", "03-31 19:00", "04-30 19:00"],
        ),
        ("FREQ=WEEKLY;UNTIL=20310325T180000Z", ["03-18 19:00", "03-25 19:00"]),
        ("FREQ=WEEKLY;UNTIL=20310325T175959Z", ["03-18 19:00"]),
        ("", ["03-18 19:00"]),
    ],
)
def test_recurrence_rule_expands_to_local_start_times(rule, expected):
    """An UNTIL without a time includes that day, and one in UTC is converted.

    Summer time begins on 30 March.
    """
    assert expand_rule(rule) == expected


@pytest.mark.parametrize(
    ("starts", "ends", "expected"),
    [("02:30", "03:15", ("03:30", "04:15")), ("00:30", "02:30", ("00:30", "03:30"))],
)
async def test_a_time_that_summer_time_skips_is_an_hour_later(starts, ends, expected):
    """The generated date does not count as manually edited."""
    async with running_platform() as platform:
        event = await platform.open_event(starts_at=f"2031-03-29T{starts}", ends_at=f"2031-03-29T{ends}")
        _, dst_day, next_day = await fetch_dates(
            platform, await create_weekly_series(platform, event=event, rule="FREQ=DAILY;COUNT=3")
        )
        created = (await platform.organizer.get(f"/v1/events/{dst_day['event']}")).json()
        assert (created["starts_at"][11:], created["ends_at"][11:]) == expected
        assert (dst_day["by_hand"], next_day["starts_at"]) == (False, f"2031-03-31T{starts}")


def test_extra_dates_are_added_and_excluded_days_or_times_are_removed():
    occurrences = expand_rule(
        TUESDAYS,
        further=("2031-03-23T15:00", "2031-03-23T19:00"),
        without=("2031-03-25", "2031-03-23T19:00", "2031-04-01"),
    )
    assert occurrences == ["03-18 19:00", "03-23 15:00", "04-08 19:00", "04-15 19:00", "04-22 19:00"]


def test_endless_series_expands_only_the_next_months():
    assert expand_rule("FREQ=MONTHLY", after="2031-03-01T00:00")[-1] == "06-18 19:00"
    assert expand_rule("FREQ=MONTHLY", after="2031-09-01T00:00") == [
        "09-18 19:00",
        "10-18 19:00",
        "11-18 19:00",
        "12-18 19:00",
    ]


@pytest.mark.parametrize(
    "rule",
    [
        "FREQ=HOURLY",
        "FREQ=WEEKLY;INTERVAL=0",
        "FREQ=WEEKLY;BYDAY=XX",
        "FREQ=WEEKLY;COUNT=2;UNTIL=20310401",
        "FREQ=MONTHLY;INTERVAL=12;BYMONTHDAY=31",
        "FREQ=MONTHLY;BYMONTHDAY=13;BYSETPOS=2",
        "FREQ=WEEKLY;BYMONTHDAY=30",
        "FREQ=MONTHLY;BYDAY=1SA;BYSETPOS=2",
        "FREQ=MONTHLY;BYMONTHDAY=31;BYDAY=1MO;COUNT=3",
        "FREQ=MONTHLY;BYMONTHDAY=-1,3;BYDAY=-2MO,2TU",
        "FREQ=YEARLY;INTERVAL=99;COUNT=80",
        "BYDAY=TU",
        "every Tuesday",
        "FREQ=WEEKLY;FREQ=DAILY",
        "FREQ=DAILY;UNTIL=20311340",
        "FREQ=DAILY;COUNT=1001",
        "FREQ=DAILY;UNTIL=20991231",
        "FREQ=WEEKLY;UNTIL=00010101T000000Z",
    ],
)
def test_invalid_or_unsatisfiable_rule_is_rejected(rule):
    """A rule that never matches would otherwise cause a long search."""
    assert [fault.field for fault in validate_recurrence(Recurrence("2031-02-18T19:00", rule), ZONE)] == [
        "/rule"
    ]


async def test_each_occurrence_copies_the_first_event_with_its_own_slug_and_capacity():
    async with running_platform() as platform:
        series = await create_weekly_series(platform, without=["2031-04-08"])
        occurrences = await fetch_dates(platform, series)
        days = ("03-18", "03-25", "04-01", "04-15", "04-22")
        assert [date["starts_at"] for date in occurrences] == [f"2031-{day}T19:00" for day in days]
        assert {(date["status"], date["free"], date["by_hand"], date["extra"]) for date in occurrences} == {
            ("open", 3, False, False)
        }
        event = (await platform.organizer.get(f"/v1/events/{occurrences[2]['event']}")).json()
        assert (event["slug"], event["start_time"]) == ("pottery-2031-04-01", "2031-04-01T19:00:00+02:00")
        assert event["windows"][0]["closes_at"] == "2031-04-01T15:00:00.000Z"
        assert event["series"] == series
        first = (await platform.organizer.get(f"/v1/events/{occurrences[0]['event']}")).json()
        assert (first["slug"], first["series"]) == ("pottery", series)
        assert (await platform.register(occurrences[2]["event"], order_body("Ada"))).status_code == 201
        assert [date["taken"] for date in await fetch_dates(platform, series)] == [0, 0, 1, 0, 0]
        view = (await platform.organizer.get(f"/v1/series/{series}")).json()
        assert (view["coming"], view["next_at"], view["open"]) == (5, "2031-03-18T19:00", True)
        between = await fetch_dates(platform, series, **{"from": "2031-04-01", "to": "2031-04-15"})
        assert [date["starts_at"] for date in between] == ["2031-04-01T19:00", "2031-04-15T19:00"]


async def test_series_creation_is_idempotent_and_an_event_has_only_one_series():
    async with running_platform() as platform:
        event = await platform.open_event(
            slug="pottery", starts_at="2031-03-18T19:00", ends_at="2031-03-18T21:00"
        )
        body = {"event": event, "rule": TUESDAYS}
        key = {"idempotency-key": "one-and-the-same"}
        created = [
            (await platform.organizer.post("/v1/series", json=body, headers=key)).json()["id"]
            for _ in range(2)
        ]
        await wait_for_series(platform, created[0])
        assert created[0] == created[1]
        again = await platform.organizer.post("/v1/series", json=body)
        assert (again.status_code, again.json()["errors"][0]["field"]) == (422, "/event")
        assert len((await platform.organizer.get("/v1/events?limit=200")).json()["items"]) == 6


async def test_generator_failures_neither_skip_nor_duplicate_an_occurrence(monkeypatch):
    """Each write request of the job takes effect and then fails once."""
    monkeypatch.setattr(limits, "SERIES_CHUNK", 3)
    monkeypatch.setattr(limits, "RETRY_MIN_S", 0.0)
    monkeypatch.setattr("veltrix.foundation.jobs.due_times.JOB_POLL_S", 0.01)
    async with running_platform() as platform:
        requests = platform.service.features.series.generator._requests
        original_send = platform.service.features.series.generator._requests.send
        failed_requests = set()

        async def send_then_fail_once(running, method, path, *args, **options):
            response = await original_send(running, method, path, *args, **options)
            if (request_key := options.get("dedup_key", method)) not in failed_requests and method != "GET":
                failed_requests.add(request_key)
                raise Problem("unavailable")
            return response

        monkeypatch.setattr(requests, "send", send_then_fail_once)
        series = await create_weekly_series(platform)
        occurrences = await fetch_dates(platform, series)
        assert len(failed_requests) == 11, "one event was linked, five were created and opened"
        assert [item["status"] for item in occurrences] == ["open"] * 6
        assert len((await platform.organizer.get("/v1/events?limit=200")).json()["items"]) == 6


async def test_concurrent_generator_runs_extend_an_endless_series_once():
    async with running_platform() as platform:
        series = await create_weekly_series(platform, rule="FREQ=MONTHLY", event=await platform.open_event(
            slug="meetup", starts_at="2031-01-01T10:00", ends_at="2031-01-01T12:00"))  # fmt: skip
        initial_dates = await fetch_dates(platform, series)
        wall_clock.move_to("2031-01-15T00:00")
        await asyncio.gather(
            platform.service.features.series.generator.work.run_round(),
            platform.service.features.series.generator.work.run_round(),
        )
        await wait_for_series(platform, series)
        await platform.service.features.series.generator.work.run_round()
        await wait_for_series(platform, series)
        extended_starts = [date["starts_at"] for date in await fetch_dates(platform, series)]
        assert [date["starts_at"] for date in initial_dates] == ["2031-01-01T10:00"]
        assert extended_starts == [f"2031-0{month}-01T10:00" for month in (1, 2, 3, 4, 5)]


async def test_excluded_date_is_deleted_unless_it_has_registrations():
    async with running_platform() as platform:
        series = await create_weekly_series(platform)
        occurrences = await fetch_dates(platform, series)
        await platform.register(occurrences[1]["event"])
        patch = {"without": ["2031-03-25", "2031-04-01"], "dates": ["2031-03-30T11:00"]}
        changed = await platform.organizer.patch(f"/v1/series/{series}", json=patch)
        assert changed.status_code == 200, changed.text
        await wait_for_series(platform, series)
        remaining = await fetch_dates(platform, series)
        days = ["03-18", "03-25", "03-30", "04-08", "04-15", "04-22"]
        assert [date["starts_at"][5:10] for date in remaining] == days
        assert [date["starts_at"][5:10] for date in remaining if date["extra"]] == ["03-25"]
        assert (await platform.organizer.get(f"/v1/events/{occurrences[2]['event']}")).status_code == 404
        await platform.organizer.patch(f"/v1/series/{series}", json={"without": []})
        await wait_for_series(platform, series)
        assert "2031-04-01T19:00" in [date["starts_at"] for date in await fetch_dates(platform, series)]


@pytest.mark.parametrize("seconds_since_start", [0, 1, 30, 59, 60, 3600])
def test_date_that_has_begun_is_not_reported_as_unscheduled(seconds_since_start):
    start, rule = "2031-03-18T19:00", "FREQ=WEEKLY;COUNT=2"
    series = Series(
        {"time_zone": "UTC"},
        start,
        Recurrence(start, rule),
        [Occurrence(number=0, at=start, event="evt_1", fingerprint="made")],
    )
    now = datetime.fromisoformat(f"{start}Z") + timedelta(seconds=seconds_since_start)
    assert unscheduled_occurrences(series, round(now.timestamp() * 1000)) == []


async def test_series_is_hidden_from_other_organizers():
    async with running_platform() as platform:
        series = await create_weekly_series(platform)
        other = platform.client(await platform.new_key("write", organizer="other"))
        assert (await other.get("/v1/series")).json()["items"] == []
        for path in ("", "/dates"):
            assert (await other.get(f"/v1/series/{series}{path}")).json()["type"].endswith("unknown_series")
        assert (await other.delete(f"/v1/series/{series}")).status_code == 404
        event = (await fetch_dates(platform, series))[0]["event"]
        assert (await other.post("/v1/series", json={"event": event})).status_code == 404
        assert (await platform.organizer.delete(f"/v1/series/{series}")).status_code == 204
        assert (await platform.organizer.get(f"/v1/events/{event}")).status_code == 200


@pytest.mark.parametrize(
    ("body", "field"),
    [
        ({"rule": "weekly"}, "/rule"),
        ({"dates": ["9999-12-31T23:00"]}, "/dates/0"),
        ({"dates": ["2031-03-18"]}, "/dates/0"),
        ({"without": ["soon"]}, "/without/0"),
        ({"warn": {"people": 0, "days": 1}}, "/warn/people"),
    ],
)
async def test_invalid_series_body_returns_422_naming_the_field(body, field):
    async with running_platform() as platform:
        series = await create_weekly_series(platform)
        event = await platform.open_event()
        for response in (
            await platform.organizer.post("/v1/series", json={"event": event} | body),
            await platform.organizer.patch(f"/v1/series/{series}", json=body),
        ):
            assert (response.status_code, response.json()["errors"][0]["field"]) == (422, field)


@pytest.mark.parametrize(
    ("rule", "expected"),
    [
        ("FREQ=WEEKLY;BYDAY=TU,TH", ["Every Tuesday and Thursday", "Jeden Dienstag und Donnerstag"]),
        ("FREQ=WEEKLY;INTERVAL=2", ["Every 2 weeks on Tuesday", "Alle 2 Wochen am Dienstag"]),
        ("FREQ=MONTHLY;BYDAY=1SA", ["First Saturday of each month", "Jeden ersten Samstag im Monat"]),
        (
            "FREQ=MONTHLY;BYDAY=SA;BYSETPOS=-1",
            ["Last Saturday of each month", "Jeden letzten Samstag im Monat"],
        ),
        ("FREQ=MONTHLY", ["Every month on day 18", "Jeden Monat am 18."]),
        ("FREQ=MONTHLY;BYDAY=MO,WE", ["Every Monday and Wednesday", "Jeden Montag und Mittwoch"]),
        ("", ["On several dates", "An mehreren Terminen"]),
    ],
)
def test_recurrence_is_described_in_english_and_german(rule, expected):
    recurrence = Recurrence("2031-03-18T19:00", rule)
    assert [describe_recurrence(recurrence, language) for language in ("en", "de")] == expected


async def test_series_export_has_the_attendees_and_questions_of_all_dates():
    async with running_platform() as platform:
        event = await platform.open_event(starts_at="2031-03-18T19:00", ends_at="2031-03-18T21:00")
        series = await create_weekly_series(platform, event=event)
        await wait_for_series(platform, series)
        occurrences = [item["event"] for item in await fetch_dates(platform, series)]
        size = {"key": "size", "label": "Size", "kind": "text"}
        patch = {"form": {"version": 2, "questions": [size]}}
        changed = await platform.organizer.patch(f"/v1/events/{occurrences[1]}", json=patch)
        assert changed.status_code == 200, changed.text
        body_with_answer = order_body("Bo") | {"answers": {"size": "XL"}}
        booked = await platform.register(occurrences[1], body_with_answer)
        assert booked.status_code == 201, booked.text
        assert (await platform.register(occurrences[0], order_body("Ada"))).status_code == 201
        response = await platform.organizer.get(
            f"/v1/series/{series}/export", headers={"accept-language": "de"}
        )
        assert response.status_code == 200, response.text
        rows = CalamineWorkbook.from_filelike(io.BytesIO(response.content)).get_sheet_by_index(0).to_python()
        heading = rows[0]
        assert heading[:2] == ["Termin", "Name"]
        assert [(row[0].day, row[1], row[heading.index("Size")]) for row in rows[1:]] == [
            (18, "Ada", ""),
            (25, "Bo", "XL"),
        ]
        assert (await platform.organizer.post(f"/v1/events/{occurrences[0]}/cancel")).is_success
        response = await platform.organizer.get(f"/v1/series/{series}/export")
        rows = CalamineWorkbook.from_filelike(io.BytesIO(response.content)).get_sheet_by_index(0).to_python()
        assert [row[heading.index("Status")] for row in rows[1:]] == [
            "Cancelled by the organizer",
            "Confirmed",
        ]
        assert (await platform.organizer.get(f"/v1/series/{series}/export?by=x")).status_code == 400


async def test_scheduled_messages_are_copied_to_each_date_at_the_same_local_time():
    async with running_platform() as platform:
        event = await platform.open_event(starts_at="2031-03-18T19:00", ends_at="2031-03-18T21:00")
        texts = {"en": {"subject": "Bring an apron", "text": "See you soon."}}
        for send in (
            {"when": "before_start", "hours": 48},
            {"when": "at", "time": "2031-03-17T09:00:00+01:00"},
        ):
            scheduled = await platform.organizer.post(
                f"/v1/events/{event}/messages", json={"texts": texts, "send": send}
            )
            assert scheduled.status_code == 201, scheduled.text
        created = await platform.organizer.post("/v1/series", json={"event": event, "rule": TUESDAYS})
        series = created.json()["id"]

        async def all_generated():
            return not (await platform.organizer.get(f"/v1/series/{series}")).json()["unmade"]

        await eventually(all_generated)
        third = (await fetch_dates(platform, series))[2]
        listed = (await platform.organizer.get(f"/v1/events/{third['event']}/messages")).json()["items"]
        schedules = sorted((message["send"]["when"], message["send"].get("time")) for message in listed)
        assert schedules == [("at", "2031-03-31T09:00:00+02:00"), ("before_start", None)]
        assert {message["texts"]["en"]["subject"] for message in listed} == {"Bring an apron"}


async def test_series_check_is_scheduled_for_the_low_attendance_warning():
    """The check then repeats, because people may cancel. Moving a date makes the check due immediately."""
    async with running_platform() as platform:
        series = await create_weekly_series(platform, warn={"people": 1, "days": 3})
        generator = platform.service.features.series.generator
        first = (await fetch_dates(platform, series))[0]["event"]
        await platform.register(first)

        async def next_check_ms(now_ms):
            wall_clock.freeze(now_ms)
            await generator.reconcile(await generator.store.find("acme", series))
            return (await generator.store.find("acme", series)).document.due_ms

        today_ms = wall_clock.now_ms()
        due_ms = instant_ms("2031-03-15T19:00", ZONE)
        assert await next_check_ms(due_ms - 60_000) == due_ms
        assert await next_check_ms(due_ms) == due_ms + limits.SERIES_RECHECK_MS
        wall_clock.move_to(today_ms)
        wall_clock.resume()
        assert (
            await platform.organizer.patch(f"/v1/events/{first}", json={"starts_at": "2031-03-18T18:00"})
        ).is_success
        check = generator._warn_of_low_occupancy = AsyncMock(wraps=generator._warn_of_low_occupancy)
        await asyncio.sleep(1)
        await generator.work.run_round()
        check.assert_awaited()


@pytest.mark.parametrize("days", ["13;BYDAY=FR", "7;BYDAY=1MO", "-1;BYDAY=-1SU", "22;BYDAY=-1MO"])
def test_days_of_the_month_and_of_the_week_may_be_combined(days):
    """The combination is valid if it ever occurs, even only in February."""
    recurrence = Recurrence("2031-02-18T19:00", f"FREQ=MONTHLY;COUNT=2;BYMONTHDAY={days}")
    assert list(validate_recurrence(recurrence, ZONE)) == []


def test_a_stored_date_in_the_year_9999_is_left_out():
    """Earlier releases accepted such a date, and the generator job then failed."""
    recurrence = Recurrence("2031-02-18T19:00", further=("9999-12-31T23:00",))
    after = datetime.fromisoformat("2031-01-01")
    assert [start.year for start in expand_recurrence(recurrence, ZONE, after, ahead_days=1)] == [2031]
