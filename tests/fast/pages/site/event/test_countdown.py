"""Tests the countdown on an event's page before sales open.

The attribute `data-fetches` tells the page's script to fetch the tickets when the countdown ends. Without
JavaScript, a meta refresh reloads the page instead.
"""

from __future__ import annotations

import re
from datetime import UTC, datetime

import pytest

from tests.support.clock import wall_clock
from tests.support.platform import running_platform
from veltrix.domain import limits


def timestamp_in(platform, seconds):
    return f"{datetime.fromtimestamp(platform.clock.now_ms() // 1000 + seconds, UTC):%FT%TZ}"


def refresh_s(page):
    """Return the delay of the page's meta refresh in seconds, or None."""
    refresh = re.search(r'<noscript>\s*<meta http-equiv="refresh" content="(\d+)"', page)
    return refresh and int(refresh[1])


async def test_time_endpoint_returns_milliseconds_and_is_never_cached():
    """Whole seconds would put some visitors a second behind others."""
    async with running_platform() as platform:
        wall_clock.freeze()
        response = await platform.public.get("/time")
        assert response.json() == {"now_ms": platform.clock.now_ms()}
        assert response.headers["cache-control"] == "no-store"


@pytest.mark.parametrize("left_s", [3600, 20, 5])
async def test_a_page_without_tickets_reloads_in_time_without_javascript(left_s):
    """The reload delay allows for the maximum age in the server and proxy caches."""
    async with running_platform() as platform:
        event = await platform.open_event(
            categories=[{"key": "std", "opens_at": timestamp_in(platform, left_s)}]
        )
        wall_clock.freeze()
        page = (await platform.public.get(f"/e/{event}")).text
        assert "data-fetches" in page
        assert 1 <= refresh_s(page) <= max(1, left_s - limits.EVENT_PAGE_FRESH_S - limits.PAGE_SHARED_S)


async def test_page_with_a_fillable_form_counts_down_without_reloading():
    async with running_platform() as platform:
        event = await platform.open_event(windows=[{"opens_at": timestamp_in(platform, seconds=3600)}])
        page = (await platform.public.get(f"/e/{event}")).text
        assert "countdown.js" in page
        assert "data-fetches" not in page
        assert refresh_s(page) is None
        assert "countdown" not in (await platform.public.get(f"/e/{await platform.open_event()}")).text


@pytest.mark.parametrize(("left_s", "has_countdown"), [(3600, True), (30 * 86_400, False)])
async def test_ticket_type_on_sale_later_has_a_countdown_only_on_the_last_day(left_s, has_countdown):
    async with running_platform() as platform:
        later = {"key": "general", "title": "General", "opens_at": timestamp_in(platform, left_s)}
        event = await platform.open_event(categories=[{"key": "std"}, later])
        page = (await platform.public.get(f"/e/{event}?lang=en")).text
        assert ("General: on sale from" in page, "data-fetches" in page) == (has_countdown, has_countdown)
        assert refresh_s(page) is None
