"""Splits recordings that exceed the repository's file size limit into `NAME`, `NAME.part2` and so on."""

from __future__ import annotations

from pathlib import Path

FILE_MAX_BYTES = 480_000


def write_parts(file: Path, content: bytes) -> None:
    for number, start in enumerate(range(0, len(content), FILE_MAX_BYTES), 1):
        assert number < 10, "parts are read in the order of their names"
        part = file if number == 1 else file.with_name(f"{file.name}.part{number}")
        part.write_bytes(content[start : start + FILE_MAX_BYTES])


def read_parts(file: Path) -> bytes:
    return b"".join(part.read_bytes() for part in (file, *sorted(file.parent.glob(f"{file.name}.part*"))))
