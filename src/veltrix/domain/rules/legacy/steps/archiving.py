"""Frozen steps of rules version 7 that archive or delete an event."""

from __future__ import annotations

from typing import Final

from veltrix.domain.commands import ChangeEvent, DeleteEvent
from veltrix.domain.events.event import EventStatus
from veltrix.domain.facts import FactKind
from veltrix.domain.outcomes import Refusal, StepResult
from veltrix.domain.rules.context import Context, accepted, refused
from veltrix.domain.rules.legacy.steps import events
from veltrix.domain.values import replace

_DELETABLE: Final = frozenset({EventStatus.DRAFT, EventStatus.CANCELLED})
_OVER: Final = frozenset({EventStatus.ENDED, EventStatus.CANCELLED})
_ARCHIVED: Final = "archived"


def change_event(context: Context, body: ChangeEvent) -> StepResult:
    """Change an event as in earlier versions, but let an ended or cancelled one be archived or restored.

    Archiving keeps `changed_ms`, which tells when a cancelled event was cancelled. A new offer of full
    refunds applies to everybody who has registered so far.
    """
    offer = body.spec.full_refund
    if offer is not None and not offer.before_ms:
        offer = replace(offer, before_ms=context.now_ms)
        body = replace(body, spec=replace(body.spec, full_refund=offer))
    event = context.event
    changed = events.changed_fields(event.spec, body.spec)
    if event.status not in _OVER or event.version != body.if_version or changed != _ARCHIVED:
        return events.change_event(context, body)
    after = replace(event, spec=body.spec, version=event.version + 1)
    fact = context.event_fact(FactKind.EVENT_CHANGED, after)
    fact.reason = changed
    return accepted(fact)


def delete_event(context: Context, body: DeleteEvent) -> StepResult:
    """Delete a draft, or a cancelled event, that nobody registered for.

    Its slug is replaced by one that nobody can choose, so that another event can have it.
    """
    event = context.event
    if event.status not in _DELETABLE:
        return refused(Refusal.NOT_DELETABLE, f"the event is {event.status}")
    if context.event_state.next_ticket_number > 1:
        return refused(Refusal.NOT_DELETABLE, "somebody registered for the event")
    after = replace(
        event,
        spec=replace(event.spec, slug=f"~{event.id}"),
        status=EventStatus.DELETED,
        version=event.version + 1,
        changed_ms=context.now_ms,
    )
    return accepted(context.event_fact(FactKind.EVENT_DELETED, after))
