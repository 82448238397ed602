"""Compresses the stored JSON of registrations and facts to less than a quarter of its size.

Field names and common values repeat in every row. A Zstandard dictionary that was trained on such rows
(`scripts/train_dictionary.py`) lets even a single short row compress well. Rows written with schema version 1
remain plain JSON, and are recognized by their opening brace.
"""

from __future__ import annotations

import threading
from importlib.resources import files
from typing import Final

import zstandard

_DICTIONARY: Final = zstandard.ZstdCompressionDict(
    (files("veltrix.adapters.sqlite") / "sql" / "json-1.dictionary").read_bytes()
)
_LEVEL: Final = 1
_DICTIONARY.precompute_compress(level=_LEVEL)
_BRACE: Final = ord("{")


class _Codec(threading.local):
    """A thread-local compressor and decompressor, since these are not thread-safe."""

    def __init__(self) -> None:
        self.compress = zstandard.ZstdCompressor(level=_LEVEL, dict_data=_DICTIONARY).compress
        self.decompress = zstandard.ZstdDecompressor(dict_data=_DICTIONARY).decompress


_codec: Final = _Codec()


def compress_json(data: bytes) -> bytes:
    """Compress a JSON object."""
    return _codec.compress(data)


def decompress_json(cell: bytes) -> bytes:
    """Return the JSON object in a cell, decompressing it if needed."""
    return cell if cell[0] == _BRACE else _codec.decompress(cell)
