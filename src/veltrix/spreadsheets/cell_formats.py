"""Numbers in workbooks that show more than their value, such as the post code 01067, which is stored as 1067
with the format 00000."""

from __future__ import annotations

import re
import zipfile
from collections.abc import Callable, Mapping
from io import BytesIO
from posixpath import join, normpath
from typing import Any, Final
from xml.etree import ElementTree
from xml.parsers import expat

Shown = Mapping[tuple[int, int], str]
"""Texts by row and column, from 0."""
_LITERAL: Final = re.compile(r'"[^"]*"|\\.|\[[^\]]*\]|[_*].')
_CODE: Final = re.compile(r"[^0#?.,%/EeGgyYmMdDhHsSaAbB;@]*(?:0[-0 ()/\x01]*){2,}|\+[0#]+")
_READ_BYTES: Final = 256 * 1024


def padded_cells(raw: bytes, form: str, sheet: str) -> Shown:
    """The cells of a sheet whose format adds zeros or signs to a whole number, as they are shown."""
    with zipfile.ZipFile(BytesIO(raw)) as archive:
        names = set(archive.namelist())
        if form == "ods":
            return _ods_cells(archive, sheet)
        if form != "xlsx" or "xl/styles.xml" not in names:
            return {}
        formats = _formats(archive)
        path = _path_of(archive, sheet) if formats else ""
        return _xlsx_cells(archive, path, formats) if path in names else {}


def _local(name: str) -> str:
    return name.rpartition("}")[2].rpartition(":")[2]


def _formats(archive: zipfile.ZipFile) -> dict[str, str]:
    """The formats that show a code instead of a quantity, by the number of the cell's style."""
    codes: dict[str, str] = {}
    styles: dict[str, str] = {}
    for part in ElementTree.fromstring(archive.read("xl/styles.xml")):  # noqa: S314 - in a limited process
        if _local(part.tag) == "numFmts":
            codes = {each.get("numFmtId", ""): each.get("formatCode", "") for each in part}
        elif _local(part.tag) == "cellXfs":
            for number, style in enumerate(part):
                code = codes.get(style.get("numFmtId", ""), "").split(";")[0]
                if _CODE.fullmatch(_LITERAL.sub("\x01", code)):
                    styles[str(number)] = code
    return styles


def _path_of(archive: zipfile.ZipFile, sheet: str) -> str:
    """The part of a workbook with this sheet; empty if it is not found."""
    try:
        book = ElementTree.fromstring(archive.read("xl/workbook.xml"))  # noqa: S314 - as above
        links = ElementTree.fromstring(archive.read("xl/_rels/workbook.xml.rels"))  # noqa: S314 - as above
    except KeyError:
        return ""
    targets = {each.get("Id"): each.get("Target", "") for each in links}
    for each in book.iter():
        if _local(each.tag) == "sheet" and each.get("name") == sheet:
            link = next((value for name, value in each.items() if _local(name) == "id"), None)
            return normpath(join("/xl", targets.get(link, ""))).lstrip("/")
    return ""


def _xlsx_cells(archive: zipfile.ZipFile, path: str, formats: Mapping[str, str]) -> Shown:
    found: dict[tuple[int, int], str] = {}
    place, style, value = [-1, -1], "", None

    def begin(name: str, attributes: dict[str, str]) -> None:
        nonlocal style, value
        tag = _local(name)
        if tag == "row":
            place[:] = [int(attributes["r"]) - 1 if "r" in attributes else place[0] + 1, -1]
        elif tag == "c":
            letters = attributes.get("r", "").rstrip("0123456789")
            place[1] = _index(letters) if letters else place[1] + 1
            style = attributes.get("s", "") if attributes.get("t", "n") == "n" else ""
        elif tag == "v" and style in formats:
            value = ""

    def text(content: str) -> None:
        nonlocal value
        if value is not None:
            value += content

    def end(name: str) -> None:
        nonlocal value
        if value is not None and _local(name) == "v":
            shown = with_format(value, formats[style])
            if shown:
                found[place[0], place[1]] = shown
            value = None

    _parse(archive, path, begin, text, end)
    return found


def with_format(value: str, code: str) -> str:
    """A whole number as its format shows it; empty for another number."""
    try:
        number = float(value)
    except ValueError:
        return ""
    if number < 0 or not number.is_integer():
        return ""
    digits, shown = list(str(int(number))), []
    parts = re.findall(r'"[^"]*"|\\.|\[[^\]]*\]|[_*].|.', code.split(";", maxsplit=1)[0])
    first = next((index for index, part in enumerate(parts) if part in ("0", "#")), 0)
    for index in range(len(parts) - 1, -1, -1):
        part = parts[index]
        if part in ("0", "#"):
            shown.append(digits.pop() if digits else "0" if part == "0" else "")
            if index == first:
                shown.extend(reversed(digits))
        elif not part.startswith(("[", "_", "*")):
            shown.append(part.strip('"') if part[0] == '"' else part[-1])
    return "".join(reversed(shown)).strip()


def _index(letters: str) -> int:
    index = 0
    for letter in letters.upper():
        index = index * 26 + ord(letter) - ord("A") + 1
    return index - 1


def _ods_cells(archive: zipfile.ZipFile, sheet: str) -> Shown:
    """In this format every cell has its text too."""
    found: dict[tuple[int, int], str] = {}
    row, column, rows, columns = -1, -1, 1, 1
    inside, value, shown = False, "", ""

    def begin(name: str, attributes: dict[str, str]) -> None:
        nonlocal row, column, rows, columns, inside, value, shown
        tag = _local(name)
        if tag == "table":
            inside, row, rows = attributes.get("table:name") == sheet, -1, 1
        elif tag == "table-row":
            row, column, columns = row + rows, -1, 1
            rows = int(attributes.get("table:number-rows-repeated", 1))
        elif tag in ("table-cell", "covered-table-cell"):
            column += columns
            columns = int(attributes.get("table:number-columns-repeated", 1))
            value = attributes.get("office:value", "") if inside else ""
            shown = ""

    def text(content: str) -> None:
        nonlocal shown
        if value:
            shown += content

    def end(name: str) -> None:
        nonlocal value
        if value and _local(name) == "table-cell":
            text = shown.strip()
            if text.isdigit() and text[0] == "0" and len(text) > 1 and float(value) == int(text):
                found[row, column] = text
            value = ""

    _parse(archive, "content.xml", begin, text, end)
    return found


def _parse(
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
