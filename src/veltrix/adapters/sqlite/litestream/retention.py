"""Deletes data from the replica (the backup) after the retention period, including copies of erased
encryption keys.

Each run of Litestream, called a session, writes database files to its own folder in `GENERATIONS`. The marker
file `SESSION.complete` beside that folder says that the session can be restored. Files that users uploaded
are in `FILES`, which all sessions share.

Litestream's own retention is off, because it covers only the running session.
"""

from __future__ import annotations

import json
import time
from typing import Final

from veltrix.adapters.sqlite.durable_files import write_durably
from veltrix.adapters.sqlite.litestream.program import SNAPSHOT_LEVEL, Litestream
from veltrix.adapters.sqlite.litestream.replica import COMPLETE_SUFFIX, GENERATIONS, Replica
from veltrix.adapters.sqlite.litestream.state import Session
from veltrix.adapters.sqlite.uploaded_files import FILES, needed_names, stored_names

_DELETED_FILES: Final = "deleted-files.json"
"""Records, for each user file that remains only in the replica, when its deletion was noticed."""


def expire(replica: Replica, running: Session) -> None:
    """Delete expired data if the running session owns the replica. Blocks, and raises `Unavailable`.

    The last session that began before the cutoff is kept, because it covers the start of the retention
    period. The empty `Session()` stands for the top-level folders of a replica without sessions.
    """
    sessions = replica.sessions()
    cutoff_s = time.time() - replica.retention_s
    is_newest = sessions and sessions[-1] == running
    if not is_newest:
        return
    sessions_before_cutoff = [session for session in sessions if session.started_ms < cutoff_s * 1000]
    if sessions_before_cutoff:
        oldest_needed = sessions_before_cutoff[-1]
        sessions = sessions[sessions.index(oldest_needed) :]
        _expire_database_files(replica.litestream(sessions[0]), cutoff_s)
    # Markers must go before their data, or a restore could choose a half-deleted session. Restores read the
    # markers of the last storage, and a marker's name sorts after its folder's, so both loops run backwards.
    for storage in reversed(replica.storages):
        for name in sorted(storage.names(GENERATIONS), reverse=True):
            session = Session.parse(name.removesuffix(COMPLETE_SUFFIX))
            if session and session < running and session not in sessions:
                storage.remove(f"{GENERATIONS}/{name}")
    if Session() in sessions_before_cutoff[:-1]:
        for name, file in replica.files.items():
            file.storage.remove(name)
    _expire_user_files(replica, cutoff_s)


def _expire_database_files(litestream: Litestream, cutoff_s: float) -> None:
    """Delete the Litestream files that the last snapshot before the cutoff makes redundant.

    Each file covers a range of transactions, and higher levels merge the files of level 0. The level 0 file
    that ends at the snapshot's transaction is kept, because Litestream needs its newest transaction.
    """
    for name, database in litestream.files.items():
        uploads = litestream.uploads(name)
        snapshots = (upload for upload in uploads if upload.level == SNAPSHOT_LEVEL)
        old_snapshots = [upload for upload in snapshots if upload.created.timestamp() < cutoff_s]
        if not old_snapshots:
            continue
        snapshot = max(old_snapshots)
        for upload in uploads - {snapshot}:
            ends_earlier = upload.last_txid < snapshot.last_txid
            is_merged_up_to_snapshot = upload.last_txid == snapshot.last_txid and upload.level > 0
            if ends_earlier or is_merged_up_to_snapshot:
                database.storage.remove(database.path_of(upload))


def _expire_user_files(replica: Replica, cutoff_s: float) -> None:
    """Remove users' files from the replica one retention period after their deletion was noticed."""
    state_file = replica.directory / _DELETED_FILES
    previously_noticed_s = json.loads(state_file.read_bytes()) if state_file.exists() else {}
    deleted = (
        set(replica.storage.names(FILES)) - stored_names(replica.directory) - needed_names(replica.directory)
    )
    noticed_at_s = {name: previously_noticed_s.get(name, time.time()) for name in deleted}
    write_durably(state_file, json.dumps(noticed_at_s).encode())
    for name in deleted:
        if noticed_at_s[name] < cutoff_s:
            replica.storage.remove(f"{FILES}/{name}")
