"""A mail server and a webhook receiver that use hardly any CPU time, each as a separate process.

`python -m benchmarks.notify_sinks smtp|http` listens on a free port, prints it, and ends when its standard
input does. Their answers are valid for a sender, and nothing is stored.
"""

from __future__ import annotations

import asyncio
import re
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

import psutil
import uvloop

_GREETING = b"220 sink.test\r\n"
_EHLO_REPLY = b"250-sink.test\r\n250-PIPELINING\r\n250-8BITMIME\r\n250-SMTPUTF8\r\n250 SIZE 50000000\r\n"
_OK = b"250 2.1.0 fine\r\n"
_START_DATA = b"354 go on\r\n"
_ACCEPTED = b"250 2.0.0 kept\r\n"
_END = b"\r\n.\r\n"
_HTTP_RESPONSE = b"HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nContent-Length: 2\r\n\r\nok"
_SLOW = re.compile(rb"post /slow(\d+)")


class SmtpSink(asyncio.Protocol):
    """Accepts MAIL, RCPT and DATA, as one group or separately, and every message."""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._write = transport.write  # type: ignore[attr-defined]  # uvloop's transport is duck-typed
        self._tail = b""
        self._in_message = False
        self._write(_GREETING)

    def data_received(self, data: bytes) -> None:
        """Reply to SMTP commands, and discard message data up to its terminator."""
        if self._in_message:
            if not data.endswith(_END) and not (self._tail + data[:5]).endswith(_END):
                self._tail = data[-4:]
                return
            self._in_message, self._tail = False, b""
            self._write(_ACCEPTED)
        elif data.endswith(b"DATA\r\n"):
            self._in_message = True
            self._write(_OK * (data.count(b"\n") - 1) + _START_DATA)
        elif data.startswith((b"EHLO", b"HELO")):
            self._write(_EHLO_REPLY)
        elif data.startswith(b"QUIT"):
            self._write(b"221 2.0.0 bye\r\n")
        else:
            self._write(b"250 2.0.0 fine\r\n")


class HttpSink(asyncio.Protocol):
    """Answers 200 to every POST, after ten seconds if the path begins with /slow10."""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = transport
        self._buffer = b""

    def data_received(self, data: bytes) -> None:
        """Split requests by their length."""
        self._buffer = self._buffer + data if self._buffer else data
        while True:
            end = self._buffer.find(b"\r\n\r\n")
            if end < 0:
                return
            head = self._buffer[:end].lower()
            header_index = head.find(b"content-length:")
            length = int(head[header_index + 15 :].split(b"\r\n", 1)[0]) if header_index >= 0 else 0
            if len(self._buffer) < end + 4 + length:
                return
            slow = _SLOW.match(head)
            self._buffer = self._buffer[end + 4 + length :]
            if slow:
                asyncio.get_running_loop().call_later(float(slow.group(1)), self._respond)
            else:
                self._respond()
            if not self._buffer:
                return

    def _respond(self) -> None:
        if not self._transport.is_closing():
            self._transport.write(_HTTP_RESPONSE)  # type: ignore[attr-defined]  # as above


async def _serve(kind: str) -> None:
    loop = asyncio.get_running_loop()
    server = await loop.create_server(SmtpSink if kind == "smtp" else HttpSink, "127.0.0.1", 0, backlog=1024)
    sys.stdout.write(f"{server.sockets[0].getsockname()[1]}\n")
    sys.stdout.flush()
    await loop.run_in_executor(None, sys.stdin.read)


@dataclass(frozen=True, slots=True)
class Sink:
    """A running receiver."""

    port: int
    process: psutil.Process

    def cpu_s(self) -> float:
        """Return the receiver's CPU time so far."""
        times = self.process.cpu_times()
        return float(times.user + times.system)


@contextmanager
def sink(kind: str) -> Iterator[Sink]:
    """Run a receiver in its own process until the caller is done."""
    process = subprocess.Popen(
        [sys.executable, "-m", "benchmarks.notify_sinks", kind],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
    )
    assert process.stdout is not None
    try:
        yield Sink(int(process.stdout.readline()), psutil.Process(process.pid))
    finally:
        process.communicate()


if __name__ == "__main__":
    uvloop.run(_serve(sys.argv[1]))
