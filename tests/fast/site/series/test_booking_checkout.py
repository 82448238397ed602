"""The checkout and order page for a booking of several dates."""

import re

import pytest

from tests.support.console.browsing import mails
from tests.support.house import a_house, person
from tests.support.payments.shop import a_shop
from tests.support.series.bookings import book, booking
from tests.support.series.courses import ADA, a_course, hidden
from tests.support.series.date_changes import registration, take
from tests.support.series.priced_dates import PRICED, TIMES
from tests.support.series.series import a_series, dates
from tests.support.site.order_page import read, words_on
from tests.support.spots import THEATRE, party

pytestmark = pytest.mark.usefixtures("nothing_is_cached")


async def test_the_summary_has_a_line_for_each_person_and_names_the_tax():
    """One person booking six dates is shown as one ticket, not six."""
    taxed = PRICED["categories"][0] | {"tax_percent": 19}
    async with a_house() as house:
        series, _ = await a_course(house, categories=[taxed])
        page = await read(house, f"/e/acme/{series}/dates?n.std=1")
        assert "Tickets Details Payment Your details" in page
        assert "1 × Standard, 6 dates €150.00 Total incl. VAT €150.00" in page


async def test_going_back_to_the_dates_keeps_the_details_without_a_script():
    """Switching the language also keeps the step and the selection."""
    async with a_house() as house:
        series = await a_series(house, event=await house.open_event(**TIMES, **PRICED))
        first, second, *_ = (f"d.{occurrence['event']}" for occurrence in await dates(house, series))
        path = f"/e/acme/{series}/dates"
        chosen = hidden((await house.public.get(path)).text) | {"n.std": "1", first: "1"}
        german = (await house.public.get(path, params=chosen | {"lang": "de"})).text
        assert re.findall(r'name="(d\.\w+)"[^>]* checked', german) == [first]
        details = (await house.public.get(path, params=chosen | {"step": "details"})).text
        dates_page = (await house.public.post(path, data=hidden(details) | ADA | {"redraw": "tickets"})).text
        assert re.findall(r'name="(d\.\w+)"[^>]* checked', dates_page) == [first]
        chosen = hidden(dates_page) | {"n.std": "2", second: "1", "step": "details"}
        details = (await house.public.post(path, data=chosen)).text
        assert re.search(r'name="email"[^>]*value="ada@example.org"', details)
        assert "2 × Standard €50.00" in words_on(details)
        assert (await house.public.post(path, data=hidden(details) | ADA)).status_code == 303


async def test_a_form_that_is_changed_after_ordering_asks_before_it_orders_again():
    """Going back restores the form's key."""
    async with a_house() as house:
        series, _ = await a_course(house)
        path = f"/e/acme/{series}/dates"
        form = hidden((await house.public.get(f"{path}?n.std=1")).text) | ADA
        assert (await house.public.post(path, data=form)).status_code == 303
        other = ADA | {"name": "Bo", "email": "bo@example.org"}
        warning = await house.public.post(path, data=form | other)
        assert "already ordered" in warning.text
        assert (await house.public.post(path, data=hidden(warning.text) | other)).status_code == 303


@pytest.mark.parametrize(("prefix", "name"), [("/e", "id"), ("/series", "slug")])
async def test_a_reloaded_form_asks_before_the_same_address_books_again(prefix, name):
    """A reloaded form has a new idempotency key, so the warning must not link to the first order."""
    async with a_shop(**TIMES) as (house, _, event):
        series = (await house.organizer.get(f"/v1/series/{await a_series(house, event=event)}")).json()
        path = f"{prefix}/acme/{series[name]}/dates"

        async def new_form(email):
            page = await house.public.get(f"{path}?all=1&n.std=1")
            return hidden(page.text) | {"name": "Ada", "email": email, "payment": "online"}

        form = await new_form("ada@example.org")
        payment = (await house.public.post(path, data=form)).headers["location"]
        reloaded = await new_form("Ada@example.org")
        warning = await house.public.post(path, data=reloaded)
        assert warning.status_code == 409
        assert "You already ordered with this address at" in warning.text
        assert "/r/" not in warning.text
        assert (await house.public.post(path, data=form)).headers["location"] == payment
        assert (await house.public.post(path, data=await new_form("bo@example.org"))).status_code == 303
        second = await house.public.post(path, data=reloaded | hidden(warning.text))
        assert second.headers["location"] != payment


async def test_a_changed_form_with_the_same_address_asks_only_once():
    async with a_house() as house:
        series, _ = await a_course(house)
        path = f"/e/acme/{series}/dates"
        form = hidden((await house.public.get(f"{path}?n.std=1")).text) | ADA
        assert (await house.public.post(path, data=form)).status_code == 303
        renamed = ADA | {"name": "Ada King"}
        warning = await house.public.post(path, data=form | renamed)
        assert "already ordered" in warning.text
        assert (await house.public.post(path, data=hidden(warning.text) | renamed)).status_code == 303


async def test_the_page_of_a_paid_course_leads_with_the_whole_amount():
    """The confirmation mail offers to add the dates to a calendar, not to update them."""
    async with a_house() as house:
        _, events = await a_course(house)
        link = (await book(house, booking(events, payment="at_door"))).json()["dates"][0]["link"]
        text = mails(house)[-1][1].get_body(("plain",)).get_content()
        path = f"/v1/registrations/{(await registration(house, link))['id']}/dates/payments"
        assert (await house.organizer.post(path, json={"amount_minor": 15000})).is_success
        page = await read(house, f"/r/{link}")
        assert re.findall(r"(€\d+) paid", page) == ["€150"]
        assert ("For all 6 dates" in page, "this date only" in page) == (True, False)
        assert ("To add the dates to your calendar" in text, "To update" in text) == (True, False)


async def test_an_unpaid_booking_counts_the_tickets_of_all_dates():
    async with a_shop(**TIMES) as (house, _, event):
        first, second, *_ = await dates(house, await a_series(house, event=event))
        body = booking([first["event"], second["event"]])
        for occurrence in body["dates"]:
            occurrence["seats"] = [{"category": "std"}] * 2
        link = (await book(house, body)).json()["dates"][0]["link"]
        assert re.search(r"Please pay €100 .* Your 4 tickets", await read(house, f"/r/{link}"))


async def test_page_of_a_rebooked_registration_says_moved_instead_of_cancelled():
    async with a_house() as house:
        first, second, *_ = await dates(house, await a_series(house, changeable_until=24))
        link = (await house.register(first["event"], person("Ada", 2))).json()["link"]
        assert (await take(house, link, second["event"])).status_code == 303
        page = await read(house, f"/r/{link}")
        assert "Your tickets have moved Your new date" in page
        assert "cancelled" not in page.lower()


async def test_the_mail_and_the_page_name_the_seats_of_each_date():
    """The seats of the first date may be somebody else's on the second."""
    async with a_house() as house:
        await house.adopted()
        event = await house.open_event(**TIMES, **THEATRE, payment={"at_door": True})
        first, second, *_ = await dates(house, await a_series(house, event=event))
        await house.register(second["event"], party("Bo", *(f"A/{seat}" for seat in range(1, 9))))
        link = (await book(house, booking([first["event"], second["event"]]))).json()["dates"][0]["link"]
        ((_, mail),) = mails(house)
        parts = [mail.get_body((kind,)).get_content() for kind in ("plain", "html")]
        for text in (*parts, await read(house, f"/r/{link}")):
            assert re.search(r"Row A, seat.*25\sMarch.*Row B, seat", text, re.DOTALL)


async def test_dates_with_different_titles_are_offered_by_title():
    """Otherwise every evening of a film week is sold as the first film."""
    async with a_house() as house:
        series = await a_series(house, event=await house.open_event(title="Film week", **TIMES, **PRICED))
        first, second, *_ = (occurrence["event"] for occurrence in await dates(house, series))
        for event, title in (first, "Metropolis"), (second, "Nosferatu"):
            renamed = await house.organizer.patch(f"/v1/events/{event}", json={"title": title})
            assert renamed.is_success, renamed.text
        for path in "", "/dates", f"/dates?n.std=1&d.{second}=1":
            page = await read(house, f"/e/acme/{series}{path}")
            assert re.search(r"Film week.*25\sMar[^:]*:00\W+Nosferatu", page), page
        assert "Metropolis" not in page
