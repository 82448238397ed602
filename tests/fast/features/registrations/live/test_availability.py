"""Tests of the server-sent event streams of free seats, and of a pending request's position in the queue.

`StreamClient.events` holds the received (name, id, data) tuples, and ": beat" is the heartbeat comment. The
hub tracks open streams, which read from the ledger (database). The default event has three seats and allows
ten tickets per order.
"""

from __future__ import annotations

import asyncio

import pytest

from tests.support.platform import fast_settings, order_body, running_platform, until
from tests.support.registrations.streams import StreamClient
from veltrix.domain.identifiers import partition_of
from veltrix.foundation.web.event_streams import is_disconnected

pytestmark = pytest.mark.extended

FAST_STREAMS = fast_settings(stream_coalesce_s=0.01, stream_heartbeat_s=0.02)


async def test_seats_are_pushed_as_they_change():
    async with running_platform(FAST_STREAMS) as platform:
        event = await platform.open_event()
        watcher = StreamClient(platform, f"/v1/events/{event}/seats/stream")
        await watcher.until(lambda: len(watcher.events) == 1)
        assert watcher.status == 200
        await platform.register(event, order_body("Ada", 2))
        await watcher.until(lambda: len(watcher.events) == 2)
        name, _, seats = watcher.events[1]
        assert name == "seats"
        assert seats["pools"] == [{"key": "main", "capacity": 3, "taken": 2, "free": 1}]
        assert seats["as_of"]["partition"] == partition_of(event)
        assert watcher.events[0][2]["as_of"]["offset"] < seats["as_of"]["offset"]
        watcher.disconnect()
        async with asyncio.timeout(30):
            await watcher.task  # the next heartbeat detects the disconnect
        assert len(platform.service.foundation.stream_hub) == 0


async def test_resumed_stream_does_not_repeat_unchanged_counts():
    async with running_platform(FAST_STREAMS) as platform:
        event = await platform.open_event()
        path = f"/v1/events/{event}/seats/stream"
        watcher = StreamClient(platform, path)
        await watcher.until(lambda: watcher.events)
        last_id = watcher.events[0][1]
        await platform.organizer.post(f"/v1/events/{event}/open")  # changes only the offset
        resumed = StreamClient(platform, path, last_id)
        await resumed.until(lambda: ": beat" in resumed.text)
        assert resumed.events == []
        await platform.register(event)
        await resumed.until(lambda: resumed.events)
        assert resumed.events[0][2]["pools"][0]["taken"] == 1
        for listener in (watcher, resumed):
            listener.disconnect()
            await listener.task


async def test_many_watchers_cost_one_read():
    async with running_platform(FAST_STREAMS) as platform:
        event = await platform.open_event()
        watchers = [StreamClient(platform, f"/v1/events/{event}/seats/stream") for _ in range(50)]
        for watcher in watchers:
            await watcher.until(lambda watcher=watcher: watcher.events)
        reads = []
        read = platform.ledger.event

        async def counted(*arguments):
            reads.append(arguments)
            return await read(*arguments)

        platform.ledger.event = counted
        await platform.register(event)
        for watcher in watchers:
            await watcher.until(lambda watcher=watcher: len(watcher.events) == 2)
        assert len(reads) <= 2
        for watcher in watchers:
            watcher.disconnect()
            await watcher.task


async def test_watchers_take_at_most_half_of_the_time():
    """After a slow broadcast, the next one waits equally long, which leaves time for registrations."""
    async with running_platform(FAST_STREAMS) as platform:
        event = await platform.open_event()
        now_s = platform.clock.monotonic_s
        read = platform.ledger.event
        spent_s = [0.0]

        async def slow(*arguments):
            spent_s[0] += 3_600
            return await read(*arguments)

        platform.clock.monotonic_s = lambda: now_s() + spent_s[0]
        platform.ledger.event = slow
        watcher = StreamClient(platform, f"/v1/events/{event}/seats/stream")
        await watcher.until(lambda: watcher.events)
        assert (await platform.register(event)).status_code == 201
        beats = watcher.text.count(": beat")
        await watcher.until(lambda: watcher.text.count(": beat") > beats + 3)
        assert len(watcher.events) == 1
        watcher.disconnect()
        await watcher.task


async def test_slow_watcher_skips_to_the_latest_state_without_blocking_others():
    settings = fast_settings(stream_coalesce_s=0.01, stream_heartbeat_s=0.5)  # or the slow one is dropped
    async with running_platform(settings) as platform:
        event = await platform.open_event(pools=[{"key": "main", "capacity": 50}])
        slow, fast = [StreamClient(platform, f"/v1/events/{event}/seats/stream") for _ in range(2)]
        for watcher in (slow, fast):
            await watcher.until(lambda watcher=watcher: watcher.events)
        slow.reading.clear()
        for number in range(5):
            count = len(fast.events)
            await platform.register(event, order_body(f"P{number}"))
            await fast.until(lambda count=count: len(fast.events) > count)
        slow.reading.set()
        await slow.until(lambda: slow.events[-1][2] == fast.events[-1][2])
        assert len(slow.events) < len(fast.events)
        for watcher in (slow, fast):
            watcher.disconnect()
            await watcher.task


async def test_watcher_that_stops_reading_is_dropped():
    async with running_platform(FAST_STREAMS) as platform:
        event = await platform.open_event()
        stuck = StreamClient(platform, f"/v1/events/{event}/seats/stream")
        await stuck.until(lambda: stuck.events)
        stuck.reading.clear()
        async with asyncio.timeout(30):
            await asyncio.wait([stuck.task])
        assert stuck.task.cancelled()
        assert len(platform.service.foundation.stream_hub) == 0


async def test_pending_request_streams_its_position_and_then_its_decision():
    async with running_platform(FAST_STREAMS) as platform:
        event = await platform.open_event()
        await platform.stop_processing()
        responses = [
            await platform.register(event, order_body(f"P{n}"), prefer="respond-async") for n in range(3)
        ]
        location = responses[2].headers["location"]
        watcher = StreamClient(platform, f"{location}/stream")
        await watcher.until(lambda: watcher.events)
        assert watcher.events[0][0] == "place"
        assert watcher.events[0][2]["place_in_line"] == 2
        await platform.start_processing()
        async with asyncio.timeout(30):
            await watcher.task
        name, event_id, decision = watcher.events[-1]
        assert (name, event_id) == ("decision", "decided")
        assert decision == (await platform.public.get(location)).json()
        resumed = StreamClient(platform, f"{location}/stream", event_id)
        await resumed.task
        assert resumed.status == 204
        late = StreamClient(platform, f"{location}/stream")
        await late.task
        assert [event[0] for event in late.events] == ["decision"]


async def test_a_refusal_is_streamed_as_its_problem():
    async with running_platform(FAST_STREAMS) as platform:
        event = await platform.open_event()
        response = await platform.register(event, order_body(tickets=11), prefer="respond-async")
        watcher = StreamClient(platform, f"{response.headers['location']}/stream")
        await watcher.task
        assert watcher.events[-1][2]["refusal"] == "party_too_large"


async def test_a_decision_is_streamed_when_replies_are_lost():
    """The queue's progress makes the stream look up the decision."""
    async with running_platform(FAST_STREAMS) as platform:
        event = await platform.open_event()
        await platform.stop_processing()
        response = await platform.register(event, prefer="respond-async")
        watcher = StreamClient(platform, f"{response.headers['location']}/stream")
        await watcher.until(lambda: watcher.events)
        platform.replies.listen(lambda replies: None)
        await platform.start_processing()
        async with asyncio.timeout(30):
            await watcher.task
        assert watcher.events[-1][0] == "decision"


async def test_shutdown_sends_a_final_end_event():
    """The event tells clients to reconnect to another process."""
    async with running_platform(FAST_STREAMS) as platform:
        event = await platform.open_event()
        watcher = StreamClient(platform, f"/v1/events/{event}/seats/stream")
        await watcher.until(lambda: watcher.events)
        await platform.service.stop()
        async with asyncio.timeout(30):
            await watcher.task
        assert watcher.events[-1][0] == "end"


async def test_streams_beyond_the_limit_get_503_until_a_client_leaves():
    async with running_platform(fast_settings(stream_clients_max=1, stream_heartbeat_s=0.01)) as platform:
        event = await platform.open_event()
        path = f"/v1/events/{event}/seats/stream"
        watcher = StreamClient(platform, path)
        await watcher.until(lambda: watcher.events)
        refused = StreamClient(platform, path)
        await refused.task
        assert refused.status == 503
        watcher.disconnect()
        await watcher.task
        third = StreamClient(platform, path)
        await third.until(lambda: third.events)
        third.disconnect()
        await third.task


async def test_head_request_does_not_keep_a_stream_open():
    async with running_platform(FAST_STREAMS) as platform:
        event = await platform.open_event()
        watcher = StreamClient(platform, f"/v1/events/{event}/seats/stream", method="HEAD")
        async with asyncio.timeout(30):
            await watcher.task
        assert (watcher.status, watcher.text) == (200, "")
        await until(lambda: not len(platform.service.foundation.stream_hub))


async def test_stream_retries_a_failed_ledger_read():
    async with running_platform(FAST_STREAMS) as platform:
        event = await platform.open_event()
        await platform.register(event)
        read = platform.ledger.event
        failed: list[int] = []

        async def once_failing(*arguments):
            if not failed:
                failed.append(1)
                await platform.ledger.close()
                platform.ledger._closed = True
            elif platform.ledger._closed:
                platform.ledger._closed = False
            return await read(*arguments)

        platform.ledger.event = once_failing
        watcher = StreamClient(platform, f"/v1/events/{event}/seats/stream")
        await watcher.until(lambda: watcher.events)
        assert failed == [1]
        watcher.disconnect()
        await watcher.task


async def test_a_stream_whose_client_has_left_ends_at_its_next_poll():
    """A closed page causes no more reads, although the next heartbeat is far off."""
    async with running_platform(fast_settings(stream_heartbeat_s=3_600)) as platform:
        link = (await platform.register(await platform.open_event())).json()["link"]
        page = StreamClient(platform, f"/v1/registrations/{link}/stream")
        await page.until(lambda: page.events)
        page.disconnect()
        await asyncio.wait_for(page.task, 60)


async def test_is_disconnected_can_be_polled_repeatedly_without_blocking():
    left = asyncio.Event()

    async def receive():
        await left.wait()
        return {"type": "http.disconnect"}

    assert [is_disconnected(receive) for _ in range(3)] == [False] * 3
    left.set()
    assert is_disconnected(receive)


async def test_every_frame_has_data_or_is_a_comment():
    """Clients treat a frame without data as an empty event, so `retry` is sent with the first real event."""
    async with running_platform(FAST_STREAMS) as platform:
        event = await platform.open_event()
        watcher = StreamClient(platform, f"/v1/events/{event}/seats/stream")
        await watcher.until(lambda: len(watcher.events) == 1)
        resumed = StreamClient(platform, f"/v1/events/{event}/seats/stream", last_id=watcher.events[0][1])
        await platform.register(event)
        await watcher.until(lambda: len(watcher.events) == 2)
        await resumed.until(lambda: resumed.events)
        for text in (watcher.text, resumed.text):
            frames = [frame for frame in text.split("\n\n") if frame and not frame.startswith(":")]
            assert all("\ndata: " in frame for frame in frames)
            assert ["retry: 2000" in frame for frame in frames] == [True] + [False] * (len(frames) - 1)


async def test_only_organizers_watch_the_pool_of_a_hidden_ticket():
    """The public page's `data-shows` must cover the same pools as the endpoint that it polls."""
    pools = [{"key": "press", "capacity": 2}, {"key": "main", "capacity": 3}]
    tickets = [{"key": "std", "pools": ["main"]}, {"key": "vip", "hidden": True, "pools": ["press"]}]
    async with running_platform(FAST_STREAMS) as platform:
        event = await platform.open_event(pools=pools, categories=tickets)
        polled = (await platform.public.get(f"/seats/{event}")).json()
        assert [pool["key"] for pool in polled["pools"]] == ["main"]
        assert f'data-shows="{polled["edition"]},0,3,"' in (await platform.public.get(f"/e/{event}")).text
        path = f"/v1/events/{event}/seats/stream"
        visitor = StreamClient(platform, path)
        organizer = StreamClient(platform, path)
        organizer.scope["headers"].append((b"authorization", f"Bearer {platform.key}".encode()))
        await visitor.until(lambda: visitor.events)
        await organizer.until(lambda: organizer.events)
        await platform.register(event, order_body("Ada"))
        for watcher, keys in (visitor, {"main"}), (organizer, {"main", "press"}):
            await watcher.until(lambda watcher=watcher: len(watcher.events) == 2)
            assert {pool["key"] for pool in watcher.events[1][2]["pools"]} == keys
