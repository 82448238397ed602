"""API operations on form drafts: the unfinished input for a new event, which the console saves while the
organizer types, so that they can continue on any device. These are not events with the status `draft`."""

from __future__ import annotations

import re
from typing import Annotated, Final

import msgspec
from msgspec import Meta

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.foundation.web.cursors import encode_time_cursor, page_size, parse_time_cursor
from veltrix.foundation.web.operations import CURSOR, EVENTS, Operation, limit_param
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import Scope
from veltrix.ports.documents import Documents
from veltrix.ports.system import Clock, Entropy

_DRAFTS_SHOWN: Final = 10

_ID: Final = re.compile(r"[0-9a-f]{16,64}", re.ASCII)


class DraftIn(msgspec.Struct, forbid_unknown_fields=True):
    """An event that is not created yet: a title for lists, and the fields of its form."""

    title: Annotated[str, Meta(max_length=limits.TEXT_MAX_CHARS)]
    fields: Annotated[
        dict[
            Annotated[str, Meta(max_length=64)], Annotated[str, Meta(max_length=limits.DESCRIPTION_MAX_CHARS)]
        ],
        Meta(max_length=limits.DRAFT_FIELDS_MAX),
    ]


class DraftOut(msgspec.Struct):
    """A saved draft."""

    id: str
    title: str
    created_at: str
    fields: dict[str, str]


class DraftList(msgspec.Struct):
    """The newest drafts."""

    items: list[DraftOut]
    next_cursor: str | None = None


class DraftOperations:
    def __init__(self, documents: Documents, clock: Clock, entropy: Entropy, signer: Signer) -> None:
        self._clock = clock
        self._records = RecordStore(documents, signer, entropy, "draft", DraftIn)

    @Operation(
        "GET",
        "/v1/drafts",
        "listDrafts",
        "List drafts of new events",
        EVENTS,
        scope=Scope.WRITE,
        query=(CURSOR, limit_param(_DRAFTS_SHOWN)),
        returns="A page, the newest first",
        problems=("bad_cursor",),
    )
    async def list_drafts(self, organizer: str, query: Query) -> DraftList:
        limit = page_size(query, _DRAFTS_SHOWN)
        before = parse_time_cursor(query, "drafts", organizer)
        records = await self._records.page(organizer, limit + 1, before=before)
        page = DraftList([_draft_out(record) for record in records[:limit]])
        if len(records) > limit:
            last = records[limit - 1]
            page.next_cursor = encode_time_cursor("drafts", organizer, last.document.created_ms, last.id)
        return page

    @Operation(
        "GET",
        "/v1/drafts/{draft}",
        "getDraft",
        "Read a draft",
        EVENTS,
        scope=Scope.WRITE,
        returns="The draft",
        problems=("not_found",),
    )
    async def read(self, organizer: str, draft_id: str) -> DraftOut:
        record = await self._records.get(organizer, draft_id)
        if record is None:
            raise Problem("not_found")
        return _draft_out(record)

    @Operation(
        "PUT",
        "/v1/drafts/{draft}",
        "saveDraft",
        "Save a draft",
        EVENTS,
        "You choose the id: 16 to 64 hexadecimal digits. It is deleted after 30 days without a change.",
        scope=Scope.WRITE,
        example={"title": "Autumn evening", "fields": {"title": "Autumn evening"}},
        returns="The draft",
        problems=("not_found",),
    )
    async def save(self, organizer: str, draft_id: str, body: DraftIn) -> DraftOut:
        """Create or replace a draft; the last write wins."""
        if not _ID.fullmatch(draft_id):
            raise Problem("not_found")
        now_ms = self._clock.now_ms()
        expires_ms = now_ms + limits.DRAFT_DAYS * limits.DAY_MS
        record = self._records.new(organizer, draft_id, body, now_ms, expires_ms=expires_ms)
        (added,) = await self._records.add(record)
        if added:
            return _draft_out(record)
        while True:  # replace the existing draft, and repeat after a concurrent change
            existing = await self._records.get(organizer, draft_id)
            if existing is None:  # it was deleted meanwhile, because the event was created
                return _draft_out(record)
            changed = await self._records.change(existing, body, expires_ms=expires_ms)
            if changed is not None:
                return _draft_out(changed)

    @Operation(
        "DELETE",
        "/v1/drafts/{draft}",
        "removeDraft",
        "Delete a draft",
        EVENTS,
        scope=Scope.WRITE,
    )
    async def remove(self, organizer: str, draft_id: str) -> None:
        await self._records.remove(organizer, draft_id)


def _draft_out(record: Record[DraftIn]) -> DraftOut:
    draft = record.value
    return DraftOut(record.id, draft.title, format_timestamp(record.document.created_ms), draft.fields)
