"""Tests paying, refunding, viewing and cancelling all dates of a booking at once.

A booking has one registration per date, and a course is a series that can only be booked as a whole.
`book_priced_dates` books three dates at €25 each, and `balances` returns the cents paid for each date.
"""

import re

from tests.support.console.browsing import mails, running_console
from tests.support.platform import new_idempotency_key, order_body, running_platform
from tests.support.series.bookings import book, booking_body
from tests.support.series.date_changes import fetch_registration, submit_date_change
from tests.support.series.priced_dates import PRICED, TIMES, balances, book_priced_dates
from tests.support.series.series import create_weekly_series
from tests.support.series.series import fetch_dates as dates_of


async def test_one_payment_is_split_across_all_dates_with_one_mail():
    async with running_platform(partitions=3) as platform:
        created, ids = await book_priced_dates(platform)
        mail_count = len(mails(platform))
        path = f"/v1/registrations/{ids[1]}/dates/payments"
        key = {"idempotency-key": new_idempotency_key()}
        for _ in range(2):  # a repeated request records nothing again
            paid = await platform.organizer.post(path, json={"amount_minor": 6000}, headers=key)
            assert (paid.status_code, paid.json()["due_minor"]) == (200, 1500), paid.text
        assert await balances(platform, ids) == [2500, 2500, 1000]
        final_payment = await platform.organizer.post(path, json={"amount_minor": 1600})
        assert final_payment.json()["due_minor"] == 0
        assert await balances(platform, ids) == [2500, 2600, 2500], (
            "the addressed registration gets the excess"
        )
        payments_by_date = [
            (await platform.organizer.get(f"/v1/events/{item['event']}/payments")).json()["items"]
            for item in created["dates"]
        ]
        assert sum(item["amount_minor"] for items in payments_by_date for item in items) == 7600
        new_mails = [mail for _, mail in mails(platform)[mail_count:]]
        assert [mail["subject"].startswith("Payment received: ") for mail in new_mails] == [True, True]
        assert "To pay: €15" in new_mails[0].get_body(("plain",)).get_content()
        history = (await platform.organizer.get(f"/v1/registrations/{ids[0]}/history")).json()["items"]
        (entry,) = [item for item in history if item.get("amount_minor")]
        assert (entry["amount_minor"], entry["by"]) == (2500, "organizer")


async def test_manual_refund_is_split_across_dates_starting_with_amounts_owed():
    """`money-returns` approves refunding the cancelled second date. A negative payment records a refund."""
    async with running_platform() as platform:
        _, ids = await book_priced_dates(platform)
        path = f"/v1/registrations/{ids[0]}/dates/payments"
        assert (await platform.organizer.post(path, json={"amount_minor": 7500})).status_code == 200
        await platform.organizer.post(f"/v1/registrations/{ids[1]}/cancel", json={})
        await platform.organizer.post(f"/v1/registrations/{ids[1]}/money-returns", json={})
        refund = await platform.organizer.post(path, json={"amount_minor": -3000})
        assert refund.status_code == 200, refund.text
        assert await balances(platform, ids) == [2500, 0, 2000]
        refused = await platform.organizer.post(path, json={"amount_minor": -4600})
        assert refused.status_code == 422, refused.text
        assert await balances(platform, ids) == [2500, 0, 2000], "a refused refund changes nothing"


async def test_door_payment_covers_all_dates_and_is_idempotent_and_reversible():
    async with running_platform() as platform:
        created, ids = await book_priced_dates(platform)
        event = created["dates"][0]["event"]
        door = platform.client(await platform.new_key("door"))
        (ticket,) = (await door.get(f"/v1/events/{event}/check-ins")).json()["tickets"]
        assert (ticket["due_minor"], ticket["dates_due_minor"]) == (2500, 7500)
        body = {"registration": ids[0], "amount_minor": 7500, "all_dates": True}
        for _ in range(2):
            paid = await door.post(f"/v1/events/{event}/door-payments", json=body | {"scan_id": "one"})
            assert (paid.status_code, paid.json()["due_minor"]) == (200, 0), paid.text
        assert await balances(platform, ids) == [2500] * 3
        repeated = await door.post(f"/v1/events/{event}/door-payments", json=body | {"scan_id": "two"})
        assert repeated.status_code == 422, "nothing is owed any more"
        undone = body | {"scan_id": "three", "undo": True}
        assert (await door.post(f"/v1/events/{event}/door-payments", json=undone)).json()["due_minor"] == 2500
        assert await balances(platform, ids) == [0, 0, 0]


async def test_link_of_any_date_cancels_all_dates_with_one_mail():
    async with running_platform() as platform:
        created, ids = await book_priced_dates(platform)
        mail_count = len(mails(platform))
        link = created["dates"][1]["link"]
        key = {"idempotency-key": new_idempotency_key()}
        cancelled = await platform.public.post(f"/v1/registrations/{link}/dates/cancel", headers=key)
        assert cancelled.status_code == 200, cancelled.text
        views = [
            (await platform.organizer.get(f"/v1/registrations/{registration_id}")).json()
            for registration_id in ids
        ]
        assert [view["registration"]["status"] for view in views] == ["cancelled"] * 3
        ((_, mail),) = mails(platform)[mail_count:]
        assert mail["subject"].startswith("Order cancelled: ")
        assert "3 dates" in mail.get_body(("plain",)).get_content()
        repeated = await platform.public.post(
            f"/v1/registrations/{link}/dates/cancel", headers={"idempotency-key": new_idempotency_key()}
        )
        assert repeated.status_code == 409


async def test_page_and_console_link_to_the_other_dates_after_a_rebooking():
    async with running_console() as (platform, _, sign_in):
        member = await sign_in()
        event = await platform.open_event(**TIMES, **PRICED)
        series = await create_weekly_series(platform, event=event, changeable_until=24)
        events = [date["event"] for date in await dates_of(platform, series)]
        created = (await book(platform, booking_body(events[:3], payment="at_door"))).json()["dates"]
        rebooked = await submit_date_change(platform, created[1]["link"], events[4])
        rebooked_link = rebooked.headers["location"].split("/r/")[1].partition("?")[0]
        links = [created[0]["link"], created[2]["link"], rebooked_link]
        for link in links:
            page = (await platform.public.get(f"/r/{link}?all=1")).text
            dates_section = re.search(r"Booked together.*?</section>", page, re.DOTALL)[0]
            assert re.findall(r'href="/r/(\w+)', dates_section) == [
                other_link for other_link in links if other_link != link
            ]
            assert "€75<" in dates_section
        ids = [(await fetch_registration(platform, link))["id"] for link in links]
        path = f"/console/events/{events[0]}/people/{ids[0]}"
        page = await member.open(path)
        assert re.findall(r'<li>\s*<div>\s*<a href="/console/events/\w+/people/(\w+)"', page) == ids[1:]
        result_page = await member.send({"action": "paid_all", "amount": "75.00"})
        assert "Saved." in result_page
        assert "Only this date has changed" not in result_page
        assert await balances(platform, ids) == [2500] * 3


async def test_public_can_book_and_cancel_a_course_only_as_a_whole():
    async with running_platform() as platform:
        event = await platform.open_event(**TIMES, **PRICED, returning=True)
        endless = {"event": event, "rule": "FREQ=WEEKLY", "only_together": True}
        refused = (await platform.organizer.post("/v1/series", json=endless)).json()
        assert refused["errors"][0]["field"] == "/only_together"
        series = await create_weekly_series(platform, event=event, only_together=True)
        events = [date["event"] for date in await dates_of(platform, series)]
        single_date_order = await platform.register(events[1])
        assert single_date_order.status_code == 409
        assert single_date_order.json()["type"][-13:] == "only_together"
        assert (await book(platform, booking_body(events[1:], payment="at_door"))).status_code == 409
        date_page = (await platform.public.get(f"/e/{events[1]}")).text
        assert "All dates are booked together." in date_page
        assert "See the whole course" in date_page
        assert "Book the course" in (await platform.public.get(f"/e/acme/{series}")).text
        booking_path = f"/e/acme/{series}/dates"
        html = (await platform.public.get(booking_path)).text
        assert re.findall(r'name="d\.(\w+)"', html) == events
        assert "checkbox" not in html
        assert "€150" in html, "the price of the course"
        form = {"ticket": "std", "key": new_idempotency_key(), "name": "Ada", "email": "ada@example.org"}
        form |= {f"d.{event_id}": "1" for event_id in events}
        booked = await platform.public.post(booking_path, data=form | {"payment": "at_door"})
        assert booked.status_code == 303, booked.text
        registration_page = (await platform.public.get(booked.headers["location"])).text
        assert "Give back all dates" in registration_page
        assert "Give back ticket" not in registration_page
        link = booked.headers["location"].split("/r/")[1].partition("?")[0]
        single_cancellation = await platform.public.post(f"/v1/registrations/{link}/cancel", json={})
        assert single_cancellation.status_code == 409
        assert single_cancellation.json()["type"][-13:] == "only_together"
        cancelled = await platform.public.post(f"/r/{link}/dates/cancel", data={"key": new_idempotency_key()})
        assert "Your dates are cancelled." in (await platform.public.get(cancelled.headers["location"])).text
        assert (
            await platform.organizer.post(f"/v1/events/{events[0]}/registrations", json=order_body())
        ).is_success
        assert (await platform.public.get(f"/e/acme/{series}")).status_code == 200
