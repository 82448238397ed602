"""The HTTP client for webhooks and payments, which distinguishes unsent requests from unknown outcomes.

Time, connections and memory are bounded, whatever the server does. aiohttp takes long to import, so only the
first request loads the modules that use it.
"""

from __future__ import annotations

import asyncio
import re
import ssl
from collections.abc import Mapping
from functools import lru_cache
from importlib import import_module
from typing import TYPE_CHECKING, Final

from yarl import URL

from veltrix.adapters.outbound.addresses import AddressPolicy, parse_ip_literal
from veltrix.adapters.outbound.guard import Guard, HostResolver
from veltrix.adapters.outbound.outcomes import ClientResponse, NoResponse, NotSent
from veltrix.adapters.outbound.route import DIRECT, Route, default_tls
from veltrix.domain import limits

if TYPE_CHECKING:
    from veltrix.adapters.outbound.session import Session

__all__ = ["ClientResponse", "HttpClient", "NoResponse", "NotSent"]

_HEADER_TEXT: Final = re.compile(r"[\t -~]*")


class HttpClient:
    """An HTTP client with a limited connection pool per host. It never resends or follows a redirect.

    `address_policy` is None for URLs that the operator has configured. `timeout_s`, `read_timeout_s` and
    `body_max_bytes` are passed to `Session`; `read_timeout_s` also overrides the connect timeout.
    """

    def __init__(
        self,
        address_policy: AddressPolicy | None,
        route: Route = DIRECT,
        *,
        resolver: HostResolver | None = None,
        tls_context: ssl.SSLContext | None = None,
        timeout_s: float = limits.OUTBOUND_TIMEOUT_S,
        read_timeout_s: float | None = None,
        body_max_bytes: int | None = None,
    ) -> None:
        self._body_max_bytes = body_max_bytes
        self._address_policy = address_policy
        self._route = route
        self._resolver = resolver
        self._tls_context = tls_context
        self._timeout_s = timeout_s
        self._read_timeout_s = read_timeout_s
        # Connecting must time out before the request does, whose outcome would count as unknown.
        self._connect_timeout_s = min(read_timeout_s or limits.OUTBOUND_CONNECT_S, timeout_s / 2)
        self._sessions: dict[tuple[bool, URL | None], Session] = {}
        self._sessions_lock = asyncio.Lock()

    async def request(self, method: str, url: str, headers: Mapping[str, str], body: bytes) -> ClientResponse:
        """Send a request and return the response. Raises only `NotSent` or `NoResponse`."""
        try:
            target = _parse_url(url)
        except ValueError as error:
            raise NotSent(f"the URL cannot be used: {error}") from None
        if not _HEADER_TEXT.fullmatch("".join([*headers, *headers.values()])):
            raise NotSent("a header has characters that no request can have")
        secure = target.scheme == "https"
        proxy = self._route.proxy_for(target.raw_host or "") if secure else None
        session = self._sessions.get((secure, proxy)) or await self._open_session(secure, proxy)
        return await session.request(method, target, headers, body)

    async def close(self) -> None:
        """Close the connections; safe to call twice."""
        async with self._sessions_lock:
            while self._sessions:
                _, session = self._sessions.popitem()
                await session.close()
            if self._resolver is not None:
                await self._resolver.close()
                self._resolver = None

    async def _open_session(self, secure: bool, proxy: URL | None) -> Session:
        """Return the session for this kind of connection. Modules and certificates load in a thread."""
        async with self._sessions_lock:
            if (secure, proxy) not in self._sessions:
                await asyncio.to_thread(import_module, "veltrix.adapters.outbound.session")
                if secure and self._tls_context is None:
                    self._tls_context = await asyncio.to_thread(default_tls)
                self._sessions[secure, proxy] = self._create_session(secure, proxy)
            return self._sessions[secure, proxy]

    def _create_session(self, secure: bool, proxy: URL | None) -> Session:
        from veltrix.adapters.outbound.connectors import Connector, TunnelConnector
        from veltrix.adapters.outbound.session import Session

        self._resolver = self._resolver or HostResolver()
        guard = None if self._address_policy is None else Guard(self._address_policy, listed_only=not secure)
        connector: Connector
        if proxy is not None and guard is not None:
            connector = TunnelConnector(self._resolver, guard, self._tls_context, self._connect_timeout_s)
        else:
            connector = Connector(self._resolver, guard, self._tls_context, self._connect_timeout_s)
        return Session(connector, proxy, self._timeout_s, self._read_timeout_s, self._body_max_bytes)


@lru_cache(maxsize=1_024)
def _parse_url(text: str) -> URL:
    """Parse a URL, and drop its user and password. Raises `ValueError` if it cannot be used."""
    url = URL(text)
    if url.scheme not in ("https", "http") or not url.raw_host or not url.port:
        raise ValueError(f"{url.scheme or 'it'} is neither https nor http with a host")
    if ":" not in url.raw_host and (address := parse_ip_literal(url.raw_host)):
        url = url.with_host(address)  # aiohttp refuses notations such as `10.1`
    return url.with_user(None)
