"""Many callers ask for the last published fact at once."""

from __future__ import annotations

import asyncio
import threading
from types import SimpleNamespace
from typing import Any

import pytest

from tests.support.wire.examples import FACTS
from veltrix.adapters.kafka import KafkaSettings, published_facts
from veltrix.adapters.kafka.published_facts import Tail
from veltrix.domain.facts import FactKind
from veltrix.encoding.wire import encode_fact
from veltrix.ports.errors import Unavailable

FACT = FACTS[FactKind.PERSON_ERASED]


class _Client:
    """A consumer whose partitions each end with a fact at offset 9; none says a word while `silent`."""

    living = 0
    most = 0
    silent = False

    def __init__(self, config: dict[str, Any]) -> None:
        type(self).living += 1
        type(self).most = max(self.most, self.living)
        self.partition = -1

    def assign(self, partitions: list[Any]) -> None:
        """As a consumer's."""
        self.partition = partitions[0].partition

    def unassign(self) -> None:
        """As a consumer's."""
        self.partition = -1

    def poll(self, timeout: float) -> Any:
        """The last message of what is assigned."""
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
        """As a consumer's."""
        type(self).living -= 1


class _Slow(_Client):
    """It says nothing before it may."""

    polled = threading.Event()
    may = threading.Event()

    def poll(self, timeout: float) -> Any:
        """The last message, later."""
        self.polled.set()
        assert self.may.wait(60)
        return super().poll(timeout)


async def _idle(tail: Tail) -> None:
    """Return when its thread has nothing left to do."""
    await asyncio.wrap_future(tail._thread.submit(lambda: None))


async def _bounds(name: str, partition: int) -> tuple[int, int]:
    return 0, 10


@pytest.mark.parametrize("silent", [False, True])
async def test_many_questions_take_one_client_at_a_time(
    monkeypatch: pytest.MonkeyPatch, silent: bool
) -> None:
    """Twelve partitions that are taken over at once, again and again, are no reason for twelve clients; and
    none is left, also when brokers say nothing."""
    monkeypatch.setattr(_Client, "most", 0)
    monkeypatch.setattr(_Client, "living", 0)
    monkeypatch.setattr(_Client, "silent", silent)
    monkeypatch.setattr(published_facts, "Consumer", _Client)
    admin: Any = SimpleNamespace(bounds=_bounds)
    tail = Tail(KafkaSettings(("127.0.0.1:1",)), admin)
    threads = threading.active_count()
    answers = await asyncio.gather(*(tail.last_seq(n % 12) for n in range(36)), return_exceptions=True)
    if silent:
        assert {type(answer) for answer in answers} == {Unavailable}
    else:
        assert answers == [FACT.seq] * 36
    await _idle(tail)
    assert (_Client.most, _Client.living) == (1, 0)
    assert threading.active_count() <= threads + 1
    tail.close()


async def test_no_client_is_left_when_who_asked_has_gone(monkeypatch: pytest.MonkeyPatch) -> None:
    """An owner is told to stop while its questions wait for their turn: the client ends all the same."""
    monkeypatch.setattr(published_facts, "Consumer", _Slow)
    admin: Any = SimpleNamespace(bounds=_bounds)
    tail = Tail(KafkaSettings(("127.0.0.1:1",)), admin)
    first, *others = [asyncio.create_task(tail.last_seq(partition)) for partition in range(4)]
    assert await asyncio.to_thread(_Slow.polled.wait, 60)
    for question in others:
        question.cancel()
    await asyncio.gather(*others, return_exceptions=True)
    _Slow.may.set()
    assert await first == FACT.seq
    await _idle(tail)
    assert (_Slow.most, _Slow.living) == (1, 0)
    tail.close()
