"""Menus offer the coming and recent events, and link to older ones."""

import pytest

from tests.support.clock import wall_clock
from tests.support.console.browsing import running_console
from veltrix.domain import limits


@pytest.mark.parametrize("path", ["/console/team/new", "/console/changes?by=nobody"])
async def test_a_link_leads_to_the_older_events_of_a_menu(monkeypatch, path):
    monkeypatch.setattr(limits, "RECENT_EVENTS", 1)
    async with running_console() as (platform, _, sign_in):
        oldest, recent, coming = [
            await platform.open_event(starts_at=f"2027-0{month}-01T19:00", ends_at=f"2027-0{month}-01T22:00")
            for month in (2, 3, 9)
        ]
        wall_clock.move_to("2027-04-01T10:00")
        owner = await sign_in()
        page = await owner.open(path)
        older = path + ("&" if "?" in path else "?") + "older=1"
        assert recent in page and coming in page and oldest not in page
        assert older.replace("&", "&amp;") in page
        page = await owner.open(older)
        assert oldest in page and coming in page and "older events" not in page
        assert coming in await owner.open(older + "9" * 30)


async def test_events_that_were_cancelled_without_a_date_are_paged_like_past_ones(monkeypatch):
    monkeypatch.setattr(limits, "RECENT_EVENTS", 1)
    async with running_console() as (platform, _, sign_in):
        earlier, later = events = [
            await platform.open_event(starts_at=f"2027-0{month}-01T19:00", ends_at=f"2027-0{month}-01T22:00")
            for month in (8, 9)
        ]
        for event in events:
            for action in ("postpone", "cancel"):
                (await platform.organizer.post(f"/v1/events/{event}/{action}", json={})).raise_for_status()
        wall_clock.move_to("2027-04-01T10:00")
        owner = await sign_in()
        page = await owner.open("/console/changes?by=nobody")
        assert later in page and earlier not in page and "older=1" in page
        page = await owner.open("/console/changes?by=nobody&older=1")
        assert earlier in page and later not in page
