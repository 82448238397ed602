"""How processes come to listen, and to whom."""

from __future__ import annotations

import socket
import sys
from contextlib import ExitStack

import httpx
import pytest
from starlette.responses import Response

from veltrix.app.http_server import listen_beside, listen_on, open_to
from veltrix.ports.errors import Unavailable

TIMEOUT_S = 30


@pytest.mark.parametrize(
    ("host", "remedy"),
    [("127.0.0.1", "choose another port"), ("203.0.113.1", "choose an address of this machine")],
)
def test_what_cannot_be_listened_on_says_what_to_choose(host: str, remedy: str):
    """A port that is taken wants another port, a wrong address another address."""
    with listen_on("http", "127.0.0.1", 0, 1) as taken, pytest.raises(Unavailable, match=remedy):
        listen_on("http", host, taken.getsockname()[1], 1)


async def asked_from(origin: str, method: str, **headers: str) -> httpx.Headers:
    """What an API that is open to one website answers a script of this one."""
    app = open_to(Response(status_code=201, headers={"Location": "/v1/r1"}), ["https://www.example.org"])
    async with httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url="http://veltrix") as client:
        return (await client.request(method, "/", headers={"Origin": origin, **headers})).headers


async def test_scripts_of_a_named_website_may_register():
    """Its browser may send a key and a body of JSON, and read where the registration is."""
    wish = {"Access-Control-Request-Method": "POST"}
    wish["Access-Control-Request-Headers"] = "content-type,idempotency-key"
    preflight = await asked_from("https://www.example.org", "OPTIONS", **wish)
    assert preflight["access-control-allow-origin"] == "https://www.example.org"
    assert "POST" in preflight["access-control-allow-methods"]
    assert "idempotency-key" in preflight["access-control-allow-headers"]
    answer = await asked_from("https://www.example.org", "POST")
    assert answer["access-control-allow-origin"] == "https://www.example.org"
    assert "location" in answer["access-control-expose-headers"]


async def test_other_websites_may_not():
    """Without the header the browser keeps the answer to itself."""
    assert "access-control-allow-origin" not in await asked_from("https://evil.example", "POST")


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux spreads connections over sockets")
def test_processes_get_equally_many_connections():
    """Each socket beside the listener gets its share, nothing once it is closed, and the port stays taken."""
    with ExitStack() as stack:
        listener = stack.enter_context(listen_on("http", "127.0.0.1", 0, 1_000))
        sockets = [listener]
        for _ in range(3):
            beside = listen_beside(listener)
            assert beside is not None
            sockets.append(stack.enter_context(beside))
            beside.listen(1_000)

        def accepted(connections):
            address = listener.getsockname()
            for _ in range(connections):
                stack.enter_context(socket.create_connection(address, TIMEOUT_S))
            return [sum(1 for _ in _accepted(each)) for each in sockets]

        assert min(accepted(400)) > 40
        sockets.pop().close()
        assert sum(accepted(100)) == 100
        with pytest.raises(Unavailable, match="stop the program"):
            listen_on("http", "127.0.0.1", listener.getsockname()[1], 1)


def _accepted(listener):
    """Closes what has connected."""
    listener.setblocking(False)
    while True:
        try:
            listener.accept()[0].close()
        except BlockingIOError:
            return
        yield
