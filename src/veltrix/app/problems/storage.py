"""Checks the backups, the replica and the databases of one machine."""

from __future__ import annotations

import time
from collections.abc import AsyncIterator
from contextlib import suppress
from pathlib import Path
from typing import Final

from veltrix.adapters.sqlite.faults import corruption_error, is_damaged
from veltrix.adapters.sqlite.litestream.state import Status
from veltrix.app.problems.monitor import Checks
from veltrix.domain import limits
from veltrix.observability.diagnosis import Diagnosis
from veltrix.observability.problems import ProblemKind
from veltrix.ports.system import Clock

DATABASE_SCAN_TIME_SHARE: Final = 0.001  # a search for damage that takes 1 s is repeated after 17 minutes
_REPLICA_EMPTIED_S: Final = 3_600.0  # how long a deleted replica is reported, even after a new upload

LATEST_BACKUP: Final = "backed-up"
"""The file in the data directory that names the latest good backup. Its mtime is the backup's time."""
FAILED_BACKUP: Final = "backup-failed"
"""The file that has the error of a failed backup, until a backup succeeds."""


class StorageChecks:
    def __init__(self, directory: Path, clock: Clock) -> None:
        self._directory = directory
        self._clock = clock
        self._damaged: list[Path] = []
        self._next_scan_s = clock.monotonic_s()

    def by_kind(self) -> Checks:
        return {
            ProblemKind.DATABASE: self._check_databases,
            ProblemKind.BACKUP_FAILED: self._check_failed_backup,
            ProblemKind.BACKUP_OLD: self._check_backup_age,
            ProblemKind.REPLICA: self._check_replica,
        }

    async def _check_databases(self) -> AsyncIterator[Diagnosis]:
        began_s = self._clock.monotonic_s()
        if began_s >= self._next_scan_s:
            try:
                paths = sorted(self._directory.glob("*.db"))
                self._damaged = [path for path in paths if await is_damaged(path)]
            finally:
                took_s = self._clock.monotonic_s() - began_s
                # Space the scans so that they take only a fixed share of the time.
                self._next_scan_s = began_s + took_s / DATABASE_SCAN_TIME_SHARE
        for path in self._damaged:
            # The error's message has the form "problem; remedy".
            problem, _, remedy = str(corruption_error(path)).partition("; ")
            yield Diagnosis(ProblemKind.DATABASE, problem, remedy)

    async def _check_failed_backup(self) -> AsyncIterator[Diagnosis]:
        with suppress(FileNotFoundError):
            error = (self._directory / FAILED_BACKUP).read_text("utf-8")
            yield Diagnosis(
                ProblemKind.BACKUP_FAILED,
                f"the last backup failed: {error}",
                "remove the cause, and run veltrix backup again, without --no-audit",
            )

    async def _check_backup_age(self) -> AsyncIterator[Diagnosis]:
        latest = self._directory / LATEST_BACKUP
        with suppress(FileNotFoundError):
            age_s = self._clock.now_ms() / 1000 - latest.stat().st_mtime
            if age_s > limits.BACKUP_OLD_S:
                yield Diagnosis(
                    ProblemKind.BACKUP_OLD,
                    f"the latest backup is old: {age_s / 86_400:.0f} days",
                    f"run veltrix backup each night; if you back up in another way, delete {latest}",
                )

    async def _check_replica(self) -> AsyncIterator[Diagnosis]:
        if (status := Status.load(self._directory)) is None:
            return
        now_ms = self._clock.now_ms()
        cause = status.error or "no error"
        remedy = "check the storage in replica.url, its credentials, and the network to it"
        if now_ms - status.emptied_ms < _REPLICA_EMPTIED_S * 1000:
            problem = f"the replica was deleted: noticed at {_format_time(status.emptied_ms)}"
            remedy = "find out what deleted it. Veltrix uploads a new copy, but earlier times are lost"
        elif now_ms - status.synced_ms > limits.REPLICA_BEHIND_S * 1000:
            problem = f"the replica is behind: {describe_replica(status)} ({cause})"
        elif status.restore_error:
            problem = f"the replica could not be restored on trial: {status.restore_error}"
            remedy = "run veltrix backup, and restart Veltrix, which uploads a new copy and tries again"
        elif status.expiry_error:
            problem = f"the replica keeps expired data: {status.expiry_error}"
        else:
            return
        yield Diagnosis(ProblemKind.REPLICA, problem, remedy)


def describe_replica(status: Status) -> str:
    if not status.synced_ms:
        return "no complete copy yet"
    trial = f"last restored on trial {_format_time(status.restored_ms)}"
    return (
        f"complete until {_format_time(status.synced_ms)}, "
        f"{trial if status.restored_ms else 'no trial restore yet'}"
    )


def _format_time(at_ms: int) -> str:
    return time.strftime("%Y-%m-%d %H:%M:%S %Z", time.localtime(at_ms / 1000))
