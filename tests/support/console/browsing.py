"""An HTTP client that acts like a browser in the organizer console: it keeps cookies and submits forms."""

from __future__ import annotations

import re
from contextlib import asynccontextmanager
from dataclasses import replace
from email import policy
from email.message import EmailMessage
from email.parser import BytesParser
from functools import partial
from html import unescape
from urllib.parse import urlencode

import httpx
import msgspec

from tests.support.console.forms import form_of
from tests.support.platform import FAST_SETTINGS, running_platform
from veltrix.adapters.memory import MemoryMembers
from veltrix.formats.encoding.encryption import decrypt_secret
from veltrix.pages.console.common.sessions import Profile, SignIns
from veltrix.pages.site.common.pages import FORM_MEDIA_TYPES
from veltrix.ports.members import Role
from veltrix.ports.notification.admin_actions import AdminActionKind
from veltrix.ports.registration import ConsolePorts

_CONFIRMATION_DIALOG = re.compile(
    r'<h1 id="dialog-title"[^>]*>\s*([^<]+?)\s*</h1>.*?<p>\s*([^<]+?)\s*</p>.*name="sure"', re.DOTALL
)


class Browser:
    """A browser that is signed in as a member."""

    def __init__(self, client: httpx.AsyncClient) -> None:
        self.client = client
        self.page = httpx.Response(200, text="")
        self.confirmation = ""

    async def open(self, path: str) -> str:
        """Open a page and return its HTML."""
        self.page = await self.client.get(path, follow_redirects=True)
        return self.page.text

    def hidden_fields(self) -> dict[str, str]:
        """The hidden fields of the open page."""
        pairs = re.findall(r'<input type="hidden" name="([^"]+)" value="([^"]*)"', self.page.text)
        return {name: unescape(value) for name, value in pairs}

    async def send(self, fields: dict[str, str], path: str = "") -> str:
        """Submit a form of the open page, and return the next page's HTML.

        A confirmation dialog is accepted, and its text is kept in `confirmation`.
        """
        data = self.hidden_fields() | fields
        url = path or str(self.page.url.path)
        self.page = await self.client.post(
            url, content=urlencode(data), headers={"content-type": FORM_MEDIA_TYPES[0]}, follow_redirects=True
        )
        self.confirmation = ""
        if question := _CONFIRMATION_DIALOG.search(self.page.text):
            text = await self.send(data | {"sure": self.hidden_fields()["sure"]}, url)
            self.confirmation = unescape(f"{question[1]} {question[2]} {self.confirmation}").strip()
            return text
        return self.page.text

    async def confirm_translations(self) -> str:
        """Answer the open review of translations: all are still correct."""
        checkboxes = re.findall(r'name="(translation[^"]+confirmed)"', self.page.text)
        assert checkboxes, self.page.text
        return await self.send(form_of(self.page.text) | dict.fromkeys(checkboxes, "1"))


async def submit_without_confirming(browser, path, **fields):
    """Submit a form and return the next page, without confirming."""
    await browser.open(path)
    return (await browser.client.post(path, data=browser.hidden_fields() | fields)).text


def mails(platform) -> list[tuple[str, EmailMessage]]:
    """Return the (recipient, mail) pairs that the console has queued for the notification service."""
    queued = []
    for action in platform.notification_settings._actions:
        key = platform.notification_ports.secret_key
        recipient, raw = msgspec.msgpack.decode(
            decrypt_secret(action.payload, key, action.organizer, AdminActionKind.DIRECT_MAIL)
        )
        queued.append((recipient, BytesParser(_class=EmailMessage, policy=policy.default).parsebytes(raw)))
    return queued


def link_in(mail: EmailMessage) -> str:
    """Return the path of a mail's sign-in link, asserting that the text and HTML parts both contain it."""
    plain, rich = (mail.get_body((kind,)).get_content() for kind in ("plain", "html"))
    (path,) = re.findall(r"/console/sign-in/[\w-]{43}", plain)
    assert path in rich
    return path


def _sign_ins(platform, members) -> SignIns:
    return SignIns(
        members, platform.signer, platform.clock, platform.entropy, platform.service.foundation.stores.series
    )


async def signed_in(
    platform, members, role: Role = Role.OWNER, organizer: str = "acme", events: tuple[str, ...] = ()
) -> Browser:
    """Create a member and return their signed-in browser."""
    sign_ins = _sign_ins(platform, members)
    profile = Profile(f"The {role.value}", f"{role}@example.org")
    member = replace(sign_ins.new_member(organizer, role, profile), events=events)
    await members.save(member)
    browser = Browser(platform.client())
    await browser.open(f"/console/sign-in/{await sign_ins.create_link(member.id)}")
    # The link only shows a form. Submitting the form signs the member in.
    await browser.send({})
    assert browser.page.url.path.endswith("/console")
    return browser


@asynccontextmanager
async def running_console(settings=FAST_SETTINGS, provider=None, **changes):
    """Yield a platform with a console, its `SignIns`, and a function that signs a new member in.

    `provider` is an optional identity provider.
    """
    members = MemoryMembers()
    async with running_platform(settings, console=ConsolePorts(members, provider), **changes) as platform:
        yield platform, _sign_ins(platform, members), partial(signed_in, platform, members)
