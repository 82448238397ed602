"""The lock on the SQLite data directory, across processes."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.support.clock import HANG_TIMEOUT_S
from veltrix.adapters.sqlite import (
    DataDirectoryLock,
)
from veltrix.ports.errors import Mismatch


def _start_lock_holder(directory: Path) -> subprocess.Popen[str]:
    program = (
        "import sys\nfrom veltrix.adapters.sqlite import DataDirectoryLock\n"
        "DataDirectoryLock(sys.argv[1]).acquire()\nprint('held', flush=True)\nsys.stdin.read()\n"
    )
    return subprocess.Popen(
        [sys.executable, "-c", program, str(directory)],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
    )


@pytest.mark.parametrize(
    "end", [subprocess.Popen.kill, subprocess.Popen.terminate], ids=["kill", "terminate"]
)
def test_directory_lock_is_released_when_its_process_dies(
    tmp_path: Path, end: Callable[[subprocess.Popen[str]], None]
):
    with _start_lock_holder(tmp_path) as holder:
        assert holder.stdout is not None
        assert holder.stdout.readline() == "held\n"
        with pytest.raises(Mismatch, match=str(holder.pid)):
            DataDirectoryLock(tmp_path).acquire()
        end(holder)
        holder.wait(HANG_TIMEOUT_S)
        with DataDirectoryLock(tmp_path):
            pass
