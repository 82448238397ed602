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
