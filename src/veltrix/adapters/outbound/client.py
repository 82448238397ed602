"""A pooled HTTP client for webhooks and payments, which distinguishes unsent requests from unknown outcomes.

A failure before the first byte is sent (DNS, connection, TLS) raises `NotSent`. A later failure raises
`NoResponse`, and the server may have acted. Time, connections and memory are bounded, whatever the server
does.
"""

from __future__ import annotations

import asyncio
import socket
import ssl
from collections.abc import Mapping
from contextlib import suppress
from functools import lru_cache
from typing import Final, NamedTuple
from weakref import WeakValueDictionary

import aiohappyeyeballs
from yarl import URL

from veltrix.adapters.outbound.addresses import AddressPolicy
from veltrix.adapters.outbound.exchange import ClientResponse, HttpConnection, NoResponse
from veltrix.adapters.outbound.guard import HAPPY_EYEBALLS_S, AddrInfo, Forbidden, Guard, HostResolver
from veltrix.adapters.outbound.route import DIRECT, Route, default_tls, open_tunnel
from veltrix.domain import limits
from veltrix.ports.tls_errors import ca_remedy

__all__ = ["ClientResponse", "HttpClient", "NoResponse", "NotSent"]

OUTBOUND_CONNECTIONS_PER_HOST: Final = 128
_OUTBOUND_CONNECTION_IDLE_S: Final = 4.0
"""Many servers close idle connections after 5 s. A request sent at that moment has an unknown outcome."""


class NotSent(Exception):
    """Nothing of the request was sent."""


class Target(NamedTuple):
    """The destination of a URL, and the first lines of every request to it, without the method."""

    secure: bool
    host: str
    port: int
    head: bytes


class HttpClient:
    """An HTTP client with a limited connection pool per host. It does not follow redirects.

    `address_policy` is None for URLs that the operator has configured. `body_max_bytes` and `read_timeout_s`
    are passed to `HttpConnection`; `read_timeout_s` also overrides the connect timeout.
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
        self._connect_timeout_s = min(read_timeout_s or limits.OUTBOUND_CONNECT_S, timeout_s)
        self._idle: dict[tuple[bool, str, int], list[HttpConnection]] = {}
        self._slots: WeakValueDictionary[tuple[str, int], asyncio.Semaphore] = WeakValueDictionary()
        self._sweep_timer: asyncio.TimerHandle | None = None

    async def request(self, method: str, url: str, headers: Mapping[str, str], body: bytes) -> ClientResponse:
        """Send a request and return the response. Raises only `NotSent` or `NoResponse`."""
        deadline_s = asyncio.get_running_loop().time() + self._timeout_s
        try:
            target = _parse_target(url)
        except ValueError as error:
            raise NotSent(f"the URL cannot be used: {error}") from None
        lines = "".join([f"{name}: {value}\r\n" for name, value in headers.items()])
        has_one_line_per_header = lines.count("\r") == lines.count("\n") == len(headers)
        if not (lines.isascii() and has_one_line_per_header):
            raise NotSent("a header has characters that no request can have")
        if body or method == "POST":
            lines += f"content-length: {len(body)}\r\n"
        request = b"%s %s%s\r\n%s" % (method.encode(), target.head, lines.encode(), body)
        slot = await self._acquire_slot(target.host, target.port)
        try:
            connection = self._take_from_pool(target) or await self._open_connection(target, deadline_s)
            response = await connection.send(request, deadline_s - asyncio.get_running_loop().time())
            if connection.reusable:
                self._return_to_pool(target, connection)
            return response
        finally:
            slot.release()

    async def close(self) -> None:
        """Close the idle connections; safe to call twice."""
        if self._sweep_timer is not None:
            self._sweep_timer.cancel()
            self._sweep_timer = None
        for idle in self._idle.values():
            for connection in idle:
                connection.close()
        self._idle.clear()
        if self._resolver is not None:
            await self._resolver.close()
            self._resolver = None

    async def _acquire_slot(self, host: str, port: int) -> asyncio.Semaphore:
        """Wait for one of the host's connection slots, first come first served."""
        slot = self._slots.get((host, port))
        if slot is None:
            slot = self._slots[host, port] = asyncio.Semaphore(OUTBOUND_CONNECTIONS_PER_HOST)
        if not slot.locked():
            await slot.acquire()
            return slot
        try:
            async with asyncio.timeout(self._connect_timeout_s):
                await slot.acquire()
        except TimeoutError:
            raise NotSent("every connection to its host stayed busy") from None
        return slot

    def _take_from_pool(self, target: Target) -> HttpConnection | None:
        """Take the most recently used idle connection, if there is one."""
        idle = self._idle.get((target.secure, target.host, target.port))
        idle_cutoff_s = asyncio.get_running_loop().time() - _OUTBOUND_CONNECTION_IDLE_S
        while idle:
            connection = idle.pop()
            if connection.reusable and connection.idle_since_s > idle_cutoff_s:
                return connection
            connection.close()
        return None

    def _return_to_pool(self, target: Target, connection: HttpConnection) -> None:
        loop = asyncio.get_running_loop()
        connection.idle_since_s = loop.time()
        self._idle.setdefault((target.secure, target.host, target.port), []).append(connection)
        if self._sweep_timer is None:
            self._sweep_timer = loop.call_later(_OUTBOUND_CONNECTION_IDLE_S, self._sweep)

    def _sweep(self) -> None:
        """Close connections that were idle too long, and schedule the next sweep if any are left."""
        loop = asyncio.get_running_loop()
        idle_cutoff_s = loop.time() - _OUTBOUND_CONNECTION_IDLE_S
        for key, idle in list(self._idle.items()):
            stale = [
                connection
                for connection in idle
                if connection.idle_since_s <= idle_cutoff_s or not connection.reusable
            ]
            for stale_connection in stale:
                stale_connection.close()
            idle[:] = [connection for connection in idle if connection not in stale]
            if not idle:
                del self._idle[key]
        self._sweep_timer = loop.call_later(_OUTBOUND_CONNECTION_IDLE_S, self._sweep) if self._idle else None

    async def _open_connection(self, target: Target, deadline_s: float) -> HttpConnection:
        """Open a connection to an allowed address. Raises `NotSent`."""
        connect_deadline_s = asyncio.get_running_loop().time() + self._connect_timeout_s
        try:
            async with asyncio.timeout_at(min(connect_deadline_s, deadline_s)):
                return await self._connect(target)
        except TimeoutError:
            raise NotSent("no connection in time") from None
        except Forbidden as error:
            raise NotSent(f"not allowed: {error.explanation}") from None
        except ssl.SSLCertVerificationError as error:
            reason = "; ".join(filter(None, (error.verify_message, ca_remedy(error))))
            raise NotSent(f"the certificate does not hold: {reason}") from None
        except ssl.SSLError as error:
            raise NotSent(f"no TLS: {error.reason or error}") from None
        except (OSError, RuntimeError) as error:  # uvloop has errors of its own for sockets
            raise NotSent(f"no connection: {error}") from None

    async def _addresses(self, host: str, port: int, guard: Guard | None) -> list[AddrInfo]:
        """The host's present addresses that the guard allows. Raises `Forbidden` if there are none."""
        self._resolver = self._resolver or HostResolver()
        try:
            infos = await self._resolver.resolve(host, port)
        except (OSError, UnicodeError):
            raise NotSent("the name does not resolve") from None
        return infos if guard is None else guard.select(infos)

    async def _socket(self, host: str, port: int, guard: Guard | None) -> socket.socket:
        infos = await self._addresses(host, port, guard)
        return await aiohappyeyeballs.start_connection(infos, happy_eyeballs_delay=HAPPY_EYEBALLS_S)

    async def _tunnel(self, proxy: URL, target: Target, guard: Guard | None) -> socket.socket:
        """Open a tunnel through the proxy.

        With a guard, the proxy is given checked IP addresses, because it might resolve the name differently.
        """
        hosts = [target.host]
        if guard is not None:
            hosts = [sockaddr[0] for *_, sockaddr in await self._addresses(target.host, target.port, guard)]
        while True:
            connection = await self._socket(proxy.raw_host or "", proxy.port or 0, guard=None)
            try:
                await open_tunnel(connection, proxy, hosts.pop(0), target.port)
            except BaseException as error:
                connection.close()
                can_try_next_host = bool(hosts) and isinstance(error, OSError)
                if not can_try_next_host:
                    raise
            else:
                return connection

    async def _connect(self, target: Target) -> HttpConnection:
        guard = None
        if self._address_policy is not None:
            guard = Guard(self._address_policy, listed_only=not target.secure)
        if target.secure and (proxy := self._route.proxy_for(target.host)):
            sock = await self._tunnel(proxy, target, guard)
        else:
            sock = await self._socket(target.host, target.port, guard)
        try:
            _, connection = await asyncio.get_running_loop().create_connection(
                lambda: HttpConnection(self._body_max_bytes, self._read_timeout_s),
                sock=sock,
                ssl=self._tls() if target.secure else None,
                server_hostname=target.host.rstrip(".") if target.secure else None,
            )
        except BaseException:
            with suppress(OSError):
                sock.close()
            raise
        return connection

    def _tls(self) -> ssl.SSLContext:
        if self._tls_context is None:
            self._tls_context = default_tls()
        return self._tls_context


@lru_cache(maxsize=1_024)
def _parse_target(text: str) -> Target:
    """Parse a URL. Raises `ValueError` if it cannot be used."""
    url = URL(text)
    host, port = url.raw_host, url.port
    if url.scheme not in ("https", "http") or not host or not port:
        raise ValueError(f"{url.scheme or 'it'} is neither https nor http with a host")
    bracketed = f"[{host}]" if ":" in host else host
    authority = bracketed if url.is_default_port() else f"{bracketed}:{port}"
    head = f"{url.raw_path_qs} HTTP/1.1\r\nhost: {authority}\r\n"
    without_own_line_ends = head.replace("\r\n", "", 2)
    if "\r" in without_own_line_ends or "\n" in without_own_line_ends or not head.isascii():
        raise ValueError("it has characters that no request can have")
    return Target(url.scheme == "https", host, port, head.encode("ascii"))
