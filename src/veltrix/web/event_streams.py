"""Server-sent events.

A client has no queue. It is woken when there is something new, and reads the latest state when it can. A
slow client skips states and slows nobody down.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final, Protocol

from starlette.types import Receive, Send

from veltrix.ports.system import Clock
from veltrix.web.meters import Meters
from veltrix.web.problems import Problem
from veltrix.web.requests import Call, received

HEARTBEAT: Final = b": beat\n\n"
_EVENT: Final = b"event:"
END: Final = b'event: end\ndata: {"reason":"stopping"}\n\n'
_BEGIN: Final = b": begin\n\n"
_RETRY: Final = b"retry: 2000\n"
"""Sent with the first event, because some clients take a frame with only this field for an event without
data."""
_WOKEN_AT_ONCE: Final = 250
_STUCK_BEATS: Final = 4


class Source(Protocol):
    """The source of a stream's events."""

    def join(self, client: Client) -> None:
        """Add a client, to be woken when there is something new."""
        ...

    def leave(self, client: Client) -> None:
        """Remove a client."""
        ...

    async def news(self, seen: str) -> tuple[bytes, str, bool] | None:
        """The event after the one with the id `seen`: its bytes, its id, and whether it is the last. None:
        nothing new."""
        ...


class Client:
    """The client of one stream. `changed`: woken by more than heartbeats since its source last looked."""

    __slots__ = ("_future", "_woken", "beats", "changed", "task")

    def __init__(self) -> None:
        self._future: asyncio.Future[None] | None = None
        self._woken = False
        self.beats = 0
        self.changed = True
        self.task: asyncio.Task[None] | None = None

    def wake(self) -> None:
        """Wake the client, because something may have changed. Calls before it runs count as one."""
        self.changed = True
        self._resume()

    def beat(self) -> None:
        """Wake the client for a heartbeat."""
        self.beats += 1
        self._resume()

    def _resume(self) -> None:
        self._woken = True
        if self._future is not None and not self._future.done():
            self._future.set_result(None)

    async def wait(self) -> None:
        """Wait until woken."""
        if not self._woken:
            self._future = asyncio.get_running_loop().create_future()
            await self._future
            self._future = None
        self._woken = False


@dataclass(slots=True)
class Stream:
    """An answer that is a stream of events."""

    hub: Hub
    source: Source
    seen: str
    status: int = 200

    async def send(self, call: Call, send: Send) -> None:
        """Send the headers, then events until the client disconnects or the process stops."""
        headers = [
            (b"content-type", b"text/event-stream; charset=utf-8"),
            (b"cache-control", b"no-store"),
            (b"x-accel-buffering", b"no"),  # proxies must not buffer events
            (b"x-trace-id", call.trace_id.encode()),
        ]
        try:
            await send({"type": "http.response.start", "status": 200, "headers": headers})
            if call.method != "HEAD":
                await self.hub.run(self.source, self.seen, call.receive, send)
            await send({"type": "http.response.body", "body": b""})
        finally:
            self.hub.left()


class Hub:
    """All open streams: limits their number, sends heartbeats, and ends them when the process stops."""

    def __init__(self, clock: Clock, most: int, heartbeat_s: float, meters: Meters) -> None:
        self._clock = clock
        self._most = most
        self._heartbeat_s = heartbeat_s
        self._meters = meters
        self._clients: dict[Client, None] = {}
        self._count = 0
        self.stopping = False

    def __len__(self) -> int:
        return self._count

    def admit(self, source: Source, seen: str) -> Stream:
        """A stream for another client. Raises `Problem` too_many_streams."""
        if self._count >= self._most:
            self._meters.turned_away("too_many_streams")
            raise Problem("too_many_streams").retry_after(10)
        self._count += 1
        return Stream(self, source, seen[:128])

    def left(self) -> None:
        """A stream has ended."""
        self._count -= 1

    @property
    def count(self) -> int:
        """The number of open streams."""
        return self._count

    async def run(self, source: Source, seen: str, receive: Receive, send: Send) -> None:
        """Send events to one client until it disconnects."""
        client = Client()
        client.task = asyncio.current_task()
        self._clients[client] = None
        source.join(client)
        retry = _RETRY
        try:
            await send({"type": "http.response.body", "body": _BEGIN, "more_body": True})
            while not self.stopping:
                found = await source.news(seen)
                if found is not None:
                    event, seen, last = found
                    if event.startswith(_EVENT):  # else it is a comment
                        event, retry = retry + event, b""
                    await _write(client, send, event)
                    if last:
                        return
                await client.wait()
                if client.beats:
                    if is_disconnected(receive):
                        return
                    await _write(client, send, HEARTBEAT)
            await _write(client, send, retry + END)
        finally:
            source.leave(client)
            self._clients.pop(client, None)

    async def beat(self) -> None:
        """Send heartbeats to all clients, spread over the interval.

        A heartbeat finds dead connections. A client that did not take the last few has a full buffer, and
        is dropped.
        """
        while True:
            clients = list(self._clients)
            self._meters.gauge("stream_clients", self._count)
            slices = [clients[at : at + _WOKEN_AT_ONCE] for at in range(0, len(clients), _WOKEN_AT_ONCE)]
            for some in slices:
                for client in some:
                    client.beat()
                    if client.beats > _STUCK_BEATS and client.task is not None:
                        client.task.cancel()
                await asyncio.sleep(self._heartbeat_s / len(slices))
            if not slices:
                await asyncio.sleep(self._heartbeat_s)

    async def stop(self) -> None:
        """End every stream with a final event."""
        self.stopping = True
        await wake_all(list(self._clients))


async def _write(client: Client, send: Send, chunk: bytes) -> None:
    """Write to a client, and wait while its buffer is full. Success proves that it is alive."""
    await send({"type": "http.response.body", "body": chunk, "more_body": True})
    client.beats = 0


async def wake_all(clients: Iterable[Client]) -> None:
    """Wake clients in groups, so that requests do not wait for ten thousand writes."""
    for number, client in enumerate(clients, start=1):
        client.wake()
        if number % _WOKEN_AT_ONCE == 0:
            await asyncio.sleep(0)


def is_disconnected(receive: Receive) -> bool:
    """Whether the client has disconnected. A task waiting for that would cost a kilobyte per client."""
    for _ in range(2):  # the first message may still be the request's empty body
        message = received(receive)
        if message is None:
            return False
        if message["type"] == "http.disconnect":
            return True
    return False


def event_of(name: str, data: bytes, identity: str = "") -> bytes:
    """An event as bytes; `data` is one line of JSON."""
    head = f"event: {name}\n" + (f"id: {identity}\n" if identity else "")
    return head.encode() + b"data: " + data + b"\n\n"


def last_id(call: Call) -> str:
    """The last event id that the client has."""
    return call.headers.get(b"last-event-id", b"").decode("latin-1")
