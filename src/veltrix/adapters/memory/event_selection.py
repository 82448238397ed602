"""Answers an `EventQuery` from the in-memory ledger's table of events."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Final

from veltrix.domain import limits
from veltrix.domain.events.event import Event, EventSpec, QuestionKind
from veltrix.ports.event_query import EventOrder, EventQuery, EventTrait
from veltrix.ports.ledger import EventRow

_SORT_KEYS: Final[dict[EventOrder, Callable[[Event], int]]] = {
    EventOrder.ID: lambda _: 0,
    EventOrder.EARLIEST_START: lambda event: event.spec.planned_start_ms(),
    EventOrder.LATEST_START: lambda event: -event.spec.planned_start_ms(),
    EventOrder.FIRST_CREATED: lambda event: event.created_ms,
    EventOrder.LAST_CREATED: lambda event: -event.created_ms,
}
_TRAITS: Final[dict[EventTrait, Callable[[EventSpec], object]]] = {
    EventTrait.BANK_ACCOUNT: lambda spec: (
        spec.payment and spec.payment.transfer and spec.payment.transfer.iban
    ),
    EventTrait.SEATING_PLAN: lambda spec: spec.hall,
    EventTrait.PERMISSION_QUESTION: lambda spec: any(
        question.kind is QuestionKind.PERMISSION for question in spec.form.questions
    ),
}


def select_events(rows: Mapping[str, EventRow], query: EventQuery, after: str = "") -> list[Event]:
    """Return the matching events in the query's order, beginning after the event with the id `after`."""
    events = [row.event for _, row in sorted(rows.items()) if _matches(row.event, query)]
    if query.having and query.distinct:
        # Keep one event for each value of the trait, such as one for each bank account.
        trait_of = _TRAITS[query.having]
        event_by_trait = {trait_of(event.spec): event for event in events}
        events = list(event_by_trait.values())
    sort_key = _SORT_KEYS[query.order]
    if after:
        if after not in rows and query.order is not EventOrder.ID:
            return []
        after_sort_key = sort_key(rows[after].event) if after in rows else 0
        events = [event for event in events if (sort_key(event), event.id) > (after_sort_key, after)]
    return sorted(events, key=lambda event: (sort_key(event), event.id))


def _matches(event: Event, query: EventQuery) -> bool:
    spec = event.spec
    return (
        event.organizer == query.organizer
        and event.status in query.statuses
        and query.archived in (None, spec.archived)
        and (query.ids is None or event.id in query.ids)
        and event.id not in query.excluded_ids
        and (query.starts_before_ms is None or spec.planned_start_ms() < query.starts_before_ms)
        and (query.ends_after_ms is None or spec.effective_end_ms() > query.ends_after_ms)
        and (query.ended_by_ms is None or spec.effective_end_ms() <= query.ended_by_ms)
        and (query.having is None or bool(_TRAITS[query.having](spec)))
        and (query.answers_due_ms is None or _are_answers_due(event, *query.answers_due_ms))
    )


def _are_answers_due(event: Event, from_ms: int, until_ms: int) -> bool:
    """Whether the event's form answers become due for deletion within this period."""
    days = event.spec.answers_kept_days
    if days is None:
        return False
    due_ms = max(event.spec.effective_end_ms() + days * limits.DAY_MS, event.changed_ms)
    return from_ms <= due_ms <= until_ms
