"""The pages on which an organizer's team members sign in to the admin console, and sign out.

There are no passwords. A member enters an e-mail address, gets a single-use link, opens it and presses a
button. A passkey or an OpenID Connect provider can be used instead.

A new installation has no members yet, so it uses a setup link, whose `member` is empty. That link's page asks
for the names of the organizer and its first owner.
"""

from __future__ import annotations

from typing import Final
from urllib.parse import parse_qsl

import msgspec

from veltrix.domain import limits
from veltrix.domain.organizer_names import ORGANIZER_PATTERN, RESERVED_ORGANIZERS
from veltrix.features.messaging.mail_state import ANY_ORGANIZER
from veltrix.foundation.schemas.registration_requests import check_email, check_line
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.foundation.web.requests import HttpRequest, HttpResponse, require_media_type
from veltrix.pages.console.access.openid import OpenIdPages
from veltrix.pages.console.access.passkeys import Passkeys
from veltrix.pages.console.access.sign_in_mails import SignInMails
from veltrix.pages.console.common.forms import slugify
from veltrix.pages.console.common.pages import (
    ANY_ROLE,
    HTML,
    ConsolePages,
    Fields,
    PageGroup,
    Visitor,
    console_form,
    faults_of,
    open_page,
)
from veltrix.pages.console.common.sessions import SESSION_COOKIE, Profile, sponsors_of
from veltrix.pages.site.common.pages import FORM_MEDIA_TYPES, SECURITY_HEADERS
from veltrix.ports.access import Access
from veltrix.ports.members import Member, Role, SignIn
from veltrix.ports.queries import Queries

_ORGANIZERS_OFFERED_MAX: Final = 50
"""How many existing organizers the setup page offers to the first owner."""

_OWN_SITE: Final = frozenset({b"same-origin", b"none"})
"""The values of `Sec-Fetch-Site` for requests that no other site has triggered."""


class SignInPages(PageGroup):
    """Handlers to sign in and out."""

    def __init__(
        self,
        console: ConsolePages,
        queries: Queries,
        access: Access,
        mails: SignInMails,
        passkeys: Passkeys,
        openid: OpenIdPages | None,
    ) -> None:
        super().__init__(console)
        self._queries = queries
        self._access = access
        self._openid = openid
        self._passkeys = passkeys
        self._mails = mails

    @open_page("GET", "/sign-in", "signInPage", Audience.EVERYBODY)
    async def sign_in_page(self, request: HttpRequest) -> HttpResponse:
        return await self._page(request)

    @open_page("POST", "/sign-in", "signInMail", Audience.EVERYBODY)
    async def mail_link(self, request: HttpRequest) -> HttpResponse:
        """Mail a sign-in link. The response does not reveal whether the address belongs to a member."""
        fields = await self._read_form(request)
        email = fields.get("email", "").strip()
        faults = list(check_email("email", email, self.console.settings.current.private_domains))
        try:
            if faults:
                raise invalid_body(*faults)
            await self._mails.request_link(request, email, self.console.language(request))
        except Problem as problem:
            return await self._page(request, problem=problem, fields=fields)
        return HttpResponse(
            303, b"", [(b"location", b"/console/sign-in?done=link_mailed"), *SECURITY_HEADERS], HTML
        )

    @open_page("GET", "/sign-in/passkey", "signInOptions", Audience.EVERYBODY)
    async def passkey_options(self, _: HttpRequest) -> HttpResponse:
        """Return the WebAuthn options for signing in."""
        return HttpResponse(200, self._passkeys.authentication_options().encode())

    @open_page("POST", "/sign-in/passkey", "signInPasskey", Audience.EVERYBODY)
    async def passkey(self, request: HttpRequest) -> HttpResponse:
        """Sign in with a passkey."""
        fields = await self._read_form(request)
        try:
            member, sponsors = await self._passkeys.authenticate(fields.get("credential", ""))
        except Problem as problem:
            return await self._page(request, problem=problem)
        return await self.console.begin_session(request, member, sponsors)

    @open_page("GET", "/sign-in/{token}", "signInLink", Audience.SIGN_IN_LINK)
    async def link_page(self, request: HttpRequest) -> HttpResponse:
        """The page of a sign-in link. It only shows a button, because mail scanners open links."""
        link = await self.console.sign_ins.find_valid_link(request.params["token"])
        response = await self._page(request, link=link, expired=link is None)
        response.status = 410 if link is None else 200
        return response

    @open_page("POST", "/sign-in/{token}", "signInForm", Audience.SIGN_IN_LINK)
    async def sign_in(self, request: HttpRequest) -> HttpResponse:
        """Consume a sign-in link and start a session. A setup link first creates the owner."""
        sign_ins = self.console.sign_ins
        token = request.params["token"]
        fields = await self._read_form(request)
        link = await sign_ins.find_valid_link(token)
        if link is None:
            return await self.link_page(request)
        if self._openid is not None and fields.get("with") == "openid":
            return await self._openid.redirect_to_provider(request, link=token)
        try:
            member = await self._find_or_create_member(link, fields)
        except Problem as problem:
            return await self._page(request, link=link, problem=problem, fields=fields)
        if member is None or not await sign_ins.consume_link(token):
            return await self.link_page(request)
        if not link.member:  # a setup link
            await self._save_organizer_name(member.organizer, fields.get("organizer", "").strip())
        return await self.console.begin_session(request, member, sponsors_of(link))

    @console_form("/sign-out", "signOut", ANY_ROLE)
    async def sign_out(self, visitor: Visitor, _fields: Fields) -> HttpResponse:
        await self.console.sign_ins.end_session(visitor.visit)
        response = visitor.redirect("/console/sign-in")
        response.headers.append(self.console.cookie(SESSION_COOKIE, "", 0))
        return response

    async def _find_or_create_member(self, link: SignIn, fields: Fields) -> Member | None:
        """Return the member to sign in, or None if the link and the form do not identify exactly one.

        For a setup link, create the first owner from the form. Raises `Problem` if the form is invalid.
        """
        sign_ins = self.console.sign_ins
        if link.member:
            # One person can be a member of several organizers' teams. The form then says which to enter.
            members = await sign_ins.members_for_link(link)
            chosen = [candidate for candidate in members if candidate.id == fields.get("member")] or members
            return chosen[0] if len(chosen) == 1 else None
        # The owner either types a new organizer's name, or selects one of `_organizers()`.
        organizer = slugify(fields.get("organizer", "")) or fields.get("existing", "")
        faults = list(check_line("name", fields.get("name", "")))
        if fields.get("email", "").strip():
            faults += check_email("email", fields["email"], self.console.settings.current.private_domains)
        if not ORGANIZER_PATTERN.fullmatch(organizer):
            faults.append(FieldFault("organizer", "blank"))
        elif organizer in RESERVED_ORGANIZERS:
            faults.append(FieldFault("organizer", "short_address_taken"))
        if faults:
            raise invalid_body(*faults)
        profile = Profile(fields["name"].strip(), fields.get("email", "").strip())
        member = sign_ins.new_member(organizer, Role.OWNER, profile)
        await sign_ins.members.save(member)
        return member

    async def _save_organizer_name(self, organizer: str, entered_name: str) -> None:
        """Store the name as typed ("Jazz Club") for pages and mails; `organizer` is its slug
        ("jazz-club").
        """
        brandings = self.console.brandings
        branding = await brandings.stored(organizer)
        if entered_name and not branding.name:
            name = entered_name[: limits.TEXT_MAX_CHARS]
            await brandings.save(organizer, "", msgspec.structs.replace(branding, name=name))

    async def _organizers(self) -> list[str]:
        """Return the organizers that already have events or API keys, for the first owner to choose from."""
        with_keys = {key.organizer for key in await self._access.keys()}
        with_events = await self._queries.organizers(_ORGANIZERS_OFFERED_MAX)
        names = [*with_events, *sorted(with_keys - {*with_events})]
        return [name for name in names if name not in RESERVED_ORGANIZERS][:_ORGANIZERS_OFFERED_MAX]

    async def _read_form(self, request: HttpRequest) -> Fields:
        """Parse the submitted form, rejecting cross-site requests to prevent login CSRF."""
        if request.headers.get(b"sec-fetch-site", b"none") not in _OWN_SITE:
            raise Problem("form_expired")
        require_media_type(request.headers.get(b"content-type"), FORM_MEDIA_TYPES)
        raw = await request.body(self.console.settings.current.body_max_bytes)
        return dict(parse_qsl(raw.decode("latin-1"), keep_blank_values=True, max_num_fields=20))

    async def _page(
        self,
        request: HttpRequest,
        *,
        link: SignIn | None = None,
        expired: bool = False,
        problem: Problem | None = None,
        fields: Fields | None = None,
    ) -> HttpResponse:
        """Render the sign-in page.

        A `problem` is shown at the fields it names, or else for the whole form.
        """
        console = self.console
        language = console.language(request)
        field_errors = {} if problem is None else faults_of(problem, language)
        # Whether sign-in links can be mailed. The visitor's organizer is not known yet.
        request.page = request.page._replace(mail_state=await console.mail_states.of(ANY_ORGANIZER))
        response = console.render(
            request,
            "sign_in.html",
            link=link,
            members=[] if link is None else await console.sign_ins.members_for_link(link),
            organizers=[] if link is None or link.member else await self._organizers(),
            expired=expired,
            by_passkey=self._passkeys.is_supported,
            provider="" if self._openid is None else self._openid.provider.name,
            problem=None if problem is None or field_errors else problem.body(language, request.trace_id),
            fields=fields or {},
            faults=field_errors,
        )
        if problem is not None:
            response.status = problem.status
            response.headers += problem.headers
        return response
