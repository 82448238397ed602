"""Keeps Litestream running, and has it upload the changed files in rounds (`manifest.py`)."""

from __future__ import annotations

import sqlite3
import threading
import time
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import ExitStack, closing
from functools import partial
from pathlib import Path
from typing import Final

from veltrix.adapters.sqlite.database import connect_existing
from veltrix.adapters.sqlite.litestream.manifest import LOG, VAULT, Manifest, read_manifest, write_manifest
from veltrix.adapters.sqlite.litestream.program import Daemon, Litestream, UploadFailed
from veltrix.adapters.sqlite.litestream.trial import TrialRestore
from veltrix.adapters.sqlite.litestream.wal_guard import WalGuard
from veltrix.domain import limits
from veltrix.ports.errors import Mismatch, PortError, Unavailable

_LEDGER: Final = "ledger.db"
_MARKER: Final = "veltrix-replica"


class Replicator:
    """Works in its own threads. Everything before `synced_ms` is in the replica; `error` says why not more.

    `restore_error` says why the last trial restore failed.
    """

    def __init__(self, litestream: Litestream, synced_ms: int) -> None:
        self.synced_ms, self.error, self.restore_error = synced_ms, "", ""
        self._transactions: dict[str, int] = {}
        self._trial = TrialRestore(litestream, self._transactions)
        self._litestream = litestream
        self._stopping, self._abandoned = threading.Event(), False
        self._thread = threading.Thread(target=self._run, name="replicator", daemon=True)

    def start(self) -> None:
        self._trial.clean_up()
        self._thread.start()
        threading.Thread(target=self._run_trials, name="trial-restore", daemon=True).start()

    def stop(self) -> None:
        """Upload the rest, unless that takes too long."""
        self._stopping.set()
        self._thread.join(limits.REPLICA_STOP_S)
        self._abandoned = True
        self._trial.clean_up()

    def _run_trials(self) -> None:
        pause_s = limits.REPLICA_FIRST_TRIAL_S
        while not self._stopping.wait(pause_s):
            pause_s = limits.REPLICA_TRIAL_RETRY_S
            if LOG in self._transactions:
                self.restore_error = self._trial.run()
                if not self.restore_error:
                    pause_s = limits.REPLICA_TRIAL_S

    def _run(self) -> None:
        pause_s = limits.REPLICA_RETRY_S
        while not self._stopping.is_set():
            began_s = time.monotonic()
            try:
                self._check_destination()
                self._skip_used_numbers()
                with ExitStack() as stack:
                    self._replicate(_Session(self._litestream, self._transactions, stack))
            except UploadFailed as error:  # backs off, because each session uploads a full copy
                self.error = str(error)
                if time.monotonic() - began_s > limits.REPLICA_RETRY_MAX_S:
                    pause_s = limits.REPLICA_RETRY_S
                self._stopping.wait(pause_s)
                pause_s = min(2 * pause_s, limits.REPLICA_RETRY_MAX_S)
            except (PortError, sqlite3.Error, OSError) as error:
                self.error = str(error)
                self._stopping.wait(limits.REPLICA_RETRY_S)

    def _check_destination(self) -> None:
        """Also fails while the storage is away, before any WAL is held."""
        log = self._litestream.files[LOG].path
        is_new = read_manifest(log) is None
        if self._litestream.uploads(LOG) and is_new:
            raise Mismatch("replica.url has a replica of other data; choose an empty destination")
        for directory in self._litestream.directories:
            _prepare(directory, is_new=is_new)
        if is_new:
            write_manifest(log, Manifest(0, {}))

    def _skip_used_numbers(self) -> None:
        """Litestream continues after its last single transaction, even if a snapshot got further. A restore
        would then skip the session's full copy, so a session before it uses up those numbers."""
        if overtaken := self._litestream.overtaken():
            with ExitStack() as stack:
                session = _Session(self._litestream, {}, stack)
                for name, last in overtaken.items():
                    while session.advance(name) < last:
                        if self._abandoned:
                            raise Unavailable("replication was stopped")

    def _replicate(self, session: _Session) -> None:
        is_last = False
        while not is_last:
            began_s, began_ms, is_last = time.monotonic(), int(time.time() * 1000), self._stopping.is_set()
            uploading = session.pool.submit(session.upload, began_ms, is_last=is_last)
            while wait([uploading], limits.REPLICA_SYNC_S).not_done:
                if self._abandoned:
                    return
                session.shorten_wals()
            try:
                uploading.result()
                self.error = session.daemon.recent_error
            except Unavailable as error:
                self.error = str(error)
            if not self.error:
                self.synced_ms = began_ms
            session.daemon.require_running()
            session.shorten_wals()
            self._stopping.wait(began_s + limits.REPLICA_SYNC_S - time.monotonic())


class _Session:
    """One run of Litestream, which begins with a full copy of each file. Updates `transactions`."""

    def __init__(self, litestream: Litestream, transactions: dict[str, int], stack: ExitStack) -> None:
        self._files = files = litestream.files
        self._directories = {path: _identity(path) for path in litestream.directories}
        self._guards = {name: stack.enter_context(closing(WalGuard(files[name].path))) for name in files}
        self._watchers = {
            name: stack.enter_context(closing(connect_existing(files[name].path))) for name in files
        }
        for guard in self._guards.values():
            guard.start()
        self.pool = stack.enter_context(ThreadPoolExecutor(len(files), "replicator"))
        self.daemon: Daemon = stack.enter_context(litestream.daemon())
        for file in files.values():
            self.daemon.capture(file.path, limits.REPLICA_UPLOAD_S)
        self._versions: dict[str, int] = {}
        self._transactions = transactions
        self._listed: dict[str, int] = {}
        self._ledger_due_s = 0.0

    def upload(self, now_ms: int, *, is_last: bool) -> None:
        """The ledger changes most, and a restore decides its missing end again, so it goes less often."""
        self._require_same_directories()
        names = self._files.keys() - {LOG}
        if not is_last and time.monotonic() < self._ledger_due_s:
            names.discard(_LEDGER)
        uploads = {name: self.pool.submit(self._upload, name) for name in names if self._has_changed(name)}
        wait(uploads.values())
        for upload in uploads.values():
            upload.result()
        if _LEDGER in uploads:
            self._ledger_due_s = time.monotonic() + limits.REPLICA_LEDGER_SYNC_S
        if self._transactions != self._listed or self._has_changed(LOG):
            write_manifest(self._files[LOG].path, Manifest(now_ms, self._transactions))
            self._upload(LOG)
            self._listed = dict(self._transactions)

    def advance(self, name: str) -> int:
        """Upload another transaction, and return its number."""
        self._guards[name].write()
        return self.daemon.upload(self._files[name].path)

    def shorten_wals(self) -> None:
        """Not during a snapshot, which reads the WAL without a lock."""
        for name, guard in self._guards.items():
            file = self._files[name]
            if guard.pages() >= file.checkpoint_pages and not self.daemon.is_snapshot_pending(name):
                capture = partial(self.daemon.capture, file.path)
                capture(limits.REPLICA_UPLOAD_S)  # leaves little to do while writers wait
                guard.restart(partial(capture, limits.REPLICA_LOCK_S), truncate=name == VAULT)
                capture(
                    limits.REPLICA_UPLOAD_S
                )  # before its position is overwritten, which costs a full copy

    def _require_same_directories(self) -> None:
        """Litestream would continue below an empty mount point, and leave a gap in the real replica."""
        for path, identity in self._directories.items():
            if _identity(path) != identity:
                self.daemon.kill()
                raise Mismatch(f"{path.parent} was removed, replaced or unmounted")

    def _version(self, name: str) -> int:
        return int(self._watchers[name].execute("PRAGMA data_version").fetchone()[0])

    def _has_changed(self, name: str) -> bool:
        return self._version(name) != self._versions.get(name)

    def _upload(self, name: str) -> None:
        version = self._version(name)
        self._transactions[name] = self.daemon.upload(self._files[name].path)
        self._versions[name] = version


def _prepare(directory: Path, *, is_new: bool) -> None:
    """An upload that is under way when a disk is unmounted recreates directories, but not the marker."""
    root = directory.parent
    if is_new or (root.is_dir() and not any(root.glob("*.db"))):
        root.mkdir(0o700, parents=True, exist_ok=True)
        (root / _MARKER).touch()
    if not (root / _MARKER).exists():
        raise Unavailable(f"the replica is not in {root}: mount its disk, or create an empty directory there")
    directory.mkdir(0o700, exist_ok=True)


def _identity(directory: Path) -> tuple[int, int] | None:
    try:
        status = directory.stat()
    except OSError:
        return None
    return status.st_dev, status.st_ino
