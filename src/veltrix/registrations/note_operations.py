"""Reads and changes organizers' notes and tags about a registration."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Annotated, Final

import msgspec
from msgspec import UNSET, Meta, UnsetType

from veltrix.commands.settings import LiveSettings
from veltrix.domain import limits
from veltrix.formatting.sanitizing import is_broken
from veltrix.ports.access import Scope
from veltrix.ports.system import Clock
from veltrix.records.actors import Actors
from veltrix.records.notes import Note, NoteChange, Notes, with_tags
from veltrix.registrations.actions import Registrations, Subject
from veltrix.schemas.registration_requests import check_line
from veltrix.schemas.registration_responses import time_of
from veltrix.web.headers import etag
from veltrix.web.operations import BY_REF, ORGANIZER, Operation, Shape
from veltrix.web.problems import FaultAt, Problem, invalid_body
from veltrix.web.requests import Answer, Call, json_answer

_ROUNDS: Final = 10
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


_decoder = msgspec.json.Decoder(NoteBody)
_EXAMPLE: Final = {"text": "Arrives late.", "add_tags": ["speaker"]}


class NoteOperations:
    """Handlers of notes."""

    def __init__(
        self, clock: Clock, settings: LiveSettings, notes: Notes, actors: Actors, registrations: Registrations
    ) -> None:
        self._clock = clock
        self._settings = settings
        self._notes = notes
        self._actors = actors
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
        answers={200: Shape(NoteOut, meaning="The note; empty if there is none")},
        problems=(*BY_REF, "organizers_only"),
    )
    async def read(self, call: Call) -> Answer:
        """The present note."""
        call.query()
        subject = await self._registrations.subject(call)
        return _answer(await self._current(subject))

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
            Shape(NoteBody, example=_EXAMPLE),
            Shape(NoteBody, "application/merge-patch+json", example=_EXAMPLE),
        ),
        answers={200: Shape(NoteOut, meaning="The note after the change")},
        problems=(*BY_REF, "organizers_only", "person_erased"),
    )
    async def change(self, call: Call) -> Answer:
        """Change the note. Changes by others at the same time are kept, unless If-Match refuses that."""
        body = await call.json(_decoder, self._settings.current.body_max_bytes)
        faults = list(note_faults(body))
        if faults:
            raise invalid_body(*faults)
        subject, accepted = await self._registrations.subject(call), call.if_match()
        organizer, by = subject.entry.event.organizer, await self._actors.name(call.organizer_key.id)
        for _ in range(_ROUNDS):
            before = await self._current(subject)
            if accepted is not None and before.number not in accepted:
                raise Problem("precondition_failed")
            text = before.note.text if body.text is UNSET else body.text.strip()
            kept = before.note.tags if body.tags is UNSET else body.tags
            tags = with_tags(kept, added=body.add_tags, removed=body.remove_tags)
            if len(tags) > limits.TAGS_MAX:
                raise invalid_body(FaultAt("/add_tags", "too_many", {"most": limits.TAGS_MAX}))
            if (text, tags) == (before.note.text, before.note.tags):
                return _answer(before)
            now_ms = self._clock.now_ms()
            change = subject.registration, before, Note(text, tags, by)
            (after,) = await self._notes.write(organizer, [change], now_ms)
            if after is not None and after.erased:
                raise Problem("person_erased")
            if after is not None:
                return _answer(after)
        raise Problem("unavailable").retry_after(1)  # others kept changing it

    async def _current(self, subject: Subject) -> NoteChange:
        registration = subject.registration.id
        found = await self._notes.of(subject.entry.event.organizer, [registration])
        return found.get(registration) or NoteChange(registration, Note())


def note_faults(body: NoteBody) -> Iterator[FaultAt]:
    """What is wrong with a change."""
    if body.text is not UNSET and is_broken(body.text):
        yield FaultAt("/text", "broken_text")
    lists = {"tags": body.tags or [], "add_tags": body.add_tags, "remove_tags": body.remove_tags}
    for name, tags in lists.items():
        for index, tag in enumerate(tags):
            yield from check_line(f"/{name}/{index}", tag)
            if "," in tag:
                yield FaultAt(f"/{name}/{index}", "comma")


def _answer(change: NoteChange) -> Answer:
    note, known = change.note, change.number > 0
    at = time_of(change.at_ms) if known else None
    made = NoteOut(note.text, note.tags, change.number, at, note.by or None)
    return json_answer(made, headers=[(b"etag", etag(change.number))])
