"""Behaviour of PostgreSQL only: stuck owners, COMMITs without an answer, and the search for the primary."""

from __future__ import annotations

import asyncio
import json
import signal
import time
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import replace
from pathlib import Path
from typing import Any

import asyncpg
import pytest

from tests.support.api.changes import ROOMY, ChangeReader, assert_complete, sell_while_reading
from tests.support.conformance.batches import LOG, TERM, CommandGateway, gateway, rows
from tests.support.conformance.on_postgres import OwnLedger, opened_server, settings_of
from tests.support.conformance.own_postgres import pgbouncer
from tests.support.conformance.postgres_faults import (
    Proxy,
    closed_port,
    hung_host,
    superuser,
    until,
    waiting_commits,
    with_standby,
    without_standby,
)
from tests.support.engines import PostgresServer, directory_for, free_port, running
from tests.support.house import House, QuickLog, a_house, quick
from veltrix.adapters.memory import MemoryCluster, MemoryVault
from veltrix.adapters.postgres import Postgres, PostgresLedger, queries
from veltrix.adapters.postgres.connections import ANY_AGE, connect, find_primary
from veltrix.adapters.postgres.roles import PROCESSING, REGISTRATION
from veltrix.adapters.postgres.tables import PostgresTables
from veltrix.adapters.sql.documents import SqlDocuments
from veltrix.lab.cluster.postgres import start_command
from veltrix.lab.cluster.tools import Tools, unprivileged
from veltrix.ops.cluster_files.postgres import PostgresNode
from veltrix.ports.errors import Fenced, OutcomeUnknown, Unavailable
from veltrix.ports.ledger import Changes, Term

LATER = Term(1, 2)
# A busy machine takes its time; where a test waits for the end of it, it is short.
PATIENT: dict[str, Any] = {"statement_timeout_s": 4.0, "lock_timeout_s": 2.0, "connect_timeout_s": 20.0}
QUICK: dict[str, Any] = {"statement_timeout_s": 1.0, "lock_timeout_s": 0.5}


@pytest.fixture
async def server(postgres_server: PostgresServer, tmp_path: Path) -> PostgresServer:
    """A server whose ledger is empty."""
    await (await opened_server(tmp_path, postgres_server, PROCESSING)).close()
    return postgres_server


@pytest.fixture
async def ledger(server: PostgresServer) -> AsyncIterator[OwnLedger]:
    """A ledger as processing has it."""
    opened = await owner_of(server)
    yield opened
    await opened.close()


@pytest.fixture
async def successor(server: PostgresServer) -> AsyncIterator[OwnLedger]:
    """Another process' ledger."""
    opened = await owner_of(server)
    yield opened
    await opened.close()


async def owner_of(server: PostgresServer, **changes: Any) -> OwnLedger:
    """A ledger of a process of its own."""
    settings = replace(settings_of(server, PROCESSING), **PATIENT)
    return OwnLedger(await Postgres.open(replace(settings, **changes)))


async def batch(at: CommandGateway, size: int = 3) -> tuple[str, Changes]:
    """An event, and a batch of registrations that is decided and not committed."""
    event = await at.create()
    return event, await at.prepare(*(at.register(event) for _ in range(size)))


def connections_of(ledger: PostgresLedger) -> Postgres:
    """What a ledger asks the server through."""
    return ledger._postgres


async def end_sessions(other: Any, ledger: PostgresLedger) -> None:
    """End all of a process' connections, from the server's side."""
    session = connections_of(ledger).session
    await other.execute(
        "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = $1", session
    )


class Stuck:
    """An owner's server process that holds the partition's row, as one whose COMMIT waits for a standby."""

    def __init__(self, ledger: PostgresLedger) -> None:
        self._held = asyncio.Event()
        self._task = asyncio.create_task(connections_of(ledger).write(self._hold))

    async def _hold(self, connection: Any) -> None:
        await connection.execute("BEGIN; UPDATE ledger.partitions SET relayed_seq = 99")
        await connection.execute("SET LOCAL statement_timeout = 0")
        self._held.set()
        await connection.execute("SELECT pg_sleep(60)")

    async def held(self) -> None:
        """Until it holds the row."""
        await self._held.wait()

    @property
    def over(self) -> bool:
        """Whether it has ended."""
        return self._task.done()

    async def ended(self) -> BaseException | None:
        """Until it is over; what it was told."""
        (result,) = await asyncio.gather(self._task, return_exceptions=True)
        return result if isinstance(result, BaseException) else None


async def test_a_successor_ends_an_owner_that_is_stuck(ledger: OwnLedger, successor: OwnLedger):
    """It waits for the row a moment, then ends the recorded owner's server process, whose work is undone."""
    at = await gateway(ledger)
    _, late = await batch(at)
    stuck = Stuck(ledger)
    await stuck.held()
    head = await successor.take_over(0, LATER, "you", LOG)
    assert (head.term, head.relayed_seq, head.next_offset) == (LATER, 0, late.old_offset)
    assert isinstance(await stuck.ended(), OutcomeUnknown)
    with pytest.raises(Fenced):
        await ledger.commit(late)


async def test_a_successor_behind_a_pooler_ends_a_stuck_owner(server, ledger: OwnLedger, engine_tools):
    """The process id that a pooler tells its client is not the server's."""
    await gateway(ledger)
    with pgbouncer(engine_tools, server) as pooler:
        successor = OwnLedger(await Postgres.open(settings_of(pooler, PROCESSING)))
        stuck = Stuck(ledger)
        await stuck.held()
        assert (await successor.take_over(0, LATER, "you", LOG)).term == LATER
        assert isinstance(await stuck.ended(), OutcomeUnknown)
        await successor.close()


async def test_a_stale_owner_ends_nobody(server: PostgresServer, ledger: OwnLedger, successor: OwnLedger):
    """Who comes with an older term runs into the lock time-out; the owner in charge is not touched."""
    await gateway(successor, term=LATER, owner="you")
    stuck = Stuck(successor)
    await stuck.held()
    with pytest.raises(Unavailable):
        await ledger.take_over(0, TERM, "me", LOG)
    assert not stuck.over
    async with superuser(server) as other:
        await end_sessions(other, successor)
    await stuck.ended()


async def test_whoever_is_no_owner_is_waited_for(server: PostgresServer, ledger: OwnLedger):
    """A session that the row does not name is not ended: the take-over runs into its lock time-out."""
    await gateway(ledger)
    async with superuser(server) as other:
        await other.execute("BEGIN; SELECT FROM ledger.partitions FOR UPDATE")
        with pytest.raises(Unavailable):
            await ledger.take_over(0, LATER, "me", LOG)
        await other.execute("ROLLBACK")
    await ledger.take_over(0, LATER, "me", LOG)


async def test_a_lost_answer_is_resolved_by_taking_over(server: PostgresServer):
    """When the connection dies between COMMIT and its answer: unknown; the head then says it happened."""
    async with Proxy(server) as proxy:
        ledger = await owner_of(server, hosts=(f"127.0.0.1:{proxy.port}",))
        at = await gateway(ledger)
        _, changes = await batch(at)
        proxy.lose_answers = True
        with pytest.raises(OutcomeUnknown):
            await ledger.commit(changes)
        assert proxy.lost.is_set()
        proxy.lose_answers = False
        head = await at.take_over()
        assert (head.next_offset, head.last_hash) == (changes.new_offset, changes.last_hash)
        with pytest.raises(Fenced):
            await ledger.commit(changes)
        assert len(await rows(ledger, "registrations")) == 3
        await ledger.close()


async def test_a_lost_question_is_resolved_by_taking_over(server: PostgresServer):
    """When the connection dies before the server read it: unknown too; the head says it did not happen."""
    async with Proxy(server) as proxy:
        ledger = await owner_of(server, hosts=(f"127.0.0.1:{proxy.port}",))
        at = await gateway(ledger)
        event, changes = await batch(at)
        proxy.lose_questions = True
        with pytest.raises(OutcomeUnknown):
            await ledger.commit(changes)
        proxy.lose_questions = False
        assert (await at.take_over()).next_offset == changes.old_offset
        await ledger.commit(changes)
        view = await ledger.event(event)
        assert view is not None and view.pools[0].taken == 3
        await ledger.close()


async def test_no_cancellation_reaches_a_commit(server: PostgresServer):
    """A commit that waits for its standby is cancelled again and again: it stays hidden, then is there."""
    ledger = await owner_of(server, statement_timeout_s=30.0)
    at = await gateway(ledger)
    _, changes = await batch(at)
    async with without_standby(server) as other:
        committing = asyncio.create_task(ledger.commit(changes))
        await until(lambda: waiting_commits(other))
        for _ in range(5):
            committing.cancel()
            await asyncio.sleep(0.02)
            assert not committing.done()
        assert len(await waiting_commits(other)) == 1
        head = await ledger.head(0)
        assert head is not None and head.next_offset == changes.old_offset
        await with_standby(other)
        with pytest.raises(asyncio.CancelledError):
            await committing
    assert (await at.take_over()).next_offset == changes.new_offset
    await ledger.close()


async def test_a_commit_that_takes_too_long_is_left_alone(server: PostgresServer):
    """Past its time the socket is dropped and nothing cancelled: it goes on waiting, and nobody sees it."""
    ledger = await owner_of(server, **QUICK)
    at = await gateway(ledger)
    _, changes = await batch(at)
    async with without_standby(server) as other:
        with pytest.raises(OutcomeUnknown):
            await ledger.commit(changes)
        assert len(await waiting_commits(other)) == 1
        head = await ledger.head(0)
        assert head is not None and head.next_offset == changes.old_offset
    assert (await at.take_over()).next_offset == changes.new_offset
    await ledger.close()


async def test_a_commit_on_the_primary_alone_is_unknown(server: PostgresServer):
    """Whoever cuts the wait for the standby short: the answer comes with a warning, and counts as unknown."""
    ledger = await owner_of(server, statement_timeout_s=30.0)
    at = await gateway(ledger)
    _, changes = await batch(at)
    async with without_standby(server) as other:
        committing = asyncio.create_task(ledger.commit(changes))
        (waiting,) = await until(lambda: waiting_commits(other))
        await other.execute("SELECT pg_cancel_backend($1)", waiting)
        with pytest.raises(OutcomeUnknown, match="only on the primary"):
            await committing
    await ledger.close()


async def test_a_primary_without_its_standbys_passes_no_barrier(server: PostgresServer):
    """A primary that is cut off may still answer reads; a barrier it does not give."""
    ledger = await owner_of(server, **QUICK)
    async with without_standby(server):
        assert await ledger.head(0) is None
        with pytest.raises(Unavailable, match="still the primary"):
            await ledger.barrier()
    await ledger.barrier()
    await ledger.close()


async def test_a_cancelled_statement_sends_no_cancel_request(server: PostgresServer):
    """Not even a task of asyncpg's own that is cancelled: the connection is dropped, the server goes on."""
    link = await connect(settings_of(server, PROCESSING), "quiet", ("127.0.0.1", server.port), ANY_AGE)
    pid = link.connection.get_server_pid()
    sleeping = asyncio.create_task(link.connection.execute("SELECT pg_sleep(60)"))
    async with superuser(server) as other:

        async def states() -> list[Any]:
            return list(
                await other.fetch("SELECT 1 FROM pg_stat_activity WHERE pid = $1 AND state = 'active'", pid)
            )

        await until(states)
        sleeping.cancel()
        with pytest.raises((asyncio.CancelledError, asyncpg.PostgresError)):
            await sleeping
        assert link.connection.is_closed()
        await asyncio.sleep(0.1)
        assert await states()
        await other.execute("SELECT pg_terminate_backend($1)", pid)


async def test_a_hung_host_holds_nobody_up(server: PostgresServer):
    """The primary is found at once beside hosts that hang or refuse, wherever it stands in the list."""
    async with hung_host() as hung:
        primary = f"{server.host}:{server.port}"
        for hosts in ((hung, closed_port(), primary), (primary, hung), (hung, hung, primary)):
            ledger = await owner_of(server, hosts=hosts)
            started_s = time.monotonic()
            assert await ledger.head(0) is None
            assert time.monotonic() - started_s < PATIENT["connect_timeout_s"] / 2
            assert connections_of(ledger).primary == primary
            await ledger.close()


class Meters:
    """What was told about connections."""

    def __init__(self) -> None:
        self.connected_s: list[float] = []
        self.failed: list[bool] = []
        self.calls: list[tuple[bool, float, float]] = []
        self.calls_failed: list[bool] = []

    def connected(self, seconds: float) -> None:
        """One was made."""
        self.connected_s.append(seconds)

    def connection_failed(self, timed_out: bool) -> None:
        """None was made."""
        self.failed.append(timed_out)

    def called(self, writing: bool, waited_s: float, seconds: float) -> None:
        """A call ended."""
        self.calls.append((writing, waited_s, seconds))

    def call_failed(self, unknown: bool) -> None:
        """A call failed."""
        self.calls_failed.append(unknown)


async def test_without_a_primary_it_is_unavailable(server: PostgresServer):
    """When no host is the primary: unavailable within the connect time-out, naming each; it is counted."""
    meters = Meters()
    async with hung_host() as hung:
        closed = closed_port()
        settings = replace(settings_of(server, PROCESSING), hosts=(hung, closed), connect_timeout_s=0.3)
        postgres = await Postgres.open(settings, meters=meters)
        for _ in range(2):
            with pytest.raises(Unavailable) as raised:
                await postgres.check()
            assert hung in str(raised.value) and closed in str(raised.value)
    assert (meters.failed, meters.connected_s) == ([True, True], [])
    assert (meters.calls_failed, meters.calls) == ([False, False], [])
    await postgres.close()


async def test_connections_are_bounded_and_timed(server: PostgresServer):
    """Many calls at once share as many connections as are allowed; each was timed when it was made."""
    meters = Meters()
    postgres = await Postgres.open(
        replace(settings_of(server, PROCESSING), pool_max=3, **PATIENT), meters=meters
    )
    query = "SELECT count(*), pg_sleep(0.05) FROM pg_stat_activity WHERE application_name = $1"
    counts = await asyncio.gather(
        *(postgres.read(lambda connection: connection.fetchval(query, postgres.session)) for _ in range(12))
    )
    assert max(counts) == 3 == len(meters.connected_s) == postgres.connections[0]
    assert all(0 < seconds < 20 for seconds in meters.connected_s)
    assert [writing for writing, *_ in meters.calls] == [False] * 12
    assert all(seconds >= 0.05 for *_, seconds in meters.calls)
    assert max(waited_s for _, waited_s, _ in meters.calls) > 0.05, "who came fourth waited for a place"
    assert postgres.figures == (0, 3, 0, 0)
    await postgres.close()


async def test_a_full_pool_says_so(server: PostgresServer):
    """Who finds no connection free within the time of a call gets `Unavailable`, and nothing was done."""
    settings = replace(settings_of(server, PROCESSING), pool_max=1, **PATIENT | {"statement_timeout_s": 0.1})
    postgres = await Postgres.open(settings)
    async with postgres.snapshot():
        with pytest.raises(Unavailable, match="in use"):
            await postgres.check()
    await postgres.check()
    await postgres.close()


async def test_ended_connections_are_replaced(server: PostgresServer, ledger: OwnLedger):
    """After the server ended all connections of a process, it asks through new ones."""
    at = await gateway(ledger)
    async with superuser(server) as other:
        await end_sessions(other, ledger)

    async def asked() -> bool:
        try:
            return await ledger.head(0) is not None
        except Unavailable:
            return False

    await until(asked)
    await batch(at)


@pytest.fixture
async def standby(server: PostgresServer, engine_tools: Tools) -> AsyncIterator[PostgresServer]:
    """A copy of the server that follows it."""
    with directory_for("standby") as directory:
        account = unprivileged()
        account.own(directory)
        node = PostgresNode("standby", "127.0.0.1", free_port(), directory)
        copy = [
            str(engine_tools.postgres("pg_basebackup")),
            "--pgdata",
            str(node.data),
            "--write-recovery-conf",
        ]
        source = ["--host", server.host, "--port", str(server.port), "--username", server.superuser]
        command = account.run([*copy, *source, "--checkpoint=fast", "--no-sync", "--wal-method=stream"])
        copying = await asyncio.create_subprocess_exec(*command, cwd=directory)
        assert await copying.wait() == 0
        start = account.run(start_command(engine_tools, node, {"fsync": "off"}))
        with running(start, directory / "log", signal.SIGQUIT):
            copied = PostgresServer(node.host, node.port, server.superuser)
            await until(lambda: _answers(copied))
            yield copied


async def _answers(server: PostgresServer) -> bool:
    try:
        async with superuser(server):
            return True
    except (OSError, asyncpg.PostgresError):
        return False


async def test_a_standby_is_no_primary_until_it_is_promoted(server: PostgresServer, standby: PostgresServer):
    """A standby is passed over, and alone it is not enough; once it is promoted, the old primary is past."""
    old, new = (f"{each.host}:{each.port}" for each in (server, standby))
    async with AsyncExitStack() as cleanup:
        alone = await owner_of(standby)
        cleanup.push_async_callback(alone.close)
        with pytest.raises(Unavailable, match="not the primary"):
            await alone.head(0)
        ledger = await owner_of(server, hosts=(new, old))
        cleanup.push_async_callback(ledger.close)
        await gateway(ledger)
        assert connections_of(ledger).primary == old
        async with superuser(standby) as other:
            assert await other.fetchval("SELECT pg_promote()")

            async def led() -> bool:
                return bool(await other.fetchval("SELECT NOT pg_is_in_recovery()"))

            await until(led)
        await alone.head(0)
        assert connections_of(alone).primary == new
        # Both are primaries now, as behind a cut: whoever has seen the newer one never goes back.
        both = connections_of(alone)
        found = await find_primary(both.settings, "probe", both.settings.addresses())
        found.drop()
        assert found.age.timeline == 2
        with pytest.raises(Unavailable, match="not the primary"):
            await find_primary(both.settings, "probe", [(server.host, server.port)], found.age)


@asynccontextmanager
async def _house_on(server: PostgresServer, **shared: Any) -> AsyncIterator[House]:
    """The services with their ledger and documents on this server, each under its own role."""
    ledger, postgres = await owner_of(server), await Postgres.open(settings_of(server, REGISTRATION))
    stores = {"ledger": ledger, "documents": SqlDocuments(PostgresTables(postgres))}
    try:
        settings = quick(wait_default_s=60.0)
        async with a_house(
            settings, wrap_ledger=lambda _: PostgresLedger(postgres), **stores, **shared
        ) as house:
            yield house
    finally:
        await ledger.close()
        await postgres.close()


async def test_the_list_of_changes_misses_nothing_in_a_failover(
    server: PostgresServer, standby: PostgresServer
):
    """The reader's cursor is even ahead of the new primary, which decides the last orders again."""
    reader, shared = ChangeReader(), {"log": QuickLog(2), "vault": MemoryVault(), "cluster": MemoryCluster()}
    async with _house_on(server, **shared) as house, superuser(server) as old, superuser(standby) as new:
        events = [await house.open_event(**ROOMY) for _ in range(4)]
        await sell_while_reading(house, reader, events, range(12))
        written = await old.fetchval("SELECT pg_current_wal_insert_lsn()")
        await old.execute("SELECT pg_switch_wal()")
        await until(lambda: new.fetchval("SELECT pg_last_wal_replay_lsn() >= $1", written))
        assert await new.fetchval("SELECT pg_promote()")
        for event in events:
            await house.register(event)
        await assert_complete(house, reader, 12)
    async with _house_on(standby, **shared) as house:
        await sell_while_reading(house, reader, events, range(12, 24))
        await assert_complete(house, reader, 24)


async def test_a_page_of_an_organizers_facts_reads_as_much_in_ten_times_the_data(server: PostgresServer):
    """The query is planned as in a service, while the tables are empty. An index may get one level deeper."""
    blocks = []
    async with superuser(server) as connection:
        for name, value in settings_of(server, REGISTRATION).session_settings().items():
            await connection.execute("SELECT set_config($1, $2, false)", name, value)
        await connection.execute("SET statement_timeout = 0; TRUNCATE ledger.facts, ledger.decisions")
        await connection.execute(f"PREPARE page AS {queries._FACTS_OF}; EXECUTE page('7', 0, 1, 50)")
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


async def _reads(ledger: OwnLedger) -> bool:
    try:
        return await ledger.head(0) is None
    except Unavailable:
        return False


async def test_the_system_identifier_may_be_secret(server: PostgresServer, ledger: OwnLedger):
    """Services work where an administrator takes the right to read it from everybody, also while they run."""
    assert await _reads(ledger)
    async with superuser(server) as other:
        await other.execute("REVOKE EXECUTE ON FUNCTION pg_control_system() FROM PUBLIC")
        try:
            later = await owner_of(server)
            assert await later.head(0) is None
            await later.close()
            await end_sessions(other, ledger)
            await until(lambda: _reads(ledger))
        finally:
            await other.execute("GRANT EXECUTE ON FUNCTION pg_control_system() TO PUBLIC")
