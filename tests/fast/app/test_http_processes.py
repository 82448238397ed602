"""Tests of the communication between the main process, which decides commands, and its child processes.

The processes exchange requests over a `Link` (a socket pair). The main process sends facts both with its
replies and in published batches. `OpenCommands` counts pending commands in order to detect a rush (a burst of
load); the floats passed to it are times in seconds.
"""

from __future__ import annotations

import asyncio
import socket
from typing import Any

import msgspec
import pytest

from veltrix.app.children.facts import FactDecoder, FactEncoder
from veltrix.app.children.link import Link
from veltrix.app.children.pool import Child
from veltrix.app.http_processes.child import RemoteLog
from veltrix.app.http_processes.parent import OpenCommands
from veltrix.app.notice_process.child import HeldRequestCount
from veltrix.domain import limits
from veltrix.domain.facts import Fact, FactKind, NumberedFact
from veltrix.domain.limits import NEWEST_RULES
from veltrix.domain.outcomes import Decision, Outcome
from veltrix.ports.errors import OutcomeUnknown
from veltrix.ports.feed import FactBatch, Reply
from veltrix.ports.log import Appended, LogIdentity, Record


def test_open_command_count_is_the_peak_of_the_last_half_second():
    """Commands are decided in batches, and a rush must not appear to end between two batches."""
    commands = OpenCommands()
    assert commands.recent_peak(0.0) == 0
    for _ in range(20):
        commands.add(1.0)
    commands.remove(20)
    assert commands.recent_peak(1.4) == 20
    commands.add(1.4)
    assert commands.recent_peak(1.5) == 20
    commands.add(2.0)
    assert commands.recent_peak(2.0) == 2


def test_waiting_count_expires_when_no_facts_arrive():
    """The notification process receives the count only with facts, so it never receives a final zero."""
    held = HeldRequestCount()
    assert held.count(0.0) == 0
    held.update(20, now_s=1.0)
    assert [held.count(1.4), held.count(2.0)] == [20, 0]


async def test_last_metrics_are_kept_when_child_responds_late(monkeypatch: pytest.MonkeyPatch):
    """An omitted child would count as exited, and its metrics would later be counted twice."""
    values = {"veltrix_decisions_total": [(("accepted",), 7.0)]}
    responses = [msgspec.msgpack.encode(values), asyncio.Future()]  # the second response never arrives
    loop, (parent_socket, child_socket) = asyncio.get_running_loop(), socket.socketpair()
    _, link = await loop.create_connection(
        lambda: Link(handlers={}, on_lost=lambda: None), sock=parent_socket
    )
    handlers = {"values": lambda _: responses.pop(0)}
    _, child_link = await loop.create_connection(
        lambda: Link(handlers=handlers, on_lost=lambda: None), sock=child_socket
    )
    process: Any = None
    child = Child("http-1", process, link, serving=True)
    await child.refresh_metrics()
    monkeypatch.setattr("veltrix.app.children.pool.METRICS_WAIT_S", 0)
    await child.refresh_metrics()
    assert child.values == values
    link.close()
    child_link.close()


def test_a_lost_reply_does_not_keep_a_rush_alive():
    commands = OpenCommands()
    commands.add(1.0)
    assert commands.recent_peak(1.5) == 1
    assert commands.recent_peak(1.6) == 0


async def create_link_pair(handlers: dict[str, Any]) -> tuple[Link, Link]:
    """Return both ends of a link. The second end serves `handlers`."""
    loop = asyncio.get_running_loop()
    ends = []
    for end_handlers, end in zip(({}, handlers), socket.socketpair(), strict=True):
        end.setblocking(False)
        _, link = await loop.create_connection(
            lambda end_handlers=end_handlers: Link(handlers=end_handlers, on_lost=lambda: None), sock=end
        )
        ends.append(link)
    return ends[0], ends[1]


async def test_concurrent_appends_are_batched_per_partition_in_order():
    requests: list[Any] = []

    async def append(request: Any) -> tuple[int, int]:
        requests.append(request)
        partition, _records = request
        first_offset, append_ms = 100 * partition, 5
        return first_offset, append_ms

    client, server = await create_link_pair({"append": append})
    log = RemoteLog(client, LogIdentity("log", partitions=2, generation=0))
    values = [(0, b"a"), (1, b"b"), (0, b"c")]
    results = await asyncio.gather(
        *(log.append(partition, Record(value, trace="t")) for partition, value in values)
    )
    assert results == [
        Appended(partition=0, offset=0, append_ms=5),
        Appended(partition=1, offset=100, append_ms=5),
        Appended(partition=0, offset=1, append_ms=5),
    ]
    assert requests == [[0, [[b"a", "t"], [b"c", "t"]]], [1, [[b"b", "t"]]]]
    client.close()
    server.close()


async def test_failed_batch_raises_separate_error_for_each_remaining_caller():

    async def append(_: Any) -> tuple[int, int]:
        raise OutcomeUnknown("the disk")

    client, server = await create_link_pair({"append": append})
    log = RemoteLog(client, LogIdentity("log", partitions=1, generation=0))
    first, second, third = (asyncio.create_task(log.append(0, Record(b"a"))) for _ in range(3))
    await asyncio.sleep(0)
    second.cancel()
    errors = await asyncio.gather(first, second, third, return_exceptions=True)
    assert [type(error) for error in errors] == [OutcomeUnknown, asyncio.CancelledError, OutcomeUnknown]
    assert errors[0] is not errors[2]
    client.close()
    server.close()


def make_facts(*numbers: int) -> list[NumberedFact]:
    # A long text makes a fact's presence visible in the size of an encoded message.
    long_reason = "a title that is long enough to be noticed " * 5
    return [
        NumberedFact(
            partition=0,
            seq=seq,
            offset=seq + 5,
            command=f"cmd_{seq}",
            log_time_ms=7,
            trace="",
            fact=Fact(FactKind.EVENT_OPENED, "evt", "acme", reason=long_reason),
        )
        for seq in numbers
    ]


def make_replies(facts: list[NumberedFact]) -> list[Reply]:
    """Return a reply for each fact, plus one reply without a fact."""
    replies = [
        Reply(
            Decision(
                partition=0,
                offset=fact.offset,
                outcome=Outcome.ACCEPTED,
                log_time_ms=7,
                rules_version=NEWEST_RULES,
                command=fact.command,
            ),
            fact,
        )
        for fact in facts
    ]
    return [
        *replies,
        Reply(
            Decision(
                partition=0,
                offset=99,
                outcome=Outcome.DUPLICATE,
                log_time_ms=7,
                rules_version=NEWEST_RULES,
                command="cmd",
            ),
            own=None,
        ),
    ]


def test_each_process_gets_every_fact_once():
    """Facts already sent with replies are referenced by number, yet every process decodes the same batch."""
    encoder = FactEncoder()
    facts = make_facts(1, 2, 3, 4)
    first, second = FactDecoder(), FactDecoder()
    assert first.decode_replies(encoder.encode_replies("a", make_replies(facts[:2]))) == make_replies(
        facts[:2]
    )
    assert second.decode_replies(encoder.encode_replies("b", make_replies(facts[3:]))) == make_replies(
        facts[3:]
    )
    batch = FactBatch(0, facts, 20)
    to_first, to_second, to_third = encoder.encode_published(batch, ["a", "b", "c"])
    assert (
        first.decode_published(to_first)
        == second.decode_published(to_second)
        == FactDecoder().decode_published(to_third)
        == batch
    )
    assert len(to_first) < len(to_second) < len(to_third)
    republished = encoder.encode_published(batch, ["a"])  # after an error, facts are published again
    assert first.decode_published(republished[0]) == batch
    assert not any(first._received.values()), "published facts must be discarded"


def test_lost_fact_leaves_visible_gap_and_buffer_is_bounded(monkeypatch: pytest.MonkeyPatch):
    encoder = FactEncoder()
    facts = make_facts(1, 2, 3)
    lost = encoder.encode_replies("a", make_replies(facts[1:2]))
    assert (
        FactDecoder().decode_published(encoder.encode_published(FactBatch(0, facts, 9), ["a"])[0]).facts
        == facts[2:]
    )
    assert lost
    monkeypatch.setattr(limits, "RELAY_BUFFER_MAX", 2)
    for fact in make_facts(*range(10, 20)):
        encoder.encode_replies("a", make_replies([fact]))
    assert len(encoder._sent) <= 3
