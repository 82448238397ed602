"""API and page tests of event times around daylight saving changes and across time zones.

The sample event is in Berlin, where clocks go forward on 30 March 2031 and back on 26 October. Validation
tests run without the command processor (`deciding=False`).
"""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

import pytest

from tests.support.platform import EVENT, running_platform
from tests.support.site.ticket_form import words


@pytest.mark.parametrize(
    ("starts", "ends", "start_time", "end_time", "page_text"),
    [
        (
            "2031-10-25T20:00", "2031-10-26T04:00", "2031-10-25T20:00:00+02:00", "2031-10-26T04:00:00+01:00",
            "25 October 2031 20:00 to 04:00 Berlin time (UTC+2/UTC+1)",
        ),
        (
            "2031-10-26T02:30", "2031-10-26T02:15", "2031-10-26T02:30:00+02:00", "2031-10-26T02:15:00+01:00",
            "26 October 2031 02:30 to 02:15 Berlin time (UTC+2/UTC+1)",
        ),
        (
            "2031-10-26T02:15", "2031-10-26T02:30", "2031-10-26T02:15:00+02:00", "2031-10-26T02:30:00+02:00",
            "26 October 2031 02:15 to 02:30 Berlin time (UTC+2)",
        ),
    ],
)  # fmt: skip
async def test_start_and_end_each_have_their_own_utc_offset(starts, ends, start_time, end_time, page_text):
    """The offsets disambiguate local times that occur twice."""
    async with running_platform() as platform:
        event = await platform.open_event(starts_at=starts, ends_at=ends, venue="Online")
        body = (await platform.public.get(f"/v1/events/{event}")).json()
        assert (body["starts_at"], body["ends_at"]) == (starts, ends)
        assert (body["start_time"], body["end_time"]) == (start_time, end_time)
        text = (await platform.public.get(f"/e/{event}?lang=en")).text
        assert page_text in words(text)
        assert f'"startDate":"{start_time}","endDate":"{end_time}"' in text


async def test_time_skipped_by_daylight_saving_is_rejected_with_an_explanation():
    async with running_platform(deciding=False) as platform:
        times = {"starts_at": "2031-03-30T02:30", "ends_at": "2031-03-30T06:00"}
        response = await platform.organizer.post("/v1/events", json=EVENT | times)
        (error,) = response.json()["errors"]
        assert error["field"] == "/starts_at"
        assert "clocks go forward" in error["fault"]


async def test_end_before_start_is_rejected_on_a_night_without_a_clock_change():
    async with running_platform(deciding=False) as platform:
        times = {"starts_at": "2031-10-27T02:30", "ends_at": "2031-10-27T02:15"}
        response = await platform.organizer.post("/v1/events", json=EVENT | times)
        assert [error["field"] for error in response.json()["errors"]] == ["/ends_at"]


async def test_only_in_person_events_say_tomorrow_instead_of_the_date():
    """Online attendees may be in a time zone where the date differs."""
    closes = datetime.now(UTC) + timedelta(days=1)
    async with running_platform() as platform:
        for venue, in_person in (("Old Town Hall", True), ("Online", False)):
            ticket = {"key": "std", "closes_at": closes.strftime("%Y-%m-%dT12:00:00Z")}
            event = await platform.open_event(venue=venue, categories=[ticket], time_zone="UTC")
            page = (await platform.public.get(f"/e/{event}?lang=en")).text
            assert ("tomorrow" in page) is in_person
            assert (f"{closes.day}\u00a0{closes:%B}" in page.replace(" ", "\u00a0")) is not in_person
