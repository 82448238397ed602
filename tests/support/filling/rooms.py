"""Creates sample data for an organizer with a public alias, who lets a room to private groups."""

from __future__ import annotations

import re
from urllib.parse import urlsplit

from tests.support.console.browsing import Browser
from tests.support.console.forms import form_of
from tests.support.filling.organizers import add_passkey, link_account
from tests.support.filling.platform import RemotePlatform, send
from tests.support.slots import programme_item
from veltrix.domain.organizer_names import FORMER_CANARY_ORGANIZER

HOST = FORMER_CANARY_ORGANIZER
"""The organizer that owns this sample data. No other name can have an alias."""


async def let_room(platform: RemotePlatform) -> None:
    """The platform's clock must be at the real time, because one step waits for a mail."""
    slots = {"offsets": [0, 45, 120], "capacity": 6, "exclusive": True, "min_people": 2}
    event = await platform.create_event(
        HOST,
        "escape",
        title={"default": "en", "values": {"en": "The laboratory", "de": "Das Labor"}},
        programme=[programme_item("lab", "10:00", "seat", **slots)],
        form={"questions": [{"key": "news", "label": "Send me news", "kind": "permission"}]},
        seats_per_registration=6,
    )
    pair = [{"category": "seat", "slot": "lab/2"}] * 2
    order = await platform.register_guest(event, "Priya Private", *pair, answers={"news": True})
    await _withdraw_consent(platform, event, order["id"])
    await platform.api(HOST, "PATCH", f"/v1/registrations/{order['id']}", {"metadata": {"crm": "7"}})
    own_key = {"metadata": {"crm": "7", "team": "Owls"}}
    await platform.api("", "PATCH", f"/v1/registrations/{order['link']}", own_key)
    later = {"programme": [programme_item("lab", "10:15", "seat", **slots)]}
    await platform.api(HOST, "PATCH", f"/v1/events/{event}", later)
    await _work_as_member(platform, event)
    for alias in ("riddles", "puzzles"):
        await platform.api(HOST, "PUT", "/v1/branding", {"alias": alias})
        platform.read_later("", f"/e/{alias}/escape", has=["The cellar"])


async def _withdraw_consent(platform: RemotePlatform, event: str, order: str) -> None:
    """Send a message, from which its only recipient unsubscribes."""
    message = {"texts": {"en": {"subject": "News", "text": "A new room."}}, "send": {"when": "now"}}
    await platform.api(HOST, "POST", f"/v1/events/{event}/messages", message)
    links: list[str] = []

    async def is_mailed() -> bool:
        mails = "".join(mail for mail in platform.mails().values() if "A new room." in mail)
        links.extend(re.findall(r"List-Unsubscribe:<([^>]+)>", "".join(mails.split())))
        return bool(links)

    async def is_withdrawn() -> bool:
        view = await platform.api(HOST, "GET", f"/v1/registrations/{order}")
        return not view["registration"]["answers"]["news"]

    await platform.until(is_mailed)
    form = {"content": b"List-Unsubscribe=One-Click", "content_type": "application/x-www-form-urlencoded"}
    await platform.api("", "POST", urlsplit(links[0]).path, **form)
    await platform.until(is_withdrawn)


async def _work_as_member(platform: RemotePlatform, event: str) -> None:
    """Become the creator of another member, and change the title without confirming its translation."""
    browser = await platform.sign_in_new_member(
        HOST, "host", name="Hosea Host", email="hosea@example.org", role="owner"
    )
    await browser.open("/console/team")
    await send(browser, {"name": "Greta Guide", "email": "guide@example.org", "role": "viewer"})
    path = f"/console/events/{event}"
    details = form_of(await browser.open(f"{path}/settings/details"))
    review = await send(browser, details | {"title": "The cellar"}, f"{path}/settings/details")
    await send(browser, form_of(review))
    platform.read_later("host", f"{path}/settings/translations?into=de", has=["Das Labor"])
    await _sponsor_partner(platform, browser)


async def _sponsor_partner(platform: RemotePlatform, owner: Browser) -> None:
    """Sign in with an owner's link. The owner then sponsors the session, and whatever the session adds."""
    await owner.open("/console/team")
    page = await send(owner, {"name": "Pat Partner", "email": "partner@example.org", "role": "owner"})
    link, *_ = re.findall(r"/console/sign-in/[\w.-]+", page)
    partner = await platform.sign_in("partner", link)
    await add_passkey(partner, platform.public_url)
    await link_account(partner)
    await partner.open("/console/keys/new")
    await send(partner, {"label": "Website", "write": "1"}, "/console/keys")
    await partner.open("/console/team")
    await send(partner, {"name": "Tom Trainee", "email": "trainee@example.org", "role": "viewer"})
    platform.read_later("partner", "/console/account", has=["Laptop", "Example ID"])
