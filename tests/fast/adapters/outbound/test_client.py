"""How `HttpClient` reads responses and reuses connections. A local server sends canned bytes."""

from __future__ import annotations

import asyncio
import gzip
import threading
from contextlib import asynccontextmanager, closing, suppress
from dataclasses import dataclass, field

import pytest

from tests.support.platform import until
from veltrix.adapters.outbound import client as client_module
from veltrix.adapters.outbound.client import HttpClient, NoResponse
from veltrix.domain import limits

NO_CONTENT = b"HTTP/1.1 204 No Content\r\n\r\n"
FAILED = b"HTTP/1.1 500 No\r\ncontent-length: 0\r\n\r\n"
CLOSE = b""


@dataclass
class Server:
    client: HttpClient
    url: str = ""
    requests: list[bytes] = field(default_factory=list)
    connections: list[asyncio.StreamWriter] = field(default_factory=list)

    async def send(self, method: str = "POST"):
        return await self.client.request(method, self.url, {}, b"")


@asynccontextmanager
async def serving(*responses: bytes | None, then_close: bool = False, body_max_bytes: int | None = None):
    """Yield a server that sends one of these responses for each request, or nothing for None."""
    server = Server(HttpClient(None, body_max_bytes=body_max_bytes))
    remaining = iter(responses)

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        server.connections.append(writer)
        with closing(writer), suppress(OSError, asyncio.IncompleteReadError, asyncio.CancelledError):
            while True:
                server.requests.append(await reader.readuntil(b"\r\n\r\n"))
                response = next(remaining)
                writer.write(response or b"")
                if then_close or response == CLOSE:
                    return

    with closing(await asyncio.start_server(serve, "127.0.0.1", 0)) as listener:
        server.url = f"http://127.0.0.1:{listener.sockets[0].getsockname()[1]}/"
        try:
            yield server
        finally:
            await server.client.close()
            await until(lambda: all(writer.is_closing() for writer in server.connections))


@pytest.mark.parametrize(
    ("response", "status", "body", "reusable"),
    [
        (NO_CONTENT, 204, b"", True),
        (b"HTTP/1.1 200 OK\r\ncontent-length: 4\r\n\r\nfine", 200, b"fine", True),
        (b"HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n2\r\nfi\r\n2\r\nne\r\n0\r\n\r\n",
         200, b"fine", True),
        (b"HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: 4\r\n\r\nfine", 200, b"fine", False),
        (b"HTTP/1.0 200 OK\r\ncontent-length: 4\r\n\r\nfine", 200, b"fine", False),
        (b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 201 Created\r\ncontent-length: 0\r\n\r\n", 201, b"", True),
        (b"HTTP/1.1 103 Early Hints\r\nretry-after: 1\r\n\r\n" + NO_CONTENT, 204, b"", True),
        (FAILED + NO_CONTENT, 500, b"", False),
        (b"HTTP/1.1 204 OK\r\ncontent-security-policy: %s\r\n\r\n" % (b"x" * 12_000), 204, b"", True),
    ],
    ids=lambda value: str(value)[:60],
)  # fmt: skip
async def test_valid_responses_are_parsed(response, status, body, reusable):
    async with serving(response, FAILED) as server:
        first = await server.send()
        assert (first.status, first.headers.get("retry-after"), first.body) == (status, None, body)
        assert (await server.send()).status == 500
        assert len(server.connections) == (1 if reusable else 2)


async def test_a_body_without_a_length_ends_with_its_connection():
    async with serving(b"HTTP/1.1 500 Oops\r\n\r\nbecause", then_close=True) as server:
        assert (await server.send()).body == b"because"


async def test_a_response_to_no_request_closes_the_connection():
    async with serving(NO_CONTENT, FAILED) as server:
        await server.send()
        server.connections[0].write(NO_CONTENT)
        await until(server.connections[0].is_closing)
        assert (await server.send()).status == 500


async def test_a_response_that_arrives_with_the_end_of_a_body_is_not_taken_for_the_next():
    async with serving(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n", FAILED, body_max_bytes=2) as server:
        first = asyncio.create_task(server.send())
        await until(lambda: server.requests)
        await asyncio.sleep(0.01)
        server.connections[0].write(b"{}" + NO_CONTENT)
        assert (await first).body == b"{}"
        assert (await server.send()).status == 500


async def test_the_late_response_to_a_cancelled_request_is_not_taken_for_the_next():
    async with serving(None, FAILED) as server:
        waiting = asyncio.create_task(server.send())
        await until(lambda: server.requests)
        waiting.cancel()
        with pytest.raises(asyncio.CancelledError):
            await waiting
        assert (await server.send()).status == 500
        assert len(server.connections) == 2


@pytest.mark.parametrize("method", ["GET", "DELETE", "POST"])
async def test_a_request_is_not_resent_when_a_reused_connection_closes(method):
    async with serving(NO_CONTENT, CLOSE, NO_CONTENT) as server:
        await server.send(method)
        with pytest.raises(NoResponse, match="the connection was closed"):
            await server.send(method)
        assert len(server.requests) == 2


async def test_a_request_has_no_cookie_or_login_and_accepts_no_compression():
    async with serving(b"HTTP/1.1 204 OK\r\nset-cookie: a=b\r\n\r\n", NO_CONTENT) as server:
        server.url = server.url.replace("127.0.0.1", "ada:secret@localhost")
        await server.send()
        await server.send()
    _, *headers = server.requests[1].lower().strip().splitlines()
    assert [header.split(b":")[0] for header in headers] == [b"host", b"content-length"]


async def test_a_compressed_body_is_not_expanded():
    body = gzip.compress(bytes(100_000))
    head = b"HTTP/1.1 200 OK\r\ncontent-encoding: gzip\r\ncontent-length: %d\r\n\r\n" % len(body)
    async with serving(head + body, body_max_bytes=1_000_000) as server:
        assert (await server.send()).body == body


async def test_a_needed_body_beyond_the_limit_raises_no_response():
    async with serving(b"HTTP/1.1 200 OK\r\n\r\n12345", body_max_bytes=4) as server:
        with pytest.raises(NoResponse, match="too long"):
            await server.send()


@pytest.mark.parametrize(
    "response",
    [
        b"HTTP/1.1 101 Switching Protocols\r\nupgrade: x\r\nconnection: upgrade\r\n\r\n",
        b"HTTP/1.1 200 OK\r\ncontent-length: 1\r\ncontent-length: 2\r\n\r\nxx",
        b"HTTP/1.1 200 OK\r\ncontent-length: -1\r\n\r\n",
        b"HTTP/1.1 99999 OK\r\n\r\n", b"ICY 200 OK\r\n\r\n", b"\x16\x03\x01\x02\x00", b"\x00" * 64,
        b"HTTP/1.1 200 OK\r\nx: " + b"y" * (limits.OUTBOUND_HEADER_MAX_BYTES + 1),
    ],
    ids=lambda value: str(value)[:60],
)  # fmt: skip
async def test_malformed_response_raises_no_response(response):
    async with serving(response, FAILED) as server:
        with pytest.raises(NoResponse, match="not valid HTTP"):
            await server.send()
        assert (await server.send()).status == 500
        assert len(server.connections) == 2


async def test_the_first_requests_import_aiohttp_once_and_outside_the_event_loop(monkeypatch):
    threads = []
    import_module = client_module.import_module

    def recording_import(name):
        threads.append(threading.current_thread())
        return import_module(name)

    monkeypatch.setattr(client_module, "import_module", recording_import)
    async with serving(NO_CONTENT, NO_CONTENT) as server:
        await asyncio.gather(server.send(), server.send())
    assert len(threads) == 1
    assert threads[0] is not threading.current_thread()
