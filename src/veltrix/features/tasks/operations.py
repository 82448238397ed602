"""The API's two operations across all of an organizer's events: the to-do list, and the search for people.

A search may have to decrypt many orders. It therefore goes through the events from the latest to the
earliest, stops after a few seconds, and returns a cursor from which the client continues.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.events.event import Event, EventStatus
from veltrix.domain.identifiers import EVENT, is_id
from veltrix.domain.orders.registration import RegistrationStatus
from veltrix.features.invitations.answers import answer_of
from veltrix.features.invitations.lists import matches_words
from veltrix.features.invitations.schemas import InvitationAnswer
from veltrix.features.invitations.store import InvitationStore
from veltrix.features.registrations.people import People
from veltrix.features.tasks.task_list import TaskList
from veltrix.features.tasks.wording import event_label, public_task
from veltrix.formats.encoding.change_webhooks import PublicTask
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.formatting.name_matching import search_words
from veltrix.foundation.commands.feature_interfaces import SeriesReader
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.schemas.personal_data import decrypt_registrations
from veltrix.foundation.web.cursors import encode_cursor, parse_cursor
from veltrix.foundation.web.operations import CURSOR, ORGANIZER, Operation, QueryParam
from veltrix.foundation.web.problems import Problem, invalid_query
from veltrix.foundation.web.requests import HttpRequest
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.event_query import EventOrder
from veltrix.ports.paging import hash_key_pages, rows_of
from veltrix.ports.registration import Ports

SEARCH_ALL_S: Final = 2.0  # the time budget of a search across events
_FOUND_EVENTS_MAX: Final = 20
_MATCHES_PER_EVENT_MAX: Final = 5

_EVENT_PARAM: Final = QueryParam("event", "Leave out the tasks of other events", {"type": "string"})
_SERIES_PARAM: Final = QueryParam("series", "Search only the dates of this series", {"type": "string"})
_SEARCH_PARAM: Final = QueryParam(
    "q",
    "Parts of a name, an address or an answer, or a payment reference",
    {"type": "string", "maxLength": limits.SEARCH_TEXT_MAX_CHARS},
)


class OpenTasks(msgspec.Struct):
    """What waits for the organizer."""

    tasks: list[PublicTask]
    complete: bool


class FoundOrder(msgspec.Struct):
    """An order that matches a search."""

    registration: str
    status: RegistrationStatus
    name: str
    email: str


class FoundInvitation(msgspec.Struct):
    """An invited person who matches a search, and has no active registration."""

    name: str
    email: str
    answer: InvitationAnswer


class FoundInEvent(msgspec.Struct):
    """The matches in one event."""

    event: str
    label: str
    total: int
    orders: list[FoundOrder]
    invitations: list[FoundInvitation]
    cancelled: bool


class SearchResult(msgspec.Struct):
    """The matches in the events that one request has searched."""

    events: list[FoundInEvent]
    next_cursor: str | None = None


@dataclass(frozen=True)
class TaskOperations:
    ports: Ports
    settings: LiveSettings
    tasks: TaskList
    people: People
    invitations: InvitationStore
    series: SeriesReader

    @Operation(
        "GET",
        "/v1/tasks",
        "listTasks",
        "List what needs you",
        ORGANIZER,
        "A task is listed as long as its cause exists. Show the `text` of a `kind` that you do not know.",
        scope=Scope.READ,
        filters_by_event=True,
        query=(_EVENT_PARAM,),
        returns="The open tasks",
        problems=("unknown_event",),
    )
    async def list_tasks(self, request: HttpRequest, key: ApiKey, query: Query) -> OpenTasks:
        if event_id := query.get("event", ""):
            view = None
            if is_id(EVENT, event_id) and key.can_access_event(event_id):
                view = await self.ports.queries.event(event_id)
            if view is None or view.event.organizer != key.organizer:
                raise Problem("unknown_event")
            listing = await self.tasks.of_event(view)
        else:
            listing = await self.tasks.of_organizer(key.organizer)
        fmt = self._formatter(request)
        base_url = self.settings.current.base_url
        tasks = [
            public_task(task, listing.views.get(task.event or event_id), fmt, base_url)
            for task in listing.tasks
            if task.is_visible(key)
        ]
        return OpenTasks(tasks, complete=listing.has_all_events and not listing.outdated_events)

    @Operation(
        "GET",
        "/v1/search",
        "searchOrders",
        "Find a person or an order in any event",
        ORGANIZER,
        "Searches the latest events first, for a few seconds in each request. Follow `next_cursor` even from "
        "a page without matches.",
        scope=Scope.READ,
        filters_by_event=True,
        query=(_SEARCH_PARAM, _SERIES_PARAM, CURSOR),
        returns="The matches, by event",
        problems=("bad_cursor",),
    )
    async def search(self, request: HttpRequest, key: ApiKey, query: Query) -> SearchResult:
        text = query.get("q", "")
        result = SearchResult(events=[])
        monotonic_s = self.ports.clock.monotonic_s
        if len(text) > limits.SEARCH_TEXT_MAX_CHARS:
            raise invalid_query("q", "too_long", most=limits.SEARCH_TEXT_MAX_CHARS)
        cursor = parse_cursor(query, "search", key.organizer, str)
        if not search_words(text):
            return result
        events = await self._remaining_events(key, cursor or "")
        if "series" in query:
            dates = set(await self.series.events_of(key.organizer, query["series"]))
            events = [event for event in events if event in dates]
        found = await self.people.texts.search(key.organizer, events, text, SEARCH_ALL_S)
        inviting_events = await self.invitations.inviting_events(key.organizer)
        deadline_s = monotonic_s() + SEARCH_ALL_S
        sort_keys: dict[str, str] = {}
        for event_id in events:
            ids, is_complete = found.get(event_id, ([], False))
            is_of_interest = ids or not is_complete or event_id in inviting_events
            if not is_of_interest or not (view := await self.ports.queries.event(event_id)):
                continue
            event = view.event
            sort_keys[event_id] = f"{event.spec.planned_start} {event_id}"
            is_limit_reached = monotonic_s() > deadline_s or len(result.events) >= _FOUND_EVENTS_MAX
            # The limits do not apply to the first event, so that the search always advances.
            if not is_complete or (is_limit_reached and event_id != events[0]):
                result.next_cursor = encode_cursor("search", key.organizer, sort_keys[event_id])
                break
            invited = await self._matching_invitations(event, text) if event_id in inviting_events else []
            if (orders := await self._orders(ids[:_MATCHES_PER_EVENT_MAX])) or invited:
                label = event_label(event.spec, self._formatter(request))
                is_cancelled = event.status is EventStatus.CANCELLED
                result.events.append(FoundInEvent(event_id, label, len(ids), orders, invited, is_cancelled))
        result.events.sort(key=lambda matches: sort_keys[matches.event], reverse=True)
        return result

    async def _remaining_events(self, key: ApiKey, cursor: str) -> list[str]:
        """Return the ids of the events from the cursor on, or of all if the cursor's event was deleted."""
        pages = hash_key_pages(self.ports.queries, key.organizer, EventOrder.LATEST_START)
        events = [event async for event, _ in rows_of(pages) if key.can_access_event(event)]
        first = cursor.rpartition(" ")[2]
        return events[events.index(first) :] if first in events else events

    async def _orders(self, ids: list[str]) -> list[FoundOrder]:
        """Load the orders with their contacts' names. A guest stands in for an erased contact."""
        registrations = [
            order for order_id in ids if (order := await self.ports.queries.registration(order_id))
        ]
        decrypted = await decrypt_registrations(self.ports.vault, registrations)
        found = []
        for registration, data in zip(registrations, decrypted, strict=True):
            people = [person for person in (data.person, *data.tickets.values()) if person]
            if people:
                found.append(
                    FoundOrder(registration.id, registration.status, people[0].name, people[0].email)
                )
        return found

    async def _matching_invitations(self, event: Event, text: str) -> list[FoundInvitation]:
        """Return the invitations that match the search text and have not been accepted."""
        guests = None
        matches = []
        async for block in self.invitations.blocks(event.organizer, event.id):
            for invitation in reversed(block.invitations):
                if not matches_words(invitation, text):
                    continue
                guests = guests or await self.people.guest_list(event.id)
                if (answer := answer_of(invitation, guests)) is not InvitationAnswer.YES:
                    matches.append(FoundInvitation(invitation.name, invitation.email, answer))
                    if len(matches) == _MATCHES_PER_EVENT_MAX:
                        return matches
        return matches

    def _formatter(self, request: HttpRequest) -> Formatter:
        return Formatter(request.language, self.ports.clock.now_ms())
