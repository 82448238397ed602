"""Adds or removes tags on many registrations for a bulk action.

Tags are stored in the organizer's note on a registration. The notes are read and written in one batch,
because each write waits for the disk.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from veltrix.domain import limits
from veltrix.domain.orders.registration import Registration
from veltrix.features.registrations.note_operations import NoteBody, note_faults
from veltrix.foundation.records.actors import ActorDirectory
from veltrix.foundation.records.notes import Note, NoteChange, NoteStore, with_tags
from veltrix.foundation.records.record_webhooks import RecordWebhooks
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.ports.system import Clock

_ATTEMPTS: Final = 10


class TagChanges:
    def __init__(
        self, clock: Clock, notes: NoteStore, actors: ActorDirectory, webhooks: RecordWebhooks
    ) -> None:
        self._clock = clock
        self._notes = notes
        self._actors = actors
        self._webhooks = webhooks

    async def change_tags(
        self, organizer: str, api_key_id: str, registrations: Sequence[Registration], body: NoteBody
    ) -> dict[str, Problem]:
        """Change the tags as the API operation `changeNote` does, and return the errors by registration id.

        The call is idempotent. Notes that were changed concurrently are read and written again.
        """
        faults = list(note_faults(body))
        if faults:
            return {registration.id: invalid_body(*faults) for registration in registrations}
        problems: dict[str, Problem] = {}
        actor_name = await self._actors.name(api_key_id)
        remaining = list(registrations)
        for _ in range(_ATTEMPTS):
            notes = await self._notes.latest(organizer, [registration.id for registration in remaining])
            changes = []
            for registration in remaining:
                previous = notes.get(registration.id) or NoteChange(registration.id, Note())
                tags = with_tags(previous.note.tags, added=body.add_tags, removed=body.remove_tags)
                if len(tags) > limits.TAGS_MAX:
                    fault = FieldFault("/add_tags", "too_many", {"most": limits.TAGS_MAX})
                    problems[registration.id] = invalid_body(fault)
                elif tags != previous.note.tags:
                    changes.append((registration, previous, Note(previous.note.text, tags, actor_name)))
                else:
                    # An interrupted attempt may have saved the note without queuing its webhook.
                    await self._webhooks.queue_note(organizer, previous)
            written = await self._notes.write(organizer, changes, self._clock.now_ms())
            for saved_note in filter(None, written):
                await self._webhooks.queue_note(organizer, saved_note)
            # `saved` is None after a write conflict.
            remaining = [
                registration
                for (registration, _, _), saved in zip(changes, written, strict=True)
                if saved is None
            ]
            problems |= {
                saved.registration: Problem("person_erased") for saved in written if saved and saved.erased
            }
            if not remaining:
                return problems
        raise Problem("unavailable")  # repeated write conflicts: the job retries
