"""Connection limits and timeouts of the HTTP server, tested with real sockets.

The server marks a connection over a limit as
"refused" in the ASGI scope, and the app sends the error response.
"""

from __future__ import annotations

import asyncio
import socket
import sys
from contextlib import ExitStack, asynccontextmanager
from dataclasses import replace

import pytest
from starlette.responses import PlainTextResponse

from tests.support.clock import HANG_TIMEOUT_S
from veltrix.app.connections import ConnectionLimits, Connections, max_connections
from veltrix.app.http_server import listen_on, serve_http
from veltrix.app.process import run_on_fast_loop
from veltrix.observability.logging import captured
from veltrix.observability.metrics import Metrics

SHORT_TIMEOUTS = ConnectionLimits(
    total=100, per_address=100, headers_s=0.2, idle_s=0.2, unread_s=0.2, sweep_s=0.05
)
LONG_TIMEOUTS = replace(SHORT_TIMEOUTS, headers_s=600, idle_s=600)
REQUEST = b"GET / HTTP/1.1\r\nhost: x\r\n\r\n"

needs_several_addresses = pytest.mark.skipif(
    sys.platform != "linux", reason="only Linux has loopback addresses beyond 127.0.0.1"
)


@asynccontextmanager
async def serving(connection_limits, app=None):
    """Run a server with the given limits, and yield a `connect` function and the metrics."""

    async def default_app(scope, receive, send):
        refused = scope["state"].get("refused", "")
        headers = {"connection": "close"} if refused else {}
        await PlainTextResponse(refused, 503 if refused else 200, headers)(scope, receive, send)

    writers = []
    metrics = Metrics()
    with listen_on("http", "127.0.0.1", port=0, backlog=100) as listener:
        port = listener.getsockname()[1]

        async def connect(host="127.0.0.1"):
            reader, writer = await asyncio.open_connection("127.0.0.1", port, local_addr=(host, 0))
            writers.append(writer)
            return reader, writer

        connections = Connections(connection_limits, metrics)
        async with (
            asyncio.timeout(HANG_TIMEOUT_S),
            serve_http(app or default_app, [listener], 100, metrics, connections),
        ):
            try:
                yield connect, metrics
            finally:
                for writer in writers:
                    writer.transport.abort()


async def request_status(connection) -> bytes:
    """Send a request and return the status line of the response."""
    reader, writer = connection
    writer.write(REQUEST)
    head = await reader.readuntil(b"\r\n\r\n")
    length = int(head.lower().partition(b"content-length:")[2].split()[0])
    await reader.readexactly(length)
    return head.partition(b"\r\n")[0]


def closed_count(metrics, reason):
    """Return how many connections were closed early for this reason."""
    page = metrics.page()[0].decode()
    line = next(line for line in page.splitlines() if f'closed_total{{reason="{reason}"}}' in line)
    return float(line.split()[-1])


@pytest.mark.parametrize("first", [b"", REQUEST], ids=["at once", "after a request"])
async def test_incomplete_headers_time_out_with_408(first):
    async with serving(replace(SHORT_TIMEOUTS, idle_s=600)) as (connect, metrics):
        reader, writer = await connect()
        if first:
            assert await request_status((reader, writer)) == b"HTTP/1.1 200 OK"
        writer.write(b"GET / HTTP/1.1\r\nx-more: 1\r\n")
        assert (await reader.read()).startswith(b"HTTP/1.1 408 Request Timeout\r\n")
        assert closed_count(metrics, "slow") == 1


async def test_steadily_trickling_headers_time_out():
    async with serving(replace(SHORT_TIMEOUTS, idle_s=600)) as (connect, metrics):
        reader, writer = await connect()
        writer.write(b"GET / HTTP/1.1\r\n")
        receiving = asyncio.ensure_future(reader.read())
        while not receiving.done():
            writer.write(b"x-more: 1\r\n")
            await asyncio.wait([receiving], timeout=0.01)
        await asyncio.gather(receiving, return_exceptions=True)  # reset, if a line came after the answer
        assert closed_count(metrics, "slow") == 1


@pytest.mark.parametrize("sent", [b"", b"\r\n", REQUEST], ids=["silent", "empty lines", "after a request"])
async def test_idle_connections_are_closed(sent):
    """No response is sent, because a browser would mistake it for the response to its next request."""
    async with serving(replace(SHORT_TIMEOUTS, headers_s=600)) as (connect, metrics):
        reader, writer = await connect()
        if sent == REQUEST:
            assert await request_status((reader, writer)) == b"HTTP/1.1 200 OK"
        else:
            writer.write(sent)
        assert await reader.read() == b""
        assert closed_count(metrics, "slow") == 0


@needs_several_addresses
async def test_proxies_keep_idle_connections():
    """A proxy may send a request at any time, which must not race with the connection closing."""
    proxy_limits = replace(SHORT_TIMEOUTS, trusted_proxies=("127.0.0.1/32",), proxy_idle_s=600)
    async with serving(proxy_limits) as (connect, _):
        reader, writer = await connect()
        other, _ = await connect("127.0.0.2")
        assert await other.read() == b""
        writer.write(REQUEST)
        assert (await reader.readline()).startswith(b"HTTP/1.1 200")


async def test_connection_is_closed_when_client_stops_reading():
    response_ended = asyncio.Event()

    async def large_response_app(scope, receive, send):
        await send({"type": "http.response.start", "status": 200, "headers": []})
        for _ in range(100):  # returns at once when the client is gone
            await send({"type": "http.response.body", "body": bytes(1_000_000), "more_body": True})
        response_ended.set()

    async with serving(SHORT_TIMEOUTS, large_response_app) as (connect, metrics):
        _, writer = await connect()
        writer.transport.pause_reading()
        writer.write(REQUEST)
        await response_ended.wait()
        assert closed_count(metrics, "slow") == 1


async def test_slow_handler_does_not_trigger_client_timeouts():
    called, release = asyncio.Event(), asyncio.Event()

    async def blocking_app(scope, receive, send):
        called.set()
        await release.wait()
        await PlainTextResponse("")(scope, receive, send)

    async with serving(SHORT_TIMEOUTS, blocking_app) as (connect, _):
        slow = asyncio.ensure_future(request_status(await connect()))
        await called.wait()
        idle, _ = await connect()
        assert await idle.read() == b""  # the timeouts have elapsed
        release.set()
        assert await slow == b"HTTP/1.1 200 OK"


async def test_endless_headers_are_refused():
    """Headers are kept in memory until they are complete."""
    async with serving(LONG_TIMEOUTS) as (connect, _):
        reader, writer = await connect()
        writer.write(b"GET / HTTP/1.1\r\nx: ")
        for _ in range(65):
            writer.write(bytes(b"x" * 1024))
        assert (await reader.readline()) == b"HTTP/1.1 431 Request Header Fields Too Large\r\n"


@needs_several_addresses
async def test_address_over_its_limit_gets_429_until_a_connection_is_idle():
    called = asyncio.Semaphore(0)
    release = asyncio.Event()

    async def blocking_app(scope, receive, send):
        if "refused" in scope["state"]:
            await PlainTextResponse("", 429, {"connection": "close"})(scope, receive, send)
            return
        called.release()
        await release.wait()
        await PlainTextResponse("")(scope, receive, send)

    async with serving(replace(LONG_TIMEOUTS, per_address=3), blocking_app) as (connect, metrics):
        clients = [asyncio.ensure_future(request_status(await connect())) for _ in range(3)]
        for _ in clients:
            await called.acquire()
        assert await request_status(await connect()) == b"HTTP/1.1 429 Too Many Requests"
        assert closed_count(metrics, "address") == 1
        release.set()
        assert await asyncio.gather(*clients) == [b"HTTP/1.1 200 OK"] * 3
        assert await request_status(await connect("127.0.0.2")) == b"HTTP/1.1 200 OK"
        assert closed_count(metrics, "address") == 1
        while await request_status(await connect()) != b"HTTP/1.1 200 OK":
            pass


@needs_several_addresses
async def test_trusted_proxy_is_exempt_from_per_address_limit():
    async with serving(replace(LONG_TIMEOUTS, per_address=3, trusted_proxies=("127.0.0.0/30",))) as (
        connect,
        metrics,
    ):
        clients = [await connect("127.0.0.3") for _ in range(10)]
        assert [await request_status(client) for client in clients] == [b"HTTP/1.1 200 OK"] * 10
        assert closed_count(metrics, "address") == 0


async def test_full_server_evicts_idle_connections_and_logs_once():
    async with serving(replace(LONG_TIMEOUTS, total=20)) as (connect, metrics):
        with captured() as lines:
            clients = [await connect() for _ in range(20)]
            for _, writer in clients:
                writer.write(b"GET / HTTP/1.1\r\n")
            while await request_status(await connect()) != b"HTTP/1.1 200 OK":
                pass
        assert closed_count(metrics, "full") >= 1
        warnings = [line for line in lines if line["message"] == "connections_limited"]
        assert [(line["reason"], line["most"]) for line in warnings] == [("full", 20)]
        assert "\nveltrix_http_connections_limited 1.0\n" in metrics.page()[0].decode()


@pytest.mark.parametrize(
    ("files", "connections"), [(300, 150), (1024, 722), (20_000, 17_800), (None, 1_000_000)]
)
def test_connection_limit_reserves_file_descriptors(files, connections):
    """Running requests need descriptors for databases, mail and webhooks."""
    assert max_connections(files) == connections


def test_waiting_connections_are_accepted_together():
    """By itself, uvloop accepts one connection per iteration, so a burst would overflow the listen
    backlog.
    """

    async def count_loop_iterations(count):
        metrics = Metrics()
        iterations = 0
        connections = Connections(LONG_TIMEOUTS, metrics)
        with listen_on("http", "127.0.0.1", port=0, backlog=100) as listener, ExitStack() as clients:
            async with serve_http(PlainTextResponse(""), [listener], 100, metrics, connections):
                for _ in range(count):
                    clients.enter_context(socket.create_connection(listener.getsockname()))
                while connections.free_slots() > LONG_TIMEOUTS.total - count:
                    iterations += 1
                    await asyncio.sleep(0)
        return iterations

    assert run_on_fast_loop(asyncio.wait_for(count_loop_iterations(80), HANG_TIMEOUT_S)) < 20
