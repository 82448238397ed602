"""Converts errors to messages with a remedy and an exit code."""

from __future__ import annotations

import errno
import os
import platform
import sys
import tempfile
import traceback
from datetime import UTC, datetime
from pathlib import Path
from typing import Final, NamedTuple

from veltrix.cli.common.exit_codes import ExitCode


class Failure(Exception):
    """An error of a command, with a message and a remedy."""

    def __init__(self, message: str, remedy: str = "", code: ExitCode = ExitCode.UNAVAILABLE) -> None:
        super().__init__(message)
        self.message = message
        self.remedy = remedy
        self.code = code


class _Message(NamedTuple):
    message: str
    remedy: str


_SYSTEM_ERRORS: Final[dict[int, _Message]] = {
    errno.EADDRINUSE: _Message(
        "is in use by another program", "stop it, or choose another port (0: a free one)"
    ),
    errno.EADDRNOTAVAIL: _Message(
        "is not an address of this machine", "use an address of this machine, such as 127.0.0.1"
    ),
    errno.EACCES: _Message("is not permitted for this user", "grant permission, or choose another"),
    errno.EPERM: _Message("is not permitted for this user", "grant permission, or choose another"),
    errno.ENOSPC: _Message("is full", "free some space; no acknowledged data is lost"),
    errno.EDQUOT: _Message("is full: the quota is reached", "free some space; no acknowledged data is lost"),
    errno.EROFS: _Message("is read-only", "choose a writable directory"),
    errno.EMFILE: _Message("cannot be opened: too many open files", "raise the limit (ulimit -n)"),
    errno.ENFILE: _Message(
        "cannot be opened: the system has too many open files", "raise the system's limit"
    ),
    errno.ENOTDIR: _Message("is not a directory", "choose another directory"),
    errno.EEXIST: _Message("already exists", "choose another name"),
    errno.ENOENT: _Message("does not exist", "create it, or use another"),
    errno.ENOMEM: _Message("cannot be used: there is not enough memory", "stop other programs"),
    errno.EIO: _Message("cannot be read or written", "check the disk"),
}
_NO_MEMORY: Final = Failure(
    "there is not enough memory", "stop other programs, or raise the limit (ulimit -v, MemoryMax in systemd)"
)
_NO_MEMORY_MESSAGES: Final = ("can't start new thread", "failed to map segment from shared object")
_DATABASE_ERRORS: Final = (
    ("disk is full", "the disk is full", "free some space; no acknowledged data is lost"),
    ("no space left", "the disk is full", "free some space; no acknowledged data is lost"),
    ("quota exceeded", "the disk's quota is reached", "free some space; no acknowledged data is lost"),
    (
        "readonly database",
        "the data cannot be written",
        "allow this user to write to the data directory",
    ),
    ("unable to open", "the data cannot be opened", "check the data directory and its permissions"),
    ("not a database", "a file of the data directory is damaged or not a database", "restore a backup"),
    ("malformed", "a file of the data directory is damaged", "restore a backup"),
    ("disk i/o error", "the disk cannot be read or written", "check the disk"),
    ("locked", "the data is in use by another process", "wait for it, or stop it"),
)
"""Known SQLite errors, as (fragment of the error text, message, remedy)."""


DATA_OPTION_REMEDY: Final = "set the data directory with --data, or a configuration file with --config"


def no_data(directory: Path, name: str) -> Failure:
    """Return the error for a missing database file, with a remedy for the likely cause.

    The cause is a partial restore, a lost file, or a directory without any data.
    """
    from veltrix.app.data_directory import DataDirectory
    from veltrix.ports.errors import Mismatch

    data = DataDirectory(directory, directory / "master.key")
    try:
        data.refuse_half_copied()
    except Mismatch as error:
        return Failure(str(error), "", ExitCode.USAGE)
    if data.log.is_file() or (directory / "ledger.db").is_file():
        options = [] if data.log.is_file() else ["--new-log"]
        restore_command = data.command("restore", *options)
        return Failure(
            f"{name} is missing in {directory}",
            f"put it back from a backup; if it is lost, run: {restore_command}",
            ExitCode.USAGE,
        )
    return Failure(f"there is no data in {directory}", DATA_OPTION_REMEDY, ExitCode.USAGE)


def explain(error: BaseException) -> Failure | None:
    """Convert a known error to a `Failure`. Return None for an unexpected one."""
    if isinstance(error, Failure):
        return error
    if isinstance(error, MemoryError) or str(error).endswith(_NO_MEMORY_MESSAGES):
        return _NO_MEMORY
    if isinstance(error, OSError):
        return _from_os_error(error)
    if isinstance(error, ExceptionGroup):
        failures = [explain(inner) for inner in error.exceptions]
        return failures[0] if all(failures) else None
    if type(error).__module__.startswith("sqlite3"):
        return _from_database_message(str(error))
    return _from_veltrix_error(error)


def _from_veltrix_error(error: BaseException) -> Failure | None:
    """Convert a configuration error or an error of a storage adapter. Return None for any other error."""
    from veltrix.config import ConfigError
    from veltrix.ports.errors import PortError

    if isinstance(error, ConfigError):
        return Failure(format_config_error(error), "", ExitCode.USAGE)
    if isinstance(error, PortError):
        text = str(error) or type(error).__name__
        # A text with a second clause or sentence already includes its remedy.
        database_failure = None if "; " in text or ". " in text else _from_database_message(text)
        if database_failure is None:
            return Failure(text)
        has_context = ": " in text  # such as the name of the file, which the generic message lacks
        return Failure(text if has_context else database_failure.message, database_failure.remedy)
    return None


def format_config_error(error: Exception) -> str:
    """Format all problems of a configuration, one per line."""
    problems = str(error).splitlines()
    if len(problems) == 1:
        return f"The configuration is invalid. {problems[0]}"
    lines = "\n".join(f"  {problem}" for problem in problems)
    return f"The configuration is invalid: {len(problems)} problems.\n{lines}"


def _from_os_error(error: OSError) -> Failure | None:
    known_error = _SYSTEM_ERRORS.get(error.errno or 0)
    if type(error).__name__ == "gaierror":
        return Failure(f"a host name cannot be resolved ({error.strerror})", "check http.host")
    if known_error is None:
        return None
    if isinstance(error, PermissionError) and error.filename:
        from veltrix.adapters.sqlite.faults import permission_advice

        return Failure(
            f"{error.filename} {known_error.message}", permission_advice(Path(str(error.filename)).absolute())
        )
    subject = str(error.filename) if error.filename else _DEFAULT_SUBJECTS.get(error.errno or 0, "something")
    return Failure(f"{subject} {known_error.message}", known_error.remedy)


_DEFAULT_SUBJECTS: Final = {
    errno.EADDRINUSE: "the port",
    errno.EADDRNOTAVAIL: "the address",
    errno.EACCES: "the port or directory",
    errno.EPERM: "the port or directory",
    errno.ENOSPC: "the disk",
    errno.EDQUOT: "the disk",
    errno.EROFS: "the disk",
    errno.EIO: "the disk",
    errno.EMFILE: "a file or connection",
    errno.ENFILE: "a file or connection",
}
"""The subject of the error message, for an `OSError` that names no file."""


def _from_database_message(text: str) -> Failure | None:
    for fragment, message, remedy in _DATABASE_ERRORS:
        if fragment in text.lower():
            return Failure(message, remedy)
    return None


def write_crash_report(error: BaseException, arguments: list[str]) -> Path | None:
    """Write a crash report to a file and return its path; None if that fails.

    E-mail addresses, links and keys are masked, so that the file can be shared.
    """
    from veltrix import __version__
    from veltrix.config import state_directory
    from veltrix.observability.masking import mask_text

    now = datetime.now(UTC)
    text = "\n".join(
        [
            f"veltrix {__version__}, Python {platform.python_version()}, {platform.platform()}",
            f"{now.isoformat(timespec='seconds')}, process {os.getpid()}",
            f"command: veltrix {mask_text(' '.join(arguments))}",
            "",
            *(mask_text(line) for line in "".join(traceback.format_exception(error)).splitlines()),
            "",
        ]
    )
    name = f"{now.strftime('%Y%m%dT%H%M%SZ')}-{os.getpid()}.txt"
    state = state_directory()
    for folder in [state / "crashes" if state else None, Path(tempfile.gettempdir())]:
        if folder is None:
            continue
        try:
            folder.mkdir(parents=True, exist_ok=True, mode=0o700)
            path = folder / (name if folder.name == "crashes" else f"veltrix-crash-{name}")
            path.touch(mode=0o600)
            path.write_text(text, encoding="utf-8")
        except OSError:
            continue
        return path
    return None


def print_failure(failure: Failure) -> None:
    """Print an error on standard error."""
    from veltrix.cli.common.output import console, escape

    remedy = f"\n[dim]What to do:[/] {escape(failure.remedy)}" if failure.remedy else ""
    console(stderr=True).print(f"[bold red]Error:[/] {escape(failure.message)}{remedy}", soft_wrap=True)


def print_crash(error: BaseException, arguments: list[str]) -> None:
    """Print a short message with the path of the crash report, and the traceback if configured."""
    path = write_crash_report(error, arguments)
    where = f"A report is in {path}" if path else "No report could be written"
    name = f"{type(error).__module__}.{type(error).__qualname__}".removeprefix("builtins.")
    print_failure(Failure(f"Unexpected error ({name}). {where}"))
    if ErrorOutput.tracebacks:
        traceback.print_exception(error, file=sys.stderr)


class ErrorOutput:
    """Process-wide options for printing errors, set from the configuration."""

    tracebacks: bool = False
