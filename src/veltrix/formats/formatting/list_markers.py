"""Recognizes the lines that are list items, as people type them and as word processors copy them."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass
from functools import cache
from typing import Final

from babel.dates import get_month_names

BULLET: Final = "bullet"
_SUB_BULLETS: Final = dict.fromkeys("o◦○\uf06f", "circle") | dict.fromkeys("§▪■\uf0a7\uf06e", "square")
# Word's bullets are characters of the fonts Symbol and Wingdings: private-use ones, or letters like Ø.
# A `bullet` always marks an item. A `sign` or a `number`, such as "o", "3." or "(a)", may be ordinary text.
_ITEM: Final = re.compile(
    r"""
    (?: (?P<bullet>[•●◦○▪■‣⁃·∙\uf021-\uf0ff]|[-*–](?=\s))
      | (?P<sign>[o§+Øüvq—➢➤►▶❖◆◇□✓✔→])(?=\s)
      | (?P<bracket>\()?(?P<number>[0-9]{1,3}|[a-zA-Z]|[ivx]{2,5}|[IVX]{2,5})(?(bracket)\)|[.)])(?=\s)
    ) (?P<gap>\s*+)(?P<text>.+)
    """,
    re.VERBOSE,
)
_ROMAN: Final = {
    "x" * tens + ones: 10 * tens + value
    for tens in range(3)
    for value, ones in enumerate(("i", "ii", "iii", "iv", "v", "vi", "vii", "viii", "ix", "x"), 1)
}
_FOOTNOTE_REFERENCE: Final = re.compile(r"\S\*(?!\w)")
_DATE_REST: Final = re.compile(r"(?:\S{1,3} ?\d\d?\. ?)?(?:(?P<month>[^\W\d]+)|\d\d?\.)")
"""What follows the day in "3. Oktober", "3. 10." and "3. bis 5. Oktober"."""


@dataclass(slots=True)
class Marker:
    """A bullet or number that may begin a list item."""

    style: str
    """A kind of bullet, or one of the numbering styles 1, a, A, i and I."""
    number: int | None
    label: str
    """The marker's text, such as "3." or "*"."""
    text: str
    """The rest of the line."""
    pasted: bool
    """Whether a tab or wide gap follows the marker, as in text from a word processor."""
    certain: bool
    """Whether this is known to be a list marker rather than, say, a date or an initial."""
    continued: bool = False
    """Whether an item with the next number follows in the same list."""


def indentation(line: str) -> int:
    return len(line[: len(line) - len(line.lstrip())].expandtabs(4))


def list_markers(lines: Sequence[str]) -> list[Marker | None]:
    """Return each line's list marker, or None for a line that is not a list item.

    An ambiguous marker is accepted only if a neighbouring item confirms that there is a list. For example,
    "2. Lunch" alone is ordinary text, but becomes an item if "3. Talks" follows.
    """
    markers: list[Marker | None] = []
    # The most recent (marker, section number), by style and then by indentation.
    last_markers: dict[str, dict[int, tuple[Marker, int]]] = {}
    section = 0
    previous = None
    for line in lines:
        marker = _parse_marker(line.strip(), last_markers)
        indent = indentation(line)
        markers.append(marker)
        if marker is None:
            # Ordinary text starts a new section, unless it is indented by two or more spaces.
            if line.strip() and indent < 2:
                section = section + 1
                previous = None
            continue
        last_by_indent = last_markers.setdefault(marker.style, {})
        # The previous item of this level may have one more space, as " 9." has above "10.".
        sibling, sibling_section = last_by_indent.get(indent) or last_by_indent.get(indent + 1) or (None, -1)
        if marker.number is None and previous and not marker.certain:
            # Two "+" lines confirm each other. "o", "§" and an indented "+" are sub-bullets if they follow an
            # item, but not before a digit, as in "§ 5".
            if marker.label == previous.label == "+":
                marker.certain = previous.certain = True
            elif marker.label in "o§" or (marker.label == "+" and indent):
                marker.certain = previous.certain and not marker.text[0].isdigit()
        elif sibling and sibling.number is not None and marker.number == sibling.number + 1:
            # Consecutive numbers confirm each other, but "3. May" and "4. May" are dates, and "A. Smith" and
            # "B. Jones" are names. If only one looks like a date, the lines must be adjacent.
            date_count = _is_date(sibling) + _is_date(marker)
            is_next_line = markers[-2] is sibling
            may_be_same_list = sibling_section == section and not (_is_name(sibling) and _is_name(marker))
            if date_count:
                is_confirmed = date_count == 1 and is_next_line
            else:
                is_confirmed = may_be_same_list or sibling.certain
            if is_confirmed:
                marker.certain = sibling.certain = True
                sibling.continued = sibling_section == section
        last_by_indent[indent], previous = (marker, section), marker
    _unmark_footnote(lines, markers)
    return [marker if marker and marker.certain else None for marker in markers]


def _unmark_footnote(lines: Sequence[str], markers: Sequence[Marker | None]) -> None:
    """Treat a text's only `* item` as a footnote if a single star above refers to it."""
    starred = [(index, marker) for index, marker in enumerate(markers) if marker and marker.label == "*"]
    if len(starred) == 1:
        index, marker = starred[0]
        marker.certain = not any(
            line.count("*") == 1 and _FOOTNOTE_REFERENCE.search(line) for line in lines[:index]
        )


def _is_name(marker: Marker) -> bool:
    """Whether the marker may be an initial with a last name, as in "A. Müller (cash desk)"."""
    words = re.split(r"[,:(]| [-–] ", marker.text, maxsplit=1)[0].split()
    return marker.style == "A" and marker.label.endswith(".") and all(word[0].isupper() for word in words)


def _parse_marker(line: str, last_markers: dict[str, dict[int, tuple[Marker, int]]]) -> Marker | None:
    item = _ITEM.fullmatch(line)
    if item is None:
        return None
    label = line[: item.start("gap")]
    text = item["text"]
    number = item["number"]
    pasted = "\t" in item["gap"] or len(item["gap"]) > 2
    if number is None:
        if text.startswith(label) and not item["gap"]:  # a decoration such as "•••"
            return None
        return Marker(
            _SUB_BULLETS.get(label, BULLET), None, label, text, pasted, certain=pasted or not item["sign"]
        )
    if number.isdigit():
        marker = Marker("1", int(number), f"{int(number)}.", text, pasted, certain="\t" in item["gap"])
        # Without a tab, a number is certain if it is 1 or has a wide gap, unless it is "(1)" or a date.
        marker.certain |= (marker.number == 1 or pasted) and not item["bracket"] and not _is_date(marker)
        return marker
    letter_style, roman_style = ("a", "i") if number.islower() else ("A", "I")
    position = ord(number[0]) - ord(letter_style) + 1
    # "i", "v" and "x" are Roman numerals, unless they continue a lettered list, as "i" does after "h".
    is_letter = len(number) == 1 and (
        number.lower() not in _ROMAN
        or any(earlier.number == position - 1 for earlier, _ in last_markers.get(letter_style, {}).values())
    )
    if is_letter:
        return Marker(letter_style, position, label, text, pasted, certain=pasted)
    value = _ROMAN.get(number.lower())
    return None if value is None else Marker(roman_style, value, label, text, pasted, certain=pasted)


def _is_date(marker: Marker) -> bool:
    rest = _DATE_REST.match(marker.text.lstrip("*_")) if marker.style == "1" else None
    return rest is not None and (rest["month"] is None or rest["month"].lower() in _month_names())


@cache
def _month_names() -> frozenset[str]:
    return frozenset(
        name.lower().rstrip(".")
        for locale in ("de", "de_AT", "en", "fr")
        for width in ("wide", "abbreviated")
        for name in get_month_names(width, locale=locale).values()
    )
