"""Server-sent events, for pages and API clients that follow live state such as free seats.

There is no queue per client. A client is woken when its source has changed, and then reads the latest state.
So a slow client skips intermediate states and never delays others.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final, Protocol

from starlette.types import Receive, Send

from veltrix.foundation.web.meters import Meters
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest, receive_nowait

HEARTBEAT: Final = b": beat\n\n"
_EVENT_PREFIX: Final = b"event:"
END: Final = b'event: end\ndata: {"reason":"stopping"}\n\n'
_BEGIN: Final = b": begin\n\n"
_RETRY: Final = b"retry: 2000\n"
"""Sent with the first event, because some clients mistake a frame with only this field for an event without
data."""
_WAKE_BATCH_SIZE: Final = 50
_PENDING_HEARTBEATS_MAX: Final = 4
"""A client is dropped after more than this many heartbeats without a successful write."""


class StreamSource(Protocol):
    """Produces the events of a stream, and wakes its clients when there is a new one."""

    def join(self, client: StreamClient) -> None:
        """Subscribe a client."""
        ...

    def leave(self, client: StreamClient) -> None: ...

    async def next_event(self, seen: str) -> tuple[bytes, str, bool] | None:
        """The event after the one with the id `seen`: its bytes, its id, and whether it is the last. None if
        there is no new event."""
        ...


class StreamClient:
    """One connected client.

    `changed` is true if `wake` was called since the source last checked for an event. `pending_heartbeats`
    counts the heartbeats since the last successful write.
    """

    __slots__ = ("_future", "_woken", "changed", "pending_heartbeats", "task")

    def __init__(self) -> None:
        self._future: asyncio.Future[None] | None = None
        self._woken = False
        self.pending_heartbeats = 0
        self.changed = True
        self.task: asyncio.Task[None] | None = None

    def wake(self) -> None:
        """Wake the client because its source may have changed. Calls before it runs are coalesced."""
        self.changed = True
        self._resume()

    def request_heartbeat(self) -> None:
        """Wake the client for a heartbeat."""
        self.pending_heartbeats += 1
        self._resume()

    def _resume(self) -> None:
        self._woken = True
        if self._future is not None and not self._future.done():
            self._future.set_result(None)

    async def wait(self) -> None:
        if not self._woken:
            self._future = asyncio.get_running_loop().create_future()
            await self._future
            self._future = None
        self._woken = False


@dataclass(slots=True)
class EventStreamResponse:
    """A `text/event-stream` response. `last_seen_id` identifies the client's last event."""

    hub: StreamHub
    source: StreamSource
    last_seen_id: str
    status: int = 200

    async def send(self, request: HttpRequest, send: Send) -> None:
        """Send the headers, then events until the client disconnects or the process stops."""
        headers = [
            (b"content-type", b"text/event-stream; charset=utf-8"),
            (b"cache-control", b"no-store"),
            (b"x-accel-buffering", b"no"),  # proxies must not buffer events
            (b"x-trace-id", request.trace_id.encode()),
        ]
        try:
            await send({"type": "http.response.start", "status": 200, "headers": headers})
            if request.method != "HEAD":
                await self.hub.run(self.source, self.last_seen_id, request.receive, send)
            await send({"type": "http.response.body", "body": b""})
        finally:
            self.hub.release_slot()


class StreamHub:
    """All open streams: limits their number, sends heartbeats, and ends them when the process stops."""

    def __init__(self, max_streams: int, heartbeat_s: float, meters: Meters) -> None:
        self._max_streams = max_streams
        self._heartbeat_s = heartbeat_s
        self._meters = meters
        self._clients: dict[StreamClient, None] = {}
        self._count = 0
        self.stopping = False

    def __len__(self) -> int:
        return self._count

    def admit(self, source: StreamSource, last_seen_id: str) -> EventStreamResponse:
        """Reserve a slot for a new stream and return its response. Raises `Problem` too_many_streams."""
        if self._count >= self._max_streams:
            self._meters.request_rejected("too_many_streams")
            raise Problem("too_many_streams").retry_after(10)
        self._count += 1
        return EventStreamResponse(self, source, last_seen_id[:128])

    def release_slot(self) -> None:
        """Release the slot that `admit` reserved."""
        self._count -= 1

    @property
    def count(self) -> int:
        return self._count

    async def run(self, source: StreamSource, last_seen_id: str, receive: Receive, send: Send) -> None:
        """Send events to one client until it disconnects."""
        client = StreamClient()
        client.task = asyncio.current_task()
        self._clients[client] = None
        source.join(client)
        retry = _RETRY
        try:
            await send({"type": "http.response.body", "body": _BEGIN, "more_body": True})
            while not self.stopping:
                update = await source.next_event(last_seen_id)
                if update is not None:
                    event, last_seen_id, is_last = update
                    if event.startswith(_EVENT_PREFIX):  # else it is a comment
                        event, retry = retry + event, b""
                    await _write(client, send, event)
                    if is_last:
                        return
                await client.wait()
                if is_disconnected(receive):
                    return
                if client.pending_heartbeats:
                    await _write(client, send, HEARTBEAT)
            await _write(client, send, retry + END)
        finally:
            source.leave(client)
            self._clients.pop(client, None)

    async def send_heartbeats(self) -> None:
        """Send heartbeats to all clients forever, spread over the interval.

        Heartbeats detect dead connections. A client that has not accepted the last few has a full buffer, and
        is dropped.
        """
        while True:
            clients = list(self._clients)
            self._meters.gauge("stream_clients", self._count)
            batches = [
                clients[start : start + _WAKE_BATCH_SIZE]
                for start in range(0, len(clients), _WAKE_BATCH_SIZE)
            ]
            for batch in batches:
                for client in batch:
                    client.request_heartbeat()
                    if client.pending_heartbeats > _PENDING_HEARTBEATS_MAX and client.task is not None:
                        client.task.cancel()
                await asyncio.sleep(self._heartbeat_s / len(batches))
            if not batches:
                await asyncio.sleep(self._heartbeat_s)

    async def stop(self) -> None:
        """End every stream with a final event."""
        self.stopping = True
        await wake_all(list(self._clients))


async def _write(client: StreamClient, send: Send, chunk: bytes) -> None:
    """Write to a client, and wait while its buffer is full. Success proves that it is alive."""
    await send({"type": "http.response.body", "body": chunk, "more_body": True})
    client.pending_heartbeats = 0


async def wake_all(clients: Iterable[StreamClient]) -> None:
    """Wake clients in batches, so that requests do not wait for ten thousand writes."""
    for number, client in enumerate(clients, start=1):
        client.wake()
        if number % _WAKE_BATCH_SIZE == 0:
            await asyncio.sleep(0)


def is_disconnected(receive: Receive) -> bool:
    """Whether the client has disconnected. A task waiting for that would cost a kilobyte per client."""
    for _ in range(2):  # the first message may still be the request's empty body
        message = receive_nowait(receive)
        if message is None:
            return False
        if message["type"] == "http.disconnect":
            return True
    return False


def encode_sse_event(name: str, data: bytes, event_id: str = "") -> bytes:
    """Encode a server-sent event; `data` is one line of JSON."""
    head = f"event: {name}\n" + (f"id: {event_id}\n" if event_id else "")
    return head.encode() + b"data: " + data + b"\n\n"


def last_event_id_header(request: HttpRequest) -> str:
    """The Last-Event-ID header; empty if it is absent."""
    return request.headers.get(b"last-event-id", b"").decode("latin-1")
