"""Tests that a traffic spike for one event does not starve other requests.

In each event loop iteration, `Intake` admits up to 50 orders and 8 page requests per stage. The stage sets
the priority: a buyer's result page comes before an order, and an order before a new visitor's arrival. Orders
are posted to `/line/<event>`; a high `queue_shown_after_s` makes it respond with plain JSON instead of a
stream.
"""

from __future__ import annotations

import asyncio
import gc
from collections import Counter
from unittest.mock import AsyncMock

import pytest

from tests.support.platform import (
    fast_settings,
    new_idempotency_key,
    order_form,
    running_platform,
    until,
)
from tests.support.site.ticket_form import blank_form, registrations
from veltrix.domain import limits
from veltrix.foundation.commands.intake import Intake, Stage
from veltrix.foundation.web import fallback_page
from veltrix.foundation.web.problems import Problem
from veltrix.pages.site.event.queue_page import QueuedRegistrationOperations

pytestmark = pytest.mark.extended


def post_order(platform, event, name):
    return platform.public.post(
        f"/line/{event}", data=order_form(name), headers={"idempotency-key": new_idempotency_key()}
    )


async def test_order_backlog_does_not_starve_a_request_for_another_event(monkeypatch):
    """A query that takes ten loop iterations must finish before more than half of the 400 orders are
    parsed.
    """
    parsed_orders = []
    read_order = QueuedRegistrationOperations._read_order
    monkeypatch.setattr(
        QueuedRegistrationOperations,
        "_read_order",
        lambda operations, request: parsed_orders.append(request) or read_order(operations, request),
    )
    async with running_platform(fast_settings(queue_shown_after_s=600.0)) as platform:
        event = await platform.open_event(pools=[{"key": "main", "capacity": 3}], waitlist=None)
        other = await platform.open_event()
        queries = platform.service.foundation.ports.queries
        query_event = queries.event
        parsed_counts = []

        async def slow_query(event_id):
            if event_id == other:
                for _ in range(10):
                    await asyncio.sleep(0)
                parsed_counts.append(len(parsed_orders))
            return await query_event(event_id)

        monkeypatch.setattr(queries, "event", slow_query)
        page, *responses = await asyncio.gather(
            platform.organizer.get(f"/v1/events/{other}"),
            *(post_order(platform, event, f"Fan{number}") for number in range(400)),
        )
        assert page.status_code == 200
        assert 0 < parsed_counts[0] <= 200
        assert [response.status_code for response in responses] == [201] * 3 + [409] * 397


async def test_backlog_for_one_page_keeps_its_order_and_delays_no_other_page():
    intake = Intake()
    started = []

    async def arrive(number, route, event):
        await intake.wait_to_be_read(Stage.OTHER, route, event)
        started.append(number)

    requests = [("/e/{event}", "evt_rush")] * 100 + [("/console", ""), ("/e/{event}", "evt_other")]
    await asyncio.gather(*(arrive(number, *page) for number, page in enumerate(requests)))
    assert started == [*range(8), 100, 101, *range(8, 100)]


async def test_new_request_does_not_overtake_those_just_dequeued():
    """Sixty requests arrive at once.

    The last arrives one iteration later, before the ten queued ones have resumed.
    """
    intake = Intake()
    started = []

    async def arrive(number, steps):
        for _ in range(steps):
            await asyncio.sleep(0)
        await intake.wait_for_turn("evt_a")
        started.append(number)

    await asyncio.gather(*(arrive(number, number // 60) for number in range(61)))
    assert started == list(range(61))


async def test_a_refused_order_is_freed_without_the_garbage_collector():
    """Thousands of reference cycles would cause long collection pauses."""
    async with running_platform(fast_settings(queue_shown_after_s=600.0)) as platform:
        event = await platform.open_event(pools=[{"key": "main", "capacity": 1}], waitlist=None)
        await post_order(platform, event, "Ada")
        gc.collect()
        gc.disable()
        try:
            before = Counter(map(type, gc.get_objects()))[Problem]
            assert (await post_order(platform, event, "Bob")).json()["refusal"] == "full"
            await asyncio.sleep(0)
            assert Counter(map(type, gc.get_objects()))[Problem] == before
        finally:
            gc.enable()


async def test_results_have_priority_over_orders_and_arrivals_without_starvation():
    """Results finish first and arrivals last, but all three stages make progress in between."""
    intake = Intake()
    started = []

    async def arrive(stage):
        await intake.wait_to_be_read(stage, "", "evt_a")
        if stage is Stage.ORDER:
            await intake.wait_for_turn("evt_a")
        started.append(stage)

    await asyncio.gather(*map(arrive, [Stage.ARRIVAL] * 400 + [Stage.ORDER] * 400 + [Stage.RESULT] * 400))
    assert list(dict.fromkeys(reversed(started))) == [Stage.ARRIVAL, Stage.ORDER, Stage.RESULT]
    assert len(set(started[200:500])) == 3


async def test_returning_visitors_and_other_events_do_not_wait_behind_new_arrivals():
    async with running_platform() as platform:
        path, other = [
            "/e/{organizer}/{slug}".format_map((await platform.organizer.get(f"/v1/events/{event}")).json())
            for event in (await platform.open_event(), await platform.open_event())
        ]
        reload = {"if-none-match": (await platform.public.get(path)).headers["etag"]}
        answered = []

        async def get(name, address, headers=None):
            assert (await platform.public.get(address, headers=headers)).status_code in (200, 304)
            answered.append(name)

        await asyncio.gather(
            *(get("arrival", path) for _ in range(400)),
            get("reload", path, reload),
            get("details", f"{path}?step=details"),
            get("other event", other),
            *(get("file", "/r/worker.js") for _ in range(20)),
        )
        assert set(answered[-100:]) == {"arrival"}


async def plain_form(platform, event):
    """Return the form of a buyer without JavaScript."""
    ada = {"name": "Ada", "email": "ada@example.org", "s0.category": "std"}
    return await blank_form(platform, event) | ada


@pytest.mark.parametrize("path", ["/e/{id}", "/e/{organizer}/{slug}", "/embed/{id}"])
async def test_plain_form_waits_behind_a_backlog_of_orders(path):
    async with running_platform(fast_settings(queue_shown_after_s=600.0)) as platform:
        event = await platform.open_event(pools=[{"key": "main", "capacity": 200}], waitlist=None)
        address = path.format_map((await platform.organizer.get(f"/v1/events/{event}")).json())
        form = await plain_form(platform, event)
        *earlier, page = await asyncio.gather(
            *(post_order(platform, event, f"Fan{number}") for number in range(400)),
            platform.public.post(address, data=form),
        )
        assert Counter(response.status_code for response in earlier) == {201: 200, 409: 200}
        assert page.status_code == 409


async def test_plain_form_counts_towards_the_demand():
    async with running_platform() as platform:
        event = await platform.open_event()
        await platform.public.post(f"/e/{event}", data=await plain_form(platform, event))
        assert platform.service.foundation.demand.estimate(event, registrations=10) == {"std": 10}


async def test_queued_form_delays_neither_other_orders_nor_a_form_that_is_only_shown_again(monkeypatch):
    """Fewer orders start in each step while `other_requests` is above zero."""
    async with running_platform() as platform:
        event = await platform.open_event()
        form = await plain_form(platform, event)
        intake, turn = platform.service.foundation.submitter.gateway.intake, asyncio.Event()

        async def wait_for_turn(*_):
            await turn.wait()

        monkeypatch.setattr(intake, "wait_for_turn", AsyncMock(side_effect=wait_for_turn))
        order = asyncio.create_task(platform.public.post(f"/e/{event}", data=form))
        await until(lambda: intake.wait_for_turn.await_count)
        assert intake.other_requests == 0
        shown_again = await platform.public.post(f"/e/{event}", data=form | {"redraw": "total"})
        assert shown_again.status_code == 200
        assert await registrations(platform, event) == []
        turn.set()
        assert (await order).status_code == 303
        assert intake.other_requests == 0


async def test_seat_polls_read_the_event_once_a_second(monkeypatch):
    async with running_platform() as platform:
        event = await platform.open_event(pools=[{"key": "main", "capacity": 3}])
        queries = platform.service.foundation.ports.queries
        monkeypatch.setattr(queries, "event", AsyncMock(side_effect=queries.event))
        for _ in range(100):
            await platform.public.get(f"/seats/{event}")
        assert queries.event.await_count == 1
        await post_order(platform, event, "Ada")
        await asyncio.sleep(limits.CHECKOUT_VIEW_FRESH_S)
        assert (await platform.public.get(f"/seats/{event}")).json()["pools"][0]["free"] == 2


async def test_event_page_is_current_when_quiet_and_comes_from_the_cache_in_a_rush(monkeypatch):
    monkeypatch.setattr(limits, "CHECKOUT_VIEW_FRESH_S", 600.0)
    monkeypatch.setattr(limits, "EVENT_READS_PER_S", 5)
    async with running_platform() as platform:
        event = await platform.open_event(pools=[{"key": "main", "capacity": 3}])
        assert "3 left" in (await platform.public.get(f"/e/{event}")).text
        await post_order(platform, event, "Ada")
        assert "2 left" in (await platform.public.get(f"/e/{event}")).text
        queries = platform.service.foundation.ports.queries
        monkeypatch.setattr(queries, "event", AsyncMock(side_effect=queries.event))
        pages = await asyncio.gather(*(platform.public.get(f"/e/{event}") for _ in range(100)))
        assert all("2 left" in page.text for page in pages)
        assert queries.event.await_count < 50


async def test_visitor_who_cannot_be_served_in_time_gets_a_page_that_reloads_itself():
    async with running_platform() as platform:
        path = f"/e/{await platform.open_event()}"
        visits = asyncio.gather(*(platform.public.get(path, follow_redirects=True) for _ in range(400)))
        for _ in range(3):
            await asyncio.sleep(0)
        asyncio.get_running_loop().skip(limits.INTAKE_WAIT_MAX_S)
        responses = await visits
        assert {response.status_code for response in responses} == {200, 503}
        page = next(response for response in responses if response.status_code == 503)
        assert (
            page.headers["refresh"] == page.headers["retry-after"] == page.headers["veltrix-waiting"] == "1"
        )
        assert page.headers["cache-control"] == "no-store"
        assert page.text == fallback_page.html()
