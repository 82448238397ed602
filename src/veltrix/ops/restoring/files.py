"""Replaces damaged, missing or outdated databases in a data directory, at the start of `veltrix restore`.

Damaged databases are set aside, and rebuilt where possible. The ledger can be rebuilt only from a command log
of generation 0, which has never been replaced and so has every command. Missing and outdated databases are
taken from the replica or the latest backup.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing, suppress
from pathlib import Path

from msgspec.structs import replace

from veltrix.adapters.sqlite import DataDirectoryLock
from veltrix.adapters.sqlite.database import single_row
from veltrix.adapters.sqlite.faults import is_damaged
from veltrix.adapters.sqlite.recovery.reconciling import is_ledger_ahead, set_aside
from veltrix.adapters.sqlite.recovery.stamps import SIDE_DATABASES, outdated_databases, stamp_of
from veltrix.adapters.sqlite.uploaded_files import needed_names, stored_names
from veltrix.app.data_directory import DataDirectory, Restoring
from veltrix.app.problems.storage import LATEST_BACKUP
from veltrix.app.replica.fencing import refuse_retired
from veltrix.app.replica.setup import replica_of
from veltrix.app.sealed_history import copy_up_to_end_of_log
from veltrix.app.undecided import find_undecided
from veltrix.config import Config
from veltrix.ops.audit import Step
from veltrix.ops.backup import VAULT, copy_file, copy_uploads
from veltrix.ops.restoring.download import (
    download_latest,
    download_uploads,
    restorable_sessions,
    staging_directory,
)
from veltrix.ports.errors import Mismatch


async def replace_files(config: Config, progress: Step) -> dict[str, str]:
    """Replace unusable databases, and return the action taken per file. Old files are renamed."""
    data = DataDirectory.of(config)
    actions = {}
    # A server is retired once a restored server has replaced it.
    refuse_retired(data)
    data.refuse_unusable()
    data.refuse_lost_files()
    with DataDirectoryLock(data.path):
        # The log's generation is the last column of its `identity` table.
        *_, generation = single_row(data.log, "identity") or (0,)
        is_replayable = generation == 0
        rebuildable = ["journal.db", "coordinator.db", *(["ledger.db"] if is_replayable else [])]
        # A marker file records an unfinished restore, and the backup from which the files were copied.
        marker = data.restoring or Restoring()
        is_from_backup = bool(marker.backup)
        # Side databases hold data that is not in the log, such as team members, and cannot be rebuilt.
        existing = [name for name in (*SIDE_DATABASES, *rebuildable) if (data.path / name).exists()]
        damaged = [name for name in existing if await is_damaged(data.path / name)]
        if is_from_backup and (lost := [name for name in damaged if name not in rebuildable]):
            raise Mismatch(f"{lost[0]} of this backup is damaged; move {data.path} away, and restore another")
        if undecided := await find_undecided(data, damaged):
            data.mark_restoring(replace(marker, undecided=tuple(undecided)))
        for name in damaged:
            data.mark_restoring(data.restoring or Restoring())
            set_aside(data.path / name)
            actions[name] = f"was damaged, and is {'rebuilt' if name in rebuildable else 'now empty'}"
        if is_from_backup:
            if is_replayable and is_ledger_ahead(data.path):
                await copy_up_to_end_of_log(data, progress)
                set_aside(data.path / "ledger.db")
                actions["ledger.db"] = "was newer than the log, and is rebuilt"
            return actions
        data.refuse_short_log()
        for name in outdated_databases(data.path):
            data.mark_restoring(data.restoring or Restoring())
            with staging_directory(data) as staging:
                actions[name] = await _replace_database(data, name, _available_copies(config, name, staging))
        _fetch_uploads(config)
    return actions


def _fetch_uploads(config: Config) -> None:
    """Take missing uploaded files from the latest backup and the replica."""
    directory = config.data.directory
    if backup := _latest_backup(directory):
        copy_uploads(backup, directory)
    if config.replica.url and needed_names(directory) - stored_names(directory):
        with closing(replica_of(config)) as replica:
            download_uploads(replica, directory, lambda *_: None)


def _latest_backup(directory: Path) -> Path | None:
    pointer_file = directory / LATEST_BACKUP
    return Path(pointer_file.read_text("utf-8").strip()) if pointer_file.is_file() else None


async def _replace_database(data: DataDirectory, name: str, copies: Iterator[tuple[str, Path]]) -> str:
    """Replace a database with the first intact, newer copy, and return a description of the outcome."""
    path = data.path / name
    exists = path.exists()
    for origin, copy in copies:
        is_intact = copy.is_file() and not await is_damaged(copy)
        if is_intact and (not exists or stamp_of(copy) > stamp_of(path)):
            set_aside(path)
            copy_file(copy, path)
            if path.name == VAULT:  # the old vault may still have keys of erased people
                for replaced in path.parent.glob(f"{VAULT}.replaced*"):
                    replaced.unlink()
            return f"was taken from {origin}"
    return "is older than the log, and has no newer copy" if exists else "has no copy, and is now empty"


def _available_copies(config: Config, name: str, staging: Path) -> Iterator[tuple[str, Path]]:
    """Yield the origin and path of each available copy of a database, newest first."""
    if config.replica.url:
        with suppress(Mismatch), closing(replica_of(config)) as replica:
            download_latest(replica.litestream(restorable_sessions(replica)[-1]), name, staging)
        yield "the replica", staging / name
    if (backup := _latest_backup(config.data.directory)) and (backup / name).is_file():
        copy_file(backup / name, staging / "backup" / name)
        yield str(backup), staging / "backup" / name
