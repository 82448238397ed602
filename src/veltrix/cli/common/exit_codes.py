"""The exit codes of all commands."""

from __future__ import annotations

from enum import IntEnum


class ExitCode(IntEnum):
    """The exit code of a command."""

    OK = 0
    NEGATIVE = 1
    USAGE = 2
    UNAVAILABLE = 3
    CRASHED = 4
    UNUSABLE = 65
    """EX_DATAERR of sysexits.h, for the mail server that pipes delivery reports into `veltrix bounce`."""
    TRY_LATER = 75
    """EX_TEMPFAIL of sysexits.h, which makes that mail server retry."""
    INTERRUPTED = 130


MEANINGS = {
    ExitCode.OK: "success",
    ExitCode.NEGATIVE: "completed with a negative result, such as a failed check",
    ExitCode.USAGE: "invalid arguments or configuration",
    ExitCode.UNAVAILABLE: "cannot run: port in use, data in use, disk full …",
    ExitCode.CRASHED: "unexpected error; see the crash report",
    ExitCode.UNUSABLE: "bounce: the report is unusable",
    ExitCode.TRY_LATER: "bounce: temporary failure; the mail server should try again",
    ExitCode.INTERRUPTED: "interrupted",
}


def table() -> str:
    """Return the table of exit codes for the help text."""
    # \b keeps line breaks in the help text.
    return "\n".join(["\b", "Exit codes:", *(f"{code:>5}  {meaning}" for code, meaning in MEANINGS.items())])
