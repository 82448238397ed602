"""Builds the rows of the `readable` export, a workbook with headings and values in the reader's language.

A row shows either a registration ("Ada, 2 x Regular, Confirmed") or one ticket with its add-ons. Each column
is paired with a function that takes its cell from a `_Row`. The inputs are API objects, in which a ticket is
an `ExportedTicket` or a `TicketOut`.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import cache
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from veltrix.domain.events.event import Day, EventSpec, Form, Question, QuestionKind, QuestionScope
from veltrix.domain.events.questions import YES_OR_NO
from veltrix.domain.values import attribute_of
from veltrix.features.registrations.answer_labels import format_answer, labels_for_answers
from veltrix.features.registrations.metadata import exported_metadata
from veltrix.formats.formatting.formats import amount
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.formatting.sanitizing import sanitize_multiline
from veltrix.formats.formatting.seat_labels import reserved_seats_label
from veltrix.formats.formatting.slot_labels import ticket_kind_label
from veltrix.formats.texts import texts
from veltrix.foundation.schemas.registration_responses import BalanceOut, RegistrationOut, TicketOut
from veltrix.foundation.spreadsheets.column_types import ColumnType
from veltrix.foundation.spreadsheets.xlsx_writer import Column, SheetSpec

if TYPE_CHECKING:
    from veltrix.features.registrations.rows import ExportedTicket

_COLUMN_TYPES: Final = {
    **dict.fromkeys(("price", "total", "paid", "due"), ColumnType.PRICE),
    **dict.fromkeys(("registered", "checked_in"), ColumnType.TIME),
}
_ENDED_STATUSES: Final = frozenset({"refused", "cancelled", "expired", "declined"})


class _Row(NamedTuple):
    """The data for one row: a registration with all its tickets, or with one ticket and its add-ons."""

    registration: RegistrationOut
    tickets: Sequence[ExportedTicket]
    is_event_cancelled: bool
    """Whether the event is cancelled."""

    @property
    def ticket(self) -> ExportedTicket:
        return self.tickets[0]

    @property
    def priced_units(self) -> list[ExportedTicket]:
        """The tickets, with each group ticket represented by its first member only."""
        members = {item.number for item in self.registration.items if item.part_of}
        return [ticket for ticket in self.tickets if ticket.number not in members]


_CellGetter = Callable[[_Row], Any]


def place_columns(spec: EventSpec) -> list[str]:
    """Return the columns, besides the ticket type, that an import needs to restore the event's tickets.

    They hold a ticket's time slot, its reserved seat, the ticket that an add-on belongs to, and the price if
    buyers can choose one.
    """
    has_addons = any(ticket_type.addon_to is not None for ticket_type in spec.ticket_types)
    has_open_price = any(ticket_type.minimum_minor is not None for ticket_type in spec.ticket_types)
    used = {"slot": spec.slot_rows, "spot": spec.hall, "addon_to": has_addons, "price_minor": has_open_price}
    return [name for name, is_used in used.items() if is_used]


def place_cell(name: str, tickets: Sequence[ExportedTicket | TicketOut]) -> str:
    """Return the tickets' values for column `name`, separated by semicolons.

    For `addon_to`, the value is the position of the add-on's parent ticket in the row, counted from 1.
    """
    if name == "price_minor":
        prices = (ticket.price if isinstance(ticket, TicketOut) else ticket for ticket in tickets)
        return ";".join(str(price.amount_minor) for price in prices)
    positions = {ticket.number: position for position, ticket in enumerate(tickets, 1)}
    attribute = attribute_of(TicketOut, name)
    values = (
        positions.get(ticket.addon_to or 0) if name == "addon_to" else getattr(ticket, attribute)
        for ticket in tickets
    )
    return ";".join(str(value or "").replace(";", " ") for value in values)


def answer_column_of(question: Question, language: str) -> tuple[str, str]:
    """Identify a question's column. A yes under one wording must not appear under another."""
    return question.key, question.wording(language) if question.kind in YES_OR_NO else ""


class ReadableRows:
    """Builds one row per registration, or one per ticket if `by` is "seat". Each of the metadata keys gets a
    column. If the rows are from several events, `forms` has the form of each."""

    def __init__(
        self,
        spec: EventSpec,
        by: str,
        metadata_keys: Iterable[str],
        language: str,
        forms: Mapping[str, Form] | None = None,
    ) -> None:
        self._forms = forms or {}
        self._spec = spec
        self._by_ticket = by == "seat"
        self._language = language
        self._texts = texts(language, "console")
        fmt = Formatter(language, spec.planned_start_ms())
        self._title = cache(lambda kind: sanitize_multiline(ticket_kind_label(spec, kind, fmt)))
        standard_columns = self._ticket_columns() if self._by_ticket else self._registration_columns()
        headings = self._texts["export"]

        def translated_column(name: str) -> Column:
            return Column(name, _COLUMN_TYPES.get(name, ColumnType.TEXT), headings[name])

        columns_with_getters = [(translated_column(name), get_cell) for name, get_cell in standard_columns]
        columns_with_getters += map(self._answer_column, self._questions())
        if self._by_ticket:
            columns_with_getters += map(_day_column, spec.scheduled_days())
        for key in metadata_keys:
            columns_with_getters.append(
                (Column(f"metadata.{key}", ColumnType.TEXT, key), _metadata_cell(key))
            )
        for name, get_cell in _TRAILING_COLUMNS.items():
            columns_with_getters.append((translated_column(name), get_cell))
        # The readable labels include dates and counts, which an import cannot parse. So add columns with the
        # raw keys of ticket types and places. A place column uses its field name as its heading.
        places = place_columns(spec)
        has_group_tickets = any(ticket_type.admits > 1 for ticket_type in spec.ticket_types)
        if places or has_group_tickets:
            columns_with_getters.append(_key_column(heading="categories", name="category"))
            columns_with_getters += [_key_column(heading=place, name=place) for place in places]
        self._cell_getters = [get_cell for _, get_cell in columns_with_getters]
        self.sheet_spec = SheetSpec(
            [column for column, _ in columns_with_getters],
            spec.time_zone,
            currency=spec.ticket_types[0].currency,
        )

    def rows(
        self, registration: RegistrationOut, tickets: Sequence[ExportedTicket], *, called_off: bool
    ) -> Iterator[list[Any]]:
        """Yield the rows of a registration. `called_off` means that the event is cancelled.

        Cancelled tickets are left out, unless the whole registration has ended and has no others to show.
        """
        shown_tickets = [item for item in tickets if item.status == "active"]
        if not shown_tickets and registration.status in _ENDED_STATUSES:
            shown_tickets = list(tickets)
        if not self._by_ticket:
            yield [get_cell(_Row(registration, shown_tickets, called_off)) for get_cell in self._cell_getters]
            return
        for ticket in shown_tickets:
            if ticket.addon_to is None:
                addons = [item for item in shown_tickets if item.addon_to == ticket.number]
                yield [
                    get_cell(_Row(registration, (ticket, *addons), called_off))
                    for get_cell in self._cell_getters
                ]

    def _questions(self) -> list[Question]:
        questions = self._spec.form.questions
        return [
            question
            for question in questions
            if self._by_ticket or question.scope is QuestionScope.REGISTRATION
        ]

    def _registration_columns(self) -> Iterator[tuple[str, _CellGetter]]:
        yield "name", lambda row: row.registration.contact.name if row.registration.contact else None
        yield "email", lambda row: row.registration.contact.email if row.registration.contact else None
        yield "tickets", lambda row: self._format_tickets(row.priced_units)
        if self._spec.hall:
            yield "spots", self._format_seats
        yield "status", self._format_status
        if self._spec.payment is not None:
            yield "total", _balance_cell(lambda balance: balance.total_minor)
            yield "paid", _balance_cell(lambda balance: balance.paid_minor)
            yield "due", _balance_cell(lambda balance: balance.due_minor)
            yield "reference", _balance_cell(lambda balance: balance.reference)
            yield "payments", _balance_cell(self._format_payments)

    def _ticket_columns(self) -> Iterator[tuple[str, _CellGetter]]:
        yield "name", lambda row: row.ticket.name
        yield "email", lambda row: row.ticket.email
        yield "ticket", lambda row: self._title(row.ticket.kind)
        if self._spec.hall:
            yield "spot", self._format_seats
        yield "extras", lambda row: self._format_tickets(row.tickets[1:])
        yield "status", self._format_status
        yield "price", lambda row: sum(ticket.amount_minor for ticket in row.tickets)
        if self._spec.payment is not None:
            yield "reference", _balance_cell(lambda balance: balance.reference)
        yield "checked_in", lambda row: row.ticket.checked_in_at
        yield "code", lambda row: row.ticket.ticket_code
        yield "contact_name", lambda row: row.ticket.contact_name
        yield "contact_email", lambda row: row.ticket.contact_email

    def _format_status(self, row: _Row) -> str:
        """Return the status in words, with a remark if an amount is still due."""
        if row.is_event_cancelled and row.registration.status not in _ENDED_STATUSES:
            return str(self._texts["export"]["called_off"])
        status = str(self._texts["person_status"][row.registration.status])
        is_unpaid = (
            row.registration.payment
            and row.registration.payment.due_minor > 0
            and row.registration.status == "confirmed"
        )
        return f"{status}, {self._texts['export']['not_paid']}" if is_unpaid else status

    def _format_tickets(self, tickets: Iterable[ExportedTicket]) -> str:
        """Return the ticket type titles, with a count where there are several: "2 x Regular, Student"."""
        counts = Counter(self._title(ticket.kind) for ticket in tickets)
        return ", ".join(title if count == 1 else f"{count} × {title}" for title, count in counts.items())

    def _format_seats(self, row: _Row) -> str:
        return reserved_seats_label([ticket.seat for ticket in row.tickets if ticket.seat], self._language)

    def _format_payments(self, balance: BalanceOut) -> str:
        """Return the amount and source of each payment."""
        sources = self._texts["export"]["sources"]
        return ", ".join(
            f"{amount(received.amount_minor, balance.currency, self._language)} {sources[received.source]}"
            for received in balance.money or []
        )

    def _answer_column(self, question: Question) -> tuple[Column, _CellGetter]:
        labels = labels_for_answers(question, self._language)
        key = question.key
        kind = ColumnType.NUMBER if question.kind is QuestionKind.NUMBER else ColumnType.TEXT

        column = answer_column_of(question, self._language)
        worded_otherwise = {
            event
            for event, form in self._forms.items()
            if all(answer_column_of(asked, self._language) != column for asked in form.questions)
        }

        def cell(row: _Row) -> Any:
            if question.kind in YES_OR_NO and row.registration.event in worded_otherwise:
                return None
            answers = row.ticket.answers if self._by_ticket else row.registration.answers or {}
            return format_answer(answers.get(key), labels)

        return Column(f"answers.{key}", kind, sanitize_multiline(question.label.best(self._language))), cell


_TRAILING_COLUMNS: Final[dict[str, _CellGetter]] = {
    "note": lambda row: row.registration.note or None,
    "tags": lambda row: ", ".join(row.registration.tags or []),
    "registered": lambda row: row.registration.decided_at,
    "referral": lambda row: row.registration.referral or None,
}


def _day_column(day: Day) -> tuple[Column, _CellGetter]:
    """Return the column with each ticket's check-in time on one day of a multi-day event."""
    column = Column(f"days.{day.key}", ColumnType.TIME, day.planned_start[:16].replace("T", " "))
    return column, lambda row: (row.ticket.days or {}).get(day.key)


def _key_column(heading: str, name: str) -> tuple[Column, _CellGetter]:
    return Column(f"keys.{name}", ColumnType.TEXT, heading), lambda row: place_cell(name, row.tickets)


def _metadata_cell(key: str) -> _CellGetter:
    return lambda row: exported_metadata(row.registration).get(key)


def _balance_cell(value: Callable[[BalanceOut], Any]) -> _CellGetter:
    """Wrap a getter for the registration's balance (its `payment` field), which may be absent."""
    return lambda row: value(row.registration.payment) if row.registration.payment else None
