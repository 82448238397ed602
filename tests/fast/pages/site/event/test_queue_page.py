"""Tests the queueing of registrations under load.

`Intake` admits 50 registrations per event loop iteration, in arrival order. The checkout's script posts to
`/line/<event>`, which streams the queue position ("place") and then the decision as server-sent events. The
query parameter `gets` says what the buyer expects: a seat or a place on the waitlist.
"""

from __future__ import annotations

import asyncio
import json
import re

from tests.support.platform import (
    fast_settings,
    new_idempotency_key,
    order_form,
    running_platform,
    until,
)
from veltrix.foundation.commands.intake import DemandEstimator, Intake, QueueEntry
from veltrix.foundation.web.event_streams import StreamClient, encode_sse_event
from veltrix.pages.site.event import queue_page
from veltrix.pages.site.event.queue_page import QueuedRegistrationOperations

FAST_STREAM_SETTINGS = fast_settings(queue_shown_after_s=0.01, stream_coalesce_s=0.01)


async def test_intake_admits_in_arrival_order_and_reports_positions():
    """The first 50 are admitted at once, so entry 149 has 99 ahead of it.

    A cancelled request blocks nobody.
    """
    intake = Intake()
    started = []
    entries = [QueueEntry() for _ in range(180)]

    async def arrive(number):
        await intake.wait_for_turn("evt_a", entries[number])
        started.append(number)

    tasks = [asyncio.create_task(arrive(number)) for number in range(180)]
    await asyncio.sleep(0)
    assert intake.waiting
    assert (intake.ahead(entries[0]), intake.ahead(entries[149])) == (0, 99)
    tasks[60].cancel()
    await asyncio.gather(*tasks, return_exceptions=True)
    assert started == [number for number in range(180) if number != 60]
    assert not intake.waiting
    assert intake.ahead(entries[179]) == 0


async def test_requests_for_other_events_bypass_the_backlog_of_a_busy_event():
    """At most 10 requests bypass the queue per iteration, so the eleventh waits behind the backlog."""
    intake = Intake()
    started = []

    async def arrive(event):
        await intake.wait_for_turn(event)
        started.append(event)

    others = [f"evt_{number}" for number in range(11)]
    await asyncio.gather(*map(arrive, ["evt_rush"] * 500 + others + ["evt_rush"]))
    assert started == ["evt_rush"] * 50 + others[:10] + ["evt_rush"] * 450 + [others[10], "evt_rush"]


def test_demand_is_estimated_per_event_and_ticket_type():
    """Four sampled registrations requested six "std" tickets, which scales to 150 for 100 registrations."""
    demand = DemandEstimator()
    for _ in range(3):
        demand.add("evt_a", ["std", "std"])
    demand.add("evt_b", ["vip"])
    assert demand.estimate("evt_a", registrations=100) == {"std": 150}
    assert demand.estimate("evt_c", registrations=100) == {}


def parse_server_sent_events(text):
    """Return the names and data of a stream's events."""
    matches = re.findall(r"^event: (\w+)\n(?:id: .*\n)?data: (.*)$", text, re.MULTILINE)
    return [(name, json.loads(data)) for name, data in matches]


async def test_stream_sends_the_queue_position_and_then_the_decision(monkeypatch):
    """Once the command is stored, updates include the result's URL and the address to be notified
    (`writes_to`).
    """
    streamed = []
    monkeypatch.setattr(
        queue_page,
        "encode_sse_event",
        lambda name, data: streamed.append(data) or encode_sse_event(name, data),
    )
    async with running_platform(FAST_STREAM_SETTINGS) as platform:
        event = await platform.open_event(pools=[{"key": "main", "capacity": 1}], waitlist=None)
        await platform.stop_processing()
        requests = [
            asyncio.create_task(
                platform.public.post(
                    f"/line/{event}",
                    data=order_form(name),
                    headers={"idempotency-key": new_idempotency_key()},
                )
            )
            for name in ("Ada", "Bob")
        ]
        await until(lambda: all(any(name in item for item in streamed) for name in (b"ada@", b"bob@")))
        await platform.start_processing()
        ada_stream, bob_stream = [parse_server_sent_events((await item).text) for item in requests]
        assert ada_stream[0][0] == bob_stream[0][0] == "place"
        stored_updates = [data for name, data in bob_stream if name == "place" and "location" in data]
        assert stored_updates[0]["place_in_line"] == 1
        assert stored_updates[-1]["writes_to"] == "bob@example.org"
        _, ada_decision = ada_stream[-1]
        assert ada_decision["registration"]["status"] == "confirmed"
        event_name, bob_decision = bob_stream[-1]
        assert event_name == "decision"
        assert bob_decision["refusal"] == "full"


async def test_request_is_decided_after_waiting_through_many_heartbeats(monkeypatch):
    beats = []
    beat = StreamClient.request_heartbeat
    monkeypatch.setattr(StreamClient, "request_heartbeat", lambda client: beats.append(beat(client)))
    async with running_platform(fast_settings(queue_shown_after_s=0.01, stream_heartbeat_s=0.01)) as platform:
        event = await platform.open_event()
        turn = asyncio.Event()

        async def wait_until_released(_event, _):
            await turn.wait()

        platform.service.foundation.submitter.gateway.intake.wait_for_turn = wait_until_released
        sent = asyncio.create_task(
            platform.public.post(
                f"/line/{event}", data=order_form("Ada"), headers={"idempotency-key": new_idempotency_key()}
            )
        )
        await until(lambda: len(beats) >= 5)
        turn.set()
        assert parse_server_sent_events((await sent).text)[-1][1]["registration"]["status"] == "confirmed"


async def test_request_expecting_a_seat_gets_availability_instead_of_the_waitlist():
    async with running_platform() as platform:
        event = await platform.open_event(pools=[{"key": "main", "capacity": 3}])

        async def send(name, gets, key):
            body = order_form(name) | {"seats": "2", "s1.category": "std"}
            return await platform.public.post(
                f"/line/{event}?gets={gets}", data=body, headers={"idempotency-key": key}
            )

        ada_key, bob_key = new_idempotency_key(), new_idempotency_key()
        for _ in range(2):
            assert (await send("Ada", "seat", ada_key)).json()["registration"]["status"] == "confirmed"
        response = await send("Bob", "seat", bob_key)
        assert response.status_code == 200
        assert response.json()["pools"][0]["free"] == 1
        assert response.json()["waiting"] == 0
        assert (await send("Bob", "waitlist", bob_key)).json()["registration"]["status"] == "waitlisted"


async def test_request_keeps_its_position_during_a_slow_availability_lookup(monkeypatch):
    async with running_platform() as platform:
        event = await platform.open_event(pools=[{"key": "main", "capacity": 1}])
        lookup_started, lookup_released = asyncio.Event(), asyncio.Event()

        async def slow_lookup(*_):
            lookup_started.set()
            await lookup_released.wait()

        def send(name):
            key = {"idempotency-key": new_idempotency_key()}
            return platform.public.post(f"/line/{event}?gets=seat", data=order_form(name), headers=key)

        monkeypatch.setattr(QueuedRegistrationOperations, "_free_seats_if_waitlisted", slow_lookup)
        ada = asyncio.create_task(send("Ada"))
        await lookup_started.wait()
        assert (await send("Bob")).json()["registration"]["status"] == "waitlisted"
        lookup_released.set()
        assert (await ada).json()["registration"]["status"] == "confirmed"
