"""Recovers digits that exist only in a cell's number format, such as the post code 01067, which a workbook
stores as 1067 with the format 00000.

The workbook library returns only values, so this module parses the XML of .xlsx and .ods files itself.
"""

from __future__ import annotations

import re
import zipfile
from collections.abc import Callable, Mapping
from io import BytesIO
from posixpath import join, normpath
from typing import Any, Final
from xml.etree import ElementTree
from xml.parsers import expat

from veltrix.foundation.spreadsheets.cells import column_index

DisplayedCells = Mapping[tuple[int, int], str]
"""Displayed texts by zero-based row and column."""
_LITERAL: Final = re.compile(r'"[^"]*"|\\.|\[[^\]]*\]|[_*].')
"""The parts of a number format that are not digits: quoted or escaped text, brackets and padding."""
_PADDING_FORMAT: Final = re.compile(
    r"[^0#?.,%/EeGgyYmMdDhHsSaAbB;@]*"  # a prefix without the format codes of numbers, dates, times or text
    r"(?:0[-0 ()/\x01]*){2,}"  # then two or more zeros, with optional separators and literals
    r"|\+[0#]+"  # or a plus sign and digits, as for a phone number
)
"""A format such as `00000` or `+0`, after each literal was replaced by the character U+0001."""
_READ_BYTES: Final = 256 * 1024


def padded_cells(raw: bytes, file_format: str, sheet: str) -> DisplayedCells:
    """The displayed text of the cells whose format adds zeros or signs to an integer."""
    with zipfile.ZipFile(BytesIO(raw)) as archive:
        names = set(archive.namelist())
        if file_format == "ods":
            return _ods_cells(archive, sheet)
        if file_format != "xlsx" or "xl/styles.xml" not in names:
            return {}
        formats = _padding_formats(archive)
        path = _sheet_path(archive, sheet) if formats else ""
        return _xlsx_cells(archive, path, formats) if path in names else {}


def _local_name(name: str) -> str:
    return name.rpartition("}")[2].rpartition(":")[2]


def _padding_formats(archive: zipfile.ZipFile) -> dict[str, str]:
    """Return the number formats that add leading zeros or a plus sign, by style index."""
    formats_by_id: dict[str, str] = {}
    formats_by_style: dict[str, str] = {}
    for part in ElementTree.fromstring(archive.read("xl/styles.xml")):  # noqa: S314 - in a limited process
        if _local_name(part.tag) == "numFmts":
            formats_by_id = {
                number_format.get("numFmtId", ""): number_format.get("formatCode", "")
                for number_format in part
            }
        elif _local_name(part.tag) == "cellXfs":
            for number, style in enumerate(part):
                pattern = formats_by_id.get(style.get("numFmtId", ""), "").split(";")[0]
                if _PADDING_FORMAT.fullmatch(_LITERAL.sub("\x01", pattern)):
                    formats_by_style[str(number)] = pattern
    return formats_by_style


def _sheet_path(archive: zipfile.ZipFile, sheet: str) -> str:
    """The path of a sheet's XML in the archive; empty if it is not found."""
    try:
        book = ElementTree.fromstring(archive.read("xl/workbook.xml"))  # noqa: S314 - as above
        links = ElementTree.fromstring(archive.read("xl/_rels/workbook.xml.rels"))  # noqa: S314 - as above
    except KeyError:
        return ""
    targets = {relationship.get("Id"): relationship.get("Target", "") for relationship in links}
    for element in book.iter():
        if _local_name(element.tag) == "sheet" and element.get("name") == sheet:
            link = next((value for name, value in element.items() if _local_name(name) == "id"), None)
            return normpath(join("/xl", targets.get(link, ""))).lstrip("/")
    return ""


def _xlsx_cells(archive: zipfile.ZipFile, path: str, formats: Mapping[str, str]) -> DisplayedCells:
    cells: dict[tuple[int, int], str] = {}
    row = column = -1
    # `value` is None except while the parser is inside a number that has one of the `formats`.
    style, value = "", None

    def begin(name: str, attributes: dict[str, str]) -> None:
        nonlocal row, column, style, value
        tag = _local_name(name)
        # `c` is a cell and `v` its value. The attributes are reference (`r`), style (`s`) and type (`t`).
        if tag == "row":
            row = int(attributes["r"]) - 1 if "r" in attributes else row + 1
            column = -1
        elif tag == "c":
            letters = attributes.get("r", "").rstrip("0123456789")
            column = column_index(letters.upper()) if letters else column + 1
            style = attributes.get("s", "") if attributes.get("t", "n") == "n" else ""
        elif tag == "v" and style in formats:
            value = ""

    def text(content: str) -> None:
        nonlocal value
        if value is not None:
            value += content

    def end(name: str) -> None:
        nonlocal value
        if value is not None and _local_name(name) == "v":
            displayed = apply_number_format(value, formats[style])
            if displayed:
                cells[row, column] = displayed
            value = None

    _parse_xml(archive, path, begin, text, end)
    return cells


def apply_number_format(value: str, number_format: str) -> str:
    """An integer as its number format displays it; empty for negative or fractional values."""
    try:
        number = float(value)
    except ValueError:
        return ""
    if number < 0 or not number.is_integer():
        return ""
    digits = list(str(int(number)))
    reversed_chars = []
    # Split the format for positive numbers (before any `;`) into literals and single characters.
    parts = re.findall(r'"[^"]*"|\\.|\[[^\]]*\]|[_*].|.', number_format.split(";", maxsplit=1)[0])
    first_digit_index = next((index for index, part in enumerate(parts) if part in ("0", "#")), 0)
    # Fill the placeholders from the right. When the digits run out, `0` shows a zero and `#` nothing. The
    # leftmost placeholder takes all remaining digits.
    for index in range(len(parts) - 1, -1, -1):
        part = parts[index]
        if part in ("0", "#"):
            padding = "0" if part == "0" else ""
            reversed_chars.append(digits.pop() if digits else padding)
            if index == first_digit_index:
                reversed_chars.extend(reversed(digits))
        elif not part.startswith(("[", "_", "*")):
            reversed_chars.append(part.strip('"') if part[0] == '"' else part[-1])
    return "".join(reversed(reversed_chars)).strip()


def _ods_cells(archive: zipfile.ZipFile, sheet: str) -> DisplayedCells:
    """An .ods file stores each cell's displayed text next to its value, so no format needs to be applied."""
    cells: dict[tuple[int, int], str] = {}
    row, column, row_repeat, column_repeat = -1, -1, 1, 1
    in_sheet, value, displayed = False, "", ""

    def begin(name: str, attributes: dict[str, str]) -> None:
        nonlocal row, column, row_repeat, column_repeat, in_sheet, value, displayed
        tag = _local_name(name)
        if tag == "table":
            in_sheet = attributes.get("table:name") == sheet
            row, row_repeat = -1, 1
        elif tag == "table-row":
            row += row_repeat
            column, column_repeat = -1, 1
            row_repeat = int(attributes.get("table:number-rows-repeated", 1))
        elif tag in ("table-cell", "covered-table-cell"):
            column += column_repeat
            column_repeat = int(attributes.get("table:number-columns-repeated", 1))
            value = attributes.get("office:value", "") if in_sheet else ""
            displayed = ""

    def text(content: str) -> None:
        nonlocal displayed
        if value:
            displayed += content

    def end(name: str) -> None:
        nonlocal value
        if value and _local_name(name) == "table-cell":
            text = displayed.strip()
            if text.isdigit() and text[0] == "0" and len(text) > 1 and float(value) == int(text):
                cells[row, column] = text
            value = ""

    _parse_xml(archive, "content.xml", begin, text, end)
    return cells


def _parse_xml(
    archive: zipfile.ZipFile,
    path: str,
    begin: Callable[[str, dict[str, str]], Any],
    text: Callable[[str], Any],
    end: Callable[[str], Any],
) -> None:
    parser = expat.ParserCreate()
    parser.StartElementHandler, parser.CharacterDataHandler, parser.EndElementHandler = begin, text, end
    with archive.open(path) as content:
        while part := content.read(_READ_BYTES):
            parser.Parse(part)
