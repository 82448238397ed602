"""The picture of events that have none."""

from __future__ import annotations

from xml.etree import ElementTree

from tests.support.console.browsing import a_console
from tests.support.house import EVENT
from veltrix.site.common.cover_images import cover_svg


def test_each_event_has_a_picture_of_its_own():
    """The same one each time, small, and in the organizer's colour."""
    assert cover_svg("evt_1", "#0a7d5a") == cover_svg("evt_1", "#0a7d5a") != cover_svg("evt_2", "#0a7d5a")
    assert "#0a7d5a" in cover_svg("evt_1", "#0a7d5a")
    covers = [cover_svg(f"evt_{number}") for number in range(100)]
    assert max(map(len, covers)) < 1_300
    pictures = [ElementTree.fromstring(cover) for cover in covers]
    assert len({tuple(part.tag for part in picture.iter()) for picture in pictures}) >= 4, "motifs"
    assert len({picture[0][0].get("stop-color") for picture in pictures}) > 5


async def test_members_see_the_picture_of_a_draft():
    """The console's list of events shows it."""
    async with a_console() as (house, _, browser):
        event = (await house.organizer.post("/v1/events", json=EVENT)).json()["id"]
        member = await browser()
        await member.open(f"/console/events/{event}/cover")
        assert member.page.text == cover_svg(event)
        assert member.page.headers["content-type"] == "image/svg+xml"
