"""Configures and runs Litestream, which continuously copies SQLite databases to a backup (the replica)."""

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
from contextlib import closing, contextmanager
from dataclasses import dataclass
from datetime import datetime
from http import HTTPStatus
from http.client import HTTPConnection, HTTPException  # noqa: TID251 - importing httpx2 delays the start
from pathlib import Path
from typing import Final, NamedTuple

from veltrix.adapters.sqlite.litestream.storage import Storage
from veltrix.domain import limits
from veltrix.ports.errors import Unavailable

VERSION: Final = (0, 5, 18)
"""The tested version, which `veltrix setup` installs."""
RELEASE: Final = ".".join(map(str, VERSION))
SNAPSHOT_LEVEL: Final = 9
"""The compaction level at which Litestream stores full snapshots."""
_NEVER: Final = "876000h"  # 100 years
_KILL_ON_STDIN_CLOSE: Final = ("/bin/sh", "-c", 'exec 3<&0; (read _ <&3; kill -9 0) & exec "$@"', "sh")
"""A shell wrapper that kills its command when standard input closes, so that it never outlives this
process.
"""
_ERROR: Final = re.compile(" level=ERROR |^(panic|fatal error|Error): ")
"""Matches error lines. The log also contains other text, such as an SFTP server's banner."""
_TOP_COMPACTION_FAILED: Final = re.compile('msg="compaction failed".* level=2 ')
"""Matches a harmless error: the next compaction repeats the work, and the lower level has all data."""
_POLL_S: Final = 0.05


class Upload(NamedTuple):
    """A replica file with a range of transactions. Higher levels merge the files of level 0."""

    level: int
    last_txid: int
    first_txid: int
    size: int
    created: datetime

    @classmethod
    def parse(cls, row: str) -> Upload:
        """Parse one line of the output of `litestream ltx`."""
        level, first, last, size, created = row.split()
        return cls(int(level), int(last, 16), int(first, 16), int(size), datetime.fromisoformat(created))


@dataclass(frozen=True, slots=True)
class ReplicatedFile:
    """A local database file and the storage to which it is replicated."""

    path: Path
    storage: Storage
    checkpoint_pages: int
    """The WAL length, in pages, from which the WAL is checkpointed."""
    prefix: str = ""
    """The parent folder in the storage, with a final slash, or "" for the root."""

    @property
    def folder(self) -> str:
        return self.prefix + self.path.name

    def path_of(self, upload: Upload) -> str:
        level = self.storage.level_folder.format(upload.level)
        return f"{self.folder}/{level}/{upload.first_txid:016x}-{upload.last_txid:016x}.ltx"


class Litestream:
    """Runs Litestream commands on `files`, keyed by name. Methods block, and raise `Unavailable`."""

    def __init__(self, files: Mapping[str, ReplicatedFile]) -> None:
        self.files = files

    def transactions(self, name: str) -> list[int]:
        """The transactions to which a file can be restored, the newest first."""
        return sorted({upload.last_txid for upload in self.uploads(name)}, reverse=True)

    def uploads(self, name: str) -> set[Upload]:
        rows = self._run("ltx", name, limits.REPLICA_REQUEST_S, "-level", "all")
        return set(map(Upload.parse, rows.splitlines()[1:]))

    def restore(self, name: str, target: Path, point: int | str, timeout_s: float | None = None) -> None:
        """Restore a file to `point`, a transaction id or an RFC 3339 time, without changing the replica."""
        point_option = ("-txid", f"{point:016x}") if isinstance(point, int) else ("-timestamp", point)
        self._run("restore", name, timeout_s, "-o", str(target), *point_option)

    @contextmanager
    def daemon(self) -> Iterator[Daemon]:
        for file in self.files.values():  # delete the local state of Litestream's previous run
            shutil.rmtree(file.path.with_name(f".{file.path.name}-litestream"), ignore_errors=True)
        with (
            self._config_file() as config,
            subprocess.Popen(  # noqa: S603 - our own arguments
                [*_KILL_ON_STDIN_CLOSE, *self._command("replicate", config)],
                stdin=subprocess.PIPE,
                stdout=subprocess.DEVNULL,
                stderr=subprocess.PIPE,
                text=True,
                env=_environment(),
                start_new_session=True,
            ) as process,
            closing(Daemon(process, config.with_name("socket"))) as daemon,
        ):
            daemon.wait_until_listening()
            config.unlink()  # it has passwords
            yield daemon

    def _command(self, command: str, config: Path) -> list[str]:
        return ["litestream", command, "-config", str(config), "-no-expand-env"]

    def _run(self, command: str, name: str, timeout_s: float | None, *options: str) -> str:
        for file in self.files.values():  # two storages may share an account
            file.storage.yield_connection()
        with self._config_file() as config:
            return _output([*self._command(command, config), *options, str(self.files[name].path)], timeout_s)

    @contextmanager
    def _config_file(self) -> Iterator[Path]:
        """Yield a temporary config file. Sync timers are off, because `replicator.py` schedules uploads."""
        databases = [
            {
                "path": str(file.path),
                "monitor-interval": "0s",
                "checkpoint-interval": "0s",
                "busy-timeout": "250ms",
                "min-checkpoint-page-count": file.checkpoint_pages,
                "truncate-page-n": 0,
                "replica": {**file.storage.litestream_settings(file.folder), "sync-interval": _NEVER},
            }
            for file in self.files.values()
        ]
        compaction_s, snapshot_s = limits.REPLICA_COMPACTION_S, limits.REPLICA_SNAPSHOT_S
        level_2_compaction_s = snapshot_s / 48
        with tempfile.TemporaryDirectory(prefix="litestream-") as directory:
            settings = {
                "dbs": databases,
                "socket": {"enabled": True, "path": f"{directory}/socket"},
                "levels": [{"interval": f"{compaction_s}s"}, {"interval": f"{level_2_compaction_s}s"}],
                "l0-retention": f"{4 * compaction_s}s",
                "l0-retention-check-interval": f"{level_2_compaction_s}s",  # each costs 2 requests per file
                "snapshot": {"interval": f"{snapshot_s}s", "retention": _NEVER},
                "shutdown-sync-timeout": "0s",
                "logging": {"level": "error", "stderr": True},
            }
            config = Path(directory, "litestream.yml")
            config.write_text(json.dumps(settings, ensure_ascii=False), "utf-8")
            yield config


class Daemon:
    """A running `litestream replicate`, controlled through its socket."""

    def __init__(self, process: subprocess.Popen[str], socket_path: Path) -> None:
        self._process = process
        self._socket_path = socket_path
        self._error = ""
        self._error_at_s = 0.0
        self._reader = threading.Thread(target=self._read_log, name="litestream", daemon=True)
        self._reader.start()

    @property
    def recent_error(self) -> str:
        """The latest error that Litestream logged within about one compaction interval, or ""."""
        return self._error if time.monotonic() - self._error_at_s < 1.5 * limits.REPLICA_COMPACTION_S else ""

    def require_running(self) -> None:
        if self._process.poll() is not None:
            self._reader.join(_POLL_S)  # let the reader collect the final error
            raise Unavailable(f"Litestream has ended with code {self._process.returncode}: {self._error}")

    def wait_until_listening(self) -> None:
        while not self._socket_path.exists():
            self.require_running()
            time.sleep(_POLL_S)

    def capture(self, path: Path, timeout_s: float) -> None:
        """Copy new transactions from the WAL to Litestream's local files."""
        self._sync({"path": str(path)}, timeout_s)

    def upload(self, path: Path) -> int:
        """Capture and upload. Returns the last transaction that the replica has."""
        body = {"path": str(path), "wait": True, "timeout": limits.REPLICA_UPLOAD_S}
        return int(json.loads(self._sync(body, limits.REPLICA_UPLOAD_S))["replicated_txid"])

    def close(self) -> None:
        """Kill Litestream. A graceful stop would upload transactions that the manifest does not list."""
        self._process.kill()
        assert self._process.stdin is not None, "the process was started with a stdin pipe"
        self._process.stdin.close()
        self._reader.join()

    def _read_log(self) -> None:
        for line in self._process.stderr or ():
            if _ERROR.search(line) and not _TOP_COMPACTION_FAILED.search(line):
                self._error, self._error_at_s = _explain_error(line), time.monotonic()

    def _sync(self, body: object, timeout_s: float) -> bytes:
        try:
            with closing(HTTPConnection("litestream")) as connection:
                connection.sock = socket.socket(socket.AF_UNIX)
                connection.sock.settimeout(timeout_s)
                connection.sock.connect(str(self._socket_path))
                connection.request("POST", "/sync", json.dumps(body))
                response = connection.getresponse()
                content = response.read()
        except (OSError, HTTPException) as error:
            self.require_running()
            raise Unavailable(f"Litestream does not respond: {error}") from error
        if response.status != HTTPStatus.OK:
            raise Unavailable(_explain_error(json.loads(content)["error"]))
        return content


def installation_problem() -> str:
    """Return why the program on the PATH cannot be used, or "". Only later 0.5 releases are compatible."""
    if not shutil.which("litestream"):
        return "Litestream is not on the PATH"
    numbers = re.findall(r"\d+", _output(["litestream", "version"]))[:3]
    if VERSION <= tuple(map(int, numbers)) < (0, 6):
        return ""
    return f"{shutil.which('litestream')} has the unsupported version {'.'.join(numbers) or 'unknown'}"


def _explain_error(error: str) -> str:
    if "host key mismatch" in error:
        return (
            "Litestream was shown another host key than host_key, because it prefers ECDSA and then RSA to "
            "Ed25519; set host_key to the server's key of the preferred type, as from `ssh-keyscan -t ecdsa`"
        )
    return f"Litestream: {error.strip()}"


def _environment() -> dict[str, str]:
    """Return Litestream's environment, with `AWS_CA_BUNDLE` (which makes it fail) as `SSL_CERT_FILE`."""
    environment = dict(os.environ)
    if bundle := environment.pop("AWS_CA_BUNDLE", ""):
        environment["SSL_CERT_FILE"] = bundle
    return environment


def _output(arguments: list[str], timeout_s: float | None = None) -> str:
    try:
        result = subprocess.run(  # noqa: S603 - our own arguments
            arguments, capture_output=True, text=True, check=False, timeout=timeout_s, env=_environment()
        )
    except subprocess.TimeoutExpired:
        raise Unavailable("the replica's storage does not respond; check replica.url") from None
    if result.returncode:
        raise Unavailable(_explain_error(result.stderr or result.stdout))
    return result.stdout
