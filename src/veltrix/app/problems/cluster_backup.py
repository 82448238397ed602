"""Checks the continuous backup of a cluster: PostgreSQL's WAL archive, and the base backups that the
operator's backup job records in `ledger.backups`."""

from __future__ import annotations

from collections.abc import AsyncIterator
from typing import Final

from veltrix.adapters.sql.tables import Tables
from veltrix.app.problems.monitor import Checks
from veltrix.config import Config
from veltrix.domain import limits
from veltrix.formats.manual import MANUAL
from veltrix.observability.diagnosis import Diagnosis
from veltrix.observability.problems import ProblemKind

# Returns a row if archiving fails. PostgreSQL records no failure if `archive_command` hangs or does not
# exist, so this also matches when a finished WAL segment is waiting and nothing was archived for $1 seconds.
_ARCHIVE_FAILS: Final = """
SELECT FROM pg_stat_archiver WHERE current_setting('archive_mode') <> 'off' AND (
    last_failed_time > coalesce(last_archived_time, '-infinity')
    OR greatest(last_archived_time, pg_postmaster_start_time()) < now() - make_interval(secs => $1)
        AND coalesce(last_archived_wal, '') COLLATE "C"
            < pg_walfile_name(pg_current_wal_lsn() - pg_size_bytes(current_setting('wal_segment_size'))))
"""
# Returns the ages in seconds of the latest backup and of the oldest event, and whether archiving is on.
_AGES: Final = """
SELECT (SELECT extract(epoch FROM now() - max(finished_at)) FROM ledger.backups),
    (SELECT coalesce(extract(epoch FROM now()) - min(created_ms) / 1000, 0) FROM ledger.events),
    current_setting('archive_mode') <> 'off'
"""
# Returns a row if no backup has followed dropped WAL, or if WAL was dropped within $1 seconds.
_GAP: Final = """
SELECT FROM ledger.backups
HAVING max(wal_dropped_at) > least(max(finished_at), now() - make_interval(secs => $1))
"""
_REMEDY: Final = (
    f"see {MANUAL}/operators/backup.md#back-up-a-cluster; if a provider backs up PostgreSQL, set "
    "postgres.monitor_backup to false"
)


def backup_checks(config: Config, ledger: Tables, vault: Tables) -> Checks:
    async def check_archives() -> AsyncIterator[Diagnosis]:
        # If both databases are on the same hosts, this has one entry, so that the hosts are checked once.
        servers = {config.postgres.vault_hosts: vault, config.postgres.hosts: ledger}
        for hosts, tables in servers.items():
            if await tables.read(_ARCHIVE_FAILS, limits.WAL_ARCHIVE_BEHIND_S):
                yield Diagnosis(
                    ProblemKind.BACKUP_FAILED,
                    f"PostgreSQL cannot archive its WAL: new data on {', '.join(hosts)} is in no backup",
                    "read the primary's log, and run pgbackrest check there, before its disk fills",
                )

    async def check_age() -> AsyncIterator[Diagnosis]:
        """Report an old or missing backup. A new cluster gets the same time limit for its first backup."""
        ((backup_age_s, data_age_s, is_archiving),) = await ledger.read(_AGES)
        if backup_age_s is not None and backup_age_s > limits.BACKUP_OLD_S:
            problem = f"the latest backup is old: {backup_age_s / 86_400:.0f} days"
            yield Diagnosis(ProblemKind.BACKUP_OLD, problem, _REMEDY)
        elif (backup_age_s is None or not is_archiving) and data_age_s > limits.BACKUP_OLD_S:
            cause = "no base backup was recorded" if is_archiving else "archive_mode is off"
            yield Diagnosis(ProblemKind.BACKUP_OLD, f"there is no continuous backup: {cause}", _REMEDY)

    async def check_gap() -> AsyncIterator[Diagnosis]:
        if await ledger.read(_GAP, limits.WAL_DROP_REPORTED_S):
            yield Diagnosis(
                ProblemKind.BACKUP_GAP,
                "WAL was dropped to protect the disk: earlier backups cannot be restored up to the present",
                "repair the backup's repository; a new full backup then follows automatically",
            )

    if not config.postgres.monitor_backup:
        return {}
    return {
        ProblemKind.BACKUP_FAILED: check_archives,
        ProblemKind.BACKUP_OLD: check_age,
        ProblemKind.BACKUP_GAP: check_gap,
    }
