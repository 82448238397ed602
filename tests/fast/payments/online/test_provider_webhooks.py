"""A payment provider's webhook is processed regardless of when it arrives."""

from unittest.mock import AsyncMock

import pytest

from tests.support.clock import wall_clock
from tests.support.house import a_house
from tests.support.payments.shop import TERMS, a_shop, begun, bought, came, eventually, noticed
from veltrix.lab.simulator.payment_provider import SimulatedProvider
from veltrix.payments.online.throttle import ProviderThrottle


async def until_disputed(house, payment):
    async def is_disputed():
        return (await house.service.base.stores.payments.get("acme", payment)).value.disputed

    await eventually(is_disputed)


async def test_webhook_right_after_the_payment_is_processed():
    """The webhook may already report a refund or a dispute."""
    async with a_shop() as (house, provider, event):
        _, link = await bought(house, event)
        payment = (await begun(house, link))["id"]
        provider.pay(payment)
        await house.public.get(f"/r/{link}/paid")
        provider.page_of(payment).disputed = True
        await noticed(house, payment)
        await until_disputed(house, payment)


@pytest.mark.parametrize("is_recorded", [False, True])
async def test_webhook_during_a_poll_is_processed(is_recorded):
    """The poll's response is older than the webhook."""
    async with a_shop() as (house, provider, event):
        _, link = await bought(house, event)
        payment = (await begun(house, link))["id"]
        provider.pay(payment)
        if is_recorded:
            await house.public.get(f"/r/{link}/paid")
        look = provider.look
        wall_clock.advance(10_000)

        async def look_before_dispute(account, provider_id):
            provider.look = look
            status = await look(account, provider_id)
            provider.page_of(payment).disputed = True
            await noticed(house, payment)
            return status

        provider.look = look_before_dispute
        await noticed(house, payment)
        await until_disputed(house, payment)


async def test_poll_of_a_paid_payment_is_postponed_while_throttled(monkeypatch):
    """The poll would delay buyers who are waiting for a checkout."""
    async with a_shop() as (house, provider, event):
        _, link = await bought(house, event)
        payment = (await begun(house, link))["id"]
        provider.pay(payment)
        await house.public.get(f"/r/{link}/paid")
        payments = house.service.features.online_payments
        await payments.advance(await payments.records.get("acme", payment))
        monkeypatch.setattr(ProviderThrottle, "wait_s", 600)
        wall_clock.freeze()
        await noticed(house, payment)
        record = await payments.records.get("acme", payment)
        assert (record.document.due_ms - house.clock.now_ms(), record.value.looked_ms) == (600_000, 0)


@pytest.mark.parametrize(
    ("name", "suffix", "checks"), [("mollie", "", 0), ("mollie", "x", 1), ("stripe", "", 1)]
)
async def test_the_url_identifies_only_mollies_own_webhook(name, suffix, checks):
    """Any other id is looked up at the provider, and no signature check is skipped."""
    provider = SimulatedProvider()
    async with a_house(payment_providers={name: provider}) as house:
        secret = {"mollie": "live_1", "stripe": "rk_live_1"}[name]
        await house.organizer.put("/v1/payment-account", json={"provider": name, "secret": secret})
        registration, link = await bought(house, await house.open_event(**TERMS))
        payment = (await begun(house, link))["id"]
        provider.pay(payment)
        provider.noticed = AsyncMock(return_value=payment)
        (page,) = provider.pages
        await house.public.post(f"/payment-notices/{name}/acme?payment={payment}", data={"id": page + suffix})
        await came(house, registration, "confirmed")
        assert provider.noticed.await_count == checks
