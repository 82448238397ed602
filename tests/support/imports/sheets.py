"""Builds CSV, XLSX and ODS files for import tests, including oversized ones."""

from __future__ import annotations

import csv
import io
import zipfile
from collections.abc import Iterable, Mapping, Sequence
from typing import Any
from xml.sax.saxutils import escape

import xlsxwriter

XLSX = "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet"
ODS = "application/vnd.oasis.opendocument.spreadsheet"
Table = Sequence[Sequence[Any]]


def delimited(
    table: Table, separator: str = ",", line_end: str = "\r\n", quoting: Any = csv.QUOTE_MINIMAL
) -> str:
    """Return the table as CSV text."""
    text = io.StringIO()
    csv.writer(text, delimiter=separator, lineterminator=line_end, quoting=quoting).writerows(table)
    return text.getvalue()


def xlsx(*tables: Table) -> bytes:
    """Return an XLSX workbook with one sheet per table."""
    content = io.BytesIO()
    book = xlsxwriter.Workbook(content, {"in_memory": True, "default_date_format": "yyyy-mm-dd"})
    for table in tables:
        sheet = book.add_worksheet()
        for number, row in enumerate(table):
            for column, cell in enumerate(row):
                if isinstance(cell, str):
                    sheet.write_string(number, column, cell)
                else:
                    sheet.write(number, column, cell)
    book.close()
    return content.getvalue()


def ods(table: Table, *, empty_rows_after: int = 0, shown: Mapping[Any, str] | None = None) -> bytes:
    """Return an ODS workbook. `shown` maps numbers to their displayed text.

    `empty_rows_after` appends one repeated empty row, which is how LibreOffice pads a sheet.
    """
    rows = "".join(
        f"<table:table-row>{''.join(_ods_cell(cell, shown or {}) for cell in row)}</table:table-row>"
        for row in table
    )
    if empty_rows_after:
        rows += f'<table:table-row table:number-rows-repeated="{empty_rows_after}">'
        rows += '<table:table-cell table:number-columns-repeated="16384"/></table:table-row>'
    namespaces = "".join(
        f' xmlns:{short}="urn:oasis:names:tc:opendocument:xmlns:{name}:1.0"'
        for short, name in (("office", "office"), ("table", "table"), ("text", "text"))
    )
    return _zipped(
        {
            "mimetype": ODS,
            "content.xml": f'<?xml version="1.0"?><office:document-content{namespaces}><office:body>'
            f'<office:spreadsheet><table:table table:name="Gäste">{rows}</table:table></office:spreadsheet>'
            "</office:body></office:document-content>",
            "META-INF/manifest.xml": '<?xml version="1.0"?><manifest:manifest '
            'xmlns:manifest="urn:oasis:names:tc:opendocument:xmlns:manifest:1.0">'
            f'<manifest:file-entry manifest:full-path="/" manifest:media-type="{ODS}"/></manifest:manifest>',
        }
    )


def _ods_cell(cell: Any, shown: Mapping[Any, str]) -> str:
    if isinstance(cell, int | float):
        text = f"<text:p>{shown.get(cell, cell)}</text:p>"
        return f'<table:table-cell office:value-type="float" office:value="{cell}">{text}</table:table-cell>'
    text = escape(str(cell))
    return f'<table:table-cell office:value-type="string"><text:p>{text}</text:p></table:table-cell>'


def sparse_xlsx(last: str = "XFD1048576") -> bytes:
    """Return a small workbook that has values only in the cells A1 and `last`."""
    cells = {"A1": "1", last: "1048576"}
    rows = "".join(f'<row r="{row}"><c r="{name}"><v>1</v></c></row>' for name, row in cells.items())
    return _workbook(f"<sheetData>{rows}</sheetData>".encode())


def bomb_xlsx(unpacked_bytes: int, *, declared: bool = True) -> bytes:
    """Return a zip bomb workbook. If `declared` is false, its headers understate the unpacked size."""
    row = b'<row><c t="inlineStr"><is><t>' + b"a" * 1_000 + b"</t></is></c></row>"
    content = _workbook(b"<sheetData>" + row * (unpacked_bytes // len(row)) + b"</sheetData>")
    if declared:
        return content
    with zipfile.ZipFile(io.BytesIO(content)) as archive:
        size = archive.getinfo("xl/worksheets/sheet1.xml").file_size
    return content.replace(size.to_bytes(4, "little"), (1_000).to_bytes(4, "little"))


def _workbook(sheet: bytes) -> bytes:
    """Return an XLSX workbook whose only sheet has this XML content."""
    main = b"http://schemas.openxmlformats.org/spreadsheetml/2006/main"
    with zipfile.ZipFile(io.BytesIO(xlsx([[]]))) as archive:
        parts: dict[str, str | bytes] = {name: archive.read(name) for name in archive.namelist()}
    parts["xl/worksheets/sheet1.xml"] = b'<worksheet xmlns="' + main + b'">' + sheet + b"</worksheet>"
    return _zipped(parts)


def _zipped(parts: dict[str, str | bytes]) -> bytes:
    content = io.BytesIO()
    with zipfile.ZipFile(content, "w", zipfile.ZIP_DEFLATED) as archive:
        for name, part in parts.items():
            archive.writestr(name, part)
    return content.getvalue()


def column(rows: Iterable[dict[str, Any]], name: str) -> list[Any]:
    """Return the value of the field `name` from each row."""
    return [row.get(name) for row in rows]
