"""Maps the columns of an imported spreadsheet to registration fields: by well-known headings in several
languages, by the labels of form questions, by the organizer's choice, or by guessing from the cells.

The field `categories` holds ticket types, and "place fields" hold seats and time slots. A layout
(`layouts.py`) describes the headings of another product's export; the "ordinary layout" covers hand-made
lists.
"""

from __future__ import annotations

import unicodedata
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final

from veltrix.domain import limits
from veltrix.features.imports.parsing.attendance import is_status_value
from veltrix.features.imports.parsing.column_topics import (
    HEADCOUNT_TOPICS,
    Topic,
    are_counts,
    field_by_stem,
    most_match,
    topic_of,
)
from veltrix.features.imports.parsing.form_columns import field_by_cells
from veltrix.features.imports.parsing.layouts import (
    layout_key,
    ordinary_layout,
    recognize_layout,
    status_meaning,
)
from veltrix.features.imports.parsing.name_columns import (
    NameGuess,
    name_column_by_cells,
    name_columns_by_heading,
)
from veltrix.features.imports.parsing.reader_protocol import PLACE_FIELDS, ReadOptions
from veltrix.features.registrations import exported_columns
from veltrix.foundation.spreadsheets.cells import cell_at, column_index, filled_cells
from veltrix.foundation.spreadsheets.file_overview import ReaderFault, UnreadableFile

REQUIRED_COLUMNS: Final = ("name", "email", "categories")
API_COLUMNS: Final = (*REQUIRED_COLUMNS, "locale", "form_version")
"""The column names of the API's own CSV format."""
NAME_FIELDS: Final = frozenset({"name", "first", "last", "buyer_name", "buyer_first", "buyer_last"})
EMAIL_FIELDS: Final = frozenset({"email", "buyer_email"})
_ATTENDEE_NAME_FIELDS: Final = frozenset({"name", "first", "last"})
_FIELD_PREFIXES: Final = ("answers.", "metadata.")

# Headings in lower case, without spaces and punctuation, as used by Excel, Outlook, Google Forms and
# Contacts, Eventbrite, Mailchimp, and people.
_HEADINGS_BY_FIELD: Final[dict[str, tuple[str, ...]]] = {
    "name": (
        *("name", "fullname", "yourname", "vollständigername", "namen", "ihrname", "vorundnachname"),
        *("vornamenachname", "vornameundnachname", "namevorname", "firstandlastname", "nachnamevorname"),
        *("nachnameundvorname", "familiennamevorname", "zunamevorname", "lastnamefirstname"),
        *("surnamefirstname", "nom", "nomcomplet", "prénomnom", "prénometnom", "nomprénom", "nometprénom"),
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
_ATTENDEE_HEADINGS: Final = (
    *("attendeename", "participantname", "teilnehmername", "teilnehmendename", "nameteilnehmerin"),
    *("nomduparticipant", "attendee", "participant", "participante", "teilnehmer", "teilnehmerin"),
    *("contactname", "displayname"),
)
_FALLBACK_NAME_HEADINGS: Final = [
    layout_key(heading)
    for heading in (*_ATTENDEE_HEADINGS, "guestname", "gastname", "guest", "gast", "gäste")
]
"""Fallback headings for the name column, in order of preference."""


def normalize_heading(text: str) -> str:
    """A text for comparison: without differences in case, spaces and punctuation."""
    text = unicodedata.normalize("NFKC", text).casefold()
    return "".join(filter(str.isalnum, text))


def standard_field_of(heading: str) -> str | None:
    """The field of a well-known heading, such as `email` or `first`."""
    return _FIELD_BY_HEADING.get(layout_key(heading))


@dataclass(slots=True)
class ColumnMapping:
    """The columns of a file: the index (`fields`) and heading of each field, and the unmapped columns."""

    fields: dict[str, int] = field(default_factory=dict)
    headings: dict[str, str] = field(default_factory=dict)
    ignored: list[str] = field(default_factory=list)
    width: int = 0


class HeadingMatcher:
    """Recognizes the headings of lists for one event, with the questions of its form."""

    def __init__(self, options: ReadOptions) -> None:
        self._ticket_type_names = {
            normalize_heading(text) for key, texts in options.ticket_types.items() for text in (key, *texts)
        }
        self._place_fields = options.place_fields
        self._meanings = ordinary_layout().meanings()
        self._question_by_label: dict[str, str | None] = {}
        questions = options.questions
        for question in questions:
            for name in {normalize_heading(label) for label in question.labels} - {""}:
                # If two questions have the same label, it names neither.
                self._question_by_label[name] = None if name in self._question_by_label else question.key
        self._question_by_label.update(
            {normalize_heading(question.key): question.key for question in questions}
        )
        self._question_keys = {question.key.casefold(): question.key for question in questions}

    def field(self, heading: str) -> str | None:
        """Return a heading's field: a standard field, `answers.KEY` or `metadata.KEY`; None if unknown."""
        heading = heading.strip()
        for prefix in _FIELD_PREFIXES:
            if heading[: len(prefix)].casefold() == prefix and len(heading) > len(prefix):
                key = heading[len(prefix) :]
                if prefix == "answers.":
                    key = self._question_keys.get(key.casefold(), key)
                return prefix + key
        name = normalize_heading(heading)
        standard_field = standard_field_of(heading)
        if standard_field is None and (question := self._question_by_label.get(name)) is not None:
            return f"answers.{question}"
        return standard_field

    def is_ticket_type(self, cell: str) -> bool:
        return normalize_heading(cell) in self._ticket_type_names

    def is_name(self, cell: str) -> bool:
        """Whether a cell may be a person's name, unlike "2", "yes" or a ticket."""
        is_text = any(map(str.isalpha, cell)) and "@" not in cell
        return is_text and not self.is_ticket_type(cell) and layout_key(cell) not in self._meanings

    def fields(self, header_row: list[str], samples: Sequence[list[str]] = ()) -> list[str | None]:
        """Return the field of each column, or None for an unrecognized column.

        In order of precedence, a heading is matched by a known product's layout, by the `field` method, by
        the ordinary layout, and by heuristics that the rows in `samples` must confirm.
        """
        header_row = header_row[: limits.SPREADSHEET_COLUMNS_MAX]
        fields = [self.field(text) for text in header_row]
        if exported_columns.is_export(header_row):
            return [
                text if text in self._place_fields else name
                for text, name in zip(header_row, fields, strict=True)
            ]
        keys = [layout_key(text) for text in header_row]
        layout = recognize_layout(header_row)
        columns = [filled_cells(samples, index) for index in range(len(header_row))]
        self._drop_implausible(fields, columns)
        # Only the layouts of known products have a name.
        if layout.name:
            for name, candidates in layout.columns.items():
                if key := next((key for key in candidates if key in keys), None):
                    fields = [None if other == name else other for other in fields]
                    fields[keys.index(key)] = name
            # Keep only the first column of each field.
            fields = [None if name in fields[:index] else name for index, name in enumerate(fields)]
        for name, candidates in ordinary_layout().columns.items():
            # With an empty list of headings, a product's layout switches the field off.
            if layout.columns.get(name) == [] or (name in PLACE_FIELDS and name not in self._place_fields):
                continue
            # The unmapped columns by heading. Reversing makes the leftmost of equal headings win.
            unused = {key: index for index, key in reversed(list(enumerate(keys))) if fields[index] is None}
            if name not in fields and (key := next((key for key in candidates if key in unused), None)):
                fields[unused[key]] = name
        if (
            _ATTENDEE_NAME_FIELDS.isdisjoint(fields)
            and (index := self._name_column(header_row, columns)) is not None
        ):
            fields[index] = "name"
        if not layout.name:
            self._add_by_stem(fields, header_row, columns, len(samples))
            self._add_by_topic(fields, header_row, columns, len(samples))
        return fields

    def _add_by_stem(
        self, fields: list[str | None], header_row: list[str], columns: Sequence[list[str]], row_count: int
    ) -> None:
        """Assign unmapped columns by the word stems of their headings, if the sample cells agree.

        Samples may be empty for cancellations and payments, but not for addresses.
        """
        for index, (text, cells) in enumerate(zip(header_row, columns, strict=True)):
            if fields[index] is not None:
                continue
            name = field_by_stem(text)
            if name in ("cancelled", "paid"):
                fits = not cells or most_match(lambda cell: is_status_value(cell, self._meanings), cells)
            elif name == "email":
                fits = not row_count or most_match(lambda cell: "@" in cell, cells)
            else:  # whatever its heading, a column that has only names of ticket types is the ticket column
                name = "categories"
                fits = bool(cells) and all(self.is_ticket_type(cell) and not cell.isdigit() for cell in cells)
            if fits and name not in present_fields(fields):
                fields[index] = name

    def _drop_implausible(self, fields: list[str | None], columns: Sequence[list[str]]) -> None:
        """Unmap columns whose cells contradict their heading.

        Examples are "Tickets" with counts instead of names, and a second "Mail" without addresses.
        """
        for index, (name, cells) in enumerate(zip(fields, columns, strict=True)):
            is_number = name == "categories" and all(
                cell.isdigit() and not self.is_ticket_type(cell) for cell in cells
            )
            is_no_address = name == "email" and fields.count(name) > 1 and "@" not in "".join(cells)
            if cells and (is_number or is_no_address):
                fields[index] = None

    def _name_column(self, header_row: list[str], columns: Sequence[list[str]]) -> int | None:
        """Return the most likely name column among those with vague headings. Guest names rank last."""
        ranks = {}  # by column index: (is empty, preference of the heading); the lowest wins
        for index, (text, cells) in enumerate(zip(header_row, columns, strict=True)):
            key = layout_key(text)
            if key in _FALLBACK_NAME_HEADINGS and (not cells or most_match(self.is_name, cells)):
                ranks[index] = (not cells, _FALLBACK_NAME_HEADINGS.index(key))
            elif (
                most_match(self.is_name, cells) and self.field(text) is None and topic_of(text) is Topic.NAME
            ):
                # Any other heading about names ranks with the last attendee heading, before the guests.
                ranks[index] = (False, len(_ATTENDEE_HEADINGS) - 1)
        return min(ranks, key=ranks.__getitem__, default=None)

    def _add_by_topic(
        self, fields: list[str | None], header_row: list[str], columns: Sequence[list[str]], row_count: int
    ) -> None:
        """Assign unmapped columns by topic: headcounts become quantities, and attendance the status."""
        column_by_topic: dict[Topic, int] = {}
        for index, (text, cells) in enumerate(zip(header_row, columns, strict=True)):
            topic = topic_of(text) if fields[index] is None else None
            if topic in HEADCOUNT_TOPICS and are_counts(cells):
                column_by_topic.setdefault(topic, index)
            elif topic is Topic.ATTENDING and "status" not in fields and most_match(self._is_status, cells):
                fields[index] = "status"
        if "quantity" in fields:
            return
        if Topic.PEOPLE in column_by_topic:  # the total includes the other counts
            fields[column_by_topic[Topic.PEOPLE]] = "quantity"
        elif Topic.ADULTS in column_by_topic:
            fields[column_by_topic[Topic.ADULTS]] = "quantity"
            # A column "Children" counts tickets only beside a column "Adults".
            if Topic.CHILDREN in column_by_topic and "guests" not in fields:
                fields[column_by_topic[Topic.CHILDREN]] = "guests"
        elif Topic.GUESTS in column_by_topic and "guests" not in fields:
            cells = columns[column_by_topic[Topic.GUESTS]]
            # A guest count that is never 0 or empty includes the respondent, so it is the quantity.
            fields[column_by_topic[Topic.GUESTS]] = (
                "guests" if "0" in cells or len(cells) < row_count else "quantity"
            )

    def _is_status(self, cell: str) -> bool:
        return status_meaning(cell, self._meanings) is not None

    def score(self, row: list[str]) -> int:
        """How well a row fits as the heading: its number of known columns, 0 without an e-mail column."""
        fields = set(self.fields(row)) - {None}
        return len(fields) if fields & EMAIL_FIELDS else 0

    def has_name_heading(self, row: list[str]) -> bool:
        return not NAME_FIELDS.isdisjoint(map(standard_field_of, row[: limits.SPREADSHEET_COLUMNS_MAX]))

    def score_without_email(self, row: list[str]) -> int:
        """Like `score`, but a heading for names fits better than none."""
        return 2 * self.score(row) or int(self.has_name_heading(row))

    def map_columns(
        self,
        row: list[str],
        fields: list[str | None],
        unnamed: list[str],
        *,
        optional: set[str],
        strict: bool,
    ) -> ColumnMapping:
        """Map a header row to its `fields`.

        `unnamed` lists the letters of the columns that have content but no heading, and `optional` the
        required fields that may be missing. Raises `UnreadableFile` if columns are missing, repeated, or
        (with `strict`) unknown.
        """
        if len(row) > limits.SPREADSHEET_COLUMNS_MAX:
            raise UnreadableFile(ReaderFault("", "many_columns", {"most": limits.SPREADSHEET_COLUMNS_MAX}))
        mapping = ColumnMapping(width=len(row), ignored=list(unnamed))
        exported = exported_columns.EXPORT_ONLY_COLUMNS if exported_columns.is_export(row) else frozenset()
        unknown, repeated = [], []
        api_columns = {cell.strip() for cell in row} & set(API_COLUMNS)
        for index, (cell, name) in enumerate(zip(row, fields, strict=True)):
            heading = cell.strip()
            if heading in exported and name not in PLACE_FIELDS:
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
    """Return the set of fields, counting variants such as `first` and `buyer_email` as `name` and `email`."""
    present: set[str | None] = set()
    for name in fields:
        if name in NAME_FIELDS:
            present.add("name")
        elif name in EMAIL_FIELDS:
            present.add("email")
        else:
            present.add(name)
    return present


def add_export_columns(columns: ColumnMapping, header_row: list[str]) -> None:
    """If the file is a Veltrix export, also map its columns for registration id, status and contact."""
    if exported_columns.is_export(header_row):
        for index, cell in enumerate(header_row):
            if cell.strip() in exported_columns.ROW_IDENTITY_COLUMNS:
                columns.fields.setdefault(cell.strip(), index)


def explicit_mapping(header_row: list[str], fields: Mapping[str, str]) -> ColumnMapping:
    """The mapping that the organizer chose; `fields` is keyed by column letter."""
    mapping = ColumnMapping(width=len(header_row))
    for column, name in fields.items():
        index = column_index(column)
        heading_text = cell_at(header_row, index)
        mapping.fields[name], mapping.headings[name] = index, heading_text or column
        mapping.width = max(mapping.width, index + 1)
    used = set(mapping.fields.values())
    mapping.ignored = [text for index, text in enumerate(header_row) if text.strip() and index not in used]
    return mapping


def guess_fields(
    matcher: HeadingMatcher,
    header_row: list[str],
    rows: list[list[str]],
    name_guess: NameGuess = NameGuess.ON_EVIDENCE,
) -> list[str | None]:
    """Guess the field of each column from its heading and cells."""
    header_row = header_row[: limits.SPREADSHEET_COLUMNS_MAX]
    fields = list[str | None]()
    is_free_form = not (exported_columns.is_export(header_row) or recognize_layout(header_row).name)
    if is_free_form:
        header_row = _without_account_columns(header_row, rows)
    for name in matcher.fields(header_row, rows):
        fields.append(None if name in fields else name)
    if is_free_form:
        for index, text in enumerate(header_row):
            if fields[index] is None:
                name = field_by_cells(text, filled_cells(rows, index))
                fields[index] = None if name in fields else name

    def unmapped() -> dict[int, str]:
        return {index: text for index, text in enumerate(header_row) if fields[index] is None}

    if "name" not in present_fields(fields):
        for index, name in name_columns_by_heading(unmapped(), rows, matcher.is_name).items():
            fields[index] = name
    if "last" in fields and "name" in fields:
        _reconsider_name_column(fields, header_row, rows, is_free_form=is_free_form)

    def may_be_ticket(cell: str) -> bool:
        return matcher.is_ticket_type(cell) or (matcher.is_name(cell) and not any(map(str.isdigit, cell)))

    for index, text in unmapped().items():
        is_about_tickets = "categories" not in fields and field_by_stem(text) == "categories"
        if is_about_tickets and most_match(may_be_ticket, filled_cells(rows, index)):
            fields[index] = "categories"

    cell_checks: tuple[tuple[str, Callable[[str], bool]], ...] = (
        ("email", lambda cell: "@" in cell),
        ("categories", matcher.is_ticket_type),
    )
    for name, fits in cell_checks:
        fitting = [index for index in unmapped() if most_match(fits, filled_cells(rows, index))]
        if fitting and name not in present_fields(fields):
            fields[fitting[0]] = name
    if name_guess is not NameGuess.NEVER and "name" not in present_fields(fields):
        name_index = name_column_by_cells(unmapped(), rows, matcher.is_name, name_guess)
        if name_index is not None:
            fields[name_index] = "name"
    return fields


def _reconsider_name_column(
    fields: list[str | None], header_row: list[str], rows: list[list[str]], *, is_free_form: bool
) -> None:
    """Beside a column of last names, a "name" column may be redundant, or hold the first names."""
    index = fields.index("name")
    if is_free_form and standard_field_of(header_row[index]) is None and "first" in fields:
        fields[index] = None  # it was only a vague guess
    elif "first" not in fields and not most_match(lambda cell: " " in cell, filled_cells(rows, index)):
        fields[index] = "first"


def _without_account_columns(header_row: list[str], rows: list[list[str]]) -> list[str]:
    """Blank the headings of the empty account name and address columns of a form tool's export.

    Form tools export these columns even for anonymous responses.
    """
    email_columns = [index for index, text in enumerate(header_row) if standard_field_of(text) == "email"]
    has_addresses = any("@" in cell for row in rows for cell in row)
    if not email_columns or not has_addresses or "@" in "".join(filled_cells(rows, email_columns[0])):
        return header_row
    return [
        ""
        if index == email_columns[0] or (standard_field_of(text) == "name" and not filled_cells(rows, index))
        else text
        for index, text in enumerate(header_row)
    ]
