"""Derives single-use access codes from the event's key, and recognizes them. They are never stored.

A code has 12 characters in three groups, such as `K7QM-3F9T-XA2B`: 45 bits of a keyed hash of batch and
number, and the number in 15 bits, masked by another hash.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from veltrix.domain.events.event import CodeBatch
from veltrix.formats.encoding.encryption import KeyedHashes
from veltrix.formats.formatting.codes import compact_code

_ALPHABET: Final = "0123456789ABCDEFGHJKMNPQRSTVWXYZ"
_LOOKALIKES: Final = str.maketrans({"O": "0", "I": "1", "L": "1"})
_CHARS: Final = 12
_NUMBER_BITS: Final = 15
_TAG_BITS: Final = 45
NUMBERS_MAX: Final = 1 << _NUMBER_BITS


def derive_code(hashes: KeyedHashes, batch: str, number: int) -> str:
    """The code with this number in the batch."""
    tag = _tag(hashes, batch, number)
    value = (tag << _NUMBER_BITS) | (number ^ _mask(hashes, tag))
    # Base 32: each character encodes 5 bits, the most significant first.
    text = "".join(_ALPHABET[(value >> shift) & 0b11111] for shift in range(5 * (_CHARS - 1), -1, -5))
    return "-".join(text[start : start + 4] for start in range(0, _CHARS, 4))


def find_code(hashes: KeyedHashes, batches: tuple[CodeBatch, ...], text: str) -> str | None:
    """Return the name (`BATCH/NUMBER`) of the code that a user entered, or None if no batch contains it."""
    normalized = compact_code(text).translate(_LOOKALIKES)
    if len(normalized) != _CHARS or any(char not in _ALPHABET for char in normalized):
        return None
    value = 0
    for char in normalized:
        value = (value << 5) | _ALPHABET.index(char)
    tag = value >> _NUMBER_BITS
    number = (value & (NUMBERS_MAX - 1)) ^ _mask(hashes, tag)
    for batch in batches:
        if number < batch.count and _tag(hashes, batch.batch, number) == tag:
            return f"{batch.batch}/{number}"
    return None


def derive_batch_codes(hashes: KeyedHashes, batch: CodeBatch) -> Iterator[str]:
    """All codes of a batch, by number."""
    return (derive_code(hashes, batch.batch, number) for number in range(batch.count))


def _tag(hashes: KeyedHashes, batch: str, number: int) -> int:
    """Return the 45 bits that authenticate a code, taken from the first 12 hex digits (48 bits) of a keyed
    hash.
    """
    return int(hashes.single_use_code(f"code\0{batch}\0{number}".encode())[:12], 16) >> (48 - _TAG_BITS)


def _mask(hashes: KeyedHashes, tag: int) -> int:
    """Return the 15 bits that hide a code's number by XOR."""
    return int(hashes.single_use_code(f"mask\0{tag}".encode())[:4], 16) & (NUMBERS_MAX - 1)
