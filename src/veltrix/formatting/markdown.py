"""Renders the subset of Markdown that organizers use in descriptions, as HTML or plain text, in linear time.

Paragraphs, line breaks, `**bold**`, `*italic*`, lists with `-` or `1.`, `# headings` and
`[links](https://…)`. URLs and e-mail addresses are linked automatically. Everything else stays as typed:
HTML, indentation, and the star in "Besucher*innen", which Markdown would take for italics.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from functools import lru_cache
from typing import Final, NamedTuple

from markupsafe import Markup, escape

_CACHE_SIZE: Final = 500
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
_TRAILING_PUNCTUATION: Final = ".,;:!?'\u2019\u201c\u201d\u00bb\u2026"
"""Punctuation that may follow a URL in a sentence, and is not part of it."""


class _Block(NamedTuple):
    """Lines that belong together: `h3`, `ul`, `ol` or `p`."""

    kind: str
    lines: list[str]


@lru_cache(maxsize=_CACHE_SIZE)
def markdown_to_html(text: str) -> Markup:
    """Render as HTML. All headings become `h3`, below the heading of the page's section."""
    return Markup("\n").join(map(_block_to_html, _blocks(text)))


def markdown_to_text(text: str) -> str:
    """Render without markup, for calendars, mails and previews."""
    return "\n\n".join(map(_block_to_text, _blocks(text)))


def _blocks(text: str) -> Iterator[_Block]:
    block = _Block("", [])
    for line in text.splitlines():
        heading, item = _HEADING.fullmatch(line), _ITEM.fullmatch(line)
        kind, content = "p" if line.strip() else "", line.strip()
        if heading is not None:
            kind, content = "h3", heading[1]
        elif item is not None and item[1] is None:
            kind, content = "ul", item[2]
        elif item is not None and int(item[1]) == (len(block.lines) if block.kind == "ol" else 0) + 1:
            kind, content = "ol", item[2]  # other numbers are part of the text: "3. October"
        if kind == block.kind != "h3":
            block.lines.append(content)
            continue
        if block.kind:
            yield block
        block = _Block(kind, [content])
    if block.kind:
        yield block


def _block_to_html(block: _Block) -> Markup:
    lines = [_render_inline(line, _inline_to_html) for line in block.lines]
    if block.kind in ("ul", "ol"):
        inside = Markup("").join(Markup("<li>{}</li>").format(line) for line in lines)
    else:
        inside = Markup("<br>\n").join(lines)
    return Markup("<{0}>{1}</{0}>").format(block.kind, inside)


def _block_to_text(block: _Block) -> str:
    lines = [str(_render_inline(line, _inline_to_text).unescape()) for line in block.lines]
    if block.kind == "ul":
        lines = [f"- {line}" for line in lines]
    elif block.kind == "ol":
        lines = [f"{number}. {line}" for number, line in enumerate(lines, 1)]
    return "\n".join(lines)


def _render_inline(line: str, render: Callable[[re.Match[str]], Markup]) -> Markup:
    """Escape a line, and convert its inline markup and addresses with `render`."""
    parts, end = [], 0
    for match in _INLINE.finditer(line):
        parts += [escape(line[end : match.start()]), render(match)]
        end = match.end()
    return Markup("").join([*parts, escape(line[end:])])


def _inline_to_html(match: re.Match[str]) -> Markup:
    if match["to"]:
        return _link(match["to"], match["text"].strip("*"))
    if match["mail"]:
        return _link(f"mailto:{match['mail']}", match["mail"])
    if match["url"]:
        address = match["url"].rstrip(_TRAILING_PUNCTUATION)
        if "(" not in address:
            address = address.rstrip(f"){_TRAILING_PUNCTUATION}")
        url = address if address.startswith("http") else f"https://{address}"
        return _link(url, address) + match["url"][len(address) :]
    tag = "b" if match["bold"] else "i"
    return Markup("<{0}>{1}</{0}>").format(
        tag, _render_inline(match["bold"] or match["italic"], _inline_to_html)
    )


def _inline_to_text(match: re.Match[str]) -> Markup:
    if match["to"]:
        return escape(
            f"{match['text'].strip('*')} ({match['to'].removeprefix('mailto:').removeprefix('tel:')})"
        )
    if match["bold"] or match["italic"]:
        return _render_inline(match["bold"] or match["italic"], _inline_to_text)
    return escape(match[0])


def _link(address: str, text: str) -> Markup:
    """A link that opens in a new tab, so that a half-filled form on the page is kept."""
    return Markup('<a href="{}" target="_blank" rel="noopener nofollow">{}</a>').format(address, text)
