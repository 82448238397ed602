"""An SMTP connection after greeting and login, which pipelines commands and reads replies (RFC 2920).

It tracks whether the write buffer was flushed to the operating system. If the connection is lost before the
end of a message was flushed, that message certainly did not arrive.
"""

from __future__ import annotations

import asyncio
from typing import Final

from veltrix.adapters.smtp.answers import CLOSING, SmtpReply

ANSWER_MAX_BYTES: Final = 32 * 1024


class SmtpConnectionLost(Exception):
    """The connection is lost or does not speak SMTP. `flushed` says whether the write buffer was empty."""

    def __init__(self, reason: str, *, flushed: bool) -> None:
        super().__init__(reason)
        self.flushed = flushed


class ReplyTimeout(SmtpConnectionLost):
    """The server did not reply in time."""


class Conversation(asyncio.Protocol):
    """Takes over a connection after greeting, TLS and login."""

    def __init__(self, transport: asyncio.Transport) -> None:
        self._transport = transport
        self._loop = asyncio.get_running_loop()
        self._partial = b""
        self._lines: list[bytes] = []
        self._replies: list[SmtpReply] = []
        self._expected_replies = 0
        self._waiter: asyncio.Future[None] | None = None
        self._flushed = True
        self._failure = ""
        # Make the transport call `pause_writing` whenever data stays buffered. The limit is not 0, because
        # the TLS transport pauses once it holds that much, which would always be true.
        transport.set_write_buffer_limits(high=1, low=0)
        transport.set_protocol(self)

    @property
    def usable(self) -> bool:
        """Whether another command can be sent: the connection is open and had no unexpected answers."""
        return not self._failure and not self._transport.is_closing()

    async def exchange(self, commands: bytes, reply_count: int, deadline_s: float) -> list[SmtpReply]:
        """Write commands and return `reply_count` replies, or fewer if the server announces that it closes.

        Raises `SmtpConnectionLost`, or `ReplyTimeout` after the deadline (by the loop's clock). The
        connection is then closed.
        """
        if not self.usable:
            raise SmtpConnectionLost(self._failure or "the server closed the connection", flushed=False)
        self._expected_replies = reply_count
        self._waiter = self._loop.create_future()
        timer = self._loop.call_at(deadline_s, self._expire)
        self._transport.write(commands)
        try:
            await self._waiter
        except asyncio.CancelledError:
            self.abort()
            raise
        finally:
            timer.cancel()
            self._waiter = None
            self._expected_replies = 0
        replies, self._replies = self._replies, []
        return replies

    def abort(self) -> None:
        """Close the connection at once, without sending the rest."""
        self._failure = self._failure or "the connection was dropped"
        self._transport.abort()

    def send_and_close(self, commands: bytes) -> None:
        """Write without waiting for an answer, then close at once: the event loop may end before the server
        has closed TLS."""
        if self.usable:
            self._transport.write(commands)
            self.abort()

    def pause_writing(self) -> None:
        """Record that the write buffer has unsent data."""
        self._flushed = False

    def resume_writing(self) -> None:
        """Record that the write buffer is empty again."""
        self._flushed = True

    def data_received(self, data: bytes) -> None:
        """Parse the complete reply lines and buffer the rest."""
        if self._partial:
            data = self._partial + data
        lines = data.split(b"\n")
        self._partial = lines.pop()
        for line in lines:
            self._parse_line(line)
        if len(self._partial) + sum(map(len, self._lines)) > ANSWER_MAX_BYTES:
            self._fail("an answer is too long")

    def eof_received(self) -> None:
        self._fail("the server closed the connection")

    def connection_lost(self, exc: Exception | None) -> None:
        self._fail("the server closed the connection" if exc is None else "the connection was lost")

    def _parse_line(self, line: bytes) -> None:
        code, separator = line[:3], line[3:4]
        if not code.isdigit() or separator not in (b" ", b"-", b"", b"\r"):
            self._fail("the server does not speak SMTP")
            return
        if separator == b"-":
            self._lines.append(line[4:])
            return
        text = line[4:]
        if self._lines:
            text = b"\n".join([*self._lines, text])
            self._lines = []
        reply = SmtpReply(int(code), text)
        waiter = self._waiter
        if waiter is None or waiter.done():
            self._fail("the server sent an unexpected answer")  # usually that it closes an idle connection
            return
        self._replies.append(reply)
        if len(self._replies) >= self._expected_replies or reply.code == CLOSING:
            waiter.set_result(None)

    def _expire(self) -> None:
        waiter = self._waiter
        if waiter is not None and not waiter.done():
            waiter.set_exception(ReplyTimeout("the server did not answer in time", flushed=self._flushed))
        self.abort()

    def _fail(self, reason: str) -> None:
        self._failure = self._failure or reason
        waiter = self._waiter
        if waiter is not None and not waiter.done():
            waiter.set_exception(SmtpConnectionLost(reason, flushed=self._flushed))
        if not self._transport.is_closing():
            self._transport.abort()
