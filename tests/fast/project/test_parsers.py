"""Checks that only `formatting` parses the numbers, phone numbers, dates and names that users enter.

The test searches the other packages' source code for signs of a home-made parser. Most signs are regular
expressions, so the patterns below match the source text of other regular expressions.
"""

import re

import pytest

from tests.support.paths import ROOT

FOLDERS = ("pages", "features", "foundation/schemas", "foundation/spreadsheets")
# The source text of "some digits", such as `\d+`, `\d\d?` or `[0-9]{1,3}`.
DIGITS = r"(?:\\d|\[0-\d\])+(?:[+*?]|\{[\d,]+\})?"
PARSER_PATTERNS = {
    # `fullmatch` on digits alone, digits followed by `[.,]`, or a comma replaced with a point.
    "number_parsing": rf'fullmatch\(r?"(?:-\?)?{DIGITS}"|{DIGITS}[()?:]*\[(?:\.,|,\.)\]|replace\(",", "\."\)',
    # An optional plus sign, then a class of digits and other characters, as in `\+?[0-9 ()]`.
    "phone_numbers": r"\\\+\?.{0,12}\[(?:\\d|0-9)[^\]]",
    # `strptime`, or digits on both sides of a date or time separator, as in `\d\d:\d\d`.
    "date_parsing": rf"strptime\(|{DIGITS}\)?(?:[-/:]|\[[-./:h]+\])\(?{DIGITS}",
    # The Unicode functions that are used to strip accents.
    "name_matching": r'normalize\("NFK?D"|unicodedata\.combining',
}
"""Patterns that reveal a parser in source code, keyed by the `formatting` module to use instead."""
# The exact number of matches that a file may have, and what the matching code reads or does.
EXEMPT = {
    "pages/console/people/answers_view.py": (
        1,
        "decides which amounts are plain enough to pass to the parser",
    ),
    "pages/console/setup/new_event.py": (1, "a hidden field"),
    "features/invoices/number_prefixes.py": (1, "the date in a slug"),
    "features/messaging/mail_forecast.py": (1, "a query parameter of the API"),
    "features/payments/bank/statements/columns.py": (1, "recognizes a column of dates without reading them"),
    "features/payments/bank/statements/mt940.py": (1, "the amount format of MT940"),
    "features/payments/bank/statements/own_accounts.py": (1, "a bank code and an account number"),
    "foundation/schemas/recurrence_input.py": (1, "ISO 8601 in the API"),
    "foundation/schemas/registration_requests.py": (1, "RFC 3339 in the API"),
    "pages/site/tickets/wallet_updates.py": (1, "the serial number of a pass"),
    "features/imports/parsing/answer_cells.py": (
        1,
        "a phone number that a spreadsheet wrote in scientific notation",
    ),
    "features/imports/parsing/places.py": (1, "separates an exported day from its time"),
    "features/imports/parsing/seat_lists.py": (1, "removes the decimals that a spreadsheet added to a label"),
    "features/imports/parsing/attendance.py": (1, "recognizes a date in a status without reading it"),
}


def parsers_in(source: str) -> list[str]:
    """Return, for each sign of a parser in the source code, the module to use instead."""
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
        for folder in FOLDERS
        for path in (source / folder).rglob("*.py")
        if (modules := parsers_in(path.read_text(encoding="utf-8")))
    }
    allowed_counts = {name: count for name, (count, _reason) in EXEMPT.items()}
    unexpected = {
        name: modules for name, modules in parsers.items() if len(modules) != allowed_counts.get(name, 0)
    }
    assert not unexpected, "use these modules of veltrix.formats.formatting"
    assert EXEMPT.keys() <= parsers.keys(), "remove the exemptions that are no longer needed"
