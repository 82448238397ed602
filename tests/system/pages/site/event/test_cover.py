"""Browser test that an uploaded cover is shown whole, and leaves room for a free event's button."""

from __future__ import annotations

from tests.support.browser import browser
from tests.support.organizers.images import image
from tests.support.platform import running_platform
from tests.support.serving import served

BANNER, SLIDE, SQUARE, POSTER = (1500, 500), (1600, 900), (800, 800), (840, 1188)
PHONE_WIDTH, PHONE_HEIGHT = 360, 640
COVER = "document.querySelector('img.cover')"
BUTTON = "[...document.querySelectorAll('button')].findLast(each => each.innerText === 'Register for free')"


async def test_covers_are_whole_and_the_button_is_on_the_first_screen(tmp_path):
    async with running_platform() as platform, served(platform) as url:
        event = await platform.open_event(
            categories=[{"key": "free", "title": "Free"}], venue="Town hall, Market 1"
        )
        with browser(tmp_path) as tab:
            await tab.emulate(width=PHONE_WIDTH, height=PHONE_HEIGHT, dark=False, language="en")
            for size in BANNER, SLIDE, SQUARE, POSTER:
                uploaded = await platform.organizer.post(
                    "/v1/images?use=picture",
                    content=image("PNG", size),
                    headers={"content-type": "image/png"},
                )
                picture = uploaded.json()["id"]
                await platform.organizer.put(f"/v1/events/{event}/branding", json={"picture": picture})
                await tab.open(f"{url}/e/{event}")
                assert (await tab.run(f"{COVER}.src")).endswith(picture)
                assert await tab.run(f"getComputedStyle({COVER}).objectFit") == "contain"
                assert await tab.run(f"getComputedStyle({COVER}).borderRadius") == "0px"
                assert await tab.run(f"{COVER}.clientHeight") >= 100
                assert 500 < await tab.run(f"{BUTTON}.getBoundingClientRect().bottom") <= PHONE_HEIGHT
