"""GET /v1/facts: lets organizers poll for facts with a cursor, as an alternative to webhooks.

The facts of all organizers are spread over partitions, and numbered consecutively in each. A request scans
the partitions in turn, and returns the caller's facts as the same CloudEvents that webhooks carry.

The cursor lists the last number scanned in each partition: after [40, 7], the scan continues with fact 41 of
partition 0 and fact 8 of partition 1.
"""

from __future__ import annotations

import base64
import binascii
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from typing import Final

import msgspec

from veltrix.domain import limits
from veltrix.formats.encoding.public_facts import CloudEvent, is_public, public_fact
from veltrix.formats.encoding.url_tokens import decode_base64url
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.records.restores import RestoreStore
from veltrix.foundation.web.cursors import page_size
from veltrix.foundation.web.operations import CURSOR, LIMIT, NOTICES, Operation, QueryParam
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import Scope
from veltrix.ports.log import Log
from veltrix.ports.queries import Queries

_CURSOR_VERSION: Final = 1
_NUMBER_MAX: Final = 2**63 - 1
_FACTS_SCANNED_MAX: Final = 2_000


class FactPage(msgspec.Struct):
    """Facts in the order of each partition; there is no order between partitions. Read the next page with
    `after`: immediately if there is `more`, otherwise later."""

    items: list[CloudEvent]
    after: str
    more: bool
    next_cursor: str | None = None


@dataclass(slots=True)
class FeedPosition:
    """A client's position in the feed, decoded from its cursor."""

    first_partition: int = 0
    """The partition to read first. It rotates, so that a busy partition does not starve the others."""
    seqs: list[int] = field(default_factory=list)
    """The last sequence number read from each partition."""

    def last_seq(self, partition: int) -> int:
        """The last sequence number that was read from a partition."""
        return self.seqs[partition] if partition < len(self.seqs) else 0

    def advance(self, partition: int, seq: int) -> None:
        """Record that everything up to `seq` was read."""
        self.seqs.extend([0] * (partition + 1 - len(self.seqs)))
        self.seqs[partition] = seq


_AFTER: Final = QueryParam(
    "after",
    "`after` of the previous page. Without it, the list starts at the beginning.",
    {"type": "string", "maxLength": limits.FACTS_CURSOR_MAX_CHARS, "pattern": "^[A-Za-z0-9_-]*$"},
)


class FactFeedOperations:
    def __init__(self, log: Log, queries: Queries, settings: LiveSettings, restores: RestoreStore) -> None:
        self._log = log
        self._queries = queries
        self._settings = settings
        self._restores = restores

    @Operation(
        "GET",
        "/v1/facts",
        "listFacts",
        "List facts",
        NOTICES,
        "The same CloudEvents as in webhooks, without gaps, and in order within each partition.",
        scope=Scope.READ,
        filters_by_event=True,
        query=(_AFTER, replace(CURSOR, schema=_AFTER.schema), LIMIT),
        returns="A page",
        problems=("bad_cursor",),
    )
    async def list_facts(self, request: HttpRequest, query: Query) -> FactPage:
        """A page of the organizer's facts. Only a limited number of facts is scanned, so a page may be empty
        although more follow."""
        limit = page_size(query)
        position = decode_feed_cursor(query.get("cursor", query.get("after")))
        partitions = self._log.identity.partitions
        if len(position.seqs) > partitions:
            raise Problem("bad_cursor")
        items: list[CloudEvent] = []
        has_next_page = False
        scanned = 0
        first_partition = position.first_partition
        position.first_partition = (first_partition + 1) % partitions
        for step in range(partitions):
            partition = (first_partition + step) % partitions
            if len(items) >= limit or scanned >= _FACTS_SCANNED_MAX:
                position.first_partition, has_next_page = partition, True
                break
            read_count, partition_has_more = await self._read_partition(
                request, partition, position, items, limit, scanned
            )
            scanned += read_count
            has_next_page = has_next_page or partition_has_more
        after = encode_feed_cursor(position)
        return FactPage(items, after, more=has_next_page, next_cursor=after if has_next_page else None)

    async def _read_partition(
        self,
        request: HttpRequest,
        partition: int,
        position: FeedPosition,
        items: list[CloudEvent],
        limit: int,
        scanned: int,
    ) -> tuple[int, bool]:
        """Append a partition's next visible facts to `items`, and advance `position`.

        Return how many facts were read, and whether more remain. Only published facts are shown, because a
        fact that is merely committed may not have reached every replica yet.
        """
        queries = self._queries
        key = request.organizer_key
        head = await queries.head(partition)
        last_published_seq = 0 if head is None else head.relayed_seq
        base_url, id_ranges = self._settings.current.base_url, await self._restores.id_ranges()
        read_count = 0
        while position.last_seq(partition) < last_published_seq:
            page_limit = min(
                limits.RELAY_PAGE,
                last_published_seq - position.last_seq(partition),
                _FACTS_SCANNED_MAX - scanned - read_count,
            )
            if page_limit <= 0 or len(items) >= limit:
                return read_count, True
            page = await queries.facts(partition, position.last_seq(partition), page_limit)
            if not page:
                return read_count, False
            for numbered_fact in page:
                if len(items) >= limit:
                    return read_count, True
                read_count += 1
                position.advance(partition, numbered_fact.seq)
                fact = numbered_fact.fact
                visible = fact.organizer == key.organizer and key.can_access_event(fact.event)
                if visible and is_public(fact):
                    items.append(public_fact(numbered_fact, base_url, id_ranges))
        return read_count, False


def encode_feed_cursor(position: FeedPosition) -> str:
    """Encode a position as a cursor. It is valid as long as the log exists."""
    numbers = [_CURSOR_VERSION, position.first_partition, *position.seqs]
    return base64.urlsafe_b64encode(b"".join(map(_encode_leb128, numbers))).decode().rstrip("=")


def decode_feed_cursor(text: str | None) -> FeedPosition:
    """Decode a cursor. An empty cursor means the start of the feed. Raises `Problem` bad_cursor."""
    if not text:
        return FeedPosition()
    try:
        if len(text) > limits.FACTS_CURSOR_MAX_CHARS or not text.isascii():
            raise ValueError(text[:64])
        raw = decode_base64url(text, validate=True)
        version, first_partition, *seqs = _decode_leb128(raw)
    except (ValueError, binascii.Error):
        raise Problem("bad_cursor") from None
    if (
        version != _CURSOR_VERSION
        or first_partition >= limits.PARTITIONS_MAX
        or len(seqs) > limits.PARTITIONS_MAX
    ):
        raise Problem("bad_cursor")
    return FeedPosition(first_partition, seqs)


def _encode_leb128(number: int) -> bytes:
    """Encode a number with 7 bits per byte, the lowest first. A set high bit means that more bytes follow."""
    groups = []
    while number > 0x7F:
        groups.append(number & 0x7F | 0x80)
        number >>= 7
    return bytes([*groups, number])


def _decode_leb128(raw: bytes) -> Iterator[int]:
    number, shift = 0, 0
    for byte in raw:
        number |= (byte & 0x7F) << shift
        shift += 7
        if number > _NUMBER_MAX:
            raise ValueError("a number is too large")
        if not byte & 0x80:
            yield number
            number, shift = 0, 0
    if shift:
        raise ValueError("the last number breaks off")
