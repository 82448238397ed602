"""Maps the columns of an imported spreadsheet to registration fields: by well-known headings in several
languages, by the labels of form questions, by the organizer's choice, or by guessing from the cells."""

from __future__ import annotations

import unicodedata
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Final

from veltrix.domain import limits
from veltrix.spreadsheets import exported_columns
from veltrix.spreadsheets.reader_protocol import ImportQuestion, ReaderFault, UnreadableFile

REQUIRED_COLUMNS: Final = ("name", "email", "categories")
API_COLUMNS: Final = (*REQUIRED_COLUMNS, "locale", "form_version")
"""The column names of the API's own CSV format."""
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
    heading: target for target, headings in _HEADINGS_BY_FIELD.items() for heading in headings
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

    def __init__(self, questions: Iterable[ImportQuestion]) -> None:
        self._questions: dict[str, str | None] = {}
        questions = list(questions)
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
        standard_field = _FIELD_BY_HEADING.get(name)
        if standard_field is None and (question := self._questions.get(name)) is not None:
            return f"answers.{question}"
        return standard_field

    def score(self, row: list[str]) -> int:
        """How well a row fits as the heading: its number of known columns, 0 without an e-mail column."""
        fields = {self.field(cell) for cell in row[: limits.SPREADSHEET_COLUMNS_MAX]} - {None}
        return len(fields) if "email" in fields else 0

    def map_columns(
        self, row: list[str], unnamed: list[str], *, optional: set[str], strict: bool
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
        for index, cell in enumerate(row):
            heading = cell.strip()
            if heading in exported:
                continue
            name = self.field(heading)
            # With both `email` and `E-Mail`, only `email` counts.
            if name is None or (name in api_columns and heading != name):
                unknown.append(heading)
            elif name in mapping.fields:
                repeated.append(heading)
            else:
                mapping.fields[name], mapping.headings[name] = index, heading
        present = (
            optional | set(mapping.fields) | ({"name"} if {"first", "last"} & set(mapping.fields) else set())
        )
        faults = [ReaderFault(f"/{name}", "no_column") for name in REQUIRED_COLUMNS if name not in present]
        if strict:
            faults += [ReaderFault(f"/{heading}", "unknown_column") for heading in unknown]
        faults += [ReaderFault(f"/{heading}", "twice") for heading in dict.fromkeys(repeated)]
        if faults:
            raise UnreadableFile(*faults)
        mapping.ignored = [heading for heading in unknown if heading] + mapping.ignored
        return mapping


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


def guess_fields(
    headings: HeadingMatcher,
    heading: list[str],
    rows: list[list[str]],
    categories: Mapping[str, Iterable[str]],
) -> list[str | None]:
    """Guess the field of each column by its heading or, for e-mail address, ticket and name, by the majority
    of its cells."""
    fields: list[str | None] = []
    for text in heading:
        name = headings.field(text)
        fields.append(None if name in fields else name)
    tickets = {normalize_heading(text) for key, texts in categories.items() for text in (key, *texts)}
    tests: tuple[tuple[str, Callable[[str], bool]], ...] = (
        ("email", lambda cell: "@" in cell),
        ("categories", lambda cell: normalize_heading(cell) in tickets),
        ("name", lambda cell: all(char.isalpha() or char in " .'’-" for char in cell)),
    )
    for name, fits in tests:
        if name in fields or (name == "name" and {"first", "last"} & set(fields)):
            continue
        for index, assigned in enumerate(fields):
            cells = [row[index].strip() for row in rows if index < len(row) and row[index].strip()]
            is_varied = name != "name" or len(set(cells)) > len(cells) * _MAJORITY_SHARE
            if assigned is None and is_varied and sum(map(fits, cells)) > len(cells) * _MAJORITY_SHARE:
                fields[index] = name
                break
    return fields


_MAJORITY_SHARE: Final = 0.6
"""The share of a column's cells that must fit for a guess."""
