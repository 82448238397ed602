"""Tests the texts that attendees see when dates of a series are cancelled, rebooked, full or over.

The sample series has six €25 Tuesdays from 18 March to 22 April 2031. A course is a series sold only as a
whole, and a pass is a ticket for several visits. `amounts_by_kind` extracts the labelled amounts from a page.
"""

import re

import pytest

from tests.support.clock import wall_clock
from tests.support.payments.shop import ONLINE_PAYMENT as ONLINE
from tests.support.payments.shop import (
    create_held_order,
    eventually,
    online_shop,
    send_payment_webhook,
    start_online_payment,
)
from tests.support.platform import new_idempotency_key, order_body, running_platform
from tests.support.series.bookings import book, booking_body
from tests.support.series.course_transfers import book_course_by_transfer
from tests.support.series.courses import create_course_series
from tests.support.series.date_changes import submit_date_change
from tests.support.series.passes import book as book_visit
from tests.support.series.passes import buy_pass, create_pass_sale, post_as_holder
from tests.support.series.priced_dates import PRICED, TIMES
from tests.support.series.series import create_weekly_series, fetch_dates
from tests.support.site.order_page import amounts_by_kind
from veltrix.features.registrations.booked_occurrences import decrypt_contact
from veltrix.formats.encoding.encryption import DateBefore

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("nothing_is_cached")]


async def fetch_html(platform, path):
    return (await platform.public.get(path)).text


def freeze_clock_at(platform, local):
    wall_clock.freeze(local)


async def create_individually_sold_dates(platform, **changes):
    """Return a series whose dates are sold alone, and its events."""
    series = await create_weekly_series(
        platform, event=await platform.open_event(**TIMES, **PRICED), **changes
    )
    return series, [item["event"] for item in await fetch_dates(platform, series)]


async def test_a_course_by_transfer_has_one_amount_to_pay():
    async with running_platform() as platform:
        page_path, _, _ = await book_course_by_transfer(platform)
        assert amounts_by_kind(await fetch_html(platform, page_path)) == {"To pay": "€150.00"}


async def test_a_full_course_offers_no_waitlist():
    async with running_platform() as platform:
        series, events = await create_course_series(
            platform, pools=[{"key": "main", "capacity": 1}], waitlist={"size": 5}
        )
        assert (await book(platform, booking_body(events, payment="at_door"))).is_success
        page = await fetch_html(platform, f"/e/acme/{series}")
        assert "The course is full." in page
        assert "Waitlist" not in page
        assert "Waitlist" not in await fetch_html(platform, f"/e/{events[1]}")


async def test_a_course_says_that_it_has_begun_or_is_over():
    async with running_platform() as platform:
        series, events = await create_course_series(platform)
        link = (await book(platform, booking_body(events, payment="at_door"))).json()["dates"][-1]["link"]
        for local in ("2031-03-19T12:00", "2031-04-22T20:00"):
            freeze_clock_at(platform, local)
            page = await fetch_html(platform, f"/e/acme/{series}")
            assert "The course has already started" in page
            assert " left<" not in page
        freeze_clock_at(platform, "2031-06-01T12:00")
        page = await fetch_html(platform, f"/e/acme/{series}")
        assert "no more dates" in page
        assert "already started" not in page
        assert "planned" not in page
        assert "at the door" not in await fetch_html(platform, f"/r/{link}?all=1")


async def test_calendar_without_open_dates_starts_at_the_next_cancelled_one():
    async with running_platform() as platform:
        series, events = await create_individually_sold_dates(platform)
        for item in events[1:]:
            assert (await platform.organizer.post(f"/v1/events/{item}/cancel")).is_success
        for local, month in (("2031-03-19T12:00", ["March"]), ("2031-06-01T12:00", [])):
            freeze_clock_at(platform, local)
            page = await fetch_html(platform, f"/e/acme/{series}")
            assert re.findall(r'(?s)id="month".*?<h2>([^<]+)', page.replace("\xa0", " ")) == month


async def test_attendee_can_claim_a_refund_only_for_a_cancelled_date():
    async with running_platform() as platform:
        _, events = await create_individually_sold_dates(platform)
        created = (await platform.register(events[0], order_body("Ada", payment="at_door"))).json()
        page_path = f"/r/{created['link']}"
        paid = {"amount_minor": 2500, "source": "transfer"}
        await platform.organizer.post(
            f"/v1/registrations/{created['registration']['id']}/payments", json=paid
        )
        await platform.public.post(f"{page_path}/money-back", data={"key": new_idempotency_key()})
        assert "You get back" not in amounts_by_kind(await fetch_html(platform, page_path))
        assert (await platform.organizer.post(f"/v1/events/{events[0]}/cancel")).is_success
        page = await fetch_html(platform, page_path)
        assert "Choose another date" in page
        assert "Get €25 back" in page
        assert "yet to decide" not in page
        for _ in range(2):
            assert (
                await platform.public.post(f"{page_path}/money-back", data={"key": new_idempotency_key()})
            ).is_redirect
        page = await fetch_html(platform, page_path)
        assert amounts_by_kind(page)["You get back"] == "€25.00"
        assert "Which account should it go to?" in page
        assert "/money-back" not in page


async def test_claimed_refund_of_an_online_payment_is_sent_automatically():
    async with online_shop(**TIMES) as (platform, provider, event):
        await create_weekly_series(platform, event=event)
        _, link = await create_held_order(platform, event)
        payment = await start_online_payment(platform, link)
        assert provider.pay(payment["id"])
        await send_payment_webhook(platform, payment["id"])

        async def shows(label):
            return label in amounts_by_kind(await fetch_html(platform, f"/r/{link}"))

        await eventually(lambda: shows("Paid"))
        assert (await platform.organizer.post(f"/v1/events/{event}/cancel")).is_success
        assert (
            await platform.public.post(f"/r/{link}/money-back", data={"key": new_idempotency_key()})
        ).is_redirect
        await eventually(lambda: shows("Refunded"))


async def test_attendee_cannot_claim_a_refund_for_a_cancelled_standalone_event():
    async with running_platform() as platform:
        event = await platform.open_event(**TIMES, **PRICED)
        created = (await platform.register(event, order_body("Ada", payment="at_door"))).json()
        page_path = f"/r/{created['link']}"
        path = f"/v1/registrations/{created['registration']['id']}/payments"
        await platform.organizer.post(path, json={"amount_minor": 2500})
        assert (await platform.organizer.post(f"/v1/events/{event}/cancel")).is_success
        await platform.public.post(f"{page_path}/money-back", data={"key": new_idempotency_key()})
        assert "yet to decide" in await fetch_html(platform, page_path)


async def test_visit_page_links_to_its_pass_and_says_when_the_visit_is_restored():
    async with running_platform() as platform:
        series, sale = await create_pass_sale(platform)
        assert ">All dates<" in await fetch_html(platform, f"/e/{sale}")
        pass_link = await buy_pass(platform, sale)
        events = [item["event"] for item in await fetch_dates(platform, series)]
        links = [(await book_visit(platform, pass_link, item)).json()["link"] for item in events[:2]]
        page = await fetch_html(platform, f"/r/{links[0]}")
        assert f"/r/{pass_link}?" in page
        assert "is back on your pass" not in page
        assert (await post_as_holder(platform, links[0], "cancel")).is_success
        assert (await platform.organizer.post(f"/v1/events/{events[1]}/cancel")).is_success

        async def visits_are_restored():
            return all(["is back on your pass" in await fetch_html(platform, f"/r/{item}") for item in links])

        await eventually(visits_are_restored)
        assert "Cancel it" not in await fetch_html(platform, f"/r/{links[1]}")


async def test_rebooked_registration_records_the_date_it_replaces():
    async with running_platform() as platform:
        _, events = await create_individually_sold_dates(platform, changeable_until=24)
        link = (await platform.register(events[0], order_body("Ada", payment="at_door"))).json()["link"]
        for event, previous_start in ((events[1], "2031-03-18T19:00"), (events[2], "2031-03-25T19:00")):
            link = (
                (await submit_date_change(platform, link, event))
                .headers["location"]
                .split("/r/")[1]
                .partition("?")[0]
            )
            created = (await platform.public.get(f"/v1/registrations/{link}")).json()["registration"]
            contact = await decrypt_contact(
                platform.service.foundation.ports.vault, await platform.ledger.registration(created["id"])
            )
            assert contact.instead_of == DateBefore(previous_start, booked=False)


async def test_cancelled_held_date_links_to_the_payment_for_the_other_dates():
    async with online_shop() as (platform, _, _):
        series = await create_weekly_series(
            platform, event=await platform.open_event(slug="clay", **TIMES, **ONLINE)
        )
        events = [item["event"] for item in await fetch_dates(platform, series)][:3]
        links = [item["link"] for item in (await book(platform, booking_body(events))).json()["dates"]]
        assert (await post_as_holder(platform, links[0], "cancel")).is_success
        page = await fetch_html(platform, f"/r/{links[0]}")
        assert f"/r/{links[1]}/pay" in page
        assert "now for 2 dates" in page


async def test_check_in_for_the_wrong_date_reports_the_tickets_date():
    """All dates have the same title."""
    async with running_platform() as platform:
        _, events = await create_individually_sold_dates(platform)
        created = (await platform.register(events[1], order_body("Ada", payment="at_door"))).json()
        scan = {"scan_id": "a", "ticket": created["registration"]["seats"][0]["ticket"]}
        refused = await platform.organizer.post(f"/v1/events/{events[0]}/check-ins", json=scan)
        assert refused.json()["other_event"]["starts_at"] == "2031-03-25T19:00"
