"""Tests for parsing form answers and names when an organizer imports a guest list from a spreadsheet.

Most tests give an event one form question, with the key "it" and the column heading "It". `import_file`
uploads a file to the in-memory platform, and `registered_people` lists who was registered. "std" is the
event's ticket type. Among the dates, 33231 is Excel's serial number for 24 December 1990.
"""

from __future__ import annotations

import io

import pytest
import xlsxwriter

from tests.support.imports.files import import_file, registered_people
from tests.support.imports.sheets import ODS, XLSX, delimited, ods
from tests.support.platform import running_platform
from veltrix.domain.events.event import QuestionKind
from veltrix.features.imports.parsing.registration_rows import last_names_first
from veltrix.formats.formatting.date_parsing import AmbiguousDate, DateColumn

AMPLE_CAPACITY = {"pools": [{"key": "main", "capacity": 100}]}
DAY_CHOICES = {"fri": "Friday", "sat": "Saturday", "eve": "Saturday, from 8 pm", "both": "Food and drinks"}


async def import_cells(kind, cells, query="", separator=",", **question):
    """Import one row per cell, and return each row's stored answer or error message."""
    form = {"questions": [{"key": "it", "label": "It", "kind": kind} | question]}
    async with running_platform() as platform:
        event = await platform.open_event(**AMPLE_CAPACITY, form=form)
        table = [["Name", "E-Mail", "Ticket", "It"]]
        table += [[f"P{index}", f"p{index}@example.org", "std", cell] for index, cell in enumerate(cells)]
        rows, _ = await import_file(platform, event, delimited(table, separator).encode(), query=query)
        imported = {name: answers.get("it") for name, _, answers in await registered_people(platform, event)}
        return [
            imported.get(f"P{index}", row.get("errors", [{}])[0].get("fault"))
            for index, row in enumerate(rows)
        ]


@pytest.mark.parametrize("kind", ["boolean", "consent", "permission", "yes_no"])
async def test_yes_and_no_are_recognized_in_many_spellings(kind):
    yes = ["yes", "Ja", "x", "WAHR", "1", "TRUE", "✓", "It", "ja.", "1.0"]
    assert await import_cells(kind, [*yes, "nein", "0", "FALSCH"]) == [True] * len(yes) + [False] * 3


async def test_file_answers_are_ignored_on_import():
    """Form tools export a link. The person is registered, and sends the file later."""
    assert await import_cells("file", ["https://files.example/consent.pdf", ""]) == [None, None]


async def test_multiple_choices_are_split_without_breaking_labels_that_contain_separators():
    cells = {
        "Friday, Saturday": ["fri", "sat"],
        "Friday;Saturday": ["fri", "sat"],
        "friday\nSaturday": ["fri", "sat"],
        "Friday and Saturday": ["fri", "sat"],
        "fri, sat": ["fri", "sat"],
        "Friday, Saturday, from 8 pm": ["fri", "eve"],
        "Saturday, from 8 pm, Friday": ["eve", "fri"],
        "Food and drinks / Friday": ["both", "fri"],
        "Friday": ["fri"],
        "Friday, Monday": "is not one of the choices",
    }
    assert await import_cells("multiple", cells, choices=DAY_CHOICES) == list(cells.values())


async def test_countries_are_recognized_by_english_or_german_name_or_code():
    cells = [
        *("Deutschland", "Germany", "de", "Österreich", "Oesterreich", "USA"),
        "Great Britain",
        "Atlantis",
    ]
    assert await import_cells("country", cells) == [
        *["DE", "DE", "DE", "AT", "AT", "US", "GB"],
        "is not a country code",
    ]


async def test_countries_are_recognized_by_former_names():
    """Release 0.7.0 exported other names for some countries than Babel has."""
    cells = {
        **{"Bosnia and Herzegovina": "BA", "Bosnia & Herzegovina": "BA", "Saint-Kitts-et-Nevis": "KN"},
        **{"Palästina": "PS", "Hongkong": "HK", "Sonderverwaltungsregion Hongkong": "HK"},
    }
    assert await import_cells("country", cells, separator=";") == list(cells.values())


async def test_phone_numbers_are_normalized_unless_digits_were_lost():
    cells = [
        "+49 170 1234567",
        "4.91701234567E+11",
        "4,917E+11",
        "Tel. 0170/1234567",
        "0170 – 12345",
        "none",
    ]
    assert await import_cells("phone", cells) == [
        "+49 170 1234567", "491701234567", "has lost digits in the spreadsheet program: “4,917E+11”",
        "0170/1234567", "0170 - 12345", "is not a phone number",
    ]  # fmt: skip


async def test_decimal_separator_is_inferred_from_the_column_or_the_delimiter():
    assert await import_cells("number", ["12", "1,250", "2,000.5", "-3"]) == ["12", "1250", "2000.5", "-3"]
    assert await import_cells("number", ["1.250", "2,5"], separator=";") == ["1250", "2.5"]
    assert await import_cells("number", ["1.250", "many"]) == [
        "“1.250” can be two numbers",
        "is not a number",
    ]


@pytest.mark.parametrize(
    ("cells", "query", "days"),
    [
        (["24.12.1990", "24/12/1990", "12/24/1990", "33231", "Dec 24, 1990"], "", ["1990-12-24"] * 5),
        (["3.10.31", "2031-10-03", "3. Oktober 2031"], "", ["2031-10-03"] * 3),
        (["10/3/2031", "10/13/2031"], "", ["2031-10-03", "2031-10-13"]),
        (["10/3/2031", "13/3/2031"], "", ["2031-03-10", "2031-03-13"]),
        (["10/3/2031"], "", ["“10/3/2031” can be in either of two months"]),
        (["10/3/2031"], "?dates=month_first", ["2031-10-03"]),
        (["10/3/2031"], "?dates=day_first", ["2031-03-10"]),
        (["5.3.90", "24.12.05"], "", ["1990-03-05", "2005-12-24"]),
    ],
)
async def test_day_month_order_is_inferred_from_the_column_or_must_be_given(cells, query, days):
    assert await import_cells("date", cells, query) == days


async def test_semicolon_separated_file_is_read_with_the_day_before_the_month():
    """Spreadsheet programs use semicolons in locales with a decimal comma."""
    assert await import_cells("date", ["10/3/2031"], separator=";") == ["2031-03-10"]


@pytest.mark.parametrize(
    "text",
    [
        *(
            "24121990",
            "19901224",
            "24. Dezember 1990",
            "24-Dec-90",
            "24 de diciembre de 1990",
            "24. 12. 1990.",
        ),
        *(
            "Monday, 24 December 1990",
            "Mo., 24.12.1990",
            "24.12.1990 10:30",
            "1990-12-24T00:00:00Z",
            "90-12-24",
        ),
        *("December 24th, 1990", "1990年12月24日", "24/12/90", "33231.0"),
    ],
)
def test_date_is_parsed_from_many_formats(text):
    assert str(DateColumn([text], "2031-10-04").read(text)) == "1990-12-24"


@pytest.mark.parametrize("text", ["1990", "12", "hello", "31/2/2030", "0.0.0000", "März 1990", ""])
def test_text_that_is_not_a_date_is_parsed_as_none(text):
    assert DateColumn([text], "2031-10-04").read(text) is None


def test_date_is_ambiguous_in_a_column_with_mixed_day_month_order():
    column = DateColumn(["13/3/2031", "3/13/2031", "10/3/2031"], "")
    with pytest.raises(AmbiguousDate):
        column.read("10/3/2031")


def workbook_with_formatted_number(code, value):
    """Return an XLSX file whose only answer is `value` with the number format `code`."""
    content = io.BytesIO()
    book = xlsxwriter.Workbook(content)
    sheet = book.add_worksheet("Gäste")
    sheet.write_row(2, 1, ["Name", "E-Mail", "Ticket", "It"])
    sheet.write_row(3, 1, ["Ada", "ada@example.org", "std"])
    sheet.write_number(3, 4, value, book.add_format({"num_format": code}))
    book.close()
    return content.getvalue()


@pytest.mark.parametrize(
    ("code", "value", "shown"),
    [
        ("00000", 1067, "01067"), ('"D-"00000', 1067, "D-01067"), ("+#", 491701234567, "+491701234567"),
        ("000-00-0000", 12345678, "012-34-5678"), ("#,##0.00", 1067, "1067"), ("0.00", 7, "7"), ("0", 7, "7"),
    ],
)  # fmt: skip
async def test_numbers_keep_the_zeros_that_a_workbook_shows(code, value, shown):
    """Workbooks often store a postcode as a formatted number."""
    async with running_platform() as platform:
        event = await platform.open_event(
            **AMPLE_CAPACITY, form={"questions": [{"key": "it", "label": "It"}]}
        )
        await import_file(platform, event, workbook_with_formatted_number(code, value), XLSX)
        assert [answers for _, _, answers in await registered_people(platform, event)] == [{"it": shown}]


async def test_numbers_keep_the_zeros_that_libreoffice_shows():
    """ODS files store the displayed text beside the value."""
    table = [["Name", "E-Mail", "Ticket", "It"], ["Ada", "ada@example.org", "std", 1067]]
    content = ods(table, shown={1067: "01067"})
    async with running_platform() as platform:
        event = await platform.open_event(
            **AMPLE_CAPACITY, form={"questions": [{"key": "it", "label": "It"}]}
        )
        await import_file(platform, event, content, ODS)
        assert [answers for _, _, answers in await registered_people(platform, event)] == [{"it": "01067"}]


async def test_last_name_first_is_reordered_if_the_whole_column_uses_it():
    async with running_platform() as platform:
        event = await platform.open_event(**AMPLE_CAPACITY)
        table = [
            ["Name", "E-Mail", "Ticket"],
            ["Müller, Hans", "h@example.org", "std"],
            ["King, Ada", "a@example.org", "std"],
        ]
        await import_file(platform, event, delimited(table).encode())
        assert [name for name, _, _ in await registered_people(platform, event)] == [
            "Hans Müller",
            "Ada King",
        ]
    assert not last_names_first(["King, PhD", "Ada King, née Byron"])
    assert not last_names_first(["Hans Müller", "King, Ada"])


@pytest.mark.parametrize(
    ("heading", "second_name_cell"),
    [("Name, Vorname", "Ada King"), ("Nachname und Vorname", "Ada King"), ("Name", "")],
)
async def test_total_row_does_not_prevent_reordering_names(heading, second_name_cell):
    """The heading may give the name order. Otherwise only rows with an e-mail address are considered."""
    async with running_platform() as platform:
        event = await platform.open_event(**AMPLE_CAPACITY)
        table = [
            [heading, "E-Mail", "Ticket"],
            ["Müller, Hans", "h@example.org", "std"],
            [second_name_cell or "King, Ada", "a@example.org", "std"],
            ["Total", "", "2"],
        ]
        await import_file(platform, event, delimited(table).encode())
        assert [name for name, _, _ in await registered_people(platform, event)] == [
            "Hans Müller",
            "Ada King",
        ]


async def test_rows_without_required_answers_are_imported_with_warnings_on_request():
    async with running_platform() as platform:
        form = {"questions": [{"key": "rules", "label": "Rules", "kind": "consent", "required": True}]}
        event = await platform.open_event(**AMPLE_CAPACITY, form=form)
        content = b"Name,E-Mail,Ticket\nAda,a@example.org,std\nAda,a@example.org,std\n"
        rows, _ = await import_file(platform, event, content)
        assert [row["result"] for row in rows] == ["invalid", "invalid"]
        rows, _ = await import_file(platform, event, content, query="?unanswered=accept")
        assert [row["result"] for row in rows] == ["accepted", "accepted"]
        faults = [[warning["fault"] for warning in row["warnings"]] for row in rows]
        assert faults == [["is not answered"], ["is not answered", "is also in row 2"]]


def test_every_question_kind_is_accounted_for():
    """This fails when a kind is added, as a reminder to support it in imports."""
    tested_kinds = "text choice boolean long_text multiple number date country email phone consent permission"
    assert {kind.value for kind in QuestionKind} == {*tested_kinds.split(), "yes_no", "file"}
