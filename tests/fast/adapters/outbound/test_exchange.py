"""Tests of response parsing and connection reuse in `HttpConnection`, the minimal HTTP/1.1 client for
webhooks.

A local server sends canned bytes.
"""

from __future__ import annotations

import asyncio
from contextlib import asynccontextmanager

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.support.platform import until
from veltrix.adapters.outbound.exchange import ClientResponse, HttpConnection, NoResponse
from veltrix.domain import limits

TIMEOUT_S = 15.0
REQUEST = b"POST / HTTP/1.1\r\nhost: x\r\ncontent-length: 2\r\n\r\n{}"


@asynccontextmanager
async def connected(*responses: bytes, then_close: bool = False):
    """Yield a connection to a server that sends one of these responses for each request."""

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            for response in responses:
                await reader.readuntil(b"{}")
                writer.write(response)
                await writer.drain()
            if not then_close:
                await reader.read()
        except (OSError, asyncio.IncompleteReadError, asyncio.CancelledError):
            pass  # the test is over
        finally:
            writer.close()

    server = await asyncio.start_server(serve, "127.0.0.1", 0)
    async with server:
        port = server.sockets[0].getsockname()[1]
        _, exchange = await asyncio.get_running_loop().create_connection(HttpConnection, "127.0.0.1", port)
        try:
            yield exchange
        finally:
            exchange.close()


@pytest.mark.parametrize(
    ("response", "status", "beginning", "reusable"),
    [
        (b"HTTP/1.1 204 No Content\r\n\r\n", 204, b"", True),
        (b"HTTP/1.1 200 OK\r\ncontent-length: 4\r\n\r\nfine", 200, b"fine", True),
        (b"HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n2\r\nfi\r\n2\r\nne\r\n0\r\n\r\n",
         200, b"fine", True),
        (b"HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: 4\r\n\r\nfine", 200, b"fine", False),
        (b"HTTP/1.0 200 OK\r\ncontent-length: 4\r\n\r\nfine", 200, b"fine", False),
        (b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 201 Created\r\ncontent-length: 0\r\n\r\n", 201, b"", True),
        (b"HTTP/1.1 103 Early Hints\r\nretry-after: 1\r\n\r\nHTTP/1.1 204 Done\r\n\r\n", 204, b"", True),
    ],
)  # fmt: skip
async def test_valid_responses_are_parsed(response, status, beginning, reusable):
    async with connected(response) as exchange:
        assert await exchange.send(REQUEST, TIMEOUT_S) == ClientResponse(
            status, retry_after=None, body=beginning
        )
        assert exchange.reusable is reusable


async def test_a_body_without_a_length_ends_with_its_connection():
    async with connected(b"HTTP/1.1 500 Oops\r\n\r\nbecause", then_close=True) as exchange:
        assert await exchange.send(REQUEST, TIMEOUT_S) == ClientResponse(
            status=500, retry_after=None, body=b"because"
        )
        assert not exchange.reusable


async def test_one_connection_serves_consecutive_requests():
    responses = [b"HTTP/1.1 %d X\r\ncontent-length: 1\r\n\r\n%d" % (200 + n, n) for n in range(4)]
    async with connected(*responses) as exchange:
        for number in range(4):
            response = await exchange.send(REQUEST, TIMEOUT_S)
            assert (response.status, response.body) == (200 + number, b"%d" % number)


async def test_extra_response_makes_the_connection_unusable():
    two_responses = (
        b"HTTP/1.1 500 No\r\ncontent-length: 0\r\n\r\nHTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n"
    )
    async with connected(two_responses) as exchange:
        assert (await exchange.send(REQUEST, TIMEOUT_S)).status == 500
        assert not exchange.reusable


async def test_data_received_while_idle_makes_the_connection_unusable():
    async with connected(b"HTTP/1.1 204 OK\r\n\r\n") as exchange:
        await exchange.send(REQUEST, TIMEOUT_S)
        exchange.data_received(b"HTTP/1.1 200 OK\r\n\r\n")
        assert not exchange.reusable


async def test_a_connection_that_closed_while_idle_is_not_used_again():
    async with connected(b"HTTP/1.1 204 OK\r\n\r\n", then_close=True) as exchange:
        await exchange.send(REQUEST, TIMEOUT_S)
        await until(lambda: not exchange.reusable)


async def test_cancelled_request_makes_the_connection_unusable():
    async with connected() as exchange:
        waiting = asyncio.create_task(exchange.send(REQUEST, TIMEOUT_S))
        await asyncio.sleep(0)
        waiting.cancel()
        with pytest.raises(asyncio.CancelledError):
            await waiting
        assert not exchange.reusable


@pytest.mark.parametrize(
    "response",
    [
        b"HTTP/1.1 101 Switching Protocols\r\nupgrade: x\r\nconnection: upgrade\r\n\r\n",
        b"HTTP/1.1 200 OK\r\ncontent-length: 1\r\ncontent-length: 2\r\n\r\nxx",
        b"HTTP/1.1 200 OK\r\ncontent-length: -1\r\n\r\n",
        b"HTTP/1.1 99999 OK\r\n\r\n", b"ICY 200 OK\r\n\r\n", b"\x16\x03\x01\x02\x00", b"\x00" * 64,
        b"HTTP/1.1 200 OK\r\nx: " + b"y" * (limits.OUTBOUND_HEAD_MAX_BYTES + 1),
    ],
)  # fmt: skip
async def test_malformed_response_raises_no_response(response):
    async with connected(response) as exchange:
        with pytest.raises(NoResponse):
            await exchange.send(REQUEST, TIMEOUT_S)
        assert not exchange.reusable


class FakeTransport:
    """A transport that discards data and records whether it was closed."""

    def __init__(self) -> None:
        self.closed = False

    def write(self, data: bytes) -> None:
        """Discard the data."""

    def abort(self) -> None:
        self.closed = True

    def is_closing(self) -> bool:
        return self.closed


RESPONSE_FRAGMENTS = st.one_of(
    st.binary(max_size=80),
    st.sampled_from(
        [b"HTTP/1.1 200 OK\r\n", b"HTTP/1.1 503 No\r\n", b"retry-after: 7\r\n", b"content-length: 3\r\n",
         b"transfer-encoding: chunked\r\n", b"\r\n", b"3\r\nabc\r\n", b"0\r\n\r\n", b"abc",
         b"HTTP/1.1 100 C\r\n\r\n"]
    ),
)  # fmt: skip


@given(st.lists(RESPONSE_FRAGMENTS, max_size=12), st.booleans())
def test_arbitrary_bytes_give_a_valid_response_or_raise_no_response(parts, breaks):

    async def play() -> None:
        exchange = HttpConnection()
        transport = FakeTransport()
        exchange.connection_made(transport)  # type: ignore[arg-type] # a partial transport
        sending = asyncio.create_task(exchange.send(REQUEST, TIMEOUT_S))
        await asyncio.sleep(0)
        for part in parts:
            if not transport.closed:
                exchange.data_received(part)
        exchange.connection_lost(OSError() if breaks else None)
        try:
            response = await sending
        except NoResponse:
            assert transport.closed
        else:
            assert 200 <= response.status <= 999
            assert len(response.body) <= limits.WEBHOOK_EXCERPT_BYTES
        assert not exchange.reusable

    asyncio.run(play())
