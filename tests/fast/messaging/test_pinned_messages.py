"""Tests for messages that are pinned to their recipients' order pages, and for messages to all dates of a
series.
"""

import pytest

from tests.support.console.browsing import a_console
from tests.support.house import person
from tests.support.messaging.office import NOW, an_office
from tests.support.series.priced_dates import TIMES
from tests.support.series.series import a_series, dates

pytestmark = pytest.mark.usefixtures("frequent_polls")
TEXTS = {"en": {"subject": "News", "text": "Hello {{ name }}, bring a **cup**. {{ join_url }}"}}
PINNED = "bring a <b>cup</b>"


async def page(house, link):
    response = await house.public.get(f"/r/{link}")
    assert response.status_code == 200
    return response.text


async def test_only_recipients_see_a_pinned_message_until_it_is_deleted():
    """Excluded guests and later buyers do not see the message.

    Waitlisted people see it without the join link.
    """
    async with an_office(join_url="https://meet.example.org/secret-room") as office:
        house, party = office.house, person("Ada", seats=3)
        party["contact"]["name"] = "Ada & *Co*"
        party["seats"][1]["attendee"] = {"name": "Grace", "email": "grace@example.org"}
        ada = (await house.register(office.event, party)).json()
        waiting = (await house.register(office.event, person("Bob"))).json()["link"]
        message = (await office.write(texts=TEXTS, pinned=True, guests=False, send=NOW))["message"]["id"]
        await office.ended(message)
        later = (await house.register(office.event, person("Eve"))).json()["link"]
        registration = await house.ledger.registration(ada["registration"]["id"])
        guest = house.signer.seat_link(
            registration.id, registration.seats[1].number, registration.seats[1].holder
        )
        for link in (ada["link"], f"{ada['link']}/tickets"):
            assert f"Hello Ada &amp; *Co*, {PINNED}" in await page(house, link)
        html = await page(house, waiting)
        assert PINNED in html and "secret-room" not in html
        assert PINNED not in await page(house, later) + await page(house, guest)
        await house.organizer.delete(f"{office.path}/{message}")
        assert PINNED not in await page(house, ada["link"])
        await office.ended((await office.write(texts=TEXTS, pinned=True, send=NOW))["message"]["id"])
        assert f"Hello Grace, {PINNED}" in await page(house, guest)


async def test_a_message_to_a_series_is_mailed_once_and_pinned_at_every_date():
    """Cancelled dates and other events are left out."""
    async with an_office(**TIMES) as office:
        house = office.house
        events = [date["event"] for date in await dates(house, await a_series(house, event=office.event))]
        links = [
            (await house.register(events[index], person(name))).json()["link"]
            for index, name in ((0, "Ada"), (2, "Ada"), (3, "Bob"), (4, "Eve"))
        ]
        await house.organizer.post(f"/v1/events/{events[4]}/cancel")
        await house.register(await house.open_event(slug="other"), person("Zoe"))
        await office.ended(
            (await office.write(texts=TEXTS, pinned=True, dates="upcoming", send=NOW))["message"]["id"]
        )
        assert office.told().keys() == {"ada", "bob"}
        assert [PINNED in await page(house, link) for link in links] == [True, True, True, False]


async def test_console_counts_recipients_of_all_dates_and_saves_pin_and_date_options():
    async with a_console() as (house, _, browser):
        events, member = (
            [date["event"] for date in await dates(house, await a_series(house))],
            await browser(),
        )
        for event in events[1:3]:
            await house.register(event, person("Ada"))
        await member.open(f"/console/events/{events[0]}/messages/new")
        form = {"subject.en": "News", "text.en": "Hello", "pinned": "1", "dates": "all"}
        assert "up to 2 people" in await member.send(form | {"action": "send"})
        assert "All dates" in await member.send(form | {"action": "sure"})
        (message,) = (await house.organizer.get(f"/v1/events/{events[0]}/messages")).json()["items"]
        assert (message["pinned"], message["dates"]) == (True, "all")
