"""Concurrent reads share queries. The table is a fake, on virtual time."""

import asyncio
import random

import pytest

from veltrix.adapters.postgres.shared_reads import KEYS_MAX, SLOW_QUERY_S, SharedReads
from veltrix.ports.errors import Rejected, Unavailable
from veltrix.ports.priority import background_context, is_background

TIMEOUT_S = 5.0


class Table:
    """A query sees the rows as they are when it starts, as in PostgreSQL."""

    def __init__(self, rows):
        self.rows = rows
        self.queries = []
        self.is_down = False
        self.reads = SharedReads(self.query)

    async def query(self, keys):
        self.queries.append(keys)
        snapshot = {key: self.rows[key] for key in keys if key in self.rows}
        await asyncio.sleep(TIMEOUT_S if "slow" in keys or is_background.get() else 0.01)
        if self.is_down or "slow" in keys:
            raise Unavailable("no answer")
        if "bad" in keys:
            raise Rejected("not a key")
        return snapshot

    def read_each(self, keys):
        return asyncio.gather(*(self.reads.read([key]) for key in keys), return_exceptions=True)


async def elapsed_s(work):
    began_s = asyncio.get_running_loop().time()
    await work
    return asyncio.get_running_loop().time() - began_s


@pytest.mark.parametrize("seed", range(20))
async def test_each_caller_gets_only_its_own_keys_and_nothing_older_than_its_call(seed):
    """Rows count up until they are erased. Some callers are cancelled, and some ask for a bad or slow key."""
    rng = random.Random(seed)
    table = Table(dict.fromkeys(range(30), 0))

    async def call(keys):
        at_call = dict(table.rows)
        values = await table.reads.read(keys)
        assert set(keys) & table.rows.keys() <= values.keys() <= set(keys) & at_call.keys()
        assert all(value >= at_call[key] for key, value in values.items())

    calls, others = [], []
    for _ in range(1000):
        await asyncio.sleep(rng.expovariate(1000))
        if (key := rng.randrange(30)) in table.rows:
            table.rows[key] += 1
        if rng.random() < 0.01:
            table.rows.pop(key, None)
        if rng.random() < 0.01:
            others.append(asyncio.create_task(table.reads.read([rng.choice(["bad", "slow"])])))
        task = asyncio.create_task(call(rng.sample(range(30), rng.randint(1, 3))))
        if rng.random() < 0.05:
            asyncio.get_running_loop().call_later(0.002, task.cancel)
            others.append(task)
        else:
            calls.append(task)
    await asyncio.gather(*calls)
    await asyncio.gather(*others, return_exceptions=True)


async def test_crowd_needs_few_queries_of_a_bounded_size():
    table = Table({key: -key for key in range(3 * KEYS_MAX)})
    assert await table.read_each(table.rows) == [{key: -key} for key in table.rows]
    assert list(map(len, table.queries)) == [KEYS_MAX] * 3


async def test_crowd_for_one_key_needs_one_query():
    table = Table({"concert": 1})
    await table.read_each(["concert"] * 10_000)
    assert table.queries == [["concert"]]


@pytest.mark.parametrize(("key", "error"), [("bad", Rejected), ("slow", Unavailable)])
async def test_bad_or_slow_key_fails_only_its_own_caller(key, error):
    ada, failed, ben = await Table({"ada": 1, "ben": 2}).read_each(["ada", key, "ben"])
    assert (ada, type(failed), ben) == ({"ada": 1}, error, {"ben": 2})


async def test_slow_query_delays_later_callers_only_briefly():
    table = Table({"ada": 1})
    slow = table.read_each(["slow"])
    await asyncio.sleep(0.01)
    assert await elapsed_s(table.reads.read(["ada"])) < SLOW_QUERY_S + 0.1
    await slow


async def test_outage_fails_all_callers_without_a_query_for_each():
    table = Table({})
    table.is_down = True
    assert set(map(type, await table.read_each(range(100)))) == {Unavailable}
    assert table.queries == [list(range(100)), []]


async def test_request_shares_no_query_with_background_work_or_another_lane():
    table = Table({"ada": 1})
    background = asyncio.create_task(table.reads.read(["ada"]), context=background_context())
    other_lane = asyncio.create_task(table.reads.read(["slow"], lane="slow"))
    await asyncio.sleep(0)
    assert await elapsed_s(table.reads.read(["ada"])) < 0.1
    await asyncio.gather(background, other_lane, return_exceptions=True)
