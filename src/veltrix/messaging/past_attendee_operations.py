"""The API operation that lists the past events whose attendees could opt in to news, and counts how many of
them a message about a new event would reach."""

from __future__ import annotations

from typing import Final

import msgspec

from veltrix.commands.event_cache import CachedEvent
from veltrix.domain import limits
from veltrix.messaging.past_attendees import PastAttendees, asks_for_news
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.queries import Queries
from veltrix.schemas.payment_methods import TextOut
from veltrix.web.operations import MESSAGES, Operation, QueryParam
from veltrix.web.problems import Problem, invalid_query
from veltrix.web.requests import HttpRequest
from veltrix.web.signatures import Query

_PAGE_SIZE: Final = 100


class EarlierEvent(msgspec.Struct):
    """An event that asked attendees to opt in to news."""

    id: str
    title: TextOut
    starts_at: str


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
        after = ""
        events = []
        for _ in range(limits.EARLIER_SEARCHED_MAX // _PAGE_SIZE):
            page = await self._queries.events(key.organizer, after, _PAGE_SIZE)
            events += [
                view.event
                for view in page
                if view.event.id != current_event
                and key.can_access_event(view.event.id)
                and asks_for_news(view.event)
            ]
            if len(page) < _PAGE_SIZE:
                break
            after = page[-1].event.id
        events.sort(key=lambda event: event.spec.starts_ms(), reverse=True)
        return [
            EarlierEvent(
                event.id,
                TextOut(event.spec.title.default, dict(event.spec.title.values)),
                event.spec.starts_local,
            )
            for event in events[: limits.EARLIER_EVENTS_SHOWN]
        ]
