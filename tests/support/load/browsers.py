"""Runs the load generator's simulated browsers against a platform, recording requests or altering
responses.
"""

from __future__ import annotations

import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from typing import Any

from tests.support.platform import FAST_SETTINGS, Platform, running_platform
from tests.support.serving import served_app
from veltrix.lab.browsers.command import execute
from veltrix.lab.browsers.options import BrowserOptions
from veltrix.lab.browsers.report import BrowserReport
from veltrix.lab.load.options import SINGLES_ONLY, LoadOptions

_BROWSER_OPTIONS = ("payment", "events", "over_s", "typing_s", "reloads", "proxy")


@dataclass
class RecordedRequest:
    method: str
    path: str
    query: str
    headers: dict[str, str]
    address: str
    at_s: float
    body: bytes = b""


@dataclass
class RecordingShop:
    """An ASGI wrapper around a platform that records unauthenticated requests.

    `intercept` may return a status, body and headers to send instead. `rewrite_body` alters response bodies.
    """

    platform: Platform
    url: str = ""
    requests: list[RecordedRequest] = field(default_factory=list)
    intercept: Callable[[RecordedRequest], tuple[Any, ...] | None] = lambda _: None
    rewrite_body: Callable[[bytes], bytes] | None = None

    async def __call__(self, scope: Any, receive: Any, send: Any) -> None:
        headers = {name.decode(): value.decode() for name, value in scope["headers"]}
        query = scope["query_string"].decode()
        address = scope["client"][0]
        request = RecordedRequest(scope["method"], scope["path"], query, headers, address, time.monotonic())
        if "authorization" in headers:
            return await self.platform.service.app(scope, receive, send)
        self.requests.append(request)
        if (response := self.intercept(request)) is not None:
            await send({"type": "http.response.start", "status": response[0], "headers": response[2:]})
            return await send({"type": "http.response.body", "body": response[1]})

        async def record() -> Any:
            message = await receive()
            request.body += message.get("body", b"")
            return message

        async def send_rewritten(message: Any) -> None:
            if "headers" in message:
                message["headers"] = [pair for pair in message["headers"] if pair[0] != b"content-length"]
            await send(message | ({"body": self.rewrite_body(message["body"])} if "body" in message else {}))

        if self.rewrite_body is not None:
            scope["headers"] = [pair for pair in scope["headers"] if pair[0] != b"accept-encoding"]
        return await self.platform.service.app(
            scope, record, send if self.rewrite_body is None else send_rewritten
        )

    async def browse(self, people: int, event: str = "", **changes: Any) -> BrowserReport:
        """Let `people` browsers buy one ticket each, for this event or a new one."""
        options = {"reloads": 0.0} | {name: changes.pop(name) for name in _BROWSER_OPTIONS if name in changes}
        url = f"{self.url}/e/{event}" if event else self.url
        defaults = {
            "url": url,
            "capacity": 3,
            "waitlist": None,
            "pools": 1,
            "mix": SINGLES_ONLY,
            "timeout_s": 120,
        }
        load = LoadOptions(api_key=self.platform.key, registrants=people, **defaults | changes)
        return await execute(BrowserOptions(load=load, **options))


@asynccontextmanager
async def served_shop(settings: Any = FAST_SETTINGS) -> AsyncIterator[RecordingShop]:
    """Serve a new platform on a loopback port, and yield the wrapper that records its requests."""
    async with running_platform(settings) as platform:
        shop = RecordingShop(platform)
        async with served_app(shop) as shop.url:
            yield shop
