"""Tests for `SmtpChannel` pipelining against scripted raw servers, which can misbehave in ways that an SMTP
server library cannot.

A mail ends as `ACCEPTED`, `REFUSED` (final), `NOT_SENT` (safe to retry) or `UNKNOWN` (it may have arrived).
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager

import pytest
import uvloop

from tests.support.notification.smtp import ACCEPTED, plain_mail
from veltrix.adapters.smtp import Security, SmtpChannel
from veltrix.ports.notification.channel import SendOutcome

pytestmark = pytest.mark.extended

Script = Callable[[asyncio.StreamReader, asyncio.StreamWriter], Awaitable[None]]
LARGE_MESSAGE = b"Subject: big\r\n\r\n" + b"x" * 76 + b"\r\n" + (b"y" * 76 + b"\r\n") * 400_000
"""A message of about 31 MB, which does not fit into the socket buffers."""


@asynccontextmanager
async def scripted_channel(script: Script, **options) -> AsyncIterator[SmtpChannel]:
    """Yield a channel to a server that greets, offers PIPELINING and then runs the script."""

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(b"220 raw.test\r\n")
        assert (await reader.readline()).startswith(b"EHLO")
        writer.write(b"250-raw.test\r\n250-PIPELINING\r\n250 8BITMIME\r\n")
        try:
            await script(reader, writer)
        except (ConnectionError, asyncio.IncompleteReadError):
            pass
        finally:
            writer.close()

    server = await asyncio.start_server(serve, "127.0.0.1", 0)
    async with server:
        channel = SmtpChannel("127.0.0.1", server.sockets[0].getsockname()[1], Security.NONE, **options)
        try:
            yield channel
        finally:
            await channel.close()


async def read_message(reader: asyncio.StreamReader) -> bytes:
    """Read the message up to its final dot."""
    return await reader.readuntil(b"\r\n.\r\n")


async def read_envelope(reader: asyncio.StreamReader) -> bytes:
    """Read the pipelined MAIL, RCPT and DATA commands without replying in between."""
    return await reader.readuntil(b"DATA\r\n")


@pytest.mark.usefixtures("idle_time")
async def test_envelope_is_pipelined_and_the_message_waits_for_354():
    sent_too_early: list[bytes] = []

    async def script(reader, writer):
        assert await read_envelope(reader) == (
            b"MAIL FROM:<no-reply@tickets.example>\r\nRCPT TO:<ada@example.org>\r\nDATA\r\n"
        )
        writer.write(b"250 fine\r\n250 fine\r\n")
        try:
            async with asyncio.timeout(0.1):
                sent_too_early.append(await reader.read(100))
        except TimeoutError:
            pass
        writer.write(b"354 go on\r\n")
        await read_message(reader)
        writer.write(b"250 kept\r\n")
        await reader.read()

    async with scripted_channel(script) as channel:
        assert await channel.send(plain_mail()) == ACCEPTED
    assert sent_too_early == []


async def test_fragmented_and_multiline_replies_are_parsed():

    async def script(reader, writer):
        await read_envelope(reader)
        for piece in (b"25", b"0-two\r", b"\n250 lines\r\n250 fi", b"ne\r\n35", b"4-go\r\n354", b" on\r\n"):
            writer.write(piece)
            await writer.drain()
            await asyncio.sleep(0)
        await read_message(reader)
        writer.write(b"250\r\n")
        await reader.read()

    async with scripted_channel(script) as channel:
        assert await channel.send(plain_mail()) == ACCEPTED


async def test_354_after_a_rejected_recipient_gets_an_empty_message():

    async def script(reader, writer):
        await read_envelope(reader)
        writer.write(b"250 fine\r\n550 5.1.1 unknown\r\n354 go on\r\n")
        assert await reader.readline() == b".\r\n"
        writer.write(b"554 no valid recipients\r\n")
        assert await reader.readline() == b"RSET\r\n"
        writer.write(b"250 fine\r\n")
        await read_envelope(reader)
        writer.write(b"250 fine\r\n250 fine\r\n354 go on\r\n")
        assert await read_message(reader) == b"Subject: x\r\n\r\nbody\r\n.\r\n"
        writer.write(b"250 kept\r\n")
        await reader.read()

    async with scripted_channel(script, connections=1) as channel:
        attempt = await channel.send(plain_mail())
        assert attempt.sent == SendOutcome.REFUSED
        assert attempt.detail == "RCPT: 550 5.1.1"
        assert attempt.bounced is True
        assert await channel.send(plain_mail()) == ACCEPTED


@pytest.mark.parametrize(
    "loop_factory", [asyncio.new_event_loop, uvloop.new_event_loop], ids=["asyncio", "uvloop"]
)
@pytest.mark.parametrize("failure", ["reset", "hang"])
def test_partly_transmitted_message_gives_not_sent(failure, loop_factory):
    """The server cannot have received the final dot, so the outcome is certain."""

    async def script(reader, writer):
        await read_envelope(reader)
        writer.write(b"250 fine\r\n250 fine\r\n354 go on\r\n")
        await reader.readexactly(1000)
        if failure == "reset":
            writer.transport.abort()
        else:
            await asyncio.wait([asyncio.get_running_loop().create_future()], timeout=5.0)

    async def check():
        async with scripted_channel(script, timeout_s=1.0) as channel:
            attempt = await channel.send(plain_mail(LARGE_MESSAGE))
            assert attempt.sent is SendOutcome.NOT_SENT
            assert "before the whole message had left" in attempt.detail

    with asyncio.Runner(loop_factory=loop_factory) as runner:
        runner.run(check())


async def test_rejection_during_the_message_gives_refused():

    async def script(reader, writer):
        await read_envelope(reader)
        writer.write(b"250 fine\r\n250 fine\r\n354 go on\r\n")
        await reader.readexactly(1000)
        writer.write(b"552 5.3.4 too much\r\n")
        await writer.drain()
        while await reader.read(65_536):
            pass

    async with scripted_channel(script) as channel:
        attempt = await channel.send(plain_mail(LARGE_MESSAGE))
        assert (attempt.sent, attempt.detail) == (SendOutcome.REFUSED, "content: 552 5.3.4")


async def test_unsolicited_reply_closes_the_idle_connection():
    disconnected = asyncio.Event()

    async def script(reader, writer):
        await read_envelope(reader)
        writer.write(b"250 fine\r\n250 fine\r\n354 go on\r\n")
        await read_message(reader)
        writer.write(b"250 kept\r\n")
        await writer.drain()
        await asyncio.sleep(0)
        writer.write(b"421 4.4.2 idle for too long\r\n")
        await reader.read()
        disconnected.set()

    async with scripted_channel(script, connections=1) as channel:
        assert await channel.send(plain_mail()) == ACCEPTED
        await disconnected.wait()
        assert await channel.send(plain_mail()) == ACCEPTED


@pytest.mark.parametrize("reply", [b"250-more\r\n" * 10_000, b"2" * 100_000, b"HTTP/1.1 400 Bad\r\n"])
async def test_oversized_or_malformed_reply_gives_not_sent(reply):

    async def script(reader, writer):
        await read_envelope(reader)
        writer.write(reply)
        await reader.read()

    async with scripted_channel(script) as channel:
        attempt = await channel.send(plain_mail())
        assert attempt.sent is SendOutcome.NOT_SENT


async def test_malformed_reply_after_the_message_gives_unknown():

    async def script(reader, writer):
        await read_envelope(reader)
        writer.write(b"250 fine\r\n250 fine\r\n354 go on\r\n")
        await read_message(reader)
        writer.write(b"thanks!\r\n")
        await reader.read()

    async with scripted_channel(script) as channel:
        assert (await channel.send(plain_mail())).sent is SendOutcome.UNKNOWN


async def test_retries_deliver_every_mail_once_through_a_throttling_relay():
    accepted: list[bytes] = []

    async def script(reader, writer):
        for _ in range(3):
            await read_envelope(reader)
            writer.write(b"250 fine\r\n250 fine\r\n354 go on\r\n")
            accepted.append(await read_message(reader))
            writer.write(b"250 kept\r\n")
        await read_envelope(reader)
        writer.write(b"421 4.7.0 too many on this connection\r\n")
        await writer.drain()

    async with scripted_channel(script, connections=2) as channel:
        waiting = [plain_mail(b"Subject: %d\r\n\r\n" % number) for number in range(20)]
        rounds = 0
        while waiting:
            rounds += 1
            assert rounds < 40
            attempts = await asyncio.gather(*(channel.send(mail) for mail in waiting))
            assert {attempt.sent for attempt in attempts} <= {SendOutcome.ACCEPTED, SendOutcome.NOT_SENT}
            assert not any(attempt.own_fault for attempt in attempts if attempt.sent is SendOutcome.NOT_SENT)
            waiting = [
                mail
                for mail, attempt in zip(waiting, attempts, strict=True)
                if attempt.sent is SendOutcome.NOT_SENT
            ]
    assert len(accepted) == 20
    assert len(set(accepted)) == 20


async def test_cancelled_waiter_passes_the_connection_to_the_next(monkeypatch):
    """One send is cancelled while it waits, and another just as it is handed the only connection."""
    begun, release = asyncio.Event(), asyncio.Event()

    async def script(reader, writer):
        while True:
            await read_envelope(reader)
            begun.set()
            await release.wait()
            writer.write(b"250 fine\r\n250 fine\r\n354 go on\r\n")
            await read_message(reader)
            writer.write(b"250 kept\r\n")

    async with scripted_channel(script, connections=1) as channel:
        first = asyncio.create_task(channel.send(plain_mail()))
        await begun.wait()
        waiting, next_in_line, last = (asyncio.create_task(channel.send(plain_mail())) for _ in range(3))
        await asyncio.sleep(0)
        waiting.cancel()
        release_slot = channel._release_slot
        monkeypatch.setattr(channel, "_release_slot", lambda: (release_slot(), next_in_line.cancel()))
        release.set()
        assert await last == await first == ACCEPTED
        assert waiting.cancelled() and next_in_line.cancelled()
        assert await channel.send(plain_mail()) == ACCEPTED
