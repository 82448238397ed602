"""Adds or removes a tag for many people: they are read and written together, because each write waits for the
disk."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from veltrix.domain import limits
from veltrix.domain.registration import Registration
from veltrix.ports.system import Clock
from veltrix.records.actors import Actors
from veltrix.records.notes import Note, NoteChange, Notes, with_tags
from veltrix.registrations.note_operations import NoteBody, note_faults
from veltrix.web.problems import FaultAt, Problem, invalid_body

_ROUNDS: Final = 10


class TagChanges:
    """Changes the tags of many registrations."""

    def __init__(self, clock: Clock, notes: Notes, actors: Actors) -> None:
        self._clock = clock
        self._notes = notes
        self._actors = actors

    async def change_tags(
        self, organizer: str, by: str, people: Sequence[Registration], body: NoteBody
    ) -> dict[str, Problem]:
        """Change the tags of these registrations as `changeNote` does; returns the problems by registration.

        `by` is the key of whoever does it. Repeating it changes nothing.
        """
        faults = list(note_faults(body))
        if faults:
            return {each.id: invalid_body(*faults) for each in people}
        problems: dict[str, Problem] = {}
        name, left = await self._actors.name(by), list(people)
        for _ in range(_ROUNDS):
            notes = await self._notes.of(organizer, [each.id for each in left])
            changes = []
            for registration in left:
                before = notes.get(registration.id) or NoteChange(registration.id, Note())
                tags = with_tags(before.note.tags, added=body.add_tags, removed=body.remove_tags)
                if len(tags) > limits.TAGS_MAX:
                    fault = FaultAt("/add_tags", "too_many", {"most": limits.TAGS_MAX})
                    problems[registration.id] = invalid_body(fault)
                elif tags != before.note.tags:
                    changes.append((registration, before, Note(before.note.text, tags, name)))
            written = await self._notes.write(organizer, changes, self._clock.now_ms())
            left = [change[0] for change, after in zip(changes, written, strict=True) if after is None]
            problems |= {
                each.registration: Problem("person_erased") for each in written if each and each.erased
            }
            if not left:
                return problems
        raise Problem("unavailable")  # others kept changing them: the job tries again
