"""Copies a backup into an empty data directory (`veltrix restore --from`), before `restore.py` repairs it.

All checks run before anything is written. If the copy is interrupted, a marker file records which backup was
being copied, and blocks other use of the directory until the restore is completed.
"""

from __future__ import annotations

import shutil
from dataclasses import dataclass
from filecmp import cmp
from pathlib import Path

import msgspec

from veltrix.adapters.master_key import set_aside
from veltrix.adapters.sqlite import DataDirectoryLock
from veltrix.adapters.sqlite.durable_files import sync_directory
from veltrix.app.data_directory import DataDirectory, Restoring
from veltrix.ops.audit import Step
from veltrix.ops.backup import (
    INCOMPLETE,
    MANIFEST_FILE,
    MASTER_KEY,
    VAULT,
    copy_file,
    copy_uploads,
    in_copy_order,
    record_latest_backup,
)
from veltrix.ports.errors import Mismatch, Unavailable


class _BackupManifest(msgspec.Struct):
    """The content of `backup.json`. It may lack the list of files with their sizes."""

    files: dict[str, int] = msgspec.field(default_factory=lambda: {"log.db": 0})


@dataclass(frozen=True, slots=True)
class _Backup:
    """The directories of a backup and of its keys."""

    directory: Path
    keys_directory: Path

    @property
    def marker(self) -> Restoring:
        """The marker that identifies this backup in the data directory."""
        separate_keys = "" if self.keys_directory == self.directory else str(self.keys_directory)
        return Restoring(str(self.directory), separate_keys)

    def check(self) -> None:
        """Raise `Mismatch` unless the backup is complete."""
        if not self.directory.is_dir():
            raise Mismatch(
                f"there is no backup {self.directory}; check the path, and whether its disk is mounted"
            )
        manifest_file = self.directory / MANIFEST_FILE
        if self.directory.name.endswith(INCOMPLETE) or not manifest_file.is_file():
            nested = sorted(manifest.parent.name for manifest in self.directory.glob(f"*/{MANIFEST_FILE}"))
            choice = f"choose one of those in it, such as {nested[-1]}" if nested else "choose another"
            raise Mismatch(f"{self.directory} is not a complete backup: it has no {MANIFEST_FILE}; {choice}")
        try:
            sizes = msgspec.json.decode(manifest_file.read_bytes(), type=_BackupManifest).files
        except msgspec.DecodeError:
            raise Mismatch(f"{manifest_file} is damaged; choose another backup") from None
        for name in (VAULT, MASTER_KEY):
            if not (self.keys_directory / name).is_file():
                raise Mismatch(
                    f"{self.keys_directory / name} is missing; name the directory that has it with --keys"
                )
        for name, size in sizes.items():
            file = (self.keys_directory if name == VAULT else self.directory) / name
            actual_size = file.stat().st_size if file.is_file() else -1
            if actual_size < size:
                problem = f"has {actual_size:,} of {size:,} bytes" if actual_size >= 0 else "is missing"
                raise Mismatch(f"{file} {problem}: copy the backup here again, or choose another")

    def files(self) -> list[Path]:
        """Return the files to copy, in order. A backup that was opened as a data directory may have a WAL."""
        databases = in_copy_order(file for file in self.directory.glob("*.db") if file.name != VAULT)
        paths = [*databases, self.keys_directory / VAULT]
        return [
            file for path in paths for file in (path, path.with_name(f"{path.name}-wal")) if file.is_file()
        ]


def copy_backup(data: DataDirectory, directory: Path, keys: Path | None, step: Step) -> None:
    """Copy a backup into the empty data directory, or finish an interrupted copy.

    Raises `Mismatch` with the remedy, before writing anything, if the backup is incomplete or the directory
    has data.
    """
    backup = _Backup(directory.absolute(), (keys or directory).absolute())
    if _is_copied(data, backup):
        return
    backup.check()
    try:
        _check_target(data, backup)
    except Mismatch:
        with DataDirectoryLock(data.path):  # if Veltrix is running, raise the lock's error instead
            raise
    with DataDirectoryLock(data.path):
        _check_target(data, backup)  # again, now that nobody else writes there
        data.mark_restoring(backup.marker)
        # Remove the databases with their -wal and -shm files, but no hidden files.
        for stale in data.path.glob("[!.]*.db*"):
            stale.unlink()
        files = backup.files()
        for done, file in enumerate(files):
            copy_file(file, data.path / file.name)
            step("Copying", done + 1, len(files))
        copy_uploads(backup.directory, data.path)
        if _has_other_master_key(data, backup):
            set_aside(data.key_file)
        copy_file(backup.keys_directory / MASTER_KEY, data.key_file)
        sync_directory(data.key_file.parent)
        if (backup.directory / "spool").is_dir():
            try:
                shutil.copytree(backup.directory / "spool", data.path / "spool", dirs_exist_ok=True)
            except OSError as error:
                raise Unavailable(f"{backup.directory / 'spool'} cannot be copied: {error}") from error
        record_latest_backup(data.path, backup.directory)
        # The master key came from the backup, so a copy of it exists elsewhere.
        data.note_key_saved()
        data.mark_restoring(Restoring(backup.marker.backup, backup.marker.keys, copied=True))


def _is_copied(data: DataDirectory, backup: _Backup) -> bool:
    """Whether this backup is in the data directory already, and only has to be repaired."""
    marker = data.restoring
    return marker is not None and marker.copied and marker.backup == str(backup.directory)


def _check_target(data: DataDirectory, backup: _Backup) -> None:
    """Raise `Mismatch` if the copy would replace data, or the key of another deployment."""
    # A marker may name no `backup`, as after a manual restore.
    marker = data.restoring
    if (
        marker is not None
        and (marker.backup or _is_interrupted_unnamed_copy(data, backup))
        and not marker.copied
    ):
        return  # the files there are from an interrupted copy, and may be replaced
    if any(data.path.glob("*.db")):
        hint = f". To complete its restore, run: {data.command('restore')}" if marker is not None else ""
        raise Mismatch(
            f"{data.path} has data already; move it away, or choose another directory with --data{hint}"
        )
    if _has_other_master_key(data, backup):
        raise Mismatch(f"{data.key_file} is another key than the backup's; move it away")


def _has_other_master_key(data: DataDirectory, backup: _Backup) -> bool:
    return data.key_file.exists() and not cmp(
        data.key_file, backup.keys_directory / MASTER_KEY, shallow=False
    )


def _is_interrupted_unnamed_copy(data: DataDirectory, backup: _Backup) -> bool:
    """Whether a marker without a `backup` is from an interrupted copy of this backup, with no other data.

    Such a marker also stands for repairs, whose data must not be replaced.
    """
    names = {file.name for file in backup.files()}
    return all(
        file.name in names and cmp(file, backup.directory / file.name, shallow=False)
        for file in data.path.glob("*.db")
        if file.name != VAULT
    )
