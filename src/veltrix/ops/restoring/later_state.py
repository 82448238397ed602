"""Copies and opens the "later state" for `veltrix restore`: surviving data that is newer than the backup.

The restore reads it to find changes made after the backup, such as revoked keys and erasures. It comes from
the end of the replica, or from the old data directory. Its databases are copied into the restored directory,
so that the original never changes and an interrupted restore can continue without the original. Any database
may be missing or damaged, because that may be the reason for the restore.
"""

from __future__ import annotations

import shutil
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Final, TypeVar

from veltrix.adapters import sqlite
from veltrix.adapters.generations import with_generation_offsets
from veltrix.adapters.sql.access import SqlAccess
from veltrix.adapters.sql.documents import SqlDocuments
from veltrix.adapters.sql.members import SqlMembers
from veltrix.adapters.sql.notification_settings import SqlNotificationSettings
from veltrix.adapters.sqlite.database import single_row
from veltrix.adapters.sqlite.litestream.manifest import LOG, VAULT, read_manifest
from veltrix.adapters.sqlite.litestream.replica import Replica
from veltrix.adapters.sqlite.recovery.stamps import stamp_of
from veltrix.adapters.sqlite.tables import TablesFile
from veltrix.app.data_directory import DataDirectory
from veltrix.ops.audit import Step
from veltrix.ops.backup import copy_file
from veltrix.ops.restoring.download import download_latest, restorable_sessions, staging_directory
from veltrix.ops.restoring.later_erasures import later_erasures
from veltrix.ports.access import Access
from veltrix.ports.documents import Documents
from veltrix.ports.errors import Mismatch, PortError
from veltrix.ports.members import Members
from veltrix.ports.notification.settings import NotificationSettingsStore
from veltrix.ports.queries import Queries
from veltrix.ports.vault import Vault

_Store = TypeVar("_Store")
_File = TypeVar("_File", bound=sqlite.SqliteLedger | sqlite.SqliteVault | TablesFile)
_DATABASES: Final = (LOG, VAULT, "ledger.db", "access.db", "members.db", "outreach.db", "documents.db")


@dataclass(slots=True)
class LaterState:
    """The stores that have survived; the others are None."""

    keys: Access | None = None
    members: Members | None = None
    notification_settings: NotificationSettingsStore | None = None
    documents: Documents | None = None
    queries: Queries | None = None
    vault: Vault | None = None
    read_erasures: Callable[[], Sequence[bytes]] | None = None
    """Returns the erasures that the restored log lacks."""
    is_ledger_behind: bool = False
    """Whether the later log has commands whose results `queries` lacks."""
    until_ms: int = 0
    """The time up to which the stores are known to have all changes; 0 if none has survived."""
    exists: bool = False
    """Whether there is later data at all, even if none of it can be read."""


def surviving(store: _Store | None) -> _Store:
    """Return a store of the later state, or raise `Mismatch` if it is lost."""
    if store is None:
        raise Mismatch("the later state lacks this store")
    return store


def copy_old_directory(data: DataDirectory, old: Path, step: Step) -> None:
    """Take the later state from a data directory or a backup. Raises `Mismatch` with the remedy."""
    with sqlite.DataDirectoryLock(data.path), staging_directory(data) as staging:
        for done, name in enumerate(_DATABASES):
            step("Copying the later state", done, len(_DATABASES))
            for file in (old / name, old / f"{name}-wal"):
                if file.is_file():
                    copy_file(file, staging / "later" / file.name)
        require_same_installation(data.path, staging / "later", old)
        if _stamped_ms(staging / "later") < _stamped_ms(data.path):
            raise Mismatch(
                f"{old} is older than the restored data; name the old data directory. If {data.path} was "
                "restored before, move it away and restore the backup again"
            )
        discard_later_state(data)
        (staging / "later").rename(data.later)


def download_replica_end(data: DataDirectory, replica: Replica, step: Step) -> None:
    """Take the later state from the replica, if that ends after the restored data. Raises `PortError`."""
    with sqlite.DataDirectoryLock(data.path), staging_directory(data) as staging:
        litestream = replica.litestream(restorable_sessions(replica)[-1])
        later = staging / "later"
        later.mkdir()
        download_latest(litestream, LOG, later)
        if _replicated_ms(later) <= _replicated_ms(data.path) or not _is_same_installation(data.path, later):
            return
        for done, name in enumerate(_DATABASES[1:], 1):
            step("Downloading the later state", done, len(_DATABASES))
            with suppress(PortError):  # the restore names what it could not read
                download_latest(litestream, name, later)
        later.rename(data.later)


def discard_later_state(data: DataDirectory) -> None:
    shutil.rmtree(data.later, ignore_errors=True)


@asynccontextmanager
async def opened_later_state(data: DataDirectory) -> AsyncIterator[LaterState]:
    """Open the databases that are at least as new as the restored ones."""
    async with AsyncExitStack() as stack:

        async def open_if_current(name: str, open_file: Callable[[Path], Awaitable[_File]]) -> _File | None:
            with suppress(PortError):
                path = data.later / name
                if path.is_file() and stamp_of(path).at_ms >= stamp_of(data.path / name).at_ms:
                    file = await open_file(path)
                    stack.push_async_callback(file.close)
                    return file
            return None

        later = LaterState(until_ms=max(_stamped_ms(data.later), _replicated_ms(data.later)))
        later.exists = data.later.is_dir()
        if keys := await open_if_current("access.db", sqlite.AccessFile.open):
            later.keys = SqlAccess(keys)
        if members := await open_if_current("members.db", sqlite.MembersFile.open):
            later.members = SqlMembers(members)
        if settings := await open_if_current("outreach.db", sqlite.OutreachFile.open):
            later.notification_settings = SqlNotificationSettings(settings)
        if documents := await open_if_current("documents.db", sqlite.DocumentsFile.open):
            later.documents = SqlDocuments(documents)
        later.queries = await open_if_current("ledger.db", partial(sqlite.SqliteLedger.open, read_only=True))
        if later.queries:
            later.is_ledger_behind = await is_ledger_behind(later.queries, data.later)
        later.vault = await open_if_current(VAULT, sqlite.SqliteVault.open)
        if (data.later / LOG).is_file():
            later.read_erasures = partial(later_erasures, data.log, data.later / LOG)
        yield later


async def is_ledger_behind(ledger: Queries, directory: Path) -> bool:
    """Whether the directory's log, if it is readable, has commands that the ledger has not decided."""
    with suppress(PortError):
        log = with_generation_offsets(await sqlite.SqliteLog.open(directory / LOG, read_only=True))
        try:
            next_offsets = {head.partition: head.next_offset for head in await ledger.heads()}
            for partition in range(log.identity.partitions):
                first, end = await log.bounds(partition)
                if max(first, next_offsets.get(partition, 0)) < end:
                    return True
        finally:
            await log.close()
    return False


def require_same_installation(directory: Path, other: Path, source: Path) -> None:
    """Raise `Mismatch` unless `other`, which is `source` or its copy, has data of the same installation."""
    if not _is_same_installation(directory, other):
        raise Mismatch(
            f"{source} has no data of the restored installation; name its old data directory, "
            "or omit --later-data if that is lost"
        )


def _is_same_installation(directory: Path, other: Path) -> bool:
    """Compare the fingerprints of the master key, or else the ids of the log."""
    for name, table in ((VAULT, "master_key"), (LOG, "identity")):
        with suppress(PortError):
            if (row := single_row(other / name, table)) and row == single_row(directory / name, table):
                return True
    return False


def _stamped_ms(directory: Path) -> int:
    times_ms = [0]
    for name in _DATABASES:
        with suppress(PortError):
            times_ms.append(stamp_of(directory / name).at_ms)
    return max(times_ms)


def _replicated_ms(directory: Path) -> int:
    with suppress(PortError):
        if manifest := read_manifest(directory / LOG):
            return manifest.at_ms
    return 0
