"""Tests for organizers' messages that are pinned (also shown on their recipients' order pages), and for
messages to all dates of a recurring event (series).

The harness has an event with three seats.
A guest holds a ticket of somebody else's order.
"""

import pytest

from tests.support.console.browsing import running_console
from tests.support.messaging.harness import SEND_NOW, message_harness
from tests.support.platform import order_body
from tests.support.series.priced_dates import TIMES
from tests.support.series.series import create_weekly_series, fetch_dates

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("frequent_polls")]
TEXTS = {"en": {"subject": "News", "text": "Hello {{ name }}, bring a **cup**. {{ join_url }}"}}
PINNED_HTML = "bring a <b>cup</b>"


async def order_page(platform, link):
    response = await platform.public.get(f"/r/{link}")
    assert response.status_code == 200
    return response.text


async def test_only_recipients_see_a_pinned_message_until_it_is_deleted():
    """Excluded guests and later buyers do not see the message.

    Waitlisted people see it without the join link.
    """
    async with message_harness(join_url="https://meet.example.org/secret-room") as harness:
        platform = harness.platform
        group_order = order_body("Ada", tickets=3)
        group_order["contact"]["name"] = "Ada & *Co*"
        group_order["seats"][1]["attendee"] = {"name": "Grace", "email": "grace@example.org"}
        ada = (await platform.register(harness.event, group_order)).json()
        waitlisted_link = (await platform.register(harness.event, order_body("Bob"))).json()["link"]
        message = (await harness.create_message(texts=TEXTS, pinned=True, guests=False, send=SEND_NOW))[
            "message"
        ]["id"]
        await harness.wait_until_ended(message)
        later_link = (await platform.register(harness.event, order_body("Eve"))).json()["link"]
        registration = await platform.ledger.registration(ada["registration"]["id"])
        guest_link = platform.signer.ticket_link(
            registration.id, registration.items[1].number, registration.items[1].holder
        )
        for link in (ada["link"], f"{ada['link']}/tickets"):
            assert f"Hello Ada &amp; *Co*, {PINNED_HTML}" in await order_page(platform, link)
        html = await order_page(platform, waitlisted_link)
        assert PINNED_HTML in html and "secret-room" not in html
        assert PINNED_HTML not in await order_page(platform, later_link) + await order_page(
            platform, guest_link
        )
        await platform.organizer.delete(f"{harness.path}/{message}")
        assert PINNED_HTML not in await order_page(platform, ada["link"])
        await harness.wait_until_ended(
            (await harness.create_message(texts=TEXTS, pinned=True, send=SEND_NOW))["message"]["id"]
        )
        assert f"Hello Grace, {PINNED_HTML}" in await order_page(platform, guest_link)


async def test_a_message_to_a_series_is_mailed_once_and_pinned_at_every_date():
    """Cancelled dates and other events are left out."""
    async with message_harness(**TIMES) as harness:
        platform = harness.platform
        events = [
            date["event"]
            for date in await fetch_dates(platform, await create_weekly_series(platform, event=harness.event))
        ]
        links = [
            (await platform.register(events[index], order_body(name))).json()["link"]
            for index, name in ((0, "Ada"), (2, "Ada"), (3, "Bob"), (4, "Eve"))
        ]
        await platform.organizer.post(f"/v1/events/{events[4]}/cancel")
        await platform.register(await platform.open_event(slug="other"), order_body("Zoe"))
        await harness.wait_until_ended(
            (await harness.create_message(texts=TEXTS, pinned=True, dates="upcoming", send=SEND_NOW))[
                "message"
            ]["id"]
        )
        assert harness.received_texts().keys() == {"ada", "bob"}
        assert [PINNED_HTML in await order_page(platform, link) for link in links] == [
            True,
            True,
            True,
            False,
        ]


async def test_console_counts_recipients_of_all_dates_and_saves_pin_and_date_options():
    """The action "send" shows a confirmation page, and "sure" confirms.

    The estimate counts Ada once per date.
    """
    async with running_console() as (platform, _, sign_in):
        events = [date["event"] for date in await fetch_dates(platform, await create_weekly_series(platform))]
        member = await sign_in()
        for event in events[1:3]:
            await platform.register(event, order_body("Ada"))
        await member.open(f"/console/events/{events[0]}/messages/new")
        form = {"subject.en": "News", "text.en": "Hello", "pinned": "1", "dates": "all"}
        assert "up to 2 people" in await member.send(form | {"action": "send"})
        assert "All dates" in await member.send(form | {"action": "sure"})
        (message,) = (await platform.organizer.get(f"/v1/events/{events[0]}/messages")).json()["items"]
        assert (message["pinned"], message["dates"]) == (True, "all")
