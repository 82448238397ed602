"""Parses the cells of an imported spreadsheet as answers to form questions.

The parsers tolerate the many ways in which people write booleans, choices, countries, dates, numbers and
phone numbers. A cell that cannot be parsed is returned as text, so that the usual validation reports it.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from typing import Any, Final

from veltrix.domain import limits
from veltrix.features.imports.parsing.reader_protocol import ImportQuestion
from veltrix.formats.formatting.date_parsing import AmbiguousDate, DateColumn, DayMonth
from veltrix.formats.formatting.name_matching import fold_name, fold_with_umlauts
from veltrix.formats.formatting.number_parsing import DECIMAL_SEPARATORS, parse_number
from veltrix.formats.formatting.pasted_text import plain_text
from veltrix.formats.formatting.phone_numbers import find_phone_number

CellAnswer = str | bool | list[str]
# Yes and no as spreadsheets and people write them.
_YES: Final = (
    *("true", "yes", "y", "x", "1", "wahr", "ja", "j", "vrai", "oui", "verdadero", "sí", "si", "vero", "sì"),
    *("prawda", "tak", "on", "ok", "✓", "✔", "☑", "✅", "☒", "checked", "accepted", "agreed", "i agree"),
    *("zugestimmt", "akzeptiert", "ich stimme zu", "einverstanden", "angekreuzt", "1.0"),
)
_NO: Final = (
    *("false", "no", "n", "0", "falsch", "nein", "faux", "non", "falso", "fałsz", "nie", "off", "0.0", "-"),
    *("–", "—", "☐", "✗", "✘", "❌", "unchecked"),
)
_BOOLEANS: Final = dict.fromkeys(_YES, True) | dict.fromkeys(_NO, False)
_NUMERIC: Final = re.compile(r"[\d .,:/+()%-]*\d[\d .,:/+()%-]*")
"""Text that a spreadsheet would convert to a number, a date or a time."""
_CHOICE_SEPARATOR: Final = re.compile(r"(\s*[;,|/\n]\s*|\s+(?:and|und|[&+])\s+)")
_SCIENTIFIC: Final = re.compile(r"(\d)(?:[.,](\d+))?E\+?(\d\d?)", re.IGNORECASE)
_COUNTRY_ALIASES: Final = {
    "DE": ("D", "DEU", "GER", "BRD", "Deutschland (DE)"),
    "AT": ("A", "AUT"),
    "CH": ("CHE", "SUI", "Suisse", "Svizzera"),
    "GB": ("UK", "GBR", "Great Britain", "Großbritannien", "England", "Scotland", "Schottland", "Wales"),
    "US": ("USA", "United States of America", "Vereinigte Staaten von Amerika", "U.S.", "U.S.A.", "America"),
    "NL": ("NLD", "Holland", "The Netherlands"),
    "CZ": ("CZE", "Czech Republic", "Tschechische Republik"),
    "TR": ("TUR", "Turkey"),
    "BY": ("Weißrussland",),
    "RU": ("RUS", "Russian Federation", "Russische Föderation"),
    "KR": ("Südkorea", "South Korea"),
    "MK": ("Mazedonien",),
    "FR": ("FRA", "F"),
    "IT": ("ITA", "I", "Italia"),
    "ES": ("ESP", "E", "España"),
    "PL": ("POL", "Polska"),
    "DK": ("DNK", "Danmark"),
    "SE": ("SWE", "Sverige"),
    "BE": ("BEL", "B"),
    "LU": ("LUX", "L"),
}


class AmbiguousCell(Exception):
    """A cell that has more than one possible meaning. `code` is the code of the error message."""

    def __init__(self, code: str) -> None:
        super().__init__(code)
        self.code = code


class AnswerColumn:
    """Parses the answers in one column, whose cells together decide date order and decimal separator."""

    def __init__(
        self,
        question: ImportQuestion | None,
        cells: Iterable[str],
        event_day: str,
        date_order: str,
        default_order: DayMonth | None,
    ) -> None:
        """Choose the parser for the question's kind.

        Whether 04/05 is day-first or month-first follows the organizer's choice (`date_order`, empty if
        none), then the cells, then what the file's origin suggests (`default_order`). `event_day` decides
        the century of two-digit years.
        """
        self._kind = question.kind if question is not None else ""
        self._question = question
        readers: Mapping[str, Callable[[str], CellAnswer | None]] = {
            "boolean": self._parse_boolean,
            "yes_no": self._parse_boolean,
            "consent": self._parse_boolean,
            "permission": self._parse_boolean,
            "choice": self._parse_choice,
            "country": self._parse_choice,
            "multiple": self._parse_choices,
            "date": self._parse_date,
            "number": self._parse_number,
            "phone": _parse_phone,
            "email": extract_email,
        }
        self._reader = readers.get(self._kind)
        if self._kind == "date":
            self._dates = DateColumn(map(unescape_cell, cells), event_day, date_order, default_order)
        elif self._kind == "number":
            separator_counts = Counter(
                number.point for cell in cells if (number := parse_number(cell)) is not None
            )
            separators = [separator for separator in DECIMAL_SEPARATORS if separator_counts[separator]]
            # If the cells do not settle it, assume a comma in day-first files, and else leave it open.
            if len(separators) == 1:
                self._decimal_separator = separators[0]
            else:
                self._decimal_separator = "," if default_order is DayMonth.DAY_FIRST else ""
        if question is not None and question.choices:
            self._keys = keys_by_text(choices_with_aliases(question))

    def read(self, text: str) -> CellAnswer:
        """The answer in a cell, or the cell's text if it cannot be parsed. Raises `AmbiguousCell`."""
        if self._question is None:
            return {"true": True, "false": False}.get(text.lower(), unescape_cell(text))
        text = unescape_cell(text)
        answer = self._reader(text) if self._reader is not None else None
        return text if answer is None else answer

    def _parse_boolean(self, text: str) -> bool | None:
        """Parse a cell such as "Yes!", "x" or "nein". Return None for any other text."""
        word = text.casefold().strip().rstrip(".!")
        assert self._question is not None, "only columns with a question have a parser"
        # Form tools export a ticked box as its label.
        labels = {fold_name(label) for label in self._question.labels}
        return True if fold_name(text) in labels else _BOOLEANS.get(word)

    def _parse_choice(self, text: str) -> str | None:
        assert self._question is not None, "only columns with a question have a parser"
        return text if text in self._question.choices else self._keys.get(comparison_key(text))

    def _parse_choices(self, text: str) -> list[str]:
        """Return the keys of the choices in a cell.

        The longest match wins, so a choice whose label contains a separator is found whole.
        """
        # The parts alternate between labels and separators, so the search below steps by two.
        # The slice bounds the work, with room for two labels and two separators per choice.
        parts = _CHOICE_SEPARATOR.split(text)[: 4 * limits.CHOICES_MAX]
        keys = []
        start = 0
        while start < len(parts):
            key, end = self._longest_choice(parts, start)
            keys.append(key)
            start = end + 1
        return list(dict.fromkeys(filter(None, keys)))

    def _longest_choice(self, parts: list[str], start: int) -> tuple[str, int]:
        """Return the key and end index of the longest choice at `start`, or else of the unknown label."""
        for end in range(len(parts), start, -2):
            if key := self._parse_choice("".join(parts[start:end]).strip()):
                return key, end
        return parts[start].strip(), start + 1

    def _parse_date(self, text: str) -> str | None:
        try:
            day = self._dates.read(text)
        except AmbiguousDate:
            raise AmbiguousCell("ambiguous_date") from None
        return None if day is None else day.isoformat()

    def _parse_number(self, text: str) -> str | None:
        """Return the number without thousands separators, or None if the text is not a number.

        `number.readings` holds the value for each possible decimal separator. Raises `AmbiguousCell` if
        neither the column nor the cell determines the separator.
        """
        number = parse_number(text)
        if number is None or number.words or not number.readings:
            return None
        value = number.readings.get(self._decimal_separator)
        if value is None:
            if not number.is_unambiguous:
                raise AmbiguousCell("ambiguous_number")
            value = next(iter(number.readings.values()))
        return plain_text(text) if text.isdigit() else f"{value.normalize():f}"


def _parse_phone(text: str) -> str | None:
    """Return the phone number in a cell, without surrounding text.

    A spreadsheet may have written it in scientific notation. Raises `AmbiguousCell` if that lost digits.
    """
    if match := _SCIENTIFIC.fullmatch(text.strip()):
        first_digit = match[1]
        decimals = match[2] or ""
        exponent = int(match[3])
        if len(decimals) < exponent - 1:  # more than one padded zero suggests rounding
            raise AmbiguousCell("lost_digits")
        return first_digit + decimals.ljust(exponent, "0")
    return find_phone_number(text)


def extract_email(text: str) -> str:
    """An e-mail address without the name or link around it."""
    match = re.fullmatch(r"[^<>]*<([^<>\s]+@[^<>\s]+)>", text.strip())
    return (match[1] if match else text.strip()).removeprefix("mailto:")


def unescape_cell(text: str) -> str:
    """Remove the apostrophe that Veltrix's CSV exports put before text resembling a formula or number."""
    is_escaped = len(text) > 1 and text[0] == "'" and (text[1] in "=+-@" or _NUMERIC.fullmatch(text[1:]))
    return text[1:] if is_escaped else text


def comparison_key(text: str) -> str:
    """Normalize a text for comparison, ignoring case, punctuation and spaces."""
    return "".join(filter(str.isalnum, fold_name(text))) or "".join(text.split())


def choices_with_aliases(question: ImportQuestion) -> Mapping[str, Iterable[str]]:
    """The labels of a question's choices by key; for countries, also their common aliases."""
    if question.kind != "country":
        return question.choices
    return {key: (*texts, *_COUNTRY_ALIASES.get(key, ())) for key, texts in question.choices.items()}


def keys_by_text(labels_by_key: Mapping[str, Iterable[Any]]) -> dict[str, str]:
    """Map each normalized label to its key. A shared label is omitted, unless it is itself a key."""
    keys: dict[str, str] = {}
    ambiguous = set()
    for key, texts in labels_by_key.items():
        spellings = {comparison_key(variant) for text in texts for variant in (text, fold_with_umlauts(text))}
        for spelling in spellings:
            if spelling in keys:
                ambiguous.add(spelling)
            keys[spelling] = key
    unique_labels = {text: key for text, key in keys.items() if text and text not in ambiguous}
    return unique_labels | {comparison_key(key): key for key in labels_by_key}
