"""Tests of what buyers and attendees read when a workshop is added to a paid order."""

import re

import pytest

from tests.support.invoices.business import ADDRESS, invoicing_platform, post_payment, request_invoice
from tests.support.matrix.shop import Client
from tests.support.money_stories.in_process import run_in_process
from tests.support.platform import EVENT, order_body, running_platform
from tests.support.site.order_page import fetch_page_text
from tests.support.site.purchases import SUMMIT, SUMMIT_ORDER

pytestmark = pytest.mark.usefixtures("nothing_is_cached")

ORDER = order_body() | {
    "seats": [
        SUMMIT_ORDER["seats"][0],
        {"category": "std", "attendee": {"name": "Bob", "email": "bob@example.org"}},
    ]
}
"""Ada pays €290 for herself, €90 for her workshop, and €390 for Bob."""
TOTAL_MINOR = 77_000
WORKSHOP_FOR_BOB = {"seat": 2, "category": "slots", "slot": "welding/1"}


async def test_no_slot_is_offered_to_a_ticket_that_has_no_time_for_any():
    async with running_platform() as platform:
        link = (await platform.register(await platform.open_event(**SUMMIT), ORDER)).json()["link"]
        assert re.findall(r"add=(\d)", (await platform.public.get(f"/r/{link}")).text) == ["2"]


async def test_a_cancellation_says_how_much_of_the_refund_pays_for_an_unpaid_workshop():
    async with running_platform() as platform:
        event = await platform.open_event(**SUMMIT, refund_steps=[{"hours": 0, "percent": 100}])
        order = (await platform.register(event, ORDER)).json()
        await post_payment(platform, order["registration"]["id"], TOTAL_MINOR)
        await platform.public.post(f"/v1/registrations/{order['link']}/addons", json=WORKSHOP_FOR_BOB)
        text = await fetch_page_text(platform, f"/r/{order['link']}/cancel")
        outcomes = re.findall(r"(You get \S+ back|get a refund)(.*?)Keep everything", text)
        assert [(headline, "€90 goes towards" in notes) for headline, notes in outcomes] == [
            ("You get €770 back", False),
            ("You get €290 back", True),
            ("get a refund", True),
            ("You get €390 back", False),
            ("get a refund", False),
        ]


def test_only_the_buyer_is_asked_to_pay_for_an_attendees_workshop():
    async def play(transport):
        client = Client(transport)
        path = "/v1/events/" + (await client.request("POST", "/v1/events", EVENT | SUMMIT)).json["id"]
        await client.request("POST", f"{path}/open")
        order = (await client.request("POST", f"{path}/registrations", ORDER, public=True)).json
        payments = f"/v1/registrations/{order['registration']['id']}/payments"
        await client.request("POST", payments, {"amount_minor": TOTAL_MINOR})
        await client.request(
            "POST", f"/v1/registrations/{order['link']}/addons", WORKSHOP_FOR_BOB, public=True
        )
        return [(await client.mails_to(f"{name}@example.org"))[-1].text for name in ("ada", "bob")]

    to_buyer, to_attendee = run_in_process(0, play)
    assert "Please pay" in to_buyer
    assert "(not paid yet)" in to_attendee and "Please pay" not in to_attendee


async def test_the_buyers_documents_show_their_amounts():
    taxed = [ticket_type | {"tax_percent": 19} for ticket_type in SUMMIT["categories"]]
    async with invoicing_platform(**SUMMIT | {"categories": taxed}) as (platform, event):
        link = (await platform.register(event, ORDER)).json()["link"]
        await request_invoice(platform, link, ADDRESS)
        await platform.public.post(f"/v1/registrations/{link}/addons", json=WORKSHOP_FOR_BOB)
        text = await fetch_page_text(platform, f"/r/{link}/invoice")
        assert re.findall(r"\S?€\d+", text) == ["€770", "\N{MINUS SIGN}€770", "€860"]
