"""Opens connections and finds the primary among the hosts.

asyncpg can search a list of hosts itself, but with one timeout for all, so a host that hangs uses up the time
of the others. Here all hosts are asked at once, each with its own timeout.
"""

from __future__ import annotations

import asyncio
import secrets
import socket
import sys
from collections.abc import Collection, Sequence
from contextlib import aclosing
from dataclasses import dataclass, field
from time import monotonic
from typing import TYPE_CHECKING, Any, Final, NamedTuple

import asyncpg

from veltrix.adapters.postgres.settings import PostgresSettings
from veltrix.ports.errors import Mismatch, Unavailable
from veltrix.ports.tls_errors import ca_remedy

if TYPE_CHECKING:
    Connection = asyncpg.Connection[asyncpg.Record]
else:
    Connection = asyncpg.Connection

_POSTGRES_PLANS_KEPT_S: Final = 10.0  # a connection discards its plans at most this often

Address = tuple[str, int]
TIMEOUT_MESSAGE: Final = "did not answer in time"
BARRIER: Final = "SELECT pg_logical_emit_message(true, 'veltrix barrier', '')"
"""A commit that a former primary cannot replicate. It writes to the write-ahead log, so it waits for the
standbys, but no table grows."""
_RETRY_S: Final = 0.1
_REFUSAL_KEPT_S: Final = 2.0
"""How long one of several servers gets no login after saying that it is starting or stopping. Each refusal
costs the server a process and a TLS handshake, which delays its shutdown and so a switchover."""
_SINGLE_ADDRESS_KEPT_S: Final = 1.0
"""How long a connection to a standby is kept if there is only one address, which may move to the primary."""

# Returns (is a standby, system identifier, timeline). The timeline is the first eight hex digits of the
# current WAL file's name, or 0 on a standby.
_SERVER_STATE: Final = """
SELECT pg_is_in_recovery(), {system}, CASE WHEN pg_is_in_recovery() THEN 0
    ELSE ('x' || substr(pg_walfile_name(pg_current_wal_insert_lsn()), 1, 8))::bit(32)::bigint END
"""
_STATE_WITH_SYSTEM_ID: Final = _SERVER_STATE.format(
    system="(SELECT system_identifier FROM pg_control_system())"
)
_STATE_WITHOUT_SYSTEM_ID: Final = _SERVER_STATE.format(system="0")
_FUNCTION_REFUSED: Final = frozenset({"0A000", "42501", "42883", "55000"})
"""The SQLSTATEs of a function that is unsupported, forbidden, missing or turned off."""


class Recency(NamedTuple):
    """A value that orders successive primaries: the later primary has the higher value.

    A lower value marks a former primary, such as one behind a network failure.

    Each promotion increments the timeline. `pg_upgrade` restarts it at 1, in a server with a new system
    identifier. The identifier begins with the time of `initdb`, so the newer server has the higher one.
    """

    system: int
    timeline: int


ANY_RECENCY: Final = Recency(0, 0)


class NotPrimary(Exception):
    """The server answers, but is a standby or a former primary."""


TRANSIENT_ERRORS: Final = (
    NotPrimary,
    OSError,
    asyncpg.PostgresConnectionError,
    asyncpg.CannotConnectNowError,
)
"""Errors that a retry may resolve, unlike a wrong password. (A `TimeoutError` is an `OSError`.)"""


class NonCancellingConnection(Connection):
    """A connection that never sends a CancelRequest: to give up on it, close the socket."""

    __slots__ = ()

    def _cancel_current_command(self, waiter: object, cancel_waiter: object = None) -> None:
        self.terminate()


class Stopwatch:
    """Measures seconds since it was created."""

    def __init__(self) -> None:
        self._started_s = monotonic()

    def seconds(self) -> float:
        return monotonic() - self._started_s


@dataclass(slots=True, eq=False)
class Link:
    """A connection to a server, with the state that the pool keeps about it.

    The link is stale if `generation` is below the pool's, which rises when a failover is suspected.
    `server_warning` holds a WARNING of the server, the only sign that a commit was not replicated.
    """

    connection: Connection
    address: Address
    recency: Recency
    generation: int = 0
    server_warning: str = ""
    last_call_s: float = 0
    since_discard: Stopwatch | None = None
    age: Stopwatch = field(default_factory=Stopwatch)

    def drop(self) -> None:
        """Close the socket at once, without asking the server to cancel what it is doing."""
        self.connection.terminate()

    async def discard_plans(self) -> None:
        """Have all queries planned again, unless that was done recently: planning adds to an overload."""
        if self.since_discard is None or self.since_discard.seconds() >= _POSTGRES_PLANS_KEPT_S:
            self.since_discard = Stopwatch()
            await self.connection.execute("DISCARD PLANS")

    def on_server_message(self, _: object, message: Any) -> None:
        """Store a warning that the server sent."""
        if (message.sqlstate or "").startswith(("01", "57")):  # warning, operator intervention
            self.server_warning = str(message.message)


class Logins:
    """The connections that are not known to lead to a primary, at most one for each server.

    A login continues when its caller times out, and the next caller waits for the same login: an overloaded
    server would never finish logins that are restarted. A connection to a standby is kept too, because it
    survives a promotion. `session` is the connections' `application_name`.
    """

    def __init__(self, settings: PostgresSettings, session: str) -> None:
        self.settings = settings
        self._session = session
        self._tasks: dict[Address, asyncio.Task[Link]] = {}
        self._refusals: dict[Address, tuple[str, Stopwatch]] = {}

    async def take_primary(self, address: Address, min_recency: Recency) -> Link:
        """Return the connection to this server, if that is a primary of at least `min_recency`.

        Raises `NotPrimary`, `TimeoutError`, or errors of asyncpg.
        """
        if address not in self._tasks:
            self._tasks[address] = asyncio.create_task(self._log_in(address))
        login = self._tasks[address]
        await asyncio.wait([login], timeout=self.settings.connect_timeout_s)
        if not login.done():
            raise TimeoutError
        if self._tasks.pop(address).cancelled():
            raise ConnectionAbortedError("the primary has changed")
        link = login.result()
        if link.connection.is_closed():
            raise ConnectionResetError("the server has closed the connection")
        try:
            async with asyncio.timeout(self.settings.connect_timeout_s):
                await require_primary(link, min_recency)
        except NotPrimary:
            if len(self.settings.hosts) == 1 and link.age.seconds() > _SINGLE_ADDRESS_KEPT_S:
                link.drop()
            else:
                self._tasks[address] = login
            raise
        except BaseException:
            link.drop()
            raise
        return link

    def abort(self) -> None:
        """End the unfinished logins, so that nobody goes on waiting for a lost server."""
        for login in self._tasks.values():
            login.cancel()

    async def aclose(self) -> None:
        """End all logins and connections that were not taken."""
        logins, self._tasks = self._tasks.values(), {}
        await _drop_results(logins)

    async def _log_in(self, address: Address) -> Link:
        if address in self._refusals:
            reason, age = self._refusals[address]
            if age.seconds() < _REFUSAL_KEPT_S:
                raise asyncpg.CannotConnectNowError(reason)
        try:
            async with asyncio.timeout(self.settings.login_timeout_s):
                return await open_link(self.settings, self._session, address)
        except asyncpg.CannotConnectNowError as error:
            if len(self.settings.hosts) > 1:
                self._refusals[address] = str(error), Stopwatch()
            raise


async def _drop_results(tasks: Collection[asyncio.Task[Link]]) -> None:
    """Cancel the tasks, and close the connections of those that have succeeded."""
    for task in tasks:
        task.cancel()
    for result in await asyncio.gather(*tasks, return_exceptions=True):
        if isinstance(result, Link):
            result.drop()


async def open_link(settings: PostgresSettings, session: str, address: Address) -> Link:
    """Connect to this server, whether it is the primary or not.

    The timeouts are set by statements, because a pooler refuses or ignores them as startup parameters.
    """
    connection = await _connection(settings, session, address)
    link = Link(connection, address, ANY_RECENCY)
    try:
        _set_tcp_timeouts(connection, settings)
        connection.add_log_listener(link.on_server_message)
        setup = "".join(f"SET {name} = '{value}';" for name, value in settings.session_settings().items())
        # A pooler reports a fake process id at login, which differs from the real backend's.
        is_pooled = f"pg_backend_pid() <> {connection.get_server_pid()}"
        if await is_true(connection, is_pooled, setup):
            await _require_session_pooling(link, settings, session)
    except BaseException:
        link.drop()
        raise
    return link


async def _connection(settings: PostgresSettings, session: str, address: Address) -> Connection:
    return await asyncpg.connect(
        host=address[0],
        port=address[1],
        user=settings.user,
        password=settings.password,
        database=settings.database,
        ssl=settings.ssl_context(),
        timeout=settings.login_timeout_s * 2,  # the caller's shorter timeout applies
        command_timeout=None,
        server_settings={"application_name": session},
        connection_class=NonCancellingConnection,
    )


async def is_true(connection: Connection, condition: str, setup: str = "") -> bool:
    """Run `setup` and test a condition, without a prepared statement, which a pooler could lose."""
    return await connection.execute(f"{setup} SELECT WHERE {condition}") == "SELECT 1"


async def _require_session_pooling(link: Link, settings: PostgresSettings, session: str) -> None:
    """Raise `Mismatch` if a pooler takes the link's server session away, or lends it to another client."""
    mark = secrets.token_hex(8)
    is_marked = f"current_setting('veltrix.session', true) = '{mark}'"
    other = await _connection(settings, session, link.address)
    try:
        await link.connection.execute(f"SET veltrix.session = '{mark}'")
        if not await is_true(link.connection, is_marked) or await is_true(other, is_marked):
            raise Mismatch(
                f"{link.address[0]}:{link.address[1]} is a pooler in transaction or statement mode, which "
                "loses timeouts, locks and prepared statements; set its pool_mode to session, or name "
                "PostgreSQL itself in postgres.hosts"
            )
    finally:
        other.terminate()


async def require_primary(link: Link, min_recency: Recency) -> None:
    """Raise `NotPrimary` unless the server is a primary of at least `min_recency`.

    Raises `Mismatch` if the server does not reveal its timeline.
    """
    host = f"{link.address[0]}:{link.address[1]}"
    try:
        try:
            row = await link.connection.fetchrow(_STATE_WITH_SYSTEM_ID)
        except asyncpg.InsufficientPrivilegeError:  # everybody may ask, unless an administrator changed that
            row = await link.connection.fetchrow(_STATE_WITHOUT_SYSTEM_ID)
    except asyncpg.PostgresError as error:
        if error.sqlstate not in _FUNCTION_REFUSED:
            raise
        raise Mismatch(
            f"{host} refuses the WAL functions ({error.args[0]}), without which Veltrix cannot recognize a "
            "former primary; allow pg_current_wal_insert_lsn and pg_walfile_name, or use a service that runs "
            "standard PostgreSQL, unlike Amazon Aurora"
        ) from error
    assert row is not None
    in_recovery, system, timeline = row
    # PostgreSQL shows the unsigned identifier as a signed number. If unreadable, assume the same system.
    link.recency = Recency(system % 2**64 or min_recency.system, timeline)
    if in_recovery:
        raise NotPrimary(f"{host} is not the primary")
    if link.recency.system < min_recency.system:
        raise NotPrimary(
            f"{host} is not the primary, but a server from before the last upgrade or restore; if you went "
            "back to it on purpose, restart this process"
        )
    if link.recency < min_recency:
        raise NotPrimary(f"{host} is not the primary any more; if you restored it, restart this process")


async def find_primary(
    settings: PostgresSettings,
    session: str,
    addresses: Sequence[Address],
    min_recency: Recency = ANY_RECENCY,
) -> Link:
    """Search once for the primary, and close all other connections."""
    async with aclosing(Logins(settings, session)) as logins:
        return await search_primary(logins, addresses, min_recency)


async def search_primary(logins: Logins, addresses: Sequence[Address], min_recency: Recency) -> Link:
    """Ask all hosts at once, and repeat it for `connect_timeout_s`, because one may be promoted meanwhile.

    Returns the first connection to a primary. Raises `Unavailable` with the last error of each host.
    """
    deadline_s = monotonic() + logins.settings.connect_timeout_s
    probes = {
        asyncio.create_task(_wait_until_primary(logins, address, min_recency, deadline_s)): address
        for address in dict.fromkeys(addresses)
    }
    errors: dict[str, BaseException] = {}
    best: Link | None = None
    try:
        while best is None and probes:
            done, _ = await asyncio.wait(probes, return_when=asyncio.FIRST_COMPLETED)
            for probe in done:
                address = probes.pop(probe)
                error = probe.exception()
                if error is not None:
                    errors[f"{address[0]}:{address[1]}"] = error
                elif best is None or best.recency < probe.result().recency:
                    if best is not None:
                        best.drop()
                    best = probe.result()
                else:
                    probe.result().drop()
    finally:
        await _drop_results(probes)
    if best is None:
        if refusal := next((error for error in errors.values() if isinstance(error, Mismatch)), None):
            raise refusal
        details = "; ".join(f"{host}: {_describe_error(error)}" for host, error in sorted(errors.items()))
        raise Unavailable(f"no primary among the hosts ({details}); {_remedy(errors.values())}")
    return best


def _remedy(errors: Collection[BaseException]) -> str:
    """Return advice for the operator. An error such as a refused login takes priority over no response."""
    states = [error.sqlstate or "" for error in errors if isinstance(error, asyncpg.PostgresError)]
    if any(state.startswith("28") for state in states):  # invalid authorization
        return "check postgres.user, its password, and the server's pg_hba.conf"
    if "3D000" in states:  # the database does not exist
        return "run `veltrix cluster prepare`, or correct the database's name"
    if remedy := next(filter(None, map(ca_remedy, errors)), ""):
        return remedy
    if any(isinstance(error, NotPrimary) for error in errors):
        return "if no standby takes over within a minute, check Patroni or your provider, and postgres.hosts"
    return "check that PostgreSQL runs and that postgres.hosts names it"


async def _wait_until_primary(
    logins: Logins, address: Address, min_recency: Recency, deadline_s: float
) -> Link:
    """Return a connection once this server is the primary. Raise the last error at the deadline."""
    while True:
        try:
            return await logins.take_primary(address, min_recency)
        except TRANSIENT_ERRORS:
            if monotonic() + _RETRY_S > deadline_s:
                raise
        await asyncio.sleep(_RETRY_S)


def _describe_error(error: BaseException) -> str:
    if isinstance(error, TimeoutError):
        return TIMEOUT_MESSAGE
    return str(error) or type(error).__name__


def _set_tcp_timeouts(connection: Connection, settings: PostgresSettings) -> None:
    """Let the kernel close connections to unreachable peers. asyncpg has no option for that."""
    transport: Any = getattr(connection, "_transport", None)
    sock = None if transport is None else transport.get_extra_info("socket")
    if sock is None or sock.family not in (socket.AF_INET, socket.AF_INET6):
        return
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    if sys.platform == "linux":
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, 5)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, 1)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPCNT, 3)
        user_timeout_ms = round(settings.statement_timeout_s * 1000)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, user_timeout_ms)
