"""Periodically checks that the data directory's disk is writable, even while the server is idle."""

from __future__ import annotations

import asyncio
import os
import shutil
import tempfile
import time
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from veltrix.adapters.sqlite.faults import DISK_PROBLEMS
from veltrix.domain import limits
from veltrix.observability.diagnosis import Diagnosis
from veltrix.observability.logging import get_logger

_log = get_logger("storage")

_NEARLY_FULL: Final = "is nearly full"
_CHECK_INTERVAL_S: Final = 2.0
_PROBE_INTERVAL_S: Final = 600.0
_PROBE_BYTES: Final = 64 * 1024
"""The size of the test write, which is less than the database needs for one batch of commands."""


@dataclass(slots=True)
class DiskCheck:
    """The state of the disk that holds `directory`."""

    directory: Path
    problem: str = ""
    """The reason why the disk is not writable, or an empty string."""
    remedy: str = ""
    free_bytes: int = -1  # -1 until it has been measured
    _write_due_s: float = 0.0

    async def run(self) -> None:
        """Check every two seconds until cancelled."""
        while True:
            previous_problem = self.problem
            await asyncio.to_thread(self.check)
            if self.problem and self.problem != previous_problem:
                _log.error("disk_unusable", error=f"{self.problem}; {self.remedy}")
            elif previous_problem and not self.problem:
                _log.info("disk_usable_again")
            await asyncio.sleep(_CHECK_INTERVAL_S)

    def check(self) -> None:
        """Write a temporary file if anything looks wrong, and sometimes anyway, to find an exceeded quota."""
        try:
            self.free_bytes = shutil.disk_usage(self.directory).free
            looks_usable = self.free_bytes >= limits.DISK_FREE_LOW_BYTES and os.access(
                self.directory, os.W_OK
            )
            if looks_usable and not self.problem and time.monotonic() < self._write_due_s:
                return
            self._write_due_s = time.monotonic() + _PROBE_INTERVAL_S
            with tempfile.TemporaryFile(dir=self.directory, buffering=0) as file:
                file.write(b"\1" * _PROBE_BYTES)
        except OSError as error:
            reason, self.remedy = DISK_PROBLEMS.get(
                error.errno or 0,
                (f"cannot be written: {error.strerror}", "check the disk and its permissions"),
            )
            self.problem = f"the disk of {self.directory} {reason}"
        else:
            self.problem = self.remedy = ""

    @property
    def outage(self) -> str:
        """The problem and its remedy in the form of an adapter's error, or an empty string."""
        return self.problem and f"{self.problem}; {self._running_remedy}"

    @property
    def _running_remedy(self) -> str:
        return f"{self.remedy} (until then, do not restart Veltrix: members still print lists)"

    def diagnose(self) -> Iterator[Diagnosis]:
        """Report a disk that is not writable or nearly full."""
        if self.problem:
            yield Diagnosis("disk", self.problem, self._running_remedy)
        elif 0 <= self.free_bytes < limits.DISK_FREE_LOW_BYTES:
            yield low_disk(self.directory, self.free_bytes)


def free_space(directories: Mapping[str, Path]) -> dict[str, int]:
    """Return the free bytes of each directory that exists and can be reached."""
    free_bytes = {}
    for name, path in directories.items():
        with suppress(OSError):
            free_bytes[name] = shutil.disk_usage(path).free
    return free_bytes


def low_disk(place: Path | str, free_bytes: int) -> Diagnosis:
    """Return the warning for the nearly full disk of a directory or a host."""
    return Diagnosis(
        "disk",
        f"the disk of {place} {_NEARLY_FULL}: {free_bytes / 2**20:,.0f} MiB are free",
        "free some space: once it is full, sales stop, and no phone can join check-in",
    )


def is_unwritable_disk(problem: Diagnosis) -> bool:
    return problem.check == "disk" and _NEARLY_FULL not in problem.problem
