"""Server-sent events: seats left, and places in line."""

from __future__ import annotations

import asyncio

from tests.support.house import a_house, person, quick, until
from tests.support.registrations.streams import Listener
from veltrix.domain.identifiers import partition_of
from veltrix.web.event_streams import is_disconnected

FAST = quick(stream_coalesce_s=0.01, stream_heartbeat_s=0.02)


async def test_seats_are_pushed_as_they_change():
    """A watcher gets the numbers at once and after each change, with the offset they are as of."""
    async with a_house(FAST) as house:
        event = await house.open_event()
        one = Listener(house, f"/v1/events/{event}/seats/stream")
        await one.until(lambda: len(one.events) == 1)
        assert one.status == 200
        await house.register(event, person("Ada", 2))
        await one.until(lambda: len(one.events) == 2)
        name, _, seats = one.events[1]
        assert name == "seats"
        assert seats["pools"] == [{"key": "main", "capacity": 3, "taken": 2, "free": 1}]
        assert seats["as_of"]["partition"] == partition_of(event)
        assert one.events[0][2]["as_of"]["offset"] < seats["as_of"]["offset"]
        one.leave()
        async with asyncio.timeout(30):
            await one.task  # the next heartbeat finds that nobody is there
        assert len(house.service.base.hub) == 0


async def test_what_is_unchanged_is_not_told_again():
    """Last-Event-ID resumes: the same numbers are not repeated, others are told."""
    async with a_house(FAST) as house:
        event = await house.open_event()
        path = f"/v1/events/{event}/seats/stream"
        one = Listener(house, path)
        await one.until(lambda: one.events)
        seen = one.events[0][1]
        await house.organizer.post(f"/v1/events/{event}/open")  # moves the offset, and no number
        again = Listener(house, path, seen)
        await again.until(lambda: ": beat" in again.text)
        assert again.events == []
        await house.register(event)
        await again.until(lambda: again.events)
        assert again.events[0][2]["pools"][0]["taken"] == 1
        for listener in (one, again):
            listener.leave()
            await listener.task


async def test_many_watchers_cost_one_read():
    """However many watch an event, a change of it is read and encoded once for all."""
    async with a_house(FAST) as house:
        event = await house.open_event()
        many = [Listener(house, f"/v1/events/{event}/seats/stream") for _ in range(50)]
        for one in many:
            await one.until(lambda one=one: one.events)
        reads, read = [], house.ledger.event

        async def counted(*arguments):
            reads.append(arguments)
            return await read(*arguments)

        house.ledger.event = counted
        await house.register(event)
        for one in many:
            await one.until(lambda one=one: len(one.events) == 2)
        assert len(reads) <= 2
        for one in many:
            one.leave()
            await one.task


async def test_watchers_take_at_most_half_of_the_time():
    """After it took long to tell all watchers, the next change waits as long, so that people can register."""
    async with a_house(FAST) as house:
        event = await house.open_event()
        now_s, read, spent_s = house.clock.monotonic_s, house.ledger.event, [0.0]

        async def slow(*arguments):
            spent_s[0] += 3_600
            return await read(*arguments)

        house.clock.monotonic_s = lambda: now_s() + spent_s[0]
        house.ledger.event = slow
        one = Listener(house, f"/v1/events/{event}/seats/stream")
        await one.until(lambda: one.events)
        assert (await house.register(event)).status_code == 201
        beats = one.text.count(": beat")
        await one.until(lambda: one.text.count(": beat") > beats + 3)
        assert len(one.events) == 1
        one.leave()
        await one.task


async def test_a_slow_watcher_skips_states():
    """Who does not read holds up nobody, keeps no queue, and gets the latest when it reads again."""
    patient = quick(stream_coalesce_s=0.01, stream_heartbeat_s=0.5)  # else it may be taken for stuck
    async with a_house(patient) as house:
        event = await house.open_event(pools=[{"key": "main", "capacity": 50}])
        slow, quick_one = [Listener(house, f"/v1/events/{event}/seats/stream") for _ in range(2)]
        for one in (slow, quick_one):
            await one.until(lambda one=one: one.events)
        slow.taking.clear()
        for number in range(5):
            count = len(quick_one.events)
            await house.register(event, person(f"P{number}"))
            await quick_one.until(lambda count=count: len(quick_one.events) > count)
        slow.taking.set()
        await slow.until(lambda: slow.events[-1][2] == quick_one.events[-1][2])
        assert len(slow.events) < len(quick_one.events)
        for one in (slow, quick_one):
            one.leave()
            await one.task


async def test_who_is_stuck_is_dropped():
    """A client that takes nothing for several heartbeats is let go."""
    async with a_house(FAST) as house:
        event = await house.open_event()
        stuck = Listener(house, f"/v1/events/{event}/seats/stream")
        await stuck.until(lambda: stuck.events)
        stuck.taking.clear()
        async with asyncio.timeout(30):
            await asyncio.wait([stuck.task])
        assert stuck.task.cancelled()
        assert len(house.service.base.hub) == 0


async def test_a_place_in_line_moves_up():
    """Who waits is told their place, when it changes, and at last the decision; then the stream ends."""
    async with a_house(FAST) as house:
        event = await house.open_event()
        await house.pause()
        answers = [await house.register(event, person(f"P{n}"), prefer="respond-async") for n in range(3)]
        location = answers[2].headers["location"]
        one = Listener(house, f"{location}/stream")
        await one.until(lambda: one.events)
        assert one.events[0][0] == "place"
        assert one.events[0][2]["place_in_line"] == 2
        await house.decide()
        async with asyncio.timeout(30):
            await one.task
        name, identity, decision = one.events[-1]
        assert (name, identity) == ("decision", "decided")
        assert decision == (await house.public.get(location)).json()
        again = Listener(house, f"{location}/stream", identity)
        await again.task
        assert again.status == 204
        late = Listener(house, f"{location}/stream")
        await late.task
        assert [event[0] for event in late.events] == ["decision"]


async def test_a_refusal_is_streamed_as_its_problem():
    """The decision event of a refused request is its problem, in the reader's language."""
    async with a_house(FAST) as house:
        event = await house.open_event()
        answer = await house.register(event, person(seats=11), prefer="respond-async")
        one = Listener(house, f"{answer.headers['location']}/stream")
        await one.task
        assert one.events[-1][2]["refusal"] == "party_too_large"


async def test_a_decision_is_streamed_when_replies_are_lost():
    """The line's own movement tells a waiting stream to look, even when its reply never comes."""
    async with a_house(FAST) as house:
        event = await house.open_event()
        await house.pause()
        answer = await house.register(event, prefer="respond-async")
        one = Listener(house, f"{answer.headers['location']}/stream")
        await one.until(lambda: one.events)
        house.replies.listen(lambda replies: None)
        await house.decide()
        async with asyncio.timeout(30):
            await one.task
        assert one.events[-1][0] == "decision"


async def test_streams_end_with_the_process():
    """Stopping ends every stream with a last event, so that clients come back elsewhere."""
    async with a_house(FAST) as house:
        event = await house.open_event()
        one = Listener(house, f"/v1/events/{event}/seats/stream")
        await one.until(lambda: one.events)
        await house.service.stop()
        async with asyncio.timeout(30):
            await one.task
        assert one.events[-1][0] == "end"


async def test_there_are_no_more_streams_than_the_bound():
    """Past the bound the answer is 503, and a client that goes makes room."""
    async with a_house(quick(stream_clients_max=1, stream_heartbeat_s=0.01)) as house:
        event = await house.open_event()
        path = f"/v1/events/{event}/seats/stream"
        one = Listener(house, path)
        await one.until(lambda: one.events)
        refused = Listener(house, path)
        await refused.task
        assert refused.status == 503
        one.leave()
        await one.task
        third = Listener(house, path)
        await third.until(lambda: third.events)
        third.leave()
        await third.task


async def test_a_head_of_a_stream_ends():
    """HEAD on a stream answers its head and holds nothing open."""
    async with a_house(FAST) as house:
        event = await house.open_event()
        one = Listener(house, f"/v1/events/{event}/seats/stream", method="HEAD")
        async with asyncio.timeout(30):
            await one.task
        assert (one.status, one.text) == (200, "")
        await until(lambda: not len(house.service.base.hub))


async def test_a_failing_ledger_is_asked_again():
    """When the numbers cannot be read, the stream stays and tells them as soon as they can."""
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
        one = Listener(house, f"/v1/events/{event}/seats/stream")
        await one.until(lambda: one.events)
        assert failed == [1]
        one.leave()
        await one.task


async def test_a_stream_whose_client_has_left_ends_at_its_next_poll():
    """A closed page causes no more reads, although the next heartbeat is far off."""
    async with a_house(quick(stream_heartbeat_s=3_600)) as house:
        link = (await house.register(await house.open_event())).json()["link"]
        page = Listener(house, f"/v1/registrations/{link}/stream")
        await page.until(lambda: page.events)
        page.leave()
        await asyncio.wait_for(page.task, 60)


async def test_looking_whether_a_client_has_gone_disturbs_nothing():
    """Asking without waiting leaves no waiter behind, and still sees the client go later."""
    left = asyncio.Event()

    async def receive():
        await left.wait()
        return {"type": "http.disconnect"}

    assert [is_disconnected(receive) for _ in range(3)] == [False] * 3
    left.set()
    assert is_disconnected(receive)


async def test_every_frame_has_data_or_is_a_comment():
    """Clients yield a frame without data as an empty event: `retry` comes with the first real event, once."""
    async with a_house(FAST) as house:
        event = await house.open_event()
        one = Listener(house, f"/v1/events/{event}/seats/stream")
        await one.until(lambda: len(one.events) == 1)
        back = Listener(house, f"/v1/events/{event}/seats/stream", last_id=one.events[0][1])
        await house.register(event)
        await one.until(lambda: len(one.events) == 2)
        await back.until(lambda: back.events)
        for text in (one.text, back.text):
            frames = [frame for frame in text.split("\n\n") if frame and not frame.startswith(":")]
            assert all("\ndata: " in frame for frame in frames)
            assert ["retry: 2000" in frame for frame in frames] == [True] + [False] * (len(frames) - 1)


async def test_only_organizers_watch_the_pool_of_a_hidden_ticket():
    """Both streams follow changes. An open page compares itself with the same pools that it polls."""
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
