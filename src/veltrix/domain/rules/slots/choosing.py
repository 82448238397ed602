"""Chooses and validates the time slot of a new or changed ticket.

A slot is a bookable time within an event, such as an appointment, and a row is the slots of one room or host.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence

from msgspec import UNSET, UnsetType

from veltrix.domain import limits
from veltrix.domain.commands import Register
from veltrix.domain.events.event import EventSpec
from veltrix.domain.events.programme import ticket_kind_key
from veltrix.domain.events.times import is_reached
from veltrix.domain.outcomes import Refusal, StepResult
from veltrix.domain.policies import Policy, slot_offered_until_ms
from veltrix.domain.rules.context import Context, refused
from veltrix.domain.slots.timetable import Slot, clashing_slot, event_slots, find_slot, is_on_days_of
from veltrix.domain.values import replace


def chosen_slot(
    context: Context, ticket_type: str, requested_key: str | UnsetType | None, party_size: int = 0
) -> str | StepResult | None:
    """Return the key of the ticket's slot, a refusal, or None if the ticket type has no slots.

    If no slot is requested and only one is offered, that slot is used. If several are offered and
    `party_size` is not 0, the earliest slot that has not ended is used, preferring slots with room for the
    whole party.
    """
    spec = context.event.spec
    if requested_key:
        slot = find_slot(spec, requested_key)
    else:
        if ticket_type not in spec.timed_ticket_types:
            return None
        slot = _default_slot(context, event_slots(spec, ticket_type), party_size)
        if slot is None:
            return refused(Refusal.SLOT_NOT_OFFERED, f"category {ticket_type!r} needs a slot")
    if slot is None or ticket_type not in slot.ticket_types:
        return refused(Refusal.SLOT_NOT_OFFERED, f"category {ticket_type!r} has no such slot")
    if not _is_offered(context, slot):
        return refused(Refusal.SLOT_NOT_OFFERED, f"slot {slot.key!r} is cancelled or has begun")
    return slot.key


def _default_slot(context: Context, slots: Sequence[Slot], party_size: int) -> Slot | None:
    """Return the slot for a ticket that requests none, or None if the buyer has to choose."""
    offered = [slot for slot in slots if _is_offered(context, slot)]
    if len(offered) == 1:
        return offered[0]
    if not party_size:
        return None
    coming = [slot for slot in offered if not is_reached(slot.ends_ms, context.now_ms)]
    if not coming:
        return None
    free_seats = context.event_state.free_seats()
    return min(coming, key=lambda slot: (free_seats[slot.key] < party_size, slot.planned_start_ms))


def _is_offered(context: Context, slot: Slot) -> bool:
    return context.now_ms < slot_offered_until_ms(slot, context.channel)


def with_chosen_slots(context: Context, body: Register) -> Register | StepResult:
    """Return the command with every slot filled in, or a refusal.

    Tickets from the box office, an import or a pass are assigned a slot if they request none.
    """
    assigns_slots = not context.by_registrant or body.visit is not UNSET
    ticket_party_size = len(body.ticket_types) if assigns_slots else 0
    items = [(key, ticket_party_size) for key in body.ticket_types]
    items += [(addon.ticket_type, 0) for addon in body.addons or ()]
    requested_keys = iter(body.slots or ())
    slots = []
    for type_key, party_size in items:
        slot = chosen_slot(context, type_key, next(requested_keys, None), party_size)
        if isinstance(slot, StepResult):
            return slot
        slots.append(slot)
    return _small_group_refusal(context, slots) or replace(body, slots=tuple(slots))


def _small_group_refusal(context: Context, slot_keys: Sequence[str | None]) -> StepResult | None:
    for key, people in Counter(slot_keys).items():
        slot = find_slot(context.event.spec, key)
        if slot and people < slot.row.min_people and context.enforces(Policy.SMALLEST_GROUP):
            return refused(Refusal.SLOT_NOT_OFFERED, f"slot {key!r} needs {slot.row.min_people} people")
    return None


def ordered_slot(body: Register, index: int) -> str | UnsetType:
    """Return the slot of the ordered item at `index`, counting tickets first and then add-ons."""
    return UNSET if body.slots is UNSET else body.slots[index] or UNSET


def ticket_kinds(body: Register) -> tuple[str, ...]:
    """Return a key for each ordered ticket that combines its ticket type and its slot, if any."""
    if body.slots is UNSET:
        return body.ticket_types
    return tuple(map(ticket_kind_key, body.ticket_types, body.slots))


def slot_conflict(spec: EventSpec, type_key: str, other_keys: Sequence[str], slot: Slot) -> str | None:
    """Return why a ticket cannot have an add-on in `slot`, or None if it can.

    `other_keys` are the slots of the ticket's other add-ons.
    """
    if len(other_keys) >= limits.TIMED_ADDONS_PER_TICKET_MAX:
        return f"a ticket can have {limits.TIMED_ADDONS_PER_TICKET_MAX} slots"
    if not is_on_days_of(spec, type_key, slot):
        return f"{type_key!r} is not valid on the day of slot {slot.key!r}"
    other = clashing_slot(slot, filter(None, (find_slot(spec, key) for key in other_keys)))
    if other is None:
        return None
    if other.overlaps(slot):
        return f"slot {slot.key!r} overlaps with {other.key!r}"
    return f"a ticket can have only one slot of {slot.row.key!r}"
