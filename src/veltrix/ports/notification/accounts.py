"""Organizers' own mail accounts.

The registration service stores and tests them, and the notification service sends through them.
"""

from __future__ import annotations

from enum import StrEnum
from typing import NamedTuple, Protocol

import msgspec

from veltrix.domain.mail.budget import UNLIMITED, MailBudget
from veltrix.ports.notification.channel import Attempt, Mail


class MailState(StrEnum):
    """`not_set_up`: mails are only written to files. `failing`: they wait until the mail server works."""

    NOT_SET_UP = "not_set_up"
    FAILING = "failing"
    WORKING = "working"


class MailSecurity(StrEnum):
    """How the connection to a mail server is encrypted."""

    NONE = "none"
    STARTTLS = "starttls"
    TLS = "tls"


class MicrosoftApp(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """An app in Microsoft Entra that signs in with OAuth. Its client secret takes the password's place."""

    tenant: str
    client_id: str


class ImapServer(msgspec.Struct, frozen=True):
    """Where the account's bounces are read, with the account's login."""

    host: str
    port: int
    security: MailSecurity


class MailAccount(msgspec.Struct, frozen=True):
    """The settings of an SMTP account. `sender` is the From address."""

    host: str
    port: int
    security: MailSecurity
    username: str
    password: str
    sender: str
    budget: MailBudget = UNLIMITED
    """The account's sending limit."""
    microsoft: MicrosoftApp | None = None
    imap: ImapServer | None = None

    def __repr__(self) -> str:
        return f"MailAccount({self.host}:{self.port})"


class AccountFault(StrEnum):
    """Why a mail server cannot be used. Each value names a text in `faults/`."""

    UNKNOWN_HOST = "mail_unknown_host"
    FORBIDDEN = "mail_host_forbidden"
    UNREACHABLE = "mail_unreachable"
    CERTIFICATE = "mail_certificate"
    ENCRYPTION = "mail_encryption"
    LOGIN = "mail_login"
    SENDER = "mail_sender_refused"
    MESSAGE = "mail_refused"
    DEFERRED = "mail_deferred"
    NEEDS_OAUTH = "mail_needs_oauth"
    OAUTH_APP = "mail_oauth_app"
    OAUTH_UNREACHABLE = "mail_oauth_unreachable"
    OAUTH_PERMISSION = "mail_oauth_permission"


class NoToken(OSError):
    def __init__(self, fault: AccountFault, why: str) -> None:
        super().__init__(f"no token from Microsoft: {why}")
        self.fault = fault


class AccessTokens(Protocol):
    """The OAuth tokens of one app."""

    async def current(self) -> str:
        """Return a valid access token, or raise `NoToken`."""
        ...

    def discard(self) -> None:
        """Discard the current token after the mail server has refused it."""
        ...


class InboxPosition(NamedTuple):
    """The last mail read from an IMAP inbox. Its UID is valid only with this UIDVALIDITY (RFC 9051)."""

    validity: int = 0
    uid: int = 0


class InboxPage(NamedTuple):
    """A page of raw bounce and complaint mails, with the position at which to continue reading."""

    reports: list[bytes]
    position: InboxPosition
    has_more: bool


class MailAccounts(Protocol):
    async def find(self, organizer: str) -> MailAccount | None:
        """Return the organizer's account, if any. Raises `PortError`."""
        ...


class MailServers(Protocol):
    """Connects to organizers' mail servers, but only at network addresses that are allowed for webhooks.

    A server's failure is returned as a result, never raised.
    """

    async def send(self, account: MailAccount, mail: Mail) -> Attempt:
        """Make one attempt to send the mail from the account's address."""
        ...

    async def check(self, account: MailAccount, mail: Mail | None = None) -> AccountFault | None:
        """Log in on a new connection, and send `mail` if it is given. Return None on success."""
        ...

    async def read_reports(
        self, account: MailAccount, after: InboxPosition | None
    ) -> InboxPage | AccountFault:
        """Return the next delivery reports and complaints in the inbox at `account.imap`, each cut to
        `limits.REPORT_MAX_BYTES`. Without `after`, only open the inbox. The inbox is not changed."""
        ...
