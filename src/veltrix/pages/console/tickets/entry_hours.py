"""The dialog that limits ticket types to some entry times, so that evenings can cost more."""

from __future__ import annotations

from typing import Final

import msgspec

from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.events import patch_event, read_event
from veltrix.pages.console.common.pages import (
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
    on_problem,
)
from veltrix.pages.console.common.ticket_types import SteppedTicketType, ticket_types
from veltrix.ports.access import Scope

_MIDNIGHT: Final = "00:00"
_BOUNDS: Final = ("from", "until")


class EntryHourPages(PageGroup):
    @console_page("GET", "/events/{event}/slots/hours", "entryHours", Scope.WRITE)
    async def edit(self, visitor: Visitor) -> HttpResponse:
        event = await read_event(visitor)
        fields: Fields = {}
        for ticket_type in timed_ticket_types(event):
            if hours := ticket_type.last.entry_hours:
                # An empty field stands for midnight.
                for bound, clock in zip(_BOUNDS, (hours.starts, hours.ends), strict=True):
                    fields[f"{bound}.{ticket_type.key}"] = "" if clock == _MIDNIGHT else clock
        return await _dialog(visitor, event, fields)

    @console_form("/events/{event}/slots/hours", "changeEntryHours", Scope.WRITE)
    async def save(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        event = await read_event(visitor)
        bodies = {body["key"]: body for body in msgspec.to_builtins(event.ticket_types)}
        for ticket_type in timed_ticket_types(event):
            hours = {
                bound: fields.get(f"{bound}.{ticket_type.key}", "").strip() or _MIDNIGHT for bound in _BOUNDS
            }
            for key in ticket_type.keys:
                bodies[key]["entry_hours"] = None if set(hours.values()) == {_MIDNIGHT} else hours
        with on_problem(_dialog, visitor, event, fields):
            await patch_event(visitor, event, {"categories": list(bodies.values())}, fields)
        return visitor.redirect(f"/console/events/{event.id}/slots", "saved")


def timed_ticket_types(event: EventOut) -> list[SteppedTicketType]:
    """Return the ticket types that book an entry slot."""
    keys = {key for item in event.programme if item.slots for key in item.slots.ticket_types}
    return [
        ticket_type
        for ticket_type in ticket_types(event)
        if ticket_type.key in keys and not ticket_type.is_extra
    ]


async def _dialog(
    visitor: Visitor, event: EventOut, fields: Fields, problem: Problem | None = None
) -> HttpResponse:
    field_names = {
        f"/categories/{index}/entry_hours/{bound}": f"{bound}.{ticket_type.key}"
        for index, ticket_type in enumerate(event.ticket_types)
        for bound in _BOUNDS
    }
    return visitor.page(
        "entry_hours.html",
        problem,
        event=event,
        back=f"/console/events/{event.id}/slots",
        tickets=timed_ticket_types(event),
        fields=fields,
        faults={field_names.get(pointer, pointer): text for pointer, text in visitor.faults(problem).items()},
    )
