"""Runs the in-memory platform behind a real HTTP server, for clients built from the OpenAPI description."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

import uvicorn

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.platform import Platform, fast_settings, order_body
from veltrix.adapters.memory import MemoryMembers
from veltrix.domain.identifiers import notice_id
from veltrix.ports.access import Scope
from veltrix.ports.notification.notices import WEBHOOK, Notice, PlannedNotices
from veltrix.ports.registration import ConsolePorts


@dataclass
class Server:
    """The server's URL and API key, and the ids of its sample data."""

    url: str
    key: str
    event: str
    links: list[str]
    """The secret tokens with which buyers access the `registrations`."""
    registrations: list[str]
    polling_tokens: list[str]
    """The tokens for polling the results of two asynchronous registrations."""
    endpoint: str
    signing_secret_id: str
    """The id of the webhook endpoint's signing secret."""
    notice: str
    """The id of a queued webhook delivery."""


async def _add_sample_data(platform: Platform, url: str) -> Server:
    """Create an open event with registrations in several states, a webhook endpoint and a notice."""
    platform.key = await platform.new_key(*Scope)
    platform.organizer = platform.client(platform.key)
    questions = [
        {"key": "diet", "label": "Diet?", "scope": "seat"},
        {"key": "news", "label": "?", "kind": "boolean"},
    ]
    event = await platform.open_event(
        slug="fair",
        pools=[{"key": "main", "capacity": 6}],
        waitlist={"size": 50_000},
        holds={"ttl_s": 86_400},
        form={"version": 1, "questions": questions},
        seats_per_registration=50,
    )
    # Three orders of two tickets fill the event, and the other five join the waitlist.
    responses = [await platform.register(event, order_body(f"P{number}", 2)) for number in range(8)]
    registration_bodies = [response.json() for response in responses]
    for body in registration_bodies[:2]:
        await platform.public.post(f"/v1/registrations/{body['link']}/confirm")
    async_response = await platform.register(event, order_body("Late"), prefer="respond-async")
    created = await platform.organizer.post("/v1/endpoints", json={"url": "https://crm.example.org/hooks"})
    endpoint = created.json()["endpoint"]
    endpoint_id = endpoint["id"]
    # Queue a webhook delivery (a notice) by hand, because no notification service runs.
    webhook_notice_id = notice_id(partition=0, seq=1, recipient=endpoint_id, channel=WEBHOOK)
    now_ms = platform.clock.now_ms()
    notice = Notice(
        webhook_notice_id,
        "acme",
        event,
        partition=0,
        seq=1,
        kind="event.opened",
        registration="",
        recipient=endpoint_id,
        channel=WEBHOOK,
        key_id="",
        created_ms=now_ms,
    )
    await platform.notices.record(0, after_seq=0, upto_seq=1, planned=PlannedNotices([notice]))
    refused_response = await platform.register(
        event, order_body("Many", 50) | {"form_version": 9}, prefer="respond-async"
    )
    return Server(
        url,
        platform.key,
        event,
        [body["link"] for body in registration_bodies],
        [body["registration"]["id"] for body in registration_bodies],
        [response.headers["location"].rpartition("/")[2] for response in (async_response, refused_response)],
        endpoint["id"],
        endpoint["secrets"][0]["id"],
        notice.id,
    )


class _ServerThread(threading.Thread):
    """A thread that runs the server in its own event loop."""

    def __init__(self) -> None:
        super().__init__(name="house", daemon=True)  # the name is arbitrary
        self.ready = threading.Event()
        self.server: Server | None = None
        self._uvicorn: uvicorn.Server | None = None

    def run(self) -> None:
        asyncio.run(self._serve())

    async def _serve(self) -> None:
        settings = fast_settings(rate_per_address_per_s=1e9, rate_burst_per_address=1e9)
        platform = Platform(settings, console=ConsolePorts(MemoryMembers()))
        await platform.start_processing()
        await platform.service.start()
        config = uvicorn.Config(
            platform.service.app, port=0, http="httptools", ws="none", lifespan="off", access_log=False,
            log_config=None, server_header=False, proxy_headers=False, timeout_graceful_shutdown=2,
        )  # fmt: skip
        self._uvicorn = uvicorn.Server(config)
        serving = asyncio.create_task(self._uvicorn.serve())
        while not self._uvicorn.started:  # noqa: ASYNC110 - uvicorn has no event for it
            await asyncio.sleep(0.01)
        port = self._uvicorn.servers[0].sockets[0].getsockname()[1]
        self.server = await _add_sample_data(platform, f"http://127.0.0.1:{port}")
        self.ready.set()
        await serving
        await platform.service.stop()
        await platform.stop_processing()

    def stop(self) -> None:
        """Stop the server, and wait for the thread to exit."""
        if self._uvicorn is not None:
            self._uvicorn.should_exit = True
        self.join(HANG_TIMEOUT_S)


@contextmanager
def serving() -> Iterator[Server]:
    """Serve a platform with sample data in a thread until the block ends."""
    thread = _ServerThread()
    thread.start()
    assert thread.ready.wait(HANG_TIMEOUT_S), "the server did not start in time"
    assert thread.server is not None
    try:
        yield thread.server
    finally:
        thread.stop()
