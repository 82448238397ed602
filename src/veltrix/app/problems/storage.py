"""Checks the backups, the replica and the databases of one machine."""

from __future__ import annotations

import json
from collections.abc import AsyncIterator
from contextlib import suppress
from pathlib import Path
from typing import Final

from veltrix.adapters.sqlite.faults import damaged, is_damaged
from veltrix.app.problems.monitor import Checks
from veltrix.domain import limits
from veltrix.observability.diagnosis import Diagnosis
from veltrix.observability.problems import ProblemKind
from veltrix.ports.system import Clock

LATEST_BACKUP: Final = "backed-up"
"""The file in the data directory that names the latest good backup. Its time is that of the backup."""
FAILED_BACKUP: Final = "backup-failed"
"""The file that has the error of a failed backup, until a backup succeeds."""
REPLICA_STATUS: Final = "replica.json"
"""The file that says until when the replica is complete, why not further, and why it cannot be restored."""


class StorageChecks:
    def __init__(self, directory: Path, clock: Clock) -> None:
        self._directory = directory
        self._clock = clock
        self._damaged: list[Path] = []
        self._next_scan_s = clock.monotonic_s()

    def by_kind(self) -> Checks:
        return {
            ProblemKind.DATABASE: self._databases,
            ProblemKind.BACKUP_FAILED: self._failed_backup,
            ProblemKind.BACKUP_OLD: self._old_backup,
            ProblemKind.REPLICA: self._replica,
        }

    async def _databases(self) -> AsyncIterator[Diagnosis]:
        began_s = self._clock.monotonic_s()
        if began_s >= self._next_scan_s:
            try:
                paths = sorted(self._directory.glob("*.db"))
                self._damaged = [path for path in paths if await is_damaged(path)]
            finally:
                took_s = self._clock.monotonic_s() - began_s
                self._next_scan_s = began_s + took_s / limits.DATABASE_SCAN_TIME_SHARE
        for path in self._damaged:
            problem, _, remedy = str(damaged(path)).partition("; ")
            yield Diagnosis(ProblemKind.DATABASE, problem, remedy)

    async def _failed_backup(self) -> AsyncIterator[Diagnosis]:
        with suppress(FileNotFoundError):
            error = (self._directory / FAILED_BACKUP).read_text("utf-8")
            yield Diagnosis(
                ProblemKind.BACKUP_FAILED,
                f"the last backup failed: {error}",
                "remove the cause, and run veltrix backup again",
            )

    async def _old_backup(self) -> AsyncIterator[Diagnosis]:
        latest = self._directory / LATEST_BACKUP
        with suppress(FileNotFoundError):
            age_s = self._clock.now_ms() / 1000 - latest.stat().st_mtime
            if age_s > limits.BACKUP_OLD_S:
                yield Diagnosis(
                    ProblemKind.BACKUP_OLD,
                    f"the latest backup is old: {age_s / 86_400:.0f} days",
                    f"run veltrix backup each night; if you back up in another way, delete {latest}",
                )

    async def _replica(self) -> AsyncIterator[Diagnosis]:
        with suppress(FileNotFoundError):
            status = json.loads((self._directory / REPLICA_STATUS).read_bytes())
            behind_s = (self._clock.now_ms() - status["synced_ms"]) / 1000
            if behind_s > limits.REPLICA_BEHIND_S:
                yield Diagnosis(
                    ProblemKind.REPLICA,
                    f"the replica is behind: by {behind_s:,.0f} s ({status['error'] or 'no error'})",
                    "check the storage in replica.url, its credentials, and the network to it",
                )
            elif error := status.get("restore_error"):
                yield Diagnosis(
                    ProblemKind.REPLICA,
                    f"the replica could not be restored on trial: {error}",
                    "run veltrix backup; unless the network or this machine's disk was the cause, set "
                    "replica.url and any vault_replica.url to empty destinations, and restart Veltrix",
                )
