"""Reads the text of PDF files."""

from __future__ import annotations

import pypdfium2


def pages_of(response):
    """Return the pages of a PDF."""
    assert response.status_code == 200, response.text
    assert response.headers["content-type"] == "application/pdf"
    return list(pypdfium2.PdfDocument(response.content))


def text_of(page):
    """Return the text on a page, with one space for each break."""
    return " ".join(page.get_textpage().get_text_bounded().split())
