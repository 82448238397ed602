"""Exports the personal data stored about a person, as a page or as JSON."""

from __future__ import annotations

from dataclasses import dataclass
from urllib.parse import urlencode

from veltrix.features.privacy.export_schemas import KeptEvent, PersonExport
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.schemas.registration_responses import RegistrationView
from veltrix.foundation.web.requests import Sendable
from veltrix.pages.console.common.events import read_event, ticket_type_titles
from veltrix.pages.console.common.pages import Fields, PageGroup, Visitor, console_page
from veltrix.pages.console.common.seats import seat_labels
from veltrix.pages.console.people.answers_view import QuestionAnswerPairs, answers_of, guest_answers
from veltrix.pages.console.people.order import api_path
from veltrix.pages.console.people.privacy_scope import other_events_notice
from veltrix.ports.access import Scope


@dataclass(frozen=True, slots=True)
class EventData:
    """A person's data in one event. `answers` is keyed by order id, then ticket number."""

    kept: KeptEvent
    """The stored data, as the API exports it."""
    time_zone: str
    titles: dict[str, str]
    answers: dict[str, dict[int, QuestionAnswerPairs]]


class PersonalDataPages(PageGroup):
    @console_page("GET", "/events/{event}/people/{registration}/data", "personalData", Scope.READ)
    async def data(self, visitor: Visitor) -> Sendable:
        """Export a person's data, across all events if the member has access to all of them."""
        path = api_path(visitor)
        query = {}
        event = await read_event(visitor)
        contact = (await visitor.api.read(RegistrationView, path)).contact
        if contact is not None and contact.email and not visitor.member.events:
            path = "/v1/people"
            query = {"email": contact.email}
        return await _copy_of_data(visitor, f"{path}/export", query, event)

    @console_page("GET", "/people/person/data", "personData", Scope.READ)
    async def data_by_address(self, visitor: Visitor) -> Sendable:
        query = {"email": visitor.query.get("email", "")}
        return await _copy_of_data(visitor, "/v1/people/export", query, event=None)


async def _copy_of_data(visitor: Visitor, path: str, query: Fields, event: EventOut | None) -> Sendable:
    if visitor.query.get("format") == "json":
        return await visitor.api.send("GET", path, query=query)
    export = await visitor.api.read(PersonExport, path, **query)
    events = [await _event_data(visitor, event_export) for event_export in export.events]
    events.sort(key=lambda data: data.kept.starts_at or "", reverse=True)
    zones = [data.time_zone for data in events] or ["UTC"]
    return visitor.page(
        "personal_data.html",
        event=event,
        kept=export,
        events=events,
        events_by_id={data.kept.event: data for data in events},
        time_zone=event.time_zone if event else zones[0],
        json_url=f"?{urlencode(visitor.query | {'format': 'json'})}",
        scope_notice=await other_events_notice(visitor),
    )


async def _event_data(visitor: Visitor, export: KeptEvent) -> EventData:
    event = await visitor.api.read(EventOut, f"/v1/events/{export.event}")
    answers = {order.id: answers_of(visitor, event, order) for order in export.registrations}
    for ticket in export.tickets:
        answers.setdefault(ticket.registration, {})[ticket.number] = guest_answers(visitor, event, ticket)
    seats = seat_labels(
        visitor, [*export.tickets, *(ticket for order in export.registrations for ticket in order.items)]
    )
    return EventData(export, event.time_zone, ticket_type_titles(visitor, event) | seats, answers)
