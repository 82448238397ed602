"""Turns an uploaded file into text, and describes the encoding so that the organizer can check it."""

from __future__ import annotations

import codecs
import math
import re
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from itertools import islice
from typing import Final, NamedTuple

import charset_normalizer

from veltrix.foundation.spreadsheets.file_overview import CodePage, ReaderFault, TextEncoding, UnreadableFile

_UNICODE: Final = ("utf_8", "utf_16", "utf_16_le", "utf_16_be", "utf_32")
_SAMPLES: Final = 4
_SAMPLE_CONTEXT_CHARS: Final = 24
_CELL_END: Final = re.compile(r'[,;|"\t\r\n]')
_FROM_ACCENT_TO_CELL_END: Final = re.compile(rf'[^\0-\x7f][^,;|"\t\r\n]{{0,{_SAMPLE_CONTEXT_CHARS}}}')


class DecodedText(NamedTuple):
    """`charset` is Python's name of the encoding. `encoding` describes it, unless it is Unicode."""

    text: str
    charset: str
    encoding: TextEncoding | None


def decode(raw: bytes, code_pages: Sequence[CodePage]) -> DecodedText:
    """Decode a file that is Unicode or in one of the `code_pages`. Raises `UnreadableFile`."""
    matches = charset_normalizer.from_bytes(
        raw,
        cp_isolation=["ascii", *_UNICODE, *code_pages],
        threshold=math.inf,  # a table is not prose, so it must not be rejected as noise
        preemptive_behaviour=False,  # a cell that mentions an encoding does not declare it
    )
    # The best match comes first. Valid UTF-8 is no coincidence, even if its mix of scripts rates worse.
    match = min(matches, key=lambda match: match.encoding != "utf_8", default=None)
    if match is None:
        raise UnreadableFile(ReaderFault("", "no_charset"))
    text = str(match)
    code_page = CodePage.named(match.encoding)
    if code_page is None:
        return DecodedText(
            text, "utf-8" if match.encoding == "ascii" else codecs.lookup(match.encoding).name, None
        )
    alternatives = {name: _samples(other) for name, other in other_readings(raw, text, CodePage)}
    return DecodedText(text, match.encoding, TextEncoding(code_page, _samples(text), alternatives))


def other_readings(raw: bytes, text: str, encodings: Iterable[str]) -> Iterator[tuple[str, str]]:
    """Yield each encoding that turns the file into something else than `text`, with its result."""
    seen = {hash(text)}
    for encoding in encodings:
        with suppress(UnicodeError):
            other = raw.decode(encoding)
            if hash(other) not in seen:
                seen.add(hash(other))
                yield str(encoding), other


def _samples(text: str) -> list[str]:
    """Return the first cells that have characters outside ASCII."""
    cells = []
    for match in islice(_FROM_ACCENT_TO_CELL_END.finditer(text), _SAMPLES):
        before = text[max(0, match.start() - _SAMPLE_CONTEXT_CHARS) : match.start()]
        cell = _CELL_END.split(before)[-1] + match[0]
        cells.append("".join(char if char.isprintable() else "\ufffd" for char in cell.strip()))
    return list(dict.fromkeys(cells))
