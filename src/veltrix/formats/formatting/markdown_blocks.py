"""Splits formatted text into paragraphs, lists and other blocks.

The syntax is Markdown's, but the rules are for people who do not know it: indentation never makes code,
a line after a list is a paragraph, and lists may come from a word processor.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Final

from veltrix.domain import limits
from veltrix.formats.formatting.list_markers import BULLET, Marker, indentation, list_markers

_HEADING: Final = re.compile(r"#{1,6}\s++(.+)")
_RULE: Final = re.compile(r"([-*_])(?:\s*+\1){2,}+")
"""A horizontal rule, such as "---" or "* * *"."""
_UNDERLINE: Final = re.compile(r"={3,}|-{3,}")
_FENCE: Final = re.compile(r"`{3,}+[^`]*|~~~\w*")
_QUOTE: Final = re.compile(r">(?![>\s]*+(?:=|[0-9]++(?![.)]\s)))")
"""A ">" that starts a quote. It matches "> Hello" and "> 1. Step", but not "> 10 people" or ">= 5"."""
_COLUMN: Final = re.compile(r":?-+:?")
"""A cell in the line below a table's header, such as "---" or ":-:"."""
_CELL_BORDER: Final = re.compile(r"(?<!\\)\|")


@dataclass(slots=True)
class Text:
    """A paragraph (`p`), heading (`h3`), code block (`pre`) or rule (`hr`)."""

    tag: str
    lines: list[str]


@dataclass(slots=True)
class Table:
    """A table whose first row is the header. An alignment is `left`, `center` or `right`."""

    alignments: list[str]
    rows: list[list[str]]


@dataclass(slots=True)
class Quote:
    blocks: list[Block]


@dataclass(slots=True)
class Item:
    marker: Marker
    indent: int
    blocks: list[Block]


@dataclass(slots=True)
class ItemList:
    items: list[Item] = field(default_factory=list)


Block = Text | Table | Quote | ItemList


def parse_blocks(lines: Sequence[str], depth: int = 0) -> list[Block]:
    return _Parser(lines, depth).parse()


class _Parser:
    def __init__(self, lines: Sequence[str], depth: int) -> None:
        self._lines = lines
        self._stripped = [line.strip() for line in lines]
        self._markers = [*list_markers(lines), None]  # by line; padded for looking ahead from the last line
        self._last_position = {line: position for position, line in enumerate(self._stripped)}
        self._depth = depth
        self._blocks: list[Block] = []
        self._open_items: list[Item] = []  # the items around the current line, outermost first
        self._paragraph: Text | None = None

    def parse(self) -> list[Block]:
        position = 0
        while position < len(self._lines):
            line = self._stripped[position]
            marker = self._markers[position]
            end = position + 1
            if not line:
                self._paragraph = None
            elif self._is_underline(position):
                assert self._paragraph is not None
                self._paragraph.tag, self._paragraph = "h3", None
            elif marker and not _RULE.fullmatch(line):
                self._add_item(marker, indentation(self._lines[position]))
            elif parsed := self._block_at(position):
                block, end = parsed
                self._close_items(position)
                self._container().append(block)
                self._paragraph = None
            else:
                self._add_text(position)
            position = end
        return self._blocks

    def _container(self) -> list[Block]:
        return self._open_items[-1].blocks if self._open_items else self._blocks

    def _close_items(self, position: int) -> None:
        """Close the items that this line is not indented under by at least two columns."""
        indent = indentation(self._lines[position])
        while self._open_items and indent < self._open_items[-1].indent + 2:
            self._open_items.pop()
            self._paragraph = None

    def _is_underline(self, position: int) -> bool:
        if self._open_items or self._paragraph is None or len(self._paragraph.lines) > 1:
            return False
        title = self._paragraph.lines[0]
        return not title.endswith((".", ",")) and bool(_UNDERLINE.fullmatch(self._stripped[position]))

    def _add_text(self, position: int) -> None:
        line = self._stripped[position]
        # In a list pasted from a word processor, an item's second line has no indentation. Such a line stays
        # in its item if another item follows, unless its colon introduces a new list.
        within_list = self._paragraph and self._markers[position + 1] and not line.endswith(":")
        if not (within_list and self._open_items and self._open_items[-1].marker.pasted):
            self._close_items(position)
        if self._paragraph is None:
            self._paragraph = Text("p", [])
            self._container().append(self._paragraph)
        self._paragraph.lines.append(line)

    def _add_item(self, marker: Marker, indent: int) -> None:
        del self._open_items[min(self._level(marker, indent), limits.TEXT_NESTING_MAX - 1) :]
        container = self._container()
        items = container[-1] if container else None
        if not isinstance(items, ItemList) or not _continues(items, marker):
            items = ItemList()
            container.append(items)
        self._paragraph = Text("p", [marker.text])
        items.items.append(Item(marker, indent, [self._paragraph]))
        self._open_items.append(items.items[-1])

    def _level(self, marker: Marker, indent: int) -> int:
        """Return a new item's nesting depth.

        Text from Word has no indentation, so the marker style decides.
        """
        # An item is nested in every open item that is indented at least two columns less.
        outer = sum(item.indent + 2 <= indent for item in self._open_items)
        peers = [item.marker for item in self._open_items[outer:] if item.indent <= indent + 1]
        styles = [peer.style for peer in peers]
        if marker.style in styles:
            return outer + styles.index(marker.style)
        # A new style starts a sublist. Plain bullets and numbers do so only inside a list that continues.
        if marker.style not in (BULLET, "1") or any(peer.continued for peer in peers):
            return outer + len(peers)
        return outer

    def _block_at(self, start: int) -> tuple[Block, int] | None:
        """The block other than a list or paragraph that starts at this line, and the line after it."""
        line = self._stripped[start]
        if _RULE.fullmatch(line):
            return Text("hr", []), start + 1
        if heading := _HEADING.fullmatch(line):
            unclosed = heading[1].rstrip("#")
            return Text("h3", [unclosed.rstrip() if unclosed.endswith(" ") else heading[1]]), start + 1
        if _FENCE.fullmatch(line):
            fence = line[: len(line) - len(line.lstrip(line[0]))]
            is_closed_later = self._last_position.get(fence, 0) > start
            if is_closed_later:
                end = self._stripped.index(fence, start + 1)
                indent = indentation(self._lines[start])
                code = [
                    text[min(indent, len(text) - len(text.lstrip())) :]
                    for text in self._lines[start + 1 : end]
                ]
                return Text("pre", code), end + 1
        if _QUOTE.match(line) and line.strip("> ") and self._depth < limits.TEXT_NESTING_MAX:
            end = start
            while end < len(self._lines) and self._stripped[end].startswith(">"):
                end += 1
            quoted = [text[1:].removeprefix(" ") for text in self._stripped[start:end]]
            return Quote(parse_blocks(quoted, self._depth + 1)), end
        return self._table_at(start)

    def _table_at(self, start: int) -> tuple[Block, int] | None:
        head = self._stripped[start : start + 2]
        if len(head) < 2 or not all("|" in line for line in head):
            return None
        header, columns = map(_cells, head)
        if len(header) != len(columns) or not all(map(_COLUMN.fullmatch, columns)):
            return None
        end = start + 2
        while end < len(self._lines) and "|" in self._stripped[end]:
            end += 1
        alignments = [_alignment(column) for column in columns]
        return Table(alignments, [header, *map(_cells, self._stripped[start + 2 : end])]), end


def _continues(items: ItemList, marker: Marker) -> bool:
    """Whether an item with this marker belongs to the list, as a further bullet or as the next number."""
    first = items.items[0].marker
    if first.number is None or marker.number is None:
        return first.number is None and marker.number is None
    all_ones = marker.number == items.items[-1].marker.number == 1  # Markdown allows "1." throughout
    return marker.style == first.style and (all_ones or marker.number == first.number + len(items.items))


def _alignment(column: str) -> str:
    if not column.endswith(":"):
        return "left"
    return "center" if column.startswith(":") else "right"


def _cells(row: str) -> list[str]:
    cells = _CELL_BORDER.split(row.removeprefix("|").removesuffix("|"))
    return [cell.strip().replace("\\|", "|") for cell in cells]
