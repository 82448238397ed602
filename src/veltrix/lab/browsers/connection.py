"""A browser's HTTP/1.1 connection: several requests at a time, and streams of server-sent events."""

from __future__ import annotations

import asyncio
import socket
import ssl
import struct
import time
from collections import deque
from contextlib import suppress
from dataclasses import dataclass
from typing import Final, cast

import httptools

from veltrix.lab.load.client import Target

_RESET_ON_CLOSE: Final = struct.pack("ii", 1, 0)
_SWEEP_S: Final = 0.5


class ConnectionLost(Exception):
    """The connection could not be opened, ended, or was silent for too long."""


@dataclass(slots=True)
class TrafficCount:
    """Requests of one kind, and the bytes received for them with their headers."""

    requests: int = 0
    bytes: int = 0


class Response:
    """An HTTP response, with lower-case header names and a body that is still compressed.

    An event stream has no body; read its events from the connection.
    """

    __slots__ = ("body", "cookies", "headers", "is_stream", "status")

    def __init__(self) -> None:
        self.status = 0
        self.headers: dict[bytes, bytes] = {}
        self.cookies: tuple[bytes, ...] = ()
        self.body = b""
        self.is_stream = False


class Connection(asyncio.Protocol):
    """A client connection that supports pipelined requests and server-sent events."""

    def __init__(self) -> None:
        self.is_open = False
        self.has_timed_out = False
        self.last_activity_s = 0.0
        self._transport: asyncio.Transport | None = None
        self._parser: httptools.HttpResponseParser | None = httptools.HttpResponseParser(self)
        self._tally = TrafficCount()
        self._current_response = Response()
        self._responses: deque[Response] = deque()
        self._event_buffer = b""
        self._is_streaming = False
        self._waiter: asyncio.Future[None] | None = None
        self._close_reason = "the server closed the connection"

    @property
    def is_free(self) -> bool:
        """Whether the connection can take a request."""
        return self.is_open and not self._is_streaming

    @property
    def is_waiting(self) -> bool:
        """Whether a caller is waiting for data from the server."""
        return self._waiter is not None

    def send(self, requests: bytes, tally: TrafficCount) -> None:
        """Write one or more requests. The bytes received from now on are added to `tally`."""
        assert self._transport is not None
        self._tally, self._event_buffer, self.last_activity_s = tally, b"", time.monotonic()
        self._transport.write(requests)

    async def response(self) -> Response:
        """Return the next response; a stream as soon as it begins. Raises `ConnectionLost`."""
        while not self._responses:
            await self._wait_for_data()
        return self._responses.popleft()

    async def event(self) -> tuple[bytes, bytes]:
        """Return name and data of the stream's next event. Raises `ConnectionLost` at its end."""
        while True:
            event, separator, rest = self._event_buffer.partition(b"\n\n")
            if separator:
                self._event_buffer = rest
                lines = (line.partition(b": ") for line in event.split(b"\n"))
                fields = {name: value for name, _, value in lines}
                if b"event" in fields:
                    return fields[b"event"], fields.get(b"data", b"")
            elif self._is_streaming:
                await self._wait_for_data()
            else:
                raise ConnectionLost("the stream ended")

    def close(self, reason: str = "") -> None:
        """Abort the connection without leaving a port in TIME_WAIT."""
        self._close_reason = reason or self._close_reason
        self.is_open = False
        if self._transport is not None and not self._transport.is_closing():
            with suppress(OSError):
                raw = self._transport.get_extra_info("socket")
                raw.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _RESET_ON_CLOSE)
            self._transport.abort()

    async def wait_closed(self) -> None:
        """Wait until the event loop has released the socket, which `close` only schedules."""
        while self._transport is not None:
            self._waiter = asyncio.get_running_loop().create_future()
            await self._waiter

    def _wait_for_data(self) -> asyncio.Future[None]:
        if not self.is_open:
            raise ConnectionLost(self._close_reason)
        self._waiter = asyncio.get_running_loop().create_future()
        return self._waiter

    def _wake(self) -> None:
        waiter, self._waiter = self._waiter, None
        if waiter is not None and not waiter.done():
            waiter.set_result(None)

    # Called by the event loop

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)  # uvloop's transport is not a subclass
        self.is_open = True

    def data_received(self, data: bytes) -> None:
        assert self._parser is not None
        self._tally.bytes += len(data)
        self.last_activity_s = time.monotonic()
        try:
            self._parser.feed_data(data)
        except httptools.HttpParserError:
            self.close("the response is not HTTP")
        if self._responses or self._event_buffer:
            self._wake()

    def connection_lost(self, exc: Exception | None) -> None:
        del exc
        self.is_open = False
        self._parser = self._transport = None  # break reference cycles: garbage collection is disabled
        self._wake()

    # Called by the parser

    def on_header(self, name: bytes, value: bytes) -> None:
        name = name.lower()
        self._current_response.headers[name] = value
        if name == b"set-cookie":
            self._current_response.cookies += (value,)

    def on_headers_complete(self) -> None:
        assert self._parser is not None
        response = self._current_response
        response.status = self._parser.get_status_code()
        if response.headers.get(b"content-type", b"").startswith(b"text/event-stream"):
            response.is_stream = self._is_streaming = True
            self._responses.append(response)

    def on_body(self, data: bytes) -> None:
        if self._is_streaming:
            self._event_buffer += data
        else:
            self._current_response.body += data

    def on_message_complete(self) -> None:
        assert self._parser is not None
        if not self._is_streaming:
            self._responses.append(self._current_response)
        self._current_response, self._is_streaming = Response(), False
        if not self._parser.should_keep_alive():
            self.close()
        self._wake()


class Network:
    """Opens the connections of all browsers, and closes a connection if the server is silent for `timeout_s`.

    Visitors (`person` is a visitor's number) come from different /24 networks. For a local server, these are
    real source addresses in 127.0.0.0/8 if the system supports that. Otherwise `is_forwarded` is true, and
    the addresses are only sent in `X-Forwarded-For`.
    """

    def __init__(self, targets: list[Target], timeout_s: float) -> None:
        self.opened = 0
        self.is_forwarded = not (
            all(target.host.startswith("127.") for target in targets) and _has_loopbacks()
        )
        self._targets = targets
        self._timeout_s = timeout_s
        self._connections: set[Connection] = set()
        self._tls = ssl.create_default_context() if any(t.scheme == "https" for t in targets) else None

    def address(self, person: int) -> str:
        """Return the person's IP address."""
        rest, third_octet = divmod(person, 256)
        fourth_octet, second_octet = divmod(rest, 254)
        return f"{10 if self.is_forwarded else 127}.{1 + second_octet}.{third_octet}.{1 + fourth_octet % 254}"

    async def connect(self, person: int, attempt: int) -> Connection:
        """Connect; each attempt of a person goes to the next target. Raises `ConnectionLost`."""
        target = self._targets[(person + attempt) % len(self._targets)]
        connection = Connection()
        try:
            await asyncio.get_running_loop().create_connection(
                lambda: connection,
                target.host,
                target.port,
                ssl=self._tls if target.scheme == "https" else None,
                local_addr=None if self.is_forwarded else (self.address(person), 0),
            )
        except OSError as error:
            raise ConnectionLost(f"no connection: {error.strerror or error}") from None
        self.opened += 1
        self._connections.add(connection)
        return connection

    def close(self, connection: Connection) -> None:
        """Close and forget a connection."""
        connection.close()
        self._connections.discard(connection)

    async def enforce_timeouts(self) -> None:
        """Close connections that have timed out, until cancelled.

        One periodic sweep is cheaper than a timer per request.
        """
        while True:
            await asyncio.sleep(_SWEEP_S)
            limit_s = time.monotonic() - self._timeout_s
            for connection in self._connections:
                if connection.last_activity_s < limit_s and connection.is_waiting:
                    connection.has_timed_out = True
                    connection.close(f"no answer in {self._timeout_s:g} s")


def _has_loopbacks() -> bool:
    """Return whether all of 127.0.0.0/8 can be bound, as on Linux. macOS has only one such address."""
    with socket.socket() as probe:
        try:
            probe.bind(("127.1.0.1", 0))
        except OSError:
            return False
    return True
