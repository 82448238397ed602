"""Maps the columns of an imported spreadsheet to registration fields: by well-known headings in several
languages, by the labels of form questions, by the organizer's choice, or by guessing from the cells."""

from __future__ import annotations

import unicodedata
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

from veltrix.domain import limits
from veltrix.spreadsheets import exported_columns
from veltrix.spreadsheets.layouts import layout_key, ordinary_layout, recognize_layout
from veltrix.spreadsheets.reader_protocol import ReaderFault, ReadOptions, UnreadableFile

REQUIRED_COLUMNS: Final = ("name", "email", "categories")
API_COLUMNS: Final = (*REQUIRED_COLUMNS, "locale", "form_version")
"""The column names of the API's own CSV format."""
NAME_FIELDS: Final = frozenset({"name", "first", "last", "buyer_name", "buyer_first", "buyer_last"})
EMAIL_FIELDS: Final = frozenset({"email", "buyer_email"})
_FIELD_PREFIXES: Final = ("answers.", "metadata.")

# Headings in lower case, without spaces and punctuation, as used by Excel, Outlook, Google Forms and
# Contacts, Eventbrite, Mailchimp, and people.
_HEADINGS_BY_FIELD: Final[dict[str, tuple[str, ...]]] = {
    "name": (
        *(
            "name",
            "fullname",
            "yourname",
            "attendee",
            "attendeename",
            "participant",
            "participantname",
            "guest",
        ),
        *("guestname", "contactname", "displayname", "vollständigername", "namen", "ihrname", "teilnehmer"),
        *(
            "teilnehmername",
            "teilnehmerin",
            "teilnehmendename",
            "gast",
            "gastname",
            "gäste",
            "vorundnachname",
        ),
        *("vornamenachname", "vornameundnachname", "namevorname", "firstandlastname"),
        *(
            "nachnamevorname",
            "nachnameundvorname",
            "familiennamevorname",
            "zunamevorname",
            "lastnamefirstname",
            "surnamefirstname",
        ),
        *("nom", "nomcomplet", "prénomnom", "prénometnom", "nomprénom", "nometprénom", "participante"),
    ),
    "first": ("firstname", "givenname", "forename", "attendeefirstname", "vorname", "rufname", "prénom"),
    "last": (
        *("lastname", "surname", "familyname", "attendeelastname", "attendeesurname"),
        *("nachname", "familienname", "zuname", "nomdefamille"),
    ),
    "email": (
        *("email", "emailaddress", "mail", "mailaddress", "attendeeemail", "contactemail", "youremail"),
        *("emailadresse", "mailadresse", "email1value", "emailaddress1", "ihreemail", "ihreemailadresse"),
        *("courriel", "adresseemail", "adressemail", "adressecourriel", "adresseélectronique"),
    ),
    "categories": (
        *(
            "category",
            "categories",
            "ticket",
            "tickets",
            "tickettype",
            "ticketcategory",
            "ticketname",
            "ticketclass",
        ),
        *(
            "kategorie",
            "kategorien",
            "ticketart",
            "tickettyp",
            "ticketkategorie",
            "kartenart",
            "kartenkategorie",
        ),
        *("billet", "billets", "typedebillet", "tarif", "catégorie"),
    ),
    "locale": ("locale",),
    "form_version": ("formversion",),
}
_FIELD_BY_HEADING: Final = {
    layout_key(heading): target for target, headings in _HEADINGS_BY_FIELD.items() for heading in headings
}


def normalize_heading(text: str) -> str:
    """A text for comparison: without differences in case, spaces and punctuation."""
    text = unicodedata.normalize("NFKC", text).casefold()
    return "".join(filter(str.isalnum, text))


def column_letters(index: int) -> str:
    """A spreadsheet's name of the column with this index: A, B, … Z, AA."""
    name = ""
    while index >= 0:
        index, rest = divmod(index, 26)
        name, index = chr(ord("A") + rest) + name, index - 1
    return name


def column_index(column: str) -> int:
    """The index of the column with these letters."""
    index = 0
    for letter in column:
        index = index * 26 + ord(letter) - ord("A") + 1
    return index - 1


@dataclass(slots=True)
class ColumnMapping:
    """`fields` has the column index of each field, and `headings` its heading as written. `ignored` are the
    unmapped columns."""

    fields: dict[str, int] = field(default_factory=dict)
    headings: dict[str, str] = field(default_factory=dict)
    ignored: list[str] = field(default_factory=list)
    width: int = 0


class HeadingMatcher:
    """Recognizes the headings of lists for one event, with the questions of its form."""

    def __init__(self, options: ReadOptions) -> None:
        self._tickets = {
            normalize_heading(text) for key, texts in options.categories.items() for text in (key, *texts)
        }
        self._questions: dict[str, str | None] = {}
        questions = options.questions
        for question in questions:
            for name in {normalize_heading(label) for label in question.labels} - {""}:
                # If two questions have the same label, it names neither.
                self._questions[name] = None if name in self._questions else question.key
        self._questions.update({normalize_heading(question.key): question.key for question in questions})
        self._keys = {question.key.casefold(): question.key for question in questions}

    def field(self, heading: str) -> str | None:
        """The field of a heading: a standard field, `answers.KEY` or `metadata.KEY`; None if it is
        unknown."""
        heading = heading.strip()
        for prefix in _FIELD_PREFIXES:
            if heading[: len(prefix)].casefold() == prefix and len(heading) > len(prefix):
                key = heading[len(prefix) :]
                return prefix + (self._keys.get(key.casefold(), key) if prefix == "answers." else key)
        name = normalize_heading(heading)
        standard_field = _FIELD_BY_HEADING.get(layout_key(heading))
        if standard_field is None and (question := self._questions.get(name)) is not None:
            return f"answers.{question}"
        return standard_field

    def is_ticket(self, cell: str) -> bool:
        return normalize_heading(cell) in self._tickets

    def fields(self, heading: list[str], samples: Sequence[list[str]] = ()) -> list[str | None]:
        """The field of each column. A product's layout comes first, then `field`, then the ordinary layout.

        In `samples` of the rows, a column "Tickets" may turn out to count them.
        """
        heading = heading[: limits.SPREADSHEET_COLUMNS_MAX]
        fields = [self.field(text) for text in heading]
        if exported_columns.is_export(heading):
            return fields
        keys, layout = [layout_key(text) for text in heading], recognize_layout(heading)
        for index, name in enumerate(fields):
            cells = filled_cells(samples, index) if name == "categories" else ()
            if cells and all(cell.isdigit() and not self.is_ticket(cell) for cell in cells):
                fields[index] = None
        if layout.name:
            for name, candidates in layout.columns.items():
                if key := next((key for key in candidates if key in keys), None):
                    fields = [None if other == name else other for other in fields]
                    fields[keys.index(key)] = name
            fields = [None if name in fields[:index] else name for index, name in enumerate(fields)]
        for name, candidates in ordinary_layout().columns.items():
            unused = {key: index for index, key in reversed(list(enumerate(keys))) if fields[index] is None}
            if name not in fields and (key := next((key for key in candidates if key in unused), None)):
                fields[unused[key]] = name
        return fields

    def score(self, row: list[str]) -> int:
        """How well a row fits as the heading: its number of known columns, 0 without an e-mail column."""
        fields = set(self.fields(row)) - {None}
        return len(fields) if fields & EMAIL_FIELDS else 0

    def map_columns(
        self,
        row: list[str],
        samples: list[list[str]],
        unnamed: list[str],
        *,
        optional: set[str],
        strict: bool,
    ) -> ColumnMapping:
        """Map a header row. Raises `UnreadableFile` if columns are missing, repeated, or (if `strict`)
        unknown.

        `unnamed`: the letters of columns that have content but no heading.
        """
        if len(row) > limits.SPREADSHEET_COLUMNS_MAX:
            raise UnreadableFile(ReaderFault("", "many_columns", {"most": limits.SPREADSHEET_COLUMNS_MAX}))
        mapping = ColumnMapping(width=len(row), ignored=list(unnamed))
        exported = exported_columns.EXPORT_ONLY_COLUMNS if exported_columns.is_export(row) else frozenset()
        unknown, repeated = [], []
        api_columns = {cell.strip() for cell in row} & set(API_COLUMNS)
        for index, (cell, name) in enumerate(zip(row, self.fields(row, samples), strict=True)):
            heading = cell.strip()
            if heading in exported:
                continue
            # With both `email` and `E-Mail`, only `email` counts.
            if name is None or (name in api_columns and heading != name):
                unknown.append(heading)
            elif name in mapping.fields:
                repeated.append(heading)
            else:
                mapping.fields[name], mapping.headings[name] = index, heading
        present = optional | present_fields(mapping.fields)
        faults = [ReaderFault(f"/{name}", "no_column") for name in REQUIRED_COLUMNS if name not in present]
        if strict:
            faults += [ReaderFault(f"/{heading}", "unknown_column") for heading in unknown]
        faults += [ReaderFault(f"/{heading}", "twice") for heading in dict.fromkeys(repeated)]
        if faults:
            raise UnreadableFile(*faults)
        mapping.ignored = [heading for heading in unknown if heading] + mapping.ignored
        return mapping


def present_fields(fields: Iterable[str | None]) -> set[str | None]:
    """The fields, with `name` and `email` if others stand in for them."""
    return {"name" if name in NAME_FIELDS else "email" if name in EMAIL_FIELDS else name for name in fields}


def filled_cells(rows: Iterable[list[str]], index: int) -> list[str]:
    return [row[index].strip() for row in rows if index < len(row) and row[index].strip()]


def add_export_columns(columns: ColumnMapping, heading: list[str]) -> None:
    """If the file is a Veltrix export, also map the columns with a row's registration id, status and
    contact."""
    if exported_columns.is_export(heading):
        for index, cell in enumerate(heading):
            if cell.strip() in exported_columns.ROW_IDENTITY_COLUMNS:
                columns.fields.setdefault(cell.strip(), index)


def explicit_mapping(heading: list[str], fields: Mapping[str, str]) -> ColumnMapping:
    """The mapping that the organizer chose; `fields` is keyed by column letter."""
    mapping = ColumnMapping(width=len(heading))
    for column, name in fields.items():
        index = column_index(column)
        heading_text = heading[index].strip() if index < len(heading) else ""
        mapping.fields[name], mapping.headings[name] = index, heading_text or column
        mapping.width = max(mapping.width, index + 1)
    used = set(mapping.fields.values())
    mapping.ignored = [text for index, text in enumerate(heading) if text.strip() and index not in used]
    return mapping


def guess_fields(headings: HeadingMatcher, heading: list[str], rows: list[list[str]]) -> list[str | None]:
    """Guess the field of each column by its heading or, for e-mail address, ticket and name, by the majority
    of its cells."""
    fields: list[str | None] = []
    for name in headings.fields(heading, rows):
        fields.append(None if name in fields else name)
    tests: tuple[tuple[str, Callable[[str], bool]], ...] = (
        ("email", lambda cell: "@" in cell),
        ("categories", headings.is_ticket),
        ("name", lambda cell: all(char.isalpha() or char in " .'’-" for char in cell)),
    )
    for name, fits in tests:
        if name in present_fields(fields):
            continue
        for index, assigned in enumerate(fields):
            cells = filled_cells(rows, index)
            is_varied = name != "name" or len(set(cells)) > len(cells) * _MAJORITY_SHARE
            if assigned is None and is_varied and sum(map(fits, cells)) > len(cells) * _MAJORITY_SHARE:
                fields[index] = name
                break
    return fields


_MAJORITY_SHARE: Final = 0.6
"""The share of a column's cells that must fit for a guess."""
