"""Tests recovering multi-date bookings and pass visits after the database is restored from an older backup.

The progress of each booking or visit is a record in the document store. A restore loses recent records, while
the command log still has their registrations, so `recover_bookings` recreates the records. A hold is a seat
reserved until payment.
"""

from __future__ import annotations

from unittest.mock import Mock

from tests.support.payments.shop import online_shop
from tests.support.platform import running_platform
from tests.support.series import passes
from tests.support.series.bookings import book, booking_body, open_dates, paid_dates
from tests.support.series.course_transfers import ACCOUNT
from tests.support.series.series import fetch_dates
from veltrix.domain.limits import NEWEST_RULES
from veltrix.ops.restoring.bookings import recover_bookings
from veltrix.ops.restoring.session import RestoreSession


async def restore(platform, backup):
    """Reset the document store to `backup` and run the recovery."""
    platform.documents._documents, service = backup, platform.service
    await recover_bookings(RestoreSession(service.foundation, service.features, Mock(), NEWEST_RULES))


async def book_and_restore(platform, events):
    """Book the events and restore an earlier backup.

    Return the response body and the recovered record after its next processing step.
    """
    backup = dict(platform.documents._documents)
    service = platform.service
    response = await book(platform, booking_body(events))
    assert response.status_code == 200, response.text
    await restore(platform, backup)
    coordinator = service.features.bookings.coordinator
    record = await coordinator.records.get("acme", response.json()["id"])
    return response.json(), await coordinator.advance(record)


async def test_confirmed_booking_links_to_all_occurrences_after_a_restore():
    async with running_platform() as platform:
        booked, _ = await book_and_restore(platform, await open_dates(platform, [5, 5, 5]))
        listed = await platform.public.get(f"/v1/registrations/{booked['dates'][0]['link']}/dates")
        assert [date["status"] for date in listed.json()["dates"]] == ["confirmed"] * 3


async def test_holds_that_may_be_incomplete_are_released():
    """The log does not show how many occurrences were requested."""
    async with online_shop() as (platform, _, _):
        events = await paid_dates(platform, [5, 5])
        _, record = await book_and_restore(platform, events)
        assert record.value.stage == "released"
        assert [(await platform.ledger.event(event)).pools[0].taken for event in events] == [0, 0]


async def test_holds_for_a_bank_transfer_are_kept():
    """The money may be on its way."""
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        events = await paid_dates(platform, [5, 5], payment={"transfer": ACCOUNT})
        _, record = await book_and_restore(platform, events)
        assert record.value.stage == "held"
        assert [(await platform.ledger.event(event)).pools[0].taken for event in events] == [1, 1]


async def test_cancelled_visit_returns_to_its_pass_after_a_restore():
    async with running_platform() as platform:
        series, sale = await passes.create_pass_sale(platform)
        link = await passes.buy_pass(platform, sale)
        visits = platform.service.features.passes.visits
        backup = dict(platform.documents._documents)
        visit_link = (
            await passes.book(platform, link, (await fetch_dates(platform, series))[0]["event"])
        ).json()["link"]
        await restore(platform, backup)
        (record,) = await visits.records.page("acme", limit=2)
        assert (await visits.advance(record)).value.stage == "booked"
        assert (await passes.post_as_holder(platform, visit_link, "cancel")).status_code == 200
        await visits.advance(await visits.records.get("acme", record.id))
        visit_pass = (await platform.ledger.registration(record.value.pass_id)).pass_state
        assert not visit_pass.uses
