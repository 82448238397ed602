"""Mails that people ask for on a page, or that tell them of a new address. No fact leads to them."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

import msgspec

from veltrix.commands.core import Core
from veltrix.encoding.encryption import NONCE_BYTES, seal_secret
from veltrix.formatting.email_addresses import mailable_email
from veltrix.messaging.suppressions import hashes_of
from veltrix.ports.notification.admin_actions import AdminAction, AdminActionKind, one_off_mail_id
from veltrix.ports.notification.notices import EMAIL, LETTER, NoticeStatus, Wanted
from veltrix.ports.notification.previews import Letter
from veltrix.ports.registration import NotificationPorts
from veltrix.texts import texts
from veltrix.web.page_files import template_environment


class LetterLink(NamedTuple):
    """A button in a mail, below what it is about."""

    url: str
    button: str
    title: str = ""
    detail: str = ""


class LetterText(NamedTuple):
    """What a mail says, in one language."""

    language: str
    subject: str
    lead: str
    note: str
    links: Sequence[LetterLink] = ()
    facts: Sequence[str] = ()


class Letters:
    """Asks notification to send them."""

    def __init__(self, core: Core, ports: NotificationPorts) -> None:
        self._core = core
        self._ports = ports
        self._templates = template_environment("veltrix.messaging")

    async def send(
        self, organizer: str, email: str, name: str, text: LetterText, once: str = ""
    ) -> int | None:
        """Have a mail sent in the name of an organizer, with their contact and imprint. Erasing the
        person also deletes it.

        The address gets no second one that is sent `once` under the same name. Returns the mail's number
        for `status`, or None if it cannot be sent.
        """
        recipient, previews = mailable_email(email), self._ports.previews
        if recipient is None or previews is None:
            return None
        core, words = self._core, texts(text.language, "pages")
        hello = words["letter_hello"].format(name=name) if name else words["letter_hello_nobody"]
        branding = await core.brandings.find(organizer, "")
        about = {"hello": hello, "lang": text.language, "t": words, "branding": branding}
        about["colon"] = texts(text.language, "formats")["colon"]
        plain, html = (
            self._templates.get_template(f"letter.{kind}").render(**about, **text._asdict())
            for kind in ("txt", "html")
        )
        now_ms = core.ports.clock.now_ms()
        identity = f"ltr_{core.ports.entropy.token(16).hex()}"
        letter = Letter(text.subject, plain, html, text.language)
        message = previews.letter(letter, recipient, identity, now_ms)
        sealed = seal_secret(
            msgspec.msgpack.encode((recipient, message)),
            self._ports.secret_key,
            core.random_bytes.token(NONCE_BYTES),
            organizer,
            AdminActionKind.TEST_MAIL,
        )
        addresses = tuple(hashes_of(core.signer, organizer, email)[:1])
        return await self._ports.notification_settings.add_action(
            AdminAction(
                AdminActionKind.TEST_MAIL,
                organizer,
                now_ms,
                target=LETTER,
                addresses=addresses,
                payload=sealed,
                request=f"{once} {organizer} {addresses[0]}" if once else "",
            )
        )

    async def status(self, number: int | None) -> NoticeStatus:
        """What became of the mail for which `send` returned this."""
        if number is None:
            return NoticeStatus.DEAD
        found = await self._ports.deliveries.search(Wanted(ids=(one_off_mail_id(number, EMAIL),)), None, 1)
        return found[0].status if found else NoticeStatus.PENDING
