"""Listening sockets and CORS headers of the HTTP server."""

from __future__ import annotations

import socket
import sys
from contextlib import ExitStack

import httpx
import pytest
from starlette.responses import Response

from tests.support.clock import HANG_TIMEOUT_S
from veltrix.app.http_server import listen_on, reuse_port_socket, with_cors
from veltrix.ports.errors import Unavailable


@pytest.mark.parametrize(
    ("host", "remedy"),
    [("127.0.0.1", "choose another port"), ("203.0.113.1", "choose an address of this machine")],
)
def test_bind_failure_suggests_another_port_or_address(host: str, remedy: str):
    with listen_on("http", "127.0.0.1", port=0, backlog=1) as taken, pytest.raises(Unavailable, match=remedy):
        listen_on("http", host, taken.getsockname()[1], 1)


async def response_headers_for(origin: str, method: str, **headers: str) -> httpx.Headers:
    """Return the response headers for a request from `origin` to an app that allows one origin."""
    app = with_cors(Response(status_code=201, headers={"Location": "/v1/r1"}), ["https://www.example.org"])
    async with httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url="http://veltrix") as client:
        return (await client.request(method, "/", headers={"Origin": origin, **headers})).headers


async def test_allowed_origin_gets_cors_headers():
    preflight_headers = {"Access-Control-Request-Method": "POST"}
    preflight_headers["Access-Control-Request-Headers"] = "content-type,idempotency-key"
    preflight = await response_headers_for("https://www.example.org", "OPTIONS", **preflight_headers)
    assert preflight["access-control-allow-origin"] == "https://www.example.org"
    assert "POST" in preflight["access-control-allow-methods"]
    assert "idempotency-key" in preflight["access-control-allow-headers"]
    headers = await response_headers_for("https://www.example.org", "POST")
    assert headers["access-control-allow-origin"] == "https://www.example.org"
    assert "location" in headers["access-control-expose-headers"]


async def test_other_origin_gets_no_cors_header():
    assert "access-control-allow-origin" not in await response_headers_for("https://evil.example", "POST")


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux spreads connections over sockets")
def test_processes_get_equally_many_connections():
    """Connections are spread over the open sockets that share the port, and no other listener can take it."""
    with ExitStack() as stack:
        listener = stack.enter_context(listen_on("http", "127.0.0.1", port=0, backlog=1_000))
        sockets = [listener]
        for _ in range(3):
            sibling = reuse_port_socket(listener)
            assert sibling is not None
            sockets.append(stack.enter_context(sibling))
            sibling.listen(1_000)

        def count_accepted(connections):
            address = listener.getsockname()
            for _ in range(connections):
                stack.enter_context(socket.create_connection(address, HANG_TIMEOUT_S))
            return [sum(1 for _ in _accept_pending(sock)) for sock in sockets]

        assert min(count_accepted(400)) > 40
        sockets.pop().close()
        assert sum(count_accepted(100)) == 100
        with pytest.raises(Unavailable, match="stop the program"):
            listen_on("http", "127.0.0.1", listener.getsockname()[1], 1)


def _accept_pending(listener):
    """Accept and close all pending connections, yielding once for each."""
    listener.setblocking(False)
    while True:
        try:
            listener.accept()[0].close()
        except BlockingIOError:
            return
        yield
