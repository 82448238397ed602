"""Tests which columns an import proposes for names, if no heading is a well-known one."""

import pytest

from veltrix.features.imports.parsing.column_mapping import HeadingMatcher, guess_fields
from veltrix.features.imports.parsing.name_columns import NameGuess
from veltrix.features.imports.parsing.reader_protocol import ReadOptions

NAMES, COMPANIES = ("Ann Lee", "Bo Chen"), ("Acme Tools", "Blue River")
PERSONAL, ANONYMOUS = ("ann@example.org", "chen@example.org"), ("a1@example.org", "b2@example.org")


def proposed(addresses, *columns, guess=NameGuess.ON_EVIDENCE):
    """Return the fields of the columns, each of which is a heading and its cells."""
    matcher = HeadingMatcher(ReadOptions(ticket_types={}, questions=[], rows_max=10))
    headings, cells = zip(*columns, ("Email", addresses), strict=True)
    return guess_fields(matcher, list(headings), list(map(list, zip(*cells, strict=True))), guess)[:-1]


@pytest.mark.parametrize(
    "heading",
    [
        *("Job title", "Company first name", "Firmenname", "Société", "Bedrijfsnaam", "Empresa", "Azienda"),
        *("Organização", "Stanowisko", "Компанія", "会社名", "اسم الشركة", "المؤسسة"),
    ],
)
def test_companies_and_job_titles_are_no_names_even_if_addresses_repeat_them(heading):
    assert proposed(("acme@example.org", "river@example.org"), (heading, COMPANIES)) == [None]


@pytest.mark.parametrize(
    "heading",
    [
        "Name on badge",
        "Contact",
        "Ansprechpartner",
        "Naam",
        "Nombre",
        "Imię i nazwisko",
        "ПІБ",
        "氏名",
        "الاسم",
    ],
)
def test_heading_of_a_person_wins_over_an_earlier_column(heading):
    assert proposed(ANONYMOUS, ("Stand", COMPANIES), (heading, NAMES)) == [None, "name"]


@pytest.mark.parametrize(
    ("first", "last"), [("Nombre", "Apellidos"), ("Voornaam", "Achternaam"), ("Ім'я", "Прізвище")]
)
def test_first_and_last_names_are_found_together(first, last):
    assert proposed(ANONYMOUS, (first, ("Ann", "Bo")), (last, ("Lee", "Chen"))) == ["first", "last"]


@pytest.mark.parametrize("heading", ["Azubi", ""])
@pytest.mark.parametrize(
    ("addresses", "fields"),
    [
        (PERSONAL, [None, "name"]),
        (ANONYMOUS, [None, None]),
        (("info@acme.org", "mail@river.org"), [None, None]),
    ],
)
def test_only_addresses_decide_between_unknown_headings(heading, addresses, fields):
    assert proposed(addresses, (heading, COMPANIES), (heading, NAMES)) == fields


def test_a_requested_guess_needs_no_evidence_but_skips_companies():
    columns = ("Company", COMPANIES), ("Azubi", NAMES)
    assert proposed(ANONYMOUS, *columns) == [None, None]
    assert proposed(ANONYMOUS, *columns, guess=NameGuess.FIRST_FITTING) == [None, "name"]
