"""Says which earlier events a message can reach people of, and how many they are."""

from __future__ import annotations

from typing import Final

import msgspec

from veltrix.commands.event_cache import EventCache
from veltrix.domain import limits
from veltrix.events.operations import owned
from veltrix.messaging.past_attendees import EarlierPeople, asks_for_news
from veltrix.ports.access import Scope
from veltrix.ports.queries import Queries
from veltrix.schemas.payment_methods import TextOut
from veltrix.web.operations import MESSAGES, Operation, Param, Shape
from veltrix.web.problems import Problem, invalid_query
from veltrix.web.requests import Answer, Call, json_answer

_PAGE: Final = 100


class EarlierEvent(msgspec.Struct):
    """An event that asked people whether they want to hear about others."""

    id: str
    title: TextOut
    starts_at: str


class EarlierReach(msgspec.Struct):
    """Other events that asked, the latest first, and how many people the chosen ones reach.

    `complete` is false if there are too many to find those who are registered for several. Then `people`
    counts them more than once.
    """

    events: list[EarlierEvent]
    people: int
    complete: bool


class EarlierOperations:
    """The handler of the question."""

    def __init__(self, queries: Queries, event_cache: EventCache, earlier: EarlierPeople) -> None:
        self._queries = queries
        self._event_cache = event_cache
        self._earlier = earlier

    @Operation(
        "GET",
        "/v1/events/{event}/earlier-people",
        "findEarlierPeople",
        "Count people of earlier events who agreed to get news",
        MESSAGES,
        "They answered yes to a question of the kind `permission` whose key is `news`, are not registered for"
        " this event, and did not unsubscribe.",
        scope=Scope.READ,
        query=(Param("events", "The ids of the chosen events, separated by commas.", {"type": "string"}),),
        answers={200: Shape(EarlierReach, meaning="The events and the number of people")},
        problems=("unknown_event",),
    )
    async def found(self, call: Call) -> Answer:
        """The events to choose from, and the size of the choice."""
        query, entry = call.query("events"), await owned(self._event_cache, call)
        ids = list(filter(None, query.get("events", "").split(",")))
        try:
            chosen = await self._earlier.events(call.organizer_key, entry.event, ids)
        except Problem:
            raise invalid_query("events", "no_earlier_event") from None
        people, complete = await self._earlier.count(entry, chosen) if chosen else (0, True)
        return json_answer(EarlierReach(await self._events(call, entry.event.id), people, complete))

    async def _events(self, call: Call, own: str) -> list[EarlierEvent]:
        key, after, found = call.organizer_key, "", []
        for _ in range(limits.EARLIER_SEARCHED_MAX // _PAGE):
            page = await self._queries.events(key.organizer, after, _PAGE)
            found += [
                each.event
                for each in page
                if each.event.id != own and key.sees(each.event.id) and asks_for_news(each.event)
            ]
            if len(page) < _PAGE:
                break
            after = page[-1].event.id
        found.sort(key=lambda each: each.spec.starts_ms(), reverse=True)
        return [
            EarlierEvent(
                each.id,
                TextOut(each.spec.title.default, dict(each.spec.title.values)),
                each.spec.starts_local,
            )
            for each in found[: limits.EARLIER_EVENTS_SHOWN]
        ]
