"""Tests of exporting registrations as XLSX workbooks and CSV files.

`by=seat` gives one row per ticket. The format `excel` is CSV adapted for spreadsheets, and `readable` is a
workbook with translated labels. A ticket costs €25.
"""

from __future__ import annotations

import csv
import io
import re
import zipfile
from datetime import datetime, timedelta
from zoneinfo import ZoneInfo

import msgspec
import pytest
from python_calamine import CalamineWorkbook

from tests.support.imports.sheets import XLSX
from tests.support.payments.transfers import TRANSFER_PAYMENT, order_by_transfer
from tests.support.platform import order_body, parse_ndjson, running_platform
from veltrix.foundation.spreadsheets.column_types import ColumnType
from veltrix.foundation.spreadsheets.xlsx_writer import Column, SheetSpec, write_export

pytestmark = pytest.mark.extended

QUESTIONS = [{"key": "phone", "label": "Phone"}, {"key": "zip", "label": "Post code"}]
ANSWERS = {"phone": "01701234567", "zip": "01067"}


async def export_workbook(platform, event, query, file_format="xlsx"):
    """Export a workbook and return its rows, keyed by heading, and its bytes."""
    response = await platform.organizer.get(f"/v1/events/{event}/export?format={file_format}&{query}")
    assert response.headers["content-type"] == XLSX
    head, *rows = (
        CalamineWorkbook.from_filelike(io.BytesIO(response.content)).get_sheet_by_index(0).to_python()
    )
    return [dict(zip(head, row, strict=True)) for row in rows], response.content


async def test_workbook_cells_have_the_right_types():
    """Leading zeros are kept, user text never becomes a formula, and times are in the event's time zone."""
    async with running_platform() as platform:
        event = await platform.open_event(form={"questions": QUESTIONS})
        await platform.register(event, order_body("Ada", answers=ANSWERS) | {"metadata": {"note": "=1+1"}})
        (row,), content = await export_workbook(platform, event, "by=seat&metadata=note")
        assert (row["answers.phone"], row["answers.zip"], row["metadata.note"]) == (*ANSWERS.values(), "=1+1")
        assert (row["price"], row["currency"]) == (25.0, "EUR")
        (row,), _ = await export_workbook(platform, event, "by=registration")
        now = datetime.now(ZoneInfo("Europe/Berlin")).replace(tzinfo=None)
        assert abs(row["decided_at"] - now) < timedelta(minutes=5)
        with zipfile.ZipFile(io.BytesIO(content)) as archive:
            sheet = archive.read("xl/worksheets/sheet1.xml").decode()
            assert 'state="frozen"' in sheet
            assert "<f>" not in sheet
            assert '"EUR"' in archive.read("xl/styles.xml").decode().replace("&quot;", '"')


def test_amounts_are_decimal():
    """0.07 as a float would be 0.07000000000000001 in the file."""
    spec = SheetSpec(
        [Column("price", ColumnType.PRICE), Column("rate", ColumnType.NUMBER)], "UTC", currency="EUR"
    )
    written = io.BytesIO()
    rows = [spec, *([cents, cents / 100] for cents in range(1000))]
    write_export(io.BytesIO(b"\n".join(msgspec.json.encode(row) for row in rows)), written, "")
    with zipfile.ZipFile(written) as archive:
        sheet = archive.read("xl/worksheets/sheet1.xml").decode()
    assert max(len(value) for value in re.findall("<v>([^<]+)</v>", sheet)) == len("9.99")


async def test_export_has_balances_in_major_units_for_xlsx_and_minor_units_for_csv():
    async with running_platform() as platform:
        event = await platform.open_event(**TRANSFER_PAYMENT)
        ada = await order_by_transfer(platform, event, "Ada", tickets=2)
        await platform.organizer.post(f"/v1/registrations/{ada['id']}/payments", json={"amount_minor": 1250})
        (row,), _ = await export_workbook(platform, event, "by=registration")
        assert [row[name] for name in ("total", "paid", "due", "currency")] == [50.0, 12.5, 37.5, "EUR"]
        text = (await platform.organizer.get(f"/v1/events/{event}/export?format=csv")).text
        (row,) = csv.DictReader(io.StringIO(text))
        assert [row[name] for name in ("total_minor", "paid_minor", "due_minor")] == ["5000", "1250", "3750"]
        assert row["reference"] == ada["payment"]["reference"]


async def test_readable_export_uses_translated_labels():
    async with running_platform() as platform:
        event = await platform.open_event(
            **TRANSFER_PAYMENT
            | {
                "pools": [{"key": "main", "capacity": 9}],
                "categories": [
                    {"key": "std", "title": "Standard", "price": {"amount_minor": 2500, "currency": "EUR"}},
                    {"key": "dinner", "title": "Dinner", "addon_to": ["std"]},
                ],
                "form": {
                    "questions": [
                        {"key": "car", "label": "By car?", "kind": "boolean"},
                        {"key": "size", "label": "Size", "kind": "choice", "choices": {"s": "Small"}},
                    ]
                },
            }
        )
        tickets = [{"category": "std", "addons": ["dinner"]}, {"category": "std"}]
        created = await platform.register(
            event, order_body("Ada", answers={"car": True, "size": "s"}) | {"seats": tickets}
        )
        ada = created.json()["registration"]
        await platform.organizer.post(f"/v1/registrations/{ada['id']}/payments", json={"amount_minor": 1250})
        platform.organizer.headers["accept-language"] = "de"
        (row,), _ = await export_workbook(platform, event, "by=registration", "readable")
        assert (row["Tickets"], row["Status"]) == ("2 × Standard, Dinner", "Reserviert")
        assert (row["Bezahlt"], row["Noch offen"]) == (12.5, 37.5)
        assert row["Zahlungsreferenz"] == ada["payment"]["reference"]
        assert row["Zahlungen"] == "12,50\xa0€ manuell erfasst"
        assert (row["By car?"], row["Size"]) == ("Ja", "Small")
        rows, _ = await export_workbook(platform, event, "by=seat", "readable")
        assert [(ticket_row["Ticket"], ticket_row["Extras"]) for ticket_row in rows] == [
            ("Standard", "Dinner"),
            ("Standard", ""),
        ]


async def test_an_exported_workbook_can_be_imported():
    async with running_platform() as platform:
        event, other = [await platform.open_event(form={"questions": QUESTIONS}) for _ in range(2)]
        await platform.register(event, order_body("Ada", 2, answers=ANSWERS))
        _, content = await export_workbook(platform, event, "by=registration")
        report = await platform.organizer.post(
            f"/v1/events/{other}/imports", content=content, headers={"content-type": XLSX}
        )
        assert parse_ndjson(report.text)[-1]["summary"]["accepted"] == 1
        (row,) = (await platform.organizer.get(f"/v1/events/{other}/registrations")).json()["items"]
        assert (len(row["seats"]), row["answers"]) == (2, ANSWERS)


async def test_csv_for_spreadsheets_keeps_digits():
    """Text that looks like a number gets a leading apostrophe, which the import removes."""
    async with running_platform() as platform:
        event = await platform.open_event(form={"questions": QUESTIONS})
        await platform.register(event, order_body("Ada", answers=ANSWERS))
        path = f"/v1/events/{event}/export?format="
        text = (await platform.organizer.get(f"{path}excel")).content.decode("utf-8-sig")
        (row,) = csv.DictReader(io.StringIO(text))
        assert (row["answers.phone"], row["answers.zip"]) == ("'01701234567", "'01067")
        assert row["seats"] == "1"
        (row,) = csv.DictReader(io.StringIO((await platform.organizer.get(f"{path}csv")).text))
        assert row["answers.zip"] == "01067"
        other = await platform.open_event(form={"questions": QUESTIONS})
        query = "?unknown_columns=ignore"
        await platform.organizer.post(
            f"/v1/events/{other}/imports{query}", content=text, headers={"content-type": "text/csv"}
        )
        (row,) = (await platform.organizer.get(f"/v1/events/{other}/registrations")).json()["items"]
        assert row["answers"] == ANSWERS


@pytest.mark.parametrize("file_format", ["ndjson", "csv", "excel", "xlsx"])
async def test_tickets_of_a_cancelled_registration_are_exported_as_cancelled(file_format):
    async with running_platform() as platform:
        event = await platform.open_event()
        created = (await platform.register(event, order_body("Ada"))).json()
        await platform.public.post(f"/v1/registrations/{created['link']}/cancel")
        response = await platform.organizer.get(f"/v1/events/{event}/export?by=seat&format={file_format}")
        if file_format == "xlsx":
            ((row,), _) = await export_workbook(platform, event, "by=seat")
        elif file_format == "ndjson":
            (row,) = parse_ndjson(response.text)
        else:
            (row,) = csv.DictReader(io.StringIO(response.content.decode("utf-8-sig")))
        assert row["status"] == "cancelled"


@pytest.mark.parametrize("by", ["registration", "seat"])
async def test_numeric_answers_are_exported_as_numbers(by):
    async with running_platform() as platform:
        event = await platform.open_event(
            form={"questions": [{"key": "age", "label": "Age", "kind": "number"}]}
        )
        assert (await platform.register(event, order_body("Ada", answers={"age": 36}))).status_code == 201
        (row,), _ = await export_workbook(platform, event, f"by={by}")
        assert row["answers.age"] == 36
