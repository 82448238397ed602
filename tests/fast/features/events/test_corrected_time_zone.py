"""An event at 19:00 on 4 October 2031 was entered with Berlin's time zone."""

from datetime import datetime
from zoneinfo import ZoneInfo

import pytest

from tests.support.console.browsing import running_console
from tests.support.console.forms import form_of
from tests.support.platform import running_platform
from tests.support.rescheduling import open_event_client, schedule_message

TIMES = {
    "windows": [{"closes_at": "2031-10-04T19:00:00+02:00"}],
    "check_in_lists": [{"key": "door", "title": "Door", "opens_at": "2031-10-04T18:00:00+02:00"}],
}


@pytest.mark.parametrize("zone", ["America/New_York", "Asia/Tokyo"])
@pytest.mark.extended
async def test_dependent_times_keep_their_local_time(zone):
    async with running_console() as (platform, _, sign_in):
        event = await open_event_client(platform, **TIMES)
        await schedule_message(event, "Soon", when="at", time="2031-10-04T15:00:00+02:00")
        browser = await sign_in()
        form = form_of(await browser.open(f"{event.console}/settings/time"))
        await browser.send(form | {"time_zone": zone})
        shown, (message,) = await event.call("GET"), (await event.call("GET", "/messages"))["items"]
        times = (
            shown["windows"][0]["closes_at"],
            shown["check_in_lists"][0]["opens_at"],
            message["send"]["time"],
        )
        local_times = [
            f"{datetime.fromisoformat(time).astimezone(ZoneInfo(zone)):%d %H:%M}" for time in times
        ]
        assert local_times == ["04 19:00", "04 18:00", "04 15:00"]


async def test_patch_moves_nothing_else():
    async with running_platform() as platform:
        event = await open_event_client(platform, **TIMES)
        assert (await event.call("GET"))["windows"] == (await event.call("PATCH", time_zone="UTC"))["windows"]


@pytest.mark.parametrize("zone", ["Europe/Atlantis", "Europe", " "])
async def test_unknown_zone_is_refused(zone):
    async with running_platform() as platform:
        event = await open_event_client(platform)
        body = {"starts_at": "2031-10-04T19:00", "time_zone": zone}
        response = await platform.organizer.post(f"{event.path}/reschedule", json=body)
        assert response.status_code == 422 and '/time_zone"' in response.text
