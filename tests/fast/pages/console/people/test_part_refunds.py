"""Tests refunding part of an order in the console while its tickets stay valid.

In the refund form, `cost_less` lowers the price by the refunded amount, and `refund_for` is the number of the
ticket whose price is lowered (`seat` in the API). Forms take euros, and the API takes cents.
"""

import re

import pytest

from tests.support.console.browsing import running_console
from tests.support.console.jobs import figures
from tests.support.platform import new_idempotency_key, order_body
from veltrix.lab.simulator.payment_provider import SimulatedProvider

REFUND_FORM = {"action": "paid", "refund": "1", "amount": "50"}


async def create_paid_order(platform, member):
    """Create a paid order with tickets for 199 and 69 euros, and return its API and console paths."""
    event = await platform.open_event(
        pools=[{"key": "main", "capacity": 9}],
        categories=[
            {"key": key, "title": key, "pools": ["main"], "price": {"amount_minor": cents, "currency": "EUR"}}
            for key, cents in (("std", 19900), ("workshop", 6900))
        ],
        payment={"at_door": True},
    )
    body = order_body() | {"seats": [{"category": "std"}, {"category": "workshop"}]}
    registration_id = (await platform.register(event, body)).json()["registration"]["id"]
    await platform.organizer.post(
        f"/v1/registrations/{registration_id}/payments", json={"amount_minor": 26800}
    )
    await member.open(console_path := f"/console/events/{event}/people/{registration_id}?open=paid&refund=1")
    return f"/v1/registrations/{registration_id}", console_path.partition("?")[0]


@pytest.mark.parametrize(
    ("ticket_number", "amount", "prices"),
    [("1", "50", [14900, 6900]), ("2", "50", [19900, 1900]), ("2", "70", [19800, 0])],
)
async def test_refund_lowers_price_of_the_chosen_ticket(ticket_number, amount, prices):
    """No ticket is preselected. An amount beyond the chosen ticket's price lowers the other ticket."""
    async with running_console() as (platform, _, sign_in):
        member = await sign_in()
        api_path, console_path = await create_paid_order(platform, member)
        confirmation = (
            await member.client.post(console_path, data=member.hidden_fields() | REFUND_FORM)
        ).text
        radios = re.findall(r'<input[^>]*name="refund_for"[^>]*>', confirmation)
        assert [("required" in radio, "checked" in radio) for radio in radios] == [(True, False)] * 2
        await member.send(
            REFUND_FORM | {"cost_less": "1", "refund_for": ticket_number, "amount": amount}, console_path
        )
        registration = (await platform.organizer.get(api_path)).json()["registration"]
        assert [ticket["price"]["amount_minor"] for ticket in registration["seats"]] == prices
        assert registration["payment"]["due_minor"] == 0


async def test_ticket_number_is_accepted_only_for_refund_of_existing_ticket():
    async with running_console() as (platform, _, sign_in):
        api_path, _ = await create_paid_order(platform, await sign_in())
        for path, amount_minor, ticket, problem in (
            ("payments", -100, 7, "unknown_seat"),
            ("payments", 100, 1, "invalid_body"),
            ("dates/payments", -100, 1, "invalid_body"),
        ):
            body = {"amount_minor": amount_minor, "seat": ticket}
            assert (
                (await platform.organizer.post(f"{api_path}/{path}", json=body))
                .json()["type"]
                .endswith(problem)
            )


async def test_more_than_was_paid_is_refused_at_the_field():
    async with running_console() as (platform, _, sign_in):
        member = await sign_in()
        _, console_path = await create_paid_order(platform, member)
        text = await member.send(REFUND_FORM | {"amount": "500"}, console_path)
        assert not member.confirmation
        assert re.search(r'aria-invalid="true"[^>]* value="500"', text)
        assert "at most €268" in text


async def test_overview_sales_deduct_refunds():
    async with running_console() as (platform, _, sign_in):
        member = await sign_in()
        _, console_path = await create_paid_order(platform, member)
        await member.send(REFUND_FORM | {"cost_less": "1", "refund_for": "1"}, console_path)
        # €268 paid, less the €50 refund.
        assert figures(await member.open(console_path.partition("/people")[0]))["Sales"] == "€218"


async def test_error_title_ends_with_period_before_its_detail():
    async with running_console() as (platform, _, sign_in):
        member = await sign_in()
        _, console_path = await create_paid_order(platform, member)
        assert "<b>No such ticket.</b> There" in await member.send(
            {"action": "cancel", "seat": "7"}, console_path
        )


async def test_an_online_refund_lowers_the_chosen_ticket_whichever_payment_it_takes():
    """The first €25 ticket is paid manually and the second online. The €5 online refund is for the first."""
    provider = SimulatedProvider()
    async with running_console(payment_providers={"stripe": provider}) as (platform, _, sign_in):
        await platform.wait_for_rules_adoption()
        await platform.organizer.put(
            "/v1/payment-account", json={"provider": "stripe", "secret": "rk_live_1"}
        )
        event = await platform.open_event(payment={"online": {}})
        order = (await platform.register(event, order_body(tickets=2))).json()
        api_path = f"/v1/registrations/{order['registration']['id']}"
        link = order["link"]
        await platform.organizer.post(f"{api_path}/payments", json={"amount_minor": 2500})
        payment_response = await platform.public.post(
            f"/v1/registrations/{link}/online-payments",
            json={},
            headers={"idempotency-key": new_idempotency_key()},
        )
        provider.pay(payment := payment_response.json()["id"])
        await platform.public.get(f"/r/{link}/paid")
        member = await sign_in()
        await member.open(f"/console/events/{event}/people/{order['registration']['id']}")
        await member.send({"action": "give_back", "payment": payment, "amount": "5", "refund_for": "1"})
        registration = (await platform.organizer.get(api_path)).json()["registration"]
        assert [ticket["price"]["amount_minor"] for ticket in registration["seats"]] == [2000, 2500]
        assert (registration["payment"]["due_minor"], provider.page_of(payment).refunded_minor) == (0, 500)
