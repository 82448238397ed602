"""Shared fixtures for webhook tests."""

from __future__ import annotations

import asyncio.selector_events
import ipaddress
import ssl

import pytest
from aiohttp import web

from tests.support.conformance.certificates import Authority


@pytest.fixture(autouse=True)
def loopback_only(monkeypatch):
    """Block non-loopback connections, so that a bug in the address guard cannot reach another host."""
    connect = asyncio.selector_events.BaseSelectorEventLoop.sock_connect

    async def checked(loop, sock, address):
        assert ipaddress.ip_address(address[0]).is_loopback, f"a test connects to {address[0]}"
        await connect(loop, sock, address)

    monkeypatch.setattr(asyncio.selector_events.BaseSelectorEventLoop, "sock_connect", checked)


@pytest.fixture
async def tls_receiver(tmp_path):
    """Run an HTTPS receiver on 127.0.0.1. Yield its URL, the CA file and the received webhook ids."""
    authority = Authority(tmp_path)
    certificate, key = authority.issue("receiver")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    arrived: list[str] = []

    async def receive(request: web.Request) -> web.Response:
        arrived.append(request.headers["webhook-id"])
        return web.Response(status=204)

    app = web.Application()
    app.router.add_post("/", receive)
    runner = web.AppRunner(app, access_log=None, shutdown_timeout=0.0)
    await runner.setup()
    await web.TCPSite(runner, "127.0.0.1", 0, ssl_context=context).start()
    yield f"https://127.0.0.1:{runner.addresses[0][1]}/", authority.file, arrived
    await runner.cleanup()
