"""Mails that sign members in: a link that somebody asked for, and invitations.

No answer reveals whether an address belongs to a member: the mail is written after the answer.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from typing import Final

import msgspec
from jinja2 import Environment

from veltrix.commands.core import Core
from veltrix.console.access.attempt_limits import Attempts
from veltrix.console.common.sessions import SignIns
from veltrix.domain import limits
from veltrix.encoding.encryption import NONCE_BYTES, seal_secret
from veltrix.formatting.email_addresses import mailable_email
from veltrix.observability.logging import get_logger
from veltrix.ports.errors import PortError
from veltrix.ports.members import Member
from veltrix.ports.notification.admin_actions import AdminAction, AdminActionKind
from veltrix.ports.notification.notices import INVITATION, LETTER, SIGN_IN, URGENT
from veltrix.ports.notification.previews import Letter
from veltrix.texts import texts
from veltrix.web.problems import Problem
from veltrix.web.rate_limits import household
from veltrix.web.requests import Call

_log = get_logger("registration")
_MAILS_AT_ONCE: Final = 100


class SignInMails:
    """Asks notification to send them."""

    def __init__(self, core: Core, sign_ins: SignIns, attempts: Attempts, environment: Environment) -> None:
        self._core = core
        self._sign_ins = sign_ins
        self._attempts = attempts
        self._environment = environment
        self._tasks: set[asyncio.Task[None]] = set()

    @property
    def possible(self) -> bool:
        """Whether mail is sent at all."""
        return self._core.notification is not None and self._core.notification.previews is not None

    async def ask(self, call: Call, email: str, language: str) -> None:
        """Mail a sign-in link to an address, if it belongs to a member.

        Raises `Problem` if the address or the network asked too often, whether or not there is a member.
        """
        network = household(self._core.code_guesses.address(call.scope, call.headers))
        address = self._sign_ins.address(email)
        wait_s = await self._attempts.take(
            (f"network {network}", limits.SIGN_INS_PER_NETWORK),
            (f"address {address}", limits.SIGN_INS_PER_ADDRESS),
        )
        if wait_s or len(self._tasks) >= _MAILS_AT_ONCE:
            raise Problem("too_many_requests").retry_after(wait_s or 1)
        task = asyncio.create_task(self._send_link(email, language), name="console/sign-in mail")
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def invite(self, member: Member, language: str) -> None:
        """Mail an invitation to a new member."""
        if not self.possible:
            return
        token = await self._sign_ins.link(member.id, limits.INVITATION_S)
        await self._send(INVITATION, member, token, language)

    async def forget(self, member: Member) -> None:
        """Delete the mails to a member who was removed."""
        if self._core.notification is not None and member.address:
            settings = self._core.notification.notification_settings
            await settings.forget_mails(member.organizer, [member.address])

    async def _send_link(self, email: str, language: str) -> None:
        try:
            for member in (await self._sign_ins.of_mailbox(email))[:1]:
                await self._send(SIGN_IN, member, await self._sign_ins.link_to(member), language)
        except PortError as error:
            _log.warning("sign_in_not_mailed", error=str(error))

    async def _send(self, kind: str, member: Member, token: str, language: str) -> None:
        url = f"{self._core.settings.base_url}/console/sign-in/{token}"
        await self.tell(member, kind, url, language, {})

    async def tell(
        self, member: Member, kind: str, url: str, language: str, more: Mapping[str, str], once: str = ""
    ) -> None:
        """Mail a member a link with the texts of this kind, which `more` is filled into. The same mail goes
        out `once` under this name.
        """
        notification, who = self._core.notification, self._sign_ins.profile(member)
        recipient, organizer = mailable_email(who.email), member.organizer
        if notification is None or notification.previews is None or recipient is None:
            return
        ports, words = self._core.ports, texts(language, "console")[f"{kind}_mail"]
        given = {"organizer": organizer, **more}
        words = words | {"lead": words["lead"].format_map(given)}
        values = {"t": words, "url": url, "name": who.name, "organizer": organizer, "lang": language}
        text, html = (
            self._environment.get_template(f"mail.{part}").render(values) for part in ("txt", "html")
        )
        subject = words["subject"].format_map(given)
        identity, now_ms = f"sgi_{ports.entropy.token(16).hex()}", ports.clock.now_ms()
        letter = Letter(subject, text, html, language)
        message = notification.previews.letter(letter, recipient, identity, now_ms)
        sealed = seal_secret(
            msgspec.msgpack.encode((recipient, message)),
            notification.secret_key,
            self._core.random_bytes.token(NONCE_BYTES),
            organizer,
            AdminActionKind.TEST_MAIL,
        )
        action = AdminAction(
            AdminActionKind.TEST_MAIL,
            organizer,
            now_ms,
            target=kind if kind in URGENT else LETTER,
            addresses=(member.address,),
            payload=sealed,
            request=f"{once} {member.id}" if once else "",
        )
        await notification.notification_settings.add_action(action)
