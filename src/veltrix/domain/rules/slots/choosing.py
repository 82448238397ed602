"""Decides which time slot a new or moved ticket asks for, and whether that slot is offered."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from msgspec import UNSET, UnsetType

from veltrix.domain import limits
from veltrix.domain.commands import Register
from veltrix.domain.events.event import EventSpec
from veltrix.domain.events.programme import seat_kind
from veltrix.domain.outcomes import Decided, Refusal
from veltrix.domain.policies import slot_offered_until_ms
from veltrix.domain.rules.context import Context, refused
from veltrix.domain.slots.timetable import Slot, clashing_slot, event_slots, find_slot, is_on_days_of


def chosen_slot(
    context: Context, category: str, wanted: str | UnsetType | None, assigns_to: int = 0
) -> str | Decided | None:
    """Return the key of the ticket's slot, or None if its type has none. A type's only slot is implied.

    A party of `assigns_to` tickets that names no slot gets the earliest one that has room and is not over.
    """
    event, spec = context.event_state, context.event.spec
    if wanted:
        slot = find_slot(spec, wanted)
    elif not (slots := event_slots(spec, category)):
        return None
    elif len(offered := [slot for slot in slots if _is_offered(context, slot)]) == 1:
        slot = offered[0]
    elif assigns_to and (coming := [slot for slot in offered if context.now_ms < slot.ends_ms]):
        slot = min(coming, key=lambda slot: (event.pools[slot.key].free < assigns_to, slot.starts_ms))
    else:
        return refused(Refusal.SLOT_NOT_OFFERED, f"category {category!r} needs a slot")
    if slot is None or category not in slot.row.categories:
        return refused(Refusal.SLOT_NOT_OFFERED, f"category {category!r} has no such slot")
    if not _is_offered(context, slot):
        return refused(Refusal.SLOT_NOT_OFFERED, f"slot {slot.key!r} is cancelled or has begun")
    return slot.key


def _is_offered(context: Context, slot: Slot) -> bool:
    return context.now_ms < slot_offered_until_ms(slot, context.channel)


def with_chosen_slots(context: Context, body: Register) -> Register | Decided:
    """Return the command with every slot filled in.

    Tickets from the door, an import or a pass get a default.
    """
    party = len(body.categories) if not context.by_registrant or body.visit is not UNSET else 0
    items = [(key, party) for key in body.categories] + [(addon.category, 0) for addon in body.addons or ()]
    wanted, slots = iter(body.slots or ()), []
    for type_key, assigns_to in items:
        slot = chosen_slot(context, type_key, next(wanted, None), assigns_to)
        if isinstance(slot, Decided):
            return slot
        slots.append(slot)
    return replace(body, slots=tuple(slots))


def ordered_slot(body: Register, index: int) -> str | UnsetType:
    """Return the slot of the ordered item at `index`, counting tickets first and then add-ons."""
    return UNSET if body.slots is UNSET else body.slots[index] or UNSET


def ticket_kinds(body: Register) -> tuple[str, ...]:
    return body.categories if body.slots is UNSET else tuple(map(seat_kind, body.categories, body.slots))


def slot_conflict(spec: EventSpec, ticket: str, other_keys: Sequence[str], slot: Slot) -> str | None:
    """Why a ticket of this type, whose add-ons have these other slots, cannot have this one."""
    if len(other_keys) >= limits.TIMED_ADDONS_PER_TICKET_MAX:
        return f"a ticket can have {limits.TIMED_ADDONS_PER_TICKET_MAX} slots"
    if not is_on_days_of(spec, ticket, slot):
        return f"{ticket!r} is not valid on the day of slot {slot.key!r}"
    other = clashing_slot(slot, filter(None, (find_slot(spec, key) for key in other_keys)))
    if other is None:
        return None
    if other.overlaps(slot):
        return f"slot {slot.key!r} overlaps with {other.key!r}"
    return f"a ticket can have only one slot of {slot.row.key!r}"
