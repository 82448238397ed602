"""A test client for server-sent events."""

from __future__ import annotations

import asyncio
import json
from typing import Any

from tests.support.clock import within
from tests.support.platform import Platform


class StreamClient:
    """Reads an event stream directly from the ASGI application.

    Clear `reading` to simulate a stalled client.
    """

    def __init__(self, platform: Platform, path: str, last_id: str = "", method: str = "GET") -> None:
        headers = [(b"last-event-id", last_id.encode())] if last_id else []
        self.scope: dict[str, Any] = {
            "type": "http", "method": method, "path": path, "query_string": b"", "headers": headers,
            "client": ("127.0.0.1", 1), "root_path": "",
        }  # fmt: skip
        self.status = 0
        self.text = ""
        self.data_arrived = asyncio.Event()
        self.reading = asyncio.Event()
        self.reading.set()
        self._disconnected = asyncio.Event()
        self._request_sent = False
        self.task = asyncio.create_task(platform.service.app(self.scope, self._receive, self._send))

    async def _receive(self):
        if not self._request_sent:
            self._request_sent = True
            return {"type": "http.request", "body": b"", "more_body": False}
        await self._disconnected.wait()
        return {"type": "http.disconnect"}

    async def _send(self, message):
        await self.reading.wait()
        self.status = message.get("status", self.status)
        self.text += message.get("body", b"").decode()
        self.data_arrived.set()

    def disconnect(self):
        self._disconnected.set()

    @property
    def events(self):
        """The received events as (name, id, data)."""
        parsed = []
        for block in self.text.split("\n\n"):
            fields = dict(
                line.split(": ", 1) for line in block.split("\n") if not line.startswith(":") and line
            )
            if "data" in fields:
                parsed.append((fields.get("event"), fields.get("id"), json.loads(fields["data"])))
        return parsed

    async def until(self, condition):
        """Wait until the condition holds, checking it whenever data arrives."""
        async with within(30):
            while not condition():
                self.data_arrived.clear()
                await self.data_arrived.wait()
