"""Bookings and visits whose records are older than the log, as after the restore of a cluster's database."""

from __future__ import annotations

from unittest.mock import Mock

from tests.support.house import a_house
from tests.support.payments.shop import a_shop
from tests.support.series import passes
from tests.support.series.bookings import book, booking, open_dates, paid_dates
from tests.support.series.course_transfers import ACCOUNT
from tests.support.series.series import dates
from veltrix.domain.limits import NEWEST_RULES
from veltrix.ops.restoring.bookings import recover_bookings
from veltrix.ops.restoring.session import RestoreSession


async def restore(house, backup):
    house.documents._documents, service = backup, house.service
    await recover_bookings(RestoreSession(service.base, service.features, Mock(), NEWEST_RULES))


async def book_and_restore(house, events):
    """Returns the booking's response, and its record once the services have advanced it."""
    backup, service = dict(house.documents._documents), house.service
    response = await book(house, booking(events))
    assert response.status_code == 200, response.text
    await restore(house, backup)
    coordinator = service.features.bookings.coordinator
    record = await coordinator.records.get("acme", response.json()["id"])
    return response.json(), await coordinator.advance(record)


async def test_confirmed_booking_links_to_all_occurrences_after_a_restore():
    async with a_house() as house:
        booked, _ = await book_and_restore(house, await open_dates(house, [5, 5, 5]))
        listed = await house.public.get(f"/v1/registrations/{booked['dates'][0]['link']}/dates")
        assert [date["status"] for date in listed.json()["dates"]] == ["confirmed"] * 3


async def test_holds_that_may_be_incomplete_are_released():
    """The log does not show how many occurrences were requested."""
    async with a_shop() as (house, _, _):
        events = await paid_dates(house, [5, 5])
        _, record = await book_and_restore(house, events)
        assert record.value.stage == "released"
        assert [(await house.ledger.event(event)).pools[0].taken for event in events] == [0, 0]


async def test_holds_for_a_bank_transfer_are_kept():
    """The money may be on its way."""
    async with a_house() as house:
        await house.adopted()
        events = await paid_dates(house, [5, 5], payment={"transfer": ACCOUNT})
        _, record = await book_and_restore(house, events)
        assert record.value.stage == "held"
        assert [(await house.ledger.event(event)).pools[0].taken for event in events] == [1, 1]


async def test_a_visit_returns_to_its_pass_when_its_ticket_is_cancelled():
    async with a_house() as house:
        series, sale = await passes.a_sale(house)
        link, visits = await passes.a_card(house, sale), house.service.features.passes.visits
        backup = dict(house.documents._documents)
        ticket = (await passes.book(house, link, (await dates(house, series))[0]["event"])).json()["link"]
        await restore(house, backup)
        (record,) = await visits.records.page("acme", 2)
        assert (await visits.advance(record)).value.stage == "booked"
        assert (await passes.act(house, ticket, "cancel")).status_code == 200
        await visits.advance(await visits.records.get("acme", record.id))
        assert not (await house.ledger.registration(record.value.card)).card.uses
