"""Encodes the parts of a mail: texts, headers and attachments."""

from __future__ import annotations

import base64
import binascii
import re
from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
from email.utils import format_datetime
from functools import lru_cache
from html import escape
from typing import Final

from veltrix.domain import limits
from veltrix.formats.formatting.sanitizing import composed, is_right_to_left, sanitize_line

BASE64_LINE_BYTES: Final = 57
"""The number of input bytes that fill one base64 line of 76 characters."""

# A blank is a placeholder for a personal value: a name between these two private-use characters, which no
# other text may contain.
BLANK_START: Final = "\ue000"
BLANK_END: Final = "\ue001"
_BLANK: Final = re.compile(f"{BLANK_START}([a-z_]+){BLANK_END}")

_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)


def quoted_printable(text: str) -> str:
    """Encode a whole text as quoted-printable (RFC 2045), converting all line endings to CRLF."""
    lines = text.encode().replace(b"\r\n", b"\n").replace(b"\r", b"\n")
    return binascii.b2a_qp(lines).replace(b"\n", b"\r\n").decode("ascii")


def plain_and_html(text: str, plain: str | None = None) -> tuple[str, str]:
    """Return a value for a mail's plain text and for its HTML. `plain` replaces it in the plain text."""
    return text if plain is None else plain, escape(text)


class TextWithBlanks:
    """A text that many mails share, such as "Hello <name>, here is your ticket"."""

    __slots__ = ("_pieces",)

    def __init__(self, text: str) -> None:
        self._pieces = _BLANK.split(text)  # literal texts and the names of blanks alternate

    @property
    def blanks(self) -> frozenset[str]:
        """The names of its blanks."""
        return frozenset(self._pieces[1::2])

    def fill(self, values: Mapping[str, str]) -> str:
        """The text with every blank filled. Raises `KeyError` for a blank without a value, which is a bug."""
        pieces = self._pieces.copy()
        pieces[1::2] = [values[name] for name in pieces[1::2]]
        return "".join(pieces)


def blank(name: str) -> str:
    """The placeholder of a personal value while a template is rendered for all recipients."""
    return f"{BLANK_START}{name}{BLANK_END}"


def fill_blanks(text: str, values: Mapping[str, str]) -> str:
    """Replace the blanks that are named in `values`, and leave the other blanks in place."""
    return _BLANK.sub(lambda match: values.get(match[1], match[0]), text)


def without_blanks(text: str) -> str:
    """A text without the two characters that mark blanks."""
    return (
        text.replace(BLANK_START, "").replace(BLANK_END, "")
        if BLANK_START in text or BLANK_END in text
        else text
    )


def clean(text: str) -> str:
    """Sanitize user input into one line that is safe anywhere in a mail.

    Older stored texts may be unsanitized.
    """
    if text.isascii() and text.isprintable() and "  " not in text:
        return text.strip()
    return " ".join(composed(sanitize_line(composed(without_blanks(text)))).split())


def isolate_right_to_left(text: str) -> str:
    """Wrap right-to-left text in Unicode isolates, so that it does not reorder the rest of its line."""
    return f"\u2068{text}\u2069" if is_right_to_left(text) else text


_PHRASE: Final = re.compile(r"[A-Za-z0-9!#$%&'*+/=?^_`{|}~ -]{1,60}")
"""A display name that needs no quotes. 60 characters leave room on the line for the header's name."""
_QUOTABLE: Final = re.compile(r"[ -~]{1,60}")
_WORD_BYTES: Final = 45  # an encoded word has at most 75 characters (RFC 2047, 2), 12 of them around the data
_FIRST_WORD_BYTES: Final = 36  # the first shares its line with the header's name


def phrase(text: str) -> str:
    """A display name for a header: bare, quoted, or in encoded words (RFC 5322, RFC 2047), folded."""
    text = clean(text)[: limits.NAME_MAX_CHARS]
    if "=?" not in text:  # mail programs would take it for the start of an encoded word
        if _PHRASE.fullmatch(text):
            return text
        if _QUOTABLE.fullmatch(text):
            escaped = text.replace("\\", "\\\\").replace('"', '\\"')
            return f'"{escaped}"'
    return encoded_words(text)


def encoded_words(text: str) -> str:
    """Text as encoded words (UTF-8 in base64), one a line, with no character split between two."""
    words: list[str] = []
    rest = text.encode("utf-8", "replace")
    while rest:
        end = min(_WORD_BYTES if words else _FIRST_WORD_BYTES, len(rest))
        # Do not split before a UTF-8 continuation byte.
        while end < len(rest) and rest[end] & 0xC0 == 0x80:
            end -= 1
        words.append(f"=?utf-8?b?{base64.b64encode(rest[:end]).decode('ascii')}?=")
        rest = rest[end:]
    return "\r\n ".join(words)


def encode_unstructured(text: str) -> str:
    """Encode an unstructured header value, such as a subject. Short ASCII text needs no encoding."""
    text = clean(text)
    if text.isascii() and len(text) <= 60 and "=?" not in text:
        return text
    return encoded_words(text)


def mailbox(name: str, addr: str) -> str:
    """`name <address>` for a header, folded if the line would be long."""
    display_name = phrase(name)
    if not display_name:
        return addr
    last_line_length = len(display_name) - display_name.rfind("\n") - 1
    # 66 characters leave room on the line for the header's name and the angle brackets.
    return f"{display_name}\r\n <{addr}>" if last_line_length + len(addr) > 66 else f"{display_name} <{addr}>"


@lru_cache(maxsize=1_024)
def date_header(second: int) -> str:
    """Format a Unix timestamp as the value of a Date header, in UTC."""
    return format_datetime(_EPOCH + timedelta(seconds=second))


def base64_lines(raw: bytes) -> str:
    """Bytes as base64 in lines of 76 characters, each ended by CRLF."""
    return base64.encodebytes(raw).decode().replace("\n", "\r\n")
