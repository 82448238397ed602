"""Reschedules or postpones an event, after showing the consequences.

A form that the user has already confirmed contains the field `sure`.
"""

from __future__ import annotations

from typing import Any

from veltrix.domain import limits
from veltrix.features.rescheduling.schemas import RescheduleImpact
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.confirmation import has_confirmed, unanswered_invitations
from veltrix.pages.console.common.events import read_event
from veltrix.pages.console.common.mail_forecast import mail_forecast
from veltrix.pages.console.common.pages import (
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
    on_problem,
)
from veltrix.pages.console.common.whole_series import SeriesAsEventApi
from veltrix.ports.access import Scope


class PostponePages(PageGroup):
    @console_page("GET", "/events/{event}/postpone", "askToPostpone", Scope.WRITE)
    async def question(self, visitor: Visitor) -> HttpResponse:
        return await _ask_to_postpone(visitor, {"key": visitor.new_key()})

    @console_form("/events/{event}/postpone", "postpone", Scope.WRITE)
    async def postpone(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        if not has_confirmed(fields):
            return visitor.redirect(f"/console/events/{visitor.event_id}/postpone")
        path = f"/v1/events/{visitor.event_id}/postpone"
        body = _announcement_options(fields)
        if "held_days" in fields:
            body["held_days"] = [name.removeprefix("held.") for name in fields if name.startswith("held.")]
        with on_problem(_ask_to_postpone, visitor, fields):
            await visitor.api.post(path, body, key=fields.get("key", ""))
        return visitor.redirect(f"/console/events/{visitor.event_id}", "saved")


async def _ask_to_postpone(visitor: Visitor, fields: Fields, problem: Problem | None = None) -> HttpResponse:
    event = await read_event(visitor)
    impact = await visitor.api.read(RescheduleImpact, f"/v1/events/{event.id}/postpone-impact")
    return await _confirmation(visitor, event, fields, impact, problem)


def _series_and_source(visitor: Visitor, event: EventOut, fields: Fields) -> tuple[str | None, str]:
    """Return the ids of the series and of the first event to move. The series is None if only one moves."""
    # When a whole series is edited, `event.id` is the series' id, and `model` the occurrence that is shown.
    if isinstance(visitor.api, SeriesAsEventApi):
        return event.id, visitor.api.model.id
    return event.series if fields.get("later_dates") else None, event.id


def _new_times(event: EventOut, patch: dict[str, Any]) -> dict[str, Any]:
    """Return the new start and end. The end is None for a multi-day event, as the start determines it."""
    ends_at = None if event.days else patch.get("ends_at", event.ends_at)
    zone = {"time_zone": patch["time_zone"]} if "time_zone" in patch else {}
    return {"starts_at": patch.get("starts_at", event.resumes_at), "ends_at": ends_at} | zone


async def read_impact(
    visitor: Visitor, event: EventOut, fields: Fields, patch: dict[str, Any]
) -> RescheduleImpact | None:
    """Ask the API what the new times would affect. Raises `Problem`.

    Return None if the patch is not purely a change of times.
    """
    # A postponed event may resume on its old date, in which case the patch is empty.
    resumes = event.postponed_at and "begins" in fields
    series, source = _series_and_source(visitor, event, fields)
    time_fields = {"starts_at", "ends_at", "time_zone"}
    sets_only_times = patch.keys() <= time_fields and all(patch.values())
    if not (patch or resumes) or not sets_only_times:
        return None
    path = f"/v1/series/{series}" if series else f"/v1/events/{source}"
    is_whole_series = series == event.id
    query = _new_times(event, patch) | ({"all_upcoming": "true"} if is_whole_series else {})
    return await visitor.api.read(
        RescheduleImpact, f"{path}/reschedule-impact", event=series and source, **query
    )


async def ask_to_reschedule(
    visitor: Visitor, event: EventOut, fields: Fields, impact: RescheduleImpact
) -> HttpResponse | None:
    """Return the confirmation page; None if already confirmed or if nothing is affected."""
    confirmation_name = "later_dates" if fields.get("later_dates") else "move_event"
    if confirmation_name in fields.get("sure", ""):
        return None
    # The kinds of dependent times that would move with the event and are worth a confirmation.
    kinds = {time.kind for time in impact.times} - {"reminder", "cancellation"}
    if event.status == "draft":
        kinds &= {"date"}  # for a draft, only moved occurrences of its series count
    has_guests = impact.people or impact.without_address
    is_affected = kinds or has_guests or event.postponed_at or event.status == "ended"
    if not (is_affected or await unanswered_invitations(visitor, event)):
        return None
    return await _confirmation(visitor, event, fields, impact)


async def _confirmation(
    visitor: Visitor,
    event: EventOut,
    fields: Fields,
    impact: RescheduleImpact,
    problem: Problem | None = None,
) -> HttpResponse:
    recipient_count = impact.people + await unanswered_invitations(visitor, event)
    words = visitor.text["questions"]
    series, _ = _series_and_source(visitor, event, fields)
    mail_notice = words["series_mails" if series else "mails"].format(count=recipient_count)
    return visitor.page(
        "reschedule.html",
        problem,
        event=event,
        impact=impact,
        # A postponement may pause a multi-day event. The organizer then ticks the begun days that took place.
        begun_days=impact.event.begun_days() if impact.event.postponed_at else [],
        fields=fields,
        people=recipient_count,
        told=visitor.mail_notice(mail_notice),
        moves_series=bool(series),
        forecast=await mail_forecast(visitor, event.time_zone, recipient_count, bulk=False),
        note_max_chars=limits.CHANGE_NOTE_MAX_CHARS,
    )


async def reschedule(
    visitor: Visitor, event: EventOut, fields: Fields, patch: dict[str, Any], key: str
) -> HttpResponse | None:
    """Move the event, and return a redirect to its series if the form has included later occurrences."""
    body = _new_times(event, patch) | _announcement_options(fields)
    body |= {name: name in fields for name in ("revalidate_tickets", "reopen", "open_sale_earlier")}
    series, source = _series_and_source(visitor, event, fields)
    if series:
        is_whole_series = series == event.id
        change = {"event": source, "reschedule": body, "merge": True, "all_upcoming": is_whole_series}
        await visitor.api.post(f"/v1/series/{series}/changes", change, key=key)
    else:
        await visitor.api.post(f"/v1/events/{source}/reschedule", body, key=key)
    # When the whole series is edited, `event.series` is None.
    moves_later_occurrences = series and event.series
    return visitor.redirect(f"/console/series/{series}", "later_change") if moves_later_occurrences else None


def _announcement_options(fields: Fields) -> dict[str, Any]:
    return {
        "full_refund": "full_refund" in fields,
        "notify": fields.get("notify") != "no",
        "change_note": fields.get("change_note", ""),
    }
