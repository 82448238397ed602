"""Converts the rows of an imported spreadsheet to registration request bodies.

This code parses names, e-mail addresses, ticket types and answers, and runs in the reader process
(`list_reader.py`). An `Arrangement` says how an imported order is paid.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from decimal import Decimal
from typing import Any, Final, NamedTuple

from veltrix.domain import limits
from veltrix.domain.orders.registration import Arrangement
from veltrix.features.imports.parsing.answer_cells import (
    AmbiguousCell,
    AnswerColumn,
    extract_email,
    unescape_cell,
)
from veltrix.features.imports.parsing.attendance import (
    EXTRA_CANCELLATION_PREFIX,
    SHOWN_CHARS,
    Attendance,
    AttendanceReader,
    amount_in,
    is_status_value,
)
from veltrix.features.imports.parsing.column_mapping import ColumnMapping, normalize_heading
from veltrix.features.imports.parsing.column_topics import (
    Topic,
    field_by_stem,
    is_noteworthy,
    mentions_cancellation,
    topics_in,
)
from veltrix.features.imports.parsing.form_columns import field_by_cells
from veltrix.features.imports.parsing.layouts import OWN_PRODUCT, Layout, Meaning, has_cue, recognize_layout
from veltrix.features.imports.parsing.places import PlaceNames, ticket_cells
from veltrix.features.imports.parsing.reader_protocol import ParsedRow, ReadOptions
from veltrix.features.imports.parsing.ticket_names import TicketNames, ticket_name
from veltrix.features.registrations.imported_metadata import AMOUNT_KEY, ORDER_KEY
from veltrix.formats.formatting.date_parsing import DayMonth
from veltrix.formats.formatting.number_parsing import whole_number
from veltrix.foundation.spreadsheets.cells import cell_at, column_letters, filled_cells
from veltrix.foundation.spreadsheets.file_overview import ReaderFault

# A name such as "Lovelace, Ada".
_LAST_FIRST: Final = re.compile(r"[^,\d]{2,40}, *[^,\d]{1,40}")
# Words that explain a comma in another way, as in "Ada Lovelace, PhD".
_TITLES: Final = re.compile(
    r"\b(?:jr|sr|phd|md|esq|ii|iii|iv|gmbh|ag|inc|ltd|llc|née?|geb|dr|prof|mba|ma|msc|bsc)\b\.?",
    re.IGNORECASE,
)
_LAST_FIRST_MIN_SHARE: Final = 0.9
# A heading such as "Last name, first name" in English or German, without spaces and punctuation.
_LAST_FIRST_HEADING: Final = re.compile(
    r"(?:name|(?:nach|familien|zu)name|last(?:name)?|surname|familyname)(?:und|and)?"
    r"(?:vorname|rufname|first(?:name)?|givennames?|forename)"
)
_PAYMENT_HEADING: Final = re.compile("type|status|statut|pay|zahl|paie", re.IGNORECASE)
_ADDRESS_SEPARATOR: Final = re.compile(r":::|[\s;,/|]")
_NOTE_CHARS: Final = 200
ENDED_STATUSES: Final = frozenset({"cancelled", "expired", "refused", "declined", "unverified"})


class ListRow(NamedTuple):
    """A row of a list that is not Veltrix's own export. `number` counts from the heading."""

    number: int
    cells: dict[str, str]
    attendance: Attendance


class _UnmappedColumn(NamedTuple):
    """A column that is not imported, but whose cells may deserve a warning."""

    position: int
    pointer: str
    """The column's name in warnings, such as "unused/Kids"."""
    topics: list[Topic]
    """What the heading is about, such as children or payment."""
    may_concern_payment: bool
    guessed_field: str | None
    """The field that the cells seem to hold, if no other column is mapped to it."""


class _Ticket(NamedTuple):
    """A ticket of a request body, with the `number` by which the list's add-ons refer to it."""

    number: str
    body: dict[str, Any]


class _Person(NamedTuple):
    name: str
    email: str


class RowConverter:
    """Converts the rows of one file.

    The constructor needs all `rows`, because a whole column decides how an ambiguous cell is read. Columns
    that are not mapped to a field are remembered for warnings. The exception is a second cancellation column
    in a hand-made list, such as "Cancelled on" next to "Cancelled", which is read too.
    """

    def __init__(
        self,
        columns: ColumnMapping,
        options: ReadOptions,
        rows: Sequence[list[str]],
        default_date_order: DayMonth | None,
        heading: list[str],
        *,
        is_api_format: bool,
    ) -> None:
        """Prepare the column parsers. In the API's own CSV format, "Last, First" names are not swapped."""
        self._columns = columns
        self._prices = options.prices
        self._addons = options.addons
        layout = recognize_layout(heading)  # has a name only if the file is a known ticket shop's export
        self._product = layout.name
        questions = {question.key: question for question in options.questions}
        self._ticket_questions = {key for key, question in questions.items() if question.is_per_ticket}
        self._answer_columns = {
            name: AnswerColumn(
                questions.get(name.removeprefix("answers.")),
                [row[index] for row in rows if index < len(row)],
                options.starts,
                options.dates,
                default_date_order,
            )
            for name, index in columns.fields.items()
            if name.startswith("answers.") and name not in options.file_fields
        }
        self._ticket_names = TicketNames(options, layout)
        self._places = PlaceNames(options)
        self._open_prices = options.open_prices
        self.arrangement = options.arrangement
        self._tickets_max, self._buyer_fields = _order_bounds(layout, options)
        # Only Veltrix's own exports have a column with registration ids.
        self._is_own_export = not columns.fields.keys().isdisjoint(("id", "registration"))
        statuses = () if self._is_own_export else (self._cells(row).get("status", "") for row in rows)
        self._attendance_reader = AttendanceReader(layout, options, columns.headings, statuses)
        self._unmapped_columns: list[_UnmappedColumn] = []
        # The indexes of cancellation columns other than the mapped one, by field name.
        self._extra_cancellation_columns: dict[str, int] = {}
        if not self._is_own_export:
            self._classify_unmapped_columns(heading, rows, layout)
        self._swap_names = not is_api_format and not self._is_own_export and self._last_names_first(rows)

    def _classify_unmapped_columns(
        self, heading: list[str], rows: Sequence[list[str]], layout: Layout
    ) -> None:
        """Record each unmapped column as a further cancellation column, or as a source of warnings."""
        fields = self._columns.fields
        mapped_indexes = set(fields.values())
        meanings = layout.meanings()
        has_cancelled = "cancelled" in fields and not layout.name
        for index, text in enumerate(heading[: limits.SPREADSHEET_COLUMNS_MAX]):
            if index in mapped_indexes:
                continue
            name = text.strip()[:SHOWN_CHARS] or column_letters(index)
            is_cancellation = has_cancelled and field_by_stem(text) == "cancelled"
            if is_cancellation and all(
                is_status_value(cell, meanings) for cell in set(filled_cells(rows, index))
            ):
                self._extra_cancellation_columns[EXTRA_CANCELLATION_PREFIX + name] = index
            else:
                topics = [] if layout.name else topics_in(text)
                may_concern_payment = bool(_PAYMENT_HEADING.search(text))
                guess = field_by_cells(text, filled_cells(rows[: limits.IMPORT_GUESS_ROWS], index))
                guess = None if layout.name or guess in fields else guess
                self._unmapped_columns.append(
                    _UnmappedColumn(index, f"unused/{name}", topics, may_concern_payment, guess)
                )

    def group_orders(self, rows: Iterable[tuple[int, list[str]]]) -> list[list[ListRow]]:
        """Group the rows into registrations.

        Rows with the same order number and buyer form a group. A new group starts when the ticket limit would
        be exceeded, or the rows change between paid and unpaid. A skipped row forms its own group.
        """
        groups: list[list[ListRow]] = []
        # The latest group of each order and buyer, with its number of tickets.
        orders: dict[object, tuple[list[ListRow], int]] = {}
        for number, row in rows:
            cells = self._cells(row)
            type_keys, _ = self._ticket_names.parse(cells)
            price = sum((self._prices.get(type_key, Decimal()) for type_key in type_keys), Decimal())
            attendance = self._read_attendance(row, cells, price)
            if self._ticket_names.is_skipped(cells):
                params = {"given": ticket_name(cells)[:SHOWN_CHARS]}
                attendance.skip_reason = ReaderFault("/categories", "ticket_left_out", params)
            list_row = ListRow(number, cells, attendance)
            if not cells.get("order") or attendance.skip_reason:
                groups.append([list_row])
                continue
            key = (cells["order"], *(cells.get(name, "").casefold() for name in self._buyer_fields))
            ticket_count = attendance.ticket_count * sum(
                type_key not in self._addons for type_key in type_keys
            )
            group, group_tickets = orders.get(key, ([], 0))
            is_too_large = group_tickets + ticket_count > self._tickets_max
            changes_payment = bool(group) and _is_unpaid(group[0]) != _is_unpaid(list_row)
            if not group or (ticket_count and (is_too_large or changes_payment)):
                group = []
                group_tickets = 0
                groups.append(group)
            group.append(list_row)
            orders[key] = group, group_tickets + ticket_count
        self._warn_of_conflicting_rows([group[0] for group in groups if not group[0].cells.get("order")])
        return groups

    def _warn_of_conflicting_rows(self, rows: list[ListRow]) -> None:
        """Warn about people with both an attending and a declining row, as after two form submissions."""

        def identity(row: ListRow) -> tuple[str, ...]:
            return tuple(map(str.casefold, self._person(row.cells, prefix="")))

        declined = {
            identity(row): {"given": row.cells.get("status", "")[:SHOWN_CHARS]}
            for row in rows
            if row.attendance.skip_reason
            and row.attendance.skip_reason.field == "/status"
            and row.cells.get("status")
        }
        if not declined:
            return
        for row in rows:
            if not row.attendance.skip_reason and (params := declined.get(identity(row))):
                row.attendance.warnings.append(ReaderFault("/status", "also_declined", params))

    def convert_order(self, rows: Sequence[ListRow], result: ParsedRow) -> dict[str, Any]:
        """Build the request body for one group from `group_orders`.

        The group's errors, warnings and payment are stored in `result`.
        """
        attendees = [self._person(row.cells, prefix="") for row in rows]
        contact = _contact(self._person(rows[0].cells, "buyer_"), attendees)
        # A skipped row is reported under its attendee's name instead of the buyer's.
        if rows[0].attendance.skip_reason and attendees[0].name:
            contact = _Person(attendees[0].name, attendees[0].email or contact.email)
        tickets: list[_Ticket] = []
        answers: dict[str, Any] = {}
        for (_, cells, attendance), person in zip(rows, attendees, strict=True):
            type_keys, unknown = self._ticket_names.parse(cells)
            result.unknown_ticket_types += unknown
            result.faults += attendance.faults
            result.warnings += [warning for warning in attendance.warnings if warning not in result.warnings]
            row_answers, ticket_answers = self._parse_answers(cells, result)
            answers = row_answers | answers
            for index, key in enumerate(type_keys * attendance.ticket_count):
                # If a row has a quantity, only its first set of tickets is for the named person.
                attendee = _attendee(person, contact) if index < len(type_keys) else None
                item_cells = ticket_cells(cells, index, len(type_keys) * attendance.ticket_count)
                self._add_ticket(tickets, key, ticket_answers, attendee, item_cells, result)
        amounts = [row.attendance.amount_text for row in rows if row.attendance.amount_text]
        result.left_out = rows[0].attendance.skip_reason
        result.arrangement = Arrangement.PAID_ELSEWHERE if amounts else rows[0].attendance.arrangement
        if _is_unpaid(rows[0]):
            result.amount_paid = sum((row.attendance.partial_amount for row in rows), Decimal())
            result.arrangement = (
                Arrangement.PAY_LATER if result.amount_paid else rows[0].attendance.arrangement
            )
            amounts = [row.attendance.amount_text for row in rows if row.attendance.partial_amount]
        elif all(row.attendance.full_amount for row in rows) and (len(rows) == 1 or self._product):
            # An ordinary list may repeat an order's total in each of its rows.
            result.amount_paid = sum((row.attendance.full_amount for row in rows), Decimal())
        notes = {ORDER_KEY: rows[0].cells.get("order", ""), AMOUNT_KEY: " + ".join(amounts)}
        # Merge the rows' cells. For each field, the first row with a value wins.
        cells = {f"metadata.{key}": text[:_NOTE_CHARS] for key, text in notes.items()}
        for row in reversed(rows):
            cells |= {name: text for name, text in row.cells.items() if text}
        return self._build_body(cells, contact, tickets, answers)

    def convert_ticket_rows(self, rows: Sequence[list[str]], result: ParsedRow) -> dict[str, Any]:
        """Build the request body from the rows of one registration in an export by ticket."""
        tickets: list[_Ticket] = []
        first_cells: dict[str, str] = {}
        answers: dict[str, Any] = {}
        for row in rows:
            cells = self._cells(row)
            row_answers, ticket_answers = self._parse_answers(cells, result)
            if not first_cells:
                first_cells, answers = cells, row_answers
            if (
                cells.get("status") in ENDED_STATUSES
                and cells.get("registration_status") not in ENDED_STATUSES
            ):
                continue
            type_keys, unknown = self._ticket_names.parse(cells)
            result.unknown_ticket_types += unknown
            for key in type_keys:
                name, email = cells.get("name", ""), cells.get("email", "")
                is_guest = email not in ("", first_cells.get("contact_email", ""))
                attendee = {"name": unescape_cell(name)}
                if is_guest:
                    attendee["email"] = unescape_cell(email)
                has_attendee = is_guest or name != first_cells.get("contact_name", "")
                item_cells = ticket_cells(cells, index=0, count=1)
                self._add_ticket(
                    tickets, key, ticket_answers, attendee if has_attendee else None, item_cells, result
                )
        return self._build_body(first_cells, self._person(first_cells, "contact_"), tickets, answers)

    def _read_attendance(self, row: list[str], cells: dict[str, str], price: Decimal) -> Attendance:
        """Read a row's attendance and payment, and warn about relevant cells in unmapped columns."""
        unmapped = [
            (column, cell) for column in self._unmapped_columns if (cell := cell_at(row, column.position))
        ]
        cancellation_cells = {
            name: cell_at(row, index) for name, index in self._extra_cancellation_columns.items()
        }
        payment_cells = {column.pointer: cell for column, cell in unmapped if column.may_concern_payment}
        cells = cells | ({"status": ""} if self._is_own_export else cancellation_cells)
        paid, total = (amount_in(cells.get(name, "")) for name in ("paid", "price"))
        if self._product == OWN_PRODUCT and paid and total and paid > total:
            cells["paid"] = cells["price"]  # the rest belongs to cancelled tickets
        attendance = self._attendance_reader.read(cells, price, payment_cells)
        if further_addresses := addresses_in(cells.get("email", ""))[1:]:
            params = {"given": ", ".join(further_addresses)[:SHOWN_CHARS]}
            attendance.warnings.append(ReaderFault("/email", "further_address", params))
        warned = {warning.field for warning in attendance.warnings}
        attendance.warnings += [
            ReaderFault(f"/{column.pointer}", "unused_column", {"given": cell[:SHOWN_CHARS]})
            for column, cell in unmapped
            if f"/{column.pointer}" not in warned and self._deserves_warning(column, cell)
        ]
        return attendance

    def _deserves_warning(self, column: _UnmappedColumn, cell: str) -> bool:
        if mentions_cancellation(cell[:_NOTE_CHARS]):
            return True
        if column.guessed_field == "status":
            return self._attendance_reader.meaning(cell) not in (Meaning.YES, Meaning.ATTENDING)
        if column.guessed_field == "quantity":
            return cell != "1"
        if column.guessed_field == "guests":
            return self._attendance_reader.meaning(cell) is not Meaning.NO
        if not column.topics and not column.may_concern_payment:
            return False
        meaning = self._attendance_reader.meaning(cell)
        return self._attendance_reader.says_unpaid(cell) or is_noteworthy(column.topics, cell, meaning)

    def _last_names_first(self, rows: Sequence[list[str]]) -> bool:
        """Whether names are written "Last, First", judged by the heading or by the rows.

        If some rows have an e-mail address, only those count, because the others may be totals.
        """
        if _LAST_FIRST_HEADING.fullmatch(normalize_heading(self._columns.headings.get("name", ""))):
            return True
        row_cells = list(map(self._cells, rows))
        with_address = [cells for cells in row_cells if "@" in cells.get("email", "")]
        return last_names_first(cells.get("name", "") for cells in with_address or row_cells)

    def _cells(self, row: list[str]) -> dict[str, str]:
        return {name: row[index].strip() for name, index in self._columns.fields.items() if index < len(row)}

    def _person(self, cells: Mapping[str, str], prefix: str) -> _Person:
        """Parse the name and e-mail address in the fields with this prefix.

        Missing values are empty strings.
        """
        texts = (unescape_cell(cells.get(prefix + key, "")) for key in ("name", "first", "last", "email"))
        name, first, last, email = (
            "" if self._attendance_reader.meaning(text) is Meaning.BLANK else text for text in texts
        )
        name = full_name(name, first, last)
        if "@" not in email and (has_cue("no_address", email) or not any(map(str.isalnum, email))):
            email = ""
        if self._swap_names:
            name = first_name_first(name)
        return _Person(name, extract_email(addresses_in(email)[0]))

    def _build_body(
        self, cells: Mapping[str, str], person: _Person, tickets: list[_Ticket], answers: dict[str, Any]
    ) -> dict[str, Any]:
        contact = person._asdict()
        metadata = {
            key.removeprefix("metadata."): unescape_cell(text)
            for key, text in cells.items()
            if text and key.startswith("metadata.")
        }
        body: dict[str, Any] = {
            "contact": contact,
            "seats": [ticket.body for ticket in tickets],
            "answers": answers,
            "metadata": metadata,
        }
        if cells.get("locale"):
            contact["locale"] = cells["locale"]
        if version := cells.get("form_version"):
            numeric = version.isascii() and version.isdigit() and len(version) < 10
            body["form_version"] = int(version) if numeric else version
        return body

    def _parse_answers(
        self, cells: Mapping[str, str], result: ParsedRow
    ) -> tuple[dict[str, Any], dict[str, Any]]:
        """The answers for the registration and for each of its tickets."""
        answers: dict[str, Any] = {}
        ticket_answers: dict[str, Any] = {}
        for name, column in self._answer_columns.items():
            if text := cells.get(name, ""):
                key = name.removeprefix("answers.")
                target = ticket_answers if key in self._ticket_questions else answers
                try:
                    target[key] = column.read(text)
                except AmbiguousCell as error:
                    pointer = f"/{name.replace('.', '/', 1)}"
                    result.faults.append(ReaderFault(pointer, error.code, {"given": text[:SHOWN_CHARS]}))
        return answers, ticket_answers

    def _add_ticket(
        self,
        tickets: list[_Ticket],
        type_key: str,
        answers: dict[str, Any],
        attendee: dict[str, str] | None,
        cells: Mapping[str, str],
        result: ParsedRow,
    ) -> None:
        """Add a ticket, or attach an add-on to a compatible ticket that does not have it yet.

        An add-on prefers the ticket that the list names, and then a ticket of the same attendee.
        """
        place = self._places.find(type_key, cells, result.warnings)
        if type_key in self._addons:
            allowed_tickets = self._addons[type_key]
            field = "timed_addons" if "slot" in place else "addons"
            addon = {"category": type_key, "slot": place["slot"]} if "slot" in place else type_key
            latest_first = reversed(tickets)
            for _, body in sorted(
                latest_first,
                key=lambda ticket: (
                    ticket.number != cells["addon_to"],
                    ticket.body.get("attendee") != attendee,
                ),
            ):
                fits = not allowed_tickets or body["category"] in allowed_tickets
                if fits and addon not in body.get(field, ()):
                    body.setdefault(field, []).append(addon)
                    return
        # An add-on that fits no ticket is listed as a ticket, so that the row is refused.
        tickets.append(_Ticket(cells["number"], {"category": type_key, "answers": answers or None, **place}))
        if attendee is not None:
            tickets[-1].body["attendee"] = attendee
        if type_key in self._open_prices:
            warning = ReaderFault("/categories", "unknown_price")
            if (price_minor := whole_number(unescape_cell(cells["price_minor"]))) is not None:
                tickets[-1].body["price_minor"] = price_minor
            elif (cells["price_minor"] or self._is_own_export) and warning not in result.warnings:
                result.warnings.append(warning)


def _order_bounds(layout: Layout, options: ReadOptions) -> tuple[int, tuple[str, ...]]:
    """Return the most tickets of one order, and the fields that distinguish its buyer from others.

    Orders in Veltrix's own export are not split, because that could cut a group ticket in two. That export
    uses an order's time as its number. Imported orders may share both the time and the address, so the
    buyer's name is compared too.
    """
    if layout.name == OWN_PRODUCT:
        return limits.TICKETS_PER_REGISTRATION_MAX, ("buyer_email", "buyer_name")
    return options.tickets_max, ("buyer_email",)


def addresses_in(cell: str) -> list[str]:
    """Split a cell that lists several e-mail addresses.

    Any other cell is returned unchanged as the only item.
    """
    parts = list(filter(None, _ADDRESS_SEPARATOR.split(cell))) if cell.count("@") > 1 else []
    return parts if parts and all("@" in part for part in parts) else [cell]


def last_names_first(names: Iterable[str]) -> bool:
    """Whether a column clearly has names such as `Müller, Hans`."""
    filled = [name for name in names if name]
    return bool(filled) and sum(map(_is_last_first, filled)) >= len(filled) * _LAST_FIRST_MIN_SHARE


def first_name_first(name: str) -> str:
    """Turn `Müller, Hans` into `Hans Müller`, and leave other names as they are."""
    last, _, first = name.partition(",")
    return f"{first.strip()} {last.strip()}" if _is_last_first(name) else name


def _is_last_first(name: str) -> bool:
    return _LAST_FIRST.fullmatch(name) is not None and not _TITLES.search(name.partition(",")[2])


def _is_unpaid(row: ListRow) -> bool:
    return row.attendance.arrangement in (None, Arrangement.PAY_LATER)


def _contact(buyer: _Person, attendees: Sequence[_Person]) -> _Person:
    """Return the buyer, completed from the attendee who is most likely the buyer.

    The address replaces a missing name.
    """
    email = buyer.email or next((person.email for person in attendees if person.email), "")
    if buyer.name and (buyer.email or not any(person.name and person.email for person in attendees)):
        return _Person(buyer.name, email)
    # Prefer the attendee with that address, and then attendees without an address.
    candidates = sorted(
        attendees, key=lambda person: (person.email.casefold() != email.casefold(), bool(person.email))
    )
    return _Person(next((person.name for person in candidates if person.name), buyer.name or email), email)


def _attendee(person: _Person, contact: _Person) -> dict[str, str] | None:
    """A ticket's attendee, unless that is the contact."""
    if person.email and person.email.casefold() != contact.email.casefold():
        return {"name": person.name or contact.name, "email": person.email}
    return {"name": person.name} if person.name.casefold() not in ("", contact.name.casefold()) else None


def full_name(name: str, first: str, last: str) -> str:
    """The full name. If there is a first name too, a `Name` column may have the last name."""
    if name and (last or not first or first.casefold() in name.casefold().split()):
        return name
    return " ".join(filter(None, (first, name or last)))
