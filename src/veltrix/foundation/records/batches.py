"""Splits long lists into small batches, so that work such as decryption can pause between them."""

from collections.abc import Iterator, Sequence
from typing import Final, TypeVar

T = TypeVar("T")
_BATCH_SIZE: Final = 100
"""Decrypting this many registrations takes a few milliseconds."""


def small_batches(items: Sequence[T]) -> Iterator[Sequence[T]]:
    """Return batches small enough to decrypt without blocking the event loop."""
    return (items[start : start + _BATCH_SIZE] for start in range(0, len(items), _BATCH_SIZE))
