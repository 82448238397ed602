"""Client for the Google Wallet REST API, which stores pass classes and objects."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

import msgspec

from veltrix.adapters.outbound.route import DIRECT, Route
from veltrix.ports.errors import Rejected, Unavailable
from veltrix.ports.system import Clock

if TYPE_CHECKING:
    import httpx2  # takes long to import, and few processes need it

_SCOPE: Final = "https://www.googleapis.com/auth/wallet_object.issuer"
_GRANT: Final = "urn:ietf:params:oauth:grant-type:jwt-bearer"
_TOKEN_LIFETIME_S: Final = 3_600
_RENEW_EARLY_S: Final = 300
_UNAUTHORIZED: Final = 401
_NOT_FOUND: Final = 404
_EXISTS: Final = 409
_BUSY: Final = 429


class _Account(msgspec.Struct):
    client_email: str
    private_key: str
    token_uri: str


class _Token(msgspec.Struct):
    access_token: str
    expires_in: int = _TOKEN_LIFETIME_S


class GoogleObjects:
    """Stores classes and objects as an operator's service account. `account` is its key file."""

    def __init__(self, url: str, account: Path, clock: Clock, route: Route = DIRECT) -> None:
        self._route = route
        self._url = url.rstrip("/") + "/walletobjects/v1"
        self._account = msgspec.json.decode(account.read_bytes(), type=_Account)
        self._clock = clock
        self._client: httpx2.AsyncClient | None = None
        self._token = ""
        self._renew_at_s = 0.0

    async def put(self, kind: str, content: Mapping[str, Any]) -> None:
        """Replace an object, or create it if it does not exist."""
        path = f"{self._url}/{kind}"
        response = await self._authorized_request("PUT", f"{path}/{content['id']}", content)
        if response.status_code == _NOT_FOUND:
            response = await self._authorized_request("POST", path, content)
        if response.status_code == _EXISTS:  # another process was faster
            response = await self._authorized_request("PUT", f"{path}/{content['id']}", content)
        if response.status_code == _BUSY or response.is_server_error:
            raise Unavailable(f"Google Wallet is busy ({response.status_code})")
        if response.is_error:
            raise Rejected(f"Google Wallet refused ({response.status_code})")

    async def close(self) -> None:
        """Close the connections."""
        if self._client is not None:
            await self._client.aclose()
            self._client = None

    async def _authorized_request(self, method: str, url: str, content: Mapping[str, Any]) -> httpx2.Response:
        """Send a request, and retry once with a new access token after a 401."""
        response = await self._send(method, url, headers=await self._headers(), json=content)
        if response.status_code != _UNAUTHORIZED:
            return response
        self._token = ""
        return await self._send(method, url, headers=await self._headers(), json=content)

    async def _headers(self) -> dict[str, str]:
        return {"authorization": f"Bearer {await self._access_token()}"}

    async def _access_token(self) -> str:
        if self._token and self._clock.monotonic_s() < self._renew_at_s:
            return self._token
        form = {"grant_type": _GRANT, "assertion": self._assertion()}
        response = await self._send("POST", self._account.token_uri, data=form)
        if response.is_server_error:
            raise Unavailable(f"Google's sign-in is busy ({response.status_code})")
        try:
            token = msgspec.json.decode(response.content, type=_Token)
        except msgspec.DecodeError:
            raise Rejected(f"Google does not let the service account in ({response.status_code})") from None
        self._token = token.access_token
        self._renew_at_s = self._clock.monotonic_s() + token.expires_in - _RENEW_EARLY_S
        return self._token

    def _assertion(self) -> str:
        """Return the signed JWT that the service account exchanges for an access token."""
        from joserfc import jwt  # takes long to import
        from joserfc.jwk import RSAKey

        now_s = self._clock.now_ms() // 1000
        account = self._account
        claims: dict[str, Any] = {"iss": account.client_email, "scope": _SCOPE, "aud": account.token_uri}
        claims |= {"iat": now_s, "exp": now_s + _TOKEN_LIFETIME_S}
        return jwt.encode({"alg": "RS256"}, claims, RSAKey.import_key(account.private_key))

    async def _send(self, method: str, url: str, **options: Any) -> httpx2.Response:
        import httpx2

        if self._client is None:
            self._client = self._route.client()
        try:
            return await self._client.request(method, url, **options)
        except httpx2.HTTPError as error:
            raise Unavailable(f"Google does not answer: {type(error).__name__}") from error
