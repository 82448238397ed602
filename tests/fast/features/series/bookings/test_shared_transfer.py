"""Tests the deadline of a booking's bank transfer, and changes of date before that transfer arrives.

The dates are Tuesdays from 18 March 2031, and cost €40 each. Transfers are due a day before the start.
"""

import asyncio
import re

import pytest

from tests.support.clock import wall_clock
from tests.support.console.browsing import mails
from tests.support.payments.questions import EventPaymentsClient
from tests.support.platform import running_platform
from tests.support.series.bookings import book, booking_body
from tests.support.series.course_transfers import ACCOUNT, invoicing_platform, reference_on
from tests.support.series.date_changes import fetch_registration
from tests.support.series.passes import post_as_holder
from tests.support.series.priced_series import accepted, as_staff, change_event, priced_series, ticket_type
from tests.support.site.order_page import main_text
from veltrix.domain.limits import DAY_MS

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("nothing_is_cached")]
REQUEST = re.compile(r"transfer (€\d+) by \D*(\d+ \w+)")


async def unpaid_booking(platform, first=0, **fields):
    """Book two successive dates on 12 March. Return the series' events and both links."""
    wall_clock.move_to("2031-03-12T12:00")
    _, events = await priced_series(
        platform, transfers_in_time=True, payment={"transfer": ACCOUNT | {"days": 14}}
    )
    held = accepted(
        await book(platform, booking_body(events[first : first + 2], payment="transfer", **fields))
    )
    return events, [date["link"] for date in held["dates"]]


async def requests(platform, links):
    """The amounts and deadlines that these pages and the last mail name."""
    await asyncio.sleep(30)
    shown = [main_text((await platform.public.get(f"/r/{link}")).text) for link in links]
    shown.append(" ".join(mails(platform)[-1][1].get_body(("plain",)).get_content().split()))
    return {REQUEST.search(text).groups() for text in shown}


async def statuses(platform, links):
    await asyncio.sleep(60)
    return [(await fetch_registration(platform, link))["status"] for link in links]


async def move(platform, link, event):
    return accepted(await post_as_holder(platform, link, "other-dates", event=event))["link"]


async def test_all_pages_name_the_earliest_deadline():
    async with running_platform() as platform:
        _, links = await unpaid_booking(platform)
        assert await requests(platform, links) == {("€80", "17 March")}


async def test_a_date_that_is_brought_forward_causes_a_mail_with_the_new_deadline():
    async with running_platform() as platform:
        events, links = await unpaid_booking(platform, first=2)
        times = {"starts_at": "2031-03-20T19:00", "ends_at": "2031-03-20T21:00"}
        accepted(await platform.organizer.post(f"/v1/events/{events[3]}/reschedule", json=times))
        await asyncio.sleep(30)
        wall_clock.advance(DAY_MS // 24)
        assert await requests(platform, links) == {("€80", "19 March")}
        assert len(mails(platform)) == 2


@pytest.mark.parametrize("moved", [[0], [1], [0, 1, 0]])
async def test_the_original_transfer_pays_for_changed_dates(moved):
    async with running_platform() as platform:
        events, links = await unpaid_booking(platform)
        reference = reference_on((await platform.public.get(f"/r/{links[0]}")).text)
        for index, event in zip(moved, events[2:], strict=False):
            links[index] = await move(platform, links[index], event)
            assert await requests(platform, links) == {("€80", "17 March")}
        assert await statuses(platform, links) == ["held"] * 2
        await EventPaymentsClient(platform, events[0]).import_statement(f"{reference};80,00")
        assert await statuses(platform, links) == ["confirmed"] * 2
        assert sorted(mail["subject"].partition(":")[0] for _, mail in mails(platform)) == [
            "Payment received",
            *["Please pay"] * (1 + len(moved)),
            "You are registered for 2 dates",
        ]


async def test_a_change_to_an_earlier_date_shortens_the_deadline_also_on_the_invoice():
    async with invoicing_platform() as platform:
        events, links = await unpaid_booking(platform, first=2, invoice={})
        links[1] = accepted(await as_staff(platform, links[1], "other-dates", event=events[0]))["link"]
        assert await requests(platform, links) == {("€80", "17 March")}
        first = await platform.ledger.registration((await fetch_registration(platform, links[0]))["id"])
        assert (first.invoices[-1].due, first.invoices[-1].total_minor()) == ("2031-03-17", 8000)


@pytest.mark.parametrize(("paid_minor", "expected"), [(0, "cancelled"), (4000, "confirmed")])
async def test_a_changed_date_expires_with_its_booking_and_a_paid_date_stays(paid_minor, expected):
    async with running_platform() as platform:
        events, links = await unpaid_booking(platform)
        links[0] = await move(platform, links[0], events[4])
        if paid_minor:
            accepted(await as_staff(platform, links[1], "dates/payments", amount_minor=paid_minor))
        wall_clock.move_to("2031-03-18T12:00")
        await asyncio.sleep(60)
        assert await statuses(platform, links) == ["expired", expected]


async def test_a_change_to_a_free_date_keeps_the_price_and_the_deadline():
    async with running_platform() as platform:
        events, links = await unpaid_booking(platform)
        await change_event(platform, events[2], categories=[ticket_type("std", 0)])
        links[0] = await move(platform, links[0], events[2])
        assert await requests(platform, links) == {("€80", "17 March")}


async def test_a_date_with_another_bank_account_is_not_offered():
    async with running_platform() as platform:
        events, links = await unpaid_booking(platform)
        await change_event(platform, events[2], payment={"transfer": {"iban": "FR1420041010050500013M02606"}})
        offered = accepted(await platform.public.get(f"/v1/registrations/{links[0]}/other-dates"))["items"]
        assert [date["event"] for date in offered] == events[3:]
