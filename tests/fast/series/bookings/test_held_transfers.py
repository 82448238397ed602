"""Dates that are also sold alone are held until one bank transfer pays for all of them."""

import asyncio
import re

import pytest

from tests.support.console.browsing import mails
from tests.support.house import a_house
from tests.support.invoices.business import words
from tests.support.payments.questions import Desk
from tests.support.payments.shop import begun
from tests.support.series.bookings import book, booking, open_dates
from tests.support.series.course_transfers import ACCOUNT, a_school, reference_on
from tests.support.series.priced_dates import PRICED
from tests.support.series.processes import simulate
from tests.support.series.subscriptions import details_page, last_orders, submit, three_dates
from tests.support.site.order_page import words_on

pytestmark = pytest.mark.usefixtures("nothing_is_cached")
DEADLINE_HOURS = 24 * ACCOUNT["days"]
REQUEST, RECEIPT, CONFIRMATION = "Please pay", "Payment received", "You are registered for 3 dates"


async def held_dates(house, **changes):
    """Book three €25 events by transfer.

    Return the events, the first booked date and the payment reference.
    """
    events = await open_dates(house, [3] * 3, **PRICED | changes)
    held = (await book(house, booking(events, payment="transfer"))).json()
    assert held["state"] == "held"
    first = held["dates"][0]
    return events, first, reference_on((await house.public.get(f"/r/{first['link']}")).text)


async def statuses(house, events):
    return [order["status"] for order in await last_orders(house, events)]


def subjects(house):
    return [mail["subject"].partition(":")[0] for _, mail in mails(house)]


def calendar_sizes(house):
    """Return the number of confirmed dates in each calendar file that was mailed."""
    parts = (part for _, mail in mails(house) for part in mail.walk())
    calendars = (part.get_content() for part in parts if part.get_content_type() == "text/calendar")
    return sorted(calendar.count("STATUS:CONFIRMED") for calendar in calendars)


async def test_page_mail_and_invoice_ask_for_one_transfer():
    async with a_school() as house:
        path, events = await three_dates(house, payment={"transfer": ACCOUNT})
        page = await details_page(house, path, {"n.std": 1})
        ordered = await submit(house, path, page, {"payment": "transfer", "invoice": "true"})
        page = (await house.public.get(ordered.headers["location"])).text
        (request,) = re.findall(r"Please transfer €75 by \D*\d+ \w+", words_on(page))
        assert 'id="pay"' not in page
        reference = reference_on(page)
        ((_, mail),) = mails(house)
        text = " ".join(mail.get_body(("plain",)).get_content().split())
        assert (request in text, reference in text) == (True, True)
        first, *_ = await last_orders(house, events)
        invoice = words(
            (await house.organizer.get(f"/v1/registrations/{first['id']}/invoices/1/pdf")).content
        )
        assert ("Please pay €75.00" in invoice, reference in invoice) == (True, True)
        assert await statuses(house, events) == ["held"] * 3


@pytest.mark.parametrize(
    ("hours", "euros", "expected", "mailed"),
    [
        (48, [75], ["confirmed"] * 3, [RECEIPT, CONFIRMATION]),
        (48, [50, 25], ["confirmed"] * 3, [RECEIPT, RECEIPT, CONFIRMATION]),
        (48, [], ["expired"] * 3, []),
        (
            48,
            [50],
            ["confirmed", "confirmed", "expired"],
            [RECEIPT, "Order cancelled", "You are registered for 2 dates"],
        ),
        (DEADLINE_HOURS + 1, [75], ["confirmed"] * 3, [RECEIPT, CONFIRMATION]),
    ],
)
def test_paid_dates_are_confirmed_and_unpaid_dates_expire(hours, euros, expected, mailed):
    """The money arrives at once, in parts, never, partly or late."""

    async def scenario(platform):
        house = platform.house
        events, _, reference = await held_dates(house)
        await platform.wait_hours(hours)
        for amount in euros:
            await Desk(house, events[0]).send(f"{reference};{amount},00")
        await platform.wait_hours(DEADLINE_HOURS)
        await asyncio.sleep(60)
        assert await statuses(house, events) == expected
        assert sorted(subjects(house)) == sorted([REQUEST, *mailed])

    simulate(scenario)


@pytest.mark.parametrize("hours", [3, DEADLINE_HOURS + 1])
def test_each_part_of_a_transfer_is_followed_by_the_confirmation_of_its_dates(hours):
    """A paid date may take place before the others are paid, in time or after they have expired."""

    async def scenario(platform):
        house = platform.house
        events, _, reference = await held_dates(house)
        await Desk(house, events[0]).send(f"{reference};25,00")
        await asyncio.sleep(60)
        assert calendar_sizes(house) == [1]
        await platform.wait_hours(hours)
        await Desk(house, events[0]).send(f"{reference};50,00")
        await asyncio.sleep(60)
        assert await statuses(house, events) == ["confirmed"] * 3
        assert calendar_sizes(house) == [1, 3]

    simulate(scenario)


def test_an_overdue_transfer_keeps_all_dates_for_the_grace_period():
    """Dates that are then paid one by one lead to one confirmation."""

    async def scenario(platform):
        house = platform.house
        events, _, _ = await held_dates(house, transfer_grace_days=5)
        await platform.wait_hours(DEADLINE_HOURS + 24)
        assert await statuses(house, events) == ["held"] * 3
        for order in await last_orders(house, events):
            await house.organizer.post(
                f"/v1/registrations/{order['id']}/payments", json={"amount_minor": 2500}
            )
        await platform.wait_hours(1)
        assert subjects(house) == [REQUEST, CONFIRMATION]

    simulate(scenario)


def test_one_online_payment_replaces_the_transfer():

    async def scenario(platform):
        house = platform.house
        await house.organizer.put("/v1/payment-account", json={"provider": "stripe", "secret": "rk_live_1"})
        events, first, _ = await held_dates(house, payment={"transfer": ACCOUNT, "online": {}})
        assert "Pay €75 now for 3 dates" in (await house.public.get(f"/r/{first['link']}")).text
        assert platform.provider.pay((await begun(house, first["link"]))["id"])
        await platform.wait_hours(1)
        assert await statuses(house, events) == ["confirmed"] * 3
        assert subjects(house) == [REQUEST, CONFIRMATION]

    simulate(scenario)


async def test_a_free_first_date_neither_waits_for_the_transfer_nor_confirms_the_others():
    """The free date's hold would expire before the money arrives."""
    async with a_house() as house:
        await house.adopted()
        events = await open_dates(house, [3], "trial") + await open_dates(house, [3, 3], **PRICED)
        await book(house, booking(events, payment="transfer"))
        assert await statuses(house, events) == ["confirmed", "held", "held"]
        assert "Please transfer €50" in mails(house)[0][1].get_body(("plain",)).get_content()


async def test_events_with_different_bank_accounts_share_no_transfer():
    """The first account would get the money of both."""
    async with a_house() as house:
        other = PRICED | {"payment": {"transfer": ACCOUNT | {"iban": "FR1420041010050500013M02606"}}}
        events = await open_dates(house, [3], **PRICED) + await open_dates(house, [3], "other", **other)
        refused = await book(house, booking(events, payment="transfer"))
        assert [error["field"] for error in refused.json()["errors"]] == ["/dates/1"]
