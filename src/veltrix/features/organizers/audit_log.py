"""GET /v1/audit-log: lists the changes that an organizer's API keys and members made. The entries are written
by `records.audit_log`."""

from __future__ import annotations

from typing import Final

import msgspec

from veltrix.domain import limits
from veltrix.formats.formatting.name_matching import fold_name
from veltrix.foundation.records.audit_log import AuditLog, AuditLogRecord
from veltrix.foundation.records.store import Record
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.foundation.web.cursors import encode_time_cursor, page_size, parse_time_cursor
from veltrix.foundation.web.operations import CURSOR, LIMIT, ORGANIZER, Operation, QueryParam
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import ApiKey, Scope

_AUDIT_SCANNED_MAX: Final = 5_000  # entries scanned per request

_FILTERS: Final = ("event", "registration", "by", "operation")


class Changer(msgspec.Struct):
    """An API key or a member of the console, with its name at the time."""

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


class AuditLogOperations:
    def __init__(self, audit_log: AuditLog) -> None:
        self._audit_log = audit_log

    @Operation(
        "GET",
        "/v1/audit-log",
        "listChanges",
        "List the audit log",
        ORGANIZER,
        f"Successful changes by API keys and members, for {limits.AUDIT_LOG_DAYS} days. What people changed "
        "themselves is in the history of their registration. A crash can lose the entries of the last half "
        "second.",
        scope=Scope.WRITE,
        filters_by_event=True,
        query=(
            QueryParam("event", "Only changes of this event.", {"type": "string"}),
            QueryParam("registration", "Only changes of this registration.", {"type": "string"}),
            QueryParam(
                "by", "Only changes by this id, or by names that contain this text.", {"type": "string"}
            ),
            QueryParam("operation", "Only these operations, separated by commas.", {"type": "string"}),
            CURSOR,
            LIMIT,
        ),
        returns="A page",
        problems=("bad_cursor",),
    )
    async def list_entries(self, organizer: str, key: ApiKey, query: Query) -> AuditPage:
        """Return a page of entries.

        The scan is limited, so a filtered page may be short without being the last.
        """
        limit = page_size(query)
        # A cursor is valid only for the organizer and the filters that it was made for.
        cursor_scope = repr([organizer, *(query.get(name, "") for name in _FILTERS)])[:200]
        before = parse_time_cursor(query, "audit", cursor_scope)
        await self._audit_log.flush()  # flush this process's buffered entries
        records, resume_after = await self._find(key, query, before, limit + 1)
        if len(records) > limit:
            resume_after = records[limit - 1]
        next_cursor = None
        if resume_after is not None:
            next_cursor = encode_time_cursor(
                "audit", cursor_scope, resume_after.document.created_ms, resume_after.id
            )
        return AuditPage([audit_entry_out(record) for record in records[:limit]], next_cursor)

    async def _find(
        self, key: ApiKey, query: dict[str, str], before: tuple[int, str] | None, limit: int
    ) -> tuple[list[Record[AuditLogRecord]], Record[AuditLogRecord] | None]:
        """Return up to `limit` matching entries, and the entry after which to resume.

        The second value is None unless the scan limit was reached first.
        """
        records: list[Record[AuditLogRecord]] = []
        last_scanned: Record[AuditLogRecord] | None = None
        is_key_limited_to_events = bool(key.events)
        # The store cannot apply these filters, so full pages are read and filtered here.
        filters_in_memory = "by" in query or "operation" in query or is_key_limited_to_events
        size = limits.PAGE_MAX_ROWS if filters_in_memory else limit
        for _ in range(_AUDIT_SCANNED_MAX // limits.PAGE_MAX_ROWS):
            page = await self._audit_log.records.page(
                key.organizer, size, event=query.get("event", ""), about=query.get("registration", ""),
                before=before,
            )  # fmt: skip
            records += [
                record
                for record in page
                if key.can_access_event(record.document.event) and _matches(record.value, query)
            ]
            if len(records) >= limit or len(page) < size:
                return records[:limit], None
            last_scanned = page[-1]
            before = last_scanned.position
        return records, last_scanned


def audit_entry_out(record: Record[AuditLogRecord]) -> AuditEntry:
    entry, document = record.value, record.document
    return AuditEntry(
        format_timestamp(document.created_ms),
        Changer(entry.by, entry.name),
        entry.operation,
        document.event or None,
        entry.target or None,
        entry.pending,
    )


def _matches(entry: AuditLogRecord, query: dict[str, str]) -> bool:
    actor, operations = query.get("by", ""), query.get("operation", "")
    return (not actor or entry.by == actor or fold_name(actor) in fold_name(entry.name)) and (
        not operations or entry.operation in operations.split(",")
    )
