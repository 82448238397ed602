"""The notes with which the organizer has cancelled time slots."""

from __future__ import annotations

from collections.abc import Iterable

from veltrix.domain import limits
from veltrix.domain.events.event import Event, EventSpec
from veltrix.domain.events.programme import SlotNote
from veltrix.domain.orders.registration import Ticket
from veltrix.domain.values import replace


def notes_after(event: Event, spec: EventSpec, text: str) -> tuple[SlotNote, ...]:
    """Return the event's slot notes after a change to `spec`.

    The slots that `spec` newly cancels get `text` as their note. A slot that reopens loses its note.
    """
    closed = _closed_keys(spec)
    notes = [replace(note, slots=tuple(sorted(closed.intersection(note.slots)))) for note in event.slot_notes]
    if text:
        notes.append(SlotNote(tuple(sorted(closed - _closed_keys(event.spec))), text))
    return tuple(note for note in notes if note.slots)[-limits.SLOT_NOTES_MAX :]


def note_for(event: Event, items: Iterable[Ticket]) -> str:
    """Return the notes on these items' slots as one text."""
    keys = {item.slot for item in items}
    return " ".join(dict.fromkeys(note.text for note in event.slot_notes if keys.intersection(note.slots)))


def _closed_keys(spec: EventSpec) -> set[str]:
    return {f"{row.key}/{number}" for row in spec.slot_rows for number in row.closed}
