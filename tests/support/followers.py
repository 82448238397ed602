"""A visitor's steps to follow an organizer, or to be told when a sale opens."""

import asyncio
import re

from tests.support.console.browsing import mails

OPENS_AT = "2027-02-01T10:00:00+01:00"
LATER_SALE = {"windows": [{"opens_at": OPENS_AT}]}


async def turn_on(platform, *, follow=True, sale_alerts=True):
    body = {"follow": follow, "sale_alerts": sale_alerts}
    saved = await platform.organizer.put("/v1/follow-settings", json=body)
    assert saved.status_code == 200, saved.text


async def mailed_texts(platform, containing: str) -> list[tuple[str, str]]:
    """Wait for the requested mails, and return the recipient and the text of those that contain a phrase."""
    await asyncio.gather(*(task for task in asyncio.all_tasks() if "requested mail" in task.get_name()))
    texts = [(recipient, mail.get_body(("plain",)).get_content()) for recipient, mail in mails(platform)]
    return [(recipient, text) for recipient, text in texts if containing in text]


async def mailed_proof(platform) -> str:
    """Return the proof in the newest link."""
    _, text = (await mailed_texts(platform, "/f/"))[-1]
    return re.findall(r"/f/([\w-]+)", text)[0]


async def sign_up(platform, email: str, path: str = "/follow/acme", language: str = "en"):
    """Send the form at `path`, and press the button behind the mailed link."""
    sent = await platform.public.post(f"{path}?lang={language}", data={"email": email})
    assert sent.status_code == 303, sent.text
    confirmed = await platform.public.post(f"/f/{await mailed_proof(platform)}?lang={language}")
    assert confirmed.status_code == 200, confirmed.text
