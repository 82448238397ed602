"""Tests the prices, refunds and pages of multi-date bookings and courses.

A course is a series whose dates are sold only together. The sample has six Tuesdays from 18 March 2031 at €25
each. A refund step gives the percentage refunded until that many hours before the start. In the booking form,
`d.<event>` selects a date and `n.<type>` is a number of tickets.
"""

import re
from functools import partial
from unittest.mock import AsyncMock

import pytest
from msgspec.structs import replace

from tests.support.clock import wall_clock
from tests.support.console.browsing import mails
from tests.support.payments.shop import eventually, online_shop, send_payment_webhook, start_online_payment
from tests.support.platform import EVENT, new_idempotency_key, notices_of, running_platform
from tests.support.series.bookings import book, booking_body
from tests.support.series.courses import ADA, create_course_series, hidden_inputs
from tests.support.series.date_changes import fetch_registration, submit_date_change
from tests.support.series.priced_dates import PRICED, TIMES
from tests.support.series.series import create_weekly_series, wait_for_series
from tests.support.series.series import fetch_dates as dates_of
from tests.support.site.order_page import amounts_by_kind, cancellation_amounts, fetch_page_text, main_text
from veltrix.domain import limits
from veltrix.features.series.records import SeriesStore
from veltrix.ports.errors import OutcomeUnknown
from veltrix.ports.payment_provider import ProviderRefund, RefundState

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("nothing_is_cached")]


async def set_price(platform, event, price_minor):
    ticket_types = (await platform.organizer.get(f"/v1/events/{event}")).json()["categories"]
    ticket_types[0]["price"]["amount_minor"] = price_minor
    changed = await platform.organizer.patch(f"/v1/events/{event}", json={"categories": ticket_types})
    assert changed.status_code == 200, changed.text


async def test_total_adds_up_dates_with_different_prices():
    async with running_platform() as platform:
        series, events = await create_course_series(platform)
        await set_price(platform, events[-1], price_minor=10000)
        path = f"/e/acme/{series}/dates"
        assert "€225" in (await platform.public.get(path)).text, "the price of the course"
        chosen = {"ticket": "std"} | {f"d.{event}": "1" for event in events}
        html = (await platform.public.get(path, params=chosen)).text
        assert "Total €225.00" in main_text(html)
        assert "1 × Standard, 6 dates €225.00 Total" in main_text(html)
        assert re.findall(r"<li>\s*([^<]+) · €100", html) == ["Tuesday 22\xa0April 2031, 19:00"]
        booked = await platform.public.post(path, data=hidden_inputs(html) | ADA)
        assert "€225 " in (await platform.public.get(booked.headers["location"])).text


async def test_added_date_or_raised_price_must_be_reviewed_before_booking():
    async with running_platform() as platform:
        series, events = await create_course_series(platform)
        path = f"/e/acme/{series}/dates"
        # `all` selects every date, so the `d.` field names no event.
        chosen = {"ticket": "std", "all": "1", "d.": "1"}
        form = hidden_inputs((await platform.public.get(path, params=chosen)).text) | ADA
        added = {"dates": ["2031-05-06T19:00"]}
        assert (await platform.organizer.patch(f"/v1/series/{series}", json=added)).status_code == 200
        await wait_for_series(platform, series)
        review = await platform.public.post(path, data=form)
        assert review.status_code == 409
        assert "Nothing is booked yet." in review.text
        assert "Total €175.00" in main_text(review.text)
        form = hidden_inputs(review.text) | ADA
        await set_price(platform, events[0], price_minor=3000)
        review = await platform.public.post(path, data=form)
        assert "Total €180.00" in main_text(review.text)
        booked = await platform.public.post(
            path, data=hidden_inputs(review.text) | ADA | {"key": new_idempotency_key()}
        )
        assert booked.status_code == 303, booked.text


async def create_draft_course(platform, **changes):
    """Return a course whose first date is a draft."""
    event = (await platform.organizer.post("/v1/events", json=EVENT | TIMES | PRICED)).json()["id"]
    series = await create_weekly_series(platform, event=event, only_together=True, **changes)
    return series, [date["event"] for date in await dates_of(platform, series)]


async def test_course_cannot_be_booked_while_only_one_date_is_open():
    async with running_platform() as platform:
        series, events = await create_draft_course(platform)
        assert (await platform.organizer.post(f"/v1/events/{events[0]}/open")).is_success
        alone = await book(platform, booking_body(events[:1], payment="at_door"))
        assert alone.status_code == 409
        assert alone.json()["type"].endswith("only_together")
        assert (await platform.register(events[0])).status_code == 409
        page = (await platform.public.get(f"/e/acme/{series}")).text
        assert "not on sale yet" in page
        assert "Book the course" not in page


async def test_course_cannot_be_booked_while_its_first_date_is_a_draft():
    async with running_platform() as platform:
        series, events = await create_draft_course(platform, open=True)
        partial_booking = await book(platform, booking_body(events[1:], payment="at_door"))
        assert partial_booking.status_code == 409
        assert partial_booking.json()["type"].endswith("only_together")
        assert (await book(platform, booking_body(events, payment="at_door"))).status_code == 409
        assert (await platform.organizer.post(f"/v1/events/{events[0]}/open")).is_success
        assert "Book the course" in (await platform.public.get(f"/e/acme/{series}")).text
        created = await book(platform, booking_body(events, "Bo", payment="at_door"))
        assert len(created.json()["dates"]) == len(events), created.text


async def test_a_course_promises_refunds_only_until_it_begins():
    async with running_platform() as platform:
        steps = [{"hours": 0, "percent": 100}]
        series, events = await create_course_series(platform, returning=True, refund_steps=steps)
        chosen = {"ticket": "std"} | {f"d.{event}": "1" for event in events}
        checkout_page = (await platform.public.get(f"/e/acme/{series}/dates", params=chosen)).text
        booked = await platform.public.post(
            f"/e/acme/{series}/dates", data=hidden_inputs(checkout_page) | ADA
        )
        registration_paths = re.findall(
            r'href="(/r/\w+)', (await platform.public.get(booked.headers["location"])).text
        )
        for page in (
            f"/e/{events[0]}",
            f"/e/{events[-1]}",
            *(f"{path}/cancel" for path in set(registration_paths)),
        ):
            html = (await platform.public.get(f"{page}?all=1")).text
            promised = set(re.findall(r"Full refund until ([^,]+), 19:00", html))
            assert promised == {"18\xa0March 2031"}, page
        assert checkout_page.count("Full refund until") == 1


async def test_cancelled_course_has_one_provider_refund_and_one_mail():
    steps = [{"hours": 0, "percent": 100}]
    async with online_shop(returning=True, refund_steps=steps, **TIMES) as (platform, provider, event):
        series = await create_weekly_series(platform, event=event, only_together=True)
        events = [date["event"] for date in await dates_of(platform, series)]
        created = (await book(platform, booking_body(events))).json()
        payment = await start_online_payment(platform, link := created["dates"][0]["link"])
        assert provider.pay(payment["id"])
        await send_payment_webhook(platform, payment["id"])

        async def confirmation_mails():
            return [mail for _, mail in mails(platform) if "6 dates" in mail["subject"]]

        await eventually(confirmation_mails)
        before = len(mails(platform))
        cancelled = await platform.public.post(f"/r/{link}/dates/cancel", data={"key": new_idempotency_key()})
        assert cancelled.status_code == 303, cancelled.text

        async def is_refunded():
            return (
                amounts_by_kind((await platform.public.get(cancelled.headers["location"])).text).get(
                    "Refunded"
                )
                == "€150.00"
            )

        await eventually(is_refunded)
        assert [(len(page.refunds), page.refunded_minor) for page in provider.pages.values()] == [(1, 15000)]
        ((_, mail),) = mails(platform)[before:]
        assert "€150 will be refunded to the card" in mail.get_body(("plain",)).get_content()
        page = (await platform.public.get(cancelled.headers["location"])).text
        assert amounts_by_kind(page) == {"Paid": "€150.00", "Refunded": "€150.00"}
        assert re.findall(r"(€\S+) was refunded", page) == ["€150"]
        assert "For all 6 dates" in page


async def test_course_refund_survives_a_lost_response_and_fails_as_a_whole(monkeypatch):
    """The provider refunds only once. If the refund later fails, the money for every date is owed again."""
    async with online_shop(returning=True, refund_steps=[{"hours": 0, "percent": 100}], **TIMES) as shop:
        platform, provider, event = shop
        series = await create_weekly_series(platform, event=event, only_together=True)
        created = (
            await book(platform, booking_body([date["event"] for date in await dates_of(platform, series)]))
        ).json()
        links = [date["link"] for date in created["dates"]]
        payment = (await start_online_payment(platform, links[0]))["id"]
        assert provider.pay(payment)
        await send_payment_webhook(platform, payment)
        (checkout,), refund = provider.pages.values(), provider.refund

        async def all_dates_have(paid_minor):
            dates = [await fetch_registration(platform, link) for link in links]
            return all(date["payment"]["paid_minor"] == paid_minor for date in dates)

        async def lose_first_response(account, order):
            is_first = not checkout.refunds
            result = await refund(account, order)
            if is_first:
                raise OutcomeUnknown("no answer")
            return result

        await eventually(partial(all_dates_have, 2500))
        monkeypatch.setattr(provider, "refund", lose_first_response)
        await platform.public.post(f"/r/{links[0]}/dates/cancel", data={"key": new_idempotency_key()})
        await eventually(partial(all_dates_have, 0))
        (refund_id,) = checkout.refunds
        assert checkout.refunded_minor == 15000
        checkout.refunds[refund_id] = ProviderRefund(refund_id, RefundState.FAILED, "the card is closed")
        await send_payment_webhook(platform, payment)
        await eventually(partial(all_dates_have, 2500))
        assert list(checkout.refunds) == [refund_id]


async def test_course_mail_has_venue_payment_and_contact_details():
    async with running_platform() as platform:
        branding = {"contact": "clay@example.org", "imprint": "https://example.org/imprint"}
        assert (await platform.organizer.put("/v1/branding", json=branding)).is_success
        refund_terms = {"returning": True, "refund_steps": [{"hours": 0, "percent": 100}]}
        _, events = await create_course_series(platform, venue="The old mill", **refund_terms)
        assert (await book(platform, booking_body(events, payment="at_door"))).status_code == 200
        ((_, mail),) = mails(platform)
        text = " ".join(mail.get_body(("plain",)).get_content().split())
        for part in ("The old mill", "To pay at the door: €150", "Questions? Just reply."):
            assert part in text
        assert "clay@example.org" in mail["reply-to"]
        assert "refund" not in text
        assert "Imprint: https://example.org/imprint" in text


async def test_cancelled_date_is_excluded_from_the_course_total():
    async with running_platform() as platform:
        _, events = await create_course_series(platform)
        links = [
            date["link"]
            for date in (await book(platform, booking_body(events, payment="at_door"))).json()["dates"]
        ]
        assert (await platform.organizer.post(f"/v1/events/{events[0]}/cancel")).is_success
        for page in (f"/r/{links[0]}", f"/e/{events[0]}"):
            assert "cancelled the date on Tuesday 18\xa0March 2031" in (await platform.public.get(page)).text
        assert "Your other dates are not affected." in (await platform.public.get(f"/r/{links[0]}")).text
        page = (await platform.public.get(f"/r/{links[1]}")).text
        assert re.findall(r"(\d+ \w+) 2031, 19:00 Cancelled", main_text(page)) == ["18 March"]
        assert "€125" in page
        assert "€150" not in page
        assert "Give back all dates" in page
        remaining_booking = (await platform.public.get(f"/v1/registrations/{links[1]}/dates")).json()
        assert len(remaining_booking["dates"]) == 5
        assert remaining_booking["total_minor"] == 12500
        assert remaining_booking["due_minor"] == 12500
        path = f"/v1/registrations/{remaining_booking['dates'][0]['registration']}/dates/payments"
        assert (await platform.organizer.post(path, json={"amount_minor": 2500})).is_success
        page = (await platform.public.get(f"/r/{links[1]}")).text
        assert "All dates together: €125<" in page
        assert re.findall(r"€100 ([^<]+)", page) == ["to pay at the door for all dates"]
        paid = (await platform.organizer.post(path, json={"amount_minor": 10000})).json()
        assert [date["due_minor"] for date in paid["dates"]] == [0] * 5
        cancelled = await platform.public.post(
            f"/r/{links[1]}/dates/cancel", data={"key": new_idempotency_key()}
        )
        assert cancelled.status_code == 303, cancelled.text


async def test_booking_with_two_ticket_types_checks_capacity_only_on_chosen_dates():
    ticket_types = [
        {"key": key, "title": key.title(), "price": {"amount_minor": price_minor}}
        for key, price_minor in (("std", 2500), ("child", 1000))
    ]
    async with running_platform() as platform:
        event_fields = {"categories": ticket_types, "pools": [{"key": "main", "capacity": 2}]}
        series = await create_weekly_series(
            platform, event=await platform.open_event(**TIMES, **(PRICED | event_fields))
        )
        events = [date["event"] for date in await dates_of(platform, series)]
        page = f"/e/acme/{series}/dates"
        assert (await platform.register(events[0])).status_code == 201
        assert re.findall(r'name="n\.(\w+)"[^>]*max="2"', (await platform.public.get(page)).text) == [
            "std",
            "child",
        ]
        chosen = {"n.std": "1", "n.child": "1", f"d.{events[1]}": "1", f"d.{events[2]}": "1"}
        for invalid_selection, message in (
            ({f"d.{events[0]}": "1"}, "Tuesday 18\xa0March 2031, 19:00: only 1 left."),
            ({"n.std": "0", "n.child": ""}, "Please choose a ticket."),
        ):
            html = (await platform.public.get(page, params=chosen | invalid_selection)).text
            assert message in html
            assert 'name="email"' not in html
        html = (await platform.public.get(page, params=chosen)).text
        assert "1 × Std, 2 dates €50.00 1 × Child, 2 dates €20.00" in main_text(html)
        assert "Total €70.00" in main_text(html)
        booked = await platform.public.post(page, data=hidden_inputs(html) | ADA)
        assert "All dates together: €70<" in (await platform.public.get(booked.headers["location"])).text


async def test_course_refund_deadlines_count_from_the_first_date():
    steps = [{"hours": 168, "percent": 100}, {"hours": 24, "percent": 50}]
    async with running_platform() as platform:
        series, events = await create_course_series(platform, returning=True, refund_steps=steps)
        chosen = {"n.std": "1"} | {f"d.{event}": "1" for event in events}
        checkout_page = (await platform.public.get(f"/e/acme/{series}/dates", params=chosen)).text
        links = [
            date["link"]
            for date in (await book(platform, booking_body(events, payment="at_door"))).json()["dates"]
        ]
        for html in (
            checkout_page,
            *[
                (await platform.public.get(path)).text
                for path in (f"/e/{events[-1]}", f"/r/{links[-1]}/cancel")
            ],
        ):
            assert re.findall(r"refund until (\d+)\sMarch", html) == ["11", "17"]
        ids = [(await fetch_registration(platform, link))["id"] for link in links]
        paid = await platform.organizer.post(
            f"/v1/registrations/{ids[0]}/dates/payments", json={"amount_minor": 15000}
        )
        assert paid.is_success, paid.text
        wall_clock.move_to("2031-03-15T19:00", "UTC")
        assert (await cancellation_amounts(platform, f"/r/{links[-1]}"))["You get back"] == "€75.00"


async def test_excluded_date_keeps_its_registrations_and_is_off_sale_until_restored():
    async with running_platform() as platform:
        series, events = await create_course_series(platform)
        assert (await book(platform, booking_body(events, payment="at_door"))).json()["state"] == "confirmed"
        await platform.organizer.patch(f"/v1/series/{series}", json={"without": ["2031-03-25"]})
        await wait_for_series(platform, series)
        excluded = (await dates_of(platform, series))[1]
        assert (excluded["status"], excluded["taken"]) == ("closed", 1)
        for page in ("", "/dates", "/calendar.ics"):
            html = (await platform.public.get(f"/e/acme/{series}{page}")).text
            assert events[1] not in html, page
            assert "25 March" not in html.replace("\xa0", " "), page
        others = booking_body([events[0], *events[2:]], "Bo", payment="at_door")
        assert (await book(platform, others)).json()["state"] == "confirmed"
        await platform.organizer.patch(f"/v1/series/{series}", json={"without": []})
        await wait_for_series(platform, series)
        assert [date["status"] for date in await dates_of(platform, series)] == ["open"] * 6
        assert events[1] in (await platform.public.get(f"/e/acme/{series}/dates")).text


async def test_pay_at_door_booking_can_be_paid_online_from_any_date():
    async with online_shop(payment={"online": {}, "at_door": True}, **TIMES) as (platform, provider, event):
        series = await create_weekly_series(platform, event=event, only_together=True)
        events = [date["event"] for date in await dates_of(platform, series)]
        created = (await book(platform, booking_body(events, payment="at_door"))).json()
        links = [date["link"] for date in created["dates"]]
        first = (await fetch_registration(platform, links[0]))["id"]
        cash = {"amount_minor": 2500, "source": "by_hand"}
        assert (await platform.organizer.post(f"/v1/registrations/{first}/payments", json=cash)).is_success
        for link in (links[0], links[3]):
            assert "Pay €125 now for 5 dates" in (await platform.public.get(f"/r/{link}")).text
            assert (
                await platform.public.post(f"/r/{link}/pay", data={"key": new_idempotency_key()})
            ).status_code == 200
        payment = await start_online_payment(platform, links[1])
        before = len(mails(platform))
        notices_before = await notices_of(platform)
        assert (payment["amount_minor"], len(provider.pages)) == (12500, 1)
        assert provider.pay(payment["id"])
        assert (await platform.public.get(f"/r/{links[1]}/paid")).headers["location"].endswith("done=paid")
        assert (await platform.public.get(f"/v1/registrations/{links[0]}/dates")).json()["due_minor"] == 0
        ((_, mail),) = mails(platform)[before:]
        assert "We’ve received €125\r\n" in mail.get_body(("plain",)).get_content()
        assert await notices_of(platform) == notices_before


@pytest.mark.parametrize(("rebooked_count", "received"), [(1, ["€25.00"]), (2, [])])
async def test_payment_for_a_date_rebooked_during_checkout_is_not_applied_to_others(rebooked_count, received):
    async with online_shop(payment={"online": {}, "at_door": True}, **TIMES) as (platform, provider, event):
        series = await create_weekly_series(platform, event=event, changeable_until=2)
        events = [date["event"] for date in await dates_of(platform, series)]
        created = (await book(platform, booking_body(events[:2], payment="at_door"))).json()
        links = [date["link"] for date in created["dates"]]
        await platform.public.post(f"/r/{links[0]}/pay", data={"key": new_idempotency_key()})
        payment = await start_online_payment(platform, links[0])
        before = len(mails(platform))
        for link, target in zip(links[:rebooked_count], events[2:], strict=False):
            assert (await submit_date_change(platform, link, target)).status_code == 303
        assert provider.pay(payment["id"])
        assert (await platform.public.get(f"/r/{links[1]}/paid")).status_code == 303
        mail_text = " ".join(mail.get_body(("plain",)).get_content() for _, mail in mails(platform)[before:])
        assert [f"{amount}.00" for amount in re.findall(r"We’ve received (\S+)", mail_text)] == received


async def test_course_page_shows_the_total_price_per_ticket_type():
    async with running_platform() as platform:
        series, events = await create_course_series(platform)
        await set_price(platform, events[-1], price_minor=10000)
        page = (await platform.public.get(f"/e/acme/{series}")).text
        assert re.findall(r'"big">([^<]+)</span> (\w+)', page) == [
            ("€225", "Standard"),
            ("€594", "VIP"),
        ]
        assert "for all 6 dates" in page


async def book_three_of_six_dates(platform):
    """Book the first three of six dates, and return all event ids and the registration links."""
    event = await platform.open_event(**TIMES, **PRICED)
    series = await create_weekly_series(platform, event=event, changeable_until=24)
    events = [date["event"] for date in await dates_of(platform, series)]
    created = (await book(platform, booking_body(events[:3], payment="at_door"))).json()
    return events, [date["link"] for date in created["dates"]]


async def test_cancelling_all_dates_skips_a_date_that_has_begun():
    async with running_platform() as platform:
        _, links = await book_three_of_six_dates(platform)
        wall_clock.move_to("2031-03-18T19:30")
        cancelled = await platform.public.post(
            f"/r/{links[1]}/dates/cancel", data={"key": new_idempotency_key()}
        )
        assert cancelled.status_code == 303, cancelled.text
        statuses = [(await fetch_registration(platform, link))["status"] for link in links]
        assert statuses == ["confirmed", "cancelled", "cancelled"]


async def test_page_of_a_rebooked_date_includes_its_replacement():
    async with running_platform() as platform:
        events, links = await book_three_of_six_dates(platform)
        assert (await submit_date_change(platform, links[0], events[4])).status_code == 303
        page = (await platform.public.get(f"/r/{links[0]}")).text
        assert "All dates together: €75<" in page
        assert "Tuesday 15 April 2031, 19:00" in await fetch_page_text(platform, f"/r/{links[0]}/cancel")


async def test_booking_page_redirects_to_the_series_when_no_date_is_open():
    async with running_platform() as platform:
        event = await platform.open_event(**TIMES, **PRICED)
        series = await create_weekly_series(platform, event=event, rule="FREQ=WEEKLY;COUNT=2")
        for date in await dates_of(platform, series):
            assert (await platform.organizer.post(f"/v1/events/{date['event']}/close")).is_success
        response = await platform.public.get(f"/e/acme/{series}/dates")
        assert response.headers["location"].startswith(f"/e/acme/{series}?")


async def test_rescheduled_course_date_can_be_cancelled_individually():
    async with running_platform() as platform:
        _, events = await create_course_series(platform)
        created = (await book(platform, booking_body(events, payment="at_door"))).json()["dates"]
        moved = {"starts_at": "2031-03-27T19:00", "ends_at": "2031-03-27T21:00"}
        assert (await platform.organizer.patch(f"/v1/events/{events[1]}", json=moved)).is_success
        for date, is_allowed in ((created[2], False), (created[1], True)):
            assert (
                "Give back this date" in await fetch_page_text(platform, f"/r/{date['link']}/cancel")
            ) == is_allowed
            path = f"/v1/registrations/{date['link']}/cancel"
            key = {"idempotency-key": new_idempotency_key()}
            assert (await platform.public.post(path, json={}, headers=key)).is_success == is_allowed


async def test_organizer_cancelling_all_dates_keeps_the_past_ones():
    async with running_platform() as platform:
        _, events = await create_course_series(platform)
        created = (await book(platform, booking_body(events, payment="at_door"))).json()["dates"]
        path = f"/v1/registrations/{(await fetch_registration(platform, created[1]['link']))['id']}/dates"
        wall_clock.move_to("2031-03-20T12:00")
        response = await platform.organizer.post(f"{path}/cancel", json={})
        assert response.is_success, response.text
        statuses = [(await fetch_registration(platform, date["link"]))["status"] for date in created]
        assert statuses == ["confirmed", *["cancelled"] * 5]


async def test_cancelled_course_date_can_be_rebooked_to_an_added_date():
    async with running_platform() as platform:
        series, events = await create_course_series(platform)
        links = [
            date["link"]
            for date in (await book(platform, booking_body(events, payment="at_door"))).json()["dates"]
        ]
        first_id = (await fetch_registration(platform, links[0]))["id"]
        await platform.organizer.post(
            f"/v1/registrations/{first_id}/dates/payments", json={"amount_minor": 15000}
        )
        await platform.organizer.post(f"/v1/events/{events[1]}/cancel", json={})
        assert "No other date has room" in (await platform.public.get(f"/r/{links[1]}")).text
        added = await platform.organizer.patch(f"/v1/series/{series}", json={"dates": ["2031-06-03T19:00"]})
        assert added.status_code == 200, added.text
        await wait_for_series(platform, series)
        added_event = (await dates_of(platform, series))[-1]["event"]

        async def offered_events():
            return re.findall(r"date=(evt_\w+)", (await platform.public.get(f"/r/{links[1]}/date")).text)

        assert await eventually(offered_events) == [added_event]
        assert "/date?" not in (await platform.public.get(f"/r/{links[2]}")).text
        assert (await submit_date_change(platform, links[1], added_event)).status_code == 303
        dates = (await platform.public.get(f"/v1/registrations/{links[0]}/dates")).json()
        assert dates["dates"][-1]["event"] == added_event
        assert dates["total_minor"] == 15000
        assert dates["due_minor"] == 0


async def test_other_dates_unaffected_notice_is_shown_only_for_a_single_cancellation():
    async with running_platform() as platform:
        _, events = await create_course_series(platform)
        dates = (await book(platform, booking_body(events, payment="at_door"))).json()["dates"]
        has_notice = []
        for date in dates[-2:]:
            registration_id = (await platform.public.get(f"/v1/registrations/{date['link']}")).json()[
                "registration"
            ]["id"]
            path = f"/v1/registrations/{registration_id}/cancel"
            key = {"idempotency-key": new_idempotency_key()}
            assert (await platform.organizer.post(path, json={}, headers=key)).is_success
            has_notice.append(
                "Your other dates are not affected." in (await platform.public.get(f"/r/{date['link']}")).text
            )
        assert has_notice == [True, False]


async def test_booking_a_course_needs_a_linear_number_of_event_reads(monkeypatch):
    async with running_platform() as platform:
        series = await create_weekly_series(platform, rule="FREQ=DAILY;COUNT=40", only_together=True)
        events = [date["event"] for date in await dates_of(platform, series)]
        queries = platform.service.foundation.ports.queries
        read = AsyncMock(wraps=queries.event)
        monkeypatch.setattr(queries, "event", read)
        assert (await book(platform, booking_body(events))).status_code == 200
        assert len(events) == 40
        assert len(events) < read.await_count < 10 * len(events)


@pytest.mark.parametrize("scheduled_count", [1, 6])
async def test_process_that_cached_a_course_during_its_creation_sees_all_dates(monkeypatch, scheduled_count):
    async with running_platform() as platform:
        series, events = await create_course_series(platform)
        monkeypatch.setattr(limits, "BRANDING_FRESH_S", 3600.0)  # also the series cache's lifetime
        creator, reader = (SeriesStore(platform.externals.ports, platform.signer) for _ in range(2))
        complete = (await creator.find("acme", series)).value
        first, *later = complete.dates[:scheduled_count]
        incomplete = replace(complete, dates=[first, *(replace(date, event="") for date in later)])
        await creator.update("acme", series, lambda _: incomplete)
        assert await reader.get_cached("acme", series) == incomplete
        await creator.update("acme", series, lambda _: complete)
        for event_id in events:
            view = await platform.externals.ports.queries.event(event_id)
            assert list(await reader.course_events(view.event)) == events
