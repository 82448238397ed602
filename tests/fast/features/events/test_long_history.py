"""Tests that past events neither hide the current ones nor are read along with them."""

import re

import pytest

from tests.support.console.browsing import running_console
from tests.support.platform import running_platform
from tests.support.registrations.retention import advance_past_event, wait_for_event_jobs
from tests.support.series.series import create_weekly_series
from veltrix.domain import limits

pytestmark = pytest.mark.extended


def on_day(day: str) -> dict[str, str]:
    return {"starts_at": f"{day}T10:00", "ends_at": f"{day}T12:00"}


def record_reads(platform, monkeypatch) -> list[str]:
    """Return a list that receives the id of each event that a query returns."""
    queries = platform.service.foundation.ports.queries
    read, ids = queries.events, []

    async def events(*arguments):
        views = await read(*arguments)
        ids.extend(view.event.id for view in views)
        return views

    monkeypatch.setattr(queries, "events", events)
    return ids


async def test_door_and_audiences_know_the_newest_of_many_events():
    async with running_platform() as platform:
        for _ in range(201):
            today = await platform.open_event()
        tomorrow = await platform.open_event(
            form={"questions": [{"key": "news", "label": "News", "kind": "permission"}]}
        )
        (ticket,) = (await platform.register(tomorrow)).json()["registration"]["seats"]
        scan = {"ticket": ticket["ticket"], "scan_id": "door-1-0001"}
        assert (
            "other_event"
            in (await platform.organizer.post(f"/v1/events/{today}/check-ins", json=scan)).json()
        )
        reach = (await platform.organizer.get(f"/v1/events/{today}/earlier-people")).json()
        assert [event["id"] for event in reach["events"]] == [tomorrow]


async def test_console_pages_list_each_event_and_series_once_and_in_order(monkeypatch):
    monkeypatch.setattr("veltrix.pages.console.event.event_list.EVENTS_SHOWN", 2)
    async with running_console() as (platform, _, sign_in):
        late = [await platform.open_event(**on_day(f"2035-01-0{day}")) for day in (1, 2, 3)]
        await create_weekly_series(platform)
        (series,) = (await platform.organizer.get("/v1/series")).json()["items"]
        early = [await platform.open_event(starts_at=f"2027-01-0{day}T10:00") for day in (1, 2, 3)]
        ada = await sign_in()
        listed = []
        for page in (1, 2, 3, 4, 5, 10**9):
            listed += re.findall(
                r'href="/console/\w+/([a-z]{3}_\w+)"', await ada.open(f"/console?page={page}")
            )
        assert listed == [*early, series["id"], *late]


async def test_public_pages_read_no_long_past_event(monkeypatch):
    async with running_platform() as platform:
        await platform.open_event()
        await advance_past_event(platform, days=limits.LISTED_PAST_DAYS + 1)
        coming = await platform.open_event(title="Ball", **on_day("2035-01-01"))
        read = record_reads(platform, monkeypatch)
        for path in ("/e/acme", "/e/acme/calendar.ics"):
            assert "Ball" in (await platform.public.get(path)).text
        assert set(read) == {coming}


async def test_retention_stops_reading_an_event_whose_answers_are_deleted(monkeypatch):
    async with running_platform() as platform:
        event = await platform.open_event(answers_kept_days=1)
        await platform.open_event()
        retention = platform.service.features.answer_deletion
        for days in (2, 4):
            await advance_past_event(platform, days=days)
            await retention.start_due_jobs()
            assert await wait_for_event_jobs(platform, event)
        read = record_reads(platform, monkeypatch)
        await retention.start_due_jobs()
        assert read == []
