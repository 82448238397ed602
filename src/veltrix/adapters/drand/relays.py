"""Fetches public random values for draws from drand's quicknet chain over HTTP.

drand publishes numbered rounds, and the signature of a round is its random value. The relays that serve the
rounds are untrusted, so each signature is verified.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from typing import TYPE_CHECKING, Annotated, Final, Literal

import msgspec

from veltrix.adapters.outbound.route import DIRECT, Route, default_tls
from veltrix.domain import limits
from veltrix.domain.draws.protocol import QUICKNET
from veltrix.ports.errors import Unavailable

if TYPE_CHECKING:
    import ssl

    import httpx2

_BEACON_RESPONSE_MAX_BYTES: Final = 4_096


class _Round(msgspec.Struct):
    round: Annotated[int, msgspec.Meta(ge=1, le=2**53)]
    signature: str


class DrandRelays:
    """A `Beacon` that asks one relay after the other. A draw needs only a few requests, so no connection
    is kept."""

    def __init__(
        self,
        urls: Sequence[str],
        public_key: str = QUICKNET.public_key,
        timeout_s: float = limits.BEACON_TIMEOUT_S,
        route: Route = DIRECT,
    ) -> None:
        self._route = route
        self._urls = urls
        self._public_key = public_key
        self._timeout_s = timeout_s
        self._tls: ssl.SSLContext | None = None

    async def signature(self, round_number: int) -> str:
        return (await self._fetch_verified(round_number)).signature

    async def latest_round(self) -> int:
        return (await self._fetch_verified("latest")).round

    async def _fetch_verified(self, requested: int | Literal["latest"]) -> _Round:
        if not self._urls:
            raise Unavailable("no relay of drand is configured: set draws.beacon_urls")
        failures = []
        async with await asyncio.to_thread(self._create_client) as client:
            for url in self._urls:
                try:
                    fetched = await self._fetch(client, url, requested)
                except Unavailable as error:
                    failures.append(f"{url} {error}")
                    continue
                # Verify against the requested round, so that a relay cannot substitute another one.
                round_number = fetched.round if requested == "latest" else requested
                signature = fetched.signature.lower()
                if await asyncio.to_thread(self._is_valid, round_number, signature):
                    return _Round(round_number, signature)
                failures.append(f"{url} sent a wrong signature")
        raise Unavailable(f"no relay of drand has round {requested}: {'; '.join(failures)}")

    def _create_client(self) -> httpx2.AsyncClient:
        """Create the HTTP client. This blocks while the library and the certificates are loaded."""
        self._tls = self._tls or default_tls()
        client = self._route.client(self._tls)
        client.headers["accept-encoding"] = "identity"
        return client

    def _is_valid(self, round_number: int, signature: str) -> bool:
        from veltrix.adapters.drand.signatures import is_valid_signature  # few processes need the library

        return is_valid_signature(self._public_key, round_number, signature)

    async def _fetch(self, client: httpx2.AsyncClient, url: str, requested: int | str) -> _Round:
        import httpx2

        body = b""
        try:
            async with (
                asyncio.timeout(self._timeout_s),  # httpx2 limits only the wait for each chunk
                client.stream("GET", f"{url}/{QUICKNET.chain_hash}/public/{requested}") as response,
            ):
                if response.status_code != 200:
                    raise Unavailable(f"answered {response.status_code}")
                async for chunk in response.aiter_raw():
                    body += chunk
                    if len(body) > _BEACON_RESPONSE_MAX_BYTES:
                        raise Unavailable("sent too much")
            return msgspec.json.decode(body, type=_Round)
        except (httpx2.HTTPError, httpx2.InvalidURL, TimeoutError) as error:
            raise Unavailable(f"did not answer ({type(error).__name__})") from error
        except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
            raise Unavailable("sent no round") from error
