"""Gives aiohttp connections to allowed addresses. Any failure here raises `NotSent`."""

from __future__ import annotations

import asyncio
import socket
import ssl
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import partial
from typing import Final

import aiohttp
from aiohttp.abc import AbstractResolver, ResolveResult
from aiohttp.client_proto import ResponseHandler
from aiohttp.connector import Connection
from aiohttp.tracing import Trace

from veltrix.adapters.outbound.guard import HAPPY_EYEBALLS_S, AddrInfo, Forbidden, Guard, HostResolver
from veltrix.adapters.outbound.outcomes import NotSent
from veltrix.ports.tls_errors import ca_remedy

OUTBOUND_CONNECTIONS_PER_HOST: Final = 128
_OUTBOUND_CONNECTION_IDLE_S: Final = 4.0
"""Many servers close idle connections after 5 s. A request sent at that moment has an unknown outcome."""


class _AllowedAddresses(AbstractResolver):
    """Resolves a name to those of its addresses that the guard allows."""

    def __init__(self, resolver: HostResolver, guard: Guard | None) -> None:
        self._resolver = resolver
        self._guard = guard

    async def resolve(self, host: str, port: int = 0, family: int = socket.AF_UNSPEC) -> list[ResolveResult]:
        try:
            infos = await self._resolver.resolve(host, port)
        except (OSError, UnicodeError):
            raise NotSent("the name does not resolve") from None
        allowed = infos if self._guard is None else self._guard.select(infos)
        return [
            ResolveResult(hostname=host, host=address[0], port=port, family=kind, proto=protocol, flags=0)
            for kind, _, protocol, _, address in allowed
        ]

    async def close(self) -> None:
        """Leave the resolver open, because connectors share it."""


class _Protocol(ResponseHandler):
    """Closes an idle connection that receives a response.

    aiohttp would queue any number of them, and take the first for the response to the next request.
    """

    is_idle = False

    def mark_idle(self) -> None:
        self.is_idle = True

    def data_received(self, data: bytes) -> None:
        super().data_received(data)
        if self.is_idle and self.should_close:
            self.abort()


class Connector(aiohttp.TCPConnector):
    """A connection pool. `timeout_s` covers the wait for a free connection, DNS, the proxy and TLS."""

    def __init__(
        self, resolver: HostResolver, guard: Guard | None, tls: ssl.SSLContext | None, timeout_s: float
    ) -> None:
        super().__init__(
            ssl=tls or True,
            resolver=_AllowedAddresses(resolver, guard),
            use_dns_cache=False,
            socket_factory=self._create_socket,
            happy_eyeballs_delay=HAPPY_EYEBALLS_S,
            limit=0,
            limit_per_host=OUTBOUND_CONNECTIONS_PER_HOST,
            keepalive_timeout=_OUTBOUND_CONNECTION_IDLE_S,
        )
        loop = asyncio.get_running_loop()
        self._factory = partial(_Protocol, loop=loop)  # type: ignore[assignment] # it is a subclass
        self._guard = guard
        self._timeout_s = timeout_s

    async def connect(
        self,
        req: aiohttp.ClientRequest,
        traces: list[Trace],
        timeout: aiohttp.ClientTimeout,  # noqa: ASYNC109 - aiohttp's signature
    ) -> Connection:
        try:
            async with asyncio.timeout(self._timeout_s):
                connection = await self._acquire(req, traces, timeout)
        # uvloop has errors of its own for sockets.
        except (aiohttp.ClientError, OSError, RuntimeError, ValueError) as error:
            raise NotSent(_explain(error)) from None
        assert isinstance(connection.protocol, _Protocol), "aiohttp creates protocols with `_factory`"
        connection.protocol.is_idle = False
        connection.add_callback(connection.protocol.mark_idle)
        return connection

    async def _acquire(
        self, request: aiohttp.ClientRequest, traces: list[Trace], timeouts: aiohttp.ClientTimeout
    ) -> Connection:
        return await super().connect(request, traces, timeouts)

    def _create_socket(self, info: AddrInfo) -> socket.socket:
        """Check the address again, because aiohttp does not pass a URL's IP address to the resolver."""
        if self._guard is not None:
            self._guard.select([info])
        family, kind, protocol, _, _ = info
        return socket.socket(family, kind, protocol)


class TunnelConnector(Connector):
    """Gives the proxy checked IP addresses, because it might resolve a name differently.

    The guard applies to the requests' hosts, and not to the proxy.
    """

    def __init__(
        self, resolver: HostResolver, guard: Guard, tls: ssl.SSLContext | None, timeout_s: float
    ) -> None:
        super().__init__(resolver, None, tls, timeout_s)
        self._destinations = _AllowedAddresses(resolver, guard)

    async def _acquire(
        self, request: aiohttp.ClientRequest, traces: list[Trace], timeouts: aiohttp.ClientTimeout
    ) -> Connection:
        request.server_hostname = request.host.rstrip(".")
        *others, last = await self._destinations.resolve(request.host, request.port or 0)
        for address in others:
            with suppress(aiohttp.ClientError), _addressed_to(request, address["host"]):
                return await super()._acquire(request, traces, timeouts)
        with _addressed_to(request, last["host"]):
            return await super()._acquire(request, traces, timeouts)


@contextmanager
def _addressed_to(request: aiohttp.ClientRequest, address: str) -> Iterator[None]:
    """Put the address into the request's URL and `Host` header for a while, since CONNECT copies both."""
    url, host_header = request.url, request.headers["Host"]
    request.url = url.with_host(address)
    request.headers["Host"] = f"{request.url.host_subcomponent}:{url.port}"
    try:
        yield
    finally:
        request.url, request.headers["Host"] = url, host_header


def _explain(error: Exception) -> str:
    """Say why there is no connection. aiohttp's own texts can contain the proxy's password."""
    cause = error.__cause__ if isinstance(error, aiohttp.ClientConnectorError) else error
    match cause:
        case Forbidden():
            return f"not allowed: {cause.explanation}"
        case TimeoutError():
            return "no connection in time: its host is silent or busy"
        case ssl.SSLCertVerificationError():
            reason = "; ".join(filter(None, (cause.verify_message, ca_remedy(cause))))
            return f"the certificate does not hold: {reason}"
        case ssl.SSLError():
            return f"no TLS: {cause.reason or cause}"
        case aiohttp.ClientHttpProxyError():
            return f"no connection: the proxy answered {cause.status}"
        case aiohttp.ClientResponseError() | aiohttp.ServerDisconnectedError():
            return "no connection: the proxy did not answer"
        case aiohttp.InvalidURL():
            return f"the URL cannot be used: {cause}"
        case _:
            return f"no connection: {cause}"
