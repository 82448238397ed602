"""Tests that commands exit with code 3 and a remedy on a full disk, using a small real file system.

The marker `alike` runs a test only on the first kind of file system, unless pytest is given `--full`.
"""

from __future__ import annotations

import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.e2e.running import ServerProcess
from tests.support.engines import unavailable

SIZE_MIB = 24


@pytest.fixture(params=["tmpfs", "ext4"])
def tiny_disk(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Path]:
    """Mount a small file system.

    On ext4 with 1 KiB blocks, parts of a file that SQLite maps into memory may have no disk space allocated.
    Writing to them on a full disk would kill the process with SIGBUS.
    """
    mounted = tmp_path / "disk"
    mounted.mkdir()
    if request.param == "tmpfs":
        commands = [["mount", "-t", "tmpfs", "-o", f"size={SIZE_MIB}m,nr_inodes=4000", "tmpfs", str(mounted)]]
    else:
        image = tmp_path / "image"
        with image.open("wb") as file:
            file.truncate(SIZE_MIB * 1024 * 1024)
        commands = [
            ["mkfs.ext4", "-q", "-b", "1024", "-m", "0", "-O", "^has_journal", str(image)],
            ["mount", "-o", "loop", str(image), str(mounted)],
        ]
    for command in commands:
        result = subprocess.run(command, capture_output=True, text=True, check=False)
        if result.returncode:
            unavailable("root, to mount a small disk")
    try:
        yield mounted
    finally:
        subprocess.run(["umount", str(mounted)], check=True)


def fill(directory: Path, left_kib: int) -> Path:
    """Create and return a file that leaves only `left_kib` free."""
    ballast = directory / "ballast"
    with ballast.open("wb", buffering=0) as file:
        for size in (1024 * 1024, 1024):
            try:
                while True:
                    file.write(os.urandom(size))
            except OSError:
                pass
        file.truncate(max(0, file.tell() - left_kib * 1024))
        os.fsync(file.fileno())
    return ballast


@pytest.mark.alike
async def test_serve_and_audit_report_a_full_disk_and_work_once_space_is_freed(tiny_disk: Path) -> None:
    platform = ServerProcess(tiny_disk / "data")
    await platform.start()
    await platform.open_event(await platform.key())
    assert await platform.stop() == 0
    for left_kib in (0, 30):
        ballast = fill(tiny_disk, left_kib)
        for command in (("serve", "--port", "0"), ("audit",)):
            code, output = await platform.run(*command)
            assert code == 3, (left_kib, command, code, output)
            assert "full" in output and "free some space" in output, (left_kib, command, output)
        ballast.unlink()
    await platform.start()
    assert await platform.stop() == 0
    code, output = await platform.run("audit")
    assert code == 0, output


@pytest.mark.alike
async def test_a_disk_without_inodes_is_full(tiny_disk: Path) -> None:
    """Space is left, but SQLite cannot create the `-wal` and `-shm` files of a database."""
    platform = ServerProcess(tiny_disk / "data")
    await platform.start()
    assert await platform.stop() == 0
    filler = tiny_disk / "crowd"
    filler.mkdir()
    with pytest.raises(OSError, match="No space left"):
        for number in range(1_000_000):
            (filler / str(number)).touch()
    code, output = await platform.run("serve", "--port", "0")
    assert code == 3
    assert "full" in output and "free some space" in output, output
