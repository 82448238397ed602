"""Extracts a file's content as JSON, independent of compression, layout and creation time."""

from __future__ import annotations

import csv
import hashlib
import io
import zipfile
from contextlib import closing
from typing import Any
from xml.etree import ElementTree as ET

import pypdfium2
import zxingcpp
from PIL import Image
from python_calamine import CalamineWorkbook


def content_of(file: bytes) -> Any:
    """Extract the content of a PDF, archive, workbook, QR code, XML or CSV file. Other images are hashed."""
    if file.startswith(b"%PDF"):
        return _pdf(file)
    if file.startswith(b"PK"):
        return _archive(file)
    is_png = file.startswith(b"\x89PNG")
    if is_png and (codes := zxingcpp.read_barcodes(Image.open(io.BytesIO(file)).convert("L"))):
        return {"qr_code": " ".join(code.text for code in codes)}
    if is_png or b"<svg" in file[:200]:
        return {"sha256": hashlib.sha256(file).hexdigest()}
    if file.startswith(b"<?xml"):
        return _element(ET.fromstring(file))
    return _rows(file.decode())


def _rows(text: str) -> list[dict[str, Any]]:
    """Parse comma- or semicolon-separated text into dicts."""
    text = text.lstrip("\ufeff")
    delimiter = max(",;", key=text.partition("\n")[0].count)
    return list(csv.DictReader(io.StringIO(text, newline=""), delimiter=delimiter, restkey="more"))


def _pdf(file: bytes) -> dict[str, Any]:
    with closing(pypdfium2.PdfDocument(file)) as document:
        texts = [page.get_textpage().get_text_range() for page in document]
    return {"pages": [{"text": " ".join(text.split())} for text in texts]}


def _archive(file: bytes) -> dict[str, Any]:
    with zipfile.ZipFile(io.BytesIO(file)) as archive:
        files = {name: archive.read(name) for name in archive.namelist()}
    if "xl/workbook.xml" not in files:
        return {name: content_of(content) for name, content in files.items()}
    workbook = CalamineWorkbook.from_filelike(io.BytesIO(file))
    return {name: _sheet(workbook.get_sheet_by_name(name).to_python()) for name in workbook.sheet_names}


def _sheet(rows: list[list[Any]]) -> list[dict[str, str]]:
    """Key each row's cells by column heading, so that a new column does not shift the others."""
    if not rows:
        return []
    top = [str(cell) for cell in rows[0]]
    headings = [text if top.count(text) == 1 else f"{text} {column}" for column, text in enumerate(top)]
    return [dict(zip(headings, map(str, row), strict=True)) for row in rows]


def _element(element: ET.Element) -> Any:
    """Convert an XML element to its text, or to a dict of attributes and children."""
    if not len(element) and not element.attrib:
        return element.text or ""
    content: dict[str, Any] = {f"@{name}": value for name, value in element.attrib.items()}
    if not len(element):
        content["text"] = element.text or ""
    for child in element:
        content.setdefault(child.tag.rpartition("}")[2], []).append(_element(child))
    return content
