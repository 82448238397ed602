"""API operations on an organizer's own SMTP account and on the status of their outgoing mail.

Without an account, the organizer's mail goes through the installation's mail server. If there is no such
server either, mails are only written to files, and `catch_up` can send the tickets later.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Annotated, Final

import msgspec
from msgspec import Meta

from veltrix.domain import limits
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.outcomes import Refusal
from veltrix.features.messaging.bounce_inboxes import BounceInboxes
from veltrix.features.messaging.direct_mail_rendering import DirectMail
from veltrix.features.messaging.direct_mails import DirectMailer
from veltrix.features.messaging.mail_account_schemas import (
    MailAccountIn,
    MailAccountOut,
    account_out,
    parse_account,
)
from veltrix.features.messaging.mail_account_store import MailAccountStore
from veltrix.features.messaging.mail_state import MailStates
from veltrix.features.messaging.unsent_mails import UnsentMails
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.schemas.registration_requests import check_email
from veltrix.foundation.web.operations import ORGANIZER, Operation
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.foundation.web.requests import HttpRequest
from veltrix.foundation.web.signatures import NoBody
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.notification.accounts import (
    AccountFault,
    MailAccount,
    MailState,
)
from veltrix.ports.notification.admin_actions import AdminAction, AdminActionKind
from veltrix.ports.notification.channel import Mail
from veltrix.ports.notification.notices import account_target
from veltrix.ports.registration import NotificationPorts
from veltrix.ports.system import Clock

_Address = Annotated[str, Meta(max_length=limits.EMAIL_MAX_CHARS)]
_FIELD_BY_FAULT: Final = {
    AccountFault.UNKNOWN_HOST: "/host",
    AccountFault.FORBIDDEN: "/host",
    AccountFault.UNREACHABLE: "/host",
    AccountFault.CERTIFICATE: "/host",
    AccountFault.ENCRYPTION: "/security",
    AccountFault.LOGIN: "/password",
    AccountFault.SENDER: "/sender",
    AccountFault.MESSAGE: "/to",
    AccountFault.DEFERRED: "/host",
    AccountFault.NEEDS_OAUTH: "/microsoft/tenant",
    AccountFault.OAUTH_APP: "/password",
    AccountFault.OAUTH_UNREACHABLE: "/microsoft/tenant",
    AccountFault.OAUTH_PERMISSION: "/microsoft/client_id",
}
"""The request field to which each failure of an account check is attributed."""
_WORDED_FOR_SMTP: Final = (AccountFault.UNKNOWN_HOST, AccountFault.CERTIFICATE, AccountFault.ENCRYPTION)
"""Failures whose error texts describe an SMTP server. IMAP checks report a generic error instead."""


class MailTestIn(msgspec.Struct, forbid_unknown_fields=True):
    """Where to send a test mail."""

    to: _Address


class MailStatusOut(msgspec.Struct, omit_defaults=True):
    """Whether your mail works. `not_set_up`: mails are only written to files. `failing`: they wait until the
    mail server works again. `waiting` people have tickets for upcoming events, but their mails were only
    written to files."""

    state: MailState
    waiting: int
    bounces_unreadable: Annotated[bool, Meta(description="Whether reading bounces by IMAP fails")] = False
    deferred: Annotated[int, Meta(description="Mails that the server refused, and that will be retried")] = 0


@dataclass(frozen=True)
class AccountTestMail(DirectMail):
    kind = NoticeKind.ACCOUNT_TEST


_EXAMPLE: Final = {"host": "smtp.example.org", "sender": "tickets@example.org", "password": "secret"}


class MailAccountOperations:
    def __init__(
        self,
        clock: Clock,
        settings: LiveSettings,
        accounts: MailAccountStore,
        states: MailStates,
        unsent: UnsentMails,
        mailer: DirectMailer,
        notification: NotificationPorts,
        inboxes: BounceInboxes,
    ) -> None:
        self._clock = clock
        self._settings = settings
        self._accounts = accounts
        self._states = states
        self._unsent = unsent
        self._mailer = mailer
        self._notification = notification
        self._servers = notification.mail_servers
        self._inboxes = inboxes
        self._checking: set[str] = set()
        """The organizers whose account this process is currently checking."""

    @Operation(
        "GET",
        "/v1/mail-status",
        "getMailStatus",
        "Read the mail status",
        ORGANIZER,
        scope=Scope.READ,
        returns="The status",
    )
    async def status(self, organizer: str) -> MailStatusOut:
        return await self._status(organizer)

    @Operation(
        "POST",
        "/v1/mail-status/catch-ups",
        "catchUpMail",
        "Send undelivered tickets",
        ORGANIZER,
        "Each affected person gets one mail with their current tickets. It replaces the mails that were "
        "only written to files.",
        scope=Scope.WRITE,
        replay="_status",
        returns="The status",
        problems=("no_mail_account",),
    )
    async def catch_up(self, key: ApiKey, _body: NoBody) -> MailStatusOut:
        self._states.invalidate(key.organizer)
        if await self._states.of(key.organizer) is MailState.NOT_SET_UP:
            raise Problem("no_mail_account")
        await self._unsent.send_tickets(key.organizer, key.id)
        return await self._status(key.organizer)

    @Operation(
        "GET",
        "/v1/mail-account",
        "getMailAccount",
        "Read your mail account",
        ORGANIZER,
        scope=Scope.READ,
        returns="The account",
        problems=("no_mail_account",),
    )
    async def read(self, organizer: str) -> MailAccountOut:
        return account_out(await self._load(organizer))

    @Operation(
        "PUT",
        "/v1/mail-account",
        "saveMailAccount",
        "Save your mail account",
        ORGANIZER,
        "Veltrix logs in to check it, and stores it encrypted. Your mails then go through it, including "
        "queued mails. The server must have a network address that is allowed for webhooks.",
        scope=Scope.ADMIN,
        example=_EXAMPLE,
        returns="The account",
        problems=("too_many_requests",),
    )
    async def save(self, request: HttpRequest, organizer: str, body: MailAccountIn) -> MailAccountOut:
        settings = self._settings.current
        account = parse_account(body, await self._accounts.find(organizer), settings.private_domains)
        await self._check(organizer, account)
        if not await self._accounts.save(organizer, account):
            raise Problem(Refusal.VERSION_CONFLICT.value, status=409)
        if account.imap:
            await self._inboxes.watch(organizer)
        await self._resume_delivery(request)
        return account_out(account)

    @Operation(
        "DELETE",
        "/v1/mail-account",
        "removeMailAccount",
        "Remove your mail account",
        ORGANIZER,
        "Your mails then go through the installation's mail server, if it has one.",
        scope=Scope.ADMIN,
        problems=("no_mail_account",),
    )
    async def remove(self, request: HttpRequest, organizer: str) -> None:
        # A resumed request retries an interrupted one, which may already have removed the account.
        if not await self._accounts.remove(organizer) and not request.is_resumed:
            raise Problem("no_mail_account")
        await self._resume_delivery(request)

    @Operation(
        "POST",
        "/v1/mail-account/tests",
        "testMailAccount",
        "Send a test mail through your mail account",
        ORGANIZER,
        "Responds when the mail server has accepted the mail. Otherwise the problem's `errors` say what is "
        "wrong.",
        scope=Scope.ADMIN,
        example={"to": "ada@example.org"},
        problems=("no_mail_account", "too_many_requests"),
    )
    async def test(self, request: HttpRequest, organizer: str, body: MailTestIn) -> None:
        settings = self._settings.current
        if faults := list(check_email("/to", body.to, settings.private_domains)):
            raise invalid_body(*faults)
        account = await self._load(organizer)
        mail = await self._mailer.compose(
            organizer, body.to, AccountTestMail(request.language), account.sender
        )
        await self._check(organizer, account, mail)
        await self._resume_delivery(request)

    async def _status(self, organizer: str) -> MailStatusOut:
        state = await self._states.of(organizer)
        waiting = await self._unsent.count_waiting(organizer)
        deferred = await self._states.count_deferred(organizer)
        return MailStatusOut(
            state,
            waiting,
            bounces_unreadable=await self._inboxes.fault(organizer) is not None,
            deferred=deferred,
        )

    async def _load(self, organizer: str) -> MailAccount:
        account = await self._accounts.find(organizer)
        if account is None:
            raise Problem("no_mail_account")
        return account

    async def _check(self, organizer: str, account: MailAccount, mail: Mail | None = None) -> None:
        """Log in to the SMTP server, then send `mail` if given, or else test any IMAP inbox for bounces.

        Raises `Problem` on failure. Only one check per organizer runs at a time, because servers can be slow.
        """
        if organizer in self._checking:
            raise Problem("too_many_requests").retry_after(limits.MAIL_ACCOUNT_CHECK_S)
        self._checking.add(organizer)
        try:
            if fault := await self._servers.check(account, mail):
                raise invalid_body(FieldFault(_FIELD_BY_FAULT[fault], fault.value))
            imap_result = (
                await self._servers.read_reports(account, None) if account.imap and not mail else None
            )
            if isinstance(imap_result, AccountFault):
                code = "mail_imap_server" if imap_result in _WORDED_FOR_SMTP else imap_result.value
                raise invalid_body(FieldFault("/imap/host", code))
        finally:
            self._checking.remove(organizer)

    async def _resume_delivery(self, request: HttpRequest) -> None:
        """Ask the notification service to retry queued mails now, with the current account.

        The service pauses an account that keeps failing, and the organizer may just have fixed the cause.
        """
        key = request.organizer_key
        target = account_target(key.organizer)
        action = AdminAction(
            AdminActionKind.ENABLE,
            key.organizer,
            self._clock.now_ms(),
            target=target,
            by=key.id,
            request=request.derive_bytes("resume", 16).hex(),  # the action's idempotency key
        )
        await self._notification.notification_settings.add_action(action)
        self._states.invalidate(key.organizer)
