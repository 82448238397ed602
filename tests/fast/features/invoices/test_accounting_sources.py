"""A month's books skip what is settled, and still equal a replay of the whole journal."""

import pytest

from tests.support.invoices.bookings import book_dates_payable_at_door
from tests.support.invoices.business import (
    ADDRESS,
    invoicing_platform,
    post_payment,
    register_buyer,
    request_invoice,
    workbook_rows,
)
from tests.support.invoices.full_replay import books_differences
from tests.support.platform import new_idempotency_key, running_platform
from tests.support.series.series import advance_clock_to


@pytest.mark.parametrize("closes_january", [False, True])
async def test_a_paid_invoice_without_the_required_address_stays_listed(closes_january):
    async with invoicing_platform() as (platform, event):
        advance_clock_to(platform, "2031-01-10T12:00")
        registration, link = await register_buyer(platform, event, tickets=2)
        await request_invoice(platform, link, ADDRESS | {"postal_code": ""})
        path, headers = f"/v1/registrations/{registration}/seats", {"idempotency-key": new_idempotency_key()}
        (await platform.organizer.post(path, json={"category": "std"}, headers=headers)).raise_for_status()
        await post_payment(platform, registration, 35700)
        advance_clock_to(platform, "2031-03-09T12:00")
        if closes_january:
            await workbook_rows(platform, "2031-01")
        job = await platform.organizer.post("/v1/invoice-books", json={"month": "2031-03", "files": False})
        (listed,) = job.json()["open_invoices"]
        assert (listed["open_minor"], listed["lacks_address"]) == (0, True)


async def test_an_invoice_is_listed_in_a_month_in_which_no_money_moved():
    async with invoicing_platform() as (platform, event):
        advance_clock_to(platform, "2031-01-10T12:00")
        registration, link = await register_buyer(platform, event)
        await post_payment(platform, registration, 11900)
        advance_clock_to(platform, "2031-03-09T12:00")
        await request_invoice(platform, link)
        documents, *_ = await workbook_rows(platform, "2031-03")
        assert [row[-1] for row in documents] == [119]
        assert await books_differences(platform) == []


async def test_a_payment_names_its_bookings_invoice_in_an_event_that_was_settled_earlier():
    async with running_platform(partitions=3) as platform:
        advance_clock_to(platform, "2031-01-10T12:00")
        _, (*first_dates, last_date) = await book_dates_payable_at_door(platform)
        for registration in first_dates:
            await post_payment(platform, registration, 2500)
        advance_clock_to(platform, "2031-03-02T12:00")
        await post_payment(platform, last_date, 2500)
        _, ((_, _, _, invoice_number, *_, amount),), *_ = await workbook_rows(platform, "2031-03")
        assert (invoice_number[-4:], amount) == ("0001", 25)
        assert await books_differences(platform) == []
