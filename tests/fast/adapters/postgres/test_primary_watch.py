"""How soon pools follow a new primary, and what that costs, with fake servers on virtual time."""

import asyncio
from collections import Counter
from contextlib import AsyncExitStack, suppress
from dataclasses import dataclass

import pytest

from tests.support.clock import wall_clock
from veltrix.adapters.postgres import Postgres, PostgresSettings, connections
from veltrix.ports.errors import Unavailable

STANDBY = 0


@dataclass(eq=False)
class Server:
    timeline: int
    system: int = 1
    is_silent: bool = False
    can_commit: bool = True


class Connection:
    def __init__(self, server, work):
        self._server, self._work, self._closed = server, work, asyncio.Event()
        self.terminate, self.is_closed = self._closed.set, self._closed.is_set

    def is_in_transaction(self):
        return False

    async def execute(self, statement=""):
        self._work["statements"] += 1
        awaits_standby = connections.BARRIER in statement and not self._server.can_commit
        self._work["stuck commits"] += awaits_standby and not self.is_closed()
        if self._server.is_silent or self.is_closed() or awaits_standby:
            await self._closed.wait()
            raise ConnectionResetError
        return self._server

    async def fetchrow(self, _query):
        server = await self.execute()
        return server.timeline == STANDBY, server.system, server.timeline


class Network(AsyncExitStack):
    def __init__(self):
        super().__init__()
        self.hosts = {"a": Server(1), "b": Server(STANDBY), "c": Server(STANDBY)}
        self.work, self.connections = Counter(), []

    async def open_link(self, _settings, _session, address):
        server = self.hosts[address[0]]
        self.work["logins"] += 1
        await asyncio.sleep(3600 if server.is_silent else 0.02)
        self.connections.append(Connection(server, self.work))
        return connections.Link(self.connections[-1], address, connections.ANY_RECENCY)

    async def two_pools(self, hosts):
        pools = [await Postgres.open(PostgresSettings(tuple(hosts), name)) for name in ("ledger", "vault")]
        for pool in pools:
            self.push_async_callback(pool.close)
            await pool.read(Connection.execute)
        return pools


@pytest.fixture
async def network(monkeypatch):
    async with Network() as network:
        monkeypatch.setattr(connections, "monotonic", wall_clock.monotonic_s)
        monkeypatch.setattr(connections, "open_link", network.open_link)
        yield network
    assert all(connection.is_closed() for connection in network.connections)


async def read_until_at(server, pool):
    while True:
        with suppress(Unavailable):
            if await pool.read(Connection.execute) is server:
                return
        await asyncio.sleep(0.01)


@pytest.mark.parametrize("election_s", [0, 0.3, 0.6, 1.1, 1.3, 2.05, 2.4, 7.7])
@pytest.mark.parametrize("is_silent", [False, True])
@pytest.mark.parametrize("hosts", ["abc", "a"])
async def test_all_pools_reach_the_new_primary_within_a_second(network, hosts, is_silent, election_s):
    pools, successor = await network.two_pools(hosts), network.hosts["b"]
    await asyncio.sleep(1)
    network.hosts["a"].is_silent, network.hosts["a"].can_commit = is_silent, False
    readers = asyncio.gather(*(read_until_at(successor, pool) for pool in pools * 2))
    await asyncio.sleep(election_s)
    successor.timeline = 2
    if hosts == "a":
        network.hosts["a"] = successor
    await asyncio.wait_for(readers, 1)
    assert [pool.figures.failovers for pool in pools] == [1, 1]


async def test_pool_follows_a_single_address_although_the_former_primary_still_commits(network):
    pool, _ = await network.two_pools("a")
    await asyncio.sleep(1)
    network.hosts["a"] = Server(2)
    await asyncio.wait_for(read_until_at(network.hosts["a"], pool), 6)


async def test_primary_without_a_standby_gets_one_heartbeat_a_minute(network):
    """A commit that waits for a standby occupies a server process, even after its client has left."""
    await network.two_pools("a")
    network.hosts["a"].can_commit = False
    await asyncio.sleep(110)
    assert network.work["stuck commits"] == 2
    network.hosts["a"].can_commit = True
    await asyncio.sleep(20)
    network.work.clear()
    await asyncio.sleep(60)
    assert network.work["logins"] <= 12


@pytest.mark.parametrize(("hosts", "logins", "statements"), [("abc", 0, 240), ("a", 12, 132)])
async def test_work_of_an_idle_minute(network, hosts, logins, statements):
    await network.two_pools(hosts)
    await asyncio.sleep(1.25)
    network.work.clear()
    await asyncio.sleep(60)
    assert network.work <= Counter(logins=logins, statements=statements)


async def test_pool_follows_after_the_first_pool_has_closed(network):
    first, second = await network.two_pools("abc")
    await first.close()
    network.hosts["c"].timeline = 2
    await asyncio.wait_for(read_until_at(network.hosts["c"], second), 1)


async def test_newly_initialized_server_does_not_displace_a_working_primary(network):
    pool, _ = await network.two_pools("abc")
    network.hosts["b"].system, network.hosts["b"].timeline = 2, 1
    await asyncio.sleep(10)
    assert await pool.read(Connection.execute) is network.hosts["a"]


async def test_timeline_is_forgotten_with_the_last_pool(network):
    network.hosts["a"].timeline = 5
    for pool in await network.two_pools("abc"):
        await pool.close()
    restored = network.hosts["a"] = Server(2)
    pool, _ = await network.two_pools("abc")
    assert await pool.read(Connection.execute) is restored
