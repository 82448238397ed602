"""Tests one purchase on a real server through its HTML forms, without a browser.

The payment uses test mode (the provider `practice`), which moves no real money.
"""

import html
import re
from email import message_from_bytes, policy

import pytest

from tests.support.console.forms import form_of
from tests.support.e2e.running import until

pytestmark = pytest.mark.quick

BUYER = {"name": "Ada Lovelace", "email": "ada@example.org"}


async def submit(client, page, **fields):
    """Send the page's first form, as a browser without JavaScript does."""
    tag, content = re.search(r"<form\b(.*?)>(.*?)</form>", page.text, re.DOTALL).groups()
    attributes = dict(re.findall(r'([\w-]+)="(.*?)"', html.unescape(tag)))
    url = page.url.join(attributes.get("action", ""))
    values = form_of(content) | fields
    is_post = attributes.get("method") == "post"
    return (
        await (client.post(url, data=values) if is_post else client.get(url, params=values))
    ).raise_for_status()


async def test_a_buyer_orders_on_the_event_page_pays_and_is_mailed_the_ticket(platform):
    """The mail has the ticket of the order's page, and the audit agrees with the stored sale."""
    key = await platform.key()
    async with platform.organizer(key) as organizer:
        (await organizer.put("/v1/payment-account", json={"provider": "practice"})).raise_for_status()
    ticket_type = {"key": "seat", "title": "Seat", "price": {"amount_minor": 2500}}
    event = await platform.open_event(key, categories=[ticket_type], payment={"online": {}})

    async with platform.public() as buyer:
        buyer.follow_redirects = True
        checkout = await submit(buyer, await buyer.get(f"/e/{event}"), step="details")
        forwarding = await submit(buyer, checkout, **BUYER)
        payment = await buyer.get(re.search(r'href="([^"]*/practice-payments/[^"]+)"', forwarding.text)[1])
        assert "€25" in payment.text
        order = await submit(buyer, payment, do="pay")
    ticket_code = re.search(r"\bT1[A-Z0-9]{23}\b", order.text)[0]

    def ticket_was_mailed():
        mails = (
            message_from_bytes(file.read_bytes(), policy=policy.default)
            for file in platform.mails(BUYER["email"])
        )
        return any(ticket_code in mail.get_body(("plain",)).get_content() for mail in mails)

    await until(ticket_was_mailed, "the ticket's mail")
    exit_code, report = await platform.run("audit")
    assert exit_code == 0, report
