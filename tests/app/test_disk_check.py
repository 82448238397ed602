"""A disk that cannot be written is noticed before anybody sends a request."""

from __future__ import annotations

import errno
import os
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.support.e2e.running import small_disk
from veltrix.app.disk_check import DiskCheck


@pytest.fixture
def disk(tmp_path: Path) -> Iterator[Path]:
    """A disk of 1 MiB."""
    with small_disk(tmp_path / "small", 1) as directory:
        yield directory


def test_a_full_disk_is_said_so_until_there_is_room(disk: Path):
    """Full, nearly full: each is a problem with a remedy; a full one is over once something is deleted."""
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


@pytest.mark.parametrize(
    ("number", "said", "remedy"),
    [
        (errno.EDQUOT, "its quota is reached", "raise the quota"),
        (errno.EROFS, "is read-only", "kernel's log"),
        (errno.EIO, "has errors", "replace it"),
        (errno.EACCES, "cannot be written: Permission denied", "permissions"),
    ],
)
def test_other_errors_have_their_own_remedy(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, number: int, said: str, remedy: str
):
    """What free space does not show is found by writing."""

    def refuse(*_: Any, **__: Any) -> None:
        raise OSError(number, os.strerror(number))

    monkeypatch.setattr(tempfile, "TemporaryFile", refuse)
    check = DiskCheck(tmp_path)
    check.check()
    assert said in check.problem
    assert remedy in check.remedy
