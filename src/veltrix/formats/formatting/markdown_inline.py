"""Renders the markup within a paragraph: emphasis, code, escapes and links.

A CommonMark parser does the work. Text that it would mistake for markup is escaped first: HTML, asterisks
within words (as in the German `Teilnehmer*innen`), file paths and the punctuation in URLs.

The parser is pyromark, which needs under 1 ms for the worst test text of 10,000 characters. mistune would
block the event loop for 56 ms, and markdown-it-py for 188 ms.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import Any, Final

import pyromark
from markupsafe import escape

_LINE_START: Final = "\u205f"
"""A Unicode space that is prefixed to each line, so that the parser recognizes no block markup."""
_PLACEHOLDER_LETTER: Final = "\ufdd0"
"""A noncharacter that counts as a letter. CommonMark needs one beside the stars in `**Price:**10`."""
_REMOVE_PLACEHOLDERS: Final = {ord(_LINE_START): " ", ord(_PLACEHOLDER_LETTER): None}
_TAGS: Final = {"Strong": "b", "Emphasis": "i", "Strikethrough": "s"}
_SCHEME: Final = r"(?i:https?://|mailto:|tel:|www\.)"
_MAIL: Final = r"(?<![\w.+-])[\w.+-]++@\w[\w-]*+(?:\.\w[\w-]*+)+"
# A bare URL. It may contain brackets, as in `?tag[]=1`, unless they begin a Markdown link.
_URL: Final = r"""(?i:https?://|(?<![\w.@/-])www\.)(?:[^\s\[\]<>"*]|\[\w*+\](?!\())++"""
_ADDRESS: Final = re.compile(f"(?P<url>{_URL})|{_MAIL}")
_DESTINATION: Final = re.compile(_SCHEME)
# The pieces of a line that `_escape_text` keeps or escapes, in the order of the alternatives:
# - markup (kept): a code span; a link's end, `](url "title")`; `<url>` or `<mail>`; `~~`; an image's `!`.
# - path (escaped): a Windows path such as `C:\files` or `\\server`.
# - escape (kept): punctuation that the author has already escaped with a backslash.
# - stars: asterisks, which are kept only if they can open or close emphasis.
# - the rest (escaped): bare URLs, e-mail addresses, and special characters outside of the markup above.
_TOKEN: Final = re.compile(
    rf"""
      (?P<markup>
          (?<![\w`])(?:`[^`\n]++`|``(?:[^`\n]|`(?!`))++``|```[^`\n]++```)(?!`)
        | \]\(\ ?(?:{_SCHEME}(?:[^\s()<>"]|\([^\s()<>"]*+\))++|<{_SCHEME}[^<>\n]++>)(?:\ "[^"\n]*+")?\ ?\)
        | (?<!\w)<(?:(?i:https?://|mailto:)[^\s<>]++|{_MAIL})>
        | (?<!~)~~(?!~)
        | (?<![^\s\[])!(?=\[)
      )
    | (?P<path>(?<![\w\\])(?:[A-Za-z]:\\|\\\\(?=\w))[^\s*]*+)
    | (?P<escape>\\[!-/:-@\[-`{{-~])
    | (?P<stars>\*++)
    | {_URL} | {_MAIL} | [<&`~!] | (?<=\])\(
    """,
    re.VERBOSE,
)
_PUNCTUATION: Final = re.compile(r"[!-/:-@\[-`{-~]")
_TRAILING_PUNCTUATION: Final = ".,;:!?'\u2019\u201c\u201d\u00bb\u2026"
"""Punctuation that may follow a URL in a sentence, and is not part of it."""


def inline_to_html(lines: Sequence[str]) -> str:
    parts, links = list[str](), list[str]()
    for kind, value in _events(lines):
        if kind == "text":
            parts.append(escape(value) if links else _link_addresses(value))
        elif kind == "code":
            parts.append(f"<code>{escape(value)}</code>")
        elif kind == "link":
            links.append(value)
            parts.append(_link_start(value))
        elif kind == "link_end":
            links.pop()
            parts.append("</a>")
        else:
            parts.append("<br>\n" if kind == "break" else value)
    return "".join(parts)


def inline_to_text(lines: Sequence[str]) -> str:
    parts = list[str]()
    link_start = 0
    for kind, value in _events(lines):
        if kind == "link":
            link_start = len(parts)
        elif kind == "link_end":
            address = value.removeprefix("mailto:").removeprefix("tel:")
            if "".join(parts[link_start:]) not in (address, value):
                parts.append(f" ({address})")
        elif kind != "tag":
            parts.append(value)
    return "".join(parts)


def _events(lines: Sequence[str]) -> Iterator[tuple[str, str]]:
    """Yield parser events as (kind, value). Images become links, so that nothing loads from other sites.

    The kinds are "text", "code", "break", "tag" (with an HTML tag), and "link" and "link_end" (with the URL).
    """
    source = "\n".join(_LINE_START + _escape_text(line.translate(_REMOVE_PLACEHOLDERS)) for line in lines)
    events: Iterator[Any] = pyromark.events(source, options=pyromark.Options.ENABLE_STRIKETHROUGH)
    links = list[str]()
    previous_kind = ""
    for event in events:
        kind, value = _variant(event)
        if kind in ("Text", "Code", "InlineHtml"):
            yield (
                "code" if kind == "Code" else "text",
                value.replace(_LINE_START, "").replace(_PLACEHOLDER_LETTER, ""),
            )
        elif kind in ("SoftBreak", "HardBreak"):
            yield "break", "\n"
        elif kind in ("Start", "End"):
            name, details = _variant(value)
            if name in _TAGS:
                yield "tag", f"<{'' if kind == 'Start' else '/'}{_TAGS[name]}>"
            elif name in ("Link", "Image") and kind == "Start":
                # Push the URL on the stack of open links. A nested or disallowed link gets "", so that only
                # its text is shown.
                links.append("" if links else _destination(details))
                if links[-1]:
                    yield "link", links[-1]
            elif name in ("Link", "Image") and (url := links.pop()):
                if previous_kind == "Start":  # the link has no text, so show its URL
                    yield "text", url
                yield "link_end", url
        previous_kind = kind


def _variant(value: Any) -> tuple[str, Any]:
    """Split one of the parser's enum values, a string or a one-item dict, into its name and payload."""
    return (value, None) if isinstance(value, str) else next(iter(value.items()))


def _destination(link: dict[str, str]) -> str:
    """The URL of a link; empty unless it leads to a website, a mailbox or a phone."""
    url = f"mailto:{link['dest_url']}" if link["link_type"] == "Email" else link["dest_url"]
    return _with_scheme(url) if _DESTINATION.match(url) else ""


def _with_scheme(url: str) -> str:
    return f"https://{url}" if url[:4].lower() == "www." else url


def _escape_text(line: str) -> str:
    """Backslash-escape the punctuation in a line that is not meant as markup."""
    italic = bold = False  # whether earlier stars in the line have opened such emphasis

    def replacement(token: re.Match[str]) -> str:
        nonlocal italic, bold
        text = token[0]
        if token["markup"] or token["escape"]:
            return text
        if token["stars"]:
            before, after = line[token.start() - 1 : token.start()], line[token.end() : token.end() + 1]
            if text == "**":  # always markup, even within a word
                closes = bold
                bold = not closes and bool(after.strip())
                if closes:
                    return _PLACEHOLDER_LETTER + text
                return text + _PLACEHOLDER_LETTER if bold else text
            # Other stars are markup only at the start or end of a word. "***" is both italic and bold.
            opens = bool(after.strip()) and not before.isalnum()
            closes = (italic or (bold and len(text) > 1)) and bool(before.strip()) and not after.isalnum()
            if opens or closes:
                italic = not closes
                if len(text) > 1:
                    bold = not closes
                return text
        return _PUNCTUATION.sub(r"\\\g<0>", text)

    return _TOKEN.sub(replacement, line)


def _link_addresses(text: str) -> str:
    """The text as HTML, with its URLs and e-mail addresses as links."""
    parts = list[str]()
    end = 0
    for match in _ADDRESS.finditer(text):
        address = match[0].rstrip(_TRAILING_PUNCTUATION)
        if "(" not in address:
            address = address.rstrip(f"){_TRAILING_PUNCTUATION}")
        elif address.endswith("))") and address.count(")") > address.count("("):
            address = address[:-1]
        url = _with_scheme(address) if match["url"] else f"mailto:{address}"
        parts += escape(text[end : match.start()]), _link_start(url), escape(address), "</a>"
        end = match.start() + len(address)
    return "".join([*parts, escape(text[end:])])


def _link_start(url: str) -> str:
    """Return the opening tag of a link. It opens a new tab, so that a half-filled form is kept."""
    return f'<a href="{escape(url)}" target="_blank" rel="noopener nofollow">'
