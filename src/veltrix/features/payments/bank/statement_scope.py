"""Determines the events that a bank statement request covers: the one in the parameter `event`, or all events
that its API key may access.
"""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass
from typing import Final
from urllib.parse import parse_qs

from veltrix.features.registrations.order_rows.reader import OrderRows
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.web.operations import QueryParam
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest
from veltrix.ports.access import ApiKey
from veltrix.ports.order_rows import EventTerms
from veltrix.ports.paging import load_events
from veltrix.ports.queries import Queries

ONE_EVENT: Final = QueryParam("event", "Only for this event, instead of all events.", {"type": "string"})


@dataclass(frozen=True, slots=True)
class EventScope:
    """The events that a request covers. An empty `event` means all that the API key may access."""

    key: ApiKey
    event: str

    @property
    def organizer(self) -> str:
        return self.key.organizer

    @property
    def is_organizer_wide(self) -> bool:
        return self.includes("")

    def includes(self, event: str) -> bool:
        """Whether the scope covers the event. The empty id (no event) needs an organizer-wide scope."""
        return event == self.event if self.event else self.key.can_access_event(event)


@dataclass(frozen=True, slots=True)
class StatementScope(EventScope):
    """An event scope with the data needed to import a statement."""

    events: dict[str, EventTerms]
    """All the organizer's events by id, also outside the scope, because they may share a bank account."""
    fallback_event: str
    """The id of the event that lists payments whose event is unknown. Empty for an organizer-wide scope."""
    currency: str
    """The most common currency of the events in the scope."""

    def events_in_scope(self) -> dict[str, EventTerms]:
        return {event: terms for event, terms in self.events.items() if self.includes(event)}


async def event_scope(event_cache: EventCache, request: HttpRequest) -> EventScope:
    """Return the request's scope. Raises `Problem` unknown_event."""
    key = request.organizer_key
    # An empty value names an unknown event. Ignoring the value would widen the request to all events.
    query = parse_qs(request.scope["query_string"].decode("latin-1"), keep_blank_values=True)
    if ONE_EVENT.name not in query:
        return EventScope(key, "")
    event = (await event_cache.latest(query[ONE_EVENT.name][0])).event
    if event.organizer != key.organizer or not key.can_access_event(event.id):
        raise Problem("unknown_event")
    return EventScope(key, event.id)


async def statement_scope(queries: Queries, orders: OrderRows, scope: EventScope) -> StatementScope:
    """Load the events' terms for a scope. Raises `Problem` if it is limited to events that do not exist."""
    events = await orders.event_terms(scope.organizer)
    in_scope = list(filter(scope.includes, events))
    paid_events = [event for event in in_scope if events[event].takes_payments] or in_scope
    fallback_event = ""
    if not scope.is_organizer_wide:
        if not (loaded := await load_events(queries, paid_events)):
            raise Problem("unknown_event")
        last_to_start = max(loaded.values(), key=lambda event: event.spec.planned_start_ms())
        fallback_event = last_to_start.id
    currencies = Counter(events[event].currency for event in paid_events)
    currency = max(currencies, key=currencies.__getitem__, default="EUR")
    return StatementScope(scope.key, scope.event, events, fallback_event, currency)
