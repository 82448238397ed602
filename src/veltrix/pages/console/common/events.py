"""Helpers that read events and related data from the API for console pages.

A ticket type may have price steps: successive prices, such as early bird and regular. In the API, each step
has a key of its own (see `ticket_types.py`).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection
from typing import Any, Final

import msgspec

from veltrix.domain.events.event import Text
from veltrix.domain.events.questions import YES_OR_NO
from veltrix.features.events.operations import has_ended_finally
from veltrix.features.payments.online.accounts import AccountOut
from veltrix.features.registrations.lists import RegistrationPage
from veltrix.features.registrations.summaries import EventSummary
from veltrix.features.series.running_updates import running_updates
from veltrix.formats.formatting.venues import ONLINE_POOL, Attendance, attendance_with, online_keys_among
from veltrix.foundation.schemas.events import EventOut, QuestionOut, TicketTypeOut
from veltrix.foundation.schemas.payment_methods import TextOut
from veltrix.foundation.schemas.registration_responses import RegistrationOut
from veltrix.foundation.web.problems import Problem
from veltrix.pages.console.common.pages import Fields, Visitor
from veltrix.pages.console.common.ticket_types import step_groups, ticket_types, venue_pool

_LISTED_TITLES_MAX: Final = 4


async def read_event(visitor: Visitor) -> EventOut:
    """Read the event in the request path. Raises `Problem` unknown_event for another organizer's event.

    `series` is cleared if the series was dissolved or the member may not access it.
    """
    event = await visitor.api.read(EventOut, f"/v1/events/{visitor.event_id}")
    if event.organizer != visitor.member.organizer:
        raise Problem("unknown_event")
    series = event.series
    reader = visitor.console.series_reader
    if series and not (visitor.api.sees(series) and await reader.exists(event.organizer, series)):
        event.series = None
    if event.series:
        updates = await running_updates(visitor.console.jobs, event.organizer, event.series)
        visitor.is_series_updating = bool(updates)
    visitor.navigation.may_revive = event.status == "ended" and await _may_revive(visitor, event.id)
    return event


async def _may_revive(visitor: Visitor, event_id: str) -> bool:
    """Whether an ended event can still be rescheduled or cancelled."""
    console, now_ms = visitor.console, visitor.fmt.now_ms
    view = await console.queries.event(event_id)
    return view is not None and not await has_ended_finally(console.queries, view.event, now_ms)


def event_json(event: EventOut) -> dict[str, Any]:
    """The event as plain JSON, from which merge patches and copies are built."""
    return msgspec.json.decode(msgspec.json.encode(event), type=dict[str, Any])


async def patch_event(visitor: Visitor, event: EventOut, patch: dict[str, Any], fields: Fields) -> None:
    """Save a form's merge patch. Raises `Problem`, also if the event has changed since it was read."""
    await visitor.api.patch(f"/v1/events/{event.id}", patch, key=fields.get("key", ""), version=event.version)


def text_of(text: TextOut, visitor: Visitor) -> str:
    """An organizer's text in the member's language."""
    return Text(text.default, text.values).best(visitor.language)


def ticket_type_titles(visitor: Visitor, event: EventOut) -> dict[str, str]:
    """Return names by ticket type key. The price is added if different ticket types have the same name."""
    return _distinct_titles(visitor, event, [ticket_type.keys for ticket_type in ticket_types(event)])


def ticket_type_filters(visitor: Visitor, event: EventOut) -> dict[str, str]:
    """Return the options of the ticket type filter: each name by the comma-separated keys that have it."""
    keys_by_title: dict[str, list[str]] = {}
    for key, title in ticket_type_titles(visitor, event).items():
        keys_by_title.setdefault(title, []).append(key)
    return {",".join(keys): title for title, keys in keys_by_title.items()}


def ticket_type_choices(visitor: Visitor, event: EventOut, chosen: Collection[str] = ()) -> dict[str, str]:
    """Return the name of each of the `step_groups`, by its comma-separated keys."""
    groups = step_groups(event, chosen)
    titles = _distinct_titles(visitor, event, groups)
    return {",".join(keys): titles[keys[-1]] for keys in groups}


def price_step_titles(visitor: Visitor, event: EventOut) -> dict[str, str]:
    """Return names that also tell the price steps of one ticket type apart, for choosing a single step."""
    return _distinct_titles(visitor, event, [[ticket_type.key] for ticket_type in event.ticket_types])


def _distinct_titles(visitor: Visitor, event: EventOut, key_groups: list[list[str]]) -> dict[str, str]:
    """Return names by ticket type key. The price is added to a name that occurs in several groups."""
    titles = {
        ticket_type.key: ticket_type_title(visitor, event, ticket_type) for ticket_type in event.ticket_types
    }
    counts = Counter(title for keys in key_groups for title in {titles[key] for key in keys})
    for ticket_type in event.ticket_types:
        if counts[titles[ticket_type.key]] > 1:
            price = visitor.fmt.money(ticket_type.price.amount_minor, ticket_type.price.currency)
            titles[ticket_type.key] += f" ({price})"
    return titles


def ticket_type_title(visitor: Visitor, event: EventOut, ticket_type: TicketTypeOut) -> str:
    """Return a ticket type's name. An add-on with time slots is named after its programme items."""
    items = [item for item in event.programme if item.slots and ticket_type.key in item.slots.ticket_types]
    if ticket_type.addon_to is None or not items:
        return text_of(ticket_type.title, visitor)
    names = [*dict.fromkeys(text_of(item.title, visitor) for item in items)]
    if len(names) > _LISTED_TITLES_MAX:
        names = [*names[:_LISTED_TITLES_MAX], "…"]
    return ", ".join(names)


def localize_text(text: dict[str, Any], visitor: Visitor) -> str:
    """A text of the API in the member's language."""
    return Text(text["default"], text["values"]).best(visitor.language)


def is_paid(event: EventOut) -> bool:
    """Whether any ticket type has a price."""
    return any(ticket_type.price.amount_minor for ticket_type in event.ticket_types)


def languages_of(visitor: Visitor, event: EventOut) -> list[str]:
    """Return the languages in which the event's texts are edited.

    These are the languages of its title, plus the event's chosen languages or, by default, the organizer's.
    """
    offered = event.languages or visitor.offered_languages
    return list(dict.fromkeys((event.title.default, *event.title.values, *offered)))


async def payment_account(visitor: Visitor, event: EventOut) -> AccountOut | None:
    """Return the organizer's payment provider account, if the event takes online payments.

    Return None if there is no account, or if the member is restricted to certain events (`member.events`).
    """
    if visitor.member.events or event.payment is None or event.payment.online is None:
        return None
    return await visitor.api.find(AccountOut, "/v1/payment-account", "no_payment_account")


async def uses_test_payments(visitor: Visitor, event: EventOut) -> bool:
    """Whether the event's online payments are in test mode."""
    account = await payment_account(visitor, event)
    return account is not None and account.provider == "practice"


async def contact_names_by_id(
    visitor: Visitor, event: str, registrations: Collection[str]
) -> dict[str, str | None]:
    """Return contact names by registration id."""
    people = await registrations_by_id(visitor, event, registrations)
    return {key: person.contact.name if person.contact else None for key, person in people.items()}


async def registrations_by_id(
    visitor: Visitor, event: str, registrations: Collection[str]
) -> dict[str, RegistrationOut]:
    if not registrations:
        return {}
    query = {"registrations": ",".join(sorted(set(registrations))), "limit": len(set(registrations))}
    people = (await visitor.api.read(RegistrationPage, f"/v1/events/{event}/registrations", **query)).items
    return {person.id: person for person in people}


async def summary_of(visitor: Visitor, event_id: str) -> EventSummary:
    return await visitor.api.read(EventSummary, f"/v1/events/{event_id}/summary")


def takes_applications(event: EventOut) -> bool:
    return event.needs_approval or any(ticket_type.needs_approval for ticket_type in event.ticket_types)


def count_draw_tickets(event: EventOut, totals: EventSummary) -> int:
    """Count the tickets, excluding add-ons, that are requested in the event's pending draw."""
    requested = totals.draw.requested if totals.draw else {}
    return sum(
        requested.get(ticket_type.key, 0) for ticket_type in event.ticket_types if ticket_type.is_for_people
    )


def answer_labels(visitor: Visitor, question: QuestionOut) -> dict[str, str]:
    """The fixed answers of a question, by key."""
    if question.kind in YES_OR_NO:
        return {key: visitor.text["people"][key] for key in ("true", "false")}
    return {key: text_of(label, visitor) for key, label in question.choices.items()}


def is_hybrid(event: EventOut) -> bool:
    """Whether the event has both a link to join and a venue to go to."""
    return bool(event.join_url and attendance_with(_venue(event), event.join_url) is Attendance.HYBRID)


def online_keys_of(event: EventOut) -> list[str]:
    """Return the price steps of a hybrid event that are not for the room."""
    pools = {step.key: step.pools for step in event.ticket_types if step.is_for_people}
    return online_keys_among(pools, _venue(event), event.join_url or None)


def lacks_online_seats(event: EventOut) -> bool:
    """Whether the event is hybrid, but all its tickets take seats in the room."""
    shares_room = bool(venue_pool(event) or event.hall)
    is_key_free = all(ONLINE_POOL not in step.pools for step in event.ticket_types)
    return is_hybrid(event) and shares_room and is_key_free


def _venue(event: EventOut) -> Text | None:
    return Text(event.venue.default, event.venue.values) if event.venue else None
