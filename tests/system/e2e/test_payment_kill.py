"""Tests that a payment and its refund are neither lost nor repeated when the server is killed at any step.

The payment providers are fakes. `Buyer.kill_server_at` arranges a kill -9 of the server at a request to the
provider, and `Buyer.kill_count` counts those kills.
"""

from __future__ import annotations

from contextlib import closing

import httpx
import pytest

from tests.payment_doubles import mollie, stripe
from tests.support.e2e.buyers import CREATE_REFUND, CREATE_SESSION, GET_SESSION, REFUND_MINOR, Buyer
from tests.support.e2e.running import ServerProcess, person, until
from tests.support.payments.shop import TWO_DAYS

KILL_POINTS = [
    (CREATE_SESSION, "before", 0.0),
    (CREATE_SESSION, "after", 0.0),
    (CREATE_SESSION, "after", 0.02),
    (GET_SESSION, "before", 0.0),
    (GET_SESSION, "after", 0.005),
    (GET_SESSION, "after", 0.02),
    (GET_SESSION, "after", 0.05),
    (CREATE_REFUND, "before", 0.0),
    (CREATE_REFUND, "after", 0.0),
    (CREATE_REFUND, "after", 0.02),
]
"""Kill points: a request to the provider, before or after it takes effect, and a delay in seconds."""


@pytest.mark.slow
async def test_a_payment_survives_kill_9_at_each_step(platform: ServerProcess) -> None:
    """Each buyer ends up with one ticket, one payment and one refund."""
    fake_provider = stripe.StripeDouble()
    await platform.stop()
    platform.settings |= {"VELTRIX_PAYMENTS_STRIPE_URL": fake_provider.url}
    await platform.start()
    buyer = Buyer(platform, fake_provider, await platform.key())
    account = {"provider": "stripe", "secret": stripe.KEY, "notice_secret": fake_provider.signing_secret}
    await buyer.request("PUT", "/v1/payment-account", account)
    event = await platform.open_event(await platform.key(), payment={"online": {}})
    for number, kill_point in enumerate(KILL_POINTS, start=1):
        fake_provider.notices.clear()
        buyer.delivered_webhooks.clear()
        buyer.kill_server_at(*kill_point)
        payment = await buyer.buy(event, number)
        # The refund may be done before a delayed kill.
        await buyer.until(f"/v1/events/{event}", lambda _, deaths=number: buyer.kill_count >= deaths)
        assert buyer.kill_count == number, kill_point
        checkouts = [
            checkout
            for checkout in fake_provider.payments.values()
            if checkout.sent["client_reference_id"] == payment["id"]
        ]
        assert [
            (checkout.state, checkout.refunded) for checkout in checkouts if checkout.state != "open"
        ] == [("complete", REFUND_MINOR)]
    rows = await platform.export(await platform.key(), event)
    assert [row["status"] for row in rows] == ["confirmed"] * len(KILL_POINTS)
    code, out = await platform.run("audit", "--json")
    assert code == 0, out
    fake_provider.close()


@pytest.mark.slow
async def test_refunds_of_a_cancelled_day_continue_after_a_graceful_restart(platform: ServerProcess) -> None:
    """The server gets SIGTERM as soon as the first price is lowered. No payment is polled for a day."""
    with closing(stripe.StripeDouble()) as provider:
        await platform.stop()
        platform.settings |= {"VELTRIX_PAYMENTS_STRIPE_URL": provider.url}
        await platform.start()
        key = await platform.key()
        buyer = Buyer(platform, provider, key)
        account = {"provider": "stripe", "secret": stripe.KEY, "notice_secret": provider.signing_secret}
        await buyer.request("PUT", "/v1/payment-account", account)
        event = await platform.open_event(
            key, payment={"online": {}}, pools=[{"key": "main", "capacity": 20}], **TWO_DAYS
        )
        orders = [(await buyer.pay(event, number))[0] for number in range(1, 21)]
        await buyer.request("POST", f"/v1/events/{event}/days/d2/cancel", {"refund": True})
        await buyer.until(orders[0], lambda result: result["registration"]["payment"]["total_minor"] < 2_500)
        assert await platform.stop() == 0
        await platform.start()
        await until(lambda: all(paid.refunded for paid in provider.payments.values()), provider.payments)


async def test_mollie_payment_on_localhost_is_confirmed_without_a_webhook(platform: ServerProcess) -> None:
    """The platform is killed just after Mollie creates the payment.

    The buyer's return confirms the ticket.
    """
    with closing(mollie.MollieDouble()) as fake_provider:
        await platform.stop()
        platform.settings |= {"VELTRIX_PAYMENTS_MOLLIE_URL": fake_provider.url}
        await platform.start()
        key = await platform.key()
        buyer = Buyer(platform, fake_provider, key)
        await buyer.request("PUT", "/v1/payment-account", fake_provider.account)
        event = await platform.open_event(key, payment={"online": {}})
        order = await buyer.request("POST", f"/v1/events/{event}/registrations", person(1), number=1)
        path = f"/v1/registrations/{order['registration']['id']}"
        buyer.kill_server_at(("POST", "payments"), "after", later_s=0.0)
        payment = await buyer.until(f"{path}/online-payments", lambda body: body["url"], {}, method="POST")
        checkout = fake_provider.payments[payment["url"].rpartition("/")[2]]
        assert fake_provider.pay(checkout.id)
        async with platform.public() as http:
            await http.get(httpx.URL(checkout.sent["redirectUrl"]).path)
        await buyer.until(path, lambda body: body["registration"]["status"] == "confirmed")
        assert buyer.kill_count == 1
        assert "webhookUrl" not in checkout.sent
        await platform.stop()
