"""Tests that `DiskCheck` detects a full disk, using a real 1 MiB file system."""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.e2e.running import small_disk
from veltrix.app.disk_check import DiskCheck


@pytest.fixture
def disk(tmp_path: Path) -> Iterator[Path]:
    """Yield a disk of 1 MiB."""
    with small_disk(tmp_path / "small", 1) as directory:
        yield directory


def test_full_disk_is_reported_until_space_is_freed(disk: Path):
    check = DiskCheck(disk)
    check.check()
    [low] = check.diagnose()
    assert "is nearly full: 1 MiB are free" in low.problem
    assert check.problem == ""
    filler = disk / "filler"
    with filler.open("wb") as file, pytest.raises(OSError, match="No space left"):
        while True:
            os.write(file.fileno(), b"x" * 4096)
    check.check()
    [full] = check.diagnose()
    assert full.problem == check.problem == f"the disk of {disk} is full"
    assert "free some space" in full.remedy
    filler.unlink()
    check.check()
    assert check.problem == ""
