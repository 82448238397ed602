"""Facts by cursor, as an alternative to webhooks: the same CloudEvents, without gaps."""

from __future__ import annotations

import base64
import binascii
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Final

import msgspec

from veltrix.commands.settings import LiveSettings
from veltrix.domain import limits
from veltrix.domain.facts import FactKind
from veltrix.encoding.public_facts import CloudEvent, public_fact
from veltrix.ports.access import Scope
from veltrix.ports.log import Log
from veltrix.ports.queries import Queries
from veltrix.web.cursors import page_size
from veltrix.web.operations import LIMIT, NOTICES, Operation, Param, Shape
from veltrix.web.problems import Problem
from veltrix.web.requests import Answer, Call, json_answer

_VERSION: Final = 1
_NUMBER_MAX: Final = 2**63 - 1


class FactPage(msgspec.Struct):
    """Facts in the order of each partition; there is no order between partitions. Read the next page with
    `after`: immediately if there is `more`, otherwise later."""

    items: list[CloudEvent]
    after: str
    more: bool


@dataclass(slots=True)
class Place:
    """A client's position: the last sequence number of each partition, and the partition to read first.

    Partitions take turns, so that a busy one does not block the others.
    """

    turn: int = 0
    seqs: list[int] = field(default_factory=list)

    def of(self, partition: int) -> int:
        """The last sequence number that was read from a partition."""
        return self.seqs[partition] if partition < len(self.seqs) else 0

    def move(self, partition: int, seq: int) -> None:
        """Record that everything up to `seq` was read."""
        self.seqs.extend([0] * (partition + 1 - len(self.seqs)))
        self.seqs[partition] = seq


_AFTER: Final = Param(
    "after",
    "`after` of the previous page. Without it, the list starts at the beginning.",
    {"type": "string", "maxLength": limits.FACTS_CURSOR_MAX_CHARS, "pattern": "^[A-Za-z0-9_-]*$"},
)


class Facts:
    """The handler for facts."""

    def __init__(self, log: Log, queries: Queries, settings: LiveSettings) -> None:
        self._log = log
        self._queries = queries
        self._settings = settings

    @Operation(
        "GET",
        "/v1/facts",
        "listFacts",
        "List facts",
        NOTICES,
        "The same CloudEvents as in webhooks, without gaps, and in order within each partition.",
        scope=Scope.READ,
        by_event=True,
        query=(_AFTER, LIMIT),
        answers={200: Shape(FactPage, meaning="A page")},
        problems=("bad_cursor",),
    )
    async def listed(self, call: Call) -> Answer:
        """A page of the organizer's facts. It reads a limited number of all facts, so it may be empty."""
        query = call.query("after", "limit")
        limit = page_size(query)
        place = read_place(query.get("after"))
        partitions = self._log.identity.partitions
        if len(place.seqs) > partitions:
            raise Problem("bad_cursor")
        items: list[CloudEvent] = []
        more, looked_at, turn = False, 0, place.turn
        place.turn = (turn + 1) % partitions
        for step in range(partitions):
            partition = (turn + step) % partitions
            if len(items) >= limit or looked_at >= limits.FACTS_SCANNED_MAX:
                place.turn, more = partition, True
                break
            seen, rest = await self._read(call, partition, place, items, limit, looked_at)
            looked_at += seen
            more = more or rest
        return json_answer(FactPage(items, write_place(place), more))

    async def _read(
        self, call: Call, partition: int, place: Place, items: list[CloudEvent], limit: int, looked_at: int
    ) -> tuple[int, bool]:
        """Read from a partition. Returns how many facts were read, and whether there are more.

        Only published facts are shown: a committed one may not have reached every replica yet.
        """
        queries, key = self._queries, call.organizer_key
        head = await queries.head(partition)
        last = 0 if head is None else head.relayed_seq
        seen = 0
        while place.of(partition) < last:
            most = min(
                limits.RELAY_PAGE, last - place.of(partition), limits.FACTS_SCANNED_MAX - looked_at - seen
            )
            if most <= 0 or len(items) >= limit:
                return seen, True
            page = await queries.facts(partition, place.of(partition), most)
            if not page:
                return seen, False
            for numbered in page:
                if len(items) >= limit:
                    return seen, True
                seen += 1
                place.move(partition, numbered.seq)
                fact = numbered.fact
                theirs = fact.organizer == key.organizer and key.sees(fact.event)
                if theirs and fact.kind is not FactKind.RULES_ADOPTED:
                    items.append(public_fact(numbered, self._settings.current.base_url))
        return seen, False


def write_place(place: Place) -> str:
    """Encode a position as a cursor. It is valid as long as the log exists."""
    numbers = [_VERSION, place.turn, *place.seqs]
    return base64.urlsafe_b64encode(b"".join(map(_packed, numbers))).decode().rstrip("=")


def read_place(text: str | None) -> Place:
    """Decode a cursor; without one, the beginning. Raises `Problem` bad_cursor."""
    if not text:
        return Place()
    try:
        if len(text) > limits.FACTS_CURSOR_MAX_CHARS or not text.isascii():
            raise ValueError(text[:64])
        raw = base64.b64decode(text + "=" * (-len(text) % 4), altchars=b"-_", validate=True)
        version, turn, *seqs = _unpacked(raw)
    except (ValueError, binascii.Error):
        raise Problem("bad_cursor") from None
    if version != _VERSION or turn >= limits.PARTITIONS_MAX or len(seqs) > limits.PARTITIONS_MAX:
        raise Problem("bad_cursor")
    return Place(turn, seqs)


def _packed(number: int) -> bytes:
    """A number in LEB128."""
    groups = []
    while number > 0x7F:
        groups.append(number & 0x7F | 0x80)
        number >>= 7
    return bytes([*groups, number])


def _unpacked(raw: bytes) -> Iterator[int]:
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
