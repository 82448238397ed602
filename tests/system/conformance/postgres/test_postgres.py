"""Tests the PostgreSQL ledger on a real server: stuck owners, lost COMMITs, the pool and failover.

The ledger stores the decisions on the commands of each log partition. Only the partition's owner may commit.
A process becomes the owner by a takeover with a higher term (a fencing token), after which the previous
owner's commits raise `Fenced`. A partition's head is its stored term and position.
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from pathlib import Path
from typing import Any

import asyncpg
import pytest

from tests.support.api.changes import AMPLE_CAPACITY, ChangeReader, assert_complete, sell_while_reading
from tests.support.clock import HANG_TIMEOUT_S
from tests.support.conformance.batches import LOG, TERM, PartitionOwner, ledger_rows, new_partition_owner
from tests.support.conformance.on_postgres import ClosingLedger, open_pool, settings_of
from tests.support.conformance.own_postgres import pgbouncer
from tests.support.conformance.postgres_faults import (
    Proxy,
    closed_port,
    hung_host,
    stop_requiring_standby,
    superuser,
    until,
    waiting_commits,
    without_standby,
)
from tests.support.conformance.replicated_postgres import standby_of
from tests.support.engines import PostgresServer
from tests.support.platform import FastPollingLog, Platform, fast_settings, running_platform
from veltrix.adapters.memory import MemoryCluster, MemoryVault
from veltrix.adapters.postgres import Postgres, PostgresLedger, queries
from veltrix.adapters.postgres.connections import find_primary
from veltrix.adapters.postgres.roles import PROCESSING, REGISTRATION
from veltrix.adapters.postgres.server import SLOW_CALL_S
from veltrix.adapters.postgres.tables import PostgresTables
from veltrix.adapters.sql.documents import SqlDocuments
from veltrix.domain.values import replace
from veltrix.lab.cluster.tools import Tools
from veltrix.ports.errors import Fenced, OutcomeUnknown, Unavailable
from veltrix.ports.ledger import Changes, Term

LATER_TERM = Term(epoch=1, revision=2)
# Long timeouts tolerate a busy machine. Short ones are for tests that wait for a timeout.
LONG_TIMEOUTS: dict[str, Any] = {"statement_timeout_s": 4.0, "lock_timeout_s": 2.0, "connect_timeout_s": 20.0}
SHORT_TIMEOUTS: dict[str, Any] = {"statement_timeout_s": 1.0, "lock_timeout_s": 0.5}


@pytest.fixture
async def server(postgres_server: PostgresServer, tmp_path: Path) -> PostgresServer:
    """A server whose ledger is empty."""
    await (await open_pool(tmp_path, postgres_server, PROCESSING)).close()
    return postgres_server


@pytest.fixture
async def ledger(server: PostgresServer) -> AsyncIterator[ClosingLedger]:
    """A ledger opened with the processing role."""
    opened = await open_ledger(server)
    yield opened
    await opened.close()


@pytest.fixture
async def successor(server: PostgresServer) -> AsyncIterator[ClosingLedger]:
    """A second ledger client, which stands for another process of the processing service."""
    opened = await open_ledger(server)
    yield opened
    await opened.close()


async def open_ledger(server: PostgresServer, **changes: Any) -> ClosingLedger:
    """Open a ledger with its own connection pool, as a separate process would."""
    settings = replace(settings_of(server, PROCESSING), **LONG_TIMEOUTS)
    return ClosingLedger(await Postgres.open(replace(settings, **changes)))


async def prepare_batch(commands: PartitionOwner, size: int = 3) -> tuple[str, Changes]:
    """Create an event, and return it with a decided but uncommitted batch of registrations."""
    event = await commands.create()
    return event, await commands.prepare(*(commands.register(event) for _ in range(size)))


def connections_of(ledger: PostgresLedger) -> Postgres:
    """Return the ledger's connection pool."""
    return ledger._postgres


async def end_sessions(admin: Any, ledger: PostgresLedger) -> None:
    """End all of a process' connections, from the server's side."""
    session = connections_of(ledger).session
    await admin.execute(
        "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = $1", session
    )


class StuckTransaction:
    """An owner's transaction that keeps the partition's row locked, like a COMMIT waiting for a standby."""

    def __init__(self, ledger: PostgresLedger) -> None:
        self._row_locked = asyncio.Event()
        self._task = asyncio.create_task(connections_of(ledger).write(self._hold))

    async def _hold(self, connection: Any) -> None:
        await connection.execute("BEGIN; UPDATE ledger.partitions SET relayed_seq = 99")
        await connection.execute("SET LOCAL statement_timeout = 0")
        self._row_locked.set()
        await connection.execute("SELECT pg_sleep(60)")

    async def wait_until_locked(self) -> None:
        await self._row_locked.wait()

    @property
    def is_done(self) -> bool:
        return self._task.done()

    async def wait_for_error(self) -> BaseException | None:
        """Wait for the transaction to end, and return its exception, if any."""
        (result,) = await asyncio.gather(self._task, return_exceptions=True)
        return result if isinstance(result, BaseException) else None


async def test_takeover_terminates_a_stuck_owner_and_rolls_back_its_work(
    ledger: ClosingLedger, successor: ClosingLedger
):
    commands = await new_partition_owner(ledger)
    _, uncommitted_batch = await prepare_batch(commands)
    stuck = StuckTransaction(ledger)
    await stuck.wait_until_locked()
    head = await successor.take_over(0, LATER_TERM, "you", LOG)
    assert (head.term, head.relayed_seq, head.next_offset) == (LATER_TERM, 0, uncommitted_batch.old_offset)
    assert isinstance(await stuck.wait_for_error(), OutcomeUnknown)
    with pytest.raises(Fenced):
        await ledger.commit(uncommitted_batch)


async def test_a_successor_behind_a_pooler_ends_a_stuck_owner(server, ledger: ClosingLedger, engine_tools):
    """The process id that a pooler tells its client is not the server's."""
    await new_partition_owner(ledger)
    with pgbouncer(engine_tools, server) as pooler:
        successor = ClosingLedger(await Postgres.open(settings_of(pooler, PROCESSING)))
        stuck = StuckTransaction(ledger)
        await stuck.wait_until_locked()
        assert (await successor.take_over(0, LATER_TERM, "you", LOG)).term == LATER_TERM
        assert isinstance(await stuck.wait_for_error(), OutcomeUnknown)
        await successor.close()


async def test_takeover_with_an_older_term_times_out_and_spares_the_owner(
    server: PostgresServer, ledger: ClosingLedger, successor: ClosingLedger
):
    await new_partition_owner(successor, term=LATER_TERM, owner="you")
    stuck = StuckTransaction(successor)
    await stuck.wait_until_locked()
    with pytest.raises(Unavailable):
        await ledger.take_over(0, TERM, "me", LOG)
    assert not stuck.is_done
    async with superuser(server) as admin:
        await end_sessions(admin, successor)
    await stuck.wait_for_error()


async def test_takeover_does_not_terminate_a_session_that_is_not_the_owner(
    server: PostgresServer, ledger: ClosingLedger
):
    await new_partition_owner(ledger)
    async with superuser(server) as admin:
        await admin.execute("BEGIN; SELECT FROM ledger.partitions FOR UPDATE")
        with pytest.raises(Unavailable):
            await ledger.take_over(0, LATER_TERM, "me", LOG)
        await admin.execute("ROLLBACK")
    await ledger.take_over(0, LATER_TERM, "me", LOG)


async def test_takeover_shows_that_a_commit_with_a_lost_response_succeeded(server: PostgresServer):
    async with Proxy(server) as proxy:
        ledger = await open_ledger(server, hosts=(f"127.0.0.1:{proxy.port}",))
        commands = await new_partition_owner(ledger)
        _, changes = await prepare_batch(commands)
        proxy.drop_responses = True
        with pytest.raises(OutcomeUnknown):
            await ledger.commit(changes)
        assert proxy.lost.is_set()
        proxy.drop_responses = False
        head = await commands.take_over()
        assert (head.next_offset, head.last_hash) == (changes.new_offset, changes.last_hash)
        with pytest.raises(Fenced):
            await ledger.commit(changes)
        assert len(await ledger_rows(ledger, "registrations")) == 3
        await ledger.close()


async def test_takeover_shows_that_a_commit_with_a_lost_request_did_not_happen(server: PostgresServer):
    async with Proxy(server) as proxy:
        ledger = await open_ledger(server, hosts=(f"127.0.0.1:{proxy.port}",))
        commands = await new_partition_owner(ledger)
        event, changes = await prepare_batch(commands)
        proxy.drop_requests = True
        with pytest.raises(OutcomeUnknown):
            await ledger.commit(changes)
        proxy.drop_requests = False
        assert (await commands.take_over()).next_offset == changes.old_offset
        await ledger.commit(changes)
        view = await ledger.event(event)
        assert view is not None and view.pools[0].taken == 3
        await ledger.close()


async def test_task_cancellation_does_not_interrupt_a_commit_waiting_for_its_standby(server: PostgresServer):
    ledger = await open_ledger(server, statement_timeout_s=30.0)
    commands = await new_partition_owner(ledger)
    _, changes = await prepare_batch(commands)
    async with without_standby(server) as admin:
        committing = asyncio.create_task(ledger.commit(changes))
        await until(lambda: waiting_commits(admin))
        for _ in range(5):
            committing.cancel()
            await asyncio.sleep(0.02)
            assert not committing.done()
        assert len(await waiting_commits(admin)) == 1
        head = await ledger.head(0)
        assert head is not None and head.next_offset == changes.old_offset
        await stop_requiring_standby(admin)
        with pytest.raises(asyncio.CancelledError):
            await committing
    assert (await commands.take_over()).next_offset == changes.new_offset
    await ledger.close()


async def test_timed_out_commit_keeps_waiting_on_the_server_and_stays_invisible(server: PostgresServer):
    ledger = await open_ledger(server, **SHORT_TIMEOUTS)
    commands = await new_partition_owner(ledger)
    _, changes = await prepare_batch(commands)
    async with without_standby(server) as admin:
        with pytest.raises(OutcomeUnknown):
            await ledger.commit(changes)
        assert len(await waiting_commits(admin)) == 1
        head = await ledger.head(0)
        assert head is not None and head.next_offset == changes.old_offset
    assert (await commands.take_over()).next_offset == changes.new_offset
    await ledger.close()


async def test_commit_that_reached_only_the_primary_has_an_unknown_outcome(server: PostgresServer):
    """If the wait for the standby is cancelled, PostgreSQL reports success with a warning."""
    ledger = await open_ledger(server, statement_timeout_s=30.0)
    commands = await new_partition_owner(ledger)
    _, changes = await prepare_batch(commands)
    async with without_standby(server) as admin:
        committing = asyncio.create_task(ledger.commit(changes))
        (waiting_pid,) = await until(lambda: waiting_commits(admin))
        await admin.execute("SELECT pg_cancel_backend($1)", waiting_pid)
        with pytest.raises(OutcomeUnknown, match="only on the primary"):
            await committing
    await ledger.close()


async def test_primary_without_its_standbys_serves_reads_but_fails_the_barrier(server: PostgresServer):
    """`sync_reads` checks that the server is still the primary, which needs a standby's confirmation."""
    ledger = await open_ledger(server, **SHORT_TIMEOUTS)
    async with without_standby(server):
        assert await ledger.head(0) is None
        with pytest.raises(Unavailable, match="still the primary"):
            await ledger.sync_reads()
    await ledger.sync_reads()
    await ledger.close()


async def test_a_cancelled_statement_sends_no_cancel_request(server: PostgresServer):
    """The connection is dropped instead, and the statement keeps running on the server."""
    link = await find_primary(settings_of(server, PROCESSING), "quiet", [("127.0.0.1", server.port)])
    pid = link.connection.get_server_pid()
    sleeping = asyncio.create_task(link.connection.execute("SELECT pg_sleep(60)"))
    async with superuser(server) as admin:

        async def active_sessions() -> list[Any]:
            return list(
                await admin.fetch("SELECT 1 FROM pg_stat_activity WHERE pid = $1 AND state = 'active'", pid)
            )

        await until(active_sessions)
        sleeping.cancel()
        with pytest.raises((asyncio.CancelledError, asyncpg.PostgresError)):
            await sleeping
        assert link.connection.is_closed()
        await asyncio.sleep(0.1)
        assert await active_sessions()
        await admin.execute("SELECT pg_terminate_backend($1)", pid)


async def test_primary_is_found_without_waiting_for_hanging_and_refusing_hosts(server: PostgresServer):
    async with hung_host() as hung:
        primary = f"{server.host}:{server.port}"
        for hosts in ((hung, closed_port(), primary), (primary, hung), (hung, hung, primary)):
            async with asyncio.timeout(HANG_TIMEOUT_S):
                ledger = await open_ledger(server, hosts=hosts, connect_timeout_s=2 * HANG_TIMEOUT_S)
                assert await ledger.head(0) is None
            assert connections_of(ledger).primary == primary
            await ledger.close()


class RecordingMeters:
    """A fake that records the pool's connection and call metrics."""

    def __init__(self) -> None:
        self.connect_durations_s: list[float] = []
        self.connection_timeout_flags: list[bool] = []
        self.calls: list[tuple[bool, float, float]] = []
        self.unknown_outcome_flags: list[bool] = []

    def connected(self, seconds: float) -> None:
        self.connect_durations_s.append(seconds)

    def connection_failed(self, timed_out: bool) -> None:
        self.connection_timeout_flags.append(timed_out)

    def called(self, writing: bool, waited_s: float, seconds: float) -> None:
        self.calls.append((writing, waited_s, seconds))

    def call_failed(self, unknown: bool) -> None:
        self.unknown_outcome_flags.append(unknown)


async def test_missing_primary_raises_unavailable_naming_each_host(server: PostgresServer):
    meters = RecordingMeters()
    async with hung_host() as hung:
        closed = closed_port()
        settings = replace(settings_of(server, PROCESSING), hosts=(hung, closed), connect_timeout_s=0.3)
        postgres = await Postgres.open(settings, meters=meters)
        for _ in range(2):
            with pytest.raises(Unavailable) as raised:
                await postgres.check()
            assert hung in str(raised.value) and closed in str(raised.value)
    assert meters.connection_timeout_flags == [True, True]
    assert meters.connect_durations_s == []
    assert meters.unknown_outcome_flags == [False, False]
    assert meters.calls == []
    await postgres.close()


async def test_pool_limits_its_connections_and_reports_timings(server: PostgresServer):
    meters = RecordingMeters()
    postgres = await Postgres.open(
        replace(settings_of(server, PROCESSING), pool_max=3, **LONG_TIMEOUTS), meters=meters
    )
    query = "SELECT count(*), pg_sleep(0.05) FROM pg_stat_activity WHERE application_name = $1"
    counts = await asyncio.gather(
        *(postgres.read(lambda connection: connection.fetchval(query, postgres.session)) for _ in range(12))
    )
    assert max(counts) == 3 == len(meters.connect_durations_s) == postgres.connections[0]
    assert all(0 < seconds < LONG_TIMEOUTS["connect_timeout_s"] for seconds in meters.connect_durations_s)
    assert [writing for writing, *_ in meters.calls] == [False] * 12
    assert all(seconds >= 0.05 for *_, seconds in meters.calls)
    assert max(waited_s for _, waited_s, _ in meters.calls) > 0.05, "the fourth call should have waited"
    assert postgres.figures == (0, 3, 0, 0)  # in use, idle, waiting, failovers
    await postgres.close()


async def test_exhausted_pool_raises_unavailable(server: PostgresServer):
    settings = replace(
        settings_of(server, PROCESSING), pool_max=1, **LONG_TIMEOUTS | {"statement_timeout_s": 0.1}
    )
    postgres = await Postgres.open(settings)
    async with postgres.snapshot():
        with pytest.raises(Unavailable, match="in use"):
            await postgres.check()
    await postgres.check()
    await postgres.close()


async def test_connections_terminated_by_the_server_are_replaced(
    server: PostgresServer, ledger: ClosingLedger
):
    commands = await new_partition_owner(ledger)
    async with superuser(server) as admin:
        await end_sessions(admin, ledger)

    async def can_read() -> bool:
        try:
            return await ledger.head(0) is not None
        except Unavailable:
            return False

    await until(can_read)
    await prepare_batch(commands)


@pytest.fixture
async def standby(server: PostgresServer, engine_tools: Tools) -> AsyncIterator[PostgresServer]:
    """A streaming replica of the server."""
    with standby_of(engine_tools, server) as replica:
        yield replica


async def test_standby_is_used_only_after_promotion_and_the_old_primary_never_again(
    server: PostgresServer, standby: PostgresServer
):
    old_address, new_address = (f"{node.host}:{node.port}" for node in (server, standby))
    async with AsyncExitStack() as cleanup:
        standby_ledger = await open_ledger(standby)
        cleanup.push_async_callback(standby_ledger.close)
        with pytest.raises(Unavailable, match="not the primary"):
            await standby_ledger.head(0)
        ledger = await open_ledger(server, hosts=(new_address, old_address))
        cleanup.push_async_callback(ledger.close)
        await new_partition_owner(ledger)
        assert connections_of(ledger).primary == old_address
        async with superuser(standby) as admin:
            assert await admin.fetchval("SELECT pg_promote()")

            async def is_promoted() -> bool:
                return bool(await admin.fetchval("SELECT NOT pg_is_in_recovery()"))

            await until(is_promoted)
        await standby_ledger.head(0)
        assert connections_of(standby_ledger).primary == new_address
        # Split brain: a client that has seen the newer timeline must never return to the older one.
        pool = connections_of(standby_ledger)
        primary = await find_primary(pool.settings, "probe", pool.settings.addresses())
        primary.drop()
        assert primary.recency.timeline == 2
        with pytest.raises(Unavailable, match="not the primary"):
            await find_primary(pool.settings, "probe", [(server.host, server.port)], primary.recency)


@asynccontextmanager
async def _platform_on(server: PostgresServer, **shared: Any) -> AsyncIterator[Platform]:
    """Run the services with their ledger and documents on this server, each under its own role."""
    ledger = await open_ledger(server)
    postgres = await Postgres.open(settings_of(server, REGISTRATION))
    stores = {"ledger": ledger, "documents": SqlDocuments(PostgresTables(postgres))}
    try:
        settings = fast_settings(wait_default_s=60.0)
        async with running_platform(
            settings, wrap_ledger=lambda _: PostgresLedger(postgres), **stores, **shared
        ) as platform:
            yield platform
    finally:
        await ledger.close()
        await postgres.close()


async def test_the_list_of_changes_misses_nothing_in_a_failover(
    server: PostgresServer, standby: PostgresServer
):
    """The standby is promoted without the last orders, so the reader's cursor is ahead of the new primary.

    The new primary then decides those orders again from the log.
    """
    reader = ChangeReader()
    shared = {"log": FastPollingLog(2), "vault": MemoryVault(), "cluster": MemoryCluster()}
    async with (
        _platform_on(server, **shared) as platform,
        superuser(server) as old_primary,
        superuser(standby) as new_primary,
    ):
        events = [await platform.open_event(**AMPLE_CAPACITY) for _ in range(4)]
        await sell_while_reading(platform, reader, events, range(12))
        written_lsn = await old_primary.fetchval("SELECT pg_current_wal_insert_lsn()")
        await old_primary.execute("SELECT pg_switch_wal()")
        await until(lambda: new_primary.fetchval("SELECT pg_last_wal_replay_lsn() >= $1", written_lsn))
        assert await new_primary.fetchval("SELECT pg_promote()")
        for event in events:
            await platform.register(event)
        await assert_complete(platform, reader, disputes=12)
    async with _platform_on(standby, **shared) as platform:
        await sell_while_reading(platform, reader, events, range(12, 24))
        await assert_complete(platform, reader, disputes=24)


async def test_page_of_facts_reads_about_as_many_blocks_with_ten_times_the_data(server: PostgresServer):
    """The query reads 50 facts of one of 20 organizers.

    As in a service, the query is planned while the tables are empty. The factor 1.5 allows an index to become
    one level deeper.
    """
    blocks = []
    async with superuser(server) as connection:
        for name, value in settings_of(server, REGISTRATION).session_settings().items():
            await connection.execute("SELECT set_config($1, $2, false)", name, value)
        await connection.execute("SET statement_timeout = 0; TRUNCATE ledger.facts, ledger.decisions")
        await connection.execute(
            f"PREPARE page AS {queries._FACTS_OF_ORGANIZER}; EXECUTE page('7', 0, 1, 50)"
        )
        for first, last in ((1, 5_000), (5_001, 50_000)):
            await connection.execute(f"""
                INSERT INTO ledger.facts SELECT 0, seq, 'x' FROM generate_series({first}, {last}) AS seq;
                INSERT INTO ledger.decisions
                SELECT 0, seq, '', 0, 1, '', '', '', '', seq % 20, '', '', NULL, NULL, '', seq, 1
                FROM generate_series({first}, {last}) AS seq
            """)
            explain = f"EXPLAIN (ANALYZE, BUFFERS, FORMAT JSON) EXECUTE page('7', 0, {last // 2}, 50)"
            (result,) = json.loads(await connection.fetchval(explain))
            assert result["Plan"]["Actual Rows"] == 50
            blocks.append(result["Plan"]["Shared Hit Blocks"] + result["Plan"]["Shared Read Blocks"])
    assert blocks[1] <= 1.5 * blocks[0]


async def test_plan_for_an_empty_table_is_replaced_after_a_slow_call(server: PostgresServer):
    """For a table that it knows to be empty, PostgreSQL plans to read a whole index."""

    async def rows_read_in_vain(connection) -> int:
        (result,) = json.loads(await connection.fetchval("EXPLAIN (ANALYZE, FORMAT JSON) EXECUTE find('7')"))
        return result["Plan"]["Plans"][0].get("Rows Removed by Filter", 0)

    settings = replace(settings_of(server, PROCESSING), pool_max=1, **LONG_TIMEOUTS)
    pool = await Postgres.open(settings)
    async with superuser(server) as admin:
        await admin.execute("VACUUM ANALYZE ledger.decisions, ledger.facts")
        plan = f"PREPARE find AS {queries._DECISION}; EXECUTE find('7')"
        await pool.read(lambda connection: connection.execute(plan))
        await admin.execute("""
            INSERT INTO ledger.decisions
            SELECT 0, seq, seq, 0, 1, '', '', '', '', '', '', '', NULL, NULL, '', seq, 1
            FROM generate_series(1, 5000) AS seq
        """)
    await pool.read(lambda connection: connection.execute(f"SELECT pg_sleep({SLOW_CALL_S})"))
    assert await pool.read(rows_read_in_vain) == 0
    await pool.close()


async def _can_read(ledger: ClosingLedger) -> bool:
    try:
        return await ledger.head(0) is None
    except Unavailable:
        return False


async def test_ledger_works_without_permission_to_read_the_system_identifier(
    server: PostgresServer, ledger: ClosingLedger
):
    assert await _can_read(ledger)
    async with superuser(server) as admin:
        await admin.execute("REVOKE EXECUTE ON FUNCTION pg_control_system() FROM PUBLIC")
        try:
            later = await open_ledger(server)
            assert await later.head(0) is None
            await later.close()
            await end_sessions(admin, ledger)
            await until(lambda: _can_read(ledger))
        finally:
            await admin.execute("GRANT EXECUTE ON FUNCTION pg_control_system() TO PUBLIC")


async def test_timeout_between_prepare_and_execute_counts_as_a_lost_connection(ledger, monkeypatch):
    prepare = asyncpg.Connection._get_statement

    async def prepare_then_drop(connection, *arguments, **options):
        statement = await prepare(connection, *arguments, **options)
        connection.terminate()
        return statement

    for call, expected in (
        (lambda: ledger.head(0), Unavailable),
        (lambda: ledger.take_over(0, TERM, "me", LOG), OutcomeUnknown),
    ):
        assert await ledger.head(0) is None  # leaves an open connection in the pool
        with monkeypatch.context() as patch, pytest.raises(expected):
            patch.setattr(asyncpg.Connection, "_get_statement", prepare_then_drop)
            await call()
