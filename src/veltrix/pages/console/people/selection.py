"""Parses, describes and builds form fields for a selection: the attendee filters in a query string."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import Final

from veltrix.domain.events.programme import row_key_of
from veltrix.features.registrations.lists import RegistrationPage
from veltrix.features.registrations.selections import SELECTION_PARAM_NAMES
from veltrix.foundation.schemas.events import EventOut
from veltrix.pages.console.common.events import (
    answer_labels,
    price_step_titles,
    takes_applications,
    text_of,
    ticket_type_filters,
)
from veltrix.pages.console.common.pages import Fields, Visitor
from veltrix.pages.console.common.slot_rows import read_slot_rows

_SLOT_FILTER_TIMES_MAX: Final = 100
"""The largest number of time slots that the filter lists individually."""

_REGISTERED_STATUSES: Final = ("confirmed", "held", "waitlisted")
ACTIVE: Final = (*_REGISTERED_STATUSES, "applied", "entered")
_DRAW_STATUSES: Final = ("entered", "unverified")
_APPLICATION_STATUSES: Final = ("applied", "declined")


@dataclass(frozen=True, slots=True)
class FilterField:
    """A drop-down filter whose first option selects everybody."""

    name: str
    label: str
    options: list[tuple[str, str]]


def default_selection(event: EventOut) -> Fields:
    """Return the default selection: registered, waitlisted or in the draw, but not applicants."""
    return {"status": ",".join((*_REGISTERED_STATUSES, "entered") if event.draw else _REGISTERED_STATUSES)}


def selection_of(visitor: Visitor) -> Fields:
    """Return the selection in the request's query string."""
    query = visitor.query
    return {name: query[name] for name in SELECTION_PARAM_NAMES if query.get(name)}


async def search_orders(
    visitor: Visitor, selection: Fields, limit: int, cursor: str = ""
) -> RegistrationPage:
    """The selected orders, newest first and with their total. Raises `Problem`."""
    path = f"/v1/events/{visitor.event_id}/registrations"
    query = {"q": " ", **selection}  # the API returns a total only for searches, so send a blank one
    return await visitor.api.read(RegistrationPage, path, **query, limit=limit, cursor=cursor)


async def slot_options(visitor: Visitor, event: EventOut, chosen: str = "") -> dict[str, str]:
    """Return the options of the time slot filter: each programme item, followed by its individual slots.

    If there are too many slots, only the slots of the item that `chosen` refers to are listed.
    """
    rows = await read_slot_rows(visitor, event)
    options = {}
    fmt = visitor.fmt
    zone = event.time_zone
    has_few_slots = sum(len(row.slots) for row in rows.values()) <= _SLOT_FILTER_TIMES_MAX
    for key, (item, _, slots) in rows.items():
        title = text_of(item.title, visitor)
        if event.days:
            title += f", {fmt.day(event.actual(slots[0].start_time), zone, short=True)}"
        options[key] = f"{title}, {fmt.hours(slots[0].start_time, slots[-1].end_time, zone)}"
        if key == row_key_of(chosen) or (has_few_slots and len(slots) > 1):
            options |= {slot.key: f"{title}, {fmt.time(slot.start_time, zone)}" for slot in slots}
    return options


async def filter_fields(
    visitor: Visitor, event: EventOut, tags: Iterable[str], chosen: Fields
) -> list[FilterField]:
    """Return the filters that are relevant to this event. A value in `chosen` is always among the options."""
    text = visitor.text
    words = visitor.text["people"]
    titles = _ticket_type_options(visitor, event)
    addons = {
        ticket_type.key: titles[ticket_type.key]
        for ticket_type in event.ticket_types
        if ticket_type.addon_to is not None
    }
    tickets = {key: title for key, title in titles.items() if key not in addons}
    options_by_filter = {
        "status": {
            status: label
            for status, label in text["person_status"].items()
            if (status not in _APPLICATION_STATUSES or takes_applications(event))
            and (status not in _DRAW_STATUSES or event.draw)
        },
        "category": tickets if len(tickets) > 1 else {},
        "slot": await slot_options(visitor, event, chosen.get("slot", "")),
        "addon": addons,
        "payment": dict(text["payment"]) if event.payment else {},
        "checked_in": {"true": words["came"], "false": words["not_came"]},
        "tag": {tag: tag for tag in sorted(tags, key=str.casefold)},
        "answer": dict(_answers(visitor, event)),
    }
    for name, options in options_by_filter.items():
        if value := chosen.get(name):
            options.setdefault(value, _describe_value(visitor, event, titles, name, value))
    return [
        FilterField(name, words["by"][name], [("", words["all"]), *options.items()])
        for name, options in options_by_filter.items()
        if options
    ]


async def describe_selection(visitor: Visitor, event: EventOut, selection: Fields) -> str:
    """Describe the selection in the member's language."""
    titles = _ticket_type_options(visitor, event) | dict(_answers(visitor, event))
    slots = await slot_options(visitor, event, selection["slot"]) if "slot" in selection else {}
    parts = [
        _describe_value(visitor, event, slots if name == "slot" else titles, name, value)
        for name, value in selection.items()
    ]
    return " · ".join(parts) or str(visitor.text["shortcuts"]["everybody"])


def _ticket_type_options(visitor: Visitor, event: EventOut) -> dict[str, str]:
    """Return the ticket types, followed by their single price steps."""
    return ticket_type_filters(visitor, event) | price_step_titles(visitor, event)


def _describe_value(visitor: Visitor, event: EventOut, titles: dict[str, str], name: str, value: str) -> str:
    text = visitor.text
    words = visitor.text["people"]
    values = value.split(",")
    if name == "registrations":
        return str(words["chosen_orders"].format(count=len(values)))
    if name == "status" and set(values) == set(default_selection(event)["status"].split(",")):
        return str(text["shortcuts"]["everybody"])
    labels = {
        "status": text["person_status"],
        "payment": text["payment"],
        "checked_in": {"true": words["came"], "false": words["not_came"]},
        "twice": {"true": text["shortcuts"]["twice"]},
        "suspicious": {value: text["shortcuts"]["suspicious"]},
        "pending": words["pending"],
        "mail": text["shortcuts"],
        **dict.fromkeys(("category", "addon", "answer", "slot"), titles),
    }.get(name, {})
    return labels.get(value) or ", ".join(labels.get(part, part) for part in values)


def _answers(visitor: Visitor, event: EventOut) -> Iterator[tuple[str, str]]:
    """Yield the value and label of each option of the answer filter. A value looks like "diet:vegan"."""
    words = visitor.text["people"]
    for question in event.form.questions:
        answers = answer_labels(visitor, question)
        for key, answer in (answers | {"": words["no_answer"]}).items():
            yield f"{question.key}:{key}", f"{text_of(question.label, visitor)} · {answer}"
