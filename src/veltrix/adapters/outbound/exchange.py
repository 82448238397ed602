"""An HTTP/1.1 connection with one request at a time. It needs a fraction of a client library's CPU time."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass
from typing import Final, cast

import httptools

from veltrix.domain import limits

_WEBHOOK_EXCERPT_S: Final = 1.0

_INFORMATIONAL: Final = range(100, 200)
_SWITCHING_PROTOCOLS: Final = 101


class NoResponse(Exception):
    """The request was sent, at least in part, but no valid response arrived."""


@dataclass(frozen=True, slots=True)
class ClientResponse:
    """An HTTP response: its status, `Retry-After`, and its body, which may be only an excerpt."""

    status: int
    retry_after: str | None
    body: bytes


class HttpConnection(asyncio.Protocol):
    """An HTTP client connection.

    With `body_max_bytes`, a response is valid only with its whole body. Otherwise the status is enough, and
    only an excerpt of the body is read.
    """

    def __init__(self, body_max_bytes: int | None = None, read_timeout_s: float | None = None) -> None:
        self._read_timeout_s = read_timeout_s
        self._deadline_s = 0.0
        self._needs_body = body_max_bytes is not None
        self._body_max_bytes = body_max_bytes or limits.WEBHOOK_EXCERPT_BYTES
        self.idle_since_s = 0.0
        self._transport: asyncio.Transport | None = None
        self._parser: httptools.HttpResponseParser | None = None
        self._response: asyncio.Future[ClientResponse] | None = None
        self._timer: asyncio.TimerHandle | None = None
        self._reusable = True
        self._reset()

    def _reset(self) -> None:
        self._status = 0  # 0 until the headers of the final response are complete
        self._retry_after: str | None = None
        self._body = bytearray()
        self._ends_at_close = True  # a body without a stated length ends when the connection closes
        self._head_bytes = 0
        self._awaits_excerpt = False

    @property
    def reusable(self) -> bool:
        """Whether another request may be sent."""
        return self._reusable and self._transport is not None and not self._transport.is_closing()

    async def send(self, request: bytes, timeout_s: float) -> ClientResponse:
        """Send a request and wait for its response. Raises `NoResponse`."""
        assert self.reusable and self._response is None, "one request at a time"
        assert self._transport is not None
        loop = asyncio.get_running_loop()
        self._reset()
        self._parser = httptools.HttpResponseParser(self)
        self._response = loop.create_future()
        self._deadline_s = loop.time() + timeout_s
        self._timer = self._restart_timer(self._read_timeout_s or timeout_s)
        try:
            self._transport.write(request)
            return await self._response
        except BaseException:
            self._reusable = False  # a late response must not be taken for the next request's
            raise
        finally:
            self._timer.cancel()
            self._response = None
            if not self._reusable:
                self.close()

    def _restart_timer(self, wait_s: float) -> asyncio.TimerHandle:
        """Stop reading after `wait_s`, or at the request's deadline if that is earlier."""
        if self._timer is not None:
            self._timer.cancel()
        loop = asyncio.get_running_loop()
        return loop.call_at(
            min(self._deadline_s, loop.time() + wait_s), self._stop_reading, "no answer in time"
        )

    def close(self) -> None:
        """Close the connection at once."""
        self._reusable = False
        if self._transport is not None:
            self._transport.abort()

    # -- asyncio.Protocol ----------------------------------------------------------------------------

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.Transport", transport)

    def data_received(self, data: bytes) -> None:
        """Parse part of a response. Unsolicited data closes the connection."""
        if self._response is None or self._response.done() or self._parser is None:
            self.close()
            return
        if not self._status:
            self._head_bytes += len(data)
        try:
            self._parser.feed_data(data)
        except (httptools.HttpParserError, httptools.HttpParserUpgrade, UnicodeError):
            self._fail("no answer: not valid HTTP")
            return
        if not self._status:
            if self._head_bytes > limits.OUTBOUND_HEAD_MAX_BYTES:
                self._fail("no answer: its headers are too long")
        elif not (self._response.done() or self._awaits_excerpt or self._needs_body):
            self._awaits_excerpt = True  # the outcome is known, so wait only briefly for the body
            self._timer = self._restart_timer(_WEBHOOK_EXCERPT_S)
        if self._read_timeout_s and not (self._response.done() or self._awaits_excerpt):
            self._timer = self._restart_timer(self._read_timeout_s)

    def eof_received(self) -> bool:
        """Let the transport close, which ends a body that has no length."""
        return False

    def connection_lost(self, exc: Exception | None) -> None:
        self._reusable = False
        if self._response is None or self._response.done():
            return
        if self._status and self._ends_at_close and not exc:
            self._finish()
        else:
            self._stop_reading(
                "no answer: the connection broke" if exc else "no answer: the connection was closed"
            )

    # -- httptools -----------------------------------------------------------------------------------

    def on_message_begin(self) -> None:
        """Prevent reuse of the connection if the response is unsolicited."""
        if self._response is None or self._response.done():
            self._reusable = False

    def on_header(self, name: bytes, value: bytes) -> None:
        """Keep `Retry-After`, and note whether the body has a length."""
        if name.lower() == b"retry-after":
            self._retry_after = value.decode("latin-1")
        elif name.lower() in (b"content-length", b"transfer-encoding"):
            self._ends_at_close = False

    def on_headers_complete(self) -> None:
        """Record the status, ignoring informational (1xx) responses."""
        assert self._parser is not None
        status = self._parser.get_status_code()
        if status == _SWITCHING_PROTOCOLS:
            raise httptools.HttpParserError("unexpected switch of protocols")
        if status in _INFORMATIONAL:
            self._retry_after = None
            return
        self._status = status

    def on_body(self, body: bytes) -> None:
        """Keep the beginning of the body. If there is more, the connection is closed."""
        remaining_bytes = self._body_max_bytes - len(self._body)
        self._body += body[:remaining_bytes]
        if len(body) > remaining_bytes:
            self._stop_reading("no answer: its body is too long")

    def on_message_complete(self) -> None:
        """Complete the request, unless the response was informational (1xx)."""
        assert self._parser is not None
        if not self._status:
            return
        if not self._parser.should_keep_alive():
            self._reusable = False
        self._finish()

    # -- completion----------------------------------------------------------------------------------

    def _stop_reading(self, reason: str) -> None:
        """Finish with the response so far if its status is enough, and otherwise fail with `reason`."""
        self._reusable = False
        if self._status and not self._needs_body:
            self._finish()
        else:
            self._fail(reason)

    def _finish(self) -> None:
        if self._response is not None and not self._response.done():
            self._response.set_result(ClientResponse(self._status, self._retry_after, bytes(self._body)))

    def _fail(self, reason: str) -> None:
        self._reusable = False
        if self._response is not None and not self._response.done():
            self._response.set_exception(NoResponse(reason))
        self.close()
