"""Loads the attendees to print, and builds the data about each ticket for the Typst templates of badges,
certificates and lists.

The templates read the keys `name`, `ticket`, `more` and `more_short` (add-ons), `line` (a badge's answer),
`columns` (a list's answers), `present`, `unpaid`, `attendance` (a sentence about the `days` attended), and
optionally `code`, `colour` and `ink`.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from datetime import date
from types import MappingProxyType
from typing import Any, Final, NamedTuple

from veltrix.domain import limits
from veltrix.domain.colours import contrast
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Event, EventSpec, Question
from veltrix.domain.orders.registration import PaymentState, Registration, RegistrationStatus
from veltrix.features.bulk.actions import read_registrations
from veltrix.features.registrations.answer_labels import format_answer, labels_for_answers
from veltrix.features.registrations.rows import ExportedTicket, RegistrationRows
from veltrix.features.registrations.selections import (
    SELECTION_PARAM_NAMES,
    has_answer,
    select_registration_ids,
)
from veltrix.formats.formatting.formats import format_day
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.formatting.name_matching import last_name_sort_key
from veltrix.formats.formatting.sanitizing import sanitize_multiline
from veltrix.formats.formatting.seat_labels import reserved_seats_label
from veltrix.formats.formatting.slot_labels import short_addon_label, ticket_kind_label
from veltrix.formats.texts import texts
from veltrix.foundation.commands.event_cache import CachedEvent
from veltrix.foundation.jobs.runner import Throttle
from veltrix.foundation.web.problems import invalid_query
from veltrix.ports.people_search import PeopleQuery, PeopleSearch
from veltrix.ports.queries import Filter, Queries

_MIN_CONTRAST: Final = 3.0
"""The minimum contrast of large text (WCAG 2.2)."""


_SAMPLE_SIZE: Final = 50


class PrintedFields(NamedTuple):
    """The fields printed besides the name: answers, the ticket's QR code, and a colour per ticket type."""

    question: str = ""
    codes: bool = False
    colours: Mapping[str, str] = MappingProxyType({})
    columns: Sequence[Question] = ()


class AttendeePrintData:
    def __init__(
        self, queries: Queries, signer: Signer, people: PeopleSearch, rows: RegistrationRows
    ) -> None:
        self._queries = queries
        self._signer = signer
        self._people = people
        self._rows = rows

    async def load_selected(
        self,
        cached_event: CachedEvent,
        query: dict[str, str],
        fields: PrintedFields,
        language: str,
        throttle: Throttle,
    ) -> list[dict[str, Any]]:
        """Return the template data of the selected tickets, sorted by last name.

        Without a `status` filter, only confirmed registrations are selected. Raises `Problem` for too many
        tickets.
        """
        event = cached_event.event
        signer = self._signer
        selection = {"status": RegistrationStatus.CONFIRMED.value} | {
            name: query[name] for name in SELECTION_PARAM_NAMES if name in query
        }
        ids = await select_registration_ids(self._people, signer, event, selection)
        tickets: list[dict[str, Any]] = []
        async for page in read_registrations(self._queries, event.id, ids):
            tickets += await self._tickets_of(cached_event, page, selection, fields, language)
            if len(tickets) > limits.PRINTED_MAX:
                raise invalid_query("category", "many_printed", most=limits.PRINTED_MAX)
            # Pause while the server is busy with registrations.
            await throttle()
        return sorted(tickets, key=lambda ticket: last_name_sort_key(ticket["name"]))

    async def load_tickets(
        self, cached_event: CachedEvent, order: Registration, numbers: Collection[int], language: str
    ) -> list[dict[str, Any]]:
        """Return the template data of some tickets of one order, without those whose names are erased."""
        tickets = await self._tickets_of(cached_event, [order], {}, PrintedFields(), language)
        return [ticket for ticket in tickets if ticket["number"] in numbers and ticket["name"]]

    async def load_sample(
        self, cached_event: CachedEvent, fields: PrintedFields, language: str
    ) -> list[dict[str, Any]]:
        """Return a few tickets to preview a design, the longest name first; a placeholder if the event has
        none."""
        event = cached_event.event
        queries = self._queries
        confirmed = Filter(event.id, frozenset({RegistrationStatus.CONFIRMED}))
        result = await self._people.find(PeopleQuery(confirmed, limit=_SAMPLE_SIZE))
        pages = read_registrations(queries, event.id, result.registrations)
        tickets = [
            ticket
            async for page in pages
            for ticket in await self._tickets_of(cached_event, page, {}, fields, language)
        ]
        tickets.sort(key=lambda ticket: len(ticket["name"]), reverse=True)
        return tickets or [_placeholder_ticket(event, fields, language)]

    async def _tickets_of(
        self,
        cached_event: CachedEvent,
        orders: list[Registration],
        selection: Mapping[str, str],
        fields: PrintedFields,
        language: str,
    ) -> list[dict[str, Any]]:
        event, rows = cached_event.event, list[ExportedTicket]()
        for order, (row, decrypted) in zip(orders, await self._rows.build(cached_event, orders), strict=True):
            rows += _selected_rows(self._rows.ticket_rows(event.spec, order, row, decrypted), selection)
        unpaid = {order.id for order in orders if PaymentState.DUE in order.payment_states()}
        return _printed_tickets(rows, unpaid, event, fields, language)


def _selected_rows(order_rows: list[ExportedTicket], selection: Mapping[str, str]) -> list[ExportedTicket]:
    """Return an order's active tickets that have the selected type, add-on and answer, with their add-ons.

    If no single ticket has them all, the whole order counts, as in the console's list of people.
    """
    active = [row for row in order_rows if row.status == "active"]
    # The numbers of the matching tickets. An add-on's `addon_to` is the number of its ticket.
    numbers = {row.number for row in active if row.addon_to is None}
    for name in selection.keys() & {"category", "addon"}:
        keys = selection[name].split(",")
        numbers &= {row.addon_to or row.number for row in active if row.ticket_type in keys}
    if "answer" in selection:
        question, _, answer = selection["answer"].partition(":")
        numbers &= {row.number for row in active if has_answer(row.answers, question, answer)}
    return [row for row in active if not numbers or (row.addon_to or row.number) in numbers]


def _placeholder_ticket(event: Event, fields: PrintedFields, language: str) -> dict[str, Any]:
    ticket_type = next(candidate for candidate in event.spec.ticket_types if candidate.addon_to is None)
    translations = texts(language, "console")["print"]
    ticket = {
        "name": translations["sample"],
        "ticket": sanitize_multiline(ticket_type.title.best(language)),
        "more": "",
        "more_short": "",
        "line": translations["sample_answer"] if fields.question else "",
        "columns": [translations["sample_answer"]] * len(fields.columns),
        "present": False,
        "attendance": "",
        "unpaid": False,
    }
    if fields.codes:
        ticket["code"] = "-"
    return ticket | _colour_fields(fields.colours.get(ticket_type.key))


def _printed_tickets(
    rows: Sequence[ExportedTicket],
    unpaid_orders: set[str],
    event: Event,
    fields: PrintedFields,
    language: str,
) -> list[dict[str, Any]]:
    """Return the template data of each ticket."""
    fmt = Formatter(language, event.spec.planned_start_ms())
    titles = {
        kind: sanitize_multiline(ticket_kind_label(event.spec, kind, fmt))
        for kind in {row.kind for row in rows}
    }
    short_titles = {kind: sanitize_multiline(short_addon_label(event.spec, kind, fmt)) for kind in titles}
    labels = {question.key: labels_for_answers(question, language) for question in event.spec.form.questions}

    def answer(row: ExportedTicket, key: str) -> str:
        formatted = format_answer(row.answers.get(key), labels.get(key, {}))
        return "" if formatted is None else sanitize_multiline(str(formatted))

    addons = defaultdict(list)
    for row in rows:
        if row.addon_to is not None:
            addons[row.registration, row.addon_to].append(row.kind)
    tickets = []
    for row in rows:
        if row.addon_to is not None or event.spec.is_donation(row.ticket_type):
            continue
        title = titles[row.kind]
        if row.seat:
            title += f" · {reserved_seats_label([row.seat], language)}"
        ticket = {
            "name": sanitize_multiline(row.name or ""),
            "number": row.number,
            **_attendance_fields(event.spec, row, language),
            "ticket": title,
            "more": ", ".join(titles[kind] for kind in addons[row.registration, row.number]),
            "more_short": ", ".join(short_titles[kind] for kind in addons[row.registration, row.number]),
            "line": answer(row, fields.question),
            "columns": [answer(row, question.key) for question in fields.columns],
            "unpaid": row.registration in unpaid_orders,
            "present": row.checked_in_at is not None,
        }
        if fields.codes and row.ticket_code:
            ticket["code"] = row.ticket_code
        tickets.append(ticket | _colour_fields(fields.colours.get(row.ticket_type)))
    return tickets


def _attendance_fields(spec: EventSpec, row: ExportedTicket, language: str) -> dict[str, Any]:
    """Return the number of days attended, and a sentence that lists them."""
    scheduled = spec.scheduled_days()
    days = [date.fromisoformat(day.planned_start[:10]) for day in scheduled if day.key in (row.days or ())]
    sentence = texts(language, "console")["certificates"]["days"].format(
        count=len(days), total=len(scheduled), dates=" · ".join(format_day(day, language) for day in days)
    )
    return {"days": len(days), "attendance": sentence if days else ""}


def _colour_fields(colour: str | None) -> dict[str, str]:
    """Return a background colour, and white or black `ink` for text on it."""
    if colour is None:
        return {}
    return {"colour": colour, "ink": "#ffffff" if contrast(colour, "#ffffff") >= _MIN_CONTRAST else "#000000"}
