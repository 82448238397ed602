"""Renders organizers' descriptions and messages as HTML or plain text, in linear time.

They are written as Markdown or pasted from a word processor. HTML in them stays text.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import lru_cache
from itertools import chain, repeat
from typing import Final

from markupsafe import Markup, escape

from veltrix.domain import limits
from veltrix.formats.formatting.markdown_blocks import Block, Item, ItemList, Quote, Table, parse_blocks
from veltrix.formats.formatting.markdown_inline import inline_to_html, inline_to_text

_CACHE_SIZE: Final = 500
_WINGDINGS: Final = re.compile("(?<=\\S) ?[\uf04a\uf0b7\uf0df\uf0e0\uf0e8]")
_SYMBOLS: Final = str.maketrans("\uf04a\uf0b7\uf0df\uf0e0\uf0e8", "☺•←→→")
"""Maps the symbol-font characters that Word's autocorrection inserts to their standard Unicode forms."""
_DEFINITION: Final = re.compile(
    r'^\[([^\[\]\n]++)\]: (https?://[^\s<>]{1,500}+)(?: "[^"\n]*+")? *+$', re.MULTILINE
)
_REFERENCE: Final = re.compile(r"\[([^\[\]\n]++)\]\[([^\[\]\n]*+)\]")


@lru_cache(maxsize=_CACHE_SIZE)
def markdown_to_html(text: str) -> Markup:
    """Render as HTML. All headings become `h3`, below the heading of the page's section."""
    return Markup("\n".join(map(_to_html, _parse(text))))  # noqa: S704 - all text in it is escaped


@lru_cache(maxsize=_CACHE_SIZE)
def markdown_to_text(text: str) -> str:
    """Render without markup, for calendars, mails and previews."""
    return "\n\n".join(map(_to_text, _parse(text)))


def _parse(text: str) -> list[Block]:
    text = _WINGDINGS.sub(lambda symbol: symbol[0].translate(_SYMBOLS), "\n".join(text.splitlines()))
    return parse_blocks(_resolve_references(text).split("\n"))


def _resolve_references(text: str) -> str:
    """Turn `[text][label]` into a link. A definition that no link uses stays visible."""
    urls = {label.lower(): url for label, url in _DEFINITION.findall(text)}
    used = set[str]()

    def link(reference: re.Match[str]) -> str:
        label = (reference[2] or reference[1]).lower()
        used.add(label)
        return f"[{reference[1]}]({urls[label]})" if label in urls else reference[0]

    text = _REFERENCE.sub(link, text, limits.TEXT_REFERENCES_MAX)
    return _DEFINITION.sub(lambda definition: "" if definition[1].lower() in used else definition[0], text)


def _to_html(block: Block) -> str:
    if isinstance(block, ItemList):
        items = "".join(map(_item_to_html, block.items))
        first = block.items[0].marker
        if first.number is None:
            return f"<ul>{items}</ul>"
        style = "" if first.style == "1" else f' type="{first.style}"'
        start = "" if first.number == 1 else f' start="{first.number}"'
        return f"<ol{style}{start}>{items}</ol>"
    if isinstance(block, Quote):
        return f"<blockquote>{''.join(map(_to_html, block.blocks))}</blockquote>"
    if isinstance(block, Table):
        return f"<table>{''.join(_rows_to_html(block))}</table>"
    if block.tag == "pre":
        code = escape("\n".join(block.lines))
        return f"<pre><code>{code}</code></pre>"
    return "<hr>" if block.tag == "hr" else f"<{block.tag}>{inline_to_html(block.lines)}</{block.tag}>"


def _item_to_html(item: Item) -> str:
    first, *others = map(_to_html, item.blocks)
    return f"<li>{first.removeprefix('<p>').removesuffix('</p>')}{''.join(others)}</li>"


def _rows_to_html(table: Table) -> Iterator[str]:
    for number, row in enumerate(table.rows):
        tag = "td" if number else "th"
        cells = zip(row, chain(table.alignments, repeat("left")), strict=False)
        yield "<tr>"
        yield from (f'<{tag} align="{side}">{inline_to_html([cell])}</{tag}>' for cell, side in cells)
        yield "</tr>"


def _to_text(block: Block) -> str:
    if isinstance(block, ItemList):
        return "\n".join(_items_to_text(block))
    if isinstance(block, Quote):
        lines = "\n\n".join(map(_to_text, block.blocks)).split("\n")
        return "\n".join(f"> {line}".rstrip() for line in lines)
    if isinstance(block, Table):
        return "\n".join(" | ".join(inline_to_text([cell]) for cell in row) for row in block.rows)
    if block.tag == "pre":
        return "\n".join(block.lines)
    return "---" if block.tag == "hr" else inline_to_text(block.lines)


def _items_to_text(items: ItemList) -> Iterator[str]:
    first = items.items[0].marker
    for number, item in enumerate(items.items, first.number or 0):
        if first.number is None:
            label = "-"
        elif first.style == "1":
            label = f"{number}."
        else:  # letters and Roman numerals stay as typed
            label = item.marker.label
        text = "\n".join(map(_to_text, item.blocks))
        yield f"{label} " + text.replace("\n", "\n" + " " * (len(label) + 1))
