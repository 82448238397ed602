"""How the deciding process sees its child processes."""

from __future__ import annotations

import asyncio
import socket
from typing import Any

import msgspec
import pytest

from veltrix.app.children.facts import Incoming, Outgoing
from veltrix.app.children.link import Link
from veltrix.app.children.pool import Child
from veltrix.app.http_processes.child import FarLog
from veltrix.app.http_processes.parent import OpenCommands
from veltrix.app.notice_process.child import Held
from veltrix.domain import limits
from veltrix.domain.facts import Fact, FactKind, NumberedFact
from veltrix.domain.outcomes import Decision, Outcome
from veltrix.ports.errors import OutcomeUnknown
from veltrix.ports.feed import Published, Reply
from veltrix.ports.log import Appended, LogIdentity, Record


def test_a_rush_does_not_seem_over_between_two_groups():
    """Commands come together and are decided together. What counts is the most of the last half second."""
    commands = OpenCommands()
    assert commands.most(0.0) == 0
    for _ in range(20):
        commands.add(1.0)
    commands.remove(20)
    assert commands.most(1.4) == 20
    commands.add(1.4)
    assert commands.most(1.5) == 20
    commands.add(2.0)
    assert commands.most(2.0) == 2


def test_a_rush_is_over_for_notices_when_no_facts_come():
    """Their process learns with the facts how many wait. Nothing tells it that the last ones are answered."""
    held = Held()
    assert held.count(0.0) == 0
    held.tell(20, 1.0)
    assert [held.count(1.4), held.count(2.0)] == [20, 0]


async def test_a_process_that_is_slow_to_tell_its_metrics_keeps_the_last(monkeypatch: pytest.MonkeyPatch):
    """If it were left out, it would count as ended, and from then on twice."""
    told = {"veltrix_decisions_total": [(("accepted",), 7.0)]}
    answers = [msgspec.msgpack.encode(told), asyncio.Future()]
    loop, (ours, theirs) = asyncio.get_running_loop(), socket.socketpair()
    _, link = await loop.create_connection(lambda: Link({}, lambda: None), sock=ours)
    handlers = {"values": lambda _: answers.pop(0)}
    _, other = await loop.create_connection(lambda: Link(handlers, lambda: None), sock=theirs)
    process: Any = None
    child = Child("http-1", process, link, serving=True)
    await child.measure()
    monkeypatch.setattr(limits, "METRICS_WAIT_S", 0)
    await child.measure()
    assert child.values == told
    link.close()
    other.close()


def test_a_lost_reply_does_not_keep_a_rush_alive():
    """Without a new command, nobody waits any more."""
    commands = OpenCommands()
    commands.add(1.0)
    assert commands.most(1.5) == 1
    assert commands.most(1.6) == 0


async def connected(handlers: dict[str, Any]) -> tuple[Link, Link]:
    """Two ends of a connection; the second one answers by `handlers`."""
    loop = asyncio.get_running_loop()
    ends = []
    for handled, end in zip(({}, handlers), socket.socketpair(), strict=True):
        end.setblocking(False)
        _, link = await loop.create_connection(lambda handled=handled: Link(handled, lambda: None), sock=end)
        ends.append(link)
    return ends[0], ends[1]


async def test_what_is_appended_together_is_one_question():
    """Each record gets its own offset, in the order in which they were appended, for each partition."""
    asked: list[Any] = []

    async def append(value: Any) -> tuple[int, int]:
        asked.append(value)
        return 100 * value[0], 5

    near, far = await connected({"append": append})
    log = FarLog(near, LogIdentity("log", 2, 0))
    values = [(0, b"a"), (1, b"b"), (0, b"c")]
    found = await asyncio.gather(*(log.append(partition, Record(value, "t")) for partition, value in values))
    assert found == [Appended(0, 0, 5), Appended(1, 100, 5), Appended(0, 1, 5)]
    assert asked == [[0, [[b"a", "t"], [b"c", "t"]]], [1, [[b"b", "t"]]]]
    near.close()
    far.close()


async def test_who_appended_together_learns_that_it_failed():
    """Each of them gets an error of its own; who gave up meanwhile does not disturb the others."""

    async def append(_: Any) -> tuple[int, int]:
        raise OutcomeUnknown("the disk")

    near, far = await connected({"append": append})
    log = FarLog(near, LogIdentity("log", 1, 0))
    first, second, third = (asyncio.create_task(log.append(0, Record(b"a"))) for _ in range(3))
    await asyncio.sleep(0)
    second.cancel()
    errors = await asyncio.gather(first, second, third, return_exceptions=True)
    assert [type(each) for each in errors] == [OutcomeUnknown, asyncio.CancelledError, OutcomeUnknown]
    assert errors[0] is not errors[2]
    near.close()
    far.close()


def facts_of(*numbers: int) -> list[NumberedFact]:
    """Facts with these numbers."""
    long = "a title that is long enough to be noticed " * 5
    return [
        NumberedFact(
            0, seq, seq + 5, f"cmd_{seq}", 7, "", Fact(FactKind.EVENT_OPENED, "evt", "acme", reason=long)
        )
        for seq in numbers
    ]


def replies_about(facts: list[NumberedFact]) -> list[Reply]:
    """The replies to the commands that led to these facts, and one without a fact."""
    replies = [Reply(Decision(0, fact.offset, Outcome.ACCEPTED, 7, 7, fact.command), fact) for fact in facts]
    return [*replies, Reply(Decision(0, 99, Outcome.DUPLICATE, 7, 7, "cmd"), None)]


def test_each_process_gets_every_fact_once():
    """Who got some with replies gets only their numbers, and reads the same batch as all others."""
    ours, facts = Outgoing(), facts_of(1, 2, 3, 4)
    first, second = Incoming(), Incoming()
    assert first.replies(ours.replies("a", replies_about(facts[:2]))) == replies_about(facts[:2])
    assert second.replies(ours.replies("b", replies_about(facts[3:]))) == replies_about(facts[3:])
    batch = Published(0, facts, 20)
    to_first, to_second, to_third = ours.published(batch, ["a", "b", "c"])
    assert first.published(to_first) == second.published(to_second) == Incoming().published(to_third) == batch
    assert len(to_first) < len(to_second) < len(to_third)
    again = ours.published(batch, ["a"])  # after an error, the relay publishes some again
    assert first.published(again[0]) == batch
    assert not any(first._received.values()), "it keeps what is not published yet, and nothing else"


def test_a_fact_that_did_not_come_is_noticed(monkeypatch: pytest.MonkeyPatch):
    """Then the batch begins after it, and readers see the gap. The memory for both ends is bounded."""
    ours, facts = Outgoing(), facts_of(1, 2, 3)
    lost = ours.replies("a", replies_about(facts[1:2]))
    assert Incoming().published(ours.published(Published(0, facts, 9), ["a"])[0]).facts == facts[2:]
    assert lost
    monkeypatch.setattr(limits, "RELAY_BUFFER_MAX", 2)
    for fact in facts_of(*range(10, 20)):
        ours.replies("a", replies_about([fact]))
    assert len(ours._sent) <= 3
