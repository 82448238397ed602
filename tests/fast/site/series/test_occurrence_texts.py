"""What attendees read about their dates when these are cancelled, changed, full or over."""

import re

import pytest

from tests.support.clock import wall_clock
from tests.support.house import a_house, person, strong_key
from tests.support.payments.shop import TERMS as ONLINE
from tests.support.payments.shop import a_shop, begun, bought, eventually, noticed
from tests.support.series.bookings import book, booking
from tests.support.series.course_transfers import booked
from tests.support.series.courses import a_course
from tests.support.series.date_changes import take
from tests.support.series.passes import a_card, a_sale, act
from tests.support.series.passes import book as visit
from tests.support.series.priced_dates import PRICED, TIMES
from tests.support.series.series import a_series, dates
from tests.support.site.order_page import sums
from veltrix.commands.booked_occurrences import decrypt_contact
from veltrix.encoding.encryption import DateBefore

pytestmark = pytest.mark.usefixtures("nothing_is_cached")


async def read(house, path):
    """A page."""
    return (await house.public.get(path)).text


def wait_until(house, local):
    """Let the clock show a local time."""
    wall_clock.freeze(local)


async def single_dates(house, **changes):
    """A series whose dates are sold alone, and its events."""
    series = await a_series(house, event=await house.open_event(**TIMES, **PRICED), **changes)
    return series, [each["event"] for each in await dates(house, series)]


async def test_a_course_by_transfer_has_one_amount_to_pay():
    """Its pages do not ask for the price of their own date too."""
    async with a_house() as house:
        own, _, _ = await booked(house)
        assert sums(await read(house, own)) == {"To pay": "€150.00"}


async def test_a_full_course_offers_no_waitlist():
    """Nobody could join it."""
    async with a_house() as house:
        series, events = await a_course(house, pools=[{"key": "main", "capacity": 1}], waitlist={"size": 5})
        assert (await book(house, booking(events, payment="at_door"))).is_success
        page = await read(house, f"/e/acme/{series}")
        assert ("The course is full." in page, "Waitlist" in page) == (True, False)
        assert "Waitlist" not in await read(house, f"/e/{events[1]}")


async def test_a_course_says_that_it_has_begun_or_is_over():
    """It offers no places then, and nobody is sent to the door of a date that is over."""
    async with a_house() as house:
        series, events = await a_course(house)
        link = (await book(house, booking(events, payment="at_door"))).json()["dates"][-1]["link"]
        for local in ("2031-03-19T12:00", "2031-04-22T20:00"):
            wait_until(house, local)
            page = await read(house, f"/e/acme/{series}")
            assert ("The course has already started" in page, " left<" in page) == (True, False)
        wait_until(house, "2031-06-01T12:00")
        page = await read(house, f"/e/acme/{series}")
        assert ("no more dates" in page, "already started" in page, "planned" in page) == (True, False, False)
        assert "at the door" not in await read(house, f"/r/{link}?all=1")


async def test_the_calendar_of_a_series_without_dates_begins_with_what_comes_next():
    """That is the next cancelled date, and afterwards there is no calendar."""
    async with a_house() as house:
        series, events = await single_dates(house)
        for each in events[1:]:
            assert (await house.organizer.post(f"/v1/events/{each}/cancel")).is_success
        for local, month in (("2031-03-19T12:00", ["March"]), ("2031-06-01T12:00", [])):
            wait_until(house, local)
            page = await read(house, f"/e/acme/{series}")
            assert re.findall(r'(?s)id="month".*?<h2>([^<]+)', page.replace("\xa0", " ")) == month


async def test_people_take_their_money_back_for_a_cancelled_date():
    """The organizer did not give it back to everybody. Nobody has it for a date that takes place."""
    async with a_house() as house:
        _, events = await single_dates(house)
        made = (await house.register(events[0], person("Ada", payment="at_door"))).json()
        own, paid = f"/r/{made['link']}", {"amount_minor": 2500, "source": "transfer"}
        await house.organizer.post(f"/v1/registrations/{made['registration']['id']}/payments", json=paid)
        await house.public.post(f"{own}/money-back", data={"key": strong_key()})
        assert "You get back" not in sums(await read(house, own))
        assert (await house.organizer.post(f"/v1/events/{events[0]}/cancel")).is_success
        page = await read(house, own)
        assert ("Choose another date" in page, "Get €25 back" in page) == (True, True)
        assert "yet to decide" not in page
        for _ in range(2):
            assert (await house.public.post(f"{own}/money-back", data={"key": strong_key()})).is_redirect
        page = await read(house, own)
        assert sums(page)["You get back"] == "€25.00"
        assert ("Which account should it go to?" in page, "/money-back" in page) == (True, False)


async def test_money_that_was_paid_online_for_a_cancelled_date_goes_back_by_itself():
    """Once somebody asks for it."""
    async with a_shop(**TIMES) as (house, provider, event):
        await a_series(house, event=event)
        _, link = await bought(house, event)
        payment = await begun(house, link)
        assert provider.pay(payment["id"])
        await noticed(house, payment["id"])

        async def shows(label):
            return label in sums(await read(house, f"/r/{link}"))

        await eventually(lambda: shows("Paid"))
        assert (await house.organizer.post(f"/v1/events/{event}/cancel")).is_success
        assert (await house.public.post(f"/r/{link}/money-back", data={"key": strong_key()})).is_redirect
        await eventually(lambda: shows("Refunded"))


async def test_the_organizer_decides_about_the_money_for_a_single_event():
    """There is no other date to choose instead."""
    async with a_house() as house:
        event = await house.open_event(**TIMES, **PRICED)
        made = (await house.register(event, person("Ada", payment="at_door"))).json()
        own, path = f"/r/{made['link']}", f"/v1/registrations/{made['registration']['id']}/payments"
        await house.organizer.post(path, json={"amount_minor": 2500})
        assert (await house.organizer.post(f"/v1/events/{event}/cancel")).is_success
        await house.public.post(f"{own}/money-back", data={"key": strong_key()})
        assert "yet to decide" in await read(house, own)


async def test_a_visit_leads_to_its_card_and_says_that_it_is_there_again():
    """If it was given back, and if its date was cancelled."""
    async with a_house() as house:
        series, sale = await a_sale(house)
        assert ">All dates<" in await read(house, f"/e/{sale}")
        card, events = await a_card(house, sale), [each["event"] for each in await dates(house, series)]
        links = [(await visit(house, card, each)).json()["link"] for each in events[:2]]
        page = await read(house, f"/r/{links[0]}")
        assert (f"/r/{card}?" in page, "is back on your pass" in page) == (True, False)
        assert (await act(house, links[0], "cancel")).is_success
        assert (await house.organizer.post(f"/v1/events/{events[1]}/cancel")).is_success

        async def are_back():
            return all(["is back on your pass" in await read(house, f"/r/{each}") for each in links])

        await eventually(are_back)
        assert "Cancel it" not in await read(house, f"/r/{links[1]}")


async def test_another_date_knows_which_one_it_replaces():
    """For its mails, also after a second change. It was booked with no others."""
    async with a_house() as house:
        _, events = await single_dates(house, changeable_until=24)
        link = (await house.register(events[0], person("Ada", payment="at_door"))).json()["link"]
        for event, before in ((events[1], "2031-03-18T19:00"), (events[2], "2031-03-25T19:00")):
            link = (await take(house, link, event)).headers["location"].split("/r/")[1].partition("?")[0]
            made = (await house.public.get(f"/v1/registrations/{link}")).json()["registration"]
            contact = await decrypt_contact(
                house.service.base.ports.vault, await house.ledger.registration(made["id"])
            )
            assert contact.instead_of == DateBefore(before, booked=False)


async def test_a_held_date_that_was_given_back_leads_to_the_payment_for_the_others():
    """Its page has their sum."""
    async with a_shop() as (house, _, _):
        series = await a_series(house, event=await house.open_event(slug="clay", **TIMES, **ONLINE))
        events = [each["event"] for each in await dates(house, series)][:3]
        links = [each["link"] for each in (await book(house, booking(events))).json()["dates"]]
        assert (await act(house, links[0], "cancel")).is_success
        page = await read(house, f"/r/{links[0]}")
        assert (f"/r/{links[1]}/pay" in page, "now for 2 dates" in page) == (True, True)


async def test_the_door_learns_the_date_of_a_ticket_for_another_one():
    """All dates have the same title."""
    async with a_house() as house:
        _, events = await single_dates(house)
        made = (await house.register(events[1], person("Ada", payment="at_door"))).json()
        scan = {"scan_id": "a", "ticket": made["registration"]["seats"][0]["ticket"]}
        refused = await house.organizer.post(f"/v1/events/{events[0]}/check-ins", json=scan)
        assert refused.json()["other_event"]["starts_at"] == "2031-03-25T19:00"
