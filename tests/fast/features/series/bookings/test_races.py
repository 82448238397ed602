"""Tests all-or-nothing bookings of several dates (occurrences) that compete for seats.

`simulate` runs several server processes in virtual time with random delays. A booking is in the state
"taking" while it reserves (holds) a seat at each date in turn. `process.writes_left = n` kills the process
after n more storage writes. `open_dates` opens one event per listed capacity.
"""

import asyncio
from collections import Counter

import pytest

from tests.support.platform import new_idempotency_key
from tests.support.series.bookings import book, booking_body, open_dates
from tests.support.series.courses import ADA, create_course_series
from tests.support.series.processes import simulate
from veltrix.domain.identifiers import partition_of

pytestmark = pytest.mark.extended


async def book_with_retries(process, body, key):
    """Retry the booking until it is decided, and return the final response."""
    while True:
        response = await book(process, body, key)
        if response.status_code != 503 and response.json().get("state") != "taking":
            return response
        await asyncio.sleep(1)


@pytest.mark.parametrize("seed", range(3))
def test_a_rush_for_a_course_sells_every_seat(seed):
    """Of 24 people, 8 get all four occurrences, and the others never hold a seat at the last one."""

    async def scenario(simulation):
        events = await open_dates(simulation.platform, [8] * 4)
        assert len({partition_of(event) for event in events}) > 1
        processes = [await simulation.start_process() for _ in range(2)]
        bodies = [booking_body(simulation.random.sample(events, 4), f"P{number}") for number in range(24)]
        responses = await asyncio.gather(*(book(processes[n % 2], body) for n, body in enumerate(bodies)))
        assert Counter(response.status_code for response in responses) == {200: 8, 409: 16}
        await asyncio.sleep(5)
        assert await simulation.taken(events) == [8] * 4
        # Seats are held in the order of event ids, so the highest id comes last.
        assert await simulation.statuses(max(events)) == ["confirmed"] * 8

    simulate(scenario, seed)


@pytest.mark.alike(every=3)
@pytest.mark.parametrize("seed", range(25))
def test_booking_is_refused_only_if_one_of_its_dates_ends_up_with_too_few_seats(seed):
    """Random parties want overlapping sets of occurrences, and some send their request twice."""

    async def scenario(simulation):
        random = simulation.random
        capacities = [random.randint(1, 4) for _ in range(4)]
        events = await open_dates(simulation.platform, capacities)
        processes = [await simulation.start_process() for _ in range(2)]

        async def book_for_party(number):
            wanted = random.sample(events, random.randint(1, 4))
            size = random.randint(1, 2)
            key = new_idempotency_key()
            body = booking_body(wanted, f"P{number}")
            for date in body["dates"]:
                date["seats"] *= size
            await asyncio.sleep(random.random() / 5)
            senders = random.sample(processes, random.randint(1, 2))
            responses = await asyncio.gather(*(book_with_retries(process, body, key) for process in senders))
            # The unpacking fails unless all senders got the same status and booking id.
            ((status_code, _),) = {
                (response.status_code, response.json().get("id")) for response in responses
            }
            return wanted, size, status_code

        parties = await asyncio.gather(*map(book_for_party, range(10)))
        await asyncio.sleep(5)
        taken = dict(zip(events, await simulation.taken(events), strict=True))
        free = {event: capacity - taken[event] for event, capacity in zip(events, capacities, strict=True)}
        for event in events:
            assert taken[event] == sum(
                size for wanted, size, status_code in parties if status_code == 200 and event in wanted
            )
        for wanted, size, status_code in parties:
            assert status_code == 200 or (status_code == 409 and any(free[event] < size for event in wanted))

    simulate(scenario, seed)


def test_hold_of_a_killed_request_causes_503_instead_of_sold_out():
    """The abandoned hold will be released, so other buyers are asked to retry."""

    async def scenario(simulation):
        events = await open_dates(simulation.platform, [1, 1])
        process = await simulation.start_process()
        key = new_idempotency_key()
        process.writes_left = 3  # the idempotency key, the booking and its first hold
        assert await book(process, booking_body(events), key) is None
        assert (await book(simulation.platform, booking_body(events, "Bo"))).status_code == 503
        assert (
            await book_with_retries(simulation.platform, booking_body(events, "Cy"), new_idempotency_key())
        ).status_code == 200
        refused = await book(simulation.platform, booking_body(events), key)
        assert [error["fault"].endswith("Sold out") for error in refused.json()["errors"]] == [True, True]

    simulate(scenario)


def test_sold_out_is_replayed_for_the_same_key_after_a_seat_is_freed():

    async def scenario(simulation):
        platform = simulation.platform
        key = new_idempotency_key()
        events = await open_dates(platform, [1, 1])
        link = (await book(platform, booking_body(events[:1], "Bo"))).json()["dates"][0]["link"]
        assert (await book(platform, booking_body(events), key)).status_code == 409
        assert (await platform.public.post(f"/v1/registrations/{link}/cancel", json={})).is_success
        assert (await book(platform, booking_body(events), key)).status_code == 409
        assert (await book(platform, booking_body(events))).status_code == 200

    simulate(scenario)


def test_retry_with_another_body_takes_no_holds():
    """Otherwise the occurrences would belong to different people."""

    async def scenario(simulation):
        events = await open_dates(simulation.platform, [1, 1])
        process = await simulation.start_process()
        key = new_idempotency_key()
        process.writes_left = 3
        await book(process, booking_body(events), key)
        assert (
            (await book(simulation.platform, booking_body(events, "Bo"), key))
            .json()["type"]
            .endswith("key_reused")
        )
        assert sum(await simulation.taken(events)) == 1

    simulate(scenario)


def test_a_repeated_form_finds_the_booking_that_took_the_last_seat():
    """A double click leads to the same page, although the course is no longer offered."""

    async def scenario(simulation):
        platform = simulation.platform
        series, events = await create_course_series(platform, pools=[{"key": "main", "capacity": 1}])
        form = ADA | {"key": new_idempotency_key(), "ticket": "std"} | {f"d.{event}": "1" for event in events}
        first = await platform.public.post(f"/e/acme/{series}/dates", data=form)
        await asyncio.sleep(2)
        second = await platform.public.post(f"/e/acme/{series}/dates", data=form)
        assert (first.status_code, second.status_code) == (303, 303)
        assert first.headers["location"] == second.headers["location"]

    simulate(scenario)
