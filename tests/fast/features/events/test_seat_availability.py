"""API tests of booking and changing reserved seats, and of reading which seats are taken.

In the API, a `spot` is a seat (section/row/number), `seats` are an order's tickets, and `hall` is the seating
plan as text. `party` builds an order that requests the given seats.
"""

import asyncio
from base64 import b64decode
from unittest.mock import AsyncMock, Mock

import pytest

from tests.support.platform import EVENT, POLL_S, running_platform
from tests.support.seats import HALL, THEATRE, party, seat_change_body
from veltrix.features.events.seat_availability import SeatAvailability


@pytest.fixture
async def platform():
    async with running_platform() as opened:
        yield opened


async def test_buyer_of_taken_seats_gets_the_nearest_free_ones_and_can_change_them(platform):
    """Ada has tickets 1 and 2, and Bo has tickets 3 and 4.

    Bo moves ticket 3 to seat C/8 and keeps its code.

    `taken` is then a bitmap of A/1, A/2, A/4 and C/8, with one byte for each row of eight seats.
    """
    event = await platform.open_event(**THEATRE)
    await platform.register(event, party("Ada", "A/1", "A/2"))
    created = (await platform.register(event, party("Bo", "A/1", "A/2"))).json()
    ticket = created["registration"]["seats"][0]
    path = f"/v1/registrations/{created['link']}"
    assert (ticket["spot"], ticket["wished_spot"]) == ("Stalls/A/3", "Stalls/A/1")
    assert (
        await platform.public.post(f"{path}/spots", json=seat_change_body("C/8", first=3))
    ).status_code == 200
    order = (await platform.public.get(path)).json()["registration"]
    assert (order["seated_apart"], order["seats"][0]["ticket"]) == (True, ticket["ticket"])
    assert "wished_spot" not in order["seats"][0]
    plan = (await platform.public.get(f"/v1/events/{event}/spots")).json()
    assert (plan["hall"], list(b64decode(plan["taken"]))) == (HALL, [0b11010000, 0, 1])
    async with asyncio.timeout(30):
        while '"spot":"Stalls/C/8"' not in (await platform.organizer.get("/v1/changes")).text:  # noqa: ASYNC110 - polls
            await asyncio.sleep(POLL_S)
    cancelled = (await platform.public.post(f"{path}/cancel", json={})).json()
    assert "spot" not in cancelled["registration"]["seats"][0]


async def test_unknown_requested_seat_is_rejected_at_its_field(platform):
    refused = await platform.register(await platform.open_event(**THEATRE), party("Ada", "A/1", "Z/1"))
    assert [error["field"] for error in refused.json()["errors"]] == ["/seats/1/spot"]


async def test_a_changed_plan_sets_capacities_but_keeps_sold_seats(platform):
    """`HALL` ends with "A-C: 1-8", which is three rows of eight seats.

    The suffix "x" would block these seats, including the sold one. Appending " 9" makes three rows of nine.
    The removed pool "box" remains with a capacity of zero.
    """
    event = await platform.open_event(hall=HALL + "\n[box]\nD: 1-2")
    await platform.register(event, party("Ada", "C/8"))
    path = f"/v1/events/{event}"
    (error,) = (await platform.organizer.patch(path, json={"hall": HALL + "x"})).json()["errors"]
    assert error["field"] == "/hall"
    assert "C (Stalls)" in error["fault"]
    changed = (await platform.organizer.patch(path, json={"hall": HALL + " 9"})).json()
    assert {pool["key"]: pool["capacity"] for pool in changed["pools"]} == {"main": 27, "box": 0}


async def test_strangers_see_no_plan_of_a_draft_or_a_secret_venue(platform):
    """The plan is as private as the venue."""
    draft = (await platform.organizer.post("/v1/events", json=EVENT | THEATRE)).json()["id"]
    assert (await platform.public.get(f"/v1/events/{draft}/spots")).status_code == 404
    secret = await platform.open_event(**THEATRE, invited_only=True, hides_details=True)
    assert (await platform.public.get(f"/v1/events/{secret}/spots")).json()["hall"] is None


async def test_concurrent_readers_share_one_availability_query_per_second(platform):

    async def taken_seats(event):
        await asyncio.sleep(0)
        return {}

    event = (await platform.ledger.event(await platform.open_event(**THEATRE))).event
    queries, clock = Mock(taken_seats=AsyncMock(side_effect=taken_seats)), Mock()
    availability = SeatAvailability(queries, clock, platform.service.foundation.event_cache)
    for now_s, reads in (0, 1), (0.9, 1), (1, 2):
        clock.monotonic_s.return_value = now_s
        await asyncio.gather(*(availability.taken(event) for _ in range(20)))
        assert queries.taken_seats.await_count == reads
