"""Writes files so that a crash leaves either the old or the new content."""

from __future__ import annotations

import os
from pathlib import Path


def write_durably(path: Path, content: bytes) -> None:
    """Write a file completely or not at all, readable by its owner only."""
    temporary = path.with_name(f".{path.name}.new")
    with temporary.open("wb") as file:
        temporary.chmod(0o600)
        file.write(content)
        file.flush()
        os.fsync(file.fileno())
    temporary.replace(path)
    sync_directory(path.parent)


def sync_directory(directory: Path) -> None:
    """Make renamed, new and deleted files of a directory durable."""
    descriptor = os.open(directory, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
