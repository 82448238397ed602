"""Frozen steps of rules versions 1 to 10 that create an event, change it, and change its status."""

from __future__ import annotations

from collections.abc import Callable

from veltrix.domain.commands import (
    CancelEvent,
    ChangeEvent,
    CloseEvent,
    Command,
    ContinuePromotions,
    CreateEvent,
    EndEvent,
    ErasePerson,
    OpenEvent,
    Remind,
)
from veltrix.domain.events.event import Event, EventSpec, EventStatus
from veltrix.domain.facts import Fact, FactKind
from veltrix.domain.identifiers import EVENT, entity_id
from veltrix.domain.outcomes import Refusal, StepResult
from veltrix.domain.rules.context import Context, accepted, refused
from veltrix.domain.rules.legacy import methods
from veltrix.domain.rules.legacy.event_validation import check_change, check_spec
from veltrix.domain.rules.legacy.recorded_faults import recorded
from veltrix.domain.values import fields_of, replace


def create_event(context: Context, body: CreateEvent) -> StepResult:
    """Create a draft, unless the organizer already has an event with that slug."""
    taken = context.state.slugs.get((context.envelope.organizer, body.spec.slug))
    if taken is not None:
        return refused(Refusal.SLUG_TAKEN, f"slug {body.spec.slug!r} is event {taken}")
    faults = check_spec(body.spec)
    if faults:
        return refused(Refusal.INVALID_CHANGE, recorded(faults[0]))
    event = Event(
        id=entity_id(EVENT, context.now_ms, context.state.partition, context.envelope.id),
        organizer=context.envelope.organizer,
        spec=body.spec,
        hash_key=body.hash_key,
        created_ms=context.now_ms,
        changed_ms=context.now_ms,
    )
    return accepted(context.event_fact(FactKind.EVENT_CREATED, event))


def change_event(context: Context, body: ChangeEvent) -> StepResult:
    """Replace the specification, if it did not change meanwhile and nobody loses a seat or ticket type."""
    event = context.event
    if event.version != body.if_version:
        return refused(
            Refusal.VERSION_CONFLICT, f"the event has version {event.version}, not {body.if_version}"
        )
    over = _over_refusal(event)
    if over is not None:
        return over
    faults = check_change(event.spec, body.spec, published=event.status is not EventStatus.DRAFT)
    if faults:
        return refused(Refusal.INVALID_CHANGE, recorded(faults[0]))
    changed = changed_fields(event.spec, body.spec)
    if not changed:
        return accepted()
    fact = context.event_fact(FactKind.EVENT_CHANGED, _next_version(context, spec=body.spec))
    fact.reason = changed
    return accepted(fact)


def open_event(context: Context, body: OpenEvent) -> StepResult:
    """Open the event; does nothing if it is open."""
    return _change_status(context, EventStatus.OPEN, FactKind.EVENT_OPENED)


def close_event(context: Context, body: CloseEvent) -> StepResult:
    """Close an open event."""
    if context.event.status is EventStatus.DRAFT:
        return refused(Refusal.NOT_OPEN, "a draft cannot be closed; open it first")
    return _change_status(context, EventStatus.CLOSED, FactKind.EVENT_CLOSED)


def cancel_event(context: Context, body: CancelEvent) -> StepResult:
    """Cancel the event with a single fact. The notices to all its people follow from it."""
    event = context.event
    if event.status is EventStatus.CANCELLED:
        return accepted()
    return _change_status(context, EventStatus.CANCELLED, FactKind.EVENT_CANCELLED)


def end_event(context: Context, body: EndEvent) -> StepResult:
    """Mark the event as ended, once log time has passed its end."""
    event = context.event
    if event.status is EventStatus.ENDED:
        return accepted()
    over = _over_refusal(event)
    if over is not None:
        return over
    if event.status is EventStatus.DRAFT:
        return refused(Refusal.NOT_OPEN, "a draft never took place")
    if context.now_ms < event.spec.planned_end_ms():
        return refused(
            Refusal.NOT_ENDED_YET, f"the event ends at {event.spec.ends_local} {event.spec.time_zone}"
        )
    return _change_status(context, EventStatus.ENDED, FactKind.EVENT_ENDED)


def remind(context: Context, body: Remind) -> StepResult:
    """Send all reminders that are due as one; none once the event has begun."""
    event = context.event
    due_ms = methods.remind_ms(event)
    if due_ms is None or not due_ms <= context.now_ms < event.spec.planned_start_ms():
        return accepted()
    return accepted(
        context.event_fact(FactKind.EVENT_REMINDED, _next_version(context, reminded_ms=context.now_ms))
    )


def erase_person(context: Context, body: ErasePerson) -> StepResult:
    """Record the erasure. The relay then destroys the keys in the vault."""
    event = context.event
    return accepted(Fact(FactKind.PERSON_ERASED, event.id, event.organizer, person=body.person))


def continue_promotions(context: Context, body: ContinuePromotions) -> StepResult:
    """Does nothing itself: due promotions are made before every command."""
    return accepted()


def changed_fields(before: EventSpec, after: EventSpec) -> str:
    """The stored names of the changed fields, so that consumers need no history to know what changed.

    Compares them as text, because the order of a question's choices matters.
    """
    return ",".join(
        field.stored_name
        for field in fields_of(EventSpec)
        if repr(getattr(before, field.name)) != repr(getattr(after, field.name))
    )


def _over_refusal(event: Event) -> StepResult | None:
    if event.status is EventStatus.CANCELLED:
        return refused(Refusal.EVENT_CANCELLED, "the event is cancelled")
    if event.status is EventStatus.ENDED:
        return refused(Refusal.EVENT_ENDED, "the event has ended")
    return None


def _change_status(context: Context, status: EventStatus, kind: FactKind) -> StepResult:
    event = context.event
    over = _over_refusal(event)
    if over is not None:
        return over
    if event.status is status:
        return accepted()
    return accepted(context.event_fact(kind, _next_version(context, status=status)))


def _next_version(context: Context, **changes: object) -> Event:
    event = context.event
    return replace(event, version=event.version + 1, changed_ms=context.now_ms, **changes)  # type: ignore[arg-type] # the fields' names are checked by the dataclass


STEPS: dict[type[Command], Callable[[Context, Command], StepResult]] = {
    CreateEvent: create_event,  # type: ignore[dict-item] # each step takes the command it is filed under
    ChangeEvent: change_event,  # type: ignore[dict-item]
    OpenEvent: open_event,  # type: ignore[dict-item]
    CloseEvent: close_event,  # type: ignore[dict-item]
    CancelEvent: cancel_event,  # type: ignore[dict-item]
    EndEvent: end_event,  # type: ignore[dict-item]
    ErasePerson: erase_person,  # type: ignore[dict-item]
    ContinuePromotions: continue_promotions,  # type: ignore[dict-item]
}
"""Rules version 1."""

STEPS_2: dict[type[Command], Callable[[Context, Command], StepResult]] = {
    **STEPS,
    Remind: remind,  # type: ignore[dict-item] # each step takes the command it is filed under
}
"""Rules version 2 adds reminders."""
