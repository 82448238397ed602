"""An identity provider that speaks OpenID Connect: authorization code flow with PKCE."""

from __future__ import annotations

import base64
import ssl
from typing import Any, Final
from urllib.parse import quote_plus

import httpx2
from authlib.integrations.httpx_client import AsyncOAuth2Client, OAuthError

from veltrix.adapters.outbound.route import DIRECT, Route, default_tls
from veltrix.ports.errors import Rejected, Unavailable
from veltrix.ports.identity import Identity, Request
from veltrix.ports.system import Clock

_CACHE_S: Final = 3_600.0
_LEEWAY_S: Final = 60
_SCOPE: Final = "openid email profile"
_ALGORITHM_FAMILIES: Final = ("RS", "PS", "ES")
_ALGORITHMS: Final = [f"{kind}{bits}" for kind in _ALGORITHM_FAMILIES for bits in (256, 384, 512)]
"""The accepted algorithms: only asymmetric ones, whose signing key only the provider has."""
_TENANT_PLACEHOLDER: Final = "{tenantid}"
"""The placeholder in the issuer that Microsoft Entra's multi-tenant endpoints report."""


class OpenIdProvider:
    """The provider at `issuer`. Its discovery document and keys are fetched lazily and cached for an hour."""

    def __init__(
        self,
        issuer: str,
        client_id: str,
        secret: str,
        name: str,
        clock: Clock,
        tls: ssl.SSLContext | None = None,
        route: Route = DIRECT,
    ) -> None:
        """Create the provider. Pass `tls` to trust other certificate authorities than the default ones."""
        self.name = name
        self._tls = tls or default_tls()
        self._route = route
        self._issuer = issuer.rstrip("/")
        self._client_id = client_id
        self._secret = secret
        self._clock = clock
        self._metadata: dict[str, Any] = {}
        self._keys: Any = {}
        self._fetched_s = float("-inf")

    async def address(self, request: Request) -> str:
        """Return the authorization URL, at which the browser signs in."""
        metadata = await self._discover()
        async with self._client(request) as client:
            url, _ = client.create_authorization_url(
                metadata["authorization_endpoint"],
                state=request.state,
                nonce=request.nonce,
                code_verifier=request.verifier,
            )
        return str(url)

    async def identity(self, request: Request, code: str) -> Identity:
        """Exchange the code for the user's identity. The ID token must match this client and request."""
        metadata = await self._discover()
        try:
            async with self._client(request) as client:
                token = await client.fetch_token(
                    metadata["token_endpoint"], code=code, code_verifier=request.verifier
                )
        except httpx2.HTTPError as error:
            raise Unavailable(f"{self._issuer} does not answer: {type(error).__name__}") from error
        except (OAuthError, ValueError) as error:
            raise Rejected(f"{self._issuer} refused the code: {error}") from error
        claims = await self._claims(token, request.nonce)
        name = claims.get("email") or claims.get("name") or claims["sub"]
        issuer = metadata["issuer"]
        return Identity(
            claims["iss"] if _TENANT_PLACEHOLDER in issuer else issuer, str(claims["sub"]), str(name)
        )

    async def close(self) -> None:
        """Do nothing, since no connection is kept open."""

    async def _claims(self, token: dict[str, Any], nonce: str) -> dict[str, Any]:
        """Validate the ID token and return its claims. On failure, refetch the keys and retry once."""
        from authlib.oidc.core import CodeIDToken
        from joserfc import jwt
        from joserfc.errors import JoseError
        from joserfc.jwk import KeySet

        issuer = self._metadata["issuer"]
        for is_retry in (False, True):
            if is_retry or not self._keys:
                self._keys = await self._get(self._metadata["jwks_uri"])
            try:
                decoded = jwt.decode(
                    str(token.get("id_token", "")), KeySet(_usable_keys(self._keys)), algorithms=_ALGORITHMS
                )
                required = {"iss": _expected_issuer(issuer, decoded.claims), "aud": self._client_id}
                options = {name: {"essential": True, "value": value} for name, value in required.items()}
                params = {"nonce": nonce, "client_id": self._client_id, "access_token": token["access_token"]}
                claims = CodeIDToken(decoded.claims, decoded.header, options, params)
                claims.validate(self._clock.now_ms() // 1000, _LEEWAY_S)
            except (JoseError, ValueError, KeyError, TypeError) as error:
                if is_retry:
                    raise Rejected(f"the ID token of {self._issuer} is not valid: {error}") from error
            else:
                return dict(claims)
        raise AssertionError("the second attempt returns or raises")

    async def _discover(self) -> dict[str, Any]:
        """Return the provider's OpenID Connect Discovery document, from the cache if it is fresh."""
        now_s = self._clock.monotonic_s()
        if now_s >= self._fetched_s + _CACHE_S:
            metadata = await self._get(f"{self._issuer}/.well-known/openid-configuration")
            missing = {"issuer", "authorization_endpoint", "token_endpoint", "jwks_uri"} - metadata.keys()
            if missing:
                raise Rejected(
                    f"{self._issuer} is no provider: its description lacks {', '.join(sorted(missing))}"
                )
            if not self._matches_issuer(str(metadata["issuer"]).rstrip("/")):
                raise Rejected(
                    f"the provider at {self._issuer} calls itself {metadata['issuer']}; if that is "
                    "the one you mean, set openid.issuer to it"
                )
            self._metadata, self._keys, self._fetched_s = metadata, {}, now_s
        return self._metadata

    def _matches_issuer(self, issuer: str) -> bool:
        """Return whether the issuer that the provider reports is the configured one."""
        before, placeholder, after = issuer.partition(_TENANT_PLACEHOLDER)
        tenant_aliases = ("common", "organizations", "consumers") if placeholder else ("",)
        return self._issuer in [f"{before}{alias}{after}" for alias in tenant_aliases]

    async def _get(self, url: str) -> dict[str, Any]:
        try:
            async with self._route.client(self._tls) as client:
                response = await client.get(url)
            response.raise_for_status()
            document = response.json()
        except (httpx2.HTTPError, ValueError) as error:
            raise Unavailable(f"{self._issuer} does not answer: {type(error).__name__}") from error
        if not isinstance(document, dict):
            raise Rejected(f"{url} has no JSON object")
        return document

    def _client(self, request: Request) -> Any:
        methods = self._metadata.get("token_endpoint_auth_methods_supported", ["client_secret_basic"])
        auth_method = _basic_auth if "client_secret_basic" in methods else "client_secret_post"
        return AsyncOAuth2Client(
            self._client_id,
            self._secret,
            token_endpoint_auth_method=auth_method,
            scope=_SCOPE,
            redirect_uri=request.back_url,
            code_challenge_method="S256",
            **self._route.client_options(self._tls),
        )


def _basic_auth(client: Any, method: str, uri: str, headers: dict[str, str], body: Any) -> Any:
    """Add HTTP Basic credentials, form-encoded first as RFC 6749, 2.3.1 requires. Authlib omits that step."""
    del method
    login = f"{quote_plus(client.client_id)}:{quote_plus(client.client_secret)}".encode()
    headers["Authorization"] = f"Basic {base64.b64encode(login).decode()}"
    return uri, headers, body


def _usable_keys(jwks: dict[str, Any]) -> list[Any]:
    """Import the provider's keys, ignoring unsupported ones (RFC 7517, 5)."""
    from joserfc.errors import JoseError
    from joserfc.jwk import import_key

    keys = []
    for key in jwks["keys"]:
        try:
            keys.append(import_key(key))
        except (JoseError, ValueError, KeyError, TypeError):
            continue
    return keys


def _expected_issuer(issuer: str, claims: dict[str, Any]) -> str:
    """Return the issuer that a token with these claims must have."""
    return issuer.replace(_TENANT_PLACEHOLDER, str(claims.get("tid", "")))
