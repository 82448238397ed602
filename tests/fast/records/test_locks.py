"""Turns: of all processes one at a time, also after one of them died."""

from __future__ import annotations

import asyncio

import pytest

from tests.support.house import a_house, until
from tests.support.imports.files import LIST, ROOM, send
from tests.support.imports.sheets import column
from veltrix.adapters.memory import MemoryDocuments
from veltrix.adapters.system import SystemClock, SystemEntropy
from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.ports.errors import Unavailable
from veltrix.records import locks
from veltrix.records.locks import Locks


@pytest.fixture
def processes(monkeypatch):
    """Two processes with one store."""
    monkeypatch.setattr(locks, "_LOOK_AGAIN_S", 0.001)
    documents = MemoryDocuments()
    return [Locks(documents, Signer(b"s" * 32), SystemEntropy(), SystemClock()) for _ in range(2)]


async def test_processes_take_turns(processes):
    """Ten tasks in two processes never work at the same time."""
    working, most = 0, 0

    async def work(each):
        nonlocal working, most
        async with each.hold("acme", "list") as turn:
            assert not turn.lost
            working += 1
            most = max(most, working)
            await asyncio.sleep(0)
            working -= 1

    async with asyncio.timeout(30):
        await asyncio.gather(*(work(processes[number % 2]) for number in range(10)))
    assert most == 1


async def test_other_names_need_not_wait(processes):
    """Two lists are imported at once if they are for different events."""
    async with asyncio.timeout(30), processes[0].hold("acme", "a"), processes[1].hold("acme", "b") as other:
        assert not other.lost


@pytest.mark.parametrize("deleted", [False, True])
async def test_a_turn_that_nobody_renews_runs_out(processes, monkeypatch, deleted):
    """A minute later another process takes over. Whoever stood still until then notices that."""
    now_ms = SystemClock().now_ms
    async with asyncio.timeout(30), processes[0].hold("acme", "list") as first:
        later = processes[1]
        monkeypatch.setattr(later._clock, "now_ms", lambda: now_ms() + 60_000)
        if deleted:
            assert await later._records._documents.expire(later._clock.now_ms(), 1) == 1
        monkeypatch.setattr(limits, "JOB_RENEW_S", 0.01)
        async with later.hold("acme", "list") as second:
            await until(lambda: first.lost)
            assert not second.lost


async def test_an_import_without_a_turn_registers_nobody(monkeypatch):
    """While the store of turns is unavailable, each row says so, and may be sent again."""
    async with a_house() as house:
        event = await house.open_event(**ROOM)

        async def fail(*_):
            raise Unavailable("documents.db is gone")

        monkeypatch.setattr(house.documents, "document", fail)
        rows, last = await send(house, event, LIST)
        assert column(rows, "result") == ["failed"] * 2, rows
        assert last["summary"]["failed"] == 2
