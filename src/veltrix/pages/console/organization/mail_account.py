"""The dialog that shows the status of mail delivery, and in which owners set up and test their SMTP
account.
"""

from __future__ import annotations

from typing import Final

import msgspec

from veltrix.features.messaging.mail_account_schemas import MailAccountOut
from veltrix.features.messaging.mail_accounts import MailStatusOut
from veltrix.features.messaging.mail_forecast import MailForecast
from veltrix.formats.formatting.number_parsing import parse_count
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.confirmation import ask_confirmation, has_confirmed
from veltrix.pages.console.common.mail_forecast import describe_limits
from veltrix.pages.console.common.pages import (
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
)
from veltrix.ports.access import Scope
from veltrix.ports.notification.accounts import MailState

_ACCOUNT: Final = "/v1/mail-account"
_NUMERIC_FIELDS: Final = ("port", "per_minute", "per_hour", "per_day")


async def mail_account_of(visitor: Visitor) -> MailAccountOut | None:
    return await visitor.api.find(MailAccountOut, _ACCOUNT, "no_mail_account")


class MailAccountPages(PageGroup):
    """Handlers of the mail account dialog. Results appear within it, so any page can open it."""

    @console_page("GET", "/mail-account", "mailAccount", Scope.READ)
    async def dialog(self, visitor: Visitor) -> HttpResponse:
        account = await mail_account_of(visitor)
        is_missing = account is None and visitor.request.page.mail_state is MailState.NOT_SET_UP
        if visitor.api.may(Scope.ADMIN) and (is_missing or "edit" in visitor.query):
            return _form(visitor, account, {})
        return await _status(visitor)

    @console_form("/mail-account", "saveMailAccount", Scope.ADMIN)
    async def act(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Save and test, only test, or remove the account."""
        account = await mail_account_of(visitor)
        action = fields.get("action", "")
        if action == "remove":
            if not has_confirmed(fields):
                return ask_confirmation(visitor, None, fields, "remove_mail_account", people=0)
            if account is not None:
                await visitor.api.delete(_ACCOUNT)
            return await _status(visitor)
        try:
            if action != "test":
                account = await visitor.api.call(MailAccountOut, "PUT", _ACCOUNT, _body(fields, account))
            recipient = self.console.sign_ins.profile(visitor.member).email
            if not recipient and account:
                recipient = account.sender
            await visitor.api.post(f"{_ACCOUNT}/tests", {"to": recipient})
        except Problem as problem:
            return _form(visitor, account, {} if action == "test" else fields, problem)
        return await _status(visitor, visitor.text["mail"]["tested"].format(email=recipient), is_tested=True)

    @console_form("/mail-account/catch-up", "catchUpMail", Scope.WRITE)
    async def catch_up(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """After confirmation, mail current tickets to everybody whose mails were only written to files."""
        if not has_confirmed(fields):
            waiting = (await visitor.api.read(MailStatusOut, "/v1/mail-status")).waiting
            return ask_confirmation(
                visitor, None, fields, "catch_up", waiting, back_url="/console/mail-account"
            )
        status = await visitor.api.call(MailStatusOut, "POST", "/v1/mail-status/catch-ups")
        return await _status(
            visitor, visitor.text["mail"]["caught_up"] if status.state is MailState.WORKING else ""
        )


async def _status(visitor: Visitor, confirmation: str = "", *, is_tested: bool = False) -> HttpResponse:
    status = await visitor.api.read(MailStatusOut, "/v1/mail-status")
    if is_tested:  # the stored status is older than the test, which resumes all waiting mails
        status = msgspec.structs.replace(status, state=MailState.WORKING, deferred=0)
    forecast = await visitor.api.read(MailForecast, "/v1/mail-forecast")
    return visitor.page(
        "mail_status.html",
        limits=describe_limits(visitor, forecast.sending_limits),
        is_delayed=forecast.finishes_at is not None,
        status=status,
        account=await mail_account_of(visitor),
        confirmation=confirmation,
        changed=visitor.request.method == "POST",
        is_owner=visitor.api.may(Scope.ADMIN),
    )


def _form(
    visitor: Visitor, account: MailAccountOut | None, submitted: Fields, problem: Problem | None = None
) -> HttpResponse:
    # Flatten the account into form fields, with names such as `imap.host` for nested values.
    fields: Fields = {}
    for name, value in msgspec.to_builtins(account or {}).items():
        if isinstance(value, dict):
            fields |= {f"{name}.{part}": str(text) for part, text in value.items()}
        elif value is not None:
            fields[name] = str(value)
    # The username defaults to the sender's address, and is then shown as empty.
    if fields and fields["username"] == fields["sender"]:
        fields["username"] = ""
    faults = {}
    for pointer, text in visitor.faults(problem).items():
        # The test mail's recipient has no input, so its errors are shown at the sender.
        field_name = "sender" if pointer == "/to" else pointer.strip("/").replace("/", ".")
        faults[field_name] = text
    return visitor.page(
        "mail_account.html",
        problem,
        account=account,
        changed=account is not None and problem is not None,
        fields=fields | submitted,
        faults=faults,
        # The top-level fields that have an error, or a value other than empty or zero.
        used={
            name.partition(".")[0] for name, text in (fields | submitted | faults).items() if text.strip("0")
        },
    )


def _body(fields: Fields, account: MailAccountOut | None) -> dict[str, object]:
    """Build the account's request body. Empty fields get API defaults; no credentials means no login."""
    body: dict[str, object] = {name: fields.get(name, "").strip() for name in ("host", "sender")}
    body["password"] = fields.get("password", "")
    body |= _filled(fields, "", "username", "port", "security")
    typed_limits = _filled(fields, "sending_limits.", "per_minute", "per_hour", "per_day")
    if account is None or typed_limits != msgspec.to_builtins(account.sending_limits):
        # Send only edited limits, so that a new provider does not inherit the previous provider's limits.
        body["sending_limits"] = typed_limits
    if app := _filled(fields, "microsoft.", "tenant", "client_id"):
        body["microsoft"] = {"tenant": "", "client_id": ""} | app
    if "host" in (imap := _filled(fields, "imap.", "host", "port", "security")):
        body["imap"] = imap
    uses_login = body["password"] or (account and account.username)
    if not uses_login:
        body.setdefault("username", "")  # an omitted username would default to the sender's address
    return body


def _filled(fields: Fields, prefix: str, *names: str) -> dict[str, object]:
    """Return the non-empty form fields among `names`, without their `prefix` and with numbers parsed."""
    return {
        name: parse_count(text) if name in _NUMERIC_FIELDS else text
        for name in names
        if (text := fields.get(prefix + name, "").strip())
    }
