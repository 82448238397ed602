"""Takes the screenshots for the manual and the README: `make pictures [SCENES="a b"]`.

The script starts a server with sample data and signs in. For each scene in `scenes.py`, it opens a page,
performs the scene's steps, and captures the elements that match the CSS selector `scene.part`. Placeholders
such as `$concert` in paths and inputs stand for values from the sample data.
"""

from __future__ import annotations

import asyncio
import json
import logging
import sys
import tempfile
from dataclasses import replace
from functools import partial
from pathlib import Path
from string import Template

from tests.support.browser import Browser, browser
from tests.support.filling.pictures.data import ORGANIZER, SALE_START, fill
from tests.support.filling.pictures.scenes import BYTES_MAX, FOLDER, PHONE_WIDTH, SCENES, Follow, Scene, Step
from tests.support.filling.platform import RemotePlatform
from tests.support.filling.served import FULL_SCOPES, URL, config_of, moved_clock, new_key, served, spooled
from tests.support.notification.mail_server import MailServer, serving
from tests.support.planning import CALIBRATION
from tests.support.serving import served_app
from veltrix.features.planning.store import save_calibration
from veltrix.ops.stores import documents

QUALITIES = (90, 80, 70, 55, 40)
"""The WebP qualities to try, best first."""
SETTLE_S = 0.8
"""The pause after each step, which outlasts the pages' preview debounce and animations."""
MAIL_SETTINGS = """
[notification]
channel = "smtp"
sender = "tickets@example.org"
[smtp]
host = "127.0.0.1"
port = {port}
security = "none"
"""
BOUNDING_BOX_JS = """((selector) => {
  const boxes = [...document.querySelectorAll(selector)]
    .flatMap((part) => (part.matches("main") ? [...part.children] : part))
    .map((part) => part.getBoundingClientRect())
    .filter((box) => box.height);
  const margin = selector.startsWith("dialog") ? 0 : 10;
  const x = Math.max(0, Math.min(...boxes.map((box) => box.left)) - margin);
  const y = Math.max(0, Math.min(...boxes.map((box) => box.top)) - margin);
  const right = Math.min(innerWidth, Math.max(...boxes.map((box) => box.right)) + margin);
  const bottom = Math.min(innerHeight, Math.max(...boxes.map((box) => box.bottom)) + margin);
  return { x: x + scrollX, y: y + scrollY, width: right - x, height: bottom - y };
})"""
"""JavaScript that returns the padded bounding box of a selector's elements, clipped to the window."""


async def perform(tab: Browser, step: Step, placeholders: dict[str, str]) -> None:
    """Perform a step: a string is a label to click, `Follow` leads to another page, and a dict fills fields.

    The dict maps labels to values. A single space presses the space bar, and a trailing newline presses
    Enter.
    """
    if isinstance(step, str):
        await tab.click(step)
    elif isinstance(step, Follow):
        await tab.follow(step.label)
    else:
        for label, template in step.items():
            value = Template(template).substitute(placeholders)
            await tab.focus(label)
            if value == " ":
                await tab.press(" ")
                continue
            await tab.fill({label: value.removesuffix("\n")})
            await tab.run("document.activeElement.dispatchEvent(new Event('input', { bubbles: true }))")
            if value.endswith("\n"):
                await tab.press("Enter")
    await asyncio.sleep(SETTLE_S)
    await tab.until("document.readyState === 'complete' && !document.querySelector('[aria-busy]')")


async def take_screenshot(tab: Browser, url: str, scene: Scene, placeholders: dict[str, str]) -> bytes:
    """Return the scene's screenshot in the best quality that fits into `BYTES_MAX`."""
    is_phone = scene.width == PHONE_WIDTH
    await tab.emulate(
        width=scene.width, height=scene.height_max if is_phone else 1200, dark=False, language="en"
    )
    await tab.open(url + Template(scene.path).substitute(placeholders))
    for step in scene.steps:
        await perform(tab, step, placeholders)
    await tab.until(f"{BOUNDING_BOX_JS}({json.dumps(scene.part)}).height > 0")
    await tab.run("document.activeElement.blur()")
    area = await tab.run(f"{BOUNDING_BOX_JS}({json.dumps(scene.part)})")
    area |= {"height": min(area["height"], scene.height_max), "scale": 1.5 if is_phone else 1}
    for quality in QUALITIES:
        picture = await tab.picture(area, quality)
        if len(picture) <= BYTES_MAX:
            await tab.run("document.body.replaceChildren()")  # avoids the prompt about unsaved changes
            return picture
    raise AssertionError(f"the picture of {scene} is too large: show a smaller part")


async def main(directory: Path, chosen: list[str]) -> None:
    """Take the chosen screenshots. A mail server runs so that no page shows a warning about mail."""
    async with moved_clock() as clock, serving(MailServer()) as mail_server:
        clock.set(int(SALE_START.timestamp() * 1000))
        config = config_of(directory, MAIL_SETTINGS.format(port=mail_server.port))
        keys = {ORGANIZER: await new_key(config, ORGANIZER, FULL_SCOPES)}
        async with served(config) as connect:
            async with documents(config) as store:
                await save_calibration(store, replace(CALIBRATION, measured_ms=clock.now_ms()))
            placeholders = await fill(
                RemotePlatform(connect, URL, "", clock.later, partial(spooled, config), keys)
            )
            async with served_app(connect.options["transport"].app) as url:
                with browser(directory, "--hide-scrollbars", "--lang=en-GB", system_fonts=True) as tab:
                    await tab.open(url + placeholders["sign_in"])
                    # Confirm the sign-in, and wait for the next page.
                    await tab.leave("document.querySelector('main form').requestSubmit()")
                    for name in chosen:
                        (FOLDER / f"{name}.webp").write_bytes(
                            await take_screenshot(tab, url, SCENES[name], placeholders)
                        )
                    await tab.open("about:blank")  # ends the streams of the pages


if __name__ == "__main__":
    logging.disable()  # closing a page with an open event stream would be logged
    with tempfile.TemporaryDirectory() as temporary:
        asyncio.run(main(Path(temporary), sys.argv[1:] or list(SCENES)))
