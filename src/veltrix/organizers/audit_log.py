"""Lists what organizers changed."""

from __future__ import annotations

from typing import Final

import msgspec

from veltrix.domain import limits
from veltrix.formatting.name_matching import folded
from veltrix.ports.access import ApiKey, Scope
from veltrix.records.audit_log import AuditLog, Entry
from veltrix.records.store import Record
from veltrix.schemas.registration_responses import time_of
from veltrix.web.cursors import page_size, read_position, write_position
from veltrix.web.operations import CURSOR, LIMIT, ORGANIZER, Operation, Param, Shape
from veltrix.web.requests import Answer, Call, json_answer

_FILTERS: Final = ("event", "registration", "by", "operation")


class Changer(msgspec.Struct):
    """An API key or a member of the console, as it was called then."""

    id: str
    name: str


class AuditEntry(msgspec.Struct):
    """One change. `operation` is the `operationId` of the API, and `target` the id of what was changed.

    `pending`: it was not decided yet when the request was answered.
    """

    time: str
    by: Changer
    operation: str
    event: str | None
    target: str | None
    pending: bool


class AuditPage(msgspec.Struct):
    """A page of changes, the newest first. With a filter it may have few items although more follow."""

    items: list[AuditEntry]
    next_cursor: str | None


class AuditOperations:
    """The handler of the audit log."""

    def __init__(self, audit_log: AuditLog) -> None:
        self._audit_log = audit_log

    @Operation(
        "GET",
        "/v1/audit-log",
        "listChanges",
        "List what was changed, and by whom",
        ORGANIZER,
        f"Successful changes by API keys and members, for {limits.AUDIT_LOG_DAYS} days. What people changed "
        "themselves is in the history of their registration.",
        scope=Scope.WRITE,
        by_event=True,
        query=(
            Param("event", "Only changes of this event.", {"type": "string"}),
            Param("registration", "Only changes of this registration.", {"type": "string"}),
            Param("by", "Only changes by this id, or by names that contain this text.", {"type": "string"}),
            Param("operation", "Only these operations, separated by commas.", {"type": "string"}),
            CURSOR,
            LIMIT,
        ),
        answers={200: Shape(AuditPage, meaning="A page")},
        problems=("bad_cursor",),
    )
    async def listed(self, call: Call) -> Answer:
        """A page of the organizer's changes. Looks through a limited number of them."""
        query = call.query(*_FILTERS, "cursor", "limit")
        limit, organizer = page_size(query), call.organizer_key.organizer
        of = repr([organizer, *(query.get(name, "") for name in _FILTERS)])[:200]
        before = read_position(query, "audit", of)
        await self._audit_log.store()  # what this process did a moment ago
        found, left = await self._find(call.organizer_key, query, before, limit + 1)
        if len(found) > limit:
            left = found[limit - 1]
        following = None
        if left is not None:
            following = write_position("audit", of, left.document.created_ms, left.id)
        return json_answer(AuditPage([entry_out(each) for each in found[:limit]], following))

    async def _find(
        self, key: ApiKey, query: dict[str, str], before: tuple[int, str] | None, most: int
    ) -> tuple[list[Record[Entry]], Record[Entry] | None]:
        """Up to `most` changes that the query selects. If it looked at too many others, also the last one."""
        found: list[Record[Entry]] = []
        last: Record[Entry] | None = None
        filters = "by" in query or "operation" in query or key.events
        size = limits.PAGE_MAX_ROWS if filters else most
        for _ in range(limits.AUDIT_SCANNED_MAX // limits.PAGE_MAX_ROWS):
            page = await self._audit_log.records.page(
                key.organizer, size, event=query.get("event", ""), about=query.get("registration", ""),
                before=before,
            )  # fmt: skip
            found += [each for each in page if key.sees(each.document.event) and _wanted(each.value, query)]
            if len(found) >= most or len(page) < size:
                return found[:most], None
            last = page[-1]
            before = last.document.created_ms, last.id
        return found, last


def entry_out(record: Record[Entry]) -> AuditEntry:
    """A change as the API shows it."""
    entry, document = record.value, record.document
    return AuditEntry(
        time_of(document.created_ms),
        Changer(entry.by, entry.name),
        entry.operation,
        document.event or None,
        entry.target or None,
        entry.pending,
    )


def _wanted(entry: Entry, query: dict[str, str]) -> bool:
    by, operations = query.get("by", ""), query.get("operation", "")
    return (not by or entry.by == by or folded(by) in folded(entry.name)) and (
        not operations or entry.operation in operations.split(",")
    )
