"""The member's account page, which manages their sessions and passkeys."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from veltrix.domain import limits
from veltrix.formats.formatting.sanitizing import sanitize_line
from veltrix.foundation.records.store import Record
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.access.identities import Identities
from veltrix.pages.console.access.passkeys import Passkey, Passkeys
from veltrix.pages.console.common.pages import (
    ANY_ROLE,
    ConsolePages,
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
    on_problem,
)
from veltrix.ports.members import Session

_BROWSERS: Final = (  # order matters: many user agents also name other browsers
    ("Edg", "Edge"), ("OPR/", "Opera"), ("SamsungBrowser/", "Samsung Internet"), ("Firefox/", "Firefox"),
    ("FxiOS/", "Firefox"), ("CriOS/", "Chrome"), ("Chrome/", "Chrome"), ("Safari/", "Safari"),
)  # fmt: skip
_SYSTEMS: Final = (
    ("iPhone", "iPhone"), ("iPad", "iPad"), ("Android", "Android"), ("Windows", "Windows"),
    ("Mac OS X", "macOS"), ("CrOS", "ChromeOS"), ("Linux", "Linux"),
)  # fmt: skip


@dataclass(frozen=True, slots=True)
class SessionRow:
    """A session as its member sees it. `browser` and `system` are empty if they are unknown."""

    token: str
    seen_ms: int
    browser: str
    system: str


class AccountPages(PageGroup):
    """Handlers of the member's own page."""

    def __init__(
        self, console: ConsolePages, passkeys: Passkeys, identities: Identities, provider: str
    ) -> None:
        """Create the handlers. `provider` is the identity provider's name, or empty."""
        super().__init__(console)
        self._identities = identities
        self._provider = provider
        self._passkeys = passkeys

    @console_page("GET", "/account", "account", ANY_ROLE)
    async def account(self, visitor: Visitor) -> HttpResponse:
        """The member's sessions and passkeys."""
        return await self._page(visitor)

    @console_form("/account/sessions", "endSessions", ANY_ROLE)
    async def end(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """End one or all of the member's other sessions."""
        if "session" not in fields:
            raise Problem("invalid_body")
        # `visitor.visit` is the current session, which stays. An empty field selects all other sessions.
        await self.console.sign_ins.end_other_sessions(visitor.visit, fields["session"])
        return visitor.redirect("/console/account", "sessions_ended")

    @console_page("GET", "/account/passkey", "passkeyOptions", ANY_ROLE)
    async def passkey_options(self, visitor: Visitor) -> HttpResponse:
        """Return the WebAuthn options for creating a passkey."""
        return HttpResponse(200, (await self._passkeys.registration_options(visitor.member)).encode())

    @console_page("GET", "/account/passkey/name", "passkeyName", ANY_ROLE)
    async def passkey_name(self, visitor: Visitor) -> HttpResponse:
        """The dialog that adds a passkey, or renames the one in the query."""
        passkey_id = visitor.query.get("passkey")
        passkeys = {passkey.id: passkey for passkey in await self._passkeys.for_member(visitor.member)}
        if passkey_id and passkey_id not in passkeys:
            raise Problem("not_found")
        return _passkey_dialog(visitor, passkeys.get(passkey_id or ""))

    @console_form("/account/passkey", "passkeyForm", ANY_ROLE)
    async def passkey(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Add, rename or remove a passkey."""
        member = visitor.member
        name = sanitize_line(fields.get("name", ""))[: limits.NAME_MAX_CHARS]
        with on_problem(self._page, visitor):
            if fields.get("action") == "remove":
                await self._passkeys.remove(member, fields.get("passkey", ""))
                return visitor.redirect("/console/account", "passkey_removed")
            if fields.get("action") == "rename":
                await self._passkeys.rename(member, fields.get("passkey", ""), name)
                return visitor.redirect("/console/account", "saved")
        with on_problem(_passkey_dialog, visitor, None):
            await self._passkeys.add(member, name, fields.get("credential", ""), visitor.visit.sponsors)
        return visitor.redirect("/console/account", "passkey_added")

    async def _page(self, visitor: Visitor, problem: Problem | None = None) -> HttpResponse:
        sessions = await self.console.sign_ins.sessions(visitor.member.id)
        return visitor.page(
            "account.html",
            problem,
            sessions=[_session_row(session) for session in sessions],
            # The notification mails that the member has chosen to receive.
            wanted=self.console.sign_ins.notifications(visitor.member),
            current=visitor.visit.session,
            passkeys=await self._passkeys.for_member(visitor.member),
            offers_passkeys=self._passkeys.is_supported,
            provider=self._provider,
            # The member's linked accounts at the single sign-on provider.
            accounts=await self._identities.for_member(visitor.member) if self._provider else [],
        )


def _passkey_dialog(
    visitor: Visitor, passkey: Record[Passkey] | None, problem: Problem | None = None
) -> HttpResponse:
    return visitor.page("passkey.html", problem, passkey=passkey, name_max_chars=limits.NAME_MAX_CHARS)


def _session_row(session: Session) -> SessionRow:
    browser = _first_name_in(session.agent, _BROWSERS)
    system = _first_name_in(session.agent, _SYSTEMS)
    return SessionRow(session.token, session.seen_ms, browser, system)


def _first_name_in(user_agent: str, markers: tuple[tuple[str, str], ...]) -> str:
    """Return the name of the first (marker, name) pair whose marker is in the user agent, or ""."""
    return next((name for marker, name in markers if marker in user_agent), "")
