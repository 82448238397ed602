"""Reads the cells of a list as answers to the questions of a form, as people write them."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from typing import Any, Final

from veltrix.domain import limits
from veltrix.formatting.name_matching import folded, spelled_out
from veltrix.formatting.number_parsing import POINTS, parse_number
from veltrix.spreadsheets.date_parsing import Ambiguous, DateColumn, DayMonth
from veltrix.spreadsheets.reader_protocol import Question

Answer = str | bool | list[str]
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
_BETWEEN: Final = re.compile(r"(\s*[;,|/\n]\s*|\s+(?:and|und|[&+])\s+)")
_SCIENTIFIC: Final = re.compile(r"(\d)(?:[.,](\d+))?E\+?(\d\d?)", re.IGNORECASE)
_PHONE_CHARS: Final = re.compile(r"\+?\(?\d[\d ()/.-]*")
_COUNTRIES_TOO: Final = {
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


class Doubtful(Exception):
    """A cell that can mean two things. `code` is that of the error text."""

    def __init__(self, code: str) -> None:
        super().__init__(code)
        self.code = code


class AnswerColumn:
    """The answers in one column. All its cells together decide what a single one means."""

    def __init__(
        self, question: Question | None, cells: Iterable[str], near: str, order: str, usual: DayMonth | None
    ) -> None:
        self._kind = question.kind if question is not None else ""
        self._question = question
        readers: Mapping[str, Callable[[str], Answer | None]] = {
            "boolean": self._boolean,
            "consent": self._boolean,
            "permission": self._boolean,
            "choice": self._choice,
            "country": self._choice,
            "multiple": self._choices,
            "date": self._date,
            "number": self._number,
            "phone": _phone,
            "email": address,
        }
        self._reader = readers.get(self._kind)
        if self._kind == "date":
            self._dates = DateColumn(map(plain, cells), near, order, usual)
        elif self._kind == "number":
            found = Counter(number.point for cell in cells if (number := parse_number(cell)) is not None)
            points = [point for point in POINTS if found[point]]
            self._point = points[0] if len(points) == 1 else "," if usual is DayMonth.DAY_FIRST else ""
        if question is not None and question.choices:
            self._keys = by_text(with_other_names(question))

    def read(self, text: str) -> Answer:
        """The answer in a cell; its text if it is none. Raises `Doubtful`."""
        if self._question is None:
            return {"true": True, "false": False}.get(text.lower(), plain(text))
        text = plain(text)
        answer = self._reader(text) if self._reader is not None else None
        return text if answer is None else answer

    def _boolean(self, text: str) -> bool | None:
        word = text.casefold().strip().rstrip(".!")
        assert self._question is not None, "it has a kind"
        labels = {folded(label) for label in self._question.labels}  # forms write the text that was ticked
        return True if folded(text) in labels else _BOOLEANS.get(word or text)

    def _choice(self, text: str) -> str | None:
        assert self._question is not None, "it has a kind"
        return text if text in self._question.choices else self._keys.get(joined(text))

    def _choices(self, text: str) -> list[str]:
        """The choices in a cell. One whose own text has a comma is found as a whole."""
        parts = _BETWEEN.split(text)[: 4 * limits.CHOICES_MAX]
        found, start = [], 0
        while start < len(parts):
            end, key = next(
                (
                    (end, key)
                    for end in range(len(parts), start, -2)
                    if (key := self._choice("".join(parts[start:end]).strip()))
                ),
                (start + 1, parts[start].strip()),
            )
            found.append(key)
            start = end + 1
        return list(dict.fromkeys(filter(None, found)))

    def _date(self, text: str) -> str | None:
        try:
            day = self._dates.read(text)
        except Ambiguous:
            raise Doubtful("ambiguous_date") from None
        return None if day is None else day.isoformat()

    def _number(self, text: str) -> str | None:
        """A number without separators of thousands. Raises `Doubtful` if it is not clear which they are."""
        number = parse_number(text)
        if number is None or number.words or not number.readings:
            return None
        value = number.readings.get(self._point)
        if value is None:
            if not number.sure:
                raise Doubtful("ambiguous_number")
            value = next(iter(number.readings.values()))
        return text if text.isdigit() else f"{value.normalize():f}"


def _phone(text: str) -> str | None:
    """A number without what stands beside it, also if a spreadsheet made 4.917E+12 of it. Raises `Doubtful`
    if digits are lost."""
    text = re.sub("[\u2010-\u2013\u2212]", "-", " ".join(text.split()))
    if match := _SCIENTIFIC.fullmatch(text):
        whole, rest, exponent = match[1], match[2] or "", int(match[3])
        if len(rest) < exponent - 1:  # one zero at the end may be right, several are not
            raise Doubtful("lost_digits")
        return whole + rest.ljust(exponent, "0")
    found = _PHONE_CHARS.findall(text)
    return str(found[0]).strip(" /.-") if len(found) == 1 else None


def address(text: str) -> str:
    """An e-mail address without the name or link around it."""
    match = re.fullmatch(r"[^<>]*<([^<>\s]+@[^<>\s]+)>", text.strip())
    return (match[1] if match else text.strip()).removeprefix("mailto:")


def plain(text: str) -> str:
    """A cell without the apostrophe that our exports put before text that looks like a formula or number."""
    guarded = len(text) > 1 and text[0] == "'" and (text[1] in "=+-@" or _NUMERIC.fullmatch(text[1:]))
    return text[1:] if guarded else text


def joined(text: str) -> str:
    """A text for comparison, without differences in punctuation and spaces."""
    return "".join(filter(str.isalnum, folded(text))) or "".join(text.split())


def with_other_names(question: Question) -> Mapping[str, Iterable[str]]:
    """The texts of a question's choices; of countries, also what else they are called."""
    if question.kind != "country":
        return question.choices
    return {key: (*texts, *_COUNTRIES_TOO.get(key, ())) for key, texts in question.choices.items()}


def by_text(named: Mapping[str, Iterable[Any]]) -> dict[str, str]:
    """Keys by their texts. A text that several keys share names none, unless it is a key itself."""
    found: dict[str, str] = {}
    shared = set()
    for key, texts in named.items():
        for spelling in {joined(each) for text in texts for each in (text, spelled_out(text))}:
            shared |= {spelling} & found.keys()
            found[spelling] = key
    return {text: key for text, key in found.items() if text not in shared | {""}} | {
        joined(key): key for key in named
    }
