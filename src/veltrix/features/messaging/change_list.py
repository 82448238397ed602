"""GET /v1/changes: lets an organizer's software poll for the changes that webhooks would report.

A page merges several sources by time:

- Each partition of the log has numbered facts, such as "registration confirmed". A fact is listed as one
  change, followed by any changes derived from it, such as a refund or an invoice.
- The `RecordChangeLog` has the changes that are stored outside the log, such as disputes.

Each source is append-only, and the cursor holds a position for each source. So a change that is committed
late is never skipped, whatever its timestamp.
"""

from __future__ import annotations

import asyncio
import zlib
from collections import defaultdict
from collections.abc import AsyncIterator, Sequence
from itertools import count
from typing import Final, NamedTuple

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.domain import limits
from veltrix.domain.identifiers import REGISTRATION, is_id
from veltrix.domain.notices import person_erased_by
from veltrix.domain.orders.registration import Registration
from veltrix.features.messaging.change_cursors import ChangeCursor, decode_cursor, encode_cursor
from veltrix.features.registrations.rows import RegistrationRows
from veltrix.formats.encoding.change_webhooks import (
    ChangeEvent,
    changes_of,
    encode_fact_change,
    encode_record_change,
)
from veltrix.formats.encoding.public_facts import encode_public_fact, is_public
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.records.change_log import RecordChangeLog
from veltrix.foundation.records.restores import RestoreStore
from veltrix.foundation.schemas.registration_requests import parse_instant
from veltrix.foundation.schemas.registration_responses import RegistrationOut
from veltrix.foundation.web.cursors import page_size
from veltrix.foundation.web.links import Links
from veltrix.foundation.web.operations import LIMIT, WEBHOOKS, Operation, QueryParam
from veltrix.foundation.web.problems import Problem, invalid_query
from veltrix.foundation.web.requests import HttpRequest
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import Scope
from veltrix.ports.registration import Ports

_CHANGES_POLL_S: Final = 0.1  # while a strong read of the changes waits for facts to be published

_CHECKSUM_INDEX, _RECORD_LOG_INDEX, _FIRST_PARTITION_INDEX = range(3)
"""Indexes into a cursor's list of numbers: a checksum of the organizer and the last restore from backup, the
position in the `RecordChangeLog`, and then one position per partition.
"""
_POSITIONS_PER_FACT: Final = 1024
"""The number of cursor positions reserved for each fact, since a page can end among its derived changes.

Fact 1 has position 1, and its derived changes 2, 3 and so on. Fact 2 has position 1025.
"""


class ChangePage(msgspec.Struct):
    """A page of changes, the oldest first."""

    items: list[ChangeEvent]
    next_cursor: str | None
    resume_cursor: str
    registrations: list[RegistrationOut] | UnsetType = UNSET


class _Entry(NamedTuple):
    """A change read from one source. `source` is that source's index in the cursor."""

    at_ms: int
    source: int
    position: int
    webhook_body: bytes
    erased: tuple[str, str] | None = None
    """The event and the person, if the change is an erasure."""


class ChangeListOperations:
    def __init__(
        self,
        ports: Ports,
        links: Links,
        change_log: RecordChangeLog,
        restores: RestoreStore,
        event_cache: EventCache,
        rows: RegistrationRows,
    ) -> None:
        self._log = ports.log
        self._queries = ports.queries
        self._links = links
        self._change_log = change_log
        self._restores = restores
        self._event_cache = event_cache
        self._rows = rows

    @Operation(
        "GET",
        "/v1/changes",
        "pollChanges",
        "List changes",
        WEBHOOKS,
        "The changes of events, registrations, notes, payments, refunds, invoices, disputes and series, as "
        "the CloudEvents of their webhooks. Store `resume_cursor` to continue without missing a change. "
        "Changes of invitations and tasks are not listed.",
        scope=Scope.READ,
        filters_by_event=True,
        query=(
            QueryParam(
                "cursor",
                "`next_cursor` or `resume_cursor` of the previous page.",
                {"type": "string", "maxLength": limits.FACTS_CURSOR_MAX_CHARS},
            ),
            QueryParam(
                "since", "Without a cursor: start at this time.", {"type": "string", "format": "date-time"}
            ),
            QueryParam(
                "expand",
                "`registrations`: add the current state of the changed registrations.",
                {"type": "string", "enum": ["registrations"]},
            ),
            LIMIT,
        ),
        returns="A page",
        problems=("bad_cursor",),
    )
    async def poll(self, request: HttpRequest, organizer: str, query: Query) -> ChangePage:
        if query.get("expand", "registrations") != "registrations":
            raise invalid_query("expand", "wrong_value", expected="registrations")
        limit = page_size(query)
        partitions = range(self._log.identity.partitions)
        last_seqs = [
            await self._published_seq(partition, strong=request.needs_strong_read) for partition in partitions
        ]
        cursor = await self._start_position(organizer, query, last_seqs)
        sources = [
            self._record_entries(organizer, cursor),
            *(
                self._fact_entries(organizer, cursor, partition, last_seq, limit)
                for partition, last_seq in enumerate(last_seqs)
            ),
        ]
        # Merge the sources: hold the next entry of each, and repeatedly take the oldest.
        source_by_next_entry = {entry: source for source in sources if (entry := await anext(source, None))}
        changes = list[ChangeEvent]()
        erased_people = list[tuple[str, str]]()
        while source_by_next_entry and len(changes) < limit:
            oldest = min(source_by_next_entry)
            changes.append(msgspec.json.decode(oldest.webhook_body, type=ChangeEvent))
            if oldest.erased and request.organizer_key.can_access_event(oldest.erased[0]):
                erased_people.append(oldest.erased)
            cursor.advance(oldest.source, oldest.position)
            source = source_by_next_entry.pop(oldest)
            if entry := await anext(source, None):
                source_by_next_entry[entry] = source
        visible_changes = [
            change
            for change in changes
            if request.organizer_key.can_access_event(change.data.event or change.subject)
        ]
        resume_cursor = encode_cursor(cursor)
        registrations = (
            await self._registrations(visible_changes, erased_people) if "expand" in query else UNSET
        )
        return ChangePage(
            visible_changes, resume_cursor if source_by_next_entry else None, resume_cursor, registrations
        )

    async def _published_seq(self, partition: int, *, strong: bool) -> int:
        """Return the number of the last published fact (`relayed_seq`), which no database failover undoes.

        A strong read first waits until the facts that were committed before the call are published.
        """
        initial_head = head = await self._queries.head(partition)
        try:
            async with asyncio.timeout(limits.WAIT_DEFAULT_S):
                while strong and initial_head and head and head.relayed_seq < initial_head.next_seq - 1:
                    await asyncio.sleep(_CHANGES_POLL_S)
                    head = await self._queries.head(partition)
        except TimeoutError:
            raise Problem("unavailable").retry_after(1) from None
        return head.relayed_seq if head else 0

    async def _start_position(self, organizer: str, query: Query, last_seqs: Sequence[int]) -> ChangeCursor:
        """Return the position at which the page begins.

        A restore reuses positions, so it invalidates all cursors.
        """
        restore = await self._restores.last()
        history_checksum = zlib.crc32(f"{organizer} {restore and restore.restored_ms}".encode())
        if query.get("cursor"):
            cursor = decode_cursor(query["cursor"])
            if cursor.at(_CHECKSUM_INDEX) != history_checksum:
                raise Problem("bad_cursor")
            return cursor
        positions = [history_checksum]
        if "since" in query:
            if (since_ms := parse_instant(query["since"])) is None:
                raise invalid_query("since", "no_time")
            _, record_position = await self._change_log.last(organizer, (since_ms, ""))
            positions.append(record_position)
            for partition, last_seq in enumerate(last_seqs):
                positions.append(await self._position_at(since_ms, partition, last_seq))
        return ChangeCursor(positions)

    async def _position_at(self, since_ms: int, partition: int, last_seq: int) -> int:
        """The position before the partition's first fact from this time on, by binary search."""
        low = 0
        high = last_seq
        while low < high:
            middle = (low + high) // 2
            facts = await self._queries.facts(partition, after_seq=middle, limit=1)
            if facts and facts[0].log_time_ms < since_ms:
                low = middle + 1
            else:
                high = middle
        return low * _POSITIONS_PER_FACT

    async def _record_entries(self, organizer: str, cursor: ChangeCursor) -> AsyncIterator[_Entry]:
        for number in count(cursor.at(_RECORD_LOG_INDEX) + 1):
            record = await self._change_log.get(organizer, number)
            if not record:
                return
            at_ms = record.document.created_ms
            body = encode_record_change(record.value, at_ms, self._links.base_url)
            yield _Entry(at_ms, _RECORD_LOG_INDEX, number, body)

    async def _fact_entries(
        self, organizer: str, cursor: ChangeCursor, partition: int, last_seq: int, limit: int
    ) -> AsyncIterator[_Entry]:
        """Yield a partition's entries after the cursor.

        The read size doubles, so that a partition's cost is proportional to its share of the page.
        """
        source_index = _FIRST_PARTITION_INDEX + partition
        base_url, id_ranges = self._links.base_url, await self._restores.id_ranges()
        after_seq = cursor.at(source_index) // _POSITIONS_PER_FACT
        read_size = 2
        while after_seq < last_seq and (
            facts := await self._queries.facts_of(organizer, partition, after_seq, read_size)
        ):
            for numbered_fact in facts:
                if numbered_fact.seq > last_seq or not is_public(numbered_fact.fact):
                    continue
                # Index 0 is the fact itself, and the others are its derived changes.
                for index in range(len(changes_of(numbered_fact)) + 1):
                    position = (numbered_fact.seq - 1) * _POSITIONS_PER_FACT + index + 1
                    if position <= cursor.at(source_index):
                        continue
                    if index:
                        body = encode_fact_change(numbered_fact, index, base_url, id_ranges)
                    else:
                        body = encode_public_fact(numbered_fact, base_url, id_ranges)
                    erased = person_erased_by(numbered_fact.fact)
                    yield _Entry(numbered_fact.log_time_ms, source_index, position, body, erased)
            after_seq = facts[-1].seq
            read_size = min(2 * read_size, limit)

    async def _registrations(
        self, changes: Sequence[ChangeEvent], erased_people: Sequence[tuple[str, str]]
    ) -> list[RegistrationOut]:
        """Return the registrations that changed or had data of erased people, except for deleted ones."""
        affected = {
            (change.data.event, change.data.registration.id if change.data.registration else change.subject)
            for change in changes
            if change.data.registration or is_id(REGISTRATION, change.subject)
        }
        if erased_people:
            for event_id, subject, is_certain in await self._queries.mentions(erased_people):
                if is_certain and is_id(REGISTRATION, subject):
                    affected.add((event_id, subject))
        by_event = defaultdict[str, list[Registration]](list)
        for registration_id in sorted({subject for _, subject in affected}):
            registration = await self._queries.registration(registration_id)
            # A refused command can name a registration of another event.
            if registration and (registration.event, registration_id) in affected:
                by_event[registration.event].append(registration)
        return [
            row
            for event_id, registrations in by_event.items()
            for row, _ in await self._rows.build(await self._event_cache.latest(event_id), registrations)
        ]
