"""Runs the continuous backup of the data directory to its replica, with Litestream.

A session is one run of Litestream, and uploads in rounds. Each round uploads the changed databases, then the
command log with the manifest (see `manifest.py`), and also copies users' uploaded files. Replication stops
when this server is superseded, which means that another server has taken over the replica.
"""

from __future__ import annotations

import sqlite3
import threading
import time
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import ExitStack, closing, suppress
from typing import Final

from veltrix.adapters.sqlite.database import connect_existing
from veltrix.adapters.sqlite.litestream.checkpoints import VaultWal, create_litestream_tables
from veltrix.adapters.sqlite.litestream.manifest import LOG, VAULT, Manifest, read_manifest, write_manifest
from veltrix.adapters.sqlite.litestream.replica import GENERATIONS, Replica, Superseded, complete_sessions
from veltrix.adapters.sqlite.litestream.retention import expire
from veltrix.adapters.sqlite.litestream.state import Claim, Session, Status
from veltrix.adapters.sqlite.litestream.storage import DirectoryStorage
from veltrix.adapters.sqlite.litestream.trial import remove_trial_copy, run_trial_restore
from veltrix.adapters.sqlite.uploaded_files import FILES, stored_names
from veltrix.domain import limits
from veltrix.domain.backoff import Backoff
from veltrix.ports.errors import Mismatch, PortError, Unavailable

REPLICA_RETRY_S: Final = 3.0
_REPLICA_RETRY_MAX_S: Final = 300.0
_OWNER_CHECK_AFTER_CHANGE_S: Final = 3.0  # between checks for a successor while data changes
_OWNER_CHECK_IDLE_S: Final = 60.0
_REPLICA_STOP_S: Final = 20.0

_LEDGER: Final = "ledger.db"
_DOCUMENTS: Final = "documents.db"


class Replicator:
    """Replicates in background threads and keeps `status` current. Stops after calling `on_superseded`."""

    def __init__(self, replica: Replica, on_superseded: Callable[[], object] = lambda: None) -> None:
        urls = [storage.url for storage in replica.storages]
        status = Status.load(replica.directory)
        # Discard a saved status that names other destinations.
        self.status = status if status and status.urls in (urls, []) else Status()
        self.status.urls = urls
        self.superseded: Superseded | None = None
        self.first_round_done = threading.Event()
        """Set when the first round has succeeded or failed."""
        self._replica = replica
        self._on_superseded = on_superseded
        self._uploader: _Uploader | None = None
        """The uploader of the last successful round, whose session the trial restores use."""
        self._stopping = threading.Event()
        self._abandoned = False
        """Whether `stop` has given up waiting for the final upload."""
        self._thread = threading.Thread(target=self._run, name="replicator", daemon=True)

    def start(self) -> None:
        remove_trial_copy(self._replica.directory)
        self._thread.start()
        threading.Thread(target=self._maintain, name="replica-maintenance", daemon=True).start()

    def stop(self) -> None:
        """Stop after a final upload, waiting at most `_REPLICA_STOP_S`."""
        self._stopping.set()
        self._thread.join(_REPLICA_STOP_S)
        self._abandoned = True
        self._replica.close()
        remove_trial_copy(self._replica.directory)

    def _maintain(self) -> None:
        """Run trial restores periodically, and delete expired data only while they succeed."""
        status = self.status
        pause_s = limits.REPLICA_FIRST_TRIAL_S
        while not self._stopping.wait(pause_s):
            pause_s = limits.REPLICA_TRIAL_RETRY_S
            if (uploader := self._uploader) is None:
                continue
            if status.restore_error or abs(time.time() - status.restored_ms / 1000) > limits.REPLICA_TRIAL_S:
                status.restore_error = run_trial_restore(uploader.litestream, uploader.transactions)
                if status.restore_error:
                    continue
                status.restored_ms = _now_ms()
            try:
                expire(self._replica, uploader.session)
                status.expiry_error = ""
                pause_s = limits.REPLICA_EXPIRY_S
            except (PortError, OSError) as error:
                status.expiry_error = str(error)

    def _run(self) -> None:
        """Run one session after the other, with a pause after each failure, until stopped or superseded."""
        backoff = Backoff(REPLICA_RETRY_S, _REPLICA_RETRY_MAX_S)
        while not self._stopping.is_set():
            began_s = time.monotonic()
            pause_s = REPLICA_RETRY_S
            try:
                session = self._next_session()
                # Failing sessions back off, because each of them uploads a full copy.
                pause_s = backoff.next_delay_s()
                with ExitStack() as stack:
                    self._replicate(_Uploader(self._replica, session, stack))
            except Superseded as superseded:
                self.superseded = superseded
                if not self._stopping.is_set():
                    self._stopping.set()
                    self._on_superseded()
            except (PortError, sqlite3.Error, OSError) as error:
                self.status.error = str(error)
            self.first_round_done.set()
            has_run_long = time.monotonic() - began_s > _REPLICA_RETRY_MAX_S
            if has_run_long:
                pause_s = REPLICA_RETRY_S
                backoff.reset()
            self._stopping.wait(pause_s)

    def _next_session(self) -> Session:
        """Prepare the storage and return a new session.

        Unreachable storage fails here, before Litestream starts and prevents the WALs from being truncated.
        """
        replica = self._replica
        last_session = Claim.load(self._replica.directory).session
        replica.require_owner(replica.sessions())
        for storage in replica.storages:
            storage.prepare(GENERATIONS, is_new=read_manifest(replica.files[LOG].path) is None)
        replica.storage.prepare(FILES, is_new=False)
        # If a session was uploaded but a storage now has no complete one, somebody has deleted the replica.
        if (
            last_session.started_ms
            and self.status.synced_ms
            and not all(map(complete_sessions, replica.storages))
        ):
            self.status.emptied_ms = _now_ms()
            self.status.synced_ms = self.status.restored_ms = 0
        return Session(last_session.generation, max(_now_ms(), last_session.started_ms + 1), replica.log_id())

    def _replicate(self, uploader: _Uploader) -> None:
        """Upload in rounds and keep the vault's WAL short. One last round follows a request to stop."""
        is_last = False
        while not is_last:
            began_s = time.monotonic()
            is_last = self._stopping.is_set()
            uploading = uploader.pool.submit(uploader.upload_round, is_last=is_last)
            while wait([uploading], limits.REPLICA_SYNC_S).not_done:
                if self._abandoned:
                    return
                uploader.shorten_vault_wal()
            try:
                self.status.synced_ms = uploading.result()
                self.status.error = ""
                self._uploader = uploader
            except Unavailable as error:
                self.status.error = str(error)
            self.first_round_done.set()
            uploader.daemon.require_running()
            uploader.shorten_vault_wal()
            self._stopping.wait(began_s + limits.REPLICA_SYNC_S - time.monotonic())


class _Uploader:
    """Uploads one session, which begins with a full copy of each database.

    `transactions` maps each file name to its last uploaded transaction.
    """

    def __init__(self, replica: Replica, session: Session, stack: ExitStack) -> None:
        self._replica, self.session = replica, session
        self.litestream = replica.litestream(session)
        self._paths = {name: file.path for name, file in replica.files.items()}
        # These connections poll `PRAGMA data_version`, to detect changed databases.
        self._watchers = {
            name: stack.enter_context(closing(connect_existing(path))) for name, path in self._paths.items()
        }
        for connection in self._watchers.values():
            create_litestream_tables(connection)
        write_manifest(self._paths[LOG], Manifest(0, {}))  # clear the previous session's transaction ids
        self._copied_files = set(replica.storage.names(FILES))
        self._vault_wal = VaultWal(self._paths[VAULT], stack)
        self.pool = stack.enter_context(ThreadPoolExecutor(len(self._paths) + 1, "replicator"))
        self.daemon = stack.enter_context(self.litestream.daemon())
        for path in self._paths.values():
            self.daemon.capture(path, limits.REPLICA_UPLOAD_S)
        self.transactions: dict[str, int] = {}
        self._versions: dict[str, int] = {}
        self._manifest_transactions: dict[str, int] = {}
        self._file_copy: Future[int] | None = None
        # When the last complete copy of users' files began, and the version of `documents.db` at that time.
        self._files_synced_ms = 0
        self._files_version = -1
        self._ledger_due_s = self._ownership_check_due_s = 0.0
        self._is_published = False

    def upload_round(self, *, is_last: bool) -> int:
        """Upload the changes, and return the time until which the replica is complete."""
        now_ms = _now_ms()
        self._file_copy = self._file_copy or self.pool.submit(
            self._copy_files, now_ms, self._version(_DOCUMENTS)
        )
        self._check_ownership()
        self._upload_databases(now_ms, is_last=is_last)
        if self._file_copy.done() or is_last or not self._is_published:  # otherwise do not wait for files
            copying, self._file_copy = self._file_copy, None
            self._files_synced_ms = copying.result()
        if not self._is_published:
            self._replica.publish(self.session)
            self._is_published = True
        if error := self.daemon.recent_error:
            raise Unavailable(error)
        return self._files_synced_ms

    def shorten_vault_wal(self) -> None:
        self._vault_wal.shorten(self.daemon)

    def _check_ownership(self) -> None:
        """Check that no other server has taken over, and that this session's marker still exists.

        A directory is checked in every round, because Litestream would keep writing to an empty mount point
        and leave a gap in the real replica.
        """
        is_due = time.monotonic() >= self._ownership_check_due_s
        for storage in reversed(self._replica.storages):
            if is_due or isinstance(storage, DirectoryStorage):
                sessions = complete_sessions(storage)
                if storage is self._replica.storage and sessions[-1:] != [self.session]:
                    self._replica.require_owner(sessions)
                if self._is_published and self.session not in sessions:
                    raise Mismatch(f"the replica has disappeared from {storage.url}")
        if is_due:
            self._ownership_check_due_s = time.monotonic() + _OWNER_CHECK_IDLE_S

    def _upload_databases(self, now_ms: int, *, is_last: bool) -> None:
        """Upload the changed databases, and then the log with the manifest.

        The ledger is uploaded less often: it changes most, and a restore can rebuild its tail from the log.
        """
        names = self._paths.keys() - {LOG}
        if not is_last and time.monotonic() < self._ledger_due_s:
            names.discard(_LEDGER)
        uploads = {name: self.pool.submit(self._upload, name) for name in names if self._has_changed(name)}
        wait(uploads.values())
        for upload in uploads.values():
            upload.result()
        if _LEDGER in uploads:
            self._ledger_due_s = time.monotonic() + limits.REPLICA_LEDGER_SYNC_S
        if self.transactions != self._manifest_transactions or self._has_changed(LOG):
            self._ownership_check_due_s = min(
                self._ownership_check_due_s, time.monotonic() + _OWNER_CHECK_AFTER_CHANGE_S
            )
            write_manifest(self._paths[LOG], Manifest(now_ms, self.transactions))
            self._upload(LOG)
            self._manifest_transactions = dict(self.transactions)

    def _copy_files(self, now_ms: int, documents_version: int) -> int:
        """Copy the new uploaded files, and return `now_ms`. Each new file also changes `documents.db`."""
        if documents_version != self._files_version:
            names = stored_names(self._replica.directory)
            self._copied_files &= names
            for name in names - self._copied_files:
                self.daemon.require_running()
                with suppress(FileNotFoundError):  # deleted meanwhile
                    content = (self._replica.directory / FILES / name).read_bytes()
                    self._replica.storage.write(f"{FILES}/{name}", content)
                    self._copied_files.add(name)
            self._files_version = documents_version
        return now_ms

    def _version(self, name: str) -> int:
        return int(self._watchers[name].execute("PRAGMA data_version").fetchone()[0])

    def _has_changed(self, name: str) -> bool:
        return self._version(name) != self._versions.get(name)

    def _upload(self, name: str) -> None:
        version = self._version(name)
        self.transactions[name] = self.daemon.upload(self._paths[name])
        self._versions[name] = version


def _now_ms() -> int:
    return int(time.time() * 1000)
