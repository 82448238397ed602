"""A test webhook receiver that verifies signatures and responds in configurable ways."""

from __future__ import annotations

import asyncio
import base64
import json
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any

from aiohttp import web
from standardwebhooks import Webhook, WebhookVerificationError

KEY = bytes(range(32))
SECRET = "whsec_" + base64.b64encode(KEY).decode()
Behaviour = Callable[[web.Request], Awaitable[web.StreamResponse]]
GIGABYTE = 1024**3
CLOSING = web.AppKey("closing", asyncio.Event)


async def accept(_: web.Request) -> web.StreamResponse:
    return web.Response(status=204)


def respond_with(status: int, text: str = "", **headers: str) -> Behaviour:
    """Return a handler with a fixed response. Underscores in header names become hyphens."""
    header_fields = {name.replace("_", "-"): value for name, value in headers.items()}

    async def behave(_: web.Request) -> web.StreamResponse:
        return web.Response(status=status, text=text, headers=header_fields)

    return behave


async def hang(request: web.Request) -> web.StreamResponse:
    """Send no response until the receiver shuts down."""
    await request.app[CLOSING].wait()
    return web.Response()


async def reset(request: web.Request) -> web.StreamResponse:
    """Read everything, then reset the connection."""
    assert request.transport is not None
    request.transport.abort()
    return web.Response()


async def close_after_body(request: web.Request) -> web.StreamResponse:
    """Read the request, then close the connection cleanly without responding."""
    assert request.transport is not None
    request.transport.close()
    return web.Response()


async def truncated_response(request: web.Request) -> web.StreamResponse:
    """Send status 200 and part of the body, then close the connection."""
    response = web.StreamResponse(headers={"content-length": "100"})
    await response.prepare(request)
    await response.write(b"only this")
    assert request.transport is not None
    request.transport.close()
    return response


def drip(status_line: bool) -> Behaviour:
    """Return a handler that sends its response one byte at a time, and never finishes.

    With `status_line`, only the status line is complete, and the first header never ends. Otherwise the
    headers are complete too, and the body never ends.
    """

    async def behave(request: web.Request) -> web.StreamResponse:
        transport = request.transport
        assert transport is not None
        if not status_line:
            transport.write(b"HTTP/1.1 200 OK\r\ncontent-length: 100000\r\n\r\n")
        else:
            transport.write(b"HTTP/1.1 200 OK\r\nx-slow: ")
        while not transport.is_closing():
            transport.write(b"x")
            await asyncio.sleep(0.02)
        return web.Response()

    return behave


@dataclass
class Receiver:
    """Records webhook requests, and answers them with `behaviour`."""

    behaviour: Behaviour = accept
    url: str = ""
    ids: list[str] = field(default_factory=list)
    """The `webhook-id` header of each request."""
    requests: list[tuple[dict[str, str], bytes]] = field(default_factory=list)
    invalid_signatures: int = 0
    made_up_time: bool = False
    """Whether the sender uses a fake clock, so that the age of its timestamps cannot be checked."""
    peers: set[object] = field(default_factory=set)
    """The client address and port of each connection."""
    streamed_bytes: int = 0
    request_arrived: asyncio.Event = field(default_factory=asyncio.Event)

    async def handle(self, request: web.Request) -> web.StreamResponse:
        """Record and verify a request, then delegate to `behaviour`."""
        body = await request.read()
        assert request.transport is not None
        self.peers.add(request.transport.get_extra_info("peername"))
        headers = {name.lower(): value for name, value in request.headers.items()}
        self.requests.append((headers, body))
        self.invalid_signatures += not self.verified(headers, body)
        self.ids.append(headers["webhook-id"])
        self.request_arrived.set()
        return await self.behaviour(request)

    def verified(self, headers: dict[str, str], body: bytes) -> bool:
        """Verify the signature with the reference library, ignoring the timestamp's age if `made_up_time`."""
        if self.made_up_time:
            at = datetime.fromtimestamp(int(headers["webhook-timestamp"]), UTC)
            signed = Webhook(SECRET).sign(headers["webhook-id"], at, body.decode())
            return signed in headers["webhook-signature"].split(" ")
        try:
            Webhook(SECRET).verify(body, headers)
        except WebhookVerificationError:
            return False
        return True

    async def endless(self, request: web.Request) -> web.StreamResponse:
        """Stream a 1 GiB response until the client disconnects."""
        response = web.StreamResponse(headers={"content-length": str(GIGABYTE)})
        await response.prepare(request)
        block = b"x" * 65_536
        try:
            while self.streamed_bytes < GIGABYTE:
                await response.write(block)
                self.streamed_bytes += len(block)
        except OSError:
            pass
        return response

    def facts(self) -> list[dict[str, Any]]:
        """Return the parsed request bodies."""
        return [json.loads(body) for _, body in self.requests]


@asynccontextmanager
async def running_receiver(
    behaviour: Behaviour = accept, *, made_up_time: bool = False
) -> AsyncIterator[Receiver]:
    receiver = Receiver(behaviour, made_up_time=made_up_time)
    app = web.Application()
    app[CLOSING] = asyncio.Event()
    app.router.add_post("/{tail:.*}", receiver.handle)
    runner = web.AppRunner(app, access_log=None, shutdown_timeout=0.0)
    await runner.setup()
    site = web.TCPSite(runner, "127.0.0.1", 0)
    await site.start()
    receiver.url = f"http://127.0.0.1:{runner.addresses[0][1]}/hooks"
    try:
        yield receiver
    finally:
        app[CLOSING].set()
        await runner.cleanup()


@asynccontextmanager
async def aborting_server() -> AsyncIterator[str]:
    """Yield the URL of a server that aborts every connection before reading from it."""

    async def close(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.transport.abort()

    server = await asyncio.start_server(close, "127.0.0.1", 0)
    async with server:
        yield f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}/"
