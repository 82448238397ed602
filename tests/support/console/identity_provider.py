"""A small OpenID Connect provider on this machine. It signs real tokens, and checks what it is asked."""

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
    """The provider, and whose account signs in there. `claims` replaces what its tokens say, and `strange`
    are keys that it also has."""

    def __init__(self) -> None:
        self.url = ""
        self.subject = "ada"
        self.email = "ada@example.org"
        self.claims: dict[str, object] = {}
        self.key = RSAKey.generate_key(2048, {"kid": "one"})
        self.published = self.key
        self.strange: list[dict[str, str]] = []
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
        """Its addresses."""
        ends = {"authorization_endpoint": "authorize", "token_endpoint": "token", "jwks_uri": "keys"}
        return JSONResponse(
            {"issuer": self.issuer or self.url, **{name: f"{self.url}/{end}" for name, end in ends.items()}}
        )

    async def keys(self, _: Request) -> Response:
        """The public key of its signatures."""
        published = KeySet([self.published]).as_dict(private=False)
        return JSONResponse({"keys": [*self.strange, *published["keys"]]})

    async def authorize(self, request: Request) -> Response:
        """Confirm the account at once, and send the browser back."""
        asked = dict(request.query_params)
        assert (asked["client_id"], asked["code_challenge_method"]) == (CLIENT, "S256")
        code = f"code-{len(self._codes)}"
        self._codes[code] = asked
        back = urlencode({"code": code, "state": asked["state"]})
        return RedirectResponse(f"{asked['redirect_uri']}?{back}")

    async def token(self, request: Request) -> Response:
        """A signed token for a code, once."""
        sent = {name: values[0] for name, values in parse_qs((await request.body()).decode()).items()}
        login = base64.b64encode(f"{CLIENT}:{quote_plus(self.secret)}".encode()).decode()
        asked = self._codes.pop(sent["code"], None)
        if asked is None or request.headers["authorization"] != f"Basic {login}":
            return JSONResponse({"error": "invalid_grant"}, 400)
        verifier = hashlib.sha256(sent["code_verifier"].encode()).digest()
        assert asked["code_challenge"] == base64.urlsafe_b64encode(verifier).decode().rstrip("=")
        assert asked["redirect_uri"] == sent["redirect_uri"]
        now = int(time.time())
        claims = {
            "iss": self.url,
            "aud": CLIENT,
            "sub": self.subject,
            "email": self.email,
            "nonce": asked["nonce"],
            "iat": now,
            "exp": now + 300,
        }
        signed = jwt.encode({"alg": "RS256", "kid": self.key.kid}, claims | self.claims, self.key)
        return JSONResponse({"access_token": "a", "token_type": "Bearer", "id_token": signed})


@asynccontextmanager
async def a_provider(**tls: str):
    """A provider that answers, with the options of Uvicorn for TLS."""
    provider = Provider()
    async with served_app(provider.app, **tls) as url:
        provider.url = url
        yield provider
