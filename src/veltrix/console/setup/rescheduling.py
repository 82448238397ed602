"""Reschedules an event from the settings dialog, after showing the consequences.

A form that the user has already confirmed contains the field `sure`.
"""

from __future__ import annotations

from typing import Any, Final

from veltrix.console.common.confirmation import unanswered_invitations
from veltrix.console.common.events import event_json
from veltrix.console.common.mail_forecast import mail_forecast
from veltrix.console.common.pages import Fields, Visitor
from veltrix.domain import limits
from veltrix.schemas.events import EventOut
from veltrix.schemas.rescheduling import RescheduleImpact
from veltrix.web.problems import Problem
from veltrix.web.requests import HttpResponse

_TIME_DEPENDENT_FIELDS: Final = ("programme", "windows", "categories", "check_in_lists")


def _new_times(event: EventOut, patch: dict[str, Any]) -> dict[str, Any]:
    """Return the new start and end. The end is None for a multi-day event, as the start determines it."""
    ends_at = None if event.days else patch.get("ends_at", event.ends_at)
    return {"starts_at": patch.get("starts_at", event.starts_at), "ends_at": ends_at}


async def read_impact(visitor: Visitor, event: EventOut, patch: dict[str, Any]) -> RescheduleImpact | None:
    """Ask the API what the new times would affect. Raises `Problem`.

    Return None if the patch is not purely a change of times, or if rescheduling is unavailable during an
    upgrade.
    """
    if not patch or patch.keys() - {"starts_at", "ends_at"} or not all(patch.values()):
        return None
    try:
        return await visitor.api.read(
            RescheduleImpact, f"/v1/events/{event.id}/reschedule-impact", **_new_times(event, patch)
        )
    except Problem as problem:
        if problem.code == "upgrade_in_progress":
            return None
        raise


def dependent_changes(event: EventOut, impact: RescheduleImpact) -> dict[str, Any]:
    """Return the fields that move with the event's time, such as the programme, for patching a series."""
    before, after = event_json(event), event_json(impact.event)
    return {name: after[name] for name in _TIME_DEPENDENT_FIELDS if after[name] != before[name]}


async def ask_to_reschedule(
    visitor: Visitor, event: EventOut, fields: Fields, impact: RescheduleImpact
) -> HttpResponse | None:
    """Return the confirmation page; None if already confirmed or if nothing is affected."""
    if event.status == "draft" or "sure" in fields:
        return None
    recipient_count = impact.people + await unanswered_invitations(visitor, event)
    if not (
        recipient_count or event.days or event.programme or impact.sale_deadlines or event.status == "ended"
    ):
        return None
    return visitor.page(
        "reschedule.html",
        event=event,
        impact=impact,
        fields=fields,
        people=recipient_count,
        told=visitor.mail_notice(visitor.text["questions"]["mails"].format(count=recipient_count)),
        forecast=await mail_forecast(visitor, event.time_zone, recipient_count, bulk=False),
        note_max_chars=limits.CHANGE_NOTE_MAX_CHARS,
    )


async def reschedule(
    visitor: Visitor, event: EventOut, fields: Fields, patch: dict[str, Any], key: str
) -> None:
    body = _new_times(event, patch) | {
        name: name in fields for name in ("revalidate_tickets", "full_refund", "reopen")
    }
    body |= {"notify": fields.get("notify") != "no", "change_note": fields.get("change_note", "")}
    await visitor.api.post(f"/v1/events/{event.id}/reschedule", body, key=key)
