"""The events that a request about bank statements is for: the one in its path, or all that its key sees."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass

from veltrix.commands.event_cache import EventCache
from veltrix.domain.events.event import Event
from veltrix.events.operations import load_own_event
from veltrix.ports.access import ApiKey
from veltrix.ports.paging import all_events
from veltrix.ports.queries import Queries
from veltrix.web.problems import Problem
from veltrix.web.requests import HttpRequest


@dataclass(frozen=True, slots=True)
class EventScope:
    """`event` is empty for all events that the key sees."""

    key: ApiKey
    event: str

    @property
    def organizer(self) -> str:
        return self.key.organizer

    def includes(self, event: str) -> bool:
        """The empty id, for what belongs to no event, is only in the scope of the whole organizer."""
        return event == self.event if self.event else self.key.sees(event)


@dataclass(frozen=True, slots=True)
class StatementScope(EventScope):
    """`events` has all of the organizer's, because their transfers arrive at the same account.

    `home` is the event that keeps payments without any clue to their event; empty for the whole organizer.
    `currency` is the most common one in the scope.
    """

    events: dict[str, Event]
    home: str
    currency: str

    def own_events(self) -> list[Event]:
        return [event for event in self.events.values() if self.includes(event.id)]


async def event_scope(event_cache: EventCache, request: HttpRequest) -> EventScope:
    """Raises `Problem` unknown_event."""
    event = (await load_own_event(event_cache, request)).event.id if "event" in request.params else ""
    return EventScope(request.organizer_key, event)


async def statement_scope(queries: Queries, scope: EventScope) -> StatementScope:
    """Raises `Problem` unknown_event if the scope is limited to events that do not exist."""
    events = {view.event.id: view.event async for view in all_events(queries, scope.organizer)}
    own = [event for event in events.values() if scope.includes(event.id)]
    paid = [event for event in own if event.spec.payment is not None] or own
    if not paid and not scope.includes(""):
        raise Problem("unknown_event")
    home = "" if scope.includes("") else max(paid, key=lambda event: event.spec.starts_ms()).id
    currencies = Counter(map(currency_of, paid))
    currency = max(currencies, key=currencies.__getitem__, default="EUR")
    return StatementScope(scope.key, scope.event, events, home, currency)


def currency_of(event: Event) -> str:
    return next(
        (ticket_type.currency for ticket_type in event.spec.categories if ticket_type.price_minor), "EUR"
    )
