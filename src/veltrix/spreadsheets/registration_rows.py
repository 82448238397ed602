"""Converts the rows of a list of people to requests to register them."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final

from veltrix.spreadsheets.answer_cells import AnswerColumn, Doubtful, address, by_text, joined, plain
from veltrix.spreadsheets.column_mapping import Columns, folded
from veltrix.spreadsheets.date_parsing import DayMonth
from veltrix.spreadsheets.reader_protocol import Fault, ReadOrder, ReadRow

_LIST: Final = re.compile(r"[;,|\n]")
_LAST_FIRST: Final = re.compile(r"[^,\d]{2,40}, *[^,\d]{1,40}")
_TITLES: Final = re.compile(
    r"\b(?:jr|sr|phd|md|esq|ii|iii|iv|gmbh|ag|inc|ltd|llc|née?|geb|dr|prof|mba|ma|msc|bsc)\b\.?",
    re.IGNORECASE,
)
_CLEARLY: Final = 0.9
_LAST_FIRST_HEADING: Final = re.compile(
    r"(?:name|(?:nach|familien|zu)name|last(?:name)?|surname|familyname)(?:und|and)?"
    r"(?:vorname|rufname|first(?:name)?|givennames?|forename)"
)
_SHOWN_CHARS: Final = 80
ENDED: Final = frozenset({"cancelled", "expired", "refused"})


class People:
    """The people in one list. `rows` are all its rows, because they decide together what a cell means."""

    def __init__(
        self,
        columns: Columns,
        order: ReadOrder,
        rows: Sequence[list[str]],
        usual: DayMonth | None,
        *,
        own: bool,
    ) -> None:
        """`own`: the list has the API's own format, which is taken as it is."""
        self._columns = columns
        self._addons = order.addons
        questions = {question.key: question for question in order.questions}
        self._of_seats = {key for key, question in questions.items() if question.of_seats}
        self._answers = {
            name: AnswerColumn(
                questions.get(name.removeprefix("answers.")),
                [row[index] for row in rows if index < len(row)],
                order.starts,
                order.dates,
                usual,
            )
            for name, index in columns.fields.items()
            if name.startswith("answers.")
        }
        self._categories = by_text(order.categories)
        tickets = [key for key in order.categories if key not in order.addons]
        self._only = order.category or (tickets[0] if len(tickets) == 1 else None)
        exported = not columns.fields.keys().isdisjoint(("id", "registration"))
        self._turned = not own and not exported and self._last_names_first(rows)

    def person(self, row: list[str], made: ReadRow) -> dict[str, Any]:
        """The request body of a row with one registration. Adds to `made` what is wrong."""
        cells = self._cells(row)
        categories, unknown = self._tickets(cells.get("categories", ""))
        made.unknown_categories += unknown
        answers, of_seats = self._answered(cells, made)
        seats: list[dict[str, Any]] = []
        for key in categories:
            self._add_seat(seats, key, of_seats)
        return self._body(cells, seats, answers)

    def party(self, rows: Sequence[list[str]], made: ReadRow) -> dict[str, Any]:
        """The request body of a registration that our own export wrote as a row for each seat."""
        seats: list[dict[str, Any]] = []
        first: dict[str, str] = {}
        answers: dict[str, Any] = {}
        for row in rows:
            cells = self._cells(row)
            given, of_seats = self._answered(cells, made)
            if not first:
                first, answers = cells, given
            if cells.get("status") in ENDED and cells.get("registration_status") not in ENDED:
                continue
            categories, unknown = self._tickets(cells.get("categories", ""))
            made.unknown_categories += unknown
            for key in categories:
                name, email = cells.get("name", ""), cells.get("email", "")
                guest = email not in ("", first.get("contact_email", ""))
                attendee = {"name": plain(name)} | ({"email": plain(email)} if guest else {})
                own = guest or name != first.get("contact_name", "")
                self._add_seat(seats, key, of_seats, attendee if own else None)
        contact = {"name": first.get("contact_name", ""), "email": first.get("contact_email", "")}
        return self._body(first | contact, seats, answers)

    def _last_names_first(self, rows: Sequence[list[str]]) -> bool:
        """Whether the heading says so, or the names of those who have an address: others may be a total."""
        if _LAST_FIRST_HEADING.fullmatch(folded(self._columns.headings.get("name", ""))):
            return True
        people = map(self._cells, rows)
        return last_names_first(cells.get("name", "") for cells in people if "@" in cells.get("email", ""))

    def _cells(self, row: list[str]) -> dict[str, str]:
        return {name: row[index].strip() for name, index in self._columns.fields.items() if index < len(row)}

    def _body(
        self, cells: Mapping[str, str], seats: list[dict[str, Any]], answers: dict[str, Any]
    ) -> dict[str, Any]:
        name = _name(cells)
        if self._turned:
            last, comma, first = name.partition(",")
            name = f"{first.strip()} {last.strip()}" if comma and _is_last_first(name) else name
        contact = {"name": name, "email": address(plain(cells.get("email", "")))}
        metadata = {key.partition(".")[2]: plain(text) for key, text in cells.items()
                    if text and key.startswith("metadata.")}  # fmt: skip
        body: dict[str, Any] = {"contact": contact, "seats": seats, "answers": answers, "metadata": metadata}
        if cells.get("locale"):
            contact["locale"] = cells["locale"]
        if version := cells.get("form_version"):
            numeric = version.isascii() and version.isdigit() and len(version) < 10
            body["form_version"] = int(version) if numeric else version
        return body

    def _answered(self, cells: Mapping[str, str], made: ReadRow) -> tuple[dict[str, Any], dict[str, Any]]:
        """The answers for the registration and for each of its seats."""
        answers: dict[str, Any] = {}
        of_seats: dict[str, Any] = {}
        for name, column in self._answers.items():
            if text := cells.get(name, ""):
                key = name.removeprefix("answers.")
                try:
                    (of_seats if key in self._of_seats else answers)[key] = column.read(text)
                except Doubtful as doubt:
                    at = f"/{name.replace('.', '/', 1)}"
                    made.faults.append(Fault(at, doubt.code, {"given": text[:_SHOWN_CHARS]}))
        return answers, of_seats

    def _add_seat(
        self,
        seats: list[dict[str, Any]],
        key: str,
        answers: dict[str, Any],
        attendee: dict[str, str] | None = None,
    ) -> None:
        """Add a ticket; or an add-on to a ticket that it goes with and that does not have it yet, if possible
        of the same attendee."""
        if key in self._addons:
            tickets = self._addons[key]
            theirs = [seat for seat in seats if seat.get("attendee") == attendee]
            for seat in (*reversed(theirs), *reversed(seats)):
                fits = not tickets or seat["category"] in tickets
                if fits and key not in seat.get("addons", ()):
                    seat.setdefault("addons", []).append(key)
                    return
        seats.append({"category": key, "answers": answers or None})
        if attendee is not None:
            seats[-1]["attendee"] = attendee

    def _tickets(self, text: str) -> tuple[list[str], list[str]]:
        """The categories in a cell, one for each seat, by key or title; and the texts that match none."""
        if not text and self._only is not None:
            return [self._only], []
        keys: list[str] = []
        unknown: list[str] = []
        whole = self._categories.get(joined(text))
        if whole is not None:
            return [whole], []
        for part in filter(None, map(str.strip, _LIST.split(text))):
            known = self._categories.get(joined(part))
            words = [part] if known is not None else part.split()
            found = [self._categories.get(joined(word)) for word in words]
            if None in found and len(words) > 1 and not any(found):
                words, found = [part], [None]  # one unknown title, not several keys
            keys += [key or word for key, word in zip(found, words, strict=True)]
            unknown += [word for key, word in zip(found, words, strict=True) if key is None]
        return keys, unknown


def last_names_first(names: Iterable[str]) -> bool:
    """Whether a column clearly has names such as `Müller, Hans`."""
    written = [name for name in names if name]
    return bool(written) and sum(map(_is_last_first, written)) >= len(written) * _CLEARLY


def _is_last_first(name: str) -> bool:
    return _LAST_FIRST.fullmatch(name) is not None and not _TITLES.search(name.partition(",")[2])


def _name(cells: Mapping[str, str]) -> str:
    """The full name. If there is a first name too, a `Name` column may have the last name."""
    name, first, last = (plain(cells.get(key, "")) for key in ("name", "first", "last"))
    if name and (last or not first or first.casefold() in name.casefold().split()):
        return name
    return " ".join(filter(None, (first, name or last)))
