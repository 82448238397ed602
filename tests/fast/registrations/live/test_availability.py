"""Server-sent event streams of an event's free seats, and of a pending request's position in the queue."""

from __future__ import annotations

import asyncio

from tests.support.house import a_house, person, quick, until
from tests.support.registrations.streams import Listener
from veltrix.domain.identifiers import partition_of
from veltrix.web.event_streams import is_disconnected

FAST = quick(stream_coalesce_s=0.01, stream_heartbeat_s=0.02)


async def test_seats_are_pushed_as_they_change():
    async with a_house(FAST) as house:
        event = await house.open_event()
        watcher = Listener(house, f"/v1/events/{event}/seats/stream")
        await watcher.until(lambda: len(watcher.events) == 1)
        assert watcher.status == 200
        await house.register(event, person("Ada", 2))
        await watcher.until(lambda: len(watcher.events) == 2)
        name, _, seats = watcher.events[1]
        assert name == "seats"
        assert seats["pools"] == [{"key": "main", "capacity": 3, "taken": 2, "free": 1}]
        assert seats["as_of"]["partition"] == partition_of(event)
        assert watcher.events[0][2]["as_of"]["offset"] < seats["as_of"]["offset"]
        watcher.leave()
        async with asyncio.timeout(30):
            await watcher.task  # the next heartbeat detects the disconnect
        assert len(house.service.base.hub) == 0


async def test_resumed_stream_does_not_repeat_unchanged_counts():
    async with a_house(FAST) as house:
        event = await house.open_event()
        path = f"/v1/events/{event}/seats/stream"
        watcher = Listener(house, path)
        await watcher.until(lambda: watcher.events)
        last_id = watcher.events[0][1]
        await house.organizer.post(f"/v1/events/{event}/open")  # changes only the offset
        resumed = Listener(house, path, last_id)
        await resumed.until(lambda: ": beat" in resumed.text)
        assert resumed.events == []
        await house.register(event)
        await resumed.until(lambda: resumed.events)
        assert resumed.events[0][2]["pools"][0]["taken"] == 1
        for listener in (watcher, resumed):
            listener.leave()
            await listener.task


async def test_many_watchers_cost_one_read():
    async with a_house(FAST) as house:
        event = await house.open_event()
        watchers = [Listener(house, f"/v1/events/{event}/seats/stream") for _ in range(50)]
        for watcher in watchers:
            await watcher.until(lambda watcher=watcher: watcher.events)
        reads, read = [], house.ledger.event

        async def counted(*arguments):
            reads.append(arguments)
            return await read(*arguments)

        house.ledger.event = counted
        await house.register(event)
        for watcher in watchers:
            await watcher.until(lambda watcher=watcher: len(watcher.events) == 2)
        assert len(reads) <= 2
        for watcher in watchers:
            watcher.leave()
            await watcher.task


async def test_watchers_take_at_most_half_of_the_time():
    """After a slow broadcast, the next one waits equally long, which leaves time for registrations."""
    async with a_house(FAST) as house:
        event = await house.open_event()
        now_s, read, spent_s = house.clock.monotonic_s, house.ledger.event, [0.0]

        async def slow(*arguments):
            spent_s[0] += 3_600
            return await read(*arguments)

        house.clock.monotonic_s = lambda: now_s() + spent_s[0]
        house.ledger.event = slow
        watcher = Listener(house, f"/v1/events/{event}/seats/stream")
        await watcher.until(lambda: watcher.events)
        assert (await house.register(event)).status_code == 201
        beats = watcher.text.count(": beat")
        await watcher.until(lambda: watcher.text.count(": beat") > beats + 3)
        assert len(watcher.events) == 1
        watcher.leave()
        await watcher.task


async def test_slow_watcher_skips_to_the_latest_state_without_blocking_others():
    settings = quick(stream_coalesce_s=0.01, stream_heartbeat_s=0.5)  # or the slow one is dropped
    async with a_house(settings) as house:
        event = await house.open_event(pools=[{"key": "main", "capacity": 50}])
        slow, fast = [Listener(house, f"/v1/events/{event}/seats/stream") for _ in range(2)]
        for watcher in (slow, fast):
            await watcher.until(lambda watcher=watcher: watcher.events)
        slow.taking.clear()
        for number in range(5):
            count = len(fast.events)
            await house.register(event, person(f"P{number}"))
            await fast.until(lambda count=count: len(fast.events) > count)
        slow.taking.set()
        await slow.until(lambda: slow.events[-1][2] == fast.events[-1][2])
        assert len(slow.events) < len(fast.events)
        for watcher in (slow, fast):
            watcher.leave()
            await watcher.task


async def test_watcher_that_stops_reading_is_dropped():
    async with a_house(FAST) as house:
        event = await house.open_event()
        stuck = Listener(house, f"/v1/events/{event}/seats/stream")
        await stuck.until(lambda: stuck.events)
        stuck.taking.clear()
        async with asyncio.timeout(30):
            await asyncio.wait([stuck.task])
        assert stuck.task.cancelled()
        assert len(house.service.base.hub) == 0


async def test_pending_request_streams_its_position_and_then_its_decision():
    async with a_house(FAST) as house:
        event = await house.open_event()
        await house.pause()
        responses = [await house.register(event, person(f"P{n}"), prefer="respond-async") for n in range(3)]
        location = responses[2].headers["location"]
        watcher = Listener(house, f"{location}/stream")
        await watcher.until(lambda: watcher.events)
        assert watcher.events[0][0] == "place"
        assert watcher.events[0][2]["place_in_line"] == 2
        await house.decide()
        async with asyncio.timeout(30):
            await watcher.task
        name, event_id, decision = watcher.events[-1]
        assert (name, event_id) == ("decision", "decided")
        assert decision == (await house.public.get(location)).json()
        resumed = Listener(house, f"{location}/stream", event_id)
        await resumed.task
        assert resumed.status == 204
        late = Listener(house, f"{location}/stream")
        await late.task
        assert [event[0] for event in late.events] == ["decision"]


async def test_a_refusal_is_streamed_as_its_problem():
    async with a_house(FAST) as house:
        event = await house.open_event()
        response = await house.register(event, person(seats=11), prefer="respond-async")
        watcher = Listener(house, f"{response.headers['location']}/stream")
        await watcher.task
        assert watcher.events[-1][2]["refusal"] == "party_too_large"


async def test_a_decision_is_streamed_when_replies_are_lost():
    """The queue's progress makes the stream look up the decision."""
    async with a_house(FAST) as house:
        event = await house.open_event()
        await house.pause()
        response = await house.register(event, prefer="respond-async")
        watcher = Listener(house, f"{response.headers['location']}/stream")
        await watcher.until(lambda: watcher.events)
        house.replies.listen(lambda replies: None)
        await house.decide()
        async with asyncio.timeout(30):
            await watcher.task
        assert watcher.events[-1][0] == "decision"


async def test_shutdown_sends_a_final_end_event():
    """The event tells clients to reconnect to another process."""
    async with a_house(FAST) as house:
        event = await house.open_event()
        watcher = Listener(house, f"/v1/events/{event}/seats/stream")
        await watcher.until(lambda: watcher.events)
        await house.service.stop()
        async with asyncio.timeout(30):
            await watcher.task
        assert watcher.events[-1][0] == "end"


async def test_streams_beyond_the_limit_get_503_until_a_client_leaves():
    async with a_house(quick(stream_clients_max=1, stream_heartbeat_s=0.01)) as house:
        event = await house.open_event()
        path = f"/v1/events/{event}/seats/stream"
        watcher = Listener(house, path)
        await watcher.until(lambda: watcher.events)
        refused = Listener(house, path)
        await refused.task
        assert refused.status == 503
        watcher.leave()
        await watcher.task
        third = Listener(house, path)
        await third.until(lambda: third.events)
        third.leave()
        await third.task


async def test_head_request_does_not_keep_a_stream_open():
    async with a_house(FAST) as house:
        event = await house.open_event()
        watcher = Listener(house, f"/v1/events/{event}/seats/stream", method="HEAD")
        async with asyncio.timeout(30):
            await watcher.task
        assert (watcher.status, watcher.text) == (200, "")
        await until(lambda: not len(house.service.base.hub))


async def test_stream_retries_a_failed_ledger_read():
    async with a_house(FAST) as house:
        event = await house.open_event()
        await house.register(event)
        read = house.ledger.event
        failed: list[int] = []

        async def once_failing(*arguments):
            if not failed:
                failed.append(1)
                await house.ledger.close()
                house.ledger._closed = True
            elif house.ledger._closed:
                house.ledger._closed = False
            return await read(*arguments)

        house.ledger.event = once_failing
        watcher = Listener(house, f"/v1/events/{event}/seats/stream")
        await watcher.until(lambda: watcher.events)
        assert failed == [1]
        watcher.leave()
        await watcher.task


async def test_a_stream_whose_client_has_left_ends_at_its_next_poll():
    """A closed page causes no more reads, although the next heartbeat is far off."""
    async with a_house(quick(stream_heartbeat_s=3_600)) as house:
        link = (await house.register(await house.open_event())).json()["link"]
        page = Listener(house, f"/v1/registrations/{link}/stream")
        await page.until(lambda: page.events)
        page.leave()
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
    async with a_house(FAST) as house:
        event = await house.open_event()
        watcher = Listener(house, f"/v1/events/{event}/seats/stream")
        await watcher.until(lambda: len(watcher.events) == 1)
        resumed = Listener(house, f"/v1/events/{event}/seats/stream", last_id=watcher.events[0][1])
        await house.register(event)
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
    async with a_house(FAST) as house:
        event = await house.open_event(pools=pools, categories=tickets)
        polled = (await house.public.get(f"/seats/{event}")).json()
        assert [pool["key"] for pool in polled["pools"]] == ["main"]
        assert f'data-shows="{polled["edition"]},0,3,"' in (await house.public.get(f"/e/{event}")).text
        path = f"/v1/events/{event}/seats/stream"
        visitor = Listener(house, path)
        organizer = Listener(house, path)
        organizer.scope["headers"].append((b"authorization", f"Bearer {house.key}".encode()))
        await visitor.until(lambda: visitor.events)
        await organizer.until(lambda: organizer.events)
        await house.register(event, person("Ada"))
        for watcher, keys in (visitor, {"main"}), (organizer, {"main", "press"}):
            await watcher.until(lambda watcher=watcher: len(watcher.events) == 2)
            assert {pool["key"] for pool in watcher.events[1][2]["pools"]} == keys
