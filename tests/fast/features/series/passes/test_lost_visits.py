"""Tests that a pass gets its visit back despite restarts and failovers."""

import asyncio

from tests.support.clock import wall_clock
from tests.support.payments.shop import eventually
from tests.support.platform import order_body, running_platform
from tests.support.restarts import restart_after
from tests.support.series.passes import book, buy_pass, create_pass_sale
from tests.support.series.series import fetch_dates


async def wait_for_visits_left(platform, link, count):
    async def is_reached():
        return (await platform.public.get(f"/v1/registrations/{link}/visits")).json()["left"] == count

    await eventually(is_reached)


async def pass_and_date(platform):
    """Return the link of a pass with three visits, and the event of a date with one seat."""
    series, sale = await create_pass_sale(platform)
    return await buy_pass(platform, sale), (await fetch_dates(platform, series))[1]["event"]


async def test_visit_of_a_cancelled_date_is_returned_after_a_restart():
    async with running_platform() as platform:
        link, event = await pass_and_date(platform)
        assert (await book(platform, link, event)).is_success
        wall_clock.advance(300_000)  # the check that follows each booking is over
        await asyncio.sleep(2)
        request = platform.organizer.post(f"/v1/events/{event}/cancel", headers={"prefer": "wait=0"})
        await restart_after(platform, "cancel_event", request)
        await wait_for_visits_left(platform, link, 3)


async def test_visit_without_a_seat_is_returned_although_a_failover_takes_its_deduction_back():
    """The deduction is answered, and lost with the primary. It is decided again after the seat is refused.

    The pass then shows no such visit for a while, as if it had been returned already.
    """
    async with running_platform() as platform:
        link, event = await pass_and_date(platform)
        assert (await platform.register(event, order_body("Bo"))).status_code == 201
        ledger = platform.ledger
        pass_id = (await platform.public.get(f"/v1/registrations/{link}")).json()["registration"]["id"]
        read_registration, read_decision = ledger.registration, ledger.decision
        unused_pass = await read_registration(pass_id)

        async def registration_before(registration, **options):
            return (
                unused_pass if registration == pass_id else await read_registration(registration, **options)
            )

        async def decision_before(command):
            decided = await read_decision(command)
            return None if decided and decided[0].subject == pass_id else decided

        ledger.registration, ledger.decision = registration_before, decision_before
        await book(platform, link, event)
        del ledger.registration, ledger.decision
        await wait_for_visits_left(platform, link, 3)
