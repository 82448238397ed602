"""A local OpenID Connect provider that validates requests and signs real tokens."""

from __future__ import annotations

import base64
import hashlib
import time
from contextlib import asynccontextmanager
from urllib.parse import parse_qs, quote_plus, urlencode

from joserfc import jwt
from joserfc.jwk import KeySet, RSAKey
from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import JSONResponse, RedirectResponse, Response
from starlette.routing import Mount, Route

from tests.support.serving import served_app

CLIENT, SECRET = "veltrix", "s3cret"


class Provider:
    """A provider with one account. `claims` overrides token claims, and `extra_keys` are also published."""

    def __init__(self) -> None:
        self.url = ""
        self.subject = "ada"
        self.email = "ada@example.org"
        self.claims: dict[str, object] = {}
        self.key = RSAKey.generate_key(2048, {"kid": "one"})
        # Tokens are signed with `key`. Replace only `key` to make their signatures invalid.
        self.published = self.key
        self.extra_keys: list[dict[str, str]] = []
        self.secret = SECRET
        self.issuer = ""
        self._codes: dict[str, dict[str, str]] = {}
        routes = [
            Route("/.well-known/openid-configuration", self.describe),
            Route("/keys", self.keys),
            Route("/authorize", self.authorize),
            Route("/token", self.token, methods=["POST"]),
        ]
        self.app = Starlette(routes=[Mount("/common", routes=routes), *routes])

    async def describe(self, _: Request) -> Response:
        """Return the discovery document."""
        endpoints = {"authorization_endpoint": "authorize", "token_endpoint": "token", "jwks_uri": "keys"}
        return JSONResponse(
            {
                "issuer": self.issuer or self.url,
                **{name: f"{self.url}/{path}" for name, path in endpoints.items()},
            }
        )

    async def keys(self, _: Request) -> Response:
        """Return the public key set."""
        published = KeySet([self.published]).as_dict(private=False)
        return JSONResponse({"keys": [*self.extra_keys, *published["keys"]]})

    async def authorize(self, request: Request) -> Response:
        """Confirm the account at once, and send the browser back."""
        params = dict(request.query_params)
        assert (params["client_id"], params["code_challenge_method"]) == (CLIENT, "S256")
        code = f"code-{len(self._codes)}"
        self._codes[code] = params
        query = urlencode({"code": code, "state": params["state"]})
        return RedirectResponse(f"{params['redirect_uri']}?{query}")

    async def token(self, request: Request) -> Response:
        """Exchange a single-use authorization code for a signed ID token."""
        form = {name: values[0] for name, values in parse_qs((await request.body()).decode()).items()}
        login = base64.b64encode(f"{CLIENT}:{quote_plus(self.secret)}".encode()).decode()
        params = self._codes.pop(form["code"], None)
        if params is None or request.headers["authorization"] != f"Basic {login}":
            return JSONResponse({"error": "invalid_grant"}, 400)
        verifier = hashlib.sha256(form["code_verifier"].encode()).digest()
        assert params["code_challenge"] == base64.urlsafe_b64encode(verifier).decode().rstrip("=")
        assert params["redirect_uri"] == form["redirect_uri"]
        now = int(time.time())
        claims = {
            "iss": self.url,
            "aud": CLIENT,
            "sub": self.subject,
            "email": self.email,
            "nonce": params["nonce"],
            "iat": now,
            "exp": now + 300,
        }
        signed = jwt.encode({"alg": "RS256", "kid": self.key.kid}, claims | self.claims, self.key)
        return JSONResponse({"access_token": "a", "token_type": "Bearer", "id_token": signed})


@asynccontextmanager
async def running_identity_provider(**tls: str):
    """Serve a provider. `tls` holds Uvicorn's TLS options."""
    provider = Provider()
    async with served_app(provider.app, **tls) as url:
        provider.url = url
        yield provider
