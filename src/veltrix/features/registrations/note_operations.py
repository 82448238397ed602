"""Reads and changes the organizer's private note and tags on a registration: /v1/registrations/{ref}/note.

Notes are records outside the command log. Concurrent changes are merged by optimistic locking with retries.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Annotated, Final

import msgspec
from msgspec import UNSET, Meta, UnsetType

from veltrix.domain import limits
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.features.registrations.actions import RegistrationOperations
from veltrix.formats.formatting.sanitizing import has_encoding_error
from veltrix.foundation.records.actors import ActorDirectory
from veltrix.foundation.records.notes import Note, NoteChange, NoteStore, with_tags
from veltrix.foundation.records.record_webhooks import RecordWebhooks
from veltrix.foundation.schemas.registration_requests import check_line
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.foundation.web.headers import etag
from veltrix.foundation.web.operations import ORGANIZER, REGISTRATION_READ_ERRORS, BodySchema, Operation
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.foundation.web.requests import HttpRequest, JsonResponse, json_response
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.system import Clock

_MAX_ATTEMPTS: Final = 10
_Tag = Annotated[str, Meta(min_length=1, max_length=limits.TAG_MAX_CHARS)]
_Tags = Annotated[list[_Tag], Meta(max_length=limits.TAGS_MAX)]


class NoteBody(msgspec.Struct, forbid_unknown_fields=True):
    """Changes of a note. Omitted fields stay as they are. `tags` replaces all tags."""

    text: Annotated[str, Meta(max_length=limits.NOTE_MAX_CHARS)] | UnsetType = UNSET
    tags: _Tags | UnsetType = UNSET
    add_tags: _Tags = []
    remove_tags: _Tags = []


class NoteOut(msgspec.Struct):
    """An organizer's note and tags, and who changed them last. Without changes, `version` is 0."""

    text: str
    tags: list[str]
    version: int
    changed_at: str | None
    changed_by: str | None


_EXAMPLE: Final = {"text": "Arrives late.", "add_tags": ["speaker"]}


class NoteOperations:
    def __init__(
        self,
        clock: Clock,
        notes: NoteStore,
        actors: ActorDirectory,
        webhooks: RecordWebhooks,
        registrations: RegistrationOperations,
    ) -> None:
        self._clock = clock
        self._notes = notes
        self._actors = actors
        self._webhooks = webhooks
        self._registrations = registrations

    @Operation(
        "GET",
        "/v1/registrations/{ref}/note",
        "getNote",
        "Read the note and tags of a registration",
        ORGANIZER,
        "Only organizers see them.",
        scope=Scope.READ,
        etag=True,
        returns="The note; empty if there is none",
        problems=(*REGISTRATION_READ_ERRORS, "organizers_only"),
    )
    async def read(self, access: RegistrationAccess) -> JsonResponse[NoteOut]:
        return _note_response(await self._load_note(access))

    @Operation(
        "PATCH",
        "/v1/registrations/{ref}/note",
        "changeNote",
        "Change the note and tags of a registration",
        ORGANIZER,
        "Nobody gets a mail about it. Tags that differ only in case or accents are the same.",
        scope=Scope.WRITE,
        etag=True,
        if_match=True,
        body=(
            BodySchema(NoteBody, example=_EXAMPLE),
            BodySchema(NoteBody, "application/merge-patch+json", example=_EXAMPLE),
        ),
        returns="The note after the change",
        problems=(*REGISTRATION_READ_ERRORS, "organizers_only", "person_erased"),
    )
    async def change(self, request: HttpRequest, key: ApiKey, body: NoteBody) -> JsonResponse[NoteOut]:
        """Change the note. Concurrent changes are preserved, unless If-Match makes the request fail."""
        faults = list(note_faults(body))
        if faults:
            raise invalid_body(*faults)
        access = await self._registrations.resolve(request)
        accepted_versions = request.if_match()
        organizer = access.cached_event.event.organizer
        author = await self._actors.name(key.id)
        for _ in range(_MAX_ATTEMPTS):
            current = await self._load_note(access)
            if accepted_versions is not None and current.number not in accepted_versions:
                raise Problem("precondition_failed")
            text = current.note.text if body.text is UNSET else body.text.strip()
            base_tags = current.note.tags if body.tags is UNSET else body.tags
            tags = with_tags(base_tags, added=body.add_tags, removed=body.remove_tags)
            if len(tags) > limits.TAGS_MAX:
                raise invalid_body(FieldFault("/add_tags", "too_many", {"most": limits.TAGS_MAX}))
            if (text, tags) == (current.note.text, current.note.tags):
                await self._webhooks.queue_note(organizer, current)
                return _note_response(current)
            now_ms = self._clock.now_ms()
            change = access.registration, current, Note(text, tags, author)
            (saved,) = await self._notes.write(organizer, [change], now_ms)
            if saved is not None and saved.erased:
                raise Problem("person_erased")
            if saved is not None:
                await self._webhooks.queue_note(organizer, saved)
                return _note_response(saved)
        raise Problem("unavailable").retry_after(1)  # every attempt lost to a concurrent change

    async def _load_note(self, access: RegistrationAccess) -> NoteChange:
        registration_id = access.registration.id
        notes = await self._notes.latest(access.cached_event.event.organizer, [registration_id])
        return notes.get(registration_id) or NoteChange(registration_id, Note())


def note_faults(body: NoteBody) -> Iterator[FieldFault]:
    """Yield the validation errors in a change of a note."""
    if body.text is not UNSET and has_encoding_error(body.text):
        yield FieldFault("/text", "broken_text")
    lists = {"tags": body.tags or [], "add_tags": body.add_tags, "remove_tags": body.remove_tags}
    for name, tags in lists.items():
        for index, tag in enumerate(tags):
            yield from check_line(f"/{name}/{index}", tag)
            if "," in tag:
                yield FieldFault(f"/{name}/{index}", "comma")


def _note_response(change: NoteChange) -> JsonResponse[NoteOut]:
    note = change.note
    exists = change.number > 0
    changed_at = format_timestamp(change.at_ms) if exists else None
    body = NoteOut(note.text, note.tags, change.number, changed_at, note.by or None)
    return json_response(body, headers=[(b"etag", etag(change.number))])
