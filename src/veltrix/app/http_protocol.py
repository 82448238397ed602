"""An HTTP/1.1 protocol implementation for Uvicorn's server.

With Uvicorn's own protocol, serving a buyer takes 19 % more CPU time. Here a response is one write, and there
are no timers, because `Connections` closes idle connections. Applications must send a correct Content-Length,
or none.
"""

from __future__ import annotations

import asyncio
import re
from email.utils import formatdate
from functools import lru_cache
from http import HTTPStatus
from typing import Any, Final, cast
from urllib.parse import unquote

import httptools
import uvicorn
from starlette.types import Message, Scope
from uvicorn.server import ServerState

from veltrix.domain import limits
from veltrix.foundation.web.requests import CLIENT_CLOSED
from veltrix.foundation.web.shared_content import REPEATABLE, Repeat

_CONNECTION_LINGER_S: Final = 5.0  # gives a client that is still sending time to read its response
_CACHED_RESPONSES_MAX: Final = 64

_STATUS_LINES: Final = {
    status.value: f"HTTP/1.1 {status.value} {status.phrase}\r\n".encode() for status in HTTPStatus
}
_WITHOUT_BODY: Final = frozenset({204, 304})
_CONTINUE: Final = b"HTTP/1.1 100 Continue\r\n\r\n"
_UNREAD_MAX_BYTES: Final = 64 * 1024
_URL_CACHE_SIZE: Final = 512
_EXTENSIONS: Final[dict[str, object]] = {REPEATABLE: {}}
"""The ASGI extension with which the application marks a response as cacheable."""
_TRACE_ID: Final = re.compile(rb"(?<=\r\nx-trace-id: )\w+")
_ENCODED_SLASH: Final = re.compile("%2f", re.IGNORECASE)


def refusal(status: int) -> bytes:
    """Build a complete error response with no body and `Connection: close`."""
    date = formatdate(usegmt=True).encode()
    return _STATUS_LINES[status] + b"date: %b\r\nconnection: close\r\ncontent-length: 0\r\n\r\n" % date


@lru_cache(maxsize=_URL_CACHE_SIZE)
def _parse_target(url: bytes) -> tuple[str, bytes, bytes]:
    """Return a URL's decoded path, raw path and query. Cached, because most requests share a few URLs.

    An encoded slash stays encoded, because it is not a separator (RFC 3986, 2.2). Proxies that block internal
    paths treat it the same way.
    """
    parsed = httptools.parse_url(url)
    path = parsed.path.decode("ascii")
    if "%" in path:
        path = "%2F".join(map(unquote, _ENCODED_SLASH.split(path)))
    return path, parsed.path, parsed.query or b""


class Exchange:
    """One request and its response, with the ASGI callables `receive` and `send`."""

    __slots__ = (
        "_bodiless",
        "_body",
        "_chunked",
        "_connection",
        "_is_expect_checked",
        "_repeat",
        "_start",
        "_wakeup",
        "answered",
        "keep_alive",
        "request_complete",
        "response_started",
        "scope",
    )  # fmt: skip

    def __init__(self, connection: HttpProtocol, scope: Scope, keep_alive: bool) -> None:
        self._connection = connection
        self.scope = scope
        self.keep_alive = keep_alive
        self.request_complete = False
        """Whether the whole request has arrived."""
        self.response_started = False
        """Whether part of the response has been sent."""
        self.answered = False
        self._body: bytes | None = None
        """The body bytes that arrived since the last `receive`, or None."""
        self._is_expect_checked = False  # whether the request was checked for `Expect: 100-continue`
        self._wakeup: asyncio.Future[None] | None = None
        self._start: Message | None = None
        """The `http.response.start` message. None before it arrives, and after the last part of the body."""
        # Set for a cacheable response: the callback that returns the trace id for each cache hit.
        self._repeat: Repeat | None = None
        self._chunked = self._bodiless = False

    def add_body(self, body: bytes, *, whole: bool = False) -> int:
        """Buffer a chunk of the request body, and return the number of buffered bytes."""
        self._body = self._body + body if self._body else body
        self.request_complete = whole
        self.wake()
        return len(self._body)

    def wake(self) -> None:
        """Wake a waiting `receive` call."""
        if self._wakeup is not None and not self._wakeup.done():
            self._wakeup.set_result(None)

    async def receive(self) -> Message:
        """Return the next chunk of the body. After the last one, wait for the client to disconnect.

        A complete request is delivered even if its client has left, because an order is never dropped.
        """
        connection = self._connection
        while self._body is None and not (self.answered or connection.lost):
            if not (self.request_complete or self._is_expect_checked):
                self._is_expect_checked = True
                expects = any(name == b"expect" for name, _ in self.scope["headers"])  # always 100-continue
                if expects and self.scope["http_version"] == "1.1":
                    connection.transport.write(_CONTINUE)
            self._wakeup = asyncio.get_running_loop().create_future()
            await self._wakeup
        if self._body is None or self.answered or (connection.lost and not self.request_complete):
            return {"type": "http.disconnect"}
        body, self._body = self._body, None
        connection.resume_reading()
        return {"type": "http.request", "body": body, "more_body": not self.request_complete}

    async def send(self, message: Message) -> None:
        """Send an ASGI response message, waiting while the write buffer is full."""
        if self._connection.drain_waiter is not None:
            await self._connection.drain_waiter
        if message["type"] == "http.response.start":  # sent with the beginning of the body
            self._start = message
        elif message["type"] == REPEATABLE:
            self._repeat = message["repeat"]
        elif not self._connection.lost:
            self._write(message)

    def _write(self, message: Message) -> None:
        connection = self._connection
        if self._start is None:
            raise RuntimeError("an answer has one start, and then its body")
        parts = (
            [] if self.response_started else self._head(self._start["status"], self._start.get("headers", []))
        )
        body: bytes = b"" if self._bodiless else message.get("body", b"")
        self.response_started = True
        more_body = message.get("more_body", False)
        if not self._chunked:
            parts.append(body)
        elif body:
            parts += (b"%x\r\n" % len(body), body, b"\r\n")
        if more_body:
            connection.transport.write(b"".join(parts))
            return
        if self._chunked:
            parts.append(b"0\r\n\r\n")
        self._start = None
        rest = b"".join(parts)
        if self._repeat is not None and self.keep_alive:
            connection.files.store(self.scope, rest, self._repeat, connection.server.default_headers)
        connection.outbox.add(self, rest)

    def is_streaming(self) -> bool:
        """Return whether the response has started but is not complete."""
        return self.response_started and self._start is not None

    def finish(self, rest: bytes) -> None:
        """Write the remaining bytes of the response."""
        if not self._connection.lost:
            self._connection.transport.write(rest)
            self.answered = True
            self.wake()
            self._connection.on_response_complete(self)

    def _head(self, status: int, app_headers: list[tuple[bytes, bytes]]) -> list[bytes]:
        """Build the status line and headers, and choose the framing of the body."""
        headers = [*self._connection.server.default_headers, *app_headers]
        lines = b"\r\n".join([*map(b": ".join, headers), b""])
        if lines.count(b"\r") != len(headers) or lines.count(b"\n") != len(headers):
            raise RuntimeError("a header has a line break")
        parts = [_STATUS_LINES[status], lines]
        names = dict(headers)
        self._bodiless = status in _WITHOUT_BODY or self.scope["method"] == "HEAD"
        if names.get(b"connection") == b"close":
            self.keep_alive = False
        elif not self.keep_alive:
            parts.append(b"connection: close\r\n")
        if b"content-length" not in names and not self._bodiless and self.scope["http_version"] == "1.1":
            self._chunked = True
            parts.append(b"transfer-encoding: chunked\r\n")
        parts.append(b"\r\n")
        return parts

    def on_task_done(self, task: asyncio.Task[None]) -> None:
        """Clean up after the application's task. If it failed, the event loop logs the error."""
        connection = self._connection
        connection.server.tasks.discard(task)
        if not self.answered and not connection.lost:
            if not self.response_started:
                connection.transport.write(refusal(500))
            connection.transport.close()


class Outbox:
    """Writes all responses of one event loop iteration together.

    Each write wakes a client, which on a busy machine would interrupt the work on the other responses.
    """

    def __init__(self) -> None:
        self._ready: list[tuple[Exchange, bytes]] = []

    def add(self, exchange: Exchange, rest: bytes) -> None:
        """Queue the remaining bytes of a response for the end of this iteration."""
        if not self._ready:
            asyncio.get_running_loop().call_soon(self._flush)
        self._ready.append((exchange, rest))

    def _flush(self) -> None:
        ready, self._ready = self._ready, []
        for exchange, rest in ready:
            exchange.finish(rest)


class StaticResponseCache:
    """Caches responses that the application marks as `REPEATABLE`, until their `Date` is outdated.

    Many requests are for static files, and a cache hit needs no task.
    """

    def __init__(self) -> None:
        self._server_headers: object = None
        self._responses: dict[object, tuple[list[bytes], Repeat]] = {}

    def store(self, scope: Scope, response: bytes, new_trace_id: Repeat, server_headers: object) -> None:
        """Cache a response, split at its trace id so that `find` can insert a new one."""
        if server_headers != self._server_headers or len(self._responses) >= _CACHED_RESPONSES_MAX:
            self._server_headers, self._responses = server_headers, {}
        key = self._key(scope, dict(scope["headers"]))
        self._responses[key] = _TRACE_ID.split(response, maxsplit=1), new_trace_id

    def find(self, scope: Scope, headers: dict[bytes, bytes], server_headers: object) -> bytes:
        """Return the cached response with a new trace id, or empty bytes on a cache miss."""
        cached = self._responses.get(self._key(scope, headers))
        if cached is None or server_headers != self._server_headers:
            return b""
        parts, new_trace_id = cached
        trace_id = new_trace_id(scope, headers)
        return trace_id.join(parts) if trace_id else b""

    @staticmethod
    def _key(scope: Scope, headers: dict[bytes, bytes]) -> object:
        target = scope["method"], scope["raw_path"], scope["query_string"]
        return target, headers.get(b"accept-encoding"), headers.get(b"if-none-match")


class HttpProtocol(asyncio.Protocol):
    """One client connection. Requests are handled in order; reading pauses while any are queued."""

    outbox: Outbox
    files: StaticResponseCache
    """`outbox` and `files` are shared by all connections of a server."""

    def __init__(
        self,
        config: uvicorn.Config,
        server_state: ServerState,
        app_state: dict[str, Any],
        _loop: asyncio.AbstractEventLoop | None = None,
    ) -> None:
        if not config.loaded:
            config.load()
        self.app_state = app_state
        self.transport: asyncio.Transport
        self.client: tuple[str, int] | None = None
        self.lost = False
        self.drain_waiter: asyncio.Future[None] | None = None
        """A future that resolves when the full write buffer drains; None if the buffer is not full."""
        self.requests_started = 0
        """How many requests have begun to arrive."""
        self.server = server_state
        self._app = config.loaded_app
        self._loop = _loop or asyncio.get_running_loop()
        self._parser: httptools.HttpRequestParser | None = httptools.HttpRequestParser(self)
        self._parser.set_dangerous_leniencies(lenient_data_after_close=True)  # such data is ignored
        self._url = b""
        self._headers: list[tuple[bytes, bytes]] | None = None
        """The headers so far while a request's head is arriving, and None at all other times."""
        self._head_bytes = 0
        self._last_exchange: Exchange | None = None
        self._pipelined: list[Exchange] = []  # a deque would cost 0.7 KB per connection
        self._paused = False

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast("asyncio.Transport", transport)
        peer = transport.get_extra_info("peername")
        self.client = (peer[0], peer[1]) if isinstance(peer, tuple) else None
        self.server.connections.add(cast("Any", self))

    def connection_lost(self, exc: Exception | None) -> None:
        self.lost = True
        self.server.connections.discard(cast("Any", self))
        self._pipelined.clear()
        self.resume_writing()
        newest, self._last_exchange, self._parser = self._last_exchange, None, None  # break reference cycles
        if newest is not None:
            newest.scope[CLIENT_CLOSED] = True
            newest.wake()

    def data_received(self, data: bytes) -> None:
        """Feed the parser, and reject invalid HTTP and oversized headers."""
        unread = data
        while unread and self._parser is not None:
            try:
                self._parser.feed_data(unread)
                break
            except httptools.HttpParserUpgrade as upgrade:
                unread = self._head_without_upgrade() + unread[upgrade.args[0] :]
            except httptools.HttpParserError:
                self._refuse(400)
        if self._headers is not None and self._parser is not None:
            self._head_bytes += len(data)
            if self._head_bytes > limits.HEADERS_MAX_BYTES:
                self._refuse(414 if len(self._url) > limits.HEADERS_MAX_BYTES // 2 else 431)

    def eof_received(self) -> bool:
        """Keep a half-closed connection open if a complete request still awaits its response."""
        newest = self._last_exchange
        if newest is None or newest.answered or newest.is_streaming() or not newest.request_complete:
            return False
        newest.keep_alive = False
        newest.scope[CLIENT_CLOSED] = True
        return True

    def on_message_begin(self) -> None:
        self.requests_started += 1
        self._url, self._headers, self._head_bytes = b"", [], 0

    def on_url(self, url: bytes) -> None:
        self._url += url

    def on_header(self, name: bytes, value: bytes) -> None:
        """Store a header. Trailers are ignored."""
        if self._headers is not None:
            self._headers.append((name.lower(), value))

    def on_headers_complete(self) -> None:
        """Start or queue the request, without waiting for its body."""
        parser = self._parser
        assert parser is not None, "only the parser calls this method"
        path, raw_path, query = _parse_target(self._url)
        version = parser.get_http_version()
        method = parser.get_method().decode("ascii")
        if method == "CONNECT":
            raise ValueError("CONNECT is not supported")
        pairs = self._headers or []
        headers = dict(pairs)
        has_unique_headers = len(headers) == len(pairs)
        if has_unique_headers:
            host_header_count = 1 if b"host" in headers else 0
        else:
            host_header_count = sum(name == b"host" for name, _ in pairs)
        if host_header_count > 1 or (not host_header_count and version == "1.1"):
            raise ValueError("the request needs exactly one Host header")
        if parser.should_upgrade():  # `data_received` parses the request again without the upgrade
            return
        self._headers = None
        is_idle = not self.is_responding()
        keep_alive = version == "1.1" and parser.should_keep_alive()
        is_cacheable = (
            is_idle
            and keep_alive
            and has_unique_headers
            and self.drain_waiter is None
            and not self.transport.is_closing()
        )
        scope = {
            "type": "http",
            "asgi": {"version": "3.0", "spec_version": "2.3"},
            "http_version": version,
            "method": method,
            "scheme": "http",
            "path": path,
            "raw_path": raw_path,
            "query_string": query,
            "root_path": "",
            "headers": pairs,
            "extensions": _EXTENSIONS if is_cacheable else {},
            "client": self.client,
            "server": None,
            "state": self.app_state,
        }
        if is_cacheable and (cached_response := self.files.find(scope, headers, self.server.default_headers)):
            self.server.total_requests += 1
            self.transport.write(cached_response)
            return
        self._last_exchange = exchange = Exchange(self, scope, keep_alive)
        if is_idle:
            self._begin(exchange)
        else:
            self._pipelined.append(exchange)
            self._pause()

    def on_body(self, body: bytes) -> None:
        exchange = self._last_exchange
        if exchange is not None and not exchange.answered and exchange.add_body(body) > _UNREAD_MAX_BYTES:
            self._pause()

    def on_message_complete(self) -> None:
        if self._last_exchange is not None and self._headers is None:
            self._last_exchange.add_body(b"", whole=True)

    def on_response_complete(self, exchange: Exchange) -> None:
        """Start the next queued request, or close the connection if keep-alive is off."""
        self.server.total_requests += 1
        if not exchange.keep_alive:
            self._close_gracefully(immediately=exchange.request_complete)
        elif self._pipelined:
            self._begin(self._pipelined.pop(0))
        self.resume_reading()

    def is_responding(self) -> bool:
        """Whether a request is being answered. Its body may still be on its way."""
        return self._last_exchange is not None and not self._last_exchange.answered

    def is_receiving_headers(self) -> bool:
        """Whether only a part of a request's headers has arrived."""
        return self._headers is not None

    def shutdown(self) -> None:
        """Close the connection once its requests are answered. Called by Uvicorn's server."""
        if self._last_exchange is None or self._last_exchange.answered:
            self.transport.close()
        else:
            self._last_exchange.keep_alive = False

    def pause_writing(self) -> None:
        self.drain_waiter = self._loop.create_future()

    def resume_writing(self) -> None:
        waiter, self.drain_waiter = self.drain_waiter, None
        if waiter is not None and not waiter.done():
            waiter.set_result(None)

    def resume_reading(self) -> None:
        """Resume reading unless pipelined requests are queued."""
        if self._paused and not self._pipelined and not self.transport.is_closing():
            self._paused = False
            self.transport.resume_reading()

    def _pause(self) -> None:
        if not self._paused and not self.transport.is_closing():
            self._paused = True
            self.transport.pause_reading()

    def _begin(self, exchange: Exchange) -> None:
        task = self._loop.create_task(self._app(exchange.scope, exchange.receive, exchange.send))
        self.server.tasks.add(task)
        task.add_done_callback(exchange.on_task_done)

    def _head_without_upgrade(self) -> bytes:
        """Rebuild the request head without its `Upgrade` header, which Java's client sends.

        The request must be parsed again, because the parser treated its body as data of the new protocol.
        """
        assert self._parser is not None, "the parser has just reported an upgrade"
        lines = [b"%b %b HTTP/1.1" % (self._parser.get_method(), self._url)]
        lines += [b"%b: %b" % header for header in self._headers or () if header[0] != b"upgrade"]
        return b"\r\n".join([*lines, b"", b""])

    def _refuse(self, status: int) -> None:
        """Stop parsing and reject the request. Earlier complete requests still get their responses."""
        self._parser = None
        newest = self._last_exchange
        if newest is None or newest.answered:
            self.transport.write(refusal(status))
            self._close_gracefully(immediately=False)
            return
        newest.keep_alive = False
        if newest.request_complete:
            return  # the connection closes after this request's response
        if not newest.response_started:
            self.transport.write(refusal(status))
        self._close_gracefully(immediately=True)

    def _close_gracefully(self, *, immediately: bool) -> None:
        """Close the connection. Unless `immediately` is set, first discard input for a short time.

        A client that sends data to a closed connection may lose its response (RFC 9112, 9.6).
        """
        if immediately or self.lost or self.transport.is_closing():
            self.transport.close()
            return
        self._parser = self._headers = None  # discard further input
        self._pipelined.clear()
        self.transport.write_eof()
        self.resume_reading()
        self._loop.call_later(_CONNECTION_LINGER_S, self.transport.close)
