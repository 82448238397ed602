"""The messages that the CLI shows for operating system, database and adapter errors."""

import errno
import sqlite3

import pytest

from veltrix.adapters.sqlite import SqliteLedger
from veltrix.cli.common.exit_codes import ExitCode
from veltrix.cli.common.failures import Failure, explain
from veltrix.config import ConfigError, Problem
from veltrix.ports.errors import Mismatch, Unavailable


@pytest.mark.parametrize(
    ("error", "message", "remedy"),
    [
        (OSError(errno.EADDRINUSE, "x"), "the port is in use by another program", "choose another port"),
        (OSError(errno.ENOSPC, "x"), "the disk is full", "free some space"),
        (OSError(errno.ENOSPC, "x", "/data/log.db"), "/data/log.db is full", "free some space"),
        (
            PermissionError(errno.EACCES, "x", "/missing/data"),
            "/missing/data is not permitted for this user",
            "grant permission",
        ),
        (ImportError("x.so: failed to map segment from shared object"), "not enough memory", "ulimit -v"),
        (OSError(errno.EROFS, "x", "/data"), "/data is read-only", "writable"),
        (NotADirectoryError(errno.ENOTDIR, "x", "/data"), "/data is not a directory", "another"),
        (OSError(errno.EMFILE, "x"), "a file or connection cannot be opened: too many open files", "ulimit"),
        (sqlite3.OperationalError("database or disk is full"), "the disk is full", "free some space"),
        (
            sqlite3.OperationalError("attempt to write a readonly database"),
            "cannot be written",
            "allow this user",
        ),
        (sqlite3.OperationalError("unable to open database file"), "cannot be opened", "permissions"),
        (sqlite3.OperationalError("disk I/O error"), "the disk cannot be read or written", "check the disk"),
        (sqlite3.DatabaseError("file is not a database"), "damaged or not a database", "restore"),
        (Unavailable("database or disk is full"), "the disk is full", "free some space"),
        (Mismatch("the log is another's; restore both"), "the log is another's; restore both", ""),
        (
            ExceptionGroup("g", [OSError(errno.ENOSPC, "x"), Mismatch("m")]),
            "the disk is full",
            "free some space",
        ),
    ],
)
def test_operating_errors_are_explained(error, message, remedy):
    failure = explain(error)
    assert failure is not None
    assert message in failure.message
    assert remedy in failure.remedy
    assert failure.code is ExitCode.UNAVAILABLE


@pytest.mark.parametrize(
    "error",
    [
        ZeroDivisionError(),
        KeyError("x"),
        OSError(errno.EXDEV, "x"),
        sqlite3.OperationalError("no such table: x"),
        ExceptionGroup("g", [OSError(errno.ENOSPC, "x"), KeyError("x")]),
    ],
)
def test_unexpected_errors_get_no_explanation(error):
    assert explain(error) is None


def test_configuration_problems_are_reported_together_as_usage_error():
    problem = Problem("http.port", "0", "a.toml:1", "is wrong", "mend it")
    single, multiple = explain(ConfigError([problem])), explain(ConfigError([problem, problem]))
    assert single is not None
    assert multiple is not None
    assert single.message == "The configuration is invalid. a.toml:1: http.port = 0 is wrong; mend it"
    assert multiple.message.count("\n") == 2
    assert single.code is ExitCode.USAGE


def test_failure_is_passed_through_unchanged():
    failure = Failure("no", "yes")
    assert explain(failure) is failure


def test_too_old_sqlite_is_explained(run_in_process, monkeypatch, tmp_path):
    """`serve` ends with exit code 3, both versions and the remedy, before it creates any data."""
    monkeypatch.setattr(sqlite3, "sqlite_version_info", (3, 37, 2))
    monkeypatch.setattr(sqlite3, "sqlite_version", "3.37.2")
    result = run_in_process("serve", "--port", "0", "--data", str(tmp_path / "data"))
    assert result.returncode == ExitCode.UNAVAILABLE
    assert "SQLite 3.37.2 is too old" in result.stderr
    assert "needs 3.38 or newer" in result.stderr
    assert "use a Python" in result.stderr
    assert not (tmp_path / "data").exists()


async def test_no_ledger_is_written_with_too_old_sqlite(monkeypatch, tmp_path):
    """Other commands that write a ledger, such as `restore`, get the same error; reading stays possible."""
    path = tmp_path / "ledger.db"
    await (await SqliteLedger.open(path)).close()
    monkeypatch.setattr(sqlite3, "sqlite_version_info", (3, 37, 2))
    with pytest.raises(Unavailable, match="too old"):
        await SqliteLedger.open(path)
    await (await SqliteLedger.open(path, read_only=True)).close()
