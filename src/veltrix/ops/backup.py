"""`veltrix backup`: copies the data directory of a running single-machine deployment.

A backup is itself a data directory. Its name ends in `.incomplete` until it is finished, so an interrupted
backup is never mistaken for a complete one, and the next backup removes it.

Once a backup fails its audit, all backups count as failed until one passes an audit. Failed backups never
displace a good one.
"""

from __future__ import annotations

import json
import os
import re
import shutil
import time
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from filecmp import cmp
from pathlib import Path
from typing import Any, Final

from veltrix import __version__
from veltrix.adapters.generations import with_generation_offsets
from veltrix.adapters.sqlite import DataDirectoryLock, SqliteLedger, SqliteLog
from veltrix.adapters.sqlite.backup import copy_databases
from veltrix.adapters.sqlite.durable_files import sync_directory, write_durably
from veltrix.adapters.sqlite.faults import corruption_error, is_damaged
from veltrix.adapters.sqlite.uploaded_files import FILES, needed_names
from veltrix.app.data_directory import DataDirectory
from veltrix.app.problems.storage import FAILED_BACKUP, LATEST_BACKUP
from veltrix.app.sealed_history import audit_copy
from veltrix.config import Config
from veltrix.ops.audit import AuditReport, Step
from veltrix.ops.temporary_stores import audit_on_disk
from veltrix.ports.errors import Mismatch, Unavailable

MANIFEST_FILE: Final = "backup.json"
MASTER_KEY: Final = "master.key"
VAULT: Final = "vault.db"
INCOMPLETE: Final = ".incomplete"
_FAILED_AUDIT: Final = "audit-failed"
"""The file with the error of a failed audit. Until an audit passes, it stays in the data directory and is
copied to each backup, because an unaudited copy has the same fault."""
_NAME_FORMAT: Final = "%Y-%m-%dT%H-%M-%SZ"
_NAME_PATTERN: Final = re.compile(r"\d{4}-\d\d-\d\dT\d\d-\d\d-\d\dZ")
_BACKUP_DURATION_MAX_S: Final = 24 * 3600.0
_COPIED_FIRST: Final = ("journal.db", "ledger.db")
_COPIED_LAST: Final = ("log.db", VAULT)
"""The databases to copy last. The order matters because the snapshots may be milliseconds apart.

The command log must be at least as new as the databases derived from it, because extra commands are simply
processed again. The vault must have the encryption keys for everything in the log. The money journal is
derived from the ledger, and would have to be rebuilt if it were newer.
"""


@dataclass(frozen=True, slots=True)
class BackupReport:
    """A finished backup. `audit` is None if the copy was not audited."""

    directory: Path
    keys: Path
    """The directory with the master key and the vault."""
    size_bytes: int
    removed: int
    """The number of old backups that were deleted."""
    audit: AuditReport | None

    @property
    def passed(self) -> bool:
        """Whether the copied ledger matches the copied log, as far as this was checked."""
        return self.audit is None or self.audit.passed

    def to_json(self) -> dict[str, Any]:
        """Return the report as `--json` prints it."""
        return {
            "verdict": "PASS" if self.passed else "FAIL",
            "directory": str(self.directory),
            "keys": str(self.keys),
            "size_bytes": self.size_bytes,
            "removed": self.removed,
            "audit": None if self.audit is None else self.audit.to_json(),
        }


async def back_up(
    config: Config, parent: Path, keys: Path | None, keep: int | None, step: Step, *, audited: bool = True
) -> BackupReport:
    """Create a backup in a new directory under `parent`, named after the current UTC time.

    `keys` is a separate parent directory for the master key and the vault. `keep` is the number of backups to
    retain. Raises `Mismatch` if the data directory is incomplete, and `Unavailable` on I/O errors. A failure
    is also recorded in the data directory, so that the operator is alerted.
    """
    failure = "it was interrupted"
    try:
        report = await _back_up(config, parent, keys, keep, step, audited=audited)
        marker = report.directory / _FAILED_AUDIT
        failure = marker.read_text("utf-8") if marker.exists() else ""
    except Exception as error:
        failure = str(error) or type(error).__name__
        raise
    finally:
        with suppress(OSError):  # a disk that cannot be written is a problem of its own
            if failure:
                write_durably(config.data.directory / FAILED_BACKUP, failure.encode(errors="replace"))
            else:
                (config.data.directory / FAILED_BACKUP).unlink()
    return report


async def _back_up(
    config: Config, parent: Path, keys: Path | None, keep: int | None, step: Step, *, audited: bool
) -> BackupReport:
    DataDirectory.of(config).refuse_incomplete()
    DataDirectory.of(config).refuse_lost_ledger()
    # The first directory gets the keys and the last gets the data. Without `keys`, they are the same.
    parents = list(dict.fromkeys([keys or parent, parent]))
    for directory in parents:
        directory.mkdir(parents=True, exist_ok=True, mode=0o700)
    _remove_unfinished(parents, include_unmarked=keep is not None)
    name = _new_name(parents)
    created: list[Path] = []
    with ExitStack() as locks:
        try:
            created.extend(_create_incomplete(directory / name, locks) for directory in parents)
            report = await _copy_and_audit(config, created[-1], created[0], step, audited=audited)
            # The keys are renamed first, because the backup counts as complete once its data is renamed.
            for number, directory in enumerate(parents):
                created[number] = created[number].rename(directory / name)
                sync_directory(directory)
        except BaseException:  # a full disk would otherwise stay full
            for directory in created:
                shutil.rmtree(directory, ignore_errors=True)
            raise
    keys_directory, backup_directory = created[0], created[-1]
    removed = 0
    if not (backup_directory / _FAILED_AUDIT).exists():
        record_latest_backup(config.data.directory, backup_directory.absolute())
        if keep is not None:
            removed = _remove_old(parents, keep)
    size = sum(
        file.stat().st_size for directory in created for file in directory.rglob("*") if file.is_file()
    )
    return BackupReport(backup_directory, keys_directory, size, removed, report)


def record_latest_backup(data: Path, backup: Path) -> None:
    """Note in the data directory which backup is its latest, and how old it is."""
    write_durably(data / LATEST_BACKUP, f"{backup}\n".encode())
    finished_s = (backup / MANIFEST_FILE).stat().st_mtime
    os.utime(data / LATEST_BACKUP, (finished_s, finished_s))


def _new_name(parents: list[Path]) -> str:
    """Return the current UTC time as a directory name, adding seconds until the name is unused."""
    moment = datetime.now(UTC)
    while True:
        name = moment.strftime(_NAME_FORMAT)
        if not any(
            (parent / f"{name}{ending}").exists() for parent in parents for ending in ("", INCOMPLETE)
        ):
            return name
        moment += timedelta(seconds=1)


def _create_incomplete(directory: Path, locks: ExitStack) -> Path:
    """Create and return the directory of an unfinished backup, locked so that no other backup removes it."""
    unfinished = directory.with_name(f"{directory.name}{INCOMPLETE}")
    unfinished.mkdir(mode=0o700)
    with suppress(Unavailable):  # some network file systems have no locks
        locks.enter_context(DataDirectoryLock(unfinished))
    return unfinished


async def _copy_and_audit(
    config: Config, directory: Path, keys_directory: Path, step: Step, *, audited: bool
) -> AuditReport | None:
    """Copy everything, and audit the copy."""
    data = config.data.directory
    sources = in_copy_order(data.glob("*.db"))
    targets = [(keys_directory if source.name == VAULT else directory) / source.name for source in sources]
    copy_databases(sources, targets, lambda done, total: step("Copying", done, total))
    copy_file(config.secrets.master_key_file, keys_directory / MASTER_KEY)
    # Finished backups have timestamps ending in "Z" as names, so `max` finds the previous one.
    copy_uploads(data, directory, max(directory.parent.glob(f"*Z/{FILES}"), default=None))
    for mail in (data / "spool").rglob("*.eml"):
        copy = directory / mail.relative_to(data)
        try:
            copy.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
            shutil.copyfile(mail, copy)
        except FileNotFoundError:
            continue  # the recipient's data was erased meanwhile
        except OSError as error:
            raise Unavailable(f"{copy} cannot be written: {error.strerror}") from error
    report = None
    marker = data / _FAILED_AUDIT
    if audited:
        for source, target in zip(sources, targets, strict=True):
            if await is_damaged(target):
                if await is_damaged(source):
                    write_durably(marker, str(corruption_error(source)).encode(errors="replace"))
                    raise corruption_error(source)
                raise Unavailable(f"the copy of {source} is damaged; check the disk of {target.parents[1]}")
        report = await _audit_copy(directory, step)
        if report.passed:
            marker.unlink(missing_ok=True)
        else:
            write_durably(marker, b"the ledger does not match the log; run veltrix audit")
    if marker.exists():
        copy_file(marker, directory / _FAILED_AUDIT)
    _write_manifest(directory, targets)
    return report


def in_copy_order(files: Iterable[Path]) -> list[Path]:
    """The files in the order in which they are to be copied."""

    def rank(path: Path) -> tuple[int, str]:
        if path.name in _COPIED_FIRST:
            return 0, path.name
        if path.name in _COPIED_LAST:
            return 2 + _COPIED_LAST.index(path.name), path.name
        return 1, path.name

    return sorted(files, key=rank)


async def _audit_copy(directory: Path, step: Step) -> AuditReport:
    log = await SqliteLog.open(directory / "log.db", read_only=True)
    try:
        ledger = await SqliteLedger.open(directory / "ledger.db", read_only=True)
        try:
            report = await audit_on_disk(with_generation_offsets(log), ledger, step, parent=directory)
            report.add_problem(await audit_copy(directory, ledger))
            return report
        finally:
            await ledger.close()
    finally:
        await log.close()


def copy_file(source: Path, target: Path) -> None:
    """Copy a file completely or not at all, readable by its owner only. Raises `Unavailable`."""
    temporary = target.with_name(f".{target.name}.new")
    try:
        target.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
        with source.open("rb") as reader, temporary.open("wb") as writer:
            temporary.chmod(0o600)
            shutil.copyfileobj(reader, writer, 1 << 20)
            writer.flush()
            os.fsync(writer.fileno())
        temporary.replace(target)
    except OSError as error:
        raise Unavailable(f"{source} cannot be copied to {target}: {error.strerror}") from error


def copy_uploads(source: Path, target: Path, previous: Path | None = None) -> None:
    """Copy the uploads that the databases in `target` refer to, hard-linking files unchanged since
    `previous`.
    """
    for name in needed_names(target):
        original = source / FILES / name
        copy = target / FILES / name
        copy.parent.mkdir(0o700, exist_ok=True)
        with suppress(OSError):  # a new file, or a file system without hard links
            if previous and cmp(original, previous / name, shallow=False):
                copy.hardlink_to(previous / name)
        if original.exists() and not copy.exists():
            copy_file(original, copy)


def _write_manifest(directory: Path, files: Iterable[Path]) -> None:
    """List the backup's files and their sizes, so that a partial copy can be detected."""
    for ending in ("-wal", "-shm"):  # readers leave them behind, empty
        for file in directory.glob(f"*{ending}"):
            file.unlink()
    manifest = {
        "version": __version__,
        "made_at": datetime.now(UTC).isoformat(timespec="seconds"),
        "files": {file.name: file.stat().st_size for file in files},
    }
    write_durably(directory / MANIFEST_FILE, f"{json.dumps(manifest)}\n".encode())


def _backups(parent: Path) -> Iterator[tuple[str, Path]]:
    """The finished and unfinished backups below `parent` with their names, the oldest first."""
    for path in sorted(parent.iterdir()):
        name = path.name.removesuffix(INCOMPLETE)
        if _NAME_PATTERN.fullmatch(name) and path.is_dir():
            yield name, path


def _remove_unfinished(parents: list[Path], *, include_unmarked: bool) -> None:
    """Remove the remains of interrupted backups.

    `include_unmarked` also removes interrupted backups that lack the `.incomplete` suffix. A directory with
    only keys is kept, because it belongs to a backup elsewhere.
    """
    for parent in parents:
        for name, directory in list(_backups(parent)):
            if directory.name.endswith(INCOMPLETE):
                is_abandoned = not _in_use(directory)
            else:
                is_abandoned = include_unmarked and _has_data_without_manifest(directory)
            if not is_abandoned:
                continue
            is_data_parent = parent == parents[-1]  # removing the data also removes its keys
            with suppress(OSError):  # it may belong to another user; continue with the backup
                _remove(parents if is_data_parent else [parent], name)


def _has_data_without_manifest(directory: Path) -> bool:
    return not (directory / MANIFEST_FILE).exists() and (directory / "ledger.db").exists()


def _in_use(directory: Path) -> bool:
    """Whether a running backup writes there."""
    try:
        with DataDirectoryLock(directory):
            return False
    except Mismatch:
        return True
    except Unavailable:  # some network file systems have no locks
        return time.time() - directory.stat().st_mtime < _BACKUP_DURATION_MAX_S


def _remove_old(parents: list[Path], keep: int) -> int:
    """Remove old backups with their keys, and return how many were removed.

    The last `keep` complete backups stay, as do the last `keep` that did not fail an audit, and all that are
    newer than any of these.
    """
    complete = [name for name, directory in _backups(parents[-1]) if (directory / MANIFEST_FILE).is_file()]
    good = [name for name in complete if not (parents[-1] / name / _FAILED_AUDIT).exists()]
    oldest_kept = min(good[-keep:] + complete[-keep:], default="")
    old = [name for name in complete if name < oldest_kept]
    for name in old:
        _remove(parents, name)
    return len(old)


def _remove(parents: list[Path], name: str) -> None:
    """Remove a backup and its keys.

    The backup is first marked as incomplete, in case the removal is interrupted.
    """
    finished = parents[-1] / name
    unfinished = parents[-1] / f"{name}{INCOMPLETE}"
    if finished.exists():
        finished.rename(unfinished)
    for parent in parents[:-1]:
        shutil.rmtree(parent / name, ignore_errors=True)
        shutil.rmtree(parent / f"{name}{INCOMPLETE}", ignore_errors=True)
    shutil.rmtree(unfinished)
