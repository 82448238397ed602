"""The API operation that lists the past events whose attendees could opt in to news, and counts how many of
them a message about a new event would reach."""

from __future__ import annotations

from typing import Final

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.features.messaging.past_attendees import PastAttendees, asks_for_news
from veltrix.foundation.commands.event_cache import CachedEvent
from veltrix.foundation.schemas.event_times import LocalStart
from veltrix.foundation.schemas.payment_methods import TextOut, text_out
from veltrix.foundation.web.operations import MESSAGES, Operation, QueryParam
from veltrix.foundation.web.problems import Problem, invalid_query
from veltrix.foundation.web.requests import HttpRequest
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.event_query import EventOrder, EventQuery, EventTrait
from veltrix.ports.paging import find_events
from veltrix.ports.queries import Queries

_PAST_EVENTS_SHOWN_MAX: Final = 30


class EarlierEvent(msgspec.Struct, LocalStart):
    """An event that asked attendees to opt in to news."""

    id: str
    title: TextOut
    starts_at: str
    undated: bool | UnsetType = UNSET


class EarlierReach(msgspec.Struct):
    """Other events with a news opt-in, latest first, and the number of recipients in the selected events.

    `complete` is false if there are too many recipients to remove duplicates. `people` may then count a
    person more than once.
    """

    events: list[EarlierEvent]
    people: int
    complete: bool


class PastAttendeeOperations:
    def __init__(self, queries: Queries, past_attendees: PastAttendees) -> None:
        self._queries = queries
        self._past_attendees = past_attendees

    @Operation(
        "GET",
        "/v1/events/{event}/earlier-people",
        "findEarlierPeople",
        "Count past attendees who opted in to news",
        MESSAGES,
        "Counts people who answered yes to a question of the kind `permission` whose key is `news`, are not"
        " registered for this event, and did not unsubscribe.",
        scope=Scope.READ,
        query=(
            QueryParam("events", "The ids of the chosen events, separated by commas.", {"type": "string"}),
        ),
        returns="The events and the number of people",
        problems=("unknown_event",),
    )
    async def read_reach(
        self, request: HttpRequest, key: ApiKey, query: Query, cached_event: CachedEvent
    ) -> EarlierReach:
        ids = list(filter(None, query.get("events", "").split(",")))
        try:
            selected_events = await self._past_attendees.load_events(key, cached_event.event, ids)
        except Problem:
            raise invalid_query("events", "no_earlier_event") from None
        people, complete = (
            await self._past_attendees.count(cached_event, selected_events) if selected_events else (0, True)
        )
        return EarlierReach(await self._selectable_events(request, cached_event.event.id), people, complete)

    async def _selectable_events(self, request: HttpRequest, current_event: str) -> list[EarlierEvent]:
        """Return the organizer's other events that have a news opt-in and that the API key may see."""
        key = request.organizer_key
        query = EventQuery(
            key.organizer,
            order=EventOrder.LATEST_START,
            ids=key.events or None,
            excluded_ids=[current_event],
            having=EventTrait.PERMISSION_QUESTION,
        )
        events = []
        async for view in find_events(self._queries, query):
            if asks_for_news(view.event):
                events.append(view.event)
                if len(events) == _PAST_EVENTS_SHOWN_MAX:
                    break
        return [
            EarlierEvent(
                event.id,
                text_out(event.spec.title),
                event.spec.planned_start,
                undated=not event.spec.has_date() or UNSET,
            )
            for event in events
        ]
