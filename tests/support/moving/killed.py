"""Runs a `veltrix` command and kills it, as `kill -9` would, just before its n-th change to a file.

The processes are forked from a preloaded parent, so hundreds of kills take seconds. `veltrix serve` stops
once it has opened its files. For `veltrix move`, writes to the cluster count as changes too.
"""

from __future__ import annotations

import os
import sqlite3
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from tests.support.processes import FORKS

KILLED: Final = -9
"""The `CommandResult.code` of a killed command, as `subprocess` reports SIGKILL."""
_KILL_EXIT_CODE: Final = 137
"""The code with which the child exits abruptly to imitate the kill."""
_FILE_CHANGE_EVENTS: Final = frozenset(
    {
        "os.rename",
        "os.remove",
        "os.rmdir",
        "os.mkdir",
        "os.link",
        "os.truncate",
        "shutil.copyfile",
        "shutil.rmtree",
    }
)
_SQL_WRITES: Final = ("INSERT", "UPDATE", "DELETE", "CREATE", "ALTER", "DROP", "REPLACE")
_connect, _sync = sqlite3.connect, os.fsync


@dataclass(frozen=True, slots=True)
class CommandResult:
    """The result of a command. `changes` counts its writes, including one at which it was killed."""

    code: int
    output: str
    changes: int


class _Countdown:
    """A counter of changes that ends the process before change number `die_at`, or never if that is 0."""

    def __init__(self, die_at: int) -> None:
        self.die_at = die_at
        self.count = 0

    def change(self) -> None:
        self.count += 1
        if self.count == self.die_at:
            os._exit(_KILL_EXIT_CODE)

    def watch(self, event: str, arguments: tuple[Any, ...]) -> None:
        """Count file changes. This is an audit hook (PEP 578)."""
        if event in _FILE_CHANGE_EVENTS or (event == "open" and _writes(arguments)):
            self.change()

    def connect(self, database: str | Path, **options: Any) -> sqlite3.Connection:
        """Wrap `sqlite3.connect` so that each commit counts as a change.

        The audit's temporary databases do not count, because no later process opens them.
        """
        connection = _connect(database, **options)
        if "/veltrix-audit-" not in str(database):
            connection.set_trace_callback(lambda statement: self._statement(connection, statement))
        return connection

    def sync(self, file: int) -> None:
        """Wrap `os.fsync` so that each call counts as a change."""
        self.change()
        _sync(file)

    def count_calls(self, owner: Any, name: str) -> None:
        """Count calls of this function as changes."""
        call = getattr(owner, name)

        def counted(*arguments: Any, **options: Any) -> Any:
            self.change()
            return call(*arguments, **options)

        setattr(owner, name, counted)

    def watch_cluster(self) -> None:
        """Count what `veltrix move` changes in Kafka and PostgreSQL."""
        from asyncpg.transaction import Transaction

        from veltrix.adapters.kafka.log_copy import LogCopy

        for owner, name in (
            (LogCopy, "begin"),
            (LogCopy, "append"),
            (LogCopy, "end"),
            (Transaction, "__aexit__"),
        ):
            self.count_calls(owner, name)

    def _statement(self, connection: sqlite3.Connection, statement: str) -> None:
        """Count a commit, or a write outside a transaction, which commits by itself."""
        sql = statement.lstrip().upper()
        if sql.startswith("COMMIT") or (sql.startswith(_SQL_WRITES) and not connection.in_transaction):
            self.change()


def _writes(arguments: tuple[Any, ...]) -> bool:
    """Return whether the arguments of an "open" audit event open a file for writing."""
    path, _, flags = arguments
    return bool(flags & (os.O_WRONLY | os.O_RDWR)) and not str(path).startswith("/dev/")


def _stop_when_open() -> None:
    """Let `veltrix serve` only open, upgrade, seal and close its files: the rest takes seconds."""
    from veltrix.app import serving
    from veltrix.app.embedded import embedded

    async def serve(config: Any, **_: Any) -> None:
        serving.DataDirectory.of(config).refuse_incomplete()
        with serving.DataDirectoryLock(config.data.directory):
            await serving.prepare_history(serving.DataDirectory.of(config), lambda *_: None)
            async with embedded(config, 0):
                pass

    serving.serve = serve


def _child(arguments: tuple[str, ...], home: str, die_at: int, output: str) -> None:
    from tests.support import preloaded
    from veltrix.cli import app

    for name in [name for name in os.environ if name.startswith(("VELTRIX_", "XDG_"))]:
        del os.environ[name]
    os.environ["HOME"] = home
    tempfile.tempdir = home  # a killed command leaves its temporary files behind
    descriptor = os.open(output, os.O_CREAT | os.O_WRONLY | os.O_TRUNC, 0o600)
    os.dup2(descriptor, 1)
    os.dup2(descriptor, 2)
    sys.argv = ["veltrix", *arguments]
    sys.dont_write_bytecode = True  # only the first run would make these changes
    countdown = _Countdown(die_at)
    os.fsync, sqlite3.connect = countdown.sync, countdown.connect
    sys.addaudithook(countdown.watch)
    if arguments[0] == "serve":
        _stop_when_open()
    elif arguments[0] == "move":
        countdown.watch_cluster()
    app.app = preloaded.COMMAND
    code = app.run()
    sys.stdout.flush()
    sys.stderr.flush()
    os.write(descriptor, f"\nchanges {countdown.count}".encode())
    os._exit(code)


def veltrix(home: Path, *arguments: str | Path, die_at: int = 0) -> CommandResult:
    """Run `veltrix ARGUMENTS`, and kill it before change number `die_at`."""
    output = home / "said"
    process = FORKS.Process(target=_child, args=(tuple(map(str, arguments)), str(home), die_at, str(output)))
    process.start()
    process.join()
    text, _, changes = output.read_text("utf-8").rpartition("\nchanges ")
    assert process.exitcode is not None
    if process.exitcode == _KILL_EXIT_CODE:
        return CommandResult(KILLED, text, die_at)
    return CommandResult(process.exitcode, text, int(changes))
