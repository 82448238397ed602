"""Converts the rows of an imported spreadsheet to registration request bodies: parses names, e-mail
addresses, ticket categories and answers. Runs in the reader process (`list_reader.py`)."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final

from veltrix.spreadsheets.answer_cells import (
    AmbiguousCell,
    AnswerColumn,
    comparison_key,
    extract_email,
    keys_by_text,
    unescape_cell,
)
from veltrix.spreadsheets.column_mapping import ColumnMapping, normalize_heading
from veltrix.spreadsheets.date_parsing import DayMonth
from veltrix.spreadsheets.reader_protocol import ParsedRow, ReaderFault, ReadOptions

_LIST_SEPARATOR: Final = re.compile(r"[;,|\n]")
_LAST_FIRST: Final = re.compile(r"[^,\d]{2,40}, *[^,\d]{1,40}")
_TITLES: Final = re.compile(
    r"\b(?:jr|sr|phd|md|esq|ii|iii|iv|gmbh|ag|inc|ltd|llc|née?|geb|dr|prof|mba|ma|msc|bsc)\b\.?",
    re.IGNORECASE,
)
_LAST_FIRST_MIN_SHARE: Final = 0.9
_LAST_FIRST_HEADING: Final = re.compile(
    r"(?:name|(?:nach|familien|zu)name|last(?:name)?|surname|familyname)(?:und|and)?"
    r"(?:vorname|rufname|first(?:name)?|givennames?|forename)"
)
_SHOWN_CHARS: Final = 80
ENDED_STATUSES: Final = frozenset({"cancelled", "expired", "refused"})


class RowConverter:
    """Converts the rows of one file. It needs all `rows`, because a whole column decides how an ambiguous
    cell is read."""

    def __init__(
        self,
        columns: ColumnMapping,
        options: ReadOptions,
        rows: Sequence[list[str]],
        usual: DayMonth | None,
        *,
        own: bool,
    ) -> None:
        """`usual`: the day and month order that the file's origin suggests. `own`: the file has the API's own
        CSV format, so names are taken as written."""
        self._columns = columns
        self._addons = options.addons
        questions = {question.key: question for question in options.questions}
        self._seat_questions = {key for key, question in questions.items() if question.of_seats}
        self._answer_columns = {
            name: AnswerColumn(
                questions.get(name.removeprefix("answers.")),
                [row[index] for row in rows if index < len(row)],
                options.starts,
                options.dates,
                usual,
            )
            for name, index in columns.fields.items()
            if name.startswith("answers.")
        }
        self._categories = keys_by_text(options.categories)
        tickets = [key for key in options.categories if key not in options.addons]
        self._default_category = options.category or (tickets[0] if len(tickets) == 1 else None)
        exported = not columns.fields.keys().isdisjoint(("id", "registration"))
        self._swap_names = not own and not exported and self._last_names_first(rows)

    def convert_row(self, row: list[str], result: ParsedRow) -> dict[str, Any]:
        """The request body for a row that is one registration. Errors and unknown categories are added to
        `result`."""
        cells = self._cells(row)
        categories, unknown = self._parse_categories(cells.get("categories", ""))
        result.unknown_categories += unknown
        answers, seat_answers = self._parse_answers(cells, result)
        seats: list[dict[str, Any]] = []
        for key in categories:
            self._add_seat(seats, key, seat_answers)
        return self._build_body(cells, seats, answers)

    def convert_seat_rows(self, rows: Sequence[list[str]], result: ParsedRow) -> dict[str, Any]:
        """The request body for the rows of one registration in an export by seat."""
        seats: list[dict[str, Any]] = []
        first_cells: dict[str, str] = {}
        answers: dict[str, Any] = {}
        for row in rows:
            cells = self._cells(row)
            row_answers, seat_answers = self._parse_answers(cells, result)
            if not first_cells:
                first_cells, answers = cells, row_answers
            if (
                cells.get("status") in ENDED_STATUSES
                and cells.get("registration_status") not in ENDED_STATUSES
            ):
                continue
            categories, unknown = self._parse_categories(cells.get("categories", ""))
            result.unknown_categories += unknown
            for key in categories:
                name, email = cells.get("name", ""), cells.get("email", "")
                is_guest = email not in ("", first_cells.get("contact_email", ""))
                attendee = {"name": unescape_cell(name)} | (
                    {"email": unescape_cell(email)} if is_guest else {}
                )
                has_attendee = is_guest or name != first_cells.get("contact_name", "")
                self._add_seat(seats, key, seat_answers, attendee if has_attendee else None)
        contact = {"name": first_cells.get("contact_name", ""), "email": first_cells.get("contact_email", "")}
        return self._build_body(first_cells | contact, seats, answers)

    def _last_names_first(self, rows: Sequence[list[str]]) -> bool:
        """Whether names are written "Last, First", judged by the heading or by the rows with an e-mail
        address (other rows may be totals)."""
        if _LAST_FIRST_HEADING.fullmatch(normalize_heading(self._columns.headings.get("name", ""))):
            return True
        row_cells = map(self._cells, rows)
        return last_names_first(cells.get("name", "") for cells in row_cells if "@" in cells.get("email", ""))

    def _cells(self, row: list[str]) -> dict[str, str]:
        return {name: row[index].strip() for name, index in self._columns.fields.items() if index < len(row)}

    def _build_body(
        self, cells: Mapping[str, str], seats: list[dict[str, Any]], answers: dict[str, Any]
    ) -> dict[str, Any]:
        name = _full_name(cells)
        if self._swap_names:
            last, comma, first = name.partition(",")
            name = f"{first.strip()} {last.strip()}" if comma and _is_last_first(name) else name
        contact = {"name": name, "email": extract_email(unescape_cell(cells.get("email", "")))}
        metadata = {key.partition(".")[2]: unescape_cell(text) for key, text in cells.items()
                    if text and key.startswith("metadata.")}  # fmt: skip
        body: dict[str, Any] = {"contact": contact, "seats": seats, "answers": answers, "metadata": metadata}
        if cells.get("locale"):
            contact["locale"] = cells["locale"]
        if version := cells.get("form_version"):
            numeric = version.isascii() and version.isdigit() and len(version) < 10
            body["form_version"] = int(version) if numeric else version
        return body

    def _parse_answers(
        self, cells: Mapping[str, str], result: ParsedRow
    ) -> tuple[dict[str, Any], dict[str, Any]]:
        """The answers for the registration and for each of its seats."""
        answers: dict[str, Any] = {}
        seat_answers: dict[str, Any] = {}
        for name, column in self._answer_columns.items():
            if text := cells.get(name, ""):
                key = name.removeprefix("answers.")
                try:
                    (seat_answers if key in self._seat_questions else answers)[key] = column.read(text)
                except AmbiguousCell as error:
                    pointer = f"/{name.replace('.', '/', 1)}"
                    result.faults.append(ReaderFault(pointer, error.code, {"given": text[:_SHOWN_CHARS]}))
        return answers, seat_answers

    def _add_seat(
        self,
        seats: list[dict[str, Any]],
        category: str,
        answers: dict[str, Any],
        attendee: dict[str, str] | None = None,
    ) -> None:
        """Add a ticket, or attach an add-on to a compatible ticket that does not have it yet, preferably one
        of the same attendee."""
        if category in self._addons:
            allowed_tickets = self._addons[category]
            attendee_seats = [seat for seat in seats if seat.get("attendee") == attendee]
            for seat in (*reversed(attendee_seats), *reversed(seats)):
                fits = not allowed_tickets or seat["category"] in allowed_tickets
                if fits and category not in seat.get("addons", ()):
                    seat.setdefault("addons", []).append(category)
                    return
        seats.append({"category": category, "answers": answers or None})
        if attendee is not None:
            seats[-1]["attendee"] = attendee

    def _parse_categories(self, text: str) -> tuple[list[str], list[str]]:
        """The categories in a cell, one for each seat, by key or title; and the texts that match none."""
        if not text and self._default_category is not None:
            return [self._default_category], []
        keys: list[str] = []
        unknown: list[str] = []
        whole_match = self._categories.get(comparison_key(text))
        if whole_match is not None:
            return [whole_match], []
        for part in filter(None, map(str.strip, _LIST_SEPARATOR.split(text))):
            part_match = self._categories.get(comparison_key(part))
            words = [part] if part_match is not None else part.split()
            matches = [self._categories.get(comparison_key(word)) for word in words]
            if None in matches and len(words) > 1 and not any(matches):
                words, matches = [part], [None]  # one unknown title, not several keys
            keys += [key or word for key, word in zip(matches, words, strict=True)]
            unknown += [word for key, word in zip(matches, words, strict=True) if key is None]
        return keys, unknown


def last_names_first(names: Iterable[str]) -> bool:
    """Whether a column clearly has names such as `Müller, Hans`."""
    filled = [name for name in names if name]
    return bool(filled) and sum(map(_is_last_first, filled)) >= len(filled) * _LAST_FIRST_MIN_SHARE


def _is_last_first(name: str) -> bool:
    return _LAST_FIRST.fullmatch(name) is not None and not _TITLES.search(name.partition(",")[2])


def _full_name(cells: Mapping[str, str]) -> str:
    """The full name. If there is a first name too, a `Name` column may have the last name."""
    name, first, last = (unescape_cell(cells.get(key, "")) for key in ("name", "first", "last"))
    if name and (last or not first or first.casefold() in name.casefold().split()):
        return name
    return " ".join(filter(None, (first, name or last)))
