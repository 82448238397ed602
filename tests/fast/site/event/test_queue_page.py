"""Registering while many others do: who waits sees where they stand, and loses nothing."""

from __future__ import annotations

import asyncio
import json
import re

from tests.support.house import a_house, person, quick, strong_key, until
from veltrix.commands.intake import DemandEstimator, Intake, QueueEntry
from veltrix.site.event import queue_page
from veltrix.site.event.queue_page import QueuedRegistrationOperations
from veltrix.web.event_streams import StreamClient, event_of

SOON = quick(line_shown_after_s=0.01, stream_coalesce_s=0.01)


async def test_the_first_to_arrive_begin_first_and_others_know_how_many_are_before_them():
    """Only some begin in a step of the event loop. Who leaves holds nobody up."""
    intake, begun = Intake(), []
    standings = [QueueEntry() for _ in range(180)]

    async def arrive(number):
        await intake.wait_for_turn("evt_a", standings[number])
        begun.append(number)

    tasks = [asyncio.create_task(arrive(number)) for number in range(180)]
    await asyncio.sleep(0)
    assert intake.waiting
    assert (intake.ahead(standings[0]), intake.ahead(standings[149])) == (0, 99)
    tasks[60].cancel()
    await asyncio.gather(*tasks, return_exceptions=True)
    assert begun == [number for number in range(180) if number != 60]
    assert not intake.waiting
    assert intake.ahead(standings[179]) == 0


async def test_a_rush_for_one_event_does_not_hold_up_the_others():
    """Only a few pass in each step, so that the rush is not held up either."""
    intake, begun = Intake(), []

    async def arrive(event):
        await intake.wait_for_turn(event)
        begun.append(event)

    others = [f"evt_{number}" for number in range(11)]
    await asyncio.gather(*map(arrive, ["evt_rush"] * 500 + others + ["evt_rush"]))
    assert begun == ["evt_rush"] * 50 + others[:10] + ["evt_rush"] * 450 + [others[10], "evt_rush"]


def test_what_people_before_want_follows_from_what_others_wanted():
    """By category, and only of the same event."""
    demand = DemandEstimator()
    for _ in range(3):
        demand.add("evt_a", ["std", "std"])
    demand.add("evt_b", ["vip"])
    assert demand.estimate("evt_a", 100) == {"std": 150}
    assert demand.estimate("evt_c", 100) == {}


def events_in(text):
    """The names and data of a stream's events."""
    found = re.findall(r"^event: (\w+)\n(?:id: .*\n)?data: (.*)$", text, re.MULTILINE)
    return [(name, json.loads(data)) for name, data in found]


async def test_whoever_waits_is_told_where_they_stand_and_then_the_decision(monkeypatch):
    """On the same connection, so that nobody asks again in a rush. A quick decision is a plain answer."""
    said = []
    monkeypatch.setattr(queue_page, "event_of", lambda name, data: said.append(data) or event_of(name, data))
    async with a_house(SOON) as house:
        event = await house.open_event(pools=[{"key": "main", "capacity": 1}], waitlist=None)
        await house.pause()
        sent = [
            asyncio.create_task(
                house.public.post(
                    f"/line/{event}", json=person(name), headers={"idempotency-key": strong_key()}
                )
            )
            for name in ("Ada", "Bob")
        ]
        await until(lambda: all(any(name in each for each in said) for name in (b"ada@", b"bob@")))
        await house.decide()
        ada, bob = [events_in((await each).text) for each in sent]
        assert ada[0][0] == bob[0][0] == "place"
        stored = [data for name, data in bob if name == "place" and "location" in data]
        assert stored[0]["place_in_line"] == 1
        assert stored[-1]["writes_to"] == "bob@example.org"
        assert ada[-1][1]["registration"]["status"] == "confirmed"
        assert (bob[-1][0], bob[-1][1]["refusal"]) == ("decision", "full")


async def test_whoever_waits_longest_is_decided_too(monkeypatch):
    """However many heartbeats pass before it is their turn: those look at what the client sends."""
    beats, beat = [], StreamClient.beat
    monkeypatch.setattr(StreamClient, "beat", lambda client: beats.append(beat(client)))
    async with a_house(quick(line_shown_after_s=0.01, stream_heartbeat_s=0.01)) as house:
        event, turn = await house.open_event(), asyncio.Event()

        async def late(_event, _):
            await turn.wait()

        house.service.base.submitter.gateway.intake.wait_for_turn = late
        sent = asyncio.create_task(
            house.public.post(f"/line/{event}", json=person(), headers={"idempotency-key": strong_key()})
        )
        await until(lambda: len(beats) >= 5)
        turn.set()
        assert events_in((await sent).text)[-1][1]["registration"]["status"] == "confirmed"


async def test_a_page_that_promised_a_seat_does_not_lead_to_the_waitlist():
    """It has missed that too few are left, and is told. A form that was decided before keeps its decision."""
    async with a_house() as house:
        event = await house.open_event(pools=[{"key": "main", "capacity": 3}])

        async def send(name, gets, key):
            body = person(name) | {"seats": [{"category": "std"}] * 2}
            return await house.public.post(
                f"/line/{event}?gets={gets}", json=body, headers={"idempotency-key": key}
            )

        ada, bob = strong_key(), strong_key()
        for _ in range(2):
            assert (await send("Ada", "seat", ada)).json()["registration"]["status"] == "confirmed"
        told = await send("Bob", "seat", bob)
        assert (told.status_code, told.json()["pools"][0]["free"], told.json()["waiting"]) == (200, 1, 0)
        assert (await send("Bob", "waitlist", bob)).json()["registration"]["status"] == "waitlisted"


async def test_nobody_is_overtaken_while_their_seats_are_looked_up(monkeypatch):
    """However long that takes."""
    async with a_house() as house:
        event = await house.open_event(pools=[{"key": "main", "capacity": 1}])
        looks, answered = asyncio.Event(), asyncio.Event()

        async def slowly(*_):
            looks.set()
            await answered.wait()

        def send(name):
            key = {"idempotency-key": strong_key()}
            return house.public.post(f"/line/{event}?gets=seat", json=person(name), headers=key)

        monkeypatch.setattr(QueuedRegistrationOperations, "_free_seats_if_waitlisted", slowly)
        ada = asyncio.create_task(send("Ada"))
        await looks.wait()
        assert (await send("Bob")).json()["registration"]["status"] == "waitlisted"
        answered.set()
        assert (await ada).json()["registration"]["status"] == "confirmed"
