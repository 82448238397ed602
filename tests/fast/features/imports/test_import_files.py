"""API tests of importing attendee lists as Excel, LibreOffice, Google Sheets, Windows and macOS save them.

`import_file` returns the report's rows and its last line, which is the summary or the error.
`registered_people` returns the name, ticket type and answers of everybody who is registered.
"""

from __future__ import annotations

import csv
import datetime

import pytest

from tests.support.imports import sheets
from tests.support.imports.files import import_file, registered_people
from tests.support.imports.sheets import ODS, XLSX, delimited, ods, xlsx
from tests.support.platform import running_platform
from veltrix.foundation.spreadsheets.code_pages import WESTERN_CODE_PAGES
from veltrix.foundation.spreadsheets.decoding import decode

pytestmark = pytest.mark.extended

LARGE_EVENT = {"pools": [{"key": "main", "capacity": 100}]}
QUESTIONS = [
    {"key": "zip", "label": {"default": "en", "values": {"en": "Post code", "de": "Postleitzahl"}}},
    {"key": "phone", "label": "Phone"},
    {"key": "size", "label": "T-shirt", "kind": "choice", "choices": {"xl": "Extra large", "s": "Small"}},
]
PEOPLE = [
    ["Name", "E-Mail", "Ticket Type", "Postleitzahl", "Phone", "T-Shirt"],
    ["Jürgen Groß", "j@example.org", "Standard", "01067", "+49 170 1234567", "XL"],
    ["Zoé Lefèvre, née Noël", "z@example.org", "VIP", "75001", "0033 1 23", "extra large"],
]
EXPECTED = [
    ("Jürgen Groß", "std", {"zip": "01067", "phone": "+49 170 1234567", "size": "xl"}),
    ("Zoé Lefèvre, née Noël", "vip", {"zip": "75001", "phone": "0033 1 23", "size": "xl"}),
]


FILES = {
    "google sheets": (delimited(PEOPLE).encode(), "text/csv"),
    "excel, utf-8": (delimited(PEOPLE).encode("utf-8-sig"), "text/csv"),
    "excel, german windows": (delimited(PEOPLE, ";").encode("cp1252"), "application/vnd.ms-excel"),
    "excel, wrong charset": (delimited(PEOPLE, ";").encode("cp1252"), "text/csv; charset=utf-8"),
    "excel, unicode text": (delimited(PEOPLE, "\t").encode("utf-16"), "text/csv"),
    "utf-16 without a mark": (delimited(PEOPLE, "\t").encode("utf-16-be"), "text/csv"),
    "excel, old mac": (delimited(PEOPLE, ";", "\r").encode("mac_roman"), "text/csv; charset=macintosh"),
    "named separator": (b"sep=|\r\n" + delimited(PEOPLE, "|").encode(), "text/csv"),
    "all quoted": (delimited(PEOPLE, quoting=csv.QUOTE_ALL).encode(), "application/octet-stream"),
    "spaces around quotes": (
        delimited(PEOPLE, quoting=csv.QUOTE_ALL).replace('","', '" , "').encode(), "text/csv",
    ),
    "title and empty rows above": (
        delimited([["Guests of May 5"], [], *[[*row, "", ""] for row in PEOPLE], [], []], ";").encode(),
        "text/csv",
    ),
    "xlsx": (xlsx(PEOPLE), XLSX),
    "xlsx, labelled as csv": (xlsx(PEOPLE), "text/csv"),
    "xlsx, on the second sheet below a title": (xlsx([["Notes"]], [["Guests"], [], *PEOPLE]), XLSX),
    "ods": (ods(PEOPLE), ODS),
    "ods with the rest of the sheet": (ods(PEOPLE, empty_rows_after=1_048_570), "application/octet-stream"),
}  # fmt: skip


@pytest.mark.parametrize("name", FILES)
async def test_the_same_list_is_read_from_every_kind_of_file(name):
    content, media_type = FILES[name]
    async with running_platform() as platform:
        event = await platform.open_event(**LARGE_EVENT, form={"questions": QUESTIONS})
        rows, last_line = await import_file(platform, event, content, media_type)
        assert last_line.get("summary", last_line)["accepted"] == 2, (rows, last_line)
        assert await registered_people(platform, event) == EXPECTED


async def test_duplicates_are_detected_across_file_formats():
    async with running_platform() as platform:
        event = await platform.open_event(**LARGE_EVENT, form={"questions": QUESTIONS})
        await import_file(platform, event, *FILES["google sheets"])
        for content, media_type in FILES.values():
            rows, _ = await import_file(platform, event, content, media_type)
            assert sheets.column(rows, "refusal") == ["already_registered"] * 2
        assert len(await registered_people(platform, event)) == 2


def guest_list(names):
    rows = ([name, f"p{number}@example.org", "std"] for number, name in enumerate(names))
    return delimited([["Name", "Email", "Ticket"], *rows], ";")


@pytest.mark.parametrize(
    ("branding", "charset", "name"),
    [
        ({}, "cp1252", "Søren Ærø"),
        ({}, "cp1251", "Іван Петренко"),
        ({"region": "BR"}, "cp1252", "João Conceição"),
        ({"region": "PL"}, "cp1250", "Łukasz Żółć"),
        ({"languages": ["en", "pl"]}, "cp1250", "Agnieszka Wiśniewska"),
        ({"languages": ["ar", "de"]}, "cp1252", "Jörg Weiß"),
        ({"region": "CZ"}, "cp1250", "Jiří Dvořák"),
        ({"region": "GR"}, "cp1253", "Γιώργος Παπαδόπουλος"),
        ({"region": "TR"}, "cp1254", "Işıl Yıldız"),
        ({"region": "EG"}, "cp1256", "محمد علي"),
        ({"region": "JP"}, "cp932", "髙橋 さくら"),
    ],
)
async def test_one_name_among_plain_ones_is_read_in_the_code_page_of_the_organization(
    branding, charset, name
):
    async with running_platform() as platform:
        assert (await platform.organizer.put("/v1/branding", json=branding)).is_success
        event = await platform.open_event(**LARGE_EVENT)
        content = guest_list([*["Ann Lee"] * 30, name]).encode(charset)
        _, last_line = await import_file(platform, event, content)
        assert last_line["file"]["charset"] == charset
        assert last_line["file"]["encoding"]["samples"] == [name]
        assert name in [name for name, _, _ in await registered_people(platform, event)]


@pytest.mark.parametrize(
    ("time_zone", "charset", "name"),
    [
        ("Europe/Warsaw", "cp1250", "Łukasz Żółć"),
        ("Europe/Prague", "cp1250", "Jiří Dvořák"),
        ("Europe/Copenhagen", "cp1252", "Søren Ærø"),
        ("Europe/Athens", "cp1253", "Γιώργος Παπαδόπουλος"),
        ("Europe/Kyiv", "cp1251", "Ія Лев"),
        ("UTC", "cp1252", "Jörg Weiß"),
    ],
)
async def test_time_zone_stands_for_the_country_of_an_organization_without_settings(time_zone, charset, name):
    async with running_platform() as platform:
        event = await platform.open_event(**LARGE_EVENT, time_zone=time_zone)
        content = guest_list([*["Ann Lee"] * 30, name]).encode(charset)
        _, last_line = await import_file(platform, event, content, query="?dry_run=true")
        assert last_line["file"]["encoding"]["samples"] == [name]


@pytest.mark.parametrize(
    ("encoding", "name"),
    [
        ("macintosh", "Jürgen Müller"),
        ("cp850", "Jürgen Müller"),
        ("mac-latin2", "Zdzisław Kościński"),
        ("mac-cyrillic", "Іван Яремчук"),
    ],
)
async def test_wrong_guess_lists_the_right_encoding_which_can_be_chosen(encoding, name):
    async with running_platform() as platform:
        event = await platform.open_event(**LARGE_EVENT)
        content = guest_list([name]).encode(encoding)
        _, last_line = await import_file(platform, event, content, query="?dry_run=true")
        assert last_line["file"]["encoding"]["alternatives"][encoding] == [name]
        _, refusal = await import_file(platform, event, content, query="?encoding=rot13")
        assert "windows-1250" in str(refusal)
        _, last_line = await import_file(platform, event, content, query=f"?encoding={encoding}")
        assert last_line["file"]["encoding"]["name"] == encoding
        assert [name for name, _, _ in await registered_people(platform, event)] == [name]


@pytest.mark.parametrize("text", ["°,№,Row\r\n?20,xQzT", "1,€,?20,Ü,ÁÉÍ\r\n€,李\r\nØ,·,Ž,·", "a;b", ""])
def test_valid_utf_8_is_never_taken_for_a_code_page(text):
    assert decode(text.encode(), WESTERN_CODE_PAGES) == (text, "utf-8", None)


@pytest.mark.parametrize(
    "heading",
    [
        "name,email,categories", "NAME,EMAIL,CATEGORIES", "Full Name,Email Address,Ticket Type",
        "Name,E-Mail-Adresse,Kategorie", "Teilnehmer,E-Mail,Ticketart", "Attendee name,Attendee email,Ticket",
        "Nom complet,Courriel,Billet", "Participant·e,Adresse e-mail,Catégorie",
    ],
)  # fmt: skip
async def test_common_column_headings_are_recognized(heading):
    async with running_platform() as platform:
        event = await platform.open_event(**LARGE_EVENT)
        _, last_line = await import_file(
            platform, event, f"{heading}\nAda Lovelace,ada@example.org,std\n".encode()
        )
        assert last_line["summary"]["accepted"] == 1


@pytest.mark.parametrize(
    ("heading", "row"),
    [
        ("First Name,Last Name", "Ada,Lovelace"), ("Vorname,Nachname", "Ada,Lovelace"),
        ("Name,Vorname", "Lovelace,Ada"), ("Nom,Prénom", "Lovelace,Ada"),
        ("Name,First Name", "Ada Lovelace,Ada"),
        ("First Name,Surname,Name", "Augusta,King,Ada Lovelace"),
    ],
)  # fmt: skip
async def test_first_and_last_name_columns_are_joined(heading, row):
    """Beside a first-name column, German `Name` and French `Nom` mean the last name."""
    async with running_platform() as platform:
        event = await platform.open_event(**LARGE_EVENT)
        await import_file(platform, event, f"{heading},Email,Ticket\n{row},ada@example.org,std\n".encode())
        assert [name for name, _, _ in await registered_people(platform, event)] == ["Ada Lovelace"]


async def test_cells_become_the_text_that_people_see():
    """Numbers have no .0, dates are ISO, and digits that were typed as text keep their zeros."""
    async with running_platform() as platform:
        form = {"questions": [{"key": key, "label": key} for key in ("a", "b", "c", "d", "e")]}
        event = await platform.open_event(**LARGE_EVENT, form=form)
        values = [12.0, "01067", datetime.date(2027, 5, 1), 1701234567, 2.5]
        table = [["Name", "Email", "Ticket", *"abcde"], ["Ada", "ada@example.org", "std", *values]]
        await import_file(platform, event, xlsx(table), XLSX)
        ((_, _, answers),) = await registered_people(platform, event)
        assert answers == {"a": "12", "b": "01067", "c": "2027-05-01", "d": "1701234567", "e": "2.5"}


async def test_unknown_columns_are_ignored_unless_the_file_uses_api_column_names():
    """Among API column names, an unknown one is probably a typo. `unknown_columns` overrides both cases."""
    async with running_platform() as platform:
        event = await platform.open_event(**LARGE_EVENT)
        row = "Ada,ada@example.org,std,x\n"
        _, last_line = await import_file(platform, event, f"Name,Email,Ticket,Remark\n{row}".encode())
        assert last_line["file"]["ignored_columns"] == ["Remark"]
        api_style = f"name,email,categories,answer.size\n{row}".encode()
        _, problem = await import_file(platform, event, api_style)
        assert problem["errors"][0]["field"] == "/answer.size"
        assert "unknown_columns=ignore" in problem["errors"][0]["remedy"]
        _, last_line = await import_file(platform, event, api_style, query="?unknown_columns=ignore")
        assert last_line["file"]["ignored_columns"] == ["answer.size"]
        _, problem = await import_file(
            platform, event, f"Name,Email,Ticket,Remark\n{row}".encode(), query="?unknown_columns=refuse"
        )
        assert problem["errors"][0]["field"] == "/Remark"


async def test_faults_name_row_column_and_remedy():
    async with running_platform() as platform:
        event = await platform.open_event(**LARGE_EVENT)
        table = [
            ["Guests"],
            ["Name", "E-Mail", "Ticket"],
            ["Ada", "ada", "std"],
            ["Eve", "e@example.org", "Gold"],
        ]
        rows, _ = await import_file(platform, event, xlsx(table), XLSX, **{"accept-language": "de"})
        assert sheets.column(rows, "sheet_row") == [3, 4]
        assert [row["errors"][0]["column"] for row in rows] == ["E-Mail", "Ticket"]
        assert rows[1]["errors"][0]["remedy"] == "möglich sind: Standard, VIP"


@pytest.mark.parametrize(
    ("content", "remedy"),
    [
        (b"PK\x03\x04 is no archive", "save it as .xlsx or CSV"),
        (b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1" + b"\0" * 600, "save it as .xlsx or CSV"),
        (b"<html><table>", "save it as .xlsx or CSV"),
        (b"Name,Email,Ticket\nAda," + b"a" * 40_000, "shorten the text"),
        (b",".join([b"Email"] + [b"x"] * 600), "delete the ones you do not need"),
        (b"Email,Mail,Name,Ticket\n", "remove one of them"),
    ],
)
async def test_files_that_cannot_be_read_are_refused_with_a_remedy(content, remedy):
    async with running_platform() as platform:
        _, problem = await import_file(platform, await platform.open_event(), content)
        assert problem["status"] == 422
        assert any(remedy in error["remedy"] for error in problem["errors"])
