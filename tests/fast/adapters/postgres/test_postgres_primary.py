"""Tests of how the PostgreSQL adapter finds the primary server during a failover.

Two functions are replaced by fakes: `open_link` connects to a host, and `require_primary` raises unless it
is the primary.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from types import SimpleNamespace
from typing import Any
from unittest.mock import AsyncMock

import asyncpg
import pytest

from tests.support.clock import wall_clock
from veltrix.adapters.postgres import Postgres, PostgresLedger, PostgresSettings, connections
from veltrix.adapters.postgres.connections import Address, Link, NotPrimary, Recency, find_primary
from veltrix.adapters.postgres.server import POSTGRES_ANSWER_FRESH_S
from veltrix.domain.state import RequiredKeys
from veltrix.ports.errors import OutcomeUnknown, Unavailable

SETTINGS = PostgresSettings(("silent:1", "standby:1"))
SESSION_NAME = "probe"
BOTH_HOSTS = [("silent", 1), ("standby", 1)]


@pytest.fixture(autouse=True)
def _virtual_deadlines(monkeypatch):
    monkeypatch.setattr(connections, "monotonic", wall_clock.monotonic_s)


class FakeHosts:
    """Two fake hosts: "silent" times out after a second, and "standby" becomes primary on check number
    `promoted_after`.
    """

    def __init__(self, monkeypatch: pytest.MonkeyPatch, promoted_after: int, login_s: float = 0.02) -> None:
        self.login_s = login_s
        self.connected: list[str] = []
        self.checks = 0
        self.dropped = 0
        self.promoted_after = promoted_after
        monkeypatch.setattr(connections, "open_link", self.open_link)
        monkeypatch.setattr(connections, "require_primary", self.require_primary)

    async def open_link(self, settings: PostgresSettings, session: str, address: Address) -> Any:
        self.connected.append(address[0])
        if address[0] == "silent":
            await asyncio.sleep(1.0)
            raise TimeoutError
        connection = SimpleNamespace(
            is_closed=lambda: False, is_in_transaction=lambda: False, execute=AsyncMock(), terminate=self.drop
        )
        await asyncio.sleep(self.login_s)
        # PostgreSQL increments the timeline with each promotion, so this is the second primary.
        return connections.Link(connection, address, Recency(system=1, timeline=2))

    async def require_primary(self, link: Any, oldest: Recency) -> None:
        self.checks += 1
        if self.checks < self.promoted_after:
            raise NotPrimary("standby:1 is not the primary")

    def drop(self) -> None:
        self.dropped += 1


async def test_promoted_standby_is_found_without_waiting_for_silent_host(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """The standby is polled over one connection, to spare the servers during the election."""
    hosts = FakeHosts(monkeypatch, promoted_after=3)
    primary = await find_primary(SETTINGS, SESSION_NAME, BOTH_HOSTS)
    assert primary.recency.timeline == 2
    assert sorted(hosts.connected) == ["silent", "standby"]
    assert (hosts.checks, hosts.dropped) == (3, 0)


async def test_search_waits_for_promotion_when_only_a_standby_exists(monkeypatch: pytest.MonkeyPatch) -> None:
    hosts = FakeHosts(monkeypatch, promoted_after=3)
    await find_primary(SETTINGS, SESSION_NAME, [("standby", 1)])
    assert hosts.connected == ["standby"]


async def test_probe_queries_only_if_no_call_has_just_succeeded(monkeypatch):
    FakeHosts(monkeypatch, promoted_after=0)
    pool = await Postgres.open(PostgresSettings(("standby:1",)))
    pool.check = AsyncMock()
    await pool.read(lambda _: asyncio.sleep(0))
    await pool.probe()
    pool.check.assert_not_awaited()
    await asyncio.sleep(POSTGRES_ANSWER_FRESH_S)
    await pool.probe()
    pool.check.assert_awaited_once()
    await pool.close()


async def test_search_times_out_and_reports_last_error_of_each_host(monkeypatch: pytest.MonkeyPatch) -> None:
    hosts = FakeHosts(monkeypatch, promoted_after=1_000)
    async with asyncio.timeout(10):
        with pytest.raises(Unavailable) as raised:
            await find_primary(SETTINGS, SESSION_NAME, BOTH_HOSTS)
    assert "silent:1: did not answer in time; standby:1: standby:1 is not the primary" in str(raised.value)
    assert "postgres.hosts" in str(raised.value)
    assert "if no standby takes over" in str(raised.value)
    assert hosts.dropped == 1


async def test_pool_logs_in_to_a_standby_once_for_a_whole_election(monkeypatch):
    """Logins with TLS and SCRAM from every process would keep the standbys busy."""
    hosts = FakeHosts(monkeypatch, promoted_after=1_000)
    pool = await Postgres.open(PostgresSettings(("standby:1",), connect_timeout_s=0.3))
    for _ in range(3):
        with pytest.raises(Unavailable):
            await pool.check()
    await pool.close()
    assert (hosts.connected, hosts.dropped) == (["standby"], 1)


async def test_stopping_server_gets_few_logins_and_is_found_when_it_is_back(monkeypatch):
    refuse = AsyncMock(side_effect=asyncpg.CannotConnectNowError("the database system is shutting down"))
    monkeypatch.setattr(connections, "open_link", refuse)
    pool = await Postgres.open(SETTINGS)
    with pytest.raises(Unavailable, match="shutting down"):
        await pool.check()
    assert refuse.await_count == len(BOTH_HOSTS)
    FakeHosts(monkeypatch, promoted_after=0)
    await asyncio.sleep(2)
    await pool.read(lambda _: asyncio.sleep(0))
    await pool.close()


async def test_slow_login_is_finished_instead_of_restarted(monkeypatch):
    hosts = FakeHosts(monkeypatch, promoted_after=0, login_s=2.5)
    pool = await Postgres.open(PostgresSettings(("standby:1",)))
    for _ in range(2):
        with pytest.raises(Unavailable, match="did not answer in time"):
            await pool.check()
    await pool.read(lambda _: asyncio.sleep(0))
    await pool.close()
    assert (hosts.connected, hosts.dropped) == (["standby"], 1)


async def test_hung_login_is_replaced(monkeypatch):
    hosts = FakeHosts(monkeypatch, promoted_after=0, login_s=3600)
    pool = await Postgres.open(PostgresSettings(("standby:1",)))
    with pytest.raises(Unavailable):
        await pool.check()
    hosts.login_s = 0
    await asyncio.sleep(pool.settings.login_timeout_s)
    await pool.read(lambda _: asyncio.sleep(0))
    await pool.close()
    assert hosts.connected == ["standby"] * 2


async def test_burst_of_short_queries_reuses_connections_instead_of_filling_the_pool(monkeypatch):
    """Connections are opened one at a time, so at least half of the eight queries find an idle one."""
    hosts = FakeHosts(monkeypatch, promoted_after=0)
    pool = await Postgres.open(PostgresSettings(("standby:1",)))
    await asyncio.gather(*(pool.read(lambda _: asyncio.sleep(0)) for _ in range(8)))
    await pool.close()
    assert len(hosts.connected) <= 4


class SlowConnection:
    """A connection on which each query takes 4 s and finds nothing."""

    def __init__(self) -> None:
        self._closed = asyncio.Event()
        self.terminate, self.is_closed = self._closed.set, self._closed.is_set

    def is_in_transaction(self) -> bool:
        return False

    async def execute(self, statement: str) -> None:
        pass

    async def fetch(self, *_: object) -> list[Any]:
        with suppress(TimeoutError):
            await asyncio.wait_for(self._closed.wait(), 4)
            raise ConnectionResetError
        return []


@pytest.fixture
def primary(monkeypatch):
    """The host that accepts connections, with its timeline."""
    primary = SimpleNamespace(host="first", timeline=1)

    async def open_link(settings, session, address):
        return Link(SlowConnection(), address, Recency(1, primary.timeline))

    async def require_primary(link, oldest):
        if link.address[0] != primary.host:
            raise ConnectionRefusedError

    monkeypatch.setattr(connections, "open_link", open_link)
    monkeypatch.setattr(connections, "require_primary", require_primary)
    return primary


async def test_calls_to_the_former_primary_end_together_when_a_new_one_is_found(primary):
    pool = await Postgres.open(PostgresSettings(("first:1", "second:1")))
    calls = asyncio.gather(
        pool.read(SlowConnection.fetch), pool.write(SlowConnection.fetch), return_exceptions=True
    )
    await asyncio.sleep(1)
    primary.host, primary.timeline = "second", 2
    await pool.read(lambda _: asyncio.sleep(0))
    assert [type(error) for error in await calls] == [Unavailable, OutcomeUnknown]
    assert (pool.primary, pool.connections) == ("second:1", (1, 0))
    await pool.close()


@pytest.mark.usefixtures("primary")
async def test_loading_an_event_may_take_longer_than_the_timeout_of_one_query():
    pool = await Postgres.open(PostgresSettings(("first:1",)))
    loaded = await PostgresLedger(pool).load(0, RequiredKeys(events={"evt_1"}))
    assert loaded.events == {"evt_1": None}
    await pool.close()


async def test_waiting_calls_take_a_released_connection_instead_of_awaiting_a_login(monkeypatch):
    hosts = FakeHosts(monkeypatch, promoted_after=0)
    pool = await Postgres.open(PostgresSettings(("standby:1",)))
    await asyncio.gather(*(pool.read(lambda _: asyncio.sleep(0.001)) for _ in range(8)))
    assert hosts.checks == 1, "the second login is still running"
    await pool.close()
    assert hosts.dropped == len(hosts.connected)
