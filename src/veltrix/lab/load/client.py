"""A fast HTTP/1.1 client for load tests, with many kept-alive connections and one request at a time on each.

With aiohttp, a request needs several times the CPU time, so a test would measure the client. This one only
writes prepared bytes, and returns status and body in a callback.
"""

from __future__ import annotations

import asyncio
import errno
import socket
import ssl
import struct
import time
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Final, cast
from urllib.parse import urlsplit

import httptools

_RESET_ON_CLOSE: Final = struct.pack("ii", 1, 0)  # SO_LINGER: enabled, with a timeout of 0 seconds
USER_AGENT: Final = "veltrix-load"
_RETRY_PAUSE_S: Final = 0.3


class ClientError(Exception):
    """The server could not be reached, or its response makes the run impossible."""


@dataclass(frozen=True, slots=True)
class Target:
    """The server's address. `path` is the URL's path without a trailing slash."""

    scheme: str
    host: str
    port: int
    path: str = ""

    @classmethod
    def of(cls, url: str) -> Target:
        """Parse a URL. Raises `ClientError` with a remedy if it is invalid."""
        parts = urlsplit(url if "://" in url else f"http://{url}")
        if parts.scheme not in ("http", "https") or not parts.hostname:
            raise ClientError(f"{url!r} is not a valid URL; use one such as http://127.0.0.1:8080")
        try:
            port = parts.port or (443 if parts.scheme == "https" else 80)
        except ValueError as error:
            raise ClientError(f"{url!r} is not a valid URL: {error}") from None
        return cls(parts.scheme, parts.hostname, port, parts.path.rstrip("/"))

    @property
    def authority(self) -> str:
        """Return host and port as the Host header has them."""
        host = f"[{self.host}]" if ":" in self.host else self.host
        return f"{host}:{self.port}"

    @property
    def base(self) -> str:
        """Return the URL without its path."""
        return f"{self.scheme}://{self.authority}"


class Connection(asyncio.Protocol):
    """One connection. `done(connection, status, body, received_ns)` is called once for each request.

    Status 0 means that the connection ended without a complete response. `lost` is called once it has ended
    for any reason. Header fields stay bytes until somebody reads them.
    """

    __slots__ = ("_chunks", "_parser", "_parts", "alive", "busy", "call", "done", "lost", "peer", "transport")

    def __init__(
        self,
        done: Callable[[Connection, int, bytes, int], None],
        lost: Callable[[Connection], None] | None = None,
    ) -> None:
        self.done = done
        self.lost = lost
        self.transport: asyncio.Transport | None = None
        self.alive = False
        self.busy = False
        self.peer: Target | None = None
        self.call: Any = None  # opaque context for the connection's owner
        self._parts: list[bytes] = []
        self._chunks: list[bytes] = []
        self._parser = httptools.HttpResponseParser(self)

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Called by the loop when the connection is open."""
        self.transport = cast(asyncio.Transport, transport)  # uvloop's transport is not a subclass
        self.alive = True

    def send(self, payload: bytes) -> None:
        """Write a whole request. No other may be pending."""
        assert self.alive, "the connection is closed"
        assert not self.busy, "another request is pending"
        assert self.transport is not None
        self.busy = True
        self._chunks.clear()
        self._parts.clear()
        self.transport.write(payload)

    def data_received(self, data: bytes) -> None:
        """Called by the loop with received bytes."""
        self._chunks.append(data)
        try:
            self._parser.feed_data(data)
        except httptools.HttpParserError:
            self.abort()

    def on_body(self, data: bytes) -> None:
        """Called by the parser with a part of the body."""
        self._parts.append(data)

    def on_message_complete(self) -> None:
        """Called by the parser when the response is complete."""
        received_ns = time.monotonic_ns()
        status = self._parser.get_status_code()
        if status < 200 or not self.busy:
            return
        if not self._parser.should_keep_alive():
            self._close()
        self.busy = False
        parts = self._parts
        body = parts[0] if len(parts) == 1 else b"".join(parts)
        self.done(self, status, body, received_ns)

    def headers(self) -> dict[str, str]:
        """Return the header fields of the last response, names in lower case; valid until the next
        request."""
        head = b"".join(self._chunks).partition(b"\r\n\r\n")[0].decode("latin-1")
        fields = (line.partition(":") for line in head.split("\r\n")[1:])
        return {name.strip().lower(): value.strip() for name, _, value in fields}

    def eof_received(self) -> bool:
        """Called by the loop when the server closed the connection; close it here too."""
        return False

    def connection_lost(self, exc: Exception | None) -> None:
        """Called by the loop when the connection has ended."""
        del exc
        self._fail_pending_request()
        if self.lost is not None:
            lost, self.lost = self.lost, None
            lost(self)

    def abort(self) -> None:
        """Close the connection at once, without leaving a port in TIME_WAIT."""
        self._close()
        self._fail_pending_request()

    def _close(self) -> None:
        self.alive = False
        if self.transport is None or self.transport.is_closing():
            return
        raw = self.transport.get_extra_info("socket")
        if raw is not None:
            raw.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _RESET_ON_CLOSE)
        self.transport.abort()

    def _fail_pending_request(self) -> None:
        self.alive = False
        if self.busy:
            self.busy = False
            self.done(self, 0, b"", time.monotonic_ns())


async def open_connection(target: Target, connection: Connection) -> Connection:
    """Connect, with TLS if the target uses it. Raises `OSError`."""
    connection.peer = target
    context = ssl.create_default_context() if target.scheme == "https" else None
    loop = asyncio.get_running_loop()
    await loop.create_connection(lambda: connection, target.host, target.port, ssl=context)
    return connection


def request_bytes(
    target: Target, method: str, path: str, headers: dict[str, str], body: bytes | None = None
) -> bytes:
    """Return a whole request, ready to be written."""
    lines = [f"{method} {path} HTTP/1.1", f"Host: {target.authority}", f"User-Agent: {USER_AGENT}"]
    lines += [f"{name}: {value}" for name, value in headers.items()]
    if body is not None:
        lines.append(f"Content-Length: {len(body)}")
    return "\r\n".join(lines).encode("latin-1") + b"\r\n\r\n" + (body or b"")


@dataclass(frozen=True, slots=True)
class Response:
    """A complete response."""

    status: int
    headers: dict[str, str]
    body: bytes


class HttpClient:
    """A sequential client for setup, export and polling, as opposed to the load itself.

    After a 503 or no response, it retries for up to `patience_s`, rotating through all targets.
    Requests must therefore be idempotent: GET, or with an Idempotency-Key.
    """

    def __init__(
        self,
        target: Target,
        api_key: str | None = None,
        timeout_s: float = 60.0,
        other_targets: tuple[Target, ...] = (),
        patience_s: float = 0.0,
    ) -> None:
        self.target = target
        self.api_key = api_key
        self.timeout_s = timeout_s
        self._patience_s = patience_s
        self._targets = deque((target, *other_targets))
        self._connection: Connection | None = None
        self._pending_response: asyncio.Future[Response] | None = None

    async def request(
        self, method: str, path: str, body: bytes | None = None, headers: dict[str, str] | None = None
    ) -> Response:
        """Send a request and return the response. Raises `ClientError` if none arrives."""
        deadline_s = time.monotonic() + self._patience_s
        while True:
            try:
                response = await self._request_once(method, path, body, headers)
                if response.status != 503 or time.monotonic() > deadline_s:
                    return response
            except ClientError:
                if time.monotonic() > deadline_s:
                    raise
            await self.close()
            self._targets.rotate(-1)
            self.target = self._targets[0]
            await asyncio.sleep(_RETRY_PAUSE_S)

    async def _request_once(
        self, method: str, path: str, body: bytes | None, headers: dict[str, str] | None
    ) -> Response:
        fields = dict(headers or {})
        if body is not None:
            fields.setdefault("Content-Type", "application/json")
        if self.api_key is not None:
            fields["Authorization"] = f"Bearer {self.api_key}"
        connection = await self._open()
        self._pending_response = asyncio.get_running_loop().create_future()
        connection.send(request_bytes(self.target, method, path, fields, body))
        try:
            async with asyncio.timeout(self.timeout_s):
                return await self._pending_response
        except TimeoutError:
            connection.abort()
            raise ClientError(
                f"{method} {path}: no answer from {self.target.authority} in {self.timeout_s:g} s"
            ) from None

    async def close(self) -> None:
        """Close the connection; may be called twice."""
        if self._connection is not None:
            self._connection.lost = None
            self._connection.abort()
            self._connection = None

    async def _open(self) -> Connection:
        if self._connection is None or not self._connection.alive:
            try:
                async with asyncio.timeout(self.timeout_s):
                    self._connection = await open_connection(self.target, Connection(self._on_response))
            except OSError as error:  # includes TimeoutError
                raise ClientError(f"no server at {self.target.base}: {error}") from None
        return self._connection

    def _on_response(self, connection: Connection, status: int, body: bytes, received_ns: int) -> None:
        del received_ns
        if self._pending_response is None or self._pending_response.done():
            return
        if status == 0:
            self._pending_response.set_exception(
                ClientError(f"{self.target.authority} ended the connection instead of answering")
            )
        else:
            self._pending_response.set_result(Response(status, connection.headers(), body))


RESERVED_FILE_DESCRIPTORS: Final = 100
"""The open files left for standard streams, libraries, the event loop and the export's connection."""
CONNECTING_AT_ONCE: Final = 128  # fits the listen backlog, even where the system caps it at 128
_TRANSIENT: Final = frozenset({errno.ECONNREFUSED, errno.ECONNRESET, errno.ETIMEDOUT, errno.EAGAIN})
_NO_FILES: Final = frozenset({errno.EMFILE, errno.ENFILE})
_TRIES: Final = 6

OPEN_FILE_LIMIT: Final = "open-file limit"
LOCAL_PORTS: Final = "local ports"


def connections_allowed(wanted: int, file_limit: int | None) -> int:
    """Return how many of the wanted connections fit the open-file limit."""
    return wanted if file_limit is None else max(1, min(wanted, file_limit - RESERVED_FILE_DESCRIPTORS))


@dataclass(slots=True)
class OpenConnections:
    """The connections that were opened, and their `targets` with resolved host names.

    `stopped_by` names the limit of this machine that prevented further connections, if any.
    """

    connections: list[Connection]
    targets: list[Target]
    stopped_by: str = ""


async def open_connections(
    targets: list[Target],
    count: int,
    connection_factory: Callable[[], Connection],
    progress: Callable[[int], None] = lambda opened: None,
) -> OpenConnections:
    """Open `count` connections spread over the targets, a limited number at a time.

    Returns fewer when this machine reaches a limit. Raises `ClientError` if a server cannot be reached.
    """
    resolved = [await resolve(target) for target in targets]
    opened = OpenConnections([], resolved)
    failures: list[ClientError] = []
    remaining = iter(range(count))  # shared by all tasks, so each number is taken once

    async def open_some() -> None:
        for number in remaining:
            if opened.stopped_by or failures:
                return
            target = resolved[number % len(resolved)]
            try:
                opened.connections.append(await _open_with_retries(target, connection_factory))
            except OSError as error:
                opened.stopped_by = _exhausted_limit(error)
                if not opened.stopped_by:
                    failures.append(ClientError(f"{target.base} stopped accepting connections: {error}"))
                return
            progress(len(opened.connections))

    async with asyncio.TaskGroup() as group:
        for _ in range(min(CONNECTING_AT_ONCE, count)):
            group.create_task(open_some())
    if failures:
        close_connections(opened)
        raise failures[0]
    return opened


def close_connections(opened: OpenConnections) -> None:
    for connection in opened.connections:
        connection.lost = None
        connection.abort()


async def resolve(target: Target) -> Target:
    """Resolve the target to a reachable IP address, to save a DNS lookup per connection.

    HTTPS targets are returned unchanged, because TLS needs the host name.
    """
    if target.scheme == "https":
        return target
    try:
        addresses = await asyncio.get_running_loop().getaddrinfo(
            target.host, target.port, type=socket.SOCK_STREAM
        )
    except OSError as error:
        raise ClientError(f"no server at {target.base}: {error}") from None
    for *_, address in addresses:
        candidate = Target(target.scheme, str(address[0]), target.port, target.path)
        try:
            probe = await open_connection(candidate, Connection(lambda *response: None))
        except OSError:
            continue
        probe.abort()
        return candidate
    raise ClientError(f"no server at {target.base}: it accepts no connections")


async def _open_with_retries(target: Target, connection_factory: Callable[[], Connection]) -> Connection:
    """Connect; retry after a pause while the server's backlog is full."""
    for attempt in range(_TRIES):
        try:
            return await open_connection(target, connection_factory())
        except OSError as error:
            if error.errno not in _TRANSIENT or attempt == _TRIES - 1:
                raise
            await asyncio.sleep(0.05 * 2**attempt)
    raise AssertionError("the last try either returns or raises")


def _exhausted_limit(error: OSError) -> str:
    """Return the limit of this machine that caused the error; empty if the server did."""
    if error.errno in _NO_FILES:
        return OPEN_FILE_LIMIT
    return LOCAL_PORTS if error.errno == errno.EADDRNOTAVAIL else ""
