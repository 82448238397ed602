"""Tests that a payment provider's webhook is processed regardless of when it arrives.

A webhook makes Veltrix poll the payment's status (`provider.look`). `online_shop` runs the platform with €25
tickets and a simulated provider, whose state for a payment is `provider.page_of(payment)`. Buyers return from
the checkout to `/r/{link}/paid`.
"""

from unittest.mock import AsyncMock

import pytest

from tests.support.clock import wall_clock
from tests.support.payments.shop import (
    ONLINE_PAYMENT,
    create_held_order,
    eventually,
    online_shop,
    send_payment_webhook,
    start_online_payment,
    wait_for_status,
)
from tests.support.platform import running_platform
from veltrix.adapters.payment_providers.mollie import Mollie
from veltrix.adapters.payment_providers.stripe import Stripe
from veltrix.features.payments.online.throttle import ProviderThrottle
from veltrix.lab.simulator.payment_provider import SimulatedProvider


async def until_disputed(platform, payment):
    async def is_disputed():
        return (await platform.service.foundation.stores.payments.get("acme", payment)).value.disputed

    await eventually(is_disputed)


async def test_webhook_right_after_the_payment_is_processed():
    """The webhook may already report a refund or a dispute."""
    async with online_shop() as (platform, provider, event):
        _, link = await create_held_order(platform, event)
        payment = (await start_online_payment(platform, link))["id"]
        provider.pay(payment)
        await platform.public.get(f"/r/{link}/paid")
        provider.page_of(payment).disputed = True
        await send_payment_webhook(platform, payment)
        await until_disputed(platform, payment)


@pytest.mark.parametrize("is_recorded", [False, True])
async def test_webhook_during_a_poll_is_processed(is_recorded):
    """The poll's response is older than the webhook."""
    async with online_shop() as (platform, provider, event):
        _, link = await create_held_order(platform, event)
        payment = (await start_online_payment(platform, link))["id"]
        provider.pay(payment)
        if is_recorded:
            await platform.public.get(f"/r/{link}/paid")
        look = provider.look
        wall_clock.advance(10_000)

        async def look_before_dispute(account, provider_id):
            provider.look = look
            status = await look(account, provider_id)
            provider.page_of(payment).disputed = True
            await send_payment_webhook(platform, payment)
            return status

        provider.look = look_before_dispute
        await send_payment_webhook(platform, payment)
        await until_disputed(platform, payment)


async def test_poll_of_a_paid_payment_is_postponed_while_throttled(monkeypatch):
    """The poll would delay buyers who are waiting for a checkout."""
    async with online_shop() as (platform, provider, event):
        _, link = await create_held_order(platform, event)
        payment = (await start_online_payment(platform, link))["id"]
        provider.pay(payment)
        await platform.public.get(f"/r/{link}/paid")
        payments = platform.service.features.online_payments
        # Run the payment's pending background work first.
        await payments.advance(await payments.records.get("acme", payment))
        monkeypatch.setattr(ProviderThrottle, "wait_s", 600)
        wall_clock.freeze()
        await send_payment_webhook(platform, payment)
        record = await payments.records.get("acme", payment)
        assert record.document.due_ms - platform.clock.now_ms() == 600_000
        assert record.value.looked_ms == 0  # the webhook reset the time of the last poll, and none followed


@pytest.mark.parametrize(
    ("name", "suffix", "checks"), [("mollie", "", 0), ("mollie", "x", 1), ("stripe", "", 1)]
)
async def test_webhook_skips_verification_only_for_the_known_mollie_id(name, suffix, checks):
    """`checks` counts the calls that ask the provider's adapter to identify the webhook.

    A `suffix` makes the webhook's payment id unknown. An unknown Mollie id needs a lookup, and Stripe always
    needs its signature check.
    """
    provider = SimulatedProvider()
    provider.traits = {"mollie": Mollie, "stripe": Stripe}[name].traits
    async with running_platform(payment_providers={name: provider}) as platform:
        secret = {"mollie": "live_1", "stripe": "rk_live_1"}[name]
        await platform.organizer.put("/v1/payment-account", json={"provider": name, "secret": secret})
        registration, link = await create_held_order(platform, await platform.open_event(**ONLINE_PAYMENT))
        payment = (await start_online_payment(platform, link))["id"]
        provider.pay(payment)
        provider.noticed = AsyncMock(return_value=payment)
        (provider_id,) = provider.pages
        await platform.public.post(
            f"/payment-notices/{name}/acme?payment={payment}", data={"id": provider_id + suffix}
        )
        await wait_for_status(platform, registration, "confirmed")
        assert provider.noticed.await_count == checks
