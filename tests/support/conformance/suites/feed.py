"""Conformance tests for the two channels on which the processing service reports its results.

`Feed` broadcasts facts with `publish(partition, facts, next_offset)`. `Replies` returns a command's outcome
to the process that submitted it. Both deliver in order, on a best-effort basis, and never block the sender.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

from tests.support.clock import within
from tests.support.conformance.feed_examples import Listener, fact, reply, take
from veltrix.adapters.memory import MemoryFeed, MemoryReplies
from veltrix.ports.feed import Feed, Replies, Reply


async def test_subscriber_receives_only_batches_published_after_subscribing(feed: Feed):
    await feed.publish(0, [fact(1)], next_offset=1)
    early = feed.subscribe()
    await feed.publish(0, [fact(2), fact(3)], next_offset=3)
    late = feed.subscribe()
    await feed.publish(1, [], next_offset=7)
    first, second = sorted(await take(early, 2), key=lambda batch: batch.partition)
    assert first.partition == 0
    assert list(first.facts) == [fact(2), fact(3)]
    assert first.next_offset == 3
    assert second.partition == 1
    assert list(second.facts) == []
    assert second.next_offset == 7
    assert await take(late, 1) == [second]


async def test_the_batches_of_a_partition_come_in_order(feed: Feed):
    """Every third batch is empty, and the others have three facts each."""
    batches = feed.subscribe()
    for number in range(50):
        await feed.publish(0, [fact(3 * number + index) for index in (1, 2, 3)] if number % 3 else [], number)
    received = await take(batches, 50)
    assert [batch.next_offset for batch in received] == list(range(50))
    assert [len(batch.facts) for batch in received] == [3 if number % 3 else 0 for number in range(50)]
    assert [numbered.seq for numbered in received[49].facts] == [148, 149, 150]


async def test_waiting_subscriber_wakes_on_publish_even_after_a_cancellation(feed: Feed):
    batches = feed.subscribe()
    waiting = asyncio.create_task(take(batches, 1))
    await asyncio.sleep(0)
    waiting.cancel()
    await asyncio.gather(waiting, return_exceptions=True)
    waiting = asyncio.create_task(take(batches, 1))
    await asyncio.sleep(0)
    await feed.publish(0, [fact(1)], next_offset=1)
    assert (await waiting)[0].next_offset == 1


async def test_slow_subscriber_loses_oldest_batches_without_blocking_others(feed: Feed):
    slow, quick = feed.subscribe(), feed.subscribe()
    for seq in range(1, 1_001):
        await feed.publish(0, [fact(seq)], seq)
        assert (await take(quick, 1))[0].next_offset == seq
    received = [(await take(slow, 1))[0].next_offset]
    while received[-1] < 1_000:
        received.append((await take(slow, 1))[0].next_offset)
    assert 1 < received[0] < 1_000
    assert received == list(range(received[0], 1_001))


async def test_feed_reports_the_backlog_of_its_slowest_subscriber():
    feed = MemoryFeed(queue_max=3)
    assert feed.waiting == 0
    slow, quick = feed.subscribe(), feed.subscribe()
    for seq in (1, 2):
        await feed.publish(0, [fact(seq)], seq)
        await take(quick, 1)
    assert feed.waiting == 2
    for seq in (3, 4):
        await feed.publish(0, [fact(seq)], seq)
    assert feed.waiting == 3
    del slow
    assert feed.waiting == 2


async def test_publishing_continues_after_a_subscriber_is_dropped(feed: Feed):
    dropped, remaining = feed.subscribe(), feed.subscribe()
    del dropped
    await feed.publish(0, [fact(1)], next_offset=1)
    assert len(await take(remaining, 1)) == 1


async def test_replies_reach_the_listener_in_order(replies: Replies):
    listener = Listener()
    replies.listen(listener)
    replies.send(replies.address, [reply(1), Reply(reply(2).decision, fact(2))])
    replies.send(replies.address, [reply(3)])
    assert await listener.wait_for(3) == [reply(1), Reply(reply(2).decision, fact(2)), reply(3)]


async def test_sending_replies_to_bad_address_or_failing_listener_does_not_raise(replies: Replies):
    for address in ("nobody", "", "99999.x", "1.", "-1.x", "\ud800.\ud800"):
        replies.send(address, [reply(1)])
    replies.send(replies.address, [reply(1)])
    failed = asyncio.Event()

    def fail(_: Sequence[Reply]) -> None:
        failed.set()
        raise RuntimeError("the listener is broken")

    replies.listen(fail)
    replies.send(replies.address, [reply(1)])
    async with within(10):
        await failed.wait()
    listener = Listener()
    replies.listen(listener)
    replies.send(replies.address, [reply(2)])
    while reply(2) not in listener.received:
        await listener.wait_for(len(listener.received) + 1)


async def test_memory_replies_reach_instances_that_share_a_switchboard():
    switchboard: dict[str, MemoryReplies] = {}
    sender, receiver = (MemoryReplies(name, switchboard) for name in ("one", "two"))
    received: list[Sequence[Reply]] = []
    receiver.listen(received.append)
    sender.send("two", [reply(1)])
    assert received == [[reply(1)]]


async def test_last_seq_is_per_partition_and_ignores_empty_batches(feed: Feed):
    assert await feed.last_seq(0) == 0
    await feed.publish(0, [fact(1), fact(2)], next_offset=2)
    await feed.publish(0, [], next_offset=9)
    assert (await feed.last_seq(0), await feed.last_seq(1)) == (2, 0)
