"""Reads names and e-mail addresses from pasted text, without validating the addresses.

Text below a row of headings is read as a table, like an import. Other lines are read as mail recipients
(`recipient_lines.py`).
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from itertools import compress, islice, pairwise
from typing import Final

from veltrix.domain import limits
from veltrix.features.imports.parsing.column_mapping import HeadingMatcher, guess_fields
from veltrix.features.imports.parsing.layouts import layout_key
from veltrix.features.imports.parsing.name_columns import NameGuess
from veltrix.features.imports.parsing.reader_protocol import ReadOptions
from veltrix.features.imports.parsing.registration_rows import addresses_in, full_name, last_names_first
from veltrix.features.invitations.display_names import display_name, is_name, occurs_in
from veltrix.features.invitations.recipient_lines import PastedPerson, read_line, with_adjacent_name
from veltrix.features.invitations.schemas import LeftOutReason
from veltrix.formats.formatting.email_addresses import same_email
from veltrix.foundation.spreadsheets.csv_reader import read_delimited
from veltrix.foundation.spreadsheets.file_overview import UnreadableFile

_PASTED_HEADINGS_MAX: Final = 10  # the most lines that are tested for being a table's heading

# Maps Unicode variants of @, separators, spaces and line breaks to ASCII, and drops byte order marks.
_TO_ASCII: Final = str.maketrans(
    "\uff20\uff0c\u3001\u060c\uff1b\u061b\u00a0\r\u2028\u2029", "@,,,;; \n\n\n", "\ufeff"
)
# A quoted spreadsheet cell without an address, which may contain line breaks.
_QUOTED_CELL: Final = re.compile(r'(?<![^\n\t,;|])"[^"@]{0,400}"(?![^\n\t,;|])')
# A line break within the name of a recipient in a wrapped mail header.
_WRAPPED_NAME: Final = re.compile(r"(>[,;][^<>@\n]{0,200}[^<>@\s]) ?\n(?=[^<>@\n]{0,200}<)")
# An address followed by its own link, as in `ada@example.org <mailto:ada@example.org>`.
_REPEATED_LINK: Final = re.compile(r"(?<![\w.+-])([\w.+-]+@[\w.-]+)\]? ?[<(\[]mailto:\1[>)\]]")
_MAY_BE_HEADINGS: Final = re.compile("mail|courriel|name|nom", re.IGNORECASE)
# The normalized heading of a column that may hold an alternative address, such as "E-mail 2".
_SECOND_ADDRESS: Final = re.compile(r"(?:secondary|sekundare|other)?e?mail[23]?(?:add?resse?|value)?[23]?")
_TRAILING_REMARK: Final = re.compile(r" \([^()@]*\)$")
_CELL_END: Final = re.compile(r"[\t;]|,(?! )")
_SAMPLE_ROWS: Final = 20


def read_people(text: str) -> Iterator[PastedPerson]:
    """Yield a person for each address in the text, in order, and for each line that has no address."""
    text = text.replace("\r\n", "\n").translate(_TO_ASCII)
    text = _QUOTED_CELL.sub(lambda cell: cell[0].replace("\n", " "), text)
    lines = _WRAPPED_NAME.sub(r"\1 ", _REPEATED_LINK.sub(r"\1", text)).split("\n")
    matcher = HeadingMatcher(ReadOptions(ticket_types={}, questions=[], rows_max=len(lines)))
    candidates = (
        index for index, line in enumerate(lines) if "@" not in line and _MAY_BE_HEADINGS.search(line)
    )
    heading_indexes = [
        index for index in islice(candidates, _PASTED_HEADINGS_MAX) if _is_heading(lines[index], matcher)
    ]
    yield from _read_lines(lines[: heading_indexes[0]] if heading_indexes else lines)
    for start, end in pairwise([*heading_indexes, len(lines)]):
        yield from _read_table(lines[start:end], matcher)


def _rows(lines: Sequence[str]) -> tuple[list[list[str]], str]:
    """The rows and their separator; no rows if the lines are no table."""
    try:
        # A constant `score` favours no row as the heading, and `damaged` tolerates stray quotation marks.
        rows, separator, _ = read_delimited(
            "\n".join(lines), rows_max=len(lines), score=lambda _: 0, damaged=True
        )
    except UnreadableFile:
        return [], ""
    return rows, separator


def _is_heading(line: str, matcher: HeadingMatcher) -> bool:
    rows, _ = _rows([line])
    fields = matcher.fields(rows[0][: limits.PASTED_COLUMNS_MAX] if rows else [])
    return not {"email", "name", "first", "last"}.isdisjoint(fields)


def _read_lines(lines: Sequence[str]) -> Iterator[PastedPerson]:
    """Read lines without headings.

    A name on its own line belongs to a single address on the next line, unless the previous address lacks a
    name, in which case names may follow their addresses.
    """
    pending_name = ""
    previous_lacks_name = False
    for line in filter(str.strip, _join_name_cells(lines)):
        has_one_address = line.count("@") == 1 and "," not in line.strip(", ")
        # Text without an address, such as a lone name, comes back as an invalid `person.address`.
        for person in read_line(line):
            is_bare_address = has_one_address and "@" in person.address and not person.name
            # Use the previous line if it resembles the address, or looks like a full name ("Ada Lovelace").
            resembles_name = " " in pending_name and pending_name.istitle()
            if (
                pending_name
                and is_bare_address
                and (resembles_name or occurs_in(pending_name, person.address))
            ):
                yield with_adjacent_name(person, [pending_name])
                pending_name = ""
                continue
            if pending_name:
                yield PastedPerson("", pending_name)
            is_lone_name = "@" not in line and not previous_lacks_name and is_name(person.address)
            pending_name = person.address if is_lone_name else ""
            previous_lacks_name = is_bare_address
            if not pending_name:
                yield person
    if pending_name:
        yield PastedPerson("", pending_name)


def _join_name_cells(lines: Sequence[str]) -> Iterator[str]:
    """Join the cells `Juan Carlos` and `Ortega` if other lines show that their columns make up a name."""
    given_name_columns = {}  # the column of the given name, by the line's number of cells
    for line in lines[:_SAMPLE_ROWS]:
        cells = _CELL_END.split(line)
        name = next(read_line(line), PastedPerson("", "")).name
        for column, pair in enumerate(pairwise(cells)):
            if " ".join(pair) == name:
                given_name_columns[len(cells)] = column
    for line in lines:
        cells = _CELL_END.split(line)
        # If no column is known, the default lies past the end, so `parts` is empty.
        name_column = given_name_columns.get(len(cells), len(cells))
        parts = cells[name_column : name_column + 2]
        if " " in "".join(parts) and all(map(is_name, parts)):
            yield "\t".join([*cells[:name_column], " ".join(parts), *cells[name_column + 2 :]])
        else:
            yield line


def _read_table(lines: Sequence[str], matcher: HeadingMatcher) -> Iterator[PastedPerson]:
    """Read lines whose first line holds column headings. Extra addresses in a row are marked as skipped."""
    rows, separator = _rows(lines)
    if not rows or len(rows[0]) == 1:
        yield from _read_lines(lines[1:])
        return
    heading, *rows = filter(None, rows)
    samples = [[cell[: limits.EMAIL_MAX_CHARS] for cell in row] for row in rows[:_SAMPLE_ROWS]]
    fields = guess_fields(matcher, heading[: limits.PASTED_COLUMNS_MAX], samples, NameGuess.NEVER)
    names = [dict(zip(fields, row, strict=False)).get("name", "") for row in samples]
    is_last_first = last_names_first(names)
    extra_address_columns = [
        _SECOND_ADDRESS.fullmatch(layout_key(text)) for text in heading[: limits.PASTED_COLUMNS_MAX]
    ]
    for row in rows:
        cells = dict(zip(fields, map(str.strip, row), strict=False))
        address = cells.get("email") or next(
            (cell.strip() for cell in compress(row, extra_address_columns) if "@" in cell), ""
        )
        name = full_name(*(cells.get(field, "") for field in ("name", "first", "last")))
        # A row whose cells do not fit the headings, or that has no address, is read as a line of free text.
        is_aligned = "@" in address or ("email" in fields and len(row) == len(heading))
        if not is_aligned or "@" not in "".join(row) or ("@" in name and not same_email(name, address)):
            yield from read_line(separator.join(row))
            continue
        main_address, *extra_addresses = addresses_in(_TRAILING_REMARK.sub("", address))
        name = name or main_address.rpartition("<")[0]
        greeting_name = display_name(name, main_address, is_last_first=is_last_first)
        if main_address:
            yield PastedPerson(greeting_name, main_address, bool(name) and not greeting_name)
        extra_addresses += [cell.strip() for cell in row if "@" in cell and cell.strip() != address]
        yield from (PastedPerson("", other, skip_reason=LeftOutReason.FURTHER) for other in extra_addresses)
