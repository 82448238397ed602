"""The cursor of `GET /v1/changes`: a list of numbers, packed into a short text that is safe in a URL."""

from __future__ import annotations

import base64
import binascii
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Final

from veltrix.domain import limits
from veltrix.formats.encoding.url_tokens import decode_base64url
from veltrix.foundation.web.problems import Problem

_HEADER: Final = (1, 0)
"""The format's version. Clients store their cursors, so this format must stay readable."""
_NUMBER_MAX: Final = 2**63 - 1


@dataclass(slots=True)
class ChangeCursor:
    """A client's position in each source of changes."""

    numbers: list[int] = field(default_factory=list)

    def at(self, index: int) -> int:
        """Return the number at this index. A source that was never read is at 0."""
        return self.numbers[index] if index < len(self.numbers) else 0

    def advance(self, index: int, position: int) -> None:
        """Record that a source was read up to `position`."""
        self.numbers.extend([0] * (index + 1 - len(self.numbers)))
        self.numbers[index] = position


def encode_cursor(cursor: ChangeCursor) -> str:
    numbers = [*_HEADER, *cursor.numbers]
    return base64.urlsafe_b64encode(b"".join(map(_encode_leb128, numbers))).decode().rstrip("=")


def decode_cursor(text: str) -> ChangeCursor:
    """Decode a cursor. Raises `Problem` bad_cursor."""
    if len(text) > limits.FACTS_CURSOR_MAX_CHARS or not text.isascii():
        raise Problem("bad_cursor")
    try:
        decoded = list(_decode_leb128(decode_base64url(text, validate=True)))
    except (ValueError, binascii.Error):
        raise Problem("bad_cursor") from None
    header, numbers = decoded[: len(_HEADER)], decoded[len(_HEADER) :]
    if tuple(header) != _HEADER:
        raise Problem("bad_cursor")
    return ChangeCursor(numbers)


def _encode_leb128(number: int) -> bytes:
    """Encode a number with 7 bits per byte, the lowest first. A set high bit means that more bytes follow."""
    groups = []
    while number > 0x7F:
        groups.append(number & 0x7F | 0x80)
        number >>= 7
    return bytes([*groups, number])


def _decode_leb128(raw: bytes) -> Iterator[int]:
    number, shift = 0, 0
    for byte in raw:
        number |= (byte & 0x7F) << shift
        shift += 7
        if number > _NUMBER_MAX:
            raise ValueError("a number is too large")
        if not byte & 0x80:
            yield number
            number, shift = 0, 0
    if shift:
        raise ValueError("the last number breaks off")
