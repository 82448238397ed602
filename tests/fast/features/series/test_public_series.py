"""The unauthenticated API for reading a series and its dates."""

from __future__ import annotations

from unittest.mock import patch

import pytest

from tests.support.platform import running_platform
from tests.support.series.series import create_weekly_series, fetch_dates, wait_for_series
from veltrix.foundation.records.cache import FallbackCache


async def test_public_date_list_is_paginated_and_omits_drafts_and_excluded_dates():
    """Of six weekly dates, 25 March is excluded but remains stored because it has a registration.

    A seventh date is added as a draft. The public sees neither.
    """
    async with running_platform() as platform:
        series = await create_weekly_series(platform)
        events = [date["event"] for date in await fetch_dates(platform, series)]
        assert (await platform.register(events[1])).status_code == 201
        changes = {"without": ["2031-03-25"], "dates": ["2031-03-20T19:00"], "open": False}
        await platform.organizer.patch(f"/v1/series/{series}", json=changes)
        await wait_for_series(platform, series)
        assert len(await fetch_dates(platform, series)) == 7
        path = f"/v1/organizers/acme/series/{series}"
        view = (await platform.public.get(path)).json()
        assert set(view) == {"id", "title", "time_zone", "only_together", "url", "calendar_url"}
        first = (await platform.public.get(f"{path}/dates?limit=3")).json()
        rest = (await platform.public.get(f"{path}/dates", params={"cursor": first["next_cursor"]})).json()
        assert [date["event"] for date in first["items"] + rest["items"]] == [events[0], *events[2:]]
        assert (len(first["items"]), rest["next_cursor"]) == (3, None)
        assert set(rest["items"][0]) == {"event", "title", "status", "starts_at", "ends_at", "free", "url"}
        await platform.organizer.post(f"/v1/events/{events[0]}/close")
        fresh = (await platform.public.get(f"{path}/dates?consistency=strong")).json()
        assert fresh["items"][0]["status"] == "closed"
        assert (await platform.public.get(f"/v1/series/{series}/dates")).status_code == 401
        for organizer in ("other", "%00"):
            assert (await platform.public.get(path.replace("acme", organizer))).status_code == 404


async def test_series_with_only_drafts_is_hidden_from_the_public():
    async with running_platform() as platform:
        body = {
            "slug": "secret",
            "title": "Secret",
            "time_zone": "Europe/Berlin",
            "starts_at": "2031-03-18T19:00",
            "ends_at": "2031-03-18T21:00",
            "pools": [{"key": "main", "capacity": 3}],
            "categories": [{"key": "std", "title": "Standard"}],
        }
        event = (await platform.organizer.post("/v1/events", json=body)).json()["id"]
        path = f"/v1/organizers/acme/series/{await create_weekly_series(platform, event=event)}"
        for suffix in ("", "/dates"):
            assert (await platform.public.get(path + suffix)).json()["type"].endswith("unknown_series")


@pytest.mark.extended
@pytest.mark.parametrize("path", ["/e/acme/{}", "/v1/organizers/acme/series/{}"])
async def test_the_drafts_of_a_hidden_series_are_not_loaded_one_by_one(path):
    async with running_platform() as platform:
        body = {
            "slug": "secret",
            "title": "Secret",
            "time_zone": "Europe/Berlin",
            "starts_at": "2031-03-18T19:00",
            "ends_at": "2031-03-18T21:00",
            "pools": [{"key": "main", "capacity": 3}],
            "categories": [{"key": "std", "title": "Standard"}],
        }
        event = (await platform.organizer.post("/v1/events", json=body)).json()["id"]
        series = await create_weekly_series(platform, event=event, rule="FREQ=DAILY;COUNT=100")
        with patch.object(FallbackCache, "get", autospec=True, side_effect=FallbackCache.get) as load:
            assert (await platform.public.get(path.format(series))).status_code == 404
        assert load.call_count < 50  # the page searches the next 40 dates for free seats
