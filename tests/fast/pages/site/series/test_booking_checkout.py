"""Tests the checkout and the order page for a booking of several dates of a series.

The sample series has six weekly €25 dates; as a course, they are sold only together. In the form, `n.std` is
the number of standard tickets, `d.<event>` selects a date, and `redraw=tickets` goes back to the first step.
"""

import re

import pytest

from tests.support.console.browsing import mails
from tests.support.payments.shop import online_shop
from tests.support.platform import order_body, running_platform
from tests.support.seats import THEATRE, party
from tests.support.series.bookings import book, booking_body
from tests.support.series.courses import ADA, create_course_series, hidden_inputs
from tests.support.series.date_changes import fetch_registration, submit_date_change
from tests.support.series.priced_dates import PRICED, TIMES
from tests.support.series.series import create_weekly_series, fetch_dates
from tests.support.site.order_page import fetch_page_text, main_text

pytestmark = pytest.mark.usefixtures("nothing_is_cached")


async def test_the_summary_has_a_line_for_each_person_and_names_the_tax():
    """One person booking six dates is shown as one ticket, not six."""
    taxed = PRICED["categories"][0] | {"tax_percent": 19}
    async with running_platform() as platform:
        series, _ = await create_course_series(platform, categories=[taxed])
        page = await fetch_page_text(platform, f"/e/acme/{series}/dates?n.std=1")
        assert "Tickets Details Payment Your details" in page
        assert "1 × Standard, 6 dates €150.00 Total incl. VAT €150.00" in page


async def test_going_back_to_the_dates_keeps_the_details_without_a_script():
    """Switching the language also keeps the step and the selection."""
    async with running_platform() as platform:
        series = await create_weekly_series(platform, event=await platform.open_event(**TIMES, **PRICED))
        first, second, *_ = (f"d.{occurrence['event']}" for occurrence in await fetch_dates(platform, series))
        path = f"/e/acme/{series}/dates"
        chosen = hidden_inputs((await platform.public.get(path)).text) | {"n.std": "1", first: "1"}
        german = (await platform.public.get(path, params=chosen | {"lang": "de"})).text
        assert re.findall(r'name="(d\.\w+)"[^>]* checked', german) == [first]
        details = (await platform.public.get(path, params=chosen | {"step": "details"})).text
        dates_page = (
            await platform.public.post(path, data=hidden_inputs(details) | ADA | {"redraw": "tickets"})
        ).text
        assert re.findall(r'name="(d\.\w+)"[^>]* checked', dates_page) == [first]
        chosen = hidden_inputs(dates_page) | {"n.std": "2", second: "1", "step": "details"}
        details = (await platform.public.post(path, data=chosen)).text
        assert re.search(r'name="email"[^>]*value="ada@example.org"', details)
        assert "2 × Standard €50.00" in main_text(details)
        assert (await platform.public.post(path, data=hidden_inputs(details) | ADA)).status_code == 303


async def test_resubmitting_a_changed_form_warns_before_a_second_order():
    """The browser's back button restores the form with its used idempotency key."""
    async with running_platform() as platform:
        series, _ = await create_course_series(platform)
        path = f"/e/acme/{series}/dates"
        form = hidden_inputs((await platform.public.get(f"{path}?n.std=1")).text) | ADA
        assert (await platform.public.post(path, data=form)).status_code == 303
        other = ADA | {"name": "Bo", "email": "bo@example.org"}
        warning = await platform.public.post(path, data=form | other)
        assert "already ordered" in warning.text
        assert (await platform.public.post(path, data=hidden_inputs(warning.text) | other)).status_code == 303


@pytest.mark.parametrize(("prefix", "name"), [("/e", "id"), ("/series", "slug")])
async def test_a_reloaded_form_asks_before_the_same_address_books_again(prefix, name):
    """A reloaded form has a new idempotency key, so the warning must not link to the first order."""
    async with online_shop(**TIMES) as (platform, _, event):
        series = (
            await platform.organizer.get(f"/v1/series/{await create_weekly_series(platform, event=event)}")
        ).json()
        path = f"{prefix}/acme/{series[name]}/dates"

        async def new_form(email):
            page = await platform.public.get(f"{path}?all=1&n.std=1")
            return hidden_inputs(page.text) | {"name": "Ada", "email": email, "payment": "online"}

        form = await new_form("ada@example.org")
        payment = (await platform.public.post(path, data=form)).headers["location"]
        reloaded = await new_form("Ada@example.org")
        warning = await platform.public.post(path, data=reloaded)
        assert warning.status_code == 409
        assert "You already ordered with this address at" in warning.text
        assert "/r/" not in warning.text
        assert (await platform.public.post(path, data=form)).headers["location"] == payment
        assert (await platform.public.post(path, data=await new_form("bo@example.org"))).status_code == 303
        second = await platform.public.post(path, data=reloaded | hidden_inputs(warning.text))
        assert second.headers["location"] != payment


async def test_a_changed_form_with_the_same_address_asks_only_once():
    async with running_platform() as platform:
        series, _ = await create_course_series(platform)
        path = f"/e/acme/{series}/dates"
        form = hidden_inputs((await platform.public.get(f"{path}?n.std=1")).text) | ADA
        assert (await platform.public.post(path, data=form)).status_code == 303
        renamed = ADA | {"name": "Ada King"}
        warning = await platform.public.post(path, data=form | renamed)
        assert "already ordered" in warning.text
        assert (
            await platform.public.post(path, data=hidden_inputs(warning.text) | renamed)
        ).status_code == 303


async def test_page_of_a_paid_course_shows_the_total_of_all_dates():
    """The confirmation mail offers to add the dates to a calendar, not to update them."""
    async with running_platform() as platform:
        _, events = await create_course_series(platform)
        link = (await book(platform, booking_body(events, payment="at_door"))).json()["dates"][0]["link"]
        text = mails(platform)[-1][1].get_body(("plain",)).get_content()
        path = f"/v1/registrations/{(await fetch_registration(platform, link))['id']}/dates/payments"
        assert (await platform.organizer.post(path, json={"amount_minor": 15000})).is_success
        page = await fetch_page_text(platform, f"/r/{link}")
        assert re.findall(r"(€\d+) paid", page) == ["€150"]
        assert "For all 6 dates" in page
        assert "this date only" not in page
        assert "To add the dates to your calendar" in text
        assert "To update" not in text


async def test_an_unpaid_booking_counts_the_tickets_of_all_dates():
    async with online_shop(**TIMES) as (platform, _, event):
        first, second, *_ = await fetch_dates(platform, await create_weekly_series(platform, event=event))
        body = booking_body([first["event"], second["event"]])
        for occurrence in body["dates"]:
            occurrence["seats"] = [{"category": "std"}] * 2
        link = (await book(platform, body)).json()["dates"][0]["link"]
        assert re.search(r"Please pay €100 .* Your 4 tickets", await fetch_page_text(platform, f"/r/{link}"))


async def test_page_of_a_rebooked_registration_says_moved_instead_of_cancelled():
    async with running_platform() as platform:
        first, second, *_ = await fetch_dates(
            platform, await create_weekly_series(platform, changeable_until=24)
        )
        link = (await platform.register(first["event"], order_body("Ada", 2))).json()["link"]
        assert (await submit_date_change(platform, link, second["event"])).status_code == 303
        page = await fetch_page_text(platform, f"/r/{link}")
        assert "Your tickets have moved Your new date" in page
        assert "cancelled" not in page.lower()


async def test_the_mail_and_the_page_name_the_seats_of_each_date():
    """Row A is taken on the second date, so the buyer has a different seat there."""
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        event = await platform.open_event(**TIMES, **THEATRE, payment={"at_door": True})
        first, second, *_ = await fetch_dates(platform, await create_weekly_series(platform, event=event))
        await platform.register(second["event"], party("Bo", *(f"A/{seat}" for seat in range(1, 9))))
        link = (await book(platform, booking_body([first["event"], second["event"]]))).json()["dates"][0][
            "link"
        ]
        ((_, mail),) = mails(platform)
        parts = [mail.get_body((kind,)).get_content() for kind in ("plain", "html")]
        for text in (*parts, await fetch_page_text(platform, f"/r/{link}")):
            assert re.search(r"Row A, seat.*25\sMarch.*Row B, seat", text, re.DOTALL)


async def test_dates_with_different_titles_are_offered_by_title():
    """Otherwise every evening of a film week is sold as the first film."""
    async with running_platform() as platform:
        series = await create_weekly_series(
            platform, event=await platform.open_event(title="Film week", **TIMES, **PRICED)
        )
        first, second, *_ = (occurrence["event"] for occurrence in await fetch_dates(platform, series))
        for event, title in (first, "Metropolis"), (second, "Nosferatu"):
            renamed = await platform.organizer.patch(f"/v1/events/{event}", json={"title": title})
            assert renamed.is_success, renamed.text
        for path in "", "/dates", f"/dates?n.std=1&d.{second}=1":
            page = await fetch_page_text(platform, f"/e/acme/{series}{path}")
            assert re.search(r"Film week.*25\sMar[^:]*:00\W+Nosferatu", page), page
        assert "Metropolis" not in page
