"""Renders the manual's Markdown as HTML. Anchors follow Git hosts' conventions, so links work in both."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass
from functools import cache
from html import unescape
from typing import Final

import pyromark
from markupsafe import Markup

from veltrix.formats.manual import MANUAL

_HEADING: Final = re.compile(r"<h([1-6])>(.*?)</h\1>")
_ALIGNMENT: Final = re.compile(r'(<t[hd]) style="text-align: \w+"')
"""Matches the inline style of table cells, which the content security policy forbids."""


@dataclass(frozen=True, slots=True)
class Section:
    heading: str
    anchor: str
    text: str


@dataclass(frozen=True, slots=True)
class Page:
    html: Markup
    sections: tuple[Section, ...]

    @property
    def title(self) -> str:
        return self.sections[0].heading


@cache
def all_pages() -> Mapping[str, Page]:
    """The pages by path, such as "operators/backup.md"."""
    return {
        file.relative_to(MANUAL).as_posix(): _render(file.read_text(encoding="utf-8"))
        for file in sorted(MANUAL.rglob("*.md"))
    }


def _render(source: str) -> Page:
    html = _ALIGNMENT.sub(r"\1", pyromark.html(source, options=pyromark.Options.ENABLE_TABLES))
    html = html.replace("<table>", '<table tabindex="0">')  # a wide table scrolls, also by keyboard
    # Splitting gives three items for each heading: its level, its text, and the HTML up to the next heading.
    parts = _HEADING.split(html)[1:]
    sections, rendered, uses = list[Section](), list[str](), Counter[str]()
    for level, heading, body in zip(parts[::3], parts[1::3], parts[2::3], strict=True):
        slug = re.sub(r"[^\w\- ]", "", _plain(heading).lower()).replace(" ", "-")
        anchor = f"{slug}-{uses[slug]}" if uses[slug] else slug
        uses[slug] += 1
        sections.append(Section(_plain(heading), anchor, _plain(body)))
        rendered.append(f'<h{level} id="{anchor}">{heading}</h{level}>{body}')
    return Page(Markup("".join(rendered)), tuple(sections))  # noqa: S704 - the project's own files


def _plain(html: str) -> str:
    """Return the text without tags. A space before `</td>` and `</th>` keeps table cells apart."""
    return " ".join(unescape(re.sub(r"<[^>]*>", "", html.replace("</t", " </t"))).split())
