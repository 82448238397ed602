"""Lets team members sign in to the admin console through an OpenID Connect provider.

`redirect_to_provider` stores an `Attempt` in a cookie and sends the browser to the provider, which sends it
back to `callback`. The same round trip serves three cases:

- A signed-in member connects a provider account for future sign-ins.
- Somebody with a single-use sign-in link, such as an invitation, connects an account and signs in.
- Somebody signs in with a provider account alone.
"""

from __future__ import annotations

import hashlib
import hmac
from typing import Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.formats.encoding.encryption import NONCE_BYTES, DecryptionError, decrypt_secret, encrypt_secret
from veltrix.foundation.commands.submitter import RandomBytes
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.cookies import cookies_of
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest, HttpResponse
from veltrix.foundation.web.url_repair import lenient_query
from veltrix.observability.logging import get_logger
from veltrix.pages.console.access.identities import Identities
from veltrix.pages.console.common.pages import (
    ANY_ROLE,
    ConsolePages,
    Fields,
    PageGroup,
    Visitor,
    console_form,
    open_page,
    see_other,
)
from veltrix.pages.console.common.sessions import sponsors_of
from veltrix.ports.errors import Rejected
from veltrix.ports.identity import Identity, IdentityProvider, Request

_log = get_logger("registration")
_COOKIE: Final = "veltrix_openid"
_CALLBACK_PATH: Final = "/console/sign-in/openid"
_TOKEN_BYTES: Final = 32


class Attempt(msgspec.Struct):
    """The state of a sign-in attempt, which the browser keeps in an encrypted cookie."""

    state: str
    nonce: str
    verifier: str
    """The PKCE code verifier."""
    until_ms: int
    member: str = ""
    """The id of the signed-in member who is linking a provider account, if any."""
    link: str = ""
    """The token of a single-use sign-in link, if any.

    The provider account is linked to the token's member, and the token is consumed.
    """


class OpenIdPages(PageGroup):
    """Handlers to sign in with an account at the provider."""

    def __init__(
        self,
        console: ConsolePages,
        signer: Signer,
        random_bytes: RandomBytes,
        identities: Identities,
        provider: IdentityProvider,
    ) -> None:
        super().__init__(console)
        self.provider = provider
        self._identities = identities
        self._random_bytes = random_bytes
        secret = signer.secret
        self._key = hashlib.blake2b(secret, digest_size=32, person=b"veltrix-openid").digest()

    @open_page("GET", "/sign-in/openid/begin", "openIdBegin", Audience.EVERYBODY)
    async def begin(self, request: HttpRequest) -> HttpResponse:
        """Start signing in with the identity provider."""
        return await self.redirect_to_provider(request)

    @open_page("GET", "/sign-in/openid", "openIdBack", Audience.EVERYBODY)
    async def callback(self, request: HttpRequest) -> HttpResponse:
        """Handle the provider's redirect by signing in or linking the account."""
        attempt = self._read_attempt(request)
        query = lenient_query(request.scope)
        if attempt is None or not hmac.compare_digest(
            attempt.state.encode(), query.get("state", "").encode()
        ):
            raise Problem("openid_refused")
        try:
            identity = await self.provider.identity(
                self._authorization_request(attempt), query.get("code", "")
            )
        except Rejected as error:
            _log.warning("openid_refused", error=str(error)[: limits.DETAIL_MAX_CHARS])
            raise Problem("openid_refused") from None
        response = await self._complete_attempt(request, attempt, identity)
        response.headers.append(self.console.cookie(_COOKIE, "", 0))  # deletes the cookie
        return response

    @console_form("/account/openid", "openIdForm", ANY_ROLE)
    async def change(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Start linking a provider account to the member, or unlink an account."""
        if fields.get("action") != "remove":
            return await self.redirect_to_provider(visitor.request, member=visitor.member.id)
        await self._identities.unlink(visitor.member, fields.get("account", ""))
        return visitor.redirect("/console/account", "openid_removed")

    async def redirect_to_provider(
        self, request: HttpRequest, *, member: str = "", link: str = ""
    ) -> HttpResponse:
        """Render a page that redirects to the provider, since browsers block a form's cross-site redirect."""
        state, nonce, verifier = (self._random_bytes.token(_TOKEN_BYTES).hex() for _ in range(3))
        until_ms = self.console.clock.now_ms() + limits.SIGN_IN_LINK_S * 1000
        attempt = Attempt(state, nonce, verifier, until_ms, member, link)
        authorization_url = await self.provider.address(self._authorization_request(attempt))
        encrypted = encrypt_secret(
            msgspec.json.encode(attempt), self._key, self._random_bytes.token(NONCE_BYTES), "", _COOKIE
        )
        response = self.console.render(
            request, "leave.html", address=authorization_url, name=self.provider.name
        )
        cookie = self.console.cookie(_COOKIE, encrypted.hex(), limits.SIGN_IN_LINK_S)
        response.headers += [cookie, (b"refresh", f"0; url={authorization_url}".encode("ascii", "ignore"))]
        return response

    async def _complete_attempt(
        self, request: HttpRequest, attempt: Attempt, identity: Identity
    ) -> HttpResponse:
        """Connect or sign in the provider account `identity`, depending on how the attempt began."""
        sign_ins = self.console.sign_ins
        if attempt.member:
            session = await sign_ins.authenticate(request)
            # The browser may have signed out or switched members while it was at the provider.
            if session is None or session.member.id != attempt.member:
                raise Problem("openid_refused")
            await self._identities.link(session.member, identity, session.sponsors)
            return see_other("/console/account?done=openid_linked")
        if attempt.link:
            sign_in_link = await sign_ins.find_valid_link(attempt.link)
            members = [] if sign_in_link is None else await sign_ins.members_for_link(sign_in_link)
            # The account is connected to one member, so the sign-in link must be unambiguous.
            if sign_in_link is None or len(members) != 1 or not await sign_ins.consume_link(attempt.link):
                raise Problem("openid_refused")
            await self._identities.link(members[0], identity, sponsors_of(sign_in_link))
            return await self.console.begin_session(request, members[0], sponsors_of(sign_in_link))
        linked = await self._identities.members(identity)
        if not linked:
            raise Problem("openid_unknown")
        if len(linked) == 1:
            return await self.console.begin_session(request, *linked[0])
        # A member of several organizers' teams chooses one, each by a sign-in link.
        links = [
            (member, await sign_ins.create_sponsored_link(member, sponsors)) for member, sponsors in linked
        ]
        return self.console.render(request, "choose_team.html", links=links)

    def _authorization_request(self, attempt: Attempt) -> Request:
        redirect_uri = f"{self.console.settings.current.base_url}{_CALLBACK_PATH}"
        return Request(redirect_uri, attempt.state, attempt.nonce, attempt.verifier)

    def _read_attempt(self, request: HttpRequest) -> Attempt | None:
        """The browser's attempt, if it has not expired."""
        try:
            encrypted = bytes.fromhex(cookies_of(request.headers).get(_COOKIE, ""))
            attempt = msgspec.json.decode(decrypt_secret(encrypted, self._key, "", _COOKIE), type=Attempt)
        except (ValueError, DecryptionError):
            return None
        return attempt if attempt.until_ms > self.console.clock.now_ms() else None
