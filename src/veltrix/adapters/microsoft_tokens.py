"""Gets access tokens for Microsoft 365 by the client credentials grant (RFC 6749, 4.4).

The grant has no refresh token, so processes share nothing, and access tokens stay in memory.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Iterable
from typing import Annotated, Final
from urllib.parse import quote, urlencode

import msgspec

from veltrix.adapters.outbound.addresses import AddressPolicy
from veltrix.adapters.outbound.client import HttpClient, NoResponse, NotSent
from veltrix.adapters.outbound.route import DIRECT, Route
from veltrix.ports.notification.accounts import AccountFault, MicrosoftApp, NoToken

_MAIL_TOKEN_MAX_BYTES: Final = 32 * 1024

_SCOPE: Final = "https://outlook.office365.com/.default"
_FORM: Final = {"Content-Type": "application/x-www-form-urlencoded"}
_REFUSED: Final = (400, 401)  # RFC 6749, 5.2


class _Token(msgspec.Struct):
    access_token: Annotated[str, msgspec.Meta(pattern=r"\A[!-~]+\Z")]
    expires_in: float = 0.0


class MicrosoftTokens:
    """Implements `AccessTokens`, renewing each token after half of its lifetime.

    As for webhooks, `url` must be public or within `networks`.
    """

    def __init__(
        self, url: str, networks: Iterable[str], app: MicrosoftApp, secret: str, route: Route = DIRECT
    ) -> None:
        self._route = route
        self._allowed = AddressPolicy(networks)
        self._url = f"{url.rstrip('/')}/{quote(app.tenant, safe='')}/oauth2/v2.0/token"
        self._form = {
            "grant_type": "client_credentials",
            "client_id": app.client_id,
            "client_secret": secret,
            "scope": _SCOPE,
        }
        self._lock = asyncio.Lock()
        self._token = ""
        self._renew_at_s = 0.0

    async def current(self) -> str:
        async with self._lock:
            if time.monotonic() >= self._renew_at_s:
                token = await self._request()
                self._token, self._renew_at_s = token.access_token, time.monotonic() + token.expires_in / 2
            return self._token

    def discard(self) -> None:
        self._renew_at_s = 0.0

    async def _request(self) -> _Token:
        client = HttpClient(self._allowed, self._route, body_max_bytes=_MAIL_TOKEN_MAX_BYTES)
        try:
            response = await client.request("POST", self._url, _FORM, urlencode(self._form).encode())
            if response.status in _REFUSED:
                raise NoToken(AccountFault.OAUTH_APP, "check the tenant, the client ID and the client secret")
            return msgspec.json.decode(response.body, type=_Token, strict=False)
        except (NotSent, NoResponse, ValueError, msgspec.DecodeError) as error:
            raise NoToken(AccountFault.OAUTH_UNREACHABLE, str(error)) from None
        finally:
            await client.close()
