"""The server's HTTP/1.x implementation, tested with real sockets."""

from __future__ import annotations

import asyncio
import json
import random
import re
import socket
import struct
from contextlib import asynccontextmanager
from typing import NamedTuple
from unittest.mock import patch

import pytest

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.platform import fast_settings, order_body, running_platform
from veltrix.app.connections import ConnectionLimits, Connections
from veltrix.app.http_server import listen_on, serve_http
from veltrix.observability.metrics import NullMetrics

LONG_TIMEOUTS = ConnectionLimits(total=100, per_address=100, headers_s=600, idle_s=600)
CHUNK = 10_000


async def echo(scope, receive, send):
    """An ASGI app that echoes the request.

    The query parameters `status`, `stream` and `header` shape the response.
    """
    options = dict(pair.split("=") for pair in scope["query_string"].decode().split("&") if pair)
    body = b""
    more_body = True
    while more_body:
        message = await receive()
        if message["type"] == "http.disconnect":
            return
        body = body + message["body"]
        more_body = message["more_body"]
    received = {"method": scope["method"], "path": scope["path"], "body": body.decode()}
    content = json.dumps(received).encode()
    headers = [(b"x-more", options.get("header", "").replace("LF", "\n").encode())]
    if "stream" not in options:
        headers.append((b"content-length", b"%d" % len(content)))
    await send({"type": "http.response.start", "status": int(options.get("status", 200)), "headers": headers})
    if "stream" in options:
        for start in range(0, len(content), CHUNK):
            await send(
                {"type": "http.response.body", "body": content[start : start + CHUNK], "more_body": True}
            )
        content = b""
    await send({"type": "http.response.body", "body": content})


@asynccontextmanager
async def connected(app=echo):
    """Serve the app, and yield the reader and writer of a connection to it."""
    with listen_on("http", "127.0.0.1", port=0, backlog=100) as listener:
        port = listener.getsockname()[1]
        connections = Connections(LONG_TIMEOUTS, NullMetrics())
        async with (
            asyncio.timeout(HANG_TIMEOUT_S),
            serve_http(app, [listener], 100, NullMetrics(), connections),
        ):
            reader, writer = await asyncio.open_connection("127.0.0.1", port, limit=2**20)
            try:
                yield reader, writer
            finally:
                writer.transport.abort()


class Response(NamedTuple):
    status: int
    headers: dict[str, str]
    body: str


async def read_response(reader, *, bodiless=False) -> Response:
    """Return the status, headers and body of the next response."""
    head = (await reader.readuntil(b"\r\n\r\n")).decode().splitlines()
    headers = dict(line.lower().split(": ", 1) for line in head[1:] if line)
    status = int(head[0].split()[1])
    body = b""
    if bodiless:
        pass
    elif "content-length" in headers:
        body = await reader.readexactly(int(headers["content-length"]))
    elif headers.get("transfer-encoding") == "chunked":
        while size := int(await reader.readline(), 16):
            body += await reader.readexactly(size)
            await reader.readexactly(2)
        await reader.readexactly(2)
    else:
        body = await reader.read()
    return Response(status, headers, body.decode())


def raw_request(target="/", body=b"", method="POST", version="1.1", extra_headers=b"") -> bytes:
    head = f"{method} {target} HTTP/{version}\r\nHost: x\r\nContent-Length: {len(body)}\r\n".encode()
    return head + extra_headers + b"\r\n" + body


@pytest.mark.parametrize("query", ["", "?stream=1"], ids=["whole", "in parts"])
@pytest.mark.parametrize("size", [0, 5, 500_000])
async def test_bodies_of_any_size_round_trip_on_one_connection(query, size):
    async with connected() as (reader, writer):
        for _ in range(2):
            writer.write(raw_request(f"/caf%C3%A9{query}", b"x" * size))
            status, headers, body = await read_response(reader)
            assert status == 200
            assert "date" in headers
            assert "connection" not in headers
            assert json.loads(body) == {"method": "POST", "path": "/café", "body": "x" * size}


async def test_chunked_body_sent_byte_by_byte_is_reassembled():
    async with connected() as (reader, writer):
        writer.write(b"POST / HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n")
        for byte in b"3\r\nabc\r\n2\r\nde\r\n0\r\n\r\n":
            writer.write(bytes([byte]))
            await asyncio.sleep(0)
        assert json.loads((await read_response(reader)).body)["body"] == "abcde"


@pytest.mark.parametrize("size", [30_000, 100_000])
async def test_pipelined_requests_are_answered_in_order(size):
    """The sizes include bodies larger than the read-ahead buffer."""
    async with connected() as (reader, writer):
        writer.write(b"".join(raw_request(f"/{number}", b"x" * size) for number in range(20)))
        for number in range(20):
            assert json.loads((await read_response(reader)).body)["path"] == f"/{number}"


async def test_expect_header_gets_100_continue():
    async with connected() as (reader, writer):
        head, _, body = raw_request("/", b"abc", extra_headers=b"Expect: 100-continue\r\n").partition(
            b"\r\n\r\n"
        )
        writer.write(head + b"\r\n\r\n")
        assert await reader.readuntil(b"\r\n\r\n") == b"HTTP/1.1 100 Continue\r\n\r\n"
        writer.write(body)
        assert json.loads((await read_response(reader)).body)["body"] == "abc"


@pytest.mark.parametrize(("method", "status"), [("HEAD", 200), ("GET", 204), ("GET", 304)])
async def test_head_204_and_304_responses_omit_the_body(method, status):
    async with connected() as (reader, writer):
        writer.write(raw_request(f"/?stream=1&status={status}", method=method) + raw_request("/next"))
        actual_status, headers, _ = await read_response(reader, bodiless=True)
        assert actual_status == status
        assert "transfer-encoding" not in headers
        assert json.loads((await read_response(reader)).body)["path"] == "/next"


@pytest.mark.parametrize("query", ["", "?stream=1"], ids=["whole", "in parts"])
async def test_http_1_0_response_is_not_chunked_and_closes_connection(query):
    async with connected() as (reader, writer):
        writer.write(raw_request(f"/{query}", b"abc", version="1.0"))
        _, headers, body = await read_response(reader)
        assert headers["connection"] == "close"
        assert "transfer-encoding" not in headers
        assert json.loads(body)["body"] == "abc"
        assert await reader.read() == b""


async def test_requests_after_connection_close_are_ignored():
    async with connected() as (reader, writer):
        writer.write(raw_request("/last", extra_headers=b"Connection: close\r\n") + raw_request("/ignored"))
        _, headers, body = await read_response(reader)
        assert (headers["connection"], json.loads(body)["path"]) == ("close", "/last")
        assert await reader.read() == b""


async def test_http2_upgrade_offer_is_ignored():
    async with connected() as (reader, writer):
        offer = b"Connection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: AAMA\r\n"
        writer.write(raw_request("/first", b"abc", extra_headers=offer) + raw_request("/second"))
        responses = [json.loads((await read_response(reader)).body) for _ in range(2)]
        assert [response["path"] for response in responses] == ["/first", "/second"]
        assert responses[0]["body"] == "abc"


@pytest.mark.parametrize(
    "garbage",
    [
        b"no request\r\n\r\n",
        b"GET http://[/ HTTP/1.1\r\nHost: x\r\n\r\n",
        b"POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\nno length\r\n",
    ],
    ids=["request line", "URL", "body"],
)
async def test_malformed_request_is_refused_after_earlier_ones_are_answered(garbage):
    async with connected() as (reader, writer):
        writer.write(garbage)
        assert (await read_response(reader)).status == 400
        assert await reader.read() == b""
    async with connected() as (reader, writer):
        writer.write(raw_request("/before") + b"no request\r\n\r\n")
        assert json.loads((await read_response(reader)).body)["path"] == "/before"
        assert await reader.read() == b""


async def refusing_app(scope, receive, send):
    """Respond with 413 without reading the body."""
    headers = [(b"connection", b"close"), (b"content-length", b"3")]
    await send({"type": "http.response.start", "status": 413, "headers": headers})
    await send({"type": "http.response.body", "body": b"big"})


async def test_early_response_reaches_client_that_is_still_sending():
    """Closing at once would reset the connection, and proxies would say "502 Bad Gateway" instead."""
    async with connected(refusing_app) as (reader, writer):
        writer.write(raw_request(body=b"x" * 20_000_000))
        await writer.drain()
        status, _, body = await read_response(reader)
        assert (status, body) == (413, "big")
        assert await reader.read() == b"", "the connection must close"


async def test_trailers_of_chunked_body_are_ignored():
    async with connected() as (reader, writer):
        head = b"POST / HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n"
        writer.write(head + b"2\r\nhi\r\n0\r\nX-Sum: 1\r\n\r\n" + raw_request("/next"))
        assert json.loads((await read_response(reader)).body)["body"] == "hi"
        assert json.loads((await read_response(reader)).body)["path"] == "/next"


@pytest.mark.parametrize(("hosts", "version", "status"), [(0, "1.1", 400), (2, "1.1", 400), (0, "1.0", 200)])
async def test_http_1_1_requires_exactly_one_host_header(hosts, version, status):
    """See RFC 9112, section 3.2."""
    async with connected() as (reader, writer):
        writer.write(f"GET / HTTP/{version}\r\n".encode() + hosts * b"Host: x\r\n" + b"\r\n")
        response = await read_response(reader)
        assert response.status == status
        assert "date" in response.headers


async def test_half_closed_connection_still_gets_responses():
    async with connected() as (reader, writer):
        writer.write(raw_request("/1", b"abc") + raw_request("/2"))
        writer.write_eof()
        assert [json.loads((await read_response(reader)).body)["path"] for _ in range(2)] == ["/1", "/2"]
        assert await reader.read() == b""


async def test_encoded_slash_is_not_decoded():
    """A proxy that blocks `/metrics` does not recognize `%2fmetrics`."""
    async with connected() as (reader, writer):
        writer.write(raw_request("/tickets%2fmetrics%20a/b"))
        assert json.loads((await read_response(reader)).body)["path"] == "/tickets%2Fmetrics a/b"


async def failing_app(scope, receive, send):
    """Raise before the response starts or, for `/late`, in the middle of it."""
    if scope["path"] == "/late":
        await send({"type": "http.response.start", "status": 200, "headers": []})
        await send({"type": "http.response.body", "body": b"begin", "more_body": True})
    raise ValueError


async def test_app_error_gives_500_or_truncated_response():
    async with connected(failing_app) as (reader, writer):
        writer.write(raw_request("/early"))
        assert (await read_response(reader)).status == 500
    async with connected(failing_app) as (reader, writer):
        writer.write(raw_request("/late"))
        assert (await reader.read()).endswith(b"\r\n\r\n5\r\nbegin\r\n")


async def test_line_break_in_response_header_gives_500():
    async with connected() as (reader, writer):
        writer.write(raw_request("/?header=aLFset-cookie:b"))
        status, headers, body = await read_response(reader)
        assert status == 500
        assert sorted(headers) == ["connection", "content-length", "date"]
        assert body == ""


async def test_shutdown_completes_running_request_with_connection_close():
    began, release = asyncio.Event(), asyncio.Event()

    async def slow(scope, receive, send):
        began.set()
        await release.wait()
        await echo(scope, receive, send)

    async def read_summary(reader):
        _, headers, body = await read_response(reader)
        return headers["connection"], json.loads(body)["path"]

    with listen_on("http", "127.0.0.1", port=0, backlog=100) as listener:
        port = listener.getsockname()[1]
        connections = Connections(LONG_TIMEOUTS, NullMetrics())
        async with asyncio.timeout(HANG_TIMEOUT_S):
            async with serve_http(slow, [listener], 100, NullMetrics(), connections):
                idle, unused = await asyncio.open_connection("127.0.0.1", port)
                reader, writer = await asyncio.open_connection("127.0.0.1", port)
                writer.write(raw_request("/slow"))
                await began.wait()

                async def finish_after_idle_connection_closes():
                    assert await idle.read() == b""
                    release.set()
                    return await read_summary(reader)

                pending = asyncio.ensure_future(finish_after_idle_connection_closes())
            assert await pending == ("close", "/slow")
            unused.close()
            writer.close()


async def test_cached_static_responses_equal_those_of_the_app():
    """Each response is counted and has its own trace id, even when pipelined."""
    rng = random.Random(77)
    paths_served_by_app = []
    trace_ids = set()
    async with running_platform() as platform:

        async def app(scope, receive, send):
            paths_served_by_app.append(scope["path"])
            await platform.service.app(scope, receive, send)

        page = f"/e/{await platform.open_event()}"
        file = re.findall(r'"(/assets/[^"]+)"', (await platform.public.get(page)).text)[0]
        etag = (await platform.public.get(file)).headers["etag"]
        cases = []
        for method in ("GET", "HEAD"):
            for path in (file, file.partition("?")[0], "/r/worker.js"):
                for extra_headers in ({}, {"accept-encoding": "gzip"}, {"if-none-match": etag}):
                    headers = {"accept-encoding": "identity"} | extra_headers
                    async with platform.public.stream(method, path, headers=headers) as expected:
                        body = b"".join([part async for part in expected.aiter_raw()])
                    del expected.headers["x-trace-id"]
                    lines = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
                    cases.append(
                        (raw_request(path, method=method, extra_headers=lines.encode()), expected, body)
                    )
        with patch.object(platform.service.app, "_meters") as meters:
            async with connected(app) as (reader, writer):
                for _ in range(100):
                    pipeline = rng.choices(cases, k=3)
                    writer.write(b"".join(sent for sent, _, _ in pipeline))
                    for _, expected, body in pipeline:
                        status, headers, _ = await read_response(reader, bodiless=True)
                        trace_ids.add(headers.pop("x-trace-id"))
                        del headers["date"]
                        assert headers == {name: value.lower() for name, value in expected.headers.items()}
                        assert (status, await reader.readexactly(len(body))) == (expected.status_code, body)
    assert len(paths_served_by_app) < len(trace_ids) == meters.answered.call_count == 300


async def test_cached_service_worker_is_still_rate_limited():
    async with (
        running_platform(fast_settings(rate_per_address_per_s=0.001, rate_burst_per_address=5)) as platform,
        connected(platform.service.app) as (reader, writer),
    ):
        statuses = []
        for _ in range(7):
            writer.write(raw_request("/r/worker.js", method="GET"))
            statuses.append((await read_response(reader)).status)
    assert statuses == [200] * 5 + [429] * 2


@pytest.mark.parametrize("resets", [False, True], ids=["closed", "reset"])
@pytest.mark.parametrize(("queued_s", "is_read_served"), [(0.1, True), (2, False)])
async def test_client_that_leaves_the_intake_queue_loses_its_read_but_never_its_order(
    resets, queued_s, is_read_served
):
    async with running_platform() as platform:
        event = await platform.open_event()
        intake, app = platform.service.foundation.submitter.gateway.intake, platform.service.app
        order = json.dumps(order_body("Ada")).encode()
        as_json = b"Content-Type: application/json\r\n"

        for request in (
            raw_request(f"/v1/events/{event}", method="GET"),
            raw_request(f"/v1/events/{event}/registrations", order, extra_headers=as_json),
        ):
            is_queued = asyncio.Event()

            async def wait_in_queue(*_, is_queued=is_queued):
                is_queued.set()
                await asyncio.sleep(queued_s)
                return True

            with (
                patch.object(intake, "wait_to_be_read", wait_in_queue),
                patch.object(app, "_meters") as meters,
            ):
                async with connected(app) as (_, writer):
                    writer.write(request)
                    await is_queued.wait()
                    if resets:
                        linger = struct.pack("ii", 1, 0)
                        writer.get_extra_info("socket").setsockopt(
                            socket.SOL_SOCKET, socket.SO_LINGER, linger
                        )
                    writer.close()
                    await asyncio.sleep(queued_s + 1)
            assert meters.answered.called == (is_read_served or request.startswith(b"POST"))

        assert len((await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]) == 1
