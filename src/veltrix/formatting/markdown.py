"""Formatted text: the part of Markdown that organizers use in descriptions.

Paragraphs, line breaks, `**bold**`, `*italic*`, lists with `-` or `1.`, `# headings` and `[links](https://…)`.
Web and e-mail addresses become links by themselves. Everything else stays as it was typed: HTML, indentation,
and the star in "Besucher*innen", which Markdown would take for italics. The time grows with the length alone.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from functools import lru_cache
from typing import Final, NamedTuple

from markupsafe import Markup, escape

_KEPT: Final = 500
_HEADING: Final = re.compile(r"\s*#{1,4}\s+(\S.*)")
_ITEM: Final = re.compile(r"\s*(?:[-*\u2022\u2013]|(\d{1,3})[.)])\s+(\S.*)")
_INLINE: Final = re.compile(
    r"""
      \[(?P<text>[^\[\]]+)\]\((?P<to>(?:https?://|mailto:|tel:)[^\s()\[\]<>"]+)\)
    | (?P<url>(?:https?://|(?<![\w.@/-])www\.)[^\s\[\]<>"*]+)
    | (?P<mail>(?<![\w.+-])[\w.+-]+@\w[\w-]*(?:\.\w[\w-]*)+)
    | \*\*(?P<bold>[^\s*](?:[^*]*[^\s*])?)\*\*
    | (?<![\w*])\*(?P<italic>[^\s*](?:[^*]*[^\s*])?)\*(?![\w*])
    """,
    re.VERBOSE,
)
_AFTER: Final = ".,;:!?'\u2019\u201c\u201d\u00bb\u2026"
"""What follows an address in a sentence, and is no part of it."""


class _Block(NamedTuple):
    """Lines that belong together: `h3`, `ul`, `ol` or `p`."""

    kind: str
    lines: list[str]


@lru_cache(maxsize=_KEPT)
def as_html(text: str) -> Markup:
    """A text as HTML. Its headings are below those of a section."""
    return Markup("\n").join(map(_html, _blocks(text)))


def as_plain(text: str) -> str:
    """A text without its marks, for calendars, mails and previews."""
    return "\n\n".join(map(_plain, _blocks(text)))


def _blocks(text: str) -> Iterator[_Block]:
    block = _Block("", [])
    for line in text.splitlines():
        heading, item = _HEADING.fullmatch(line), _ITEM.fullmatch(line)
        kind, shown = "p" if line.strip() else "", line.strip()
        if heading is not None:
            kind, shown = "h3", heading[1]
        elif item is not None and item[1] is None:
            kind, shown = "ul", item[2]
        elif item is not None and int(item[1]) == (len(block.lines) if block.kind == "ol" else 0) + 1:
            kind, shown = "ol", item[2]  # other numbers are part of the text: "3. October"
        if kind == block.kind != "h3":
            block.lines.append(shown)
            continue
        if block.kind:
            yield block
        block = _Block(kind, [shown])
    if block.kind:
        yield block


def _html(block: _Block) -> Markup:
    lines = [_shown(line, _marked) for line in block.lines]
    if block.kind in ("ul", "ol"):
        inside = Markup("").join(Markup("<li>{}</li>").format(line) for line in lines)
    else:
        inside = Markup("<br>\n").join(lines)
    return Markup("<{0}>{1}</{0}>").format(block.kind, inside)


def _plain(block: _Block) -> str:
    lines = [str(_shown(line, _unmarked).unescape()) for line in block.lines]
    if block.kind == "ul":
        lines = [f"- {line}" for line in lines]
    elif block.kind == "ol":
        lines = [f"{number}. {line}" for number, line in enumerate(lines, 1)]
    return "\n".join(lines)


def _shown(line: str, marked: Callable[[re.Match[str]], Markup]) -> Markup:
    """A line, with what `marked` makes of each mark and address in it."""
    made, end = [], 0
    for found in _INLINE.finditer(line):
        made += [escape(line[end : found.start()]), marked(found)]
        end = found.end()
    return Markup("").join([*made, escape(line[end:])])


def _marked(found: re.Match[str]) -> Markup:
    """What a mark or an address becomes on a page."""
    if found["to"]:
        return _link(found["to"], found["text"].strip("*"))
    if found["mail"]:
        return _link(f"mailto:{found['mail']}", found["mail"])
    if found["url"]:
        address = found["url"].rstrip(_AFTER)
        if "(" not in address:
            address = address.rstrip(f"){_AFTER}")
        whole = address if address.startswith("http") else f"https://{address}"
        return _link(whole, address) + found["url"][len(address) :]
    kind = "b" if found["bold"] else "i"
    return Markup("<{0}>{1}</{0}>").format(kind, _shown(found["bold"] or found["italic"], _marked))


def _unmarked(found: re.Match[str]) -> Markup:
    """What a mark or an address becomes in plain text."""
    if found["to"]:
        return escape(
            f"{found['text'].strip('*')} ({found['to'].removeprefix('mailto:').removeprefix('tel:')})"
        )
    if found["bold"] or found["italic"]:
        return _shown(found["bold"] or found["italic"], _unmarked)
    return escape(found[0])


def _link(address: str, text: str) -> Markup:
    """A link that opens beside the page, so that a form on it stays."""
    return Markup('<a href="{}" target="_blank" rel="noopener nofollow">{}</a>').format(address, text)
