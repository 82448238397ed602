"""Browser tests of the order form embedded in an iframe on an organizer's website."""

from __future__ import annotations

from tests.support.browser import browser
from tests.support.organizers.websites import serve_website
from tests.support.platform import running_platform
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
                await tab.open(listed_site)
                height = await tab.run(WAIT_FOR_FRAME_HEIGHT)
                assert height > 400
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
