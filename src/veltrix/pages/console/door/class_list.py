"""The class list, on which a teacher or the office ticks who came on a day, also afterwards.

A tick is an ordinary check-in. For a day that is over, the check-in has the time of the day's start. An event
without days has one list.

The form names the tickets that it showed as ticked, and saving changes only what the member has changed. A
scan at the door in the meantime therefore stays.
"""

from __future__ import annotations

from collections import Counter
from typing import Final, NamedTuple
from urllib.parse import urlencode

from veltrix.domain.events.event import Day, EventSpec
from veltrix.domain.events.times import is_reached
from veltrix.features.door.rights import DoorRights
from veltrix.features.door.sale_schemas import DoorAddOnIn, DoorTicketIn
from veltrix.features.door.ticket_list import DoorList, DoorTicket
from veltrix.formats.formatting.name_matching import last_name_sort_key
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.events import read_event
from veltrix.pages.console.common.pages import (
    ConsolePages,
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
    on_problem,
)
from veltrix.pages.kit.parts import Link
from veltrix.ports.access import Scope

_ORDERS_PER_PAGE: Final = 100


class _ClassList(NamedTuple):
    spec: EventSpec
    days: list[Day]
    """The days whose check-in has opened."""
    day: Day | None
    tickets: list[DoorTicket]
    next_cursor: str | None

    def check_ins(self, ticket: DoorTicket) -> int:
        """Count the check-ins that must be undone to make the ticket's holder absent."""
        if self.day is None:
            return int(bool(ticket.checked_in_at))
        return sum(check_ins.times for check_ins in ticket.check_ins if check_ins.list == self.day.key)


def past_scan_time(spec: EventSpec, day: Day | None, now_ms: int) -> str | None:
    """Return the time to record for a check-in on a day, or at an event, that is over; otherwise None."""
    starts_ms = spec.starts_ms(day)
    is_over = is_reached(spec.ends_ms(day), now_ms)
    return format_timestamp(starts_ms) if is_over and isinstance(starts_ms, int) else None


class ClassListPages(PageGroup):
    def __init__(self, console: ConsolePages, event_cache: EventCache) -> None:
        super().__init__(console)
        self._event_cache = event_cache

    @console_page("GET", "/events/{event}/class-list", "classList", Scope.DOOR)
    async def page(self, visitor: Visitor) -> HttpResponse:
        """Show the list of the day in the query, or of the latest day that has begun."""
        return await self._page(visitor, {})

    @console_form("/events/{event}/class-list", "saveClassList", Scope.DOOR)
    async def save(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        class_list = await self._load(visitor)
        day, key = class_list.day, fields.get("key") or visitor.new_key()
        shown_as_present = fields.get("present", "").split()
        scanned_at = past_scan_time(class_list.spec, day, visitor.fmt.now_ms)
        with on_problem(self._page, visitor, fields):
            for ticket in class_list.tickets:
                number, check_ins = ticket.ticket_number, class_list.check_ins(ticket)
                is_ticked = f"came.{number}" in fields
                is_changed = is_ticked != (str(number) in shown_as_present)
                if not is_changed or is_ticked == bool(check_ins):
                    continue
                scan = {
                    "seat": number,
                    "holder": ticket.holder,
                    "list": day and day.key,
                    "scanned_at": scanned_at,
                }
                # Somebody who came in several times needs as many undos.
                for count in (0,) if is_ticked else range(check_ins, 0, -1):
                    body = scan | {"scan_id": f"{key}/{number}/{count}", "undo": not is_ticked}
                    await visitor.api.post(f"/v1/events/{visitor.event_id}/check-ins", body)
        path = _path(visitor, day, visitor.query.get("cursor"))
        return visitor.redirect(path, "saved" if visitor.api.has_written else "unchanged")

    async def _load(self, visitor: Visitor) -> _ClassList:
        """Load a page of the chosen day's tickets. Raises `Problem` for a day that has not begun."""
        cursor = visitor.query.get("cursor", "")
        path = f"/v1/events/{visitor.event_id}/check-ins"
        page = await visitor.api.read(DoorList, path, limit=_ORDERS_PER_PAGE, cursor=cursor)
        spec = (await self._event_cache.latest(visitor.event_id)).event.spec
        days = [day for day in spec.scheduled_days() if _has_opened(spec, day, visitor.fmt.now_ms)]
        day = spec.day(visitor.query.get("day") or (days[-1].key if days else None))
        if "day" in visitor.query and day not in days:
            raise Problem("not_found")
        tickets = [ticket for ticket in page.tickets if _is_expected(spec, day, ticket)]
        tickets.sort(key=lambda ticket: last_name_sort_key(ticket.name))
        is_full = len({ticket.registration for ticket in page.tickets}) == _ORDERS_PER_PAGE
        return _ClassList(spec, days, day, tickets, page.next_cursor if is_full else None)

    async def _page(self, visitor: Visitor, fields: Fields, problem: Problem | None = None) -> HttpResponse:
        event = await read_event(visitor)
        class_list = await self._load(visitor)
        spec, days, chosen, tickets, next_cursor = class_list
        present = [ticket.ticket_number for ticket in tickets if class_list.check_ins(ticket)]
        cursor = visitor.query.get("cursor")
        return visitor.page(
            "class_list.html",
            problem,
            event=event,
            has_begun=bool(days or not spec.days),
            days=[
                Link(
                    visitor.fmt.day(spec.starts_ms(day), spec.time_zone, weekday=True, short=True),
                    _path(visitor, day),
                    current=day == chosen,
                )
                for day in reversed(days)
            ],
            tickets=tickets,
            labels=_labels(visitor, tickets),
            present=present,
            fields=fields or {f"came.{number}": "1" for number in present},
            action=_path(visitor, chosen, cursor),
            first=_path(visitor, chosen) if cursor else "",
            more=_path(visitor, chosen, next_cursor) if next_cursor else "",
        )


def _labels(visitor: Visitor, tickets: list[DoorTicket]) -> dict[int, str]:
    """Return each ticket's name by its number. A name that several tickets share gets the number too."""
    counts = Counter(ticket.name for ticket in tickets)
    labels = {}
    for ticket in tickets:
        name = ticket.name or visitor.text["doors"]["erased"]
        number = visitor.text["applications"]["attendee"].format(number=ticket.ticket_number)
        labels[ticket.ticket_number] = f"{name} · {number}" if counts[ticket.name] > 1 else name
    return labels


def _has_opened(spec: EventSpec, day: Day, now_ms: int) -> bool:
    check_in_list = spec.check_in_list(day.key)
    window = check_in_list.window if check_in_list and spec.has_date(day) else None
    return window is not None and (window.opens_ms or 0) <= now_ms


def _is_expected(spec: EventSpec, day: Day | None, ticket: DoorTicket) -> bool:
    """Whether the ticket is for this day. Unpaid tickets are listed too, but cannot be ticked."""
    if ticket.status not in ("valid", "unpaid"):
        return False
    if day is None:
        return not spec.days
    items: list[DoorTicketIn | DoorAddOnIn] = [
        DoorTicketIn(ticket.ticket_type, ticket.slot or None),
        *map(DoorAddOnIn, ticket.addons),
    ]
    has_ended = ticket.kept_days and day.key not in ticket.kept_days
    return not has_ended and DoorRights([day.key]).admits(spec, items)


def _path(visitor: Visitor, day: Day | None, cursor: str | None = None) -> str:
    query = {name: text for name, text in (("day", day and day.key), ("cursor", cursor)) if text}
    return f"/console/events/{visitor.event_id}/class-list?{urlencode(query)}".removesuffix("?")
