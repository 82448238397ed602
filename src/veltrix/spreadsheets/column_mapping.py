"""Maps the columns of a list to the fields of a registration, by their headings, and reads its rows."""

from __future__ import annotations

import unicodedata
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Final

from veltrix.domain import limits
from veltrix.spreadsheets import exported_columns
from veltrix.spreadsheets.reader_protocol import Fault, Question, Unreadable

REQUIRED: Final = ("name", "email", "categories")
OWN: Final = (*REQUIRED, "locale", "form_version")
"""The column names of the API's own CSV format."""
_GROUPS: Final = ("answers.", "metadata.")

# Headings in lower case, without spaces and punctuation, as used by Excel, Outlook, Google Forms and
# Contacts, Eventbrite, Mailchimp, and people.
_KNOWN: Final[dict[str, tuple[str, ...]]] = {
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
_TARGETS: Final = {heading: target for target, headings in _KNOWN.items() for heading in headings}


def folded(text: str) -> str:
    """A text for comparison: without differences in case, spaces and punctuation."""
    text = unicodedata.normalize("NFKC", text).casefold()
    return "".join(filter(str.isalnum, text))


def letters(index: int) -> str:
    """A spreadsheet's name of the column with this index: A, B, … Z, AA."""
    name = ""
    while index >= 0:
        index, rest = divmod(index, 26)
        name, index = chr(ord("A") + rest) + name, index - 1
    return name


def index_of(column: str) -> int:
    """The index of the column with these letters."""
    index = 0
    for letter in column:
        index = index * 26 + ord(letter) - ord("A") + 1
    return index - 1


@dataclass(slots=True)
class Columns:
    """The columns of a list: `fields` has the index for each field, `headings` its heading as written."""

    fields: dict[str, int] = field(default_factory=dict)
    headings: dict[str, str] = field(default_factory=dict)
    ignored: list[str] = field(default_factory=list)
    width: int = 0


class Headings:
    """Recognizes the headings of lists for one event, with the questions of its form."""

    def __init__(self, questions: Iterable[Question]) -> None:
        self._questions: dict[str, str | None] = {}
        questions = list(questions)
        for question in questions:
            for name in {folded(label) for label in question.labels} - {""}:
                # If two questions have the same label, it names neither.
                self._questions[name] = None if name in self._questions else question.key
        self._questions.update({folded(question.key): question.key for question in questions})
        self._keys = {question.key.casefold(): question.key for question in questions}

    def field(self, heading: str) -> str | None:
        """The field of a heading: one of `_KNOWN`, `answers.KEY` or `metadata.KEY`; None if it is unknown."""
        heading = heading.strip()
        for group in _GROUPS:
            if heading[: len(group)].casefold() == group and len(heading) > len(group):
                key = heading[len(group) :]
                return group + (self._keys.get(key.casefold(), key) if group == "answers." else key)
        name = folded(heading)
        known = _TARGETS.get(name)
        if known is None and (question := self._questions.get(name)) is not None:
            return f"answers.{question}"
        return known

    def score(self, row: list[str]) -> int:
        """How well a row fits as the heading: its number of known columns, 0 without an e-mail column."""
        found = {self.field(cell) for cell in row[: limits.SPREADSHEET_COLUMNS_MAX]} - {None}
        return len(found) if "email" in found else 0

    def columns(self, row: list[str], used: list[str], *, optional: set[str], strict: bool) -> Columns:
        """The columns of a heading. Raises `Unreadable` if some are missing, repeated, or (if `strict`)
        unknown.

        `used`: the letters of columns that have content but no heading.
        """
        if len(row) > limits.SPREADSHEET_COLUMNS_MAX:
            raise Unreadable(Fault("", "many_columns", {"most": limits.SPREADSHEET_COLUMNS_MAX}))
        made = Columns(width=len(row), ignored=list(used))
        exported = exported_columns.OTHERS if exported_columns.is_export(row) else frozenset()
        unknown, repeated = [], []
        own = {cell.strip() for cell in row} & set(OWN)
        for index, cell in enumerate(row):
            heading = cell.strip()
            if heading in exported:
                continue
            name = self.field(heading)
            # With both `email` and `E-Mail`, only `email` counts.
            if name is None or (name in own and heading != name):
                unknown.append(heading)
            elif name in made.fields:
                repeated.append(heading)
            else:
                made.fields[name], made.headings[name] = index, heading
        has = optional | set(made.fields) | ({"name"} if {"first", "last"} & set(made.fields) else set())
        faults = [Fault(f"/{name}", "no_column") for name in REQUIRED if name not in has]
        if strict:
            faults += [Fault(f"/{heading}", "unknown_column") for heading in unknown]
        faults += [Fault(f"/{heading}", "twice") for heading in dict.fromkeys(repeated)]
        if faults:
            raise Unreadable(*faults)
        made.ignored = [heading for heading in unknown if heading] + made.ignored
        return made


def add_exported(columns: Columns, heading: list[str]) -> None:
    """Add the columns of our own exports that say what a row is."""
    if exported_columns.is_export(heading):
        for index, cell in enumerate(heading):
            if cell.strip() in exported_columns.KNOWING:
                columns.fields.setdefault(cell.strip(), index)


def chosen_columns(heading: list[str], fields: Mapping[str, str]) -> Columns:
    """The columns that somebody chose, by letter."""
    made = Columns(width=len(heading))
    for column, name in fields.items():
        index = index_of(column)
        written = heading[index].strip() if index < len(heading) else ""
        made.fields[name], made.headings[name] = index, written or column
        made.width = max(made.width, index + 1)
    used = set(made.fields.values())
    made.ignored = [text for index, text in enumerate(heading) if text.strip() and index not in used]
    return made


def probable_fields(
    headings: Headings, heading: list[str], rows: list[list[str]], categories: Mapping[str, Iterable[str]]
) -> list[str | None]:
    """The field of each column, by its heading, or by most of its cells for address, ticket and name."""
    found: list[str | None] = []
    for text in heading:
        name = headings.field(text)
        found.append(None if name in found else name)
    tickets = {folded(text) for key, texts in categories.items() for text in (key, *texts)}
    tests: tuple[tuple[str, Callable[[str], bool]], ...] = (
        ("email", lambda cell: "@" in cell),
        ("categories", lambda cell: folded(cell) in tickets),
        ("name", lambda cell: all(each.isalpha() or each in " .'’-" for each in cell)),
    )
    for name, fits in tests:
        if name in found or (name == "name" and {"first", "last"} & set(found)):
            continue
        for index, known in enumerate(found):
            cells = [row[index].strip() for row in rows if index < len(row) and row[index].strip()]
            differ = name != "name" or len(set(cells)) > len(cells) * _MOST
            if known is None and differ and sum(map(fits, cells)) > len(cells) * _MOST:
                found[index] = name
                break
    return found


_MOST: Final = 0.6
