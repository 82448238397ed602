"""Takes the pictures in the README: the console, an event's page and the check-in page, with made-up data.

`make pictures` runs it.
"""

from __future__ import annotations

import asyncio
import logging
import tempfile
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from tests.support.browser import Browser, browser
from tests.support.filling.platform import Platform
from tests.support.filling.served import EVERYTHING, URL, config_of, moved_clock, new_key, served, spooled
from tests.support.serving import served_app
from veltrix.lab.cluster.tools import CHECKOUT

FOLDER = CHECKOUT / "docs" / "pictures"
BYTES_MAX = 80_000
QUALITIES = (85, 70, 55, 40)
DAY_S = 86_400
REGISTRATIONS = (9, 12, 7, 5, 3, 4, 6, 5, 2, 3, 5, 4, 3, 4, 7, 4, 3, 5, 8, 10, 13)
"""Of each day since the sale began."""
NAMES = ("Ada", "Ben", "Cleo", "Dario", "Emma", "Finn", "Greta", "Hugo", "Ines", "Jonas", "Kira", "Leo")
FAMILIES = ("Adler", "Berg", "Costa", "Diaz", "Ernst", "Fuchs", "Graf", "Hahn", "Ivens", "Jansen", "Kern")
DESCRIPTION = """Three bands, one river and a long summer night.

The gates open at six. Bring a blanket, and something warm for later."""
DIET = {
    "key": "food",
    "label": "What would you like to eat?",
    "kind": "choice",
    "scope": "seat",
    "choices": {"vegetarian": "Vegetarian", "fish": "Fish", "none": "Nothing, thanks"},
}


CHECK_IN = """(async () => {
  const part = (name) => document.querySelector(`[data-part="${name}"]`);
  const next = () => new Promise((resolve) => setTimeout(resolve, 100));
  while (!/\\d/.test(part("count").textContent)) await next();
  part("input").value = "CODE";
  part("form").requestSubmit();
  while (part("result").hidden) await next();
  await Promise.all(document.getAnimations().map((each) => each.finished));
})()"""
"""Checks a ticket in on the page of helpers, as a scanner does."""


async def concert(platform: Platform) -> tuple[str, str]:
    """An event for which people have registered for weeks: its id, and a ticket's code."""
    starts = datetime.now(UTC) + timedelta(days=16)
    event = await platform.event(
        "acme",
        "river-night",
        title="A Night by the River",
        description=DESCRIPTION,
        venue="Old Boathouse, Riverside Park",
        starts_at=f"{starts:%Y-%m-%d}T19:00",
        ends_at=f"{starts:%Y-%m-%d}T23:00",
        pools=[{"key": "lawn", "capacity": 400}],
        categories=[
            ticket("regular", "Regular", 24),
            ticket("reduced", "Students", 12),
            ticket("child", "Children", 0),
        ],
        form={"questions": [DIET]},
        payment={"at_door": True},
        waitlist={"size": 100},
    )
    number, code = 0, ""
    for count in REGISTRATIONS:
        for _ in range(count):
            number += 1
            code = await register(platform, event, number)
            await platform.later(DAY_S / count)
    return event, code


async def register(platform: Platform, event: str, number: int) -> str:
    """Somebody comes, mostly with others, and mostly pays; the code of their ticket."""
    name = f"{NAMES[number % len(NAMES)]} {FAMILIES[number % len(FAMILIES)]}"
    group = ("regular", "regular", "reduced", "child")[: 1 + number % 4]
    food = list(DIET["choices"])  # type: ignore[call-overload] # it is a dictionary
    seats = [
        {"category": each, "answers": {"food": food[(number + at) % 3]}} for at, each in enumerate(group)
    ]
    made = await platform.guest(event, name, *seats)
    if number % 5:
        due = sum({"regular": 2400, "reduced": 1200, "child": 0}[each] for each in group)
        await platform.act(made["id"], "payments", {"amount_minor": due}, who="acme")
    return str(made["seats"][0]["ticket"])


def ticket(key: str, title: str, euros: int) -> dict[str, Any]:
    """A kind of ticket, for all seats."""
    price = {"amount_minor": euros * 100, "currency": "EUR"}
    return {"key": key, "title": title, "pools": ["lawn"], "price": price}


async def take(tab: Browser, name: str) -> None:
    """Write what the window shows, in the best quality that makes a small file."""
    for quality in QUALITIES:
        picture = await tab.picture(quality)
        if len(picture) <= BYTES_MAX:
            break
    (FOLDER / f"{name}.webp").write_bytes(picture)


async def look(tab: Browser, url: str, platform: Platform, event: str, code: str) -> None:
    """Open each page, and take its picture."""
    profile = {"name": "Ada Adler", "email": "ada@example.org", "role": "owner"}
    member = (await platform.api("acme", "POST", "/v1/members", profile))["member"]["id"]
    sign_in = (await platform.api("acme", "POST", f"/v1/members/{member}/links"))["url"]
    door = (await platform.api("acme", "POST", f"/v1/events/{event}/doors", {"label": "Gate"}))["url"]
    await tab.look(width=1200, dark=False, language="en")
    await tab.open(url + urlsplit(sign_in).path)
    await tab.leave("document.querySelector('main form').requestSubmit()")
    await tab.open(f"{url}/console/events/{event}")
    await take(tab, "console")
    await tab.open(f"{url}/e/acme/river-night")
    await take(tab, "event")
    await tab.look(width=390, dark=False, language="en")
    await tab.open(url + urlsplit(door).path)
    await tab.run("document.querySelector('main input:not([type=hidden])').value = 'Ben'")
    await tab.leave("document.querySelector('main form').requestSubmit()")
    await tab.run(CHECK_IN.replace("CODE", code))
    await take(tab, "door")
    await tab.open("about:blank")  # ends the streams of the pages


async def main() -> None:
    """Fill a platform that began some weeks ago, and look at it."""
    FOLDER.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory() as made:
        async with moved_clock() as clock:
            await clock.later(-DAY_S * len(REGISTRATIONS))
            config = config_of(Path(made))
            keys = {"acme": await new_key(config, "acme", EVERYTHING)}
            async with served(config) as connect:
                platform = Platform(connect, URL, "", clock.later, partial(spooled, config), keys)
                await platform.api("acme", "PUT", "/v1/branding", {"name": "Riverside Culture"})
                event, code = await concert(platform)
                app = connect.options["transport"].app
                async with served_app(app) as url:
                    with browser(Path(made), "--hide-scrollbars") as tab:
                        await look(tab, url, platform, event, code)


if __name__ == "__main__":
    logging.disable()  # the server tells of pages that are closed while they listen
    asyncio.run(main())
