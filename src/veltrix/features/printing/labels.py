"""Paper sizes, and the geometry of the label sheets on which badges are printed."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final, NamedTuple

from veltrix.foundation.web.operations import QueryParam
from veltrix.foundation.web.problems import invalid_query

A4: Final = (210.0, 297.0)
LETTER: Final = (215.9, 279.4)
_INCH: Final = 25.4
_SIZE: Final = re.compile(r"(\d{2,3})x(\d{2,3})", re.ASCII)
_SIDE_MIN_MM: Final = 30
_SIDE_MAX_MM: Final = 420


_PAPERS: Final = {"a4": "a4", "letter": "us-letter"}
PAPER_PARAM: Final = QueryParam(
    "paper", "Size of the pages.", {"type": "string", "enum": [*_PAPERS], "default": "a4"}
)


def parse_paper(query: Mapping[str, str]) -> str:
    """Return the chosen paper, as Typst calls it. Raises `Problem`."""
    paper = _PAPERS.get(query.get("paper", "a4"))
    if paper is None:
        raise invalid_query("paper", "wrong_value", expected=", ".join(_PAPERS))
    return paper


class LabelSheet(NamedTuple):
    """A page of equal labels, in millimetres from its top left corner. `across` and `down` are the horizontal
    and vertical pitch: label size plus gap."""

    page_width: float
    page_height: float
    width: float
    height: float
    columns: int
    rows: int
    left: float
    top: float
    across: float
    down: float


def _centred(
    page: tuple[float, float],
    label: tuple[float, float],
    columns: int,
    rows: int,
    gap: tuple[float, float] = (0, 0),
) -> LabelSheet:
    """Return a sheet whose labels have the same margin on both sides."""
    across = label[0] + gap[0]
    down = label[1] + gap[1]
    left = (page[0] - across * columns + gap[0]) / 2
    top = (page[1] - down * rows + gap[1]) / 2
    return LabelSheet(*page, *label, columns, rows, left, top, across, down)


LABEL_SHEETS: Final = {
    "L7160": _centred(A4, (63.5, 38.1), columns=3, rows=7, gap=(2.5, 0)),
    "L7163": _centred(A4, (99.1, 38.1), columns=2, rows=7, gap=(2.5, 0)),
    "L4785": _centred(A4, (80, 50), columns=2, rows=5, gap=(15, 5)),
    "5160": _centred(LETTER, (2.625 * _INCH, _INCH), columns=3, rows=10, gap=(0.125 * _INCH, 0)),
    "5163": _centred(LETTER, (4 * _INCH, 2 * _INCH), columns=2, rows=5, gap=(0.1875 * _INCH, 0)),
    "5395": _centred(
        LETTER, (3.375 * _INCH, 7 / 3 * _INCH), columns=2, rows=4, gap=(0.375 * _INCH, _INCH / 6)
    ),
}
"""Sheets by Avery's product numbers, which other makers use too."""
DEFAULT_LABELS: Final = "L4785"
LABELS_PATTERN: Final = f"^({'|'.join(LABEL_SHEETS)}|[0-9]{{2,3}}x[0-9]{{2,3}})$"
"""What `find_label_sheet` accepts."""


def preview_sheet(sheet: LabelSheet) -> LabelSheet:
    """Return a page with two labels of this size, one below the other."""
    gap = min(sheet.width, sheet.height) * 0.06
    page = (sheet.width + 2 * gap, 2 * sheet.height + 3 * gap)
    return _centred(page, (sheet.width, sheet.height), columns=1, rows=2, gap=(0, gap))


def find_label_sheet(name: str) -> LabelSheet | None:
    """Return the sheet with this product number or, for a size in millimetres such as `90x55`, a page with
    one label. None if the name is invalid."""
    match = _SIZE.fullmatch(name)
    if match is None:
        return LABEL_SHEETS.get(name)
    width, height = map(float, match.groups())
    if not all(_SIDE_MIN_MM <= side <= _SIDE_MAX_MM for side in (width, height)):
        return None
    return _centred((width, height), (width, height), columns=1, rows=1)
