"""Generated cover images for events without an uploaded picture."""

from __future__ import annotations

from xml.etree import ElementTree

from tests.support.console.browsing import running_console
from tests.support.platform import EVENT
from veltrix.pages.site.common.cover_images import cover_svg


def test_cover_is_deterministic_small_varied_and_in_the_brand_colour():
    assert cover_svg("evt_1", "#0a7d5a") == cover_svg("evt_1", "#0a7d5a") != cover_svg("evt_2", "#0a7d5a")
    assert "#0a7d5a" in cover_svg("evt_1", "#0a7d5a")
    covers = [cover_svg(f"evt_{number}") for number in range(100)]
    assert max(map(len, covers)) < 1_300
    pictures = [ElementTree.fromstring(cover) for cover in covers]
    assert len({tuple(part.tag for part in picture.iter()) for picture in pictures}) >= 4, (
        "too few distinct designs"
    )
    assert len({picture[0][0].get("stop-color") for picture in pictures}) > 5


async def test_console_serves_the_cover_of_a_draft():
    async with running_console() as (platform, _, sign_in):
        event = (await platform.organizer.post("/v1/events", json=EVENT)).json()["id"]
        member = await sign_in()
        await member.open(f"/console/events/{event}/cover")
        assert member.page.text == cover_svg(event)
        assert member.page.headers["content-type"] == "image/svg+xml"
