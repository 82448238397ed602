"""The PostgreSQL adapter's settings, and its mapping of driver errors to `PortError` types."""

from __future__ import annotations

import asyncpg
import pytest

from veltrix.adapters.postgres import Postgres, PostgresSettings
from veltrix.adapters.postgres.errors import is_connection_lost, port_error
from veltrix.ports.errors import Fenced, Mismatch, OutcomeUnknown, PortError, Rejected, Unavailable


@pytest.mark.parametrize(
    ("host", "address"),
    [
        ("db-1:5433", ("db-1", 5433)),
        ("db-1", ("db-1", 5432)),
        ("[::1]:5433", ("::1", 5433)),
        ("[::1]", ("::1", 5432)),
        ("::1", ("::1", 5432)),
    ],
)
def test_host_is_parsed_with_explicit_or_default_port(host: str, address: tuple[str, int]):
    assert PostgresSettings((host,)).addresses() == [address]


async def test_password_is_hidden_and_invalid_host_is_rejected():
    settings = PostgresSettings(("db-1:x",), password="open sesame")
    assert "sesame" not in repr(settings)
    with pytest.raises(Rejected, match="db-1:x"):
        await Postgres.open(settings)


@pytest.mark.parametrize(
    ("state", "writing", "reading"),
    [
        ("VX001", Fenced, Fenced),  # another process has taken over
        ("VX002", Rejected, Rejected),
        ("VX003", Mismatch, Mismatch),
        ("22021", Rejected, Rejected),  # invalid character
        ("23505", Rejected, Rejected),  # unique violation
        ("40P01", Unavailable, Unavailable),  # deadlock
        ("42501", Mismatch, Mismatch),  # insufficient privilege
        ("42P01", Mismatch, Mismatch),  # undefined table
        ("53300", Unavailable, Unavailable),  # too many connections
        ("55P03", Unavailable, Unavailable),  # lock not available
        ("25006", Unavailable, Unavailable),  # read-only transaction, as on a standby
        ("57014", OutcomeUnknown, Unavailable),  # query cancelled
        ("57P01", OutcomeUnknown, Unavailable),  # server shutdown
        ("08006", OutcomeUnknown, Unavailable),  # connection failure
    ],
)
def test_sqlstate_maps_to_port_error(state: str, writing: type[PortError], reading: type[PortError]):
    """A refused statement had no effect, but an interrupted write may have committed.

    The "VX" codes are raised by Veltrix's own SQL functions.
    """
    error = asyncpg.PostgresError.new({"C": state, "M": "said the server"})
    assert type(port_error(error, writing=True)) is writing
    assert type(port_error(error, writing=False)) is reading


@pytest.mark.parametrize(
    "error",
    [ConnectionResetError(), TimeoutError(), asyncpg.InterfaceError("x"), asyncpg.InternalClientError("x")],
)
def test_lost_connection_makes_write_unknown_and_read_unavailable(error: Exception):
    assert is_connection_lost(error)
    assert type(port_error(error, writing=True)) is OutcomeUnknown
    assert type(port_error(error, writing=False)) is Unavailable
    assert port_error(KeyError("a defect"), writing=True) is None
