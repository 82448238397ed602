"""The start page of the console: the organizer's events, with what was sold."""

from __future__ import annotations

import re
from datetime import datetime, timedelta
from typing import Any, Final, NamedTuple
from zoneinfo import ZoneInfo

from veltrix.console.common.pages import ANY_ROLE, ConsolePages, Visitor, console_page, signed_in
from veltrix.console.common.sale_status import Event, Room, room_of
from veltrix.domain import limits
from veltrix.formatting.name_matching import fold_name
from veltrix.ports.access import Scope
from veltrix.web.problems import Problem
from veltrix.web.requests import HttpResponse
from veltrix.web.url_repair import lenient_query

_FILTERS: Final = ("coming", "drafts", "past", "archived")
_EARLIER_DAYS: Final = 100
_COUNTING_S: Final = 0.5
"""After this time the page is shown, also if not all money is counted yet."""


class Card(NamedTuple):
    """An event of the list. `payments` are those of its summary, if they are counted already."""

    event: Event
    room: Room
    waiting: int
    payments: dict[str, Any] | None


class SeriesCard(NamedTuple):
    """A series of the list, which is one line however many dates it has."""

    series: Event


class EventListPages:
    """The handler of the list."""

    def __init__(self, console: ConsolePages) -> None:
        self.console = console

    @console_page("GET", "", "events", ANY_ROLE)
    @signed_in
    async def listed(self, visitor: Visitor) -> HttpResponse:
        """The events of one filter, in pages. A search is for all events."""
        given, drafts = lenient_query(visitor.call.scope), []
        if visitor.api.may(Scope.WRITE) and not visitor.member.events:
            drafts = (await visitor.api.get("/v1/drafts"))["items"]
        sorted_in: dict[str, list[Event]] = {name: [] for name in _FILTERS}
        for event in [*await all_events(visitor), *await all_series(visitor)]:
            sorted_in[_filter_of(event)].append(event)
        sorted_in["coming"].sort(key=lambda each: each["start_time"])
        sorted_in["past"].reverse()
        words = fold_name(given.get("q", "")[: limits.SEARCH_TEXT_MAX_CHARS]).split()
        shown = given.get("show", "")
        if shown not in _FILTERS:
            shown = next((name for name in _FILTERS if sorted_in[name]), "coming")
        found = sorted_in[shown]
        if words:
            found = [each for name in _FILTERS for each in sorted_in[name] if _matches(each, words)]
        number = int(given["page"]) if re.fullmatch(r"[1-9]\d{0,3}", given.get("page", "")) else 1
        end = number * limits.EVENTS_SHOWN
        cards, counted = await self._cards(visitor, found[end - limits.EVENTS_SHOWN : end])
        return visitor.page(
            "events.html",
            filters={name: len(events) for name, events in sorted_in.items()},
            shown="" if words else shown,
            cards=cards,
            counted=counted,
            q=given.get("q", ""),
            next_page=number + 1 if len(found) > end else 0,
            drafts=[] if words or number > 1 else drafts,
        )

    async def _cards(self, visitor: Visitor, events: list[Event]) -> tuple[list[Card | SeriesCard], bool]:
        """The events with their figures, and whether all money is counted."""
        now_s, cards, counted = self.console.clock.monotonic_s, list[Card | SeriesCard](), True
        until_s, sums_left = now_s() + _COUNTING_S, limits.SEARCHED_EVENTS_MAX
        for event in events:
            if "coming" in event:
                cards.append(SeriesCard(event))
                continue
            seats = await visitor.api.get(f"/v1/events/{event['id']}/seats")
            room, payments = room_of(event, seats), None
            charges = any(each["price"]["amount_minor"] for each in event["categories"])
            if charges and room.taken and sums_left:
                sums_left -= 1
                late = now_s() > until_s
                totals = None if late else await visitor.api.get(f"/v1/events/{event['id']}/summary")
                if totals and totals["complete"]:
                    payments = totals["payments"]
                else:
                    counted = False
            cards.append(Card(event, room, seats["waiting"], payments))
        return cards, counted


async def all_events(visitor: Visitor) -> list[Event]:
    """The organizer's single events that the member sees: first those that are not over, each by their
    start."""
    events: list[Event] = []
    cursor = ""
    while visitor.api.may(Scope.READ):
        page = await visitor.api.get("/v1/events", limit=200, cursor=cursor, series="none")
        events += page["items"]
        cursor = page["next_cursor"]
        if not cursor:
            break
    over = {"ended", "cancelled"}
    return sorted(events, key=lambda each: (each["status"] in over, each["start_time"]))


async def earlier_dates(visitor: Visitor, event: Event) -> list[Event]:
    """The last dates of an event's series before it, if it belongs to one that the member sees."""
    if not event["series"]:
        return []
    starts = datetime.fromisoformat(event["starts_at"])
    path, first = f"/v1/series/{event['series']}/dates", starts - timedelta(days=_EARLIER_DAYS)
    days = {"from": f"{first:%Y-%m-%d}", "to": f"{starts - timedelta(days=1):%Y-%m-%d}"}
    try:
        dates = (await visitor.api.get(path, **days, limit=200))["items"]
    except Problem as problem:
        if problem.code != "unknown_series":
            raise
        return []
    ids = [each["event"] for each in dates if each["event"] and each["status"] != "cancelled"]
    return [await visitor.api.get(f"/v1/events/{each}") for each in ids[-limits.COMPARED_EVENTS_MAX :]]


async def all_series(visitor: Visitor) -> list[Event]:
    """The series that the member sees, with the fields by which events are sorted and searched."""
    if not visitor.api.may(Scope.READ):
        return []
    found = (await visitor.api.get("/v1/series"))["items"]
    return [
        each
        | {
            "status": "open" if each["coming"] else "ended",
            "start_time": _instant(each["next_at"] or each["starts_at"], each["time_zone"]),
            "venue": None,
            "slug": "",
        }
        for each in found
    ]


def _instant(local: str, zone: str) -> str:
    """A local time with its offset."""
    return datetime.fromisoformat(local).replace(tzinfo=ZoneInfo(zone)).isoformat()


def _filter_of(event: Event) -> str:
    """The filter that shows an event."""
    if event.get("archived"):
        return "archived"
    return {"draft": "drafts", "ended": "past", "cancelled": "past"}.get(event["status"], "coming")


def _matches(event: Event, words: list[str]) -> bool:
    """Whether an event's name, place, address or date has words that begin with each of these."""
    texts = [*event["title"]["values"].values(), *((event["venue"] or {}).get("values") or {}).values()]
    known = fold_name(" ".join([*texts, event["slug"], event["starts_at"][:10]])).split()
    return all(any(each.startswith(word) for each in known) for word in words)
