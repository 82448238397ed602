"""The console's start page: the organizer's open tasks, and their events and series with sales figures.

A series, such as a weekly class, has one entry in the list. Its occurrences (`dates` in the API) are events
too, but are not listed separately. An occurrence has no `event` id until its event has been created.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from typing import Final
from urllib.parse import urlencode
from zoneinfo import ZoneInfo

import msgspec

from veltrix.domain import limits
from veltrix.domain.events.event import EventSpec, EventStatus
from veltrix.domain.values import replace
from veltrix.features.events.visible_events import NO_SERIES
from veltrix.features.organizers.drafts import DraftList
from veltrix.features.registrations.summaries import EventSummary
from veltrix.features.series.recurrence_text import describe_recurrence, shift_recurrence
from veltrix.features.series.schemas import (
    SeriesDateOut,
    SeriesDatePage,
    SeriesOut,
    SeriesPage,
    recurrence_of,
)
from veltrix.features.tasks.kinds import TaskKind
from veltrix.features.tasks.operations import OpenTasks, SearchResult
from veltrix.formats.formatting.name_matching import fold_name
from veltrix.formats.formatting.number_parsing import whole_number
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.schemas.payment_methods import TextOut
from veltrix.foundation.schemas.seat_counts import PlaceCounts, PlacesOut, Seats
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.api import key_of
from veltrix.pages.console.common.event_days import schedule_of
from veltrix.pages.console.common.events import is_paid, text_of
from veltrix.pages.console.common.member_events import listed_event, member_query, read_events
from veltrix.pages.console.common.pages import ANY_ROLE, PageGroup, Visitor, console_page
from veltrix.pages.console.common.sale_status import places_of
from veltrix.pages.console.event.tasks import task_line
from veltrix.pages.kit.parts import Badge, Link
from veltrix.ports.access import Scope
from veltrix.ports.event_query import FINISHED, UPCOMING, EventOrder, EventQuery
from veltrix.ports.members import Role
from veltrix.ports.paging import find_events

EVENTS_SHOWN: Final = 48  # entries on one page of the list

_OMITTED_TASK_KINDS: Final = (TaskKind.MAIL_NOT_SET_UP, TaskKind.MAIL_FAILING)
"""The tasks that the list omits, because every page already shows a warning about them."""
_NEXT_DATES: Final = 5
"""How many upcoming occurrences are read to describe a series."""
_SALES_BUDGET_S: Final = 0.5
"""Time budget for computing sales; after it, the page is shown with incomplete figures."""


class ListedSeries(msgspec.Struct):
    """A series with the fields by which events are sorted."""

    id: str
    title: TextOut
    status: str
    start_time: str
    series: SeriesOut

    def planned_start_ms(self) -> int:
        return round(datetime.fromisoformat(self.start_time).timestamp() * 1000)


EventOrSeries = EventOut | ListedSeries


@dataclass(frozen=True, slots=True)
class EventListCard:
    """A list entry for an event or series."""

    id: str
    href: str
    title: str
    status: Badge
    when: str
    places: PlaceCounts | None
    """The occupancy of the event, or of a series' next occurrence."""
    figure: str
    """The text beside the places: the sales, the waitlist length or the number of occurrences."""


@dataclass(frozen=True, slots=True)
class _Group:
    """The events and series under one of the list's filters, and their combined number."""

    query: EventQuery
    series: list[ListedSeries]
    size: int

    async def entries(self, visitor: Visitor, start: int, end: int) -> list[EventOrSeries]:
        """Return the entries from position `start` up to `end` in the merged list of events and series."""
        if start >= self.size:
            return []
        # Merging the series in moves an event back by at most their number. Events before `skip` therefore
        # cannot reach position `start`, and need not be read.
        skip = max(0, start - len(self.series))
        events = await read_events(visitor, self.query, end - skip, skip)
        return self._in_order([*events, *self.series])[start - skip : end - skip]

    async def search(self, visitor: Visitor, words: list[str]) -> list[EventOrSeries]:
        events = [
            listed_event(view)
            async for view in find_events(visitor.console.queries, self.query)
            if _matches(_searched_texts(view.event.spec), words)
        ]
        matching_series = [
            series
            for series in self.series
            if _matches([*series.title.values.values(), series.start_time[:10]], words)
        ]
        return self._in_order([*events, *matching_series])

    def _in_order(self, entries: list[EventOrSeries]) -> list[EventOrSeries]:
        latest_first = self.query.order is EventOrder.LATEST_START
        return sorted(entries, key=lambda entry: entry.planned_start_ms(), reverse=latest_first)


class EventListPages(PageGroup):
    @console_page("GET", "", "events", ANY_ROLE)
    async def list_events(self, visitor: Visitor) -> HttpResponse:
        """List one page of the events under a filter. A search ignores the filter."""
        if visitor.member.role is Role.DOOR:
            return await _check_in_list(visitor)
        query = visitor.query
        groups = await _group_by_filter(visitor)
        search = query.get("q", "")[: limits.SEARCH_TEXT_MAX_CHARS]
        search_words = fold_name(search).split()
        active_filter = query.get("show", "")
        if active_filter not in groups:
            active_filter = next((name for name, group in groups.items() if group.size), "coming")
        page_number = whole_number(query.get("page", "")) or 1
        page_end = page_number * EVENTS_SHOWN
        page_start = page_end - EVENTS_SHOWN
        if search_words:
            matches = [
                entry for group in groups.values() for entry in await group.search(visitor, search_words)
            ]
            events, total = matches[page_start:page_end], len(matches)
        else:
            events = await groups[active_filter].entries(visitor, page_start, page_end)
            total = groups[active_filter].size
        cards, are_sales_complete = await self._cards(visitor, events)
        # A member who is restricted to certain events (`member.events`) cannot create others.
        may_create = visitor.api.may(Scope.WRITE) and not visitor.member.events
        shows_saved_forms = may_create and not search_words and page_number == 1
        page_url_prefix = f"/console?{urlencode({'show': active_filter, 'q': search})}&page="
        tasks = OpenTasks([], complete=True)
        search_result = SearchResult([])
        if visitor.api.may(Scope.READ) and page_number == 1:
            if search_words:
                search_result = await visitor.api.read(
                    SearchResult, "/v1/search", q=search, cursor=query.get("cursor")
                )
            else:
                tasks = await visitor.api.read(OpenTasks, "/v1/tasks")
        return visitor.page(
            "events.html",
            tasks=[task_line(visitor, task) for task in tasks.tasks if task.kind not in _OMITTED_TASK_KINDS],
            found=search_result,
            filters=[
                Link(
                    f"{visitor.text['events'][name]} {group.size}",
                    f"/console?show={name}",
                    current=name == active_filter and not search_words,
                )
                for name, group in groups.items()
                if group.size or name == "coming"
            ],
            has_events=any(group.size for group in groups.values()),
            may_create=may_create,
            cards=cards,
            counted=are_sales_complete and tasks.complete,
            search=search,
            next_page=f"{page_url_prefix}{page_number + 1}" if total > page_end else "",
            previous_page=f"{page_url_prefix}{page_number - 1}" if page_number > 1 else "",
            # Half-completed forms for new events. Unlike draft events, these are not events yet.
            unfinished=(await visitor.api.read(DraftList, "/v1/drafts")).items if shows_saved_forms else [],
        )

    async def _cards(self, visitor: Visitor, events: list[EventOrSeries]) -> tuple[list[EventListCard], bool]:
        """Return the list entries, and whether their sales were computed within the time budget."""
        now_s = self.console.clock.monotonic_s
        fmt = visitor.fmt
        cards = list[EventListCard]()
        is_complete = True
        deadline_s = now_s() + _SALES_BUDGET_S
        # Sales come from an event's summary, which can be slow to compute. Both the time and the number of
        # summaries are therefore limited, and the remaining entries show no sales.
        summaries_left = limits.SEARCHED_EVENTS_MAX
        for event in events:
            if isinstance(event, ListedSeries):
                cards.append(await _series_card(visitor, event.series))
                continue
            seats = await visitor.api.read(Seats, f"/v1/events/{event.id}/seats")
            places = places_of(seats)
            figure = visitor.text["event"]["waiting"].format(count=seats.waiting) if seats.waiting else ""
            if is_paid(event) and event.status != "draft" and summaries_left:
                summaries_left -= 1
                path = f"/v1/events/{event.id}/summary"
                totals = None if now_s() > deadline_s else await visitor.api.read(EventSummary, path)
                if totals is None:
                    is_complete = False
                elif totals.payments:
                    figure = fmt.money(totals.figures.sales_minor, totals.payments.currency)
            cards.append(_event_card(visitor, event, places, figure))
        return cards, is_complete


async def _check_in_list(visitor: Visitor) -> HttpResponse:
    """List the next events at which a member of the door staff can check people in."""
    key = key_of(visitor.member)
    query = EventQuery(key.organizer, ids=key.events or None, statuses=UPCOMING)
    events = await read_events(visitor, query, EVENTS_SHOWN)
    return visitor.page(
        "check_in_events.html", cards=[_event_card(visitor, event, None, "") for event in events]
    )


def _event_card(visitor: Visitor, event: EventOut, places: PlacesOut | None, figure: str) -> EventListCard:
    fmt = visitor.fmt
    zone = event.time_zone
    when = fmt.days(event.start, event.end, zone)
    if schedule := schedule_of(event, fmt):
        when = schedule.brief
    elif when == fmt.day(event.start, zone):
        when = fmt.when(event.start, zone, short=True)
    title = text_of(event.title, visitor)
    status = visitor.navigation.status(event)
    return EventListCard(
        id=event.id,
        href=f"/console/events/{event.id}",
        title=title,
        status=status,
        when=when,
        places=places and (places.private_slots or places),
        figure=figure,
    )


def _places_at(date: SeriesDateOut) -> PlaceCounts:
    """Return the places of a date, or its private slots if every ticket needs one."""
    if date.exclusive_slots:
        booked = date.booked_slots or 0
        return PlaceCounts(date.exclusive_slots, booked, date.exclusive_slots - booked)
    return PlaceCounts(date.capacity, date.taken, date.free)


async def _series_card(visitor: Visitor, series: SeriesOut) -> EventListCard:
    words = visitor.text["events"]
    occurrences = []
    if series.next_at:
        query = {"from": series.next_at[:10], "limit": _NEXT_DATES}
        occurrences = (await visitor.api.read(SeriesDatePage, f"/v1/series/{series.id}/dates", **query)).items
    # If most upcoming occurrences were moved from Monday to Tuesday, the description must say Tuesday.
    planned_and_actual_starts = (
        (occurrence.planned_at, occurrence.starts_at) for occurrence in occurrences if not occurrence.undated
    )
    when = describe_recurrence(
        shift_recurrence(recurrence_of(series), planned_and_actual_starts), visitor.language
    )
    created = (occurrence for occurrence in occurrences if occurrence.event)
    next_occurrence = next((each for each in created if each.starts_at == series.next_at), None)
    # `coming` counts the upcoming occurrences. If there are some but no next start (`next_at`), they have no
    # date.
    state = "postponed" if series.coming else "ended"
    if series.next_at:
        state_of_new_dates = "open" if series.open else "draft"
        state = (next_occurrence and next_occurrence.status) or state_of_new_dates
        when += " · " + words["next"].format(day=visitor.fmt.day(series.next_at, series.time_zone))
    return EventListCard(
        id=series.id,
        href=f"/console/series/{series.id}",
        title=text_of(series.title, visitor),
        status=Badge(visitor.text["status"][state], "good" if state == "open" else "plain"),
        when=when,
        places=_places_at(next_occurrence) if next_occurrence else None,
        figure=words["dates"].format(count=series.coming) if series.coming else "",
    )


async def _group_by_filter(visitor: Visitor) -> dict[str, _Group]:
    standalone = replace(await member_query(visitor, NO_SERIES), archived=False)
    queries = {
        "coming": replace(standalone, statuses=UPCOMING),
        "drafts": replace(standalone, statuses=[EventStatus.DRAFT]),
        "past": replace(standalone, statuses=FINISHED, order=EventOrder.LATEST_START),
        "archived": replace(standalone, archived=True),
    }
    listed_series = await all_series(visitor)
    groups = {}
    for name, query in queries.items():
        series = [entry for entry in listed_series if entry.status in query.statuses and not query.archived]
        groups[name] = _Group(query, series, len(series) + await visitor.console.queries.count_events(query))
    return groups


async def all_series(visitor: Visitor) -> list[ListedSeries]:
    if not visitor.api.may(Scope.READ):
        return []
    return [
        ListedSeries(series.id, series.title, "open" if series.coming else "ended", _start_of(series), series)
        for series in (await visitor.api.read(SeriesPage, "/v1/series")).items
    ]


def _start_of(series: SeriesOut) -> str:
    local = datetime.fromisoformat(series.next_at or series.starts_at)
    return local.replace(tzinfo=ZoneInfo(series.time_zone)).isoformat()


def _searched_texts(spec: EventSpec) -> list[str]:
    venues = spec.venue.values.values() if spec.venue else ()
    return [*spec.title.values.values(), spec.planned_start[:10], spec.slug, *venues]


def _matches(texts: list[str], words: list[str]) -> bool:
    """Whether each search word is a prefix of a word in the texts."""
    event_words = fold_name(" ".join(texts)).split()
    return all(any(text.startswith(word) for text in event_words) for word in words)
