"""Tests that a payment arriving after a booking's reservations have expired confirms all of its dates or
none.

The booking has three €25 dates (occurrences). `sold_out_index` is the index of the date that sells out in the
meantime, or None. Scenarios run in virtual time, most under both the legacy decision rules (version 10) and
the newest. Replacing the provider's `look` and `close` calls keeps the server from learning of a payment.
"""

import asyncio
import re

import pytest

from tests.support.console.browsing import mails
from tests.support.payments.questions import EventPaymentsClient
from tests.support.payments.shop import start_online_payment
from tests.support.platform import order_body
from tests.support.series.bookings import book, booking_body, open_dates
from tests.support.series.priced_dates import PRICED
from tests.support.series.processes import simulate
from tests.support.site.order_page import fetch_page_text
from veltrix.domain.money.payment_reference import payment_reference
from veltrix.domain.statement import statement_of
from veltrix.ports.errors import Unavailable

pytestmark = pytest.mark.extended

with_and_without_sold_out_date = pytest.mark.parametrize("sold_out_index", [None, 0, 2])


async def create_held_booking(platform):
    """Book three one-seat dates without paying. Return the event ids and the first registration's link."""
    assert (
        await platform.organizer.put(
            "/v1/payment-account", json={"provider": "stripe", "secret": "rk_live_1"}
        )
    ).is_success
    terms = PRICED | {"payment": PRICED["payment"] | {"online": {"minutes": 30}}}
    events = await open_dates(platform, [1] * 3, **terms)
    return events, (await book(platform, booking_body(events, payment="online"))).json()["dates"][0]["link"]


async def expire_holds(simulation, events, sold_out_index):
    """Wait until the holds have expired, then sell the seat of date number `sold_out_index`, if given."""
    for _ in range(2):
        await simulation.wait_hours(25)
    assert await simulation.taken(events) == [0] * 3
    if sold_out_index is not None:
        assert (
            await simulation.platform.register(events[sold_out_index], order_body("Bo", payment="at_door"))
        ).is_success


async def check_all_or_nothing(simulation, events, sold_out_index):
    statuses = [(await simulation.statuses(event))[0] for event in events]
    assert [status == "confirmed" for status in statuses] == [sold_out_index is None] * 3
    subjects = [mail["subject"] for _, mail in mails(simulation.platform)]
    assert subjects[-1].startswith("You are registered" if sold_out_index is None else "Order cancelled"), (
        subjects
    )


@with_and_without_sold_out_date
def test_late_online_payment_confirms_all_dates_or_is_fully_refunded(sold_out_index):

    async def unreachable(*_):
        raise Unavailable("the provider is down")

    async def scenario(simulation):
        platform, provider = simulation.platform, simulation.provider
        events, link = await create_held_booking(platform)
        assert provider.pay((await start_online_payment(platform, link))["id"])
        provider.look = provider.close = unreachable
        await expire_holds(simulation, events, sold_out_index)
        del provider.look, provider.close
        await asyncio.sleep(120)
        await check_all_or_nothing(simulation, events, sold_out_index)
        assert [page.refunded_minor for page in provider.pages.values()] == [
            0 if sold_out_index is None else 7500
        ]

    simulate(scenario)


def test_a_late_payment_for_cancelled_occurrences_is_one_refund():

    async def unreachable(*_):
        raise Unavailable("the provider is down")

    async def scenario(simulation):
        platform, provider = simulation.platform, simulation.provider
        events, link = await create_held_booking(platform)
        assert provider.pay((await start_online_payment(platform, link))["id"])
        provider.look = provider.close = unreachable
        for event in events:
            assert (await platform.organizer.post(f"/v1/events/{event}/cancel")).is_success
        await asyncio.sleep(30)
        del provider.look, provider.close
        await asyncio.sleep(300)
        (page,) = provider.pages.values()
        assert (len(page.refunds), page.refunded_minor) == (1, 7500)

    simulate(scenario)


@with_and_without_sold_out_date
def test_late_bank_transfer_confirms_all_dates_or_is_owed_back(sold_out_index):

    async def scenario(simulation):
        platform = simulation.platform
        events, link = await create_held_booking(platform)
        await expire_holds(simulation, events, sold_out_index)
        first = await platform.ledger.registration(platform.signer.read_link(link).registration)
        payments = EventPaymentsClient(platform, events[0])
        await payments.import_statement(f"{payment_reference(first)};75,00")
        await asyncio.sleep(30)
        await check_all_or_nothing(simulation, events, sold_out_index)
        occurrences = await platform.service.foundation.booked_occurrences.occurrences_of(
            await platform.ledger.registration(first.id)
        )
        owed = [statement_of(event, registration).owed_minor for registration, event in occurrences]
        assert sum(owed) == (0 if sold_out_index is None else 7500)
        assert "€75\r\n" in mails(platform)[-1][1].get_body(("plain",)).get_content()

    simulate(scenario)


def test_page_of_an_expired_booking_lists_all_its_dates():

    async def scenario(simulation):
        events, link = await create_held_booking(simulation.platform)
        await expire_holds(simulation, events, None)
        page = await fetch_page_text(simulation.platform, f"/r/{link}")
        dates = re.search("Reservation expired .* This applies to: (.*) Order again", page)[1]
        assert len(dates.split(" · ")) == 3

    simulate(scenario)
