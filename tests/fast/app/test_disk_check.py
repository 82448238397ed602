"""Tests of `DiskCheck`, which detects an unwritable disk by creating a temporary file."""

from __future__ import annotations

import errno
import os
import tempfile
from pathlib import Path
from typing import Any

import pytest

from veltrix.app.disk_check import DiskCheck


@pytest.mark.parametrize(
    ("error_number", "message", "remedy"),
    [
        (errno.EDQUOT, "its quota is reached", "raise the quota"),
        (errno.EROFS, "is read-only", "kernel's log"),
        (errno.EIO, "has errors", "replace it"),
        (errno.EACCES, "cannot be written: Permission denied", "permissions"),
    ],
)
def test_each_write_error_has_its_own_message_and_remedy(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, error_number: int, message: str, remedy: str
):

    def refuse(*_: Any, **__: Any) -> None:
        raise OSError(error_number, os.strerror(error_number))

    monkeypatch.setattr(tempfile, "TemporaryFile", refuse)
    check = DiskCheck(tmp_path)
    check.check()
    assert message in check.problem
    assert remedy in check.remedy
