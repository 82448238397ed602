"""Tests reading lists of members as treasurers keep them."""

from datetime import date

import pytest

from tests.support.imports.sheets import xlsx
from veltrix.features.imports.parsing.reader_protocol import ReadOptions
from veltrix.features.memberships.spreadsheet import read_sheet

END_OF_YEAR = date(2027, 12, 31)


def rows_of(content: str, encoding: str = "utf-8"):
    options = ReadOptions(ticket_types={}, questions=[], rows_max=100)
    return read_sheet(content.encode(encoding), options).rows


@pytest.mark.parametrize(
    ("content", "encoding"),
    [
        (
            "Mitglieder, Stand 01.01.2027;;;;;\r\n;;;;;\r\nNr.;Name;Vorname;E-Mail;Eintritt;Bezahlt bis\r\n"
            "7;Müller;Jörg;Joerg@example.org ;01.03.1998;31.12.27\r\n",
            "cp1252",
        ),
        (
            'Member\tEmail\tValid from\tExpires\n"Müller, Jörg"\tjoerg@example.org\t2020-01-01\t46752',
            "utf-16",
        ),
        ("Nom;Prénom;Courriel;Fin d’adhésion\nMüller;Jörg;mailto:joerg@example.org;31/12/2027", "utf-8-sig"),
        ("Name,Email,Email 2,Paid through\nJörg Müller,,Jörg <joerg@example.org>,2027", "utf-8"),
        ("Naam;E-mailadres;Lid sinds;Lid tot\nJörg Müller;joerg@example.org;01-03-1998;31-12-2027", "utf-8"),
        ("Naam;E-mail;Ingangsdatum;Einddatum\nJörg Müller;joerg@example.org;01-03-1998;31-12-2027", "utf-8"),
        ("Name;Mail;Gültig bis;Austritt\nJörg Müller;joerg@example.org;31.12.2030;12/2027", "utf-8"),
        (
            "Member name,Email,Member since,Membership ends\nJörg Müller,joerg@example.org,2001,Dec 2027",
            "utf-8",
        ),
    ],
)
def test_name_address_and_last_day_are_found(content, encoding):
    (row,) = rows_of(content, encoding)
    assert (row.name, row.address, row.last_day, row.fault) == (
        "Jörg Müller",
        "joerg@example.org",
        END_OF_YEAR,
        None,
    )


def test_the_first_row_of_a_file_without_headings_is_a_member():
    rows = rows_of("Ada Lovelace,ada@example.org\nAlan Turing,alan@example.org")
    assert [(row.number, row.name) for row in rows] == [(1, "Ada Lovelace"), (2, "Alan Turing")]


@pytest.mark.parametrize(
    ("cells", "fault"),
    [
        ("ada@example.org;lifetime;active", None),
        ("ada@example.org;-;Ehrenmitglied", None),
        (";;", "no_address"),
        ("ada at example.org;;", "invalid_address"),
        ("ada@example.org;ask Bob;", "invalid_date"),
        ("ada@example.org;31.02.2027;", "invalid_date"),
        ("ada@example.org;gekündigt;", "former_member"),
        ("ada@example.org;;ausgetreten", "former_member"),
        ("ada@example.org;levenslang;Erelid", None),
        ("ada@example.org;;Opgezegd", "former_member"),
        ("ada@example.org;;Oud-lid", "former_member"),
        ("ada@example.org;;Beëindigd", "former_member"),
        ("ada@example.org;;Overleden", "former_member"),
    ],
)
def test_an_unclear_row_or_a_former_member_is_skipped(cells, fault):
    row, _ = rows_of(f"Name;E-mail;Until;Status\nAda;{cells}\nAlan;alan@example.org;;")
    assert (row.fault, row.last_day) == (fault, None)


def test_a_workbook_has_dates_and_years_as_numbers():
    table = [
        ["Rowing club, January 2027"],
        [],
        ["No.", "Last name", "First name", "E-mail", "Member since", "Paid until"],
        [7, "Müller", "Jörg", "joerg@example.org", date(1998, 3, 1), date(2027, 3, 10)],
        [8, "Müller", "Eva", "joerg@example.org", date(2001, 5, 4), 2027],
    ]
    options = ReadOptions(ticket_types={}, questions=[], rows_max=100)
    assert [(row.number, row.name, row.last_day) for row in read_sheet(xlsx(table), options).rows] == [
        (4, "Jörg Müller", date(2027, 3, 10)),
        (5, "Eva Müller", END_OF_YEAR),
    ]
