"""Forms that an organizer has begun to fill in: saved while one types, and continued on any device."""

from __future__ import annotations

import re
from typing import Annotated, Final

import msgspec
from msgspec import Meta

from veltrix.commands.settings import LiveSettings
from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.ports.access import Scope
from veltrix.ports.registration import Ports
from veltrix.records.store import Record, Records
from veltrix.schemas.registration_responses import time_of
from veltrix.web.operations import EVENTS, Operation, Shape
from veltrix.web.problems import Problem
from veltrix.web.requests import Answer, Call, json_answer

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


_decoder = msgspec.json.Decoder(DraftIn)
_SAVED: Final = {200: Shape(DraftOut, meaning="The draft")}


class Drafts:
    """Handlers of drafts."""

    def __init__(self, ports: Ports, settings: LiveSettings, signer: Signer) -> None:
        self._ports = ports
        self._settings = settings
        self._records = Records(ports.documents, signer, ports.entropy, "draft", DraftIn)

    @Operation(
        "GET",
        "/v1/drafts",
        "listDrafts",
        "List events that are not created yet",
        EVENTS,
        scope=Scope.WRITE,
        answers={200: Shape(DraftList, meaning="The newest drafts")},
    )
    async def listed(self, call: Call) -> Answer:
        """The newest drafts."""
        call.query()
        found = await self._records.page(call.organizer_key.organizer, limits.DRAFTS_SHOWN)
        return json_answer(DraftList([_out(each) for each in found]))

    @Operation(
        "GET",
        "/v1/drafts/{draft}",
        "getDraft",
        "Read a draft",
        EVENTS,
        scope=Scope.WRITE,
        answers=_SAVED,
        problems=("not_found",),
    )
    async def read(self, call: Call) -> Answer:
        """One draft."""
        call.query()
        found = await self._records.get(call.organizer_key.organizer, call.params["draft"])
        if found is None:
            raise Problem("not_found")
        return json_answer(_out(found))

    @Operation(
        "PUT",
        "/v1/drafts/{draft}",
        "saveDraft",
        "Save a draft",
        EVENTS,
        "You choose the id: 16 to 64 hexadecimal digits. It is deleted after 30 days without a change.",
        scope=Scope.WRITE,
        body=(Shape(DraftIn, example={"title": "Autumn evening", "fields": {"title": "Autumn evening"}}),),
        answers=_SAVED,
        problems=("not_found",),
    )
    async def save(self, call: Call) -> Answer:
        """Save a draft; the last one wins."""
        call.query()
        body = await call.json(_decoder, self._settings.current.body_max_bytes)
        organizer, draft = call.organizer_key.organizer, call.params["draft"]
        if not _ID.fullmatch(draft):
            raise Problem("not_found")
        now_ms = self._ports.clock.now_ms()
        expires_ms = now_ms + limits.DRAFT_DAYS * limits.DAY_MS
        made = self._records.new(organizer, draft, body, now_ms, expires_ms=expires_ms)
        (new,) = await self._records.add(made)
        while not new:
            known = await self._records.get(organizer, draft)
            if known is None:  # it was deleted meanwhile, because the event was created
                break
            changed = await self._records.change(known, body, expires_ms=expires_ms)
            if changed is not None:
                return json_answer(_out(changed))
        return json_answer(_out(made))

    @Operation(
        "DELETE",
        "/v1/drafts/{draft}",
        "removeDraft",
        "Delete a draft",
        EVENTS,
        scope=Scope.WRITE,
        answers={204: None},
    )
    async def remove(self, call: Call) -> Answer:
        """Delete a draft, if it is still there."""
        call.query()
        await self._records.remove(call.organizer_key.organizer, call.params["draft"])
        return Answer(204)


def _out(record: Record[DraftIn]) -> DraftOut:
    value = record.value
    return DraftOut(record.id, value.title, time_of(record.document.created_ms), value.fields)
