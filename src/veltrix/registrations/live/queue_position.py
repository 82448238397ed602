"""Streams a command's place in line until its decision (server-sent events)."""

from __future__ import annotations

import asyncio
from contextlib import suppress

import msgspec

from veltrix.commands.decisions import Decisions
from veltrix.commands.gateway import Awaited
from veltrix.commands.progress import Progress
from veltrix.commands.submitter import CommandSubmitter
from veltrix.domain.credentials import Receipt
from veltrix.ports.errors import PortError
from veltrix.schemas.events import AsOf
from veltrix.web.authorization import Who
from veltrix.web.event_streams import Client, Hub, Stream, event_of, last_id, wake_all
from veltrix.web.operations import PUBLIC, Operation, Shape
from veltrix.web.problem_responses import problem_answer
from veltrix.web.problems import Problem
from veltrix.web.requests import Answer, Call

_encoder = msgspec.json.Encoder()

_DECIDED = "decided"
_PLACES_PER_S = 1_000
"""The most places in line sent in a second. With many clients, each gets fewer updates."""


class PlaceInLine(msgspec.Struct):
    """The most commands that may be decided before this one, and the estimated wait."""

    place_in_line: int
    estimated_wait_s: float | None
    as_of: AsOf


class Line:
    """The clients that wait for decisions of one partition. They get updates when it moves."""

    def __init__(self, coalesce_s: float) -> None:
        self._coalesce_s = coalesce_s
        self._clients: dict[Client, None] = {}
        self._updates: asyncio.Task[None] | None = None

    def join(self, client: Client) -> None:
        """Add a client."""
        self._clients[client] = None

    def leave(self, client: Client) -> None:
        """Remove a client."""
        self._clients.pop(client, None)

    def touch(self) -> None:
        """The partition moved: send updates soon, unless that is already planned."""
        if self._clients and (self._updates is None or self._updates.done()):
            self._updates = asyncio.create_task(self._tell(), name="place-in-line")

    async def stop(self) -> None:
        """Stop sending updates."""
        if self._updates is not None:
            self._updates.cancel()
            with suppress(asyncio.CancelledError):
                await self._updates

    async def _tell(self) -> None:
        await asyncio.sleep(max(self._coalesce_s, len(self._clients) / _PLACES_PER_S))
        await wake_all(list(self._clients))


class Lines:
    """The `Line` of each partition."""

    def __init__(self, partitions: int, coalesce_s: float) -> None:
        self._lines = [Line(coalesce_s) for _ in range(partitions)]

    def of(self, partition: int) -> Line:
        """The clients that wait for decisions of a partition."""
        return self._lines[partition]

    def moved(self, progress: Progress) -> None:
        """More commands of a partition are decided."""
        self._lines[progress.partition].touch()

    async def stop(self) -> None:
        """Stop sending updates."""
        for line in self._lines:
            await line.stop()


class PlaceSource:
    """Sends a command's place in line to one client, then its decision."""

    __slots__ = (
        "_call",
        "_decisions",
        "_fingerprint",
        "_line",
        "_progress",
        "_receipt",
        "_reply",
        "_submitter",
    )

    def __init__(
        self,
        submitter: CommandSubmitter,
        decisions: Decisions,
        line: Line,
        call: Call,
        receipt: Receipt,
        fingerprint: str,
    ) -> None:
        self._submitter = submitter
        self._decisions = decisions
        self._line = line
        self._call = call
        self._receipt = receipt
        self._fingerprint = fingerprint
        self._progress = submitter.gateway.progress[receipt.partition]
        self._reply: Awaited | None = None

    def join(self, client: Client) -> None:
        """Wait for the partition to move, and for the command's own reply."""
        self._line.join(client)
        self._reply = self._submitter.gateway.watch(self._receipt.command)
        self._reply.add_done_callback(lambda _: client.wake())

    def leave(self, client: Client) -> None:
        """Stop waiting."""
        self._line.leave(client)
        if self._reply is not None:
            self._submitter.gateway.unwatch(self._receipt.command, self._reply)

    async def news(self, seen: str) -> tuple[bytes, str, bool] | None:
        """The decision, or the place in line if it has changed."""
        receipt, progress = self._receipt, self._progress
        first = not seen
        if first or receipt.offset < progress.next_offset or (self._reply is not None and self._reply.done()):
            body = await self._decision()
            if body is not None:
                return event_of("decision", body, _DECIDED), _DECIDED, True
        place = PlaceInLine(
            progress.place(receipt.offset),
            progress.estimated_wait_s(receipt.offset),
            AsOf(progress.partition, progress.next_offset),
        )
        identity = f"{progress.partition}-{place.place_in_line}"
        if identity == seen:
            return None
        return event_of("place", _encoder.encode(place), identity), identity, False

    async def _decision(self) -> bytes | None:
        """The same body as GET on the receipt; None while undecided."""
        try:
            settled = await self._decisions.settled(self._receipt, self._fingerprint, 0.0)
            if settled is None:
                return None
            return (await self._submitter.decided(self._call, settled)).body
        except Problem as problem:
            return problem_answer(problem, self._call).body
        except PortError:
            return None


class PlaceStreams:
    """The handler for the stream of a command's place in line."""

    def __init__(self, submitter: CommandSubmitter, decisions: Decisions, hub: Hub, lines: Lines) -> None:
        self._submitter = submitter
        self._decisions = decisions
        self._hub = hub
        self._lines = lines

    @Operation(
        "GET",
        "/v1/decisions/{token}/stream",
        "watchDecision",
        "Watch the position in line and the decision",
        PUBLIC,
        "Server-sent events: `place` when the line moves, then `decision`.",
        open_to=Who.SENDER,
        streams=True,
        problems=("unknown_decision",),
        answers={200: Shape(PlaceInLine, "text/event-stream", "`place` and `decision` events"), 204: None},
    )
    async def decision(self, call: Call) -> Stream | Answer:
        """Stream a command's place in line, then its decision."""
        receipt, fingerprint = self._decisions.receipt(call)
        seen = last_id(call)
        if seen == _DECIDED:  # browsers reconnect after the last event; 204 stops them
            return Answer(204)
        line = self._lines.of(receipt.partition)
        source = PlaceSource(self._submitter, self._decisions, line, call, receipt, fingerprint)
        return self._hub.admit(source, seen)

    def line(self, partition: int) -> Line:
        """Who waits for decisions of a partition."""
        return self._lines.of(partition)
