"""Concurrent queries for the last fact published to a Kafka partition."""

from __future__ import annotations

import asyncio
import threading
from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock, patch

import pytest

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.wire.examples import FACTS
from veltrix.adapters.kafka import KafkaSettings, published_facts
from veltrix.adapters.kafka.published_facts import LastFactFinder
from veltrix.domain.facts import FactKind
from veltrix.formats.encoding.wire import encode_fact
from veltrix.ports.errors import Unavailable

FACT = FACTS[FactKind.PERSON_ERASED]


class _FakeConsumer:
    """A fake consumer whose partitions end with a fact at offset 9.

    Polls return nothing while `silent` is set.
    """

    open_count = 0
    peak_count = 0
    silent = False

    def __init__(self, config: dict[str, Any]) -> None:
        type(self).open_count += 1
        type(self).peak_count = max(self.peak_count, self.open_count)
        self.partition = -1

    def assign(self, partitions: list[Any]) -> None:
        self.partition = partitions[0].partition

    def unassign(self) -> None:
        self.partition = -1

    def poll(self, timeout: float) -> Any:
        if self.silent:
            return None
        partition = self.partition
        return SimpleNamespace(
            error=lambda: None,
            partition=lambda: partition,
            offset=lambda: 9,
            value=lambda: encode_fact(FACT),
        )

    def close(self) -> None:
        type(self).open_count -= 1


class _BlockingConsumer(_FakeConsumer):
    """A fake consumer whose `poll` blocks until `released` is set."""

    polled = threading.Event()
    released = threading.Event()

    def poll(self, timeout: float) -> Any:
        self.polled.set()
        assert self.released.wait(HANG_TIMEOUT_S)
        return super().poll(timeout)


async def _close(tail: LastFactFinder) -> None:
    tail.close()
    await asyncio.to_thread(tail._thread.shutdown)


async def _bounds(name: str, partition: int) -> tuple[int, int]:
    return 0, 10


@pytest.mark.parametrize("silent", [False, True])
async def test_concurrent_queries_use_one_client_at_a_time_and_close_it(
    monkeypatch: pytest.MonkeyPatch, silent: bool
) -> None:
    monkeypatch.setattr(_FakeConsumer, "peak_count", 0)
    monkeypatch.setattr(_FakeConsumer, "open_count", 0)
    monkeypatch.setattr(_FakeConsumer, "silent", silent)
    monkeypatch.setattr(published_facts, "Consumer", _FakeConsumer)
    admin: Any = SimpleNamespace(bounds=_bounds)
    tail = LastFactFinder(KafkaSettings(("127.0.0.1:1",)), admin)
    threads = threading.active_count()
    results = await asyncio.gather(*(tail.last_seq(n % 12) for n in range(36)), return_exceptions=True)
    if silent:
        assert {type(result) for result in results} == {Unavailable}
    else:
        assert results == [FACT.seq] * 36
    assert threading.active_count() <= threads + 1
    await _close(tail)
    assert (_FakeConsumer.peak_count, _FakeConsumer.open_count) == (1, 0)


async def test_client_is_closed_when_queued_queries_are_cancelled(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(published_facts, "Consumer", _BlockingConsumer)
    admin: Any = SimpleNamespace(bounds=_bounds)
    tail = LastFactFinder(KafkaSettings(("127.0.0.1:1",)), admin)
    first, *others = [asyncio.create_task(tail.last_seq(partition)) for partition in range(4)]
    assert await asyncio.to_thread(_BlockingConsumer.polled.wait, 60)
    for query in others:
        query.cancel()
    await asyncio.gather(*others, return_exceptions=True)
    _BlockingConsumer.released.set()
    assert await first == FACT.seq
    await _close(tail)
    assert (_BlockingConsumer.peak_count, _BlockingConsumer.open_count) == (1, 0)


async def test_later_takeovers_use_the_same_client_until_it_fails(monkeypatch: pytest.MonkeyPatch) -> None:
    create = Mock(side_effect=_FakeConsumer)
    monkeypatch.setattr(published_facts, "Consumer", create)
    admin: Any = SimpleNamespace(bounds=_bounds)
    tail = LastFactFinder(KafkaSettings(("127.0.0.1:1",)), admin)
    assert [await tail.last_seq(partition) for partition in range(3)] == [FACT.seq] * 3
    assert create.call_count == 1
    with patch.object(_FakeConsumer, "silent", new=True), pytest.raises(Unavailable):
        await tail.last_seq(0)
    assert (await tail.last_seq(0), create.call_count) == (FACT.seq, 2)
    await _close(tail)
