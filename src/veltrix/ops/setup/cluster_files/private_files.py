"""Writes files that contain secrets."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from tempfile import NamedTemporaryFile


def write_private(directory: Path, files: Mapping[str, str | bytes]) -> None:
    """Replace files atomically. Only their owner may read them."""
    directory.mkdir(mode=0o700, exist_ok=True)
    for name, content in files.items():
        with NamedTemporaryFile(dir=directory, delete=False) as file:
            file.write(content.encode() if isinstance(content, str) else content)
        Path(file.name).replace(directory / name)
