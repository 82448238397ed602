"""The "Will it hold?" page, which predicts how the server will cope when an event goes on sale."""

from __future__ import annotations

from typing import Final

from veltrix.domain import limits
from veltrix.features.planning.schemas import MeasurementOut, PlanOut
from veltrix.formats.formatting.number_parsing import parse_count
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.events import read_event, text_of
from veltrix.pages.console.common.pages import (
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
)
from veltrix.pages.console.event.comparable_events import comparable_events
from veltrix.pages.console.event.plan_view import PredictionPresenter
from veltrix.ports.access import Scope

_WITHIN_MINUTES: Final = (1, 5, 15, 60)


class PlanPages(PageGroup):
    @console_page("GET", "/events/{event}/plan", "plan", Scope.READ)
    async def page(self, visitor: Visitor) -> HttpResponse:
        """Show the prediction. `arrival` is the rush's duration in seconds, or the id of an earlier event."""
        event = await read_event(visitor)
        query = visitor.query
        words = visitor.text["plan"]
        fmt = visitor.fmt
        fields = {
            "people": query.get("people", fmt.count(limits.PLAN_PEOPLE_DEFAULT)),
            "arrival": query.get("arrival") or "0",
        }
        people = parse_count(fields["people"])
        plan = None
        faults = {}
        if not isinstance(people, int) or not 1 <= people <= limits.PLAN_PEOPLE_MAX:
            faults["people"] = words["wrong_people"].format(most=fmt.count(limits.PLAN_PEOPLE_MAX))
        else:
            arrival = {"within_s" if fields["arrival"].isdigit() else "like": fields["arrival"]}
            try:
                plan = await visitor.api.read(
                    PlanOut, f"/v1/events/{event.id}/plan", people=people, **arrival
                )
            except Problem as problem:
                if problem.code != "invalid_query":
                    raise
                faults["arrival"] = words["wrong_arrival"]
        response = visitor.page(
            "plan.html",
            event=event,
            fields=fields,
            faults=faults,
            arrivals=await _arrival_options(visitor, event),
            plan=plan,
            view=PredictionPresenter(fmt).view(plan.prediction, plan) if plan and plan.prediction else None,
        )
        if faults:
            response.status = 400
        return response

    @console_form("/events/{event}/plan", "measure", Scope.WRITE)
    async def measure(self, visitor: Visitor, _fields: Fields) -> HttpResponse:
        """Start a measurement of the server's speed, on which the prediction is based."""
        event = await read_event(visitor)
        await visitor.api.call(MeasurementOut, "POST", "/v1/measurement")
        return visitor.redirect(f"/console/events/{event.id}/plan")


async def _arrival_options(visitor: Visitor, event: EventOut) -> list[tuple[str, str]]:
    """Return the options for how buyers arrive: all at once, within some minutes, or as at an earlier
    event.
    """
    words = visitor.text["plan"]
    arrivals = [("0", words["at_once"])]
    arrivals += [(str(minutes * 60), words["within"].format(count=minutes)) for minutes in _WITHIN_MINUTES]
    for earlier in await comparable_events(visitor, event):
        day = visitor.fmt.day(earlier.start, earlier.time_zone)
        arrivals.append((earlier.id, words["like"].format(event=text_of(earlier.title, visitor), day=day)))
    return arrivals
