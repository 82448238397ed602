"""Downloads the replica into an empty data directory (`veltrix restore --replica`).

The replica is the continuous Litestream backup of the SQLite databases. A manifest in the log database names
the matching transaction of every other database. `restore.py` then makes the downloaded stores consistent.
"""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from datetime import datetime
from pathlib import Path

from msgspec.structs import replace

from veltrix.adapters.master_key import create_master_key, derive
from veltrix.adapters.sqlite import DataDirectoryLock
from veltrix.adapters.sqlite.durable_files import write_durably
from veltrix.adapters.sqlite.faults import check_file
from veltrix.adapters.sqlite.litestream.manifest import LOG, VAULT, Manifest, read_manifest
from veltrix.adapters.sqlite.litestream.program import Litestream
from veltrix.adapters.sqlite.litestream.replica import Replica
from veltrix.adapters.sqlite.litestream.state import Claim, Session
from veltrix.adapters.sqlite.recovery.stamps import SIDE_DATABASES
from veltrix.adapters.sqlite.uploaded_files import FILES, needed_names, stored_names
from veltrix.adapters.sqlite.vault import master_key_fingerprint
from veltrix.app.data_directory import REPLICA, DataDirectory, Restoring
from veltrix.ops.audit import Step
from veltrix.ports.errors import Mismatch, Unavailable


def download(data: DataDirectory, replica: Replica, at: str, key: bytes, step: Step) -> None:
    """Download the replica as of `at`, an RFC 3339 time or empty for the latest state.

    Raises `Mismatch` with the remedy.
    """
    with DataDirectoryLock(data.path), staging_directory(data) as staging:
        marker = data.restoring
        is_retry = marker is not None and marker.backup == REPLICA
        if marker is not None and is_retry and marker.copied and marker.at == at:
            return
        if any(data.path.glob("*.db")) and not is_retry:
            raise Mismatch(
                f"{data.path} has data already; move it away, or choose another directory with --data"
            )
        marker = Restoring(REPLICA, at=at)
        sessions = restorable_sessions(replica)
        litestream = replica.litestream(sessions[-1])
        download_latest(litestream, LOG, staging)
        is_point_in_time = (
            bool(at) and datetime.fromisoformat(at).timestamp() * 1000 < _manifest(staging).at_ms
        )
        if is_point_in_time:
            (staging / LOG).unlink()
            litestream = _download_earlier_log(replica, sessions, at, staging)
        _download_other_databases(litestream, staging, step)
        _refuse_damaged(data, staging)
        # The vault stores a value derived from the master key, by which a wrong key is detected.
        if master_key_fingerprint(staging / VAULT) != derive(key, "mark"):
            raise Mismatch("this is not the master key of the replica; give the key that was saved with it")
        if create_master_key(data.key_file, key) != key:
            raise Mismatch(f"{data.key_file} is another key than the replica's; move it away")
        # The operator supplied the master key, so a copy of it exists elsewhere.
        data.note_key_saved()
        # The marker keeps the services from starting until the restore is complete.
        data.mark_restoring(marker)
        for stale in data.path.glob("[!.]*.db*"):
            stale.unlink()
        for name in litestream.files:
            (staging / name).rename(data.path / name).chmod(0o600)
        download_uploads(replica, data.path, step)
        # Save the replica's latest session. This server's own session then gets a higher generation number,
        # and so supersedes it, even if the clock is wrong.
        Claim(sessions[-1]).save(data.path)
        data.mark_restoring(replace(marker, copied=True))


@contextmanager
def staging_directory(data: DataDirectory) -> Iterator[Path]:
    """Yield a temporary directory. Its name is fixed, so that the next run cleans up after a killed one."""
    staging = data.path / "download"
    shutil.rmtree(staging, ignore_errors=True)
    staging.mkdir(mode=0o700)
    try:
        yield staging
    finally:
        shutil.rmtree(staging)


def restorable_sessions(replica: Replica) -> list[Session]:
    if sessions := replica.sessions():
        return sessions
    raise Mismatch(f"{replica.storage.url} has no complete replica; check replica.url, or restore a backup")


def _download_earlier_log(replica: Replica, sessions: list[Session], at: str, staging: Path) -> Litestream:
    """Download the log as of `at`, and return the Litestream of the replication session that has it.

    A time during a session's initial copy belongs to the previous session.
    """
    moment = datetime.fromisoformat(at)
    for session in reversed(sessions):
        if session.started_ms < moment.timestamp() * 1000:
            litestream = replica.litestream(session)
            try:
                litestream.restore(LOG, staging / LOG, at)
            except Unavailable as error:
                raise Mismatch(
                    f"the replica cannot be read as of {at} ({error}); choose a later time"
                ) from error
            if (manifest := read_manifest(staging / LOG)) and manifest.transactions:
                return litestream
            (staging / LOG).unlink()
    raise Mismatch(f"the replica begins after {at}; choose a later time")


def download_uploads(replica: Replica, directory: Path, step: Step) -> None:
    """Download missing uploaded files. The repair later reports those that the replica lacks."""

    def fetch(name: str) -> None:
        write_durably(directory / FILES / name, replica.storage.read(f"{FILES}/{name}"))

    names = needed_names(directory).intersection(replica.storage.names(FILES)) - stored_names(directory)
    (directory / FILES).mkdir(0o700, exist_ok=True)
    with ThreadPoolExecutor() as pool:
        for done, _ in enumerate(pool.map(fetch, names), 1):
            step("Downloading files", done, len(names))


def download_latest(litestream: Litestream, name: str, directory: Path) -> None:
    transactions = litestream.transactions(name)
    if not transactions:
        raise Mismatch(f"the replica has no {name}; check replica.url")
    litestream.restore(name, directory / name, transactions[0])


def _refuse_damaged(data: DataDirectory, staging: Path) -> None:
    """Raise `Mismatch` if a downloaded database is damaged, except the ledger, which can be rebuilt.

    Local corruption reaches the replica through the daily full copy.
    """
    for name in (LOG, VAULT, *SIDE_DATABASES):
        try:
            check_file(staging / name)
        except Mismatch:
            raise Mismatch(
                f"{name} is also damaged in the replica; choose a time before the damage, and run: "
                f"{data.command('restore', '--replica', '--pause-sales', '--at', 'TIME')}"
            ) from None


def _manifest(staging: Path) -> Manifest:
    manifest = read_manifest(staging / LOG)
    if manifest is None or not manifest.transactions:
        raise Mismatch("the replica's first upload was not complete; restore a later time, or a backup")
    return manifest


def _download_other_databases(litestream: Litestream, staging: Path, step: Step) -> None:
    """Download the other databases at the transactions listed in the log's manifest.

    Litestream's compaction may have removed a listed transaction. The vault is then restored to the next
    available one, because it must have the keys for the whole log, and other databases to the previous one.
    """
    manifest = _manifest(staging)

    def fetch(name: str) -> None:
        target_transaction = manifest.transactions[name]
        available = litestream.transactions(name)
        # `available` is sorted newest first, so both lists begin with the transaction nearest the target.
        earlier = [number for number in available if number <= target_transaction]
        later = [number for number in reversed(available) if number >= target_transaction]
        if not later:
            raise Mismatch(f"the replica lacks the end of {name}; check replica.url and vault_replica.url")
        transaction = later[0] if name == VAULT or not earlier else earlier[0]
        litestream.restore(name, staging / name, transaction)

    names = litestream.files.keys() - {LOG}
    is_sequential = any(file.storage.has_few_connections for file in litestream.files.values())
    with ThreadPoolExecutor(max_workers=1 if is_sequential else None) as pool:
        for done, _ in enumerate(pool.map(fetch, names), 1):
            step("Downloading", done, len(names))
