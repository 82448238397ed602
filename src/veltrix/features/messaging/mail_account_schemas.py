"""The request and response bodies of an organizer's mail account, and their validation.

An organizer can send mail through their own SMTP server, and have bounces read from its IMAP inbox. Only the
host, sender and password are usually needed; `parse_account` fills in the rest. `UNSET` marks a field that
the request omits. The API's `SendingLimits` are stored as a `MailBudget`.
"""

from __future__ import annotations

import re
from dataclasses import astuple
from ipaddress import ip_address
from typing import Annotated, Final, Self

import msgspec
from msgspec import UNSET, Meta, UnsetType

from veltrix.domain import limits
from veltrix.domain.mail.budget import UNLIMITED, MailBudget
from veltrix.domain.values import replace
from veltrix.formats.formatting.email_addresses import mailable_email
from veltrix.foundation.schemas.registration_requests import check_email
from veltrix.foundation.web.problems import FieldFault, invalid_body
from veltrix.ports.notification.accounts import (
    AccountFault,
    ImapServer,
    MailAccount,
    MailSecurity,
    MicrosoftApp,
)

_Text = Annotated[str, Meta(max_length=limits.MAIL_ACCOUNT_FIELD_MAX_CHARS)]
_Port = Annotated[int, Meta(ge=1, le=65_535)]
_Limit = Annotated[
    int, Meta(ge=0, le=limits.MAIL_BUDGET_MAX, description="Mails in this time; 0 is no limit")
]
_HOST: Final = re.compile(r"[a-z0-9-]{1,63}(?:\.[a-z0-9-]{1,63})*")
_MICROSOFT_ID: Final = re.compile(r"[A-Za-z0-9][A-Za-z0-9.-]{0,252}")
_SMTP_PORTS: Final = {MailSecurity.STARTTLS: 587, MailSecurity.TLS: 465, MailSecurity.NONE: 25}
_IMAP_PORTS: Final = {MailSecurity.TLS: 993, MailSecurity.STARTTLS: 143, MailSecurity.NONE: 143}
_PROVIDER_BUDGETS: Final = {
    r"smtp\.(gmail|googlemail)\.com": MailBudget(per_day=500),
    r"smtp\.office365\.com": MailBudget(per_minute=30, per_day=10_000),
    r"smtp\.(ionos\.[a-z.]+|1und1\.de)": MailBudget(per_hour=50),  # the limit of new mailboxes
    r"smtp\.(biz)?mail\.yahoo\.com": MailBudget(per_day=500),
    r"smtp\.mail\.me\.com": MailBudget(per_day=1_000),
    r"ssl0\.ovh\.net|smtp\.mail\.ovh\.net": MailBudget(per_hour=200),
}
"""The default sending limits of well-known providers, by a pattern for the SMTP host."""


class SendingLimits(msgspec.Struct, forbid_unknown_fields=True):
    """How many mails your provider allows. A missing limit is that of a well-known provider, or none."""

    per_minute: _Limit | UnsetType = UNSET
    per_hour: _Limit | UnsetType = UNSET
    per_day: _Limit | UnsetType = UNSET

    @classmethod
    def of(cls, budget: MailBudget) -> Self:
        return cls(*astuple(budget))


class ImapIn(msgspec.Struct, forbid_unknown_fields=True):
    """The IMAP server at which bounces are read, with the account's login. By default `security` is
    `starttls` on port 143 and otherwise `tls`, and `port` the usual one."""

    host: _Text
    port: _Port | UnsetType = UNSET
    security: MailSecurity | UnsetType = UNSET


class MailAccountIn(msgspec.Struct, forbid_unknown_fields=True):
    """Your account at a mail server (SMTP). `sender` is the address that your mails come from.

    By default `username` is the sender, `security` is `tls` on port 465 and otherwise `starttls`, and `port`
    the usual one. An empty `username` means no login. Without `password`, the stored one stays, unless it
    would go to another server or user. Without `sending_limits`, those stored for this host stay.
    """

    host: _Text
    sender: Annotated[str, Meta(max_length=limits.EMAIL_MAX_CHARS)]
    password: _Text = ""
    username: _Text | UnsetType = UNSET
    port: _Port | UnsetType = UNSET
    security: MailSecurity | UnsetType = UNSET
    microsoft: MicrosoftApp | None = None
    imap: ImapIn | None = None
    sending_limits: SendingLimits | None = None


class MailAccountOut(msgspec.Struct):
    """Your account at a mail server, without its password."""

    host: str
    port: int
    security: MailSecurity
    username: str
    sender: str
    microsoft: MicrosoftApp | None
    imap: ImapServer | None
    sending_limits: SendingLimits


def account_out(account: MailAccount) -> MailAccountOut:
    return MailAccountOut(
        account.host,
        account.port,
        account.security,
        account.username,
        account.sender,
        account.microsoft,
        account.imap,
        SendingLimits.of(account.budget),
    )


def parse_account(
    body: MailAccountIn, stored: MailAccount | None, private_domains: tuple[str, ...]
) -> MailAccount:
    """Validate a request body and build the account, with defaults from the `stored` one.

    Raises `Problem`.
    """
    host, port, security = _parse_server(body, _SMTP_PORTS)
    imap = ImapServer(*_parse_server(body.imap, _IMAP_PORTS)) if body.imap else None
    microsoft_app = body.microsoft and MicrosoftApp(
        body.microsoft.tenant.strip(), body.microsoft.client_id.strip()
    )
    sender = body.sender.strip()
    username = sender if body.username is UNSET else body.username.strip()
    # Providers display app passwords in groups of characters, so a copied one may contain no-break spaces.
    password = re.sub(r"[\u00a0\u2007\u2009\u202f]", " ", body.password) if username else ""
    # Reuse the stored password only for the same servers and login. Otherwise a caller could obtain it by
    # naming a server of their own.
    if not password and stored and imap in (None, stored.imap):
        stored_login = (stored.host, stored.port, stored.security, stored.username, stored.microsoft)
        password = stored.password if stored_login == (host, port, security, username, microsoft_app) else ""
    # An explicitly empty username means no login, but Microsoft accounts and IMAP inboxes need one.
    lacks_required_login = body.username is not UNSET and not username and bool(microsoft_app or imap)
    # Each check is (field, error code, a value that is truthy if the field is valid).
    checks = (
        ("/host", AccountFault.UNKNOWN_HOST.value, host),
        ("/imap/host", "mail_imap_server", not imap or imap.host),
        ("/username", "missing", not lacks_required_login),
        ("/username", "mail_invisible", username.isprintable()),
        ("/password", "mail_password_again" if stored else "missing", password or not username),
        ("/password", "mail_invisible", password.isprintable()),
        (
            "/microsoft/tenant",
            "mail_oauth_id",
            not microsoft_app or _MICROSOFT_ID.fullmatch(microsoft_app.tenant),
        ),
        (
            "/microsoft/client_id",
            "mail_oauth_id",
            not microsoft_app or _MICROSOFT_ID.fullmatch(microsoft_app.client_id),
        ),
    )
    faults = [FieldFault(pointer, code) for pointer, code, is_valid in checks if not is_valid]
    if faults := [*check_email("/sender", sender, private_domains), *faults]:
        raise invalid_body(*faults)
    budget = _parse_budget(body.sending_limits, host, stored)
    return MailAccount(
        host,
        port,
        security,
        username,
        password,
        mailable_email(sender) or sender,
        budget,
        microsoft_app,
        imap,
    )


def _parse_budget(requested: SendingLimits | None, host: str, stored: MailAccount | None) -> MailBudget:
    """Return the sending limits: the stored ones, or the provider's defaults with the requested overrides."""
    if requested is None and stored and stored.host == host:
        return stored.budget
    provider_budget = next(
        (budget for host_pattern, budget in _PROVIDER_BUDGETS.items() if re.fullmatch(host_pattern, host)),
        UNLIMITED,
    )
    # `to_builtins` leaves out `UNSET` fields, so an omitted limit keeps its default, whereas 0 lifts it.
    return replace(provider_budget, **msgspec.to_builtins(requested or {}))


def _parse_server(
    body: MailAccountIn | ImapIn, ports: dict[MailSecurity, int]
) -> tuple[str, int, MailSecurity]:
    """Return the host, port and encryption with defaults applied.

    `ports` lists the default encryption first and the alternative second.
    """
    default_security, alternative_security, _ = ports
    security = body.security
    if security is UNSET:
        security = alternative_security if body.port == ports[alternative_security] else default_security
    return _parse_host(body.host), ports[security] if body.port is UNSET else body.port, security


def _parse_host(text: str) -> str:
    """Return the text as a normalized IP address or ASCII host name, or "" if it is neither."""
    host = text.strip().lower().removesuffix(".")
    try:
        if ":" in host and "%" not in host:  # an IPv6 address without a zone id
            return str(ip_address(host.strip("[]")))
        host = host.encode("idna").decode()
    except ValueError:
        return ""
    return host if _HOST.fullmatch(host) else ""
