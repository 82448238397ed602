"""Sends sign-in links and team invitations by mail.

A requested link is mailed in the background, so the response does not reveal whether an address belongs to a
member.
"""

from __future__ import annotations

import asyncio
from dataclasses import dataclass
from typing import Final

from veltrix.domain import limits
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.features.messaging.direct_mail_rendering import DirectMail
from veltrix.features.messaging.direct_mails import DirectMailer
from veltrix.features.messaging.mail_state import MailStates
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.records.brandings import BrandingStore
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.rate_limits import RateLimiter, client_network
from veltrix.foundation.web.requests import HttpRequest
from veltrix.observability.logging import get_logger
from veltrix.pages.console.access.attempt_limits import AttemptLimiter
from veltrix.pages.console.common.sessions import SignIns
from veltrix.ports.errors import PortError
from veltrix.ports.members import Member
from veltrix.ports.notification.accounts import MailState
from veltrix.ports.registration import NotificationPorts

_log = get_logger("registration")
_PENDING_MAILS_MAX: Final = 100


@dataclass(frozen=True)
class SignInMail(DirectMail):
    """The link that a member requested."""

    kind = NoticeKind.SIGN_IN
    url: str


class TeamSignInMail(SignInMail):
    """A sign-in link for one team, which may be sent through that team's mail account."""

    kind = NoticeKind.TEAM_SIGN_IN


@dataclass(frozen=True)
class InvitationMail(DirectMail):
    """The first link of a new member."""

    kind = NoticeKind.INVITATION
    url: str
    organizer: str


class SignInMails:
    """Queues mails to members with the notification service."""

    def __init__(
        self,
        settings: LiveSettings,
        code_guesses: RateLimiter,
        mailer: DirectMailer,
        notification: NotificationPorts,
        sign_ins: SignIns,
        attempts: AttemptLimiter,
        mail_states: MailStates,
        brandings: BrandingStore,
    ) -> None:
        self._brandings = brandings
        self._mail_states = mail_states
        self._settings = settings
        self._code_guesses = code_guesses
        self._mailer = mailer
        self._notification = notification
        self._sign_ins = sign_ins
        self._attempts = attempts
        self._tasks: set[asyncio.Task[None]] = set()

    async def request_link(self, request: HttpRequest, email: str, language: str) -> None:
        """Mail a sign-in link to an address, if it belongs to a member.

        Raises `Problem` if the address or the network asked too often, whether or not there is a member.
        """
        # The access code limiter is used only to determine the client's IP address.
        network = client_network(self._code_guesses.address(request.scope, request.headers))
        email_hash = self._sign_ins.address_hash(email)
        wait_s = await self._attempts.take(
            (f"network {network}", limits.SIGN_INS_PER_NETWORK),
            (f"address {email_hash}", limits.SIGN_INS_PER_ADDRESS),
        )
        if wait_s or len(self._tasks) >= _PENDING_MAILS_MAX:
            raise Problem("too_many_requests").retry_after(wait_s or 1)
        task = asyncio.create_task(self._send_link(email, language), name="console/sign-in mail")
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def invite(self, member: Member, language: str) -> None:
        """Mail an invitation to a new member."""
        token = await self._sign_ins.create_link(member.id, limits.INVITATION_S)
        organizer = (await self._brandings.find(member.organizer)).name or member.organizer
        await self.send(member, InvitationMail(language, self._url(token), organizer))

    async def forget(self, member: Member) -> None:
        """Delete the mails to a member who was removed."""
        if member.address:
            settings = self._notification.notification_settings
            await settings.forget_mails(member.organizer, [member.address])

    async def _send_link(self, email: str, language: str) -> None:
        """Mail a sign-in link that is valid for every team in which the address is a member.

        Because this link spans organizers, it is sent only through the deployment's own mail server. If that
        server is not working, each organizer's mail account also sends a link that is valid only for its
        team. This grants nothing new, because a team's owners can create such a link anyway.
        """
        try:
            members = await self._sign_ins.members_with_mailbox(email)
            if not members:
                return
            url = self._url(await self._sign_ins.create_mailbox_link(members[0]))
            await self.send(members[0], SignInMail(language, url))
            if await self._mail_states.deployment_state() is MailState.WORKING:
                return
            for member in members:
                if await self._mail_states.has_account(member.organizer):
                    url = self._url(await self._sign_ins.create_link(member.id))
                    await self.send(member, TeamSignInMail(language, url))
        except PortError as error:
            _log.warning("sign_in_not_mailed", error=str(error))

    def _url(self, token: str) -> str:
        return f"{self._settings.current.base_url}/console/sign-in/{token}"

    async def send(self, member: Member, mail: DirectMail, dedup_key: str = "") -> None:
        """Mail a member. `dedup_key` is an optional deduplication key."""
        profile = self._sign_ins.profile(member)
        await self._mailer.send_to_member(member, profile.email, profile.name, mail, dedup_key)
