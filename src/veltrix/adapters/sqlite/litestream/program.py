"""Configures and runs the program `litestream`."""

from __future__ import annotations

import json
import os
import re
import shutil
import socket
import subprocess
import tempfile
import threading
import time
from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass, replace
from datetime import datetime
from http import HTTPStatus
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from typing import Final

from veltrix.adapters.sqlite.litestream.storage import Settings, reading, scheme
from veltrix.adapters.sqlite.litestream.uploads import Upload, complete_chain, furthest, interrupted, repair
from veltrix.domain import limits
from veltrix.ports.errors import Unavailable

VERSION: Final = "0.5.10"
"""`wal_guard.py` depends on how this version takes checkpoints, and `Daemon` on what it logs."""
_WITH_LIFELINE: Final = ("/bin/sh", "-c", 'exec 3<&0; (read _ <&3; kill -9 0) & exec "$@"', "sh")
"""Kills a command when its standard input is closed, so that it never outlives this process."""
_LOGGED_FILE: Final = re.compile(r" db=(\S+)")
_ERROR: Final = re.compile(" level=ERROR |^(panic|fatal error): ")
"""Its log also has the banner of an SFTP server."""
_SNAPSHOT_BEGUN_OR_SKIPPED: Final = re.compile('msg=(snapshot|"no compaction".* level=9) ')
_SNAPSHOT_FAILED: Final = re.compile('msg="compaction failed".* level=9 ')
_UPLOAD_FAILED: Final = re.compile('msg=("monitor error"|"compaction failed".* level=1) ')
_TOP_COMPACTION_FAILED: Final = re.compile('msg="compaction failed".* level=2 ')
"""Harmless over SFTP, where it can read a file during its upload. The next one repeats its work."""
_POLL_S: Final = 0.05


class UploadFailed(Unavailable):
    """Litestream was killed, because it would not repeat the upload properly."""


@dataclass(frozen=True, slots=True)
class ReplicatedFile:
    path: Path
    replica: Settings
    checkpoint_pages: int


class Litestream:
    """`files` are by name. All methods block, and raise `Unavailable`."""

    def __init__(self, files: Mapping[str, ReplicatedFile], retention_s: float) -> None:
        self.files = files
        self._retention_s = retention_s
        self._program = shutil.which("litestream") or ""
        if not self._program or _output([self._program, "version"]).strip().lstrip("v") != VERSION:
            raise Unavailable(
                f"replica.url needs Litestream {VERSION}, which is not on the PATH; install that version"
            )

    @property
    def directories(self) -> list[Path]:
        """The destinations of the files that are replicated to a disk."""
        return [Path(path) for file in self.files.values() if (path := file.replica.get("path"))]

    def transactions(self, name: str) -> list[int]:
        """The transactions to which a file can be restored, the newest first."""
        uploads, replica = self.uploads(name), self.files[name].replica
        if uploads and scheme(replica) != "s3":
            with reading(replica) as open_file:
                uploads -= interrupted(uploads, open_file)
        return sorted({upload.last for upload in uploads}, reverse=True)

    def overtaken(self) -> dict[str, int]:
        """The files whose snapshot got further than their single transactions, with its last transaction.

        Over SFTP, `repair` closes that gap.
        """
        newest = {
            name: furthest(self.uploads(name))
            for name, file in self.files.items()
            if scheme(file.replica) != "sftp"
        }
        return {name: upload.last for name, upload in newest.items() if upload and upload.level}

    def uploads(self, name: str) -> set[Upload]:
        rows = self._run("ltx", self.files[name], limits.REPLICA_REQUEST_S, "-level", "all")
        return set(map(Upload.parse, rows.splitlines()[1:]))

    def restore(self, name: str, target: Path, point: int | str, timeout_s: float | None = None) -> None:
        """`point` is a transaction, or a time in RFC 3339. Changes nothing in the replica."""
        try:
            self._restore(self.files[name], target, point, timeout_s)
        except Unavailable:
            if scheme(self.files[name].replica) == "s3":
                raise
            self._restore_complete_uploads(name, target, point)

    def _restore(self, file: ReplicatedFile, target: Path, point: int | str, timeout_s: float | None) -> None:
        choice = ("-txid", f"{point:016x}") if isinstance(point, int) else ("-timestamp", point)
        self._run("restore", file, timeout_s, "-o", str(target), *choice)

    def _restore_complete_uploads(self, name: str, target: Path, point: int | str) -> None:
        """Litestream cannot skip a file, so it gets a local replica with only the files to use."""
        file, uploads = self.files[name], self.uploads(name)
        if isinstance(point, str):
            at = datetime.fromisoformat(point)
            point = max((upload.last for upload in uploads if upload.created < at), default=0)
        with tempfile.TemporaryDirectory(dir=target.parent) as directory, reading(file.replica) as open_file:
            for upload in complete_chain(uploads, point, open_file):
                path = Path(directory, upload.path)
                path.parent.mkdir(parents=True, exist_ok=True)
                with open_file(upload.path) as source, path.open("wb") as copy:
                    shutil.copyfileobj(source, copy)
            self._restore(replace(file, replica={"path": directory}), target, point, None)

    @contextmanager
    def daemon(self) -> Iterator[Daemon]:
        over_sftp = {name for name, file in self.files.items() if scheme(file.replica) == "sftp"}
        for name in over_sftp:
            if uploads := self.uploads(name):
                repair(uploads, self.files[name].replica)
        for file in self.files.values():  # its positions are void after writes that it has not seen
            shutil.rmtree(file.path.with_name(f".{file.path.name}-litestream"), ignore_errors=True)
        with (
            self._configured("debug", *self.files.values()) as config,
            subprocess.Popen(  # noqa: S603 - our own arguments
                [*_WITH_LIFELINE, *self._command("replicate", config)],
                stdin=subprocess.PIPE,
                stdout=subprocess.DEVNULL,
                stderr=subprocess.PIPE,
                text=True,
                env=_environment(),
                start_new_session=True,
            ) as process,
            closing(Daemon(process, config.with_name("socket"), over_sftp)) as daemon,
        ):
            daemon.wait_until_listening()
            config.unlink()  # it has passwords
            yield daemon

    def _command(self, command: str, config: Path) -> list[str]:
        return [self._program, command, "-config", str(config), "-no-expand-env"]

    def _run(self, command: str, file: ReplicatedFile, timeout_s: float | None, *options: str) -> str:
        with self._configured("error", file) as config:
            return _output([*self._command(command, config), *options, str(file.path)], timeout_s)

    @contextmanager
    def _configured(self, log_level: str, *files: ReplicatedFile) -> Iterator[Path]:
        """Litestream's own timers for syncing are off, because `replicator.py` chooses time and order."""
        databases = [
            {
                "path": str(file.path),
                "monitor-interval": "0s",
                "checkpoint-interval": "0s",
                "busy-timeout": "10ms",
                "min-checkpoint-page-count": file.checkpoint_pages,
                "truncate-page-n": 0,
                "replica": {**file.replica, "sync-interval": "8760h"},
            }
            for file in files
        ]
        compaction_s, snapshot_s = limits.REPLICA_COMPACTION_S, limits.REPLICA_SNAPSHOT_S
        with tempfile.TemporaryDirectory(prefix="litestream-") as directory:
            settings = {
                "dbs": databases,
                "socket": {"enabled": True, "path": f"{directory}/socket"},
                "levels": [{"interval": f"{each}s"} for each in (compaction_s, snapshot_s / 48)],
                "l0-retention": f"{4 * compaction_s}s",
                "l0-retention-check-interval": f"{4 * compaction_s}s",
                # The margin keeps the snapshot that is exactly as old as the retention period.
                "snapshot": {
                    "interval": f"{snapshot_s}s",
                    "retention": f"{self._retention_s + snapshot_s / 2}s",
                },
                "shutdown-sync-timeout": "0s",
                "logging": {"level": log_level, "stderr": True},
            }
            config = Path(directory, "litestream.yml")
            config.write_text(json.dumps(settings, ensure_ascii=False), "utf-8")
            yield config


class Daemon:
    """A running `litestream replicate`, controlled through its socket."""

    def __init__(self, process: subprocess.Popen[str], socket_path: Path, over_sftp: set[str]) -> None:
        self._process = process
        self._socket_path = socket_path
        self._over_sftp = over_sftp
        self._started_s = time.time()
        self._snapshots_s: dict[str, float] = {}
        self._failure = ""
        self._error, self._error_s = "", 0.0
        self._reader = threading.Thread(target=self._read_log, name="litestream", daemon=True)
        self._reader.start()

    @property
    def recent_error(self) -> str:
        """What it has logged since its last compaction."""
        return self._error if time.monotonic() - self._error_s < 1.5 * limits.REPLICA_COMPACTION_S else ""

    def require_running(self) -> None:
        if self._failure:
            raise UploadFailed(self._failure)
        if self._process.poll() is not None:
            raise Unavailable(f"Litestream has ended with code {self._process.returncode}: {self._error}")

    def wait_until_listening(self) -> None:
        while not self._socket_path.exists():
            self.require_running()
            time.sleep(_POLL_S)

    def capture(self, path: Path, timeout_s: float) -> None:
        """Copy new transactions from the WAL to Litestream's local files."""
        self._request("/sync", {"path": str(path)}, timeout_s)

    def upload(self, path: Path) -> int:
        """Capture and upload. Returns the last transaction that the replica has."""
        body = {"path": str(path), "wait": True, "timeout": limits.REPLICA_UPLOAD_S}
        try:
            return int(json.loads(self._request("/sync", body, limits.REPLICA_UPLOAD_S))["replicated_txid"])
        except Unavailable as error:
            if path.name in self._over_sftp:
                self._fail(str(error))
            raise

    def is_snapshot_pending(self, name: str) -> bool:
        """Whether the file's snapshot is due, or any is running.

        Each file has one turn after the start and one each day. The log tells when that begins, but only the
        stack traces always tell when it has ended.
        """
        soon_s = time.time() + limits.REPLICA_LOCK_S
        due_s = max(self._started_s, soon_s - soon_s % limits.REPLICA_SNAPSHOT_S)
        if self._snapshots_s.get(name, 0) < due_s and soon_s < due_s + limits.REPLICA_SNAPSHOT_ROUND_S:
            return True
        return b"Snapshot" in self._request("/debug/pprof/goroutine?debug=1", None, limits.REPLICA_REQUEST_S)

    def kill(self) -> None:
        """End it without the last upload that `close` allows."""
        self._process.kill()

    def close(self) -> None:
        self._process.terminate()
        with suppress(subprocess.TimeoutExpired):
            self._process.wait(limits.REPLICA_STOP_S)
        assert self._process.stdin is not None, "it is the lifeline"
        self._process.stdin.close()
        self._reader.join()

    def _fail(self, error: str) -> None:
        self._failure = self._failure or error
        self.kill()

    def _read_log(self) -> None:
        for line in self._process.stderr or ():
            name = match[1] if (match := _LOGGED_FILE.search(line)) else ""
            is_sftp = name in self._over_sftp
            if _SNAPSHOT_BEGUN_OR_SKIPPED.search(line):
                self._snapshots_s[name] = time.time()
            elif _ERROR.search(line) and not (is_sftp and _TOP_COMPACTION_FAILED.search(line)):
                self._error, self._error_s = line.strip(), time.monotonic()
                if _SNAPSHOT_FAILED.search(line) or (is_sftp and _UPLOAD_FAILED.search(line)):
                    self._fail(self._error)

    def _request(self, target: str, body: object, timeout_s: float) -> bytes:
        try:
            with closing(HTTPConnection("litestream")) as connection:
                connection.sock = socket.socket(socket.AF_UNIX)
                connection.sock.settimeout(timeout_s)
                connection.sock.connect(str(self._socket_path))
                connection.request("POST" if body else "GET", target, json.dumps(body) if body else None)
                response = connection.getresponse()
                content = response.read()
        except (OSError, HTTPException) as error:
            self.require_running()
            raise Unavailable(f"Litestream does not respond: {error}") from error
        if response.status != HTTPStatus.OK:
            raise Unavailable(f"Litestream: {json.loads(content)['error']}")
        return content


def _environment() -> dict[str, str]:
    """Litestream fails if `AWS_CA_BUNDLE` is set, but reads the same file from `SSL_CERT_FILE`."""
    environment = dict(os.environ)
    if bundle := environment.pop("AWS_CA_BUNDLE", ""):
        environment["SSL_CERT_FILE"] = bundle
    return environment


def _output(arguments: list[str], timeout_s: float | None = None) -> str:
    try:
        done = subprocess.run(  # noqa: S603 - our own arguments
            arguments, capture_output=True, text=True, check=False, timeout=timeout_s, env=_environment()
        )
    except subprocess.TimeoutExpired:
        raise Unavailable("the replica's storage does not respond; check replica.url") from None
    if done.returncode:
        raise Unavailable(f"Litestream: {(done.stderr or done.stdout).strip()}")
    return done.stdout
