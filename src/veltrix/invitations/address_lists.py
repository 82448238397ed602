"""Reads names and e-mail addresses from a pasted text: the recipients of a mail, a list with one person on
each line, or the cells of a spreadsheet. `email_addresses` validates what is split off here."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from veltrix.domain import limits
from veltrix.formatting.sanitizing import has_encoding_error, sanitize_line
from veltrix.spreadsheets.column_mapping import standard_field_of

_LINE_BREAK: Final = re.compile(r"\r\n?|[\n\u2028\u2029]")
_QUOTED_OR_SEPARATOR: Final = re.compile(r'"[^"\t]{0,400}"|<[^<>\t]{0,400}>|([\t,;|\uff0c\uff1b])')
_HEADER_FIELD: Final = re.compile(r"\s*(?:to|cc|bcc|an|à|cci)\s?:", re.IGNORECASE)
_LIST_MARKER: Final = re.compile(r"\s*(?:[-*\u2022]|\d{1,5}[.)])\s+")
_WORD: Final = re.compile(r"<[^<>]{0,400}>|[^\s<>]+")
_AROUND_NAME: Final = " \"'()[]<>:-\u2013\u2014\u201c\u201d\u201e\u00ab\u00bb"
_NAME_PARTS: Final = 2


class PastedPerson(NamedTuple):
    """`address` is as it was typed, and may be anything."""

    name: str
    address: str


def read_people(text: str) -> Iterator[PastedPerson]:
    """In the order of the text. A line without an address comes as a whole, so that it can be reported.

    A name on a line of its own belongs to a single address on the next, unless the one before lacks a name.
    """
    name, lacks_name = None, False
    for people in _lines(text):
        alone = people[0] if len(people) == 1 and not people[0].name else None
        is_address = alone is not None and "@" in alone.address
        if alone and name and is_address:
            yield alone._replace(name=_name(name.address))
            name = None
            continue
        if name:
            yield name
        is_name = alone and not (is_address or lacks_name or alone.address.endswith(":"))
        name = alone if alone and is_name and _is_name(alone.address) else None
        lacks_name = is_address
        yield from () if name else people
    if name:
        yield name


def _lines(text: str) -> Iterator[list[PastedPerson]]:
    columns: list[str | None] = []
    for line in _LINE_BREAK.split(text.replace("\uff20", "@")):
        for prefix in (_HEADER_FIELD, _LIST_MARKER):
            line = line[match.end() :] if (match := prefix.match(line)) else line  # noqa: PLW2901 - it is trimmed
        cells = _cells(line)
        if "@" in line:
            yield list(_people_in(cells, columns))
        elif "email" in (
            headings := [standard_field_of(cell) for cell in cells[: limits.SPREADSHEET_COLUMNS_MAX]]
        ):
            columns = headings
        elif any(cells):
            yield [PastedPerson("", line.strip())]


def _cells(line: str) -> list[str]:
    """A line with tabs is a spreadsheet's, whose cells may contain commas."""
    if "\t" in line.strip():
        return [cell.strip() for cell in line.split("\t")]
    cells, start = [], 0
    for match in _QUOTED_OR_SEPARATOR.finditer(line):
        if match[1]:
            cells.append(line[start : match.start()].strip())
            start = match.end()
    return [*cells, line[start:].strip()]


def _people_in(cells: Sequence[str], columns: Sequence[str | None]) -> Iterator[PastedPerson]:
    by_field = dict(zip(columns, cells, strict=False))
    addresses = [cell for cell in cells if "@" in cell]
    if "@" in by_field.get("email", ""):
        last = by_field.get("last") or by_field.get("name", "")
        name = _name(f"{by_field.get('first', '')} {last}")
        yield from (person._replace(name=name or person.name) for person in _split(by_field["email"]))
    elif len(addresses) == 1 and len(people := list(_split(addresses[0]))) == 1 and not people[0].name:
        names = [cell for cell in cells if "@" not in cell and _is_name(cell)][:_NAME_PARTS]
        is_split = all(" " not in name for name in names[:1])  # else the second is a company or a ticket
        yield people[0]._replace(name=_name(" ".join(names if is_split else names[:1])))
        yield from (PastedPerson("", cell) for cell in cells if _is_broken_address(cell))
    else:
        yield from _recipients(cells)


def _recipients(cells: Sequence[str]) -> Iterator[PastedPerson]:
    """The cells of a list of recipients. Mail programs write `Lovelace, Ada <…>` without quotation marks."""
    filled, before = [cell for cell in cells if cell], ""
    for cell, following in zip(filled, [*filled[1:], ""], strict=True):
        if "@" in cell:
            for person in _split(f"{before}, {cell}" if before and "<" in cell[1:] else cell):
                yield person if person.name else person._replace(name=_name(before))
            before = ""
        elif "@" in following and _is_name(cell):
            before = cell
        else:
            yield PastedPerson("", cell)


def _split(cell: str) -> Iterator[PastedPerson]:
    """The people in one cell. The words before an address are its name; those after a single one too."""
    people, words = list[PastedPerson](), list[str]()
    tokens = _WORD.findall(cell)
    for word, following in zip(tokens, [*tokens[1:], ""], strict=False):
        if "@" not in word:
            words.append(word)
        elif word.startswith("<") or not following.startswith("<"):  # else it is the next one's display name
            people.append(PastedPerson(_name(" ".join(words)), word.strip("()[]")))
            words = []
    if len(people) == 1 and not people[0].name:
        people[0] = people[0]._replace(name=_name(" ".join(words)))
    return iter(people or [PastedPerson("", cell)])


def _is_broken_address(cell: str) -> bool:
    return "@" not in cell and re.search(r"\w\.[a-z]{2,}>?$", cell[-80:]) is not None


def _is_name(cell: str) -> bool:
    return any(map(str.isalpha, cell)) and not any(map(str.isdigit, cell)) and not _is_broken_address(cell)


def _name(text: str) -> str:
    """With the first name first."""
    last, comma, first = (
        sanitize_line(text[: 2 * limits.NAME_MAX_CHARS]).strip(_AROUND_NAME + ",;").partition(",")
    )
    name = f"{first.strip()} {last.strip()}" if comma and " " not in last.strip() else last + comma + first
    return "" if has_encoding_error(name) else name.strip()[: limits.NAME_MAX_CHARS]
