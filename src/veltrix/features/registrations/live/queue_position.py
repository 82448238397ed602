"""Streams a waiting request's queue position, then its result: GET /v1/decisions/{token}/stream.

A request to register becomes a command in one partition of a log, where commands are decided (accepted or
refused) in order. During a rush, the buyer first gets only a `Receipt` with the command's offset. If that is
120 and the partition's next undecided offset is 100, then 20 commands are ahead. The stream sends this number
as a server-sent event whenever it changes, and ends with the decision.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress

import msgspec

from veltrix.domain.credentials import Receipt
from veltrix.foundation.commands.decisions import DecisionOperations
from veltrix.foundation.commands.gateway import ReplyFuture
from veltrix.foundation.commands.progress import PartitionProgress
from veltrix.foundation.commands.submitter import CommandSubmitter
from veltrix.foundation.schemas.seat_counts import AsOf
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.event_streams import (
    EventStreamResponse,
    StreamClient,
    StreamHub,
    encode_sse_event,
    last_event_id_header,
    wake_all,
)
from veltrix.foundation.web.operations import PUBLIC, BodySchema, Operation
from veltrix.foundation.web.problem_responses import problem_response
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest, HttpResponse
from veltrix.ports.errors import PortError

_encoder = msgspec.json.Encoder()

_DECIDED = "decided"
_UPDATES_PER_S = 1_000
"""The most position updates sent per second for a partition. With many clients, each gets fewer updates."""


class PlaceInLine(msgspec.Struct):
    """The maximum number of commands that may be decided before this one, and the estimated wait."""

    place_in_line: int
    estimated_wait_s: float | None
    as_of: AsOf


class PartitionWatchers:
    """The clients that wait for decisions of one partition. They are woken, throttled, when it advances."""

    def __init__(self, coalesce_s: float) -> None:
        self._coalesce_s = coalesce_s
        self._clients: dict[StreamClient, None] = {}
        self._updates: asyncio.Task[None] | None = None

    def join(self, client: StreamClient) -> None:
        self._clients[client] = None

    def leave(self, client: StreamClient) -> None:
        self._clients.pop(client, None)

    def schedule_update(self) -> None:
        """Wake the clients after a short delay, unless that is already scheduled."""
        if self._clients and (self._updates is None or self._updates.done()):
            self._updates = asyncio.create_task(self._wake_clients(), name="place-in-line")

    async def stop(self) -> None:
        if self._updates is not None:
            self._updates.cancel()
            with suppress(asyncio.CancelledError):
                await self._updates

    async def _wake_clients(self) -> None:
        await asyncio.sleep(max(self._coalesce_s, len(self._clients) / _UPDATES_PER_S))
        await wake_all(list(self._clients))


class WatchersByPartition:
    """The `PartitionWatchers` of each partition."""

    def __init__(self, partitions: int, coalesce_s: float) -> None:
        self._watchers = [PartitionWatchers(coalesce_s) for _ in range(partitions)]

    def of(self, partition: int) -> PartitionWatchers:
        """Return the clients that wait for decisions of a partition."""
        return self._watchers[partition]

    def on_progress(self, progress: PartitionProgress) -> None:
        """Schedule an update for the waiting clients, because more commands of the partition are decided."""
        self._watchers[progress.partition].schedule_update()

    async def stop(self) -> None:
        """Stop sending updates."""
        for watchers in self._watchers:
            await watchers.stop()


class QueuePositionSource:
    """Sends a command's queue position to one client, then its decision."""

    __slots__ = (
        "_decisions",
        "_fingerprint",
        "_progress",
        "_receipt",
        "_reply",
        "_request",
        "_submitter",
        "_watchers",
    )

    def __init__(
        self,
        submitter: CommandSubmitter,
        decisions: DecisionOperations,
        watchers: PartitionWatchers,
        request: HttpRequest,
        receipt: Receipt,
        fingerprint: str,
    ) -> None:
        self._submitter = submitter
        self._decisions = decisions
        self._watchers = watchers
        self._request = request
        self._receipt = receipt
        self._fingerprint = fingerprint
        self._progress = submitter.gateway.progress[receipt.partition]
        self._reply: ReplyFuture | None = None

    def join(self, client: StreamClient) -> None:
        """Wake the client when the partition advances or the command's reply arrives."""
        self._watchers.join(client)
        self._reply = self._submitter.gateway.watch(self._receipt.command)
        self._reply.add_done_callback(lambda _: client.wake())

    def leave(self, client: StreamClient) -> None:
        self._watchers.leave(client)
        if self._reply is not None:
            self._submitter.gateway.unwatch(self._receipt.command, self._reply)

    async def next_event(self, last_event_id: str) -> tuple[bytes, str, bool] | None:
        """Return (message, its id, whether the stream ends), or None if the position is unchanged."""
        receipt, progress = self._receipt, self._progress
        # Look for a decision only if one is likely: on connecting, once the partition has passed the command,
        # or after its reply has arrived.
        is_first_message = not last_event_id
        if (
            is_first_message
            or receipt.offset < progress.next_offset
            or (self._reply is not None and self._reply.done())
        ):
            body = await self._decision()
            if body is not None:
                return encode_sse_event("decision", body, _DECIDED), _DECIDED, True
        position = PlaceInLine(
            progress.queue_position(receipt.offset),
            progress.estimated_wait_s(receipt.offset),
            AsOf(progress.partition, progress.next_offset),
        )
        sse_id = f"{progress.partition}-{position.place_in_line}"
        if sse_id == last_event_id:
            return None
        return encode_sse_event("place", _encoder.encode(position), sse_id), sse_id, False

    async def _decision(self) -> bytes | None:
        """Return the same body as GET on the receipt; None while undecided."""
        try:
            # A timeout of 0 looks the decision up without waiting.
            decided = await self._decisions.wait_for_decision(self._receipt, self._fingerprint, 0.0)
            if decided is None:
                return None
            return (await self._submitter.decided_response(self._request, decided)).body
        except Problem as problem:
            return problem_response(problem, self._request).body
        except PortError:
            self._watchers.schedule_update()  # otherwise only the next heartbeat would retry
            return None


class QueuePositionStreams:
    def __init__(
        self,
        submitter: CommandSubmitter,
        decisions: DecisionOperations,
        hub: StreamHub,
        watchers: WatchersByPartition,
    ) -> None:
        self._submitter = submitter
        self._decisions = decisions
        self._hub = hub
        self._watchers = watchers

    @Operation(
        "GET",
        "/v1/decisions/{token}/stream",
        "watchDecision",
        "Watch the queue position and the decision",
        PUBLIC,
        "Server-sent events: `place` when the queue moves, then `decision`.",
        open_to=Audience.SENDER,
        streams=True,
        problems=("unknown_decision",),
        answers={
            200: BodySchema(PlaceInLine, "text/event-stream", "`place` and `decision` events"),
            204: None,
        },
    )
    async def decision(self, request: HttpRequest) -> EventStreamResponse | HttpResponse:
        # The token in the path identifies the command, and the hash of its request body.
        receipt, fingerprint = self._decisions.parse_receipt(request)
        last_event_id = last_event_id_header(request)
        if last_event_id == _DECIDED:  # browsers reconnect after the last event; 204 stops them
            return HttpResponse(204)
        watchers = self._watchers.of(receipt.partition)
        source = QueuePositionSource(
            self._submitter, self._decisions, watchers, request, receipt, fingerprint
        )
        return self._hub.admit(source, last_event_id)

    def watchers(self, partition: int) -> PartitionWatchers:
        return self._watchers.of(partition)
