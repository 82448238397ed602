"""Keeps new parsers for numbers, phone numbers, dates and names out of the modules that read users' input."""

import re

import pytest

from tests.support.paths import ROOT

PACKAGES = (
    *("console", "door", "events", "imports", "invitations", "invoices", "kit", "messaging", "organizers"),
    *("payments", "registrations", "schemas", "series", "site", "spreadsheets", "tasks"),
)
DIGITS = r"(?:\\d|\[0-\d\])+(?:[+*?]|\{[\d,]+\})?"
PARSER_PATTERNS = {
    "number_parsing": rf'fullmatch\(r?"(?:-\?)?{DIGITS}"|{DIGITS}[()?:]*\[(?:\.,|,\.)\]|replace\(",", "\."\)',
    "phone_numbers": r"\\\+\?.{0,12}\[(?:\\d|0-9)[^\]]",
    "date_parsing": rf"strptime\(|{DIGITS}\)?(?:[-/:]|\[[-./:h]+\])\(?{DIGITS}",
    "name_matching": r'normalize\("NFK?D"|unicodedata\.combining',
}
"""Patterns that reveal a parser in source code, keyed by the `formatting` module to use instead."""
# How many such lines a file may have, and why. An entry that is not needed fails.
EXEMPT = {
    "console/people/answers_view.py": (1, "decides which amounts are plain enough to pass to the parser"),
    "console/setup/new_event.py": (1, "a hidden field"),
    "invoices/number_prefixes.py": (1, "the date in a slug"),
    "messaging/mail_forecast.py": (1, "a query parameter of the API"),
    "payments/bank/statements/columns.py": (1, "recognizes a column of dates without reading them"),
    "payments/bank/statements/mt940.py": (1, "the amount format of MT940"),
    "payments/bank/statements/own_accounts.py": (1, "a bank code and an account number"),
    "schemas/recurrence_input.py": (1, "ISO 8601 in the API"),
    "schemas/registration_requests.py": (1, "RFC 3339 in the API"),
    "site/event/series_page.py": (1, "the month in a link"),
    "site/tickets/wallet_updates.py": (1, "the serial number of a pass"),
    "spreadsheets/answer_cells.py": (1, "a phone number that a spreadsheet wrote in scientific notation"),
    "spreadsheets/places.py": (1, "separates an exported day from its time"),
    "spreadsheets/seat_lists.py": (1, "removes the decimals that a spreadsheet added to a label"),
    "spreadsheets/attendance.py": (1, "recognizes a date in a status without reading it"),
}


def parsers_in(source):
    return [
        module
        for line in source.splitlines()
        for module, pattern in PARSER_PATTERNS.items()
        if re.search(pattern, line)
    ]


@pytest.mark.parametrize(
    ("source", "modules"),
    [
        (r're.compile(r"[-+]?\d{1,15}(?:[.,]\d{1,6})?")', ["number_parsing"]),
        ('re.fullmatch("[0-9]{1,3}", cell)', ["number_parsing"]),
        ('float(text.replace(",", "."))', ["number_parsing"]),
        (r're.compile(r"\+?[0-9 ()/.-]+")', ["phone_numbers"]),
        (r're.compile(r"(\d\d?)[:.h](\d\d)")', ["date_parsing"]),
        ('unicodedata.normalize("NFKD", name)', ["name_matching"]),
        (r're.compile(r"q(\d{1,3})\.label")', []),
    ],
)
def test_a_new_parser_is_recognized(source, modules):
    assert parsers_in(source) == modules


def test_user_input_is_parsed_only_in_the_formatting_package():
    """A duplicate parser would soon miss the digits and separators of some language."""
    source = ROOT / "src" / "veltrix"
    parsers = {
        path.relative_to(source).as_posix(): modules
        for package in PACKAGES
        for path in (source / package).rglob("*.py")
        if (modules := parsers_in(path.read_text(encoding="utf-8")))
    }
    unexpected = {
        name: modules for name, modules in parsers.items() if len(modules) != EXEMPT.get(name, [0])[0]
    }
    assert not unexpected, "use these modules of veltrix.formatting"
    assert EXEMPT.keys() <= parsers.keys()
