"""Offsets of a partition whose known leader does not answer."""

from __future__ import annotations

import asyncio
from typing import Any

import pytest
from confluent_kafka import KafkaError, KafkaException

from veltrix.adapters.kafka import KafkaSettings, topics
from veltrix.adapters.kafka.errors import of_delivery
from veltrix.ports.errors import OutcomeUnknown, Unavailable


class _Client:
    """Knows a leader from when it was made, as a consumer of librdkafka does: `silent` ones never answer."""

    made: list[_Client]
    silent: int
    error = KafkaError._TIMED_OUT
    outdated = False
    forlorn = False

    def __init__(self, config: dict[str, Any]) -> None:
        self.number = len(self.made)
        self.made.append(self)

    def list_topics(self, topic: str, timeout: float) -> None:
        self.outdated = self.forlorn

    def get_watermark_offsets(self, partition: Any, timeout: float) -> tuple[int, int]:
        if self.outdated:
            raise KafkaException(KafkaError(KafkaError._UNKNOWN_PARTITION))
        if self.number < self.silent:
            raise KafkaException(KafkaError(self.error))
        return 3, 7


@pytest.fixture
def clients(monkeypatch: pytest.MonkeyPatch) -> type[_Client]:
    """Clients that are made from now on."""

    class Made(_Client):
        made: list[_Client] = []  # noqa: RUF012 - a class a test
        silent = 0

    monkeypatch.setattr(topics, "Consumer", Made)
    return Made


async def test_a_silent_leader_is_looked_for_anew(clients: type[_Client]) -> None:
    """Metadata stay as they are while a leader is silent, so the client that has them is replaced at once."""
    clients.silent = 1
    admin = topics.Admin(KafkaSettings(("127.0.0.1:1",)))
    assert await admin.offsets("veltrix.commands", [0, 1], end=True) == {0: 7, 1: 7}
    assert len(clients.made) == 2, "the second client is kept"


async def test_who_gets_no_answer_twice_is_told(
    clients: type[_Client], monkeypatch: pytest.MonkeyPatch
) -> None:
    """Two silent leaders are an outage. However many ask during it, clients are not made again and again:
    a cluster that is only slow would drown in them. After a while there is a new one."""
    now_s = 1_000.0
    monkeypatch.setattr(topics, "monotonic", lambda: now_s)
    clients.silent = 2
    admin = topics.Admin(KafkaSettings(("127.0.0.1:1",)))
    asked = (admin.offsets("veltrix.commands", [partition], end=True) for partition in range(12))
    answers = await asyncio.gather(*asked, return_exceptions=True)
    assert {type(answer) for answer in answers} == {Unavailable}
    assert len(clients.made) == 2
    now_s += 10
    assert await admin.offsets("veltrix.commands", [0], end=False) == {0: 3}


async def test_a_leader_that_is_gone_keeps_the_client(clients: type[_Client]) -> None:
    """A client that is told so looks for the next leader by itself: a new one each time would be a storm of
    them, at the very moment at which brokers elect."""
    clients.silent, clients.error = 1, KafkaError._TRANSPORT
    admin = topics.Admin(KafkaSettings(("127.0.0.1:1",)))
    for _ in range(5):
        with pytest.raises(Unavailable):
            await admin.offsets("veltrix.commands", [0], end=True)
    assert len(clients.made) == 1


async def test_a_partition_that_a_broker_did_not_know_yet_is_looked_for_again(clients: type[_Client]) -> None:
    """A broker that has just started may not know all: a new owner does not wait until that is forgotten."""
    clients.outdated = True
    admin = topics.Admin(KafkaSettings(("127.0.0.1:1",)))
    assert await admin.offsets("veltrix.commands", [5], end=True) == {5: 7}
    assert len(clients.made) == 1


async def test_a_client_that_does_not_find_back_is_replaced(clients: type[_Client]) -> None:
    """One that met a fenced broker named no partition for minutes, though it was told to look again."""
    clients.outdated = clients.forlorn = True
    admin = topics.Admin(KafkaSettings(("127.0.0.1:1",)))
    with pytest.raises(Unavailable):
        await admin.offsets("veltrix.commands", [5], end=True)
    clients.outdated = False
    assert await admin.offsets("veltrix.commands", [5], end=True) == {5: 7}
    assert len(clients.made) == 2


async def test_one_asks_at_a_time(clients: type[_Client], monkeypatch: pytest.MonkeyPatch) -> None:
    """The library makes others wait in their threads: all that there are, for everything else too."""
    asking: list[int] = []

    async def in_a_thread(function: Any, *args: Any, **options: Any) -> Any:
        asking.append(1)
        await asyncio.sleep(0)
        assert len(asking) == 1
        asking.pop()
        return function(*args, **options)

    monkeypatch.setattr(asyncio, "to_thread", in_a_thread)
    admin = topics.Admin(KafkaSettings(("127.0.0.1:1",)))
    await asyncio.gather(*(admin.bounds("veltrix.commands", number) for number in range(12)))


def test_what_became_of_a_record_on_a_lost_partition_is_unknown() -> None:
    """It may have been sent before its partition was gone, and people are not told that it was refused."""
    assert isinstance(of_delivery(KafkaError(KafkaError._UNKNOWN_PARTITION)), OutcomeUnknown)


def test_who_asks_the_same_cluster_shares_a_client() -> None:
    """Log, facts and replies of a process ask by one client, which goes with the last of them."""
    settings = KafkaSettings(("127.0.0.1:1",))
    admin = topics.Admin.shared(settings)
    assert topics.Admin.shared(KafkaSettings(("127.0.0.1:1",))) is admin
    assert topics.Admin.shared(KafkaSettings(("127.0.0.1:2",))) is not admin
