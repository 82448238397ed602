"""A disk that cannot be written is noticed before anybody sends a request."""

from __future__ import annotations

import errno
import os
import tempfile
from pathlib import Path
from typing import Any

import pytest

from veltrix.app.disk_check import DiskCheck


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
