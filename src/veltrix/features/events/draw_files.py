"""Publishes the proof, entry list and results of a draw, so that anybody can verify the result.

See `docs/api/draw-protocol.md`. The responses are the same for everybody, so proxies may cache them. The list
and the results are not stored as files. Each process rebuilds them from the database on first request, and
serves a file only if its hash matches the hash in the proof.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from typing import Final, NamedTuple

from cachetools import LRUCache

from veltrix.domain import limits
from veltrix.domain.draws import protocol
from veltrix.domain.draws.files import list_header, list_lines, result_lines
from veltrix.domain.draws.model import Entry
from veltrix.domain.events.event import Event, EventStatus
from veltrix.domain.identifiers import EVENT, is_id
from veltrix.features.events.draw_proof import DrawProof
from veltrix.formats.encoding.wire import rfc3339
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.operations import EVENTS, BodySchema, Operation
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest, HttpResponse, JsonResponse, json_response
from veltrix.foundation.web.shared_content import BROTLI_FASTEST, SharedContent
from veltrix.observability.logging import get_logger
from veltrix.ports.queries import EventView, Queries
from veltrix.ports.system import Clock

_log = get_logger("registration")

DRAW_LISTS_CACHED_BYTES: Final = 64 * 1024 * 1024  # 100,000 entries take 14 MB with their compressed copies
_FILE_MAX_AGE_S: Final = 24 * 3600  # how long proxies and browsers may cache an entry list

_FILE_HEADERS: Final = [(b"vary", b"Accept-Encoding"), (b"x-content-type-options", b"nosniff")]
_RETRY_S: Final = 5
# The number of entries to process before yielding to the event loop.
_ENTRIES_PER_YIELD: Final = 2_000


class _File(NamedTuple):
    """The expected hash of a published file, and the function that generates its lines."""

    event: str
    sha256: str
    lines: Callable[[Mapping[str, Entry]], Iterator[str]]
    header: Sequence[str] = ()


def draw_proof(event: Event, now_ms: int, beacon_public_key: str) -> DrawProof:
    """Return the public proof of an event's draw. Raises `Problem` not_found if it has no draw."""
    draw = event.spec.draw
    progress = event.draw
    phase = event.draw_phase(now_ms)
    if not draw or phase is None:
        raise Problem("not_found")
    proof = DrawProof(
        protocol=draw.protocol,
        event=event.id,
        phase=phase.value,
        closes_at=rfc3339(draw.closes_ms),
        commitment=draw.commitment,
        chain_hash=draw.chain_hash,
        public_key=beacon_public_key if draw.beacon else None,
    )
    if progress:
        proof.closed_at = rfc3339(progress.closed_ms)
        proof.entries, proof.list_hash = progress.entries, progress.list_hash
        # The deciding round is final only once a relay server of the beacon has reported its latest round.
        proof.round = None if progress.awaits_relay else progress.round
        proof.latest_round, proof.results_hash = progress.latest_round or None, progress.results_hash or None
        proof.round_fixed_at = rfc3339(progress.round_fixed_ms) if progress.round_fixed_ms else None
        proof.published_at = rfc3339(progress.published_ms) if progress.published_ms else None
        proof.given_up_at = rfc3339(progress.given_up_ms) if progress.given_up_ms else None
        proof.removals = dict(progress.removals) if progress.removals else None
        proof.signature, proof.secret = progress.signature, progress.secret
    return proof


class DrawFileOperations:
    def __init__(self, queries: Queries, clock: Clock, settings: LiveSettings) -> None:
        self._queries = queries
        self._clock = clock
        self._settings = settings
        self._cached_files: LRUCache[str, SharedContent] = LRUCache(DRAW_LISTS_CACHED_BYTES, _cached_bytes)
        """The cached files by hash."""
        self._building: dict[str, asyncio.Task[SharedContent | None]] = {}
        self._build_lock = asyncio.Lock()

    @Operation(
        "GET",
        "/v1/events/{event}/draw",
        "getDrawProof",
        "Read the proof of a draw",
        EVENTS,
        "Available in every phase, with the values known so far. Proxies may cache it for a few seconds.",
        open_to=Audience.EVERYBODY,
        returns="The proof",
        problems=("unknown_event", "not_found"),
    )
    async def proof(self, request: HttpRequest) -> JsonResponse[DrawProof]:
        headers = [(b"cache-control", b"public, max-age=0, s-maxage=%d" % limits.PAGE_SHARED_S)]
        view = await self._public_view(request)
        proof = draw_proof(view.event, self._clock.now_ms(), self._settings.current.beacon_public_key)
        # This protocol version publishes the counts of removed entries even before entries close.
        if proof.protocol == protocol.VERSION_3:
            proof.removals = proof.removals or view.counters.removals
        response = json_response(proof, headers=headers)
        response.private = False
        return response

    @Operation(
        "GET",
        "/v1/events/{event}/draw/entries",
        "getDrawEntries",
        "Download the list of a draw",
        EVENTS,
        "The seats, and what each entry asks for, one per line. Available once entries close, and immutable.",
        open_to=Audience.EVERYBODY,
        answers={200: BodySchema(None, "text/plain", "The list")},
        problems=("unknown_event", "not_found"),
    )
    async def entries(self, request: HttpRequest) -> HttpResponse:
        event = (await self._public_view(request)).event
        if not event.draw:
            raise Problem("not_found")
        pools = event.draw.pools or ()
        file = _File(
            event.id,
            event.draw.list_hash,
            partial(list_lines, pools=pools),
            list_header(pools, event.draw.removals),
        )
        return await self._respond(request, file)

    @Operation(
        "GET",
        "/v1/events/{event}/draw/results",
        "getDrawResults",
        "Download the results of a draw",
        EVENTS,
        "The outcome of each entry, one per line. Available once the proof has `results_hash`.",
        open_to=Audience.EVERYBODY,
        answers={200: BodySchema(None, "text/plain", "The results")},
        problems=("unknown_event", "not_found"),
    )
    async def results(self, request: HttpRequest) -> HttpResponse:
        event = (await self._public_view(request)).event
        if not event.draw or not event.draw.results_hash:
            raise Problem("not_found")
        return await self._respond(request, _File(event.id, event.draw.results_hash, result_lines))

    async def _respond(self, request: HttpRequest, file: _File) -> HttpResponse:
        content = await self._content(file)
        if content is None:
            raise Problem("unavailable").retry_after(_RETRY_S)
        return content.respond(request, b"public, max-age=%d, immutable" % _FILE_MAX_AGE_S)

    async def _public_view(self, request: HttpRequest) -> EventView:
        event_id = request.params["event"]
        view = await self._queries.event(event_id) if is_id(EVENT, event_id) else None
        if view is None or view.event.status is EventStatus.DRAFT:
            raise Problem("unknown_event")
        return view

    async def _content(self, file: _File) -> SharedContent | None:
        """Return the cached file, or build it. Concurrent requests share one build, which outlives them."""
        if file.sha256 in self._cached_files:
            return self._cached_files[file.sha256]
        if file.sha256 not in self._building:
            build = asyncio.create_task(self._build(file), name="registration/draw-list")
            build.add_done_callback(lambda _: self._building.pop(file.sha256))
            self._building[file.sha256] = build
        return await asyncio.shield(self._building[file.sha256])

    async def _build(self, file: _File) -> SharedContent | None:
        async with self._build_lock:
            body = await self._read(file)
            if protocol.list_hash(body) != file.sha256:
                _log.error("draw_list_differs", event=file.event)
                return None
            content = SharedContent(body, b"text/plain; charset=utf-8", _FILE_HEADERS, BROTLI_FASTEST)
            await content.compress_in_steps()
        self._cached_files[file.sha256] = content
        return content

    async def _read(self, file: _File) -> bytes:
        """Build a file from the ledger.

        Lines are sorted in groups by their first digit, so that the event loop is never blocked for long.
        """
        groups: defaultdict[str, list[str]] = defaultdict(list)
        for number, line in enumerate(file.lines(await self._queries.listed_entries(file.event))):
            groups[line[0]].append(line)
            if number % _ENTRIES_PER_YIELD == 0:
                await asyncio.sleep(0)
        parts = [protocol.list_file((), file.header)]
        for digit in sorted(groups):
            parts.append(protocol.list_file(groups.pop(digit)))
            await asyncio.sleep(0)
        return b"".join(parts)


def _cached_bytes(content: SharedContent) -> int:
    """Estimate a file's size with its compressed copies, capped so that even a huge file can be cached."""
    return min(2 * len(content.body) + 2_000, DRAW_LISTS_CACHED_BYTES)
