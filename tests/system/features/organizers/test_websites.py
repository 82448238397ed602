"""Browser tests of the order form embedded in an iframe on an organizer's website."""

from __future__ import annotations

import html
import re

from tests.support.browser import browser
from tests.support.console.browsing import running_console
from tests.support.organizers.websites import serve_website
from tests.support.platform import running_platform
from tests.support.series.priced_dates import TIMES
from tests.support.series.series import create_weekly_series
from tests.support.serving import served

WAIT_FOR_FRAME_HEIGHT = """new Promise((resolve) => {
  const poll = () => {
    const height = document.querySelector("iframe")?.style.height ?? "";
    if (height.endsWith("px")) resolve(parseInt(height));
    else requestAnimationFrame(poll);
  };
  poll();
})"""
"""JavaScript that returns the iframe's height once the embedded page has reported it."""


WAIT_FOR_ORDER_LINK = """new Promise((resolve) => {
  const poll = () => {
    const link = document.querySelector("#arrived:not([hidden]) a");
    if (link) resolve(link.href);
    else requestAnimationFrame(poll);
  };
  poll();
})"""
"""JavaScript that returns the link that replaces the form after an order."""


async def test_one_line_embeds_the_form_on_listed_websites_only(tmp_path):
    """The frame is as tall as the form. On another website the browser shows nothing."""
    async with running_platform() as platform, served(platform) as url:
        event = await platform.open_event(waitlist=None)
        script_tag = f'<script src="{url}/embed.js" data-event="{event}" async></script>'
        async with serve_website(script_tag) as listed_site, serve_website(script_tag) as unlisted_site:
            await platform.organizer.put("/v1/website", json={"sites": [listed_site]})
            with browser(tmp_path) as tab:
                await tab.emulate(width=390, dark=False)
                await tab.open(f"{listed_site}/?utm_source=forum")
                height = await tab.run(WAIT_FOR_FRAME_HEIGHT)
                assert height > 400
                assert "ref=forum" in await tab.run("document.querySelector('iframe').src")
                assert await tab.run("document.documentElement.scrollWidth <= innerWidth")
                assert tab.errors == []
                await tab.open(unlisted_site)
                while not tab.errors:
                    await tab.run("new Promise(requestAnimationFrame)")
                assert "frame-ancestors" in tab.errors[0]


async def test_embedded_form_opens_the_order_in_a_new_tab_and_shows_a_link(tmp_path):
    async with running_platform() as platform, served(platform) as url:
        event = await platform.open_event()
        await platform.organizer.put(
            "/v1/branding", json={"colour": "#ffee00", "imprint": "https://a.example"}
        )
        with browser(tmp_path) as tab:
            await tab.emulate(width=390, dark=True, language="en")
            await tab.open(f"{url}/embed/{event}/seats?lang=en")
            assert await tab.violations() == []
            await tab.open(f"{url}/embed/{event}?lang=en")
            assert await tab.violations() == []
            await tab.run("document.querySelector('.stepper input').value = 1")
            await tab.follow("Continue")
            assert await tab.violations() == []
            await tab.fill({"Name": "Ada", "E-mail": "a@example.org"})
            await tab.click("Buy now")
            link = await tab.run(WAIT_FOR_ORDER_LINK)
            assert link.startswith(f"{url}/r/r1")
            assert await tab.violations() == []
            assert tab.errors == []
            targets = tab._call("Target.getTargets", {}, None)["targetInfos"]
            assert "page" in {target["type"] for target in targets if target["url"].startswith(f"{url}/r/")}


async def test_every_code_that_the_console_offers_works_on_another_origin(tmp_path):
    async with running_console() as (platform, _, sign_in), served(platform) as url:
        await platform.open_event(slug="single", title="Concert")
        for title in ("Class", "Course"):
            event = await platform.open_event(slug=title.lower(), title=title, **TIMES)
            await create_weekly_series(
                platform, event=event, rule="FREQ=WEEKLY;COUNT=8", only_together=title == "Course"
            )
        member = await sign_in()
        dialogs = set(re.findall(r"/console/website/code/\w+", await member.open("/console/website")))
        dialogs.add(f"/console/events/{event}/share")
        pages = [html.unescape(await member.open(dialog)) for dialog in dialogs]
        codes = set(re.findall(r'/embed\.js" .*?</script>', "".join(pages)))
        assert len(codes) == 7
        async with serve_website("".join(f'<script src="{url}{code}' for code in sorted(codes))) as site:
            await platform.organizer.put("/v1/website", json={"sites": [site]})
            with browser(tmp_path) as tab:
                await tab.emulate(width=320, dark=False, language="en", height=6000)
                await tab.open(site)
                frames = "[...document.querySelectorAll('iframe')]"
                await tab.until(f"{frames}.filter((frame) => frame.style.height.endsWith('px')).length === 7")
                for address in await tab.run(f"{frames}.map((frame) => frame.src)"):
                    await tab.open(address)
                    assert await tab.run("document.querySelector('h1').innerText") in (
                        "Concert",
                        "Class",
                        "Course",
                    )
                    assert await tab.violations() + await tab.off_screen() == []
                    for link in await tab.run(
                        "[...document.querySelectorAll('main a:not([target])')].map((a) => a.href)"
                    ):
                        linked = await platform.public.get(link.removeprefix(url))
                        assert linked.is_success and site in linked.headers["content-security-policy"], link
                assert tab.errors == []
