"""Simplifies a mail's HTML for a preview within a page, removing styles and images."""

from __future__ import annotations

import re
from html.parser import HTMLParser
from typing import Final

from markupsafe import Markup, escape

_ALLOWED_TAGS: Final = frozenset(
    "p div br hr b i s strong em del code pre h3 ul ol li blockquote table thead tbody tr th td".split()  # noqa: SIM905 - shorter
)
_RENAMED: Final = {"a": "u"}
"""Tag replacements: links become underlined text in a preview."""
_LETTER_FRAME: Final = re.compile(r"\A.*?</h1>|</?(?:div|table|tbody|thead|td|th)\b[^>]*>|<tr>", re.DOTALL)
"""What precedes a letter's text, and the tags that only arrange the text."""


class _Simplifier(HTMLParser):
    def __init__(self) -> None:
        super().__init__()
        self.parts: list[str] = []

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        start = dict(attrs).get("start") or ""
        if name := _output_tag(tag):
            self.parts.append(f'<{name} start="{start}">' if start.isdecimal() else f"<{name}>")

    def handle_endtag(self, tag: str) -> None:
        if (name := _output_tag(tag)) and name not in ("br", "hr"):
            self.parts.append(f"</{name}>")

    def handle_data(self, data: str) -> None:
        self.parts.append(escape(data))


def _output_tag(tag: str) -> str:
    """Return the tag to write in place of `tag`, or an empty string to drop the tag."""
    return tag if tag in _ALLOWED_TAGS else _RENAMED.get(tag, "")


def mail_body(html: str) -> Markup:
    """The text of a mail, with its paragraphs, emphasis, lists and tables."""
    simplifier = _Simplifier()
    simplifier.feed(html)
    simplifier.close()
    return Markup("".join(simplifier.parts).strip())  # noqa: S704 - text is escaped, and tags are written anew


def letter_body(html: str) -> Markup:
    """Like `mail_body`, for a mail in the standard layout, whose tables only arrange the text."""
    return mail_body(_LETTER_FRAME.sub(" ", html).replace("</tr>", "<p></p>"))
