"""Reads the text of PDF files."""

from __future__ import annotations

import pypdfium2


def pages_of(answer):
    """The pages of a PDF."""
    assert answer.status_code == 200, answer.text
    assert answer.headers["content-type"] == "application/pdf"
    return list(pypdfium2.PdfDocument(answer.content))


def text_of(page):
    """The text on a page, with one space for each break."""
    return " ".join(page.get_textpage().get_text_bounded().split())
