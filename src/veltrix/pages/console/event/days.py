"""Console pages that list, add, move and cancel the days of a multi-day event, and show their attendance.

A draft has no attendees, so its list of days is simply overwritten. Once the event is published, moving or
cancelling a day goes through an API operation of its own, and the dialog says how many people get a mail.

The hidden form field "key" is an idempotency key. If the API refuses a change, `on_problem` shows the dialog
again with the error.
"""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Any, Final, NamedTuple
from urllib.parse import urlencode

import msgspec

from veltrix.domain.events.times import is_reached
from veltrix.foundation.schemas.days import AttendancePage, DayImpact, DayOut
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.event_days import day_entry
from veltrix.pages.console.common.events import is_paid, patch_event, read_event
from veltrix.pages.console.common.mail_forecast import mail_forecast
from veltrix.pages.console.common.pages import (
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
    on_problem,
)
from veltrix.pages.kit.parts import Badge
from veltrix.ports.access import Scope

_ATTENDANCE_ROWS: Final = 50
_WEEK: Final = timedelta(weeks=1)


class DayRow(NamedTuple):
    key: str
    """The day's id within its event."""
    date: str
    hours: str
    badge: Badge | None
    """Marks a cancelled or past day."""
    may_move: bool
    may_cancel: bool


class DayPages(PageGroup):
    @console_page("GET", "/events/{event}/days", "days", Scope.READ)
    async def page(self, visitor: Visitor) -> HttpResponse:
        event = await read_event(visitor)
        if not event.days:
            return visitor.redirect(f"/console/events/{event.id}/settings")
        return visitor.page("days.html", event=event, rows=[_row(visitor, event, day) for day in event.days])

    @console_page("GET", "/events/{event}/days/new", "newDay", Scope.WRITE)
    async def new(self, visitor: Visitor) -> HttpResponse:
        """Show the form for a new day, prefilled with one week after the last day."""
        event = await _event_with_days(visitor)
        last = _uncancelled_days(event)[-1]
        times = day_entry(
            *(datetime.fromisoformat(at) + _WEEK for at in (last.planned_start, last.planned_end))
        )
        return await _times_dialog(visitor, event, None, times)

    @console_form("/events/{event}/days/new", "addDay", Scope.WRITE)
    async def add(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        event = await _event_with_days(visitor)
        with on_problem(_times_dialog, visitor, event, None, fields):
            await _save_days(visitor, event, [*msgspec.to_builtins(event.days), _times(fields)], fields)
        return visitor.redirect(_list_path(event), "saved")

    @console_page("GET", "/events/{event}/days/{day}/move", "moveDayForm", Scope.WRITE)
    async def move_form(self, visitor: Visitor) -> HttpResponse:
        event, day = await _event_and_day(visitor)
        if not _row(visitor, event, day).may_move:
            return visitor.redirect(_list_path(event))
        # The form's inputs take only the "YYYY-MM-DDTHH:MM" part of a time.
        times = {"starts_at": day.planned_start[:16], "ends_at": day.planned_end[:16]}
        return await _times_dialog(visitor, event, day, times)

    @console_form("/events/{event}/days/{day}/move", "moveDay", Scope.WRITE)
    async def move(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Move a day. In a draft the day is simply edited, so that it is not shown as moved."""
        event, day = await _event_and_day(visitor)
        with on_problem(_times_dialog, visitor, event, day, fields):
            if event.status == "draft":
                await _save_days(
                    visitor, event, [*_other_days_json(event, day), _times(fields) | {"key": day.key}], fields
                )
            else:
                await visitor.api.post(
                    f"{_api_path(event, day)}/move", _times(fields), key=fields.get("key", "")
                )
        return visitor.redirect(_list_path(event), "saved")

    @console_page("GET", "/events/{event}/days/{day}/cancel", "cancelDayForm", Scope.WRITE)
    async def cancel_form(self, visitor: Visitor) -> HttpResponse:
        event, day = await _event_and_day(visitor)
        if not _row(visitor, event, day).may_cancel:
            return visitor.redirect(_list_path(event))
        return await _cancel_dialog(visitor, event, day, {})

    @console_form("/events/{event}/days/{day}/cancel", "cancelDay", Scope.WRITE)
    async def cancel(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Cancel a day, or remove it if the event is a draft."""
        event, day = await _event_and_day(visitor)
        with on_problem(_cancel_dialog, visitor, event, day, fields):
            if event.status == "draft":
                await _save_days(visitor, event, _other_days_json(event, day), fields)
            else:
                body = {"refund": bool(fields.get("refund"))}
                await visitor.api.post(f"{_api_path(event, day)}/cancel", body, key=fields.get("key", ""))
        return visitor.redirect(_list_path(event), "saved")

    @console_page("GET", "/events/{event}/attendance", "attendance", Scope.READ)
    async def attendance(self, visitor: Visitor) -> HttpResponse:
        """Show a table of who checked in on which day. Before the first day, all days are columns."""
        event = await read_event(visitor)
        cursor = visitor.query.get("cursor", "")
        if not event.days:
            return visitor.redirect(f"/console/events/{event.id}/people")
        path = f"/v1/events/{event.id}/attendance"
        page = await visitor.api.read(AttendancePage, path, limit=_ATTENDANCE_ROWS, cursor=cursor)
        attended_day_keys = {key for row in page.items for key in row.days}
        started_day_keys = {day.key for day in event.days if _has_passed(visitor, event, day.planned_start)}
        days = [day for day in event.days if not day.cancelled or day.key in attended_day_keys]
        # A day is listed from midnight of its date (`[:10]`), or earlier if somebody has checked in.
        days_until_today = [
            day
            for day in days
            if day.key in attended_day_keys
            or day.key in started_day_keys
            or _has_passed(visitor, event, f"{day.planned_start[:10]}T00:00")
        ]
        return visitor.page(
            "attendance.html",
            event=event,
            days=days_until_today or days,
            begun=started_day_keys,
            rows=page.items,
            is_first=not cursor,
            more=f"?{urlencode({'cursor': page.next_cursor})}" if page.next_cursor else "",
        )


async def _event_with_days(visitor: Visitor) -> EventOut:
    event = await read_event(visitor)
    if not event.days:
        raise Problem("not_found")
    return event


async def _event_and_day(visitor: Visitor) -> tuple[EventOut, DayOut]:
    event = await read_event(visitor)
    day = next((day for day in event.days if day.key == visitor.request.params["day"]), None)
    if day is None:
        raise Problem("not_found")
    return event, day


def _list_path(event: EventOut) -> str:
    return f"/console/events/{event.id}/days"


def _api_path(event: EventOut, day: DayOut) -> str:
    return f"/v1/events/{event.id}/days/{day.key}"


def _uncancelled_days(event: EventOut) -> list[DayOut]:
    return [day for day in event.days if not day.cancelled]


def _other_days_json(event: EventOut, day: DayOut) -> list[dict[str, Any]]:
    return [msgspec.to_builtins(other) for other in event.days if other is not day]


def _times(fields: Fields) -> dict[str, str]:
    return {name: fields.get(name, "") for name in ("starts_at", "ends_at")}


def _has_passed(visitor: Visitor, event: EventOut, local: str) -> bool:
    return is_reached(event.actual(local), visitor.fmt.now_ms)


def _row(visitor: Visitor, event: EventOut, day: DayOut) -> DayRow:
    fmt = visitor.fmt
    zone = event.time_zone
    badge = None
    if day.cancelled:
        badge = Badge(visitor.text["status"]["cancelled"], "bad")
    elif _has_passed(visitor, event, day.planned_end):
        badge = Badge(visitor.text["series"]["past"], "plain")
    date = fmt.day(event.actual(day.planned_start), zone, weekday=True)
    hours = fmt.hours(day.planned_start, day.planned_end, zone)
    return DayRow(
        key=day.key,
        date=date,
        hours=hours,
        badge=badge,
        may_move=not (day.cancelled or event.postponed_at),
        may_cancel=not (day.cancelled or event.postponed_at) and len(_uncancelled_days(event)) > 1,
    )


async def _save_days(visitor: Visitor, event: EventOut, days: list[dict[str, Any]], fields: Fields) -> None:
    body = {"days": sorted(days, key=lambda day: str(day["starts_at"]))}
    await patch_event(visitor, event, body, fields)


async def _impact(visitor: Visitor, event: EventOut, day: DayOut) -> DayImpact | None:
    """Return who is affected if the day is moved or cancelled, or None for a draft."""
    if event.status == "draft":
        return None
    return await visitor.api.read(DayImpact, f"{_api_path(event, day)}/impact")


async def _times_dialog(
    visitor: Visitor, event: EventOut, day: DayOut | None, fields: Fields, problem: Problem | None = None
) -> HttpResponse:
    """Render the dialog that moves `day` or, if `day` is None, adds a day."""
    # A new day has no ticket holders yet, so those of the last day are counted instead.
    impact = await _impact(visitor, event, day or _uncancelled_days(event)[-1])
    faults = visitor.faults(problem)
    return visitor.page(
        "day_times.html",
        problem,
        event=event,
        back=_list_path(event),
        day=day and _row(visitor, event, day),
        fields=fields,
        faults={
            "ends_at" if pointer.endswith("ends_at") else "starts_at": text
            for pointer, text in faults.items()
        },
        mailed=visitor.mail_count_notice(impact.people if impact else 0),
    )


async def _cancel_dialog(
    visitor: Visitor, event: EventOut, day: DayOut, fields: Fields, problem: Problem | None = None
) -> HttpResponse:
    impact = await _impact(visitor, event, day)
    return visitor.page(
        "cancel_day.html",
        problem,
        event=event,
        back=_list_path(event),
        day=_row(visitor, event, day),
        # Whether to point out that cancelling the day does not lower the ticket prices.
        keeps_price=event.status == "open"
        and not _has_passed(visitor, event, day.planned_end)
        and is_paid(event),
        # Whether a ticket type is valid only on certain days, including this one.
        has_day_tickets=any(day.key in (ticket_type.days or ()) for ticket_type in event.ticket_types),
        impact=impact,
        forecast=await mail_forecast(visitor, event.time_zone, impact.people, bulk=False) if impact else "",
        fields=fields,
        reasons=visitor.fault_texts(problem),
        mailed=visitor.mail_count_notice(impact.people if impact else 0),
    )
