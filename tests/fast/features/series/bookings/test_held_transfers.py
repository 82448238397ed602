"""Tests paying with one bank transfer for a booking of several individually sold dates.

Each date stays reserved ("held") until it is paid or its deadline passes. `simulate` runs a scenario in
virtual time, and `EventPaymentsClient.import_statement` imports a bank statement line.
"""

import asyncio
import re

import pytest

from tests.support.console.browsing import mails, running_console
from tests.support.invoices.business import text_of_pdf
from tests.support.payments.questions import EventPaymentsClient
from tests.support.payments.shop import start_online_payment
from tests.support.platform import running_platform
from tests.support.series.bookings import book, booking_body, open_dates
from tests.support.series.course_transfers import ACCOUNT, invoicing_platform, reference_on
from tests.support.series.priced_dates import PRICED
from tests.support.series.processes import simulate
from tests.support.series.subscriptions import details_page, last_orders, submit, three_dates
from tests.support.site.order_page import main_text

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("nothing_is_cached")]
DEADLINE_HOURS = 24 * ACCOUNT["days"]
# Mail subjects, up to the colon.
REQUEST, RECEIPT, CONFIRMATION = "Please pay", "Payment received", "You are registered for 3 dates"


async def book_held_dates(platform, **changes):
    """Book three €25 events by transfer.

    Return the events, the first booked date and the payment reference.
    """
    events = await open_dates(platform, [3] * 3, **PRICED | changes)
    held = (await book(platform, booking_body(events, payment="transfer"))).json()
    assert held["state"] == "held"
    first = held["dates"][0]
    return events, first, reference_on((await platform.public.get(f"/r/{first['link']}")).text)


async def statuses(platform, events):
    return [order["status"] for order in await last_orders(platform, events)]


def subjects(platform):
    return [mail["subject"].partition(":")[0] for _, mail in mails(platform)]


def calendar_sizes(platform):
    """Return the number of confirmed dates in each calendar file that was mailed."""
    parts = (part for _, mail in mails(platform) for part in mail.walk())
    calendars = (part.get_content() for part in parts if part.get_content_type() == "text/calendar")
    return sorted(calendar.count("STATUS:CONFIRMED") for calendar in calendars)


async def test_page_mail_and_invoice_ask_for_one_transfer():
    async with invoicing_platform() as platform:
        path, events = await three_dates(platform, payment={"transfer": ACCOUNT})
        page = await details_page(platform, path, {"n.std": 1})
        ordered = await submit(platform, path, page, {"payment": "transfer", "invoice": "true"})
        page = (await platform.public.get(ordered.headers["location"])).text
        (request,) = re.findall(r"Please transfer €75 by \D*\d+ \w+", main_text(page))
        assert 'id="pay"' not in page
        reference = reference_on(page)
        ((_, mail),) = mails(platform)
        text = " ".join(mail.get_body(("plain",)).get_content().split())
        assert request in text
        assert reference in text
        first, *_ = await last_orders(platform, events)
        invoice = text_of_pdf(
            (await platform.organizer.get(f"/v1/registrations/{first['id']}/invoices/1/pdf")).content
        )
        assert "Please pay €75.00" in invoice
        assert reference in invoice
        assert await statuses(platform, events) == ["held"] * 3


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

    async def scenario(simulation):
        platform = simulation.platform
        events, _, reference = await book_held_dates(platform)
        await simulation.wait_hours(hours)
        for amount in euros:
            await EventPaymentsClient(platform, events[0]).import_statement(f"{reference};{amount},00")
        await simulation.wait_hours(DEADLINE_HOURS)
        await asyncio.sleep(60)
        assert await statuses(platform, events) == expected
        assert sorted(subjects(platform)) == sorted([REQUEST, *mailed])

    simulate(scenario)


@pytest.mark.parametrize("hours", [3, DEADLINE_HOURS + 1])
def test_each_partial_payment_sends_a_confirmation_for_the_dates_paid_so_far(hours):
    """A paid date may take place before the rest is paid. The rest arrives before or after the deadline."""

    async def scenario(simulation):
        platform = simulation.platform
        events, _, reference = await book_held_dates(platform)
        await EventPaymentsClient(platform, events[0]).import_statement(f"{reference};25,00")
        await asyncio.sleep(60)
        assert calendar_sizes(platform) == [1]
        await simulation.wait_hours(hours)
        await EventPaymentsClient(platform, events[0]).import_statement(f"{reference};50,00")
        await asyncio.sleep(60)
        assert await statuses(platform, events) == ["confirmed"] * 3
        assert calendar_sizes(platform) == [1, 3]

    simulate(scenario)


def test_an_overdue_transfer_keeps_all_dates_for_the_grace_period():
    """Dates that are then paid one by one lead to one confirmation."""

    async def scenario(simulation):
        platform = simulation.platform
        events, _, _ = await book_held_dates(platform, transfer_grace_days=5)
        await simulation.wait_hours(DEADLINE_HOURS + 24)
        assert await statuses(platform, events) == ["held"] * 3
        for order in await last_orders(platform, events):
            await platform.organizer.post(
                f"/v1/registrations/{order['id']}/payments", json={"amount_minor": 2500}
            )
        await simulation.wait_hours(1)
        assert subjects(platform) == [REQUEST, CONFIRMATION]

    simulate(scenario)


def test_one_online_payment_replaces_the_transfer():
    """The booking is checked while only some dates have their share of the payment."""

    async def scenario(simulation):
        platform = simulation.platform
        await platform.organizer.put(
            "/v1/payment-account", json={"provider": "stripe", "secret": "rk_live_1"}
        )
        events, first, _ = await book_held_dates(platform, payment={"transfer": ACCOUNT, "online": {}})
        assert "Pay €75 now for 3 dates" in (await platform.public.get(f"/r/{first['link']}")).text
        assert simulation.provider.pay((await start_online_payment(platform, first["link"]))["id"])
        features = platform.service.features
        submit = features.online_payments.purchases.submit

        async def submit_and_check_booking(*arguments):
            decided = await submit(*arguments)
            (booking,) = await features.bookings.coordinator.records.load_all("acme")
            await features.bookings.coordinator.advance(booking)
            return decided

        features.online_payments.purchases.submit = submit_and_check_booking
        await simulation.wait_hours(1)
        assert await statuses(platform, events) == ["confirmed"] * 3
        assert subjects(platform) == [REQUEST, CONFIRMATION]

    simulate(scenario)


async def test_a_free_first_date_neither_waits_for_the_transfer_nor_confirms_the_others():
    """The free date's hold would expire before the money arrives."""
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        events = await open_dates(platform, [3], "trial") + await open_dates(platform, [3, 3], **PRICED)
        await book(platform, booking_body(events, payment="transfer"))
        assert await statuses(platform, events) == ["confirmed", "held", "held"]
        assert "Please transfer €50" in mails(platform)[0][1].get_body(("plain",)).get_content()


async def test_events_with_different_bank_accounts_share_no_transfer():
    """Otherwise the first account would receive the money for both events."""
    async with running_platform() as platform:
        other = PRICED | {"payment": {"transfer": ACCOUNT | {"iban": "FR1420041010050500013M02606"}}}
        events = await open_dates(platform, [3], **PRICED) + await open_dates(platform, [3], "other", **other)
        refused = await book(platform, booking_body(events, payment="transfer"))
        assert [error["field"] for error in refused.json()["errors"]] == ["/dates/1"]


async def test_part_payment_in_the_console_can_confirm_all_dates():
    async with running_console() as (platform, _, sign_in):
        events, first, _ = await book_held_dates(platform)
        member = await sign_in()
        dialog = await member.open(
            f"/console/events/{events[0]}/people/{first['registration']}?open=paid_all"
        )
        assert 'name="confirm_order"' in dialog
        await member.send({"action": "paid_all", "amount": "30", "source": "transfer", "confirm_order": "1"})
        assert await statuses(platform, events) == ["confirmed"] * 3
        booking = (await platform.organizer.get(f"/v1/registrations/{first['registration']}/dates")).json()
        assert booking["due_minor"] == 4500
