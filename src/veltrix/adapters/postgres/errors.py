"""Translates errors of PostgreSQL and asyncpg to the ports' errors.

If the server answers with an ERROR, nothing happened. Without an answer, the transaction may have been
committed: the connection ended after COMMIT was sent, or the wait for the standby was cancelled. Writers then
get `OutcomeUnknown`, readers `Unavailable`.
"""

from __future__ import annotations

from typing import Final

import asyncpg

from veltrix.ports.errors import (
    Fenced,
    Mismatch,
    OutcomeUnknown,
    PortError,
    Rejected,
    Unavailable,
)

# SQLSTATE codes. Those that begin with VX are raised by our own SQL functions.
FENCED: Final = "VX001"
REJECTED: Final = "VX002"
MISMATCH: Final = "VX003"
READ_ONLY: Final = "25006"

_CUSTOM_STATES: Final[dict[str, type[PortError]]] = {FENCED: Fenced, REJECTED: Rejected, MISMATCH: Mismatch}
# Data exceptions, violated constraints, rows given twice, and values larger than the server accepts.
_REJECTED_CLASSES: Final = ("21", "22", "23", "54")
# After these answers a transaction may still be committed on some server: cancelled, or shutting down.
_AMBIGUOUS_STATES: Final = frozenset({"57014", "57P01", "57P02", "57P05"})
# Errors that asyncpg raises itself, usually because the server closed an idle connection.
_CLIENT_ERRORS: Final = (asyncpg.InterfaceError, asyncpg.InternalClientError)
_PREPARE_HINT: Final = "has the database been prepared? Run: veltrix cluster prepare"
_ROLE_HINT: Final = (
    "leave postgres.user out, so that each service takes its own role; or run: veltrix cluster prepare"
)


def is_connection_lost(error: BaseException) -> bool:
    """Whether the connection is unusable, and its server possibly no longer the primary."""
    if isinstance(error, asyncpg.PostgresConnectionError):
        return True
    if isinstance(error, asyncpg.PostgresError):
        state = error.sqlstate or ""
        # The 57P codes: shutdown, crash, not accepting connections, and idle session timeout.
        return state == READ_ONLY or state in ("57P01", "57P02", "57P03", "57P05")
    return isinstance(error, (*_CLIENT_ERRORS, OSError)) and not isinstance(error, ValueError)


def port_error(error: BaseException, *, writing: bool) -> PortError | None:
    """Translate a database error, or return None for any other.

    `writing` means the call may have committed.
    """
    if isinstance(error, PortError):
        return error
    if isinstance(error, asyncpg.PostgresConnectionError | OSError | TimeoutError):
        return _connection_error(error, writing)
    if isinstance(error, asyncpg.PostgresError):
        return _server_error(error, error.sqlstate or "", writing)
    if isinstance(error, _CLIENT_ERRORS):
        if isinstance(error, ValueError):  # asyncpg's own DataError: the query was not sent
            return Rejected("PostgreSQL cannot store one of the values")
        return _connection_error(error, writing)
    return None


def _connection_error(error: BaseException, writing: bool) -> PortError:
    if writing:
        return OutcomeUnknown(f"the connection ended before the answer: {error}")
    return Unavailable(f"PostgreSQL does not answer: {error}")


def _server_error(error: asyncpg.PostgresError, state: str, writing: bool) -> PortError:
    """Translate an ERROR response.

    Messages about rejected values are omitted: they can hold personal data.
    """
    if state in _CUSTOM_STATES:
        return _CUSTOM_STATES[state](str(error))
    if state[:2] in _REJECTED_CLASSES:
        constraint = getattr(error, "constraint_name", None)
        return Rejected(f"PostgreSQL refuses the change: {constraint or type(error).__name__} ({state})")
    if writing and state in _AMBIGUOUS_STATES:
        return OutcomeUnknown(f"interrupted before the answer: {error}")
    if state == "42501":  # insufficient privilege
        return Mismatch(f"{error}: {_ROLE_HINT}")
    # A schema, table, function or column is missing, or is not defined as expected.
    if state == "3F000" or state.startswith(("42P", "428")) or state == "42703":
        return Mismatch(f"{error}: {_PREPARE_HINT}")
    return Unavailable(f"PostgreSQL refused: {error} ({state})")
