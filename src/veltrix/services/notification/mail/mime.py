"""Encodes the parts of a mail: texts, headers and attachments.

Thousands of mails share a text such as "Hello <name>, here is your ticket". `EncodedTemplate` encodes the
literal parts once as quoted-printable (RFC 2045), so that each mail only encodes the name.

An encoded line may have at most 76 characters. Each part therefore carries the lengths of its first and last
line. Where two parts would make a line too long, they are joined by a soft line break, which readers remove.
"""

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

LINE_MAX_CHARS: Final = 76  # RFC 2045, 6.7 (5): an encoded line, without its CRLF
SOFT_BREAK: Final = "=\r\n"
BASE64_LINE_BYTES: Final = 57
"""The number of input bytes that fill one base64 line of 76 characters."""

# A blank is a placeholder for a personal value: a name between these two private-use characters, which no
# other text may contain.
BLANK_START: Final = "\ue000"
BLANK_END: Final = "\ue001"
_BLANK: Final = re.compile(f"{BLANK_START}([a-z_]+){BLANK_END}")

_PLAIN_QP: Final = re.compile(r"[!-<>-~](?:[ -<>-~]{0,70}[!-<>-~])?")
"""A short line that encoding leaves unchanged: printable ASCII without `=`, and no space at either end."""
_NEEDS_NO_ESCAPING: Final = re.compile(r"[!#-%(-;?-~](?:[ !#-%(-;?-~]{0,70}[!#-%(-;?-~])?")
"""Like `_PLAIN_QP`, but also without the characters that HTML escapes: quotes, `&`, `<` and `>`."""
_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)


# (quoted-printable text, length of the first line, length of the last line or None for a single line). This
# is a plain tuple for speed, because each mail needs dozens.
Encoded = tuple[str, int, int | None]
NOTHING: Final[Encoded] = ("", 0, None)


def encode_quoted_printable(text: str) -> Encoded:
    """Encode text as quoted-printable, converting all line endings to CRLF."""
    if not text:
        return NOTHING
    if _PLAIN_QP.fullmatch(text):
        return text, len(text), None
    lines = "\r\n".join(text.splitlines())
    if text.endswith(("\n", "\r")):
        lines += "\r\n"
    raw = binascii.b2a_qp(lines.encode(), istext=True).decode("ascii")
    return _reserve_soft_break(measure_lines(raw.replace("\r\n", "\n").replace("\n", "\r\n")))


def measure_lines(text: str) -> Encoded:
    """Wrap quoted-printable text in an `Encoded` tuple by measuring its first and last line."""
    end = text.find("\r\n")
    if end < 0:
        return text, len(text), None
    return text, end, len(text) - text.rfind("\r\n") - 2


def _reserve_soft_break(value: Encoded) -> Encoded:
    """Leave room for a soft break at the end, because the encoder may fill the last line completely."""
    text, first_length, last_length = value
    if (first_length if last_length is None else last_length) < LINE_MAX_CHARS:
        return value
    # Keep a final escape sequence (`=XX`) in one piece.
    split_at = -3 if text[-3] == "=" else -1
    return measure_lines(f"{text[:split_at]}{SOFT_BREAK}{text[split_at:]}")


@lru_cache(maxsize=512)
def _literal(text: str) -> Encoded:
    """Encode a literal part of a template. The temporary "x" keeps a trailing space from being escaped."""
    return measure_lines(encode_quoted_printable(text + "x")[0][:-1]) if text else NOTHING


def encode_plain_and_html(text: str, plain: str | None = None) -> tuple[Encoded, Encoded]:
    """Return the text encoded for a mail's plain text part and for its HTML part.

    `plain` is an alternative for the plain text part. It is ignored if `text` needs no encoding.
    """
    if not text:
        return NOTHING, NOTHING
    if _NEEDS_NO_ESCAPING.fullmatch(text):
        same = text, len(text), None
        return same, same
    return encode_quoted_printable(text if plain is None else plain), encode_quoted_printable(escape(text))


class EncodedTemplate:
    """A text with blanks whose literal parts are encoded."""

    __slots__ = ("_blanks_and_literals", "_first_literal")

    def __init__(self, text: str) -> None:
        # After the first literal, the names of blanks and literals alternate.
        first_literal, *pieces = _BLANK.split(text)
        self._first_literal = _literal(first_literal)
        self._blanks_and_literals = [
            (name, _literal(piece)) for name, piece in zip(pieces[::2], pieces[1::2], strict=True)
        ]

    @property
    def blanks(self) -> frozenset[str]:
        """The names of its blanks."""
        return frozenset(name for name, _ in self._blanks_and_literals)

    def fill(self, values: Mapping[str, Encoded]) -> str:
        """The text with every blank filled. Raises `KeyError` for a blank without a value, which is a bug."""
        text, first_length, last_length = self._first_literal
        out = [text]
        column = first_length if last_length is None else last_length
        for name, literal in self._blanks_and_literals:
            for text, first_length, last_length in (values[name], literal):
                if text:
                    if column and column + first_length >= LINE_MAX_CHARS:
                        out.append(SOFT_BREAK)
                        column = 0
                    out.append(text)
                    column = column + first_length if last_length is None else last_length
        return "".join(out)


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
    text = binascii.b2a_base64(raw, newline=False).decode("ascii")
    return (
        "\r\n".join([text[start : start + LINE_MAX_CHARS] for start in range(0, len(text), LINE_MAX_CHARS)])
        + "\r\n"
    )
