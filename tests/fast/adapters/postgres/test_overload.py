"""A slow primary gets no extra work from the pool. The servers are fakes, on virtual time."""

import asyncio
from collections import Counter
from contextlib import suppress
from types import SimpleNamespace

import pytest

from tests.support.clock import wall_clock
from veltrix.adapters.postgres import Postgres, PostgresSettings, connections
from veltrix.ports.errors import Unavailable
from veltrix.ports.priority import background_context


class Connection:
    def __init__(self, host, work):
        self._host, self._work, self._closed = host, work, asyncio.Event()
        self.terminate, self.is_closed = self._closed.set, self._closed.is_set

    def is_in_transaction(self):
        return False

    async def execute(self, statement):
        self._work[statement] += 1

    async def fetchrow(self, _query):
        return self._host == "standby", 1, 1

    async def take(self, seconds):
        with suppress(TimeoutError):
            await asyncio.wait_for(self._closed.wait(), seconds)
            raise ConnectionResetError


@pytest.fixture
def servers():
    return SimpleNamespace(work=Counter(), login_s=0.01)


@pytest.fixture
async def pool(monkeypatch, servers):
    """A pool with four connections."""

    async def open_link(_settings, _session, address):
        servers.work[f"login to {address[0]}"] += 1
        await asyncio.sleep(servers.login_s)
        return connections.Link(Connection(address[0], servers.work), address, connections.ANY_RECENCY)

    monkeypatch.setattr(connections, "monotonic", wall_clock.monotonic_s)
    monkeypatch.setattr(connections, "open_link", open_link)
    pool = await Postgres.open(PostgresSettings(("primary", "standby")))
    await asyncio.gather(*(call(pool, 0.1) for _ in range(4)), asyncio.sleep(1))
    servers.work.clear()
    yield pool
    await pool.close()


async def call(pool, seconds, times=1):
    for _ in range(times):
        await pool.read(lambda connection: connection.take(seconds))


async def test_slow_calls_discard_plans_once_in_ten_seconds(pool, servers):
    await call(pool, 0.5, times=50)
    assert servers.work == {"DISCARD PLANS": 3}


@pytest.mark.parametrize(("answered_calls", "kept"), [(10, 3), (0, 0)])
async def test_timeout_closes_the_other_connections_only_if_the_primary_is_silent(pool, answered_calls, kept):
    with pytest.raises(Unavailable):
        await asyncio.gather(call(pool, 60), call(pool, 0.1, answered_calls))
    assert pool.connections == (kept, 0)


async def test_slow_login_starts_no_search_while_the_primary_answers(pool, servers):
    servers.login_s = 3
    await asyncio.gather(*(call(pool, 0.1, times=40) for _ in range(5)))
    assert servers.work == {"login to primary": 1}


async def test_background_work_leaves_six_of_eight_connections_to_requests(pool):
    background = [asyncio.create_task(call(pool, 1), context=background_context()) for _ in range(8)]
    await asyncio.sleep(0.1)
    assert pool.figures.in_use == 2
    await asyncio.gather(*(call(pool, 0.5) for _ in range(6)))
    assert not any(task.done() for task in background)
    await asyncio.gather(*background)
