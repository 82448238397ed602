"""Tests that `veltrix doctor` reports problems with organizers' payment accounts without revealing secrets,
against fake Stripe and Mollie servers.

A provider's webhook calls are named notices: `notice_secret` is their signing secret, and the check "notices
for acme" says whether organizer acme accepts them. "webhook of acme" checks the endpoint configured at
Stripe. `books_secret` is Mollie's token for reading balances and payouts.
"""

from __future__ import annotations

from contextlib import asynccontextmanager, closing, nullcontext
from types import SimpleNamespace

import pytest

from tests.payment_doubles import mollie, stripe
from tests.payment_doubles.double import Fault
from tests.support.payments.shop import ONLINE_PAYMENT, create_held_order, start_online_payment
from tests.support.platform import running_platform
from tests.support.serving import served_app
from veltrix.adapters.payment_providers.mollie import Mollie
from veltrix.adapters.payment_providers.stripe import Stripe
from veltrix.ops import payment_accounts
from veltrix.ops.findings import State


@pytest.fixture
def stripe_server():
    """Yield a fake Stripe server."""
    server = stripe.StripeDouble()
    yield server
    server.close()


async def examine_account(stripe_server, monkeypatch, afterwards=None, **account):
    """Save an account, run `afterwards`, and return the doctor's {check name: (state, message)}."""
    provider = {"stripe": Stripe(stripe_server.url)}
    async with (
        running_platform(payment_providers=provider) as platform,
        served_app(platform.service.app) as url,
    ):
        body = {"provider": "stripe", "secret": stripe.KEY, "notice_secret": stripe_server.signing_secret}
        assert (await platform.organizer.put("/v1/payment-account", json=body | account)).is_success
        stripe_server.endpoint = stripe_server.endpoint or f"{url}/payment-notices/stripe/acme"
        if afterwards:
            await afterwards(platform)

        @asynccontextmanager
        async def documents(_):
            yield platform.documents

        monkeypatch.setattr(payment_accounts, "documents", documents)
        monkeypatch.setattr(payment_accounts, "links_signer", lambda _: platform.signer)
        monkeypatch.setattr(
            payment_accounts, "payment_providers_of", lambda _: {"stripe": Stripe(stripe_server.url)}
        )
        config = SimpleNamespace(http=SimpleNamespace(url=lambda: url))
        results = await payment_accounts.examine_payment_accounts(config)
        await provider["stripe"].close_connections()
    assert not any(secret in str(results) for secret in (stripe.KEY, stripe_server.signing_secret))
    return {result.name: (result.state, result.said) for result in results}


async def sell(platform, stripe_server):
    """Sell a ticket, and deliver its webhook."""
    await platform.wait_for_rules_adoption()
    _, link = await create_held_order(platform, await platform.open_event(**ONLINE_PAYMENT))
    assert stripe_server.pay((await start_online_payment(platform, link))["url"].rpartition("/")[2])
    _, headers, body = stripe_server.notices.pop()
    await platform.public.post("/payment-notices/stripe/acme", content=body, headers=headers)


async def test_signing_secret_is_verified_only_by_genuine_webhooks(stripe_server, monkeypatch):
    results = await examine_account(stripe_server, monkeypatch, notice_secret="whsec_WRONG")
    assert results["notices for acme"][0] is State.SKIPPED

    async def sell_and_save(platform):
        async def save_and_get_secret_status(**changes):
            response = await platform.organizer.put(
                "/v1/payment-account", json={"provider": "stripe"} | changes
            )
            return response.json()["notice_secret_check"]

        await sell(platform, stripe_server)
        assert await save_and_get_secret_status() == "refused"
        assert await save_and_get_secret_status(notice_secret=stripe_server.signing_secret) == "not_checked"
        await sell(platform, stripe_server)
        await platform.public.post("/payment-notices/stripe/acme", content=b"junk")
        assert await save_and_get_secret_status() == "accepted"
        stripe_server.signing_secret = "whsec_rolled"
        await sell(platform, stripe_server)

    results = await examine_account(stripe_server, monkeypatch, sell_and_save, notice_secret="whsec_WRONG")
    assert results["notices for acme"][0] is State.FAILED


async def test_key_without_refund_permission_is_refused_and_reported(stripe_server, monkeypatch):

    async def revoke_permission(platform):
        stripe_server.read_only_resources = ("refunds",)
        response = await platform.organizer.put("/v1/payment-account", json=stripe_server.account)
        assert response.is_client_error and "rak_refunds_write" in response.text

    state, message = (await examine_account(stripe_server, monkeypatch, revoke_permission))[
        "Stripe account of acme"
    ]
    assert state is State.FAILED and "rak_refunds_write" in message
    assert "lacks a permission" in message


async def test_lost_probe_response_does_not_block_saving(stripe_server):
    """Saving an account probes the key's permissions. The server drops up to 20 responses."""
    stripe_server.faults.extend([Fault.LOST] * 20)
    adapter = Stripe(stripe_server.url)
    async with running_platform(payment_providers={"stripe": adapter}) as platform:
        response = await platform.organizer.put("/v1/payment-account", json=stripe_server.account)
    await adapter.close_connections()
    assert response.is_success, response.text
    assert len(stripe_server.faults) < 20


async def test_invalid_mollie_payouts_token_is_refused_and_reported(monkeypatch):
    with closing(mollie.MollieDouble()) as mollie_server:
        providers = {"mollie": Mollie(mollie_server.url)}
        async with running_platform(payment_providers=providers) as platform:
            monkeypatch.setattr(payment_accounts, "documents", lambda _: nullcontext(platform.documents))
            monkeypatch.setattr(payment_accounts, "links_signer", lambda _: platform.signer)
            monkeypatch.setattr(
                payment_accounts, "payment_providers_of", lambda _: {"mollie": Mollie(mollie_server.url)}
            )

            async def save(token):
                body = mollie_server.account | {"books_secret": token}
                return await platform.organizer.put("/v1/payment-account", json=body)

            async def states():
                return [result.state for result in await payment_accounts.examine_payment_accounts(None)]

            response = await save("access_2")
            assert response.is_client_error and "/books_secret" in response.text
            assert (await save(mollie.ACCESS_TOKEN)).is_success
            assert (await states())[1:] == [State.OK]
            mollie_server.token_permissions = frozenset()
            assert (await states())[1:] == [State.WARNING, State.WARNING]  # the balance and payouts
            assert (await save("")).is_success
            await providers["mollie"].close_connections()


async def test_working_account_passes_all_checks(stripe_server, monkeypatch):
    results = await examine_account(
        stripe_server, monkeypatch, lambda platform: sell(platform, stripe_server)
    )
    assert {state for state, _ in results.values()} == {State.OK}
    assert list(results) == ["Stripe account of acme", "webhook of acme", "notices for acme"]
    assert "for real payments" in results["Stripe account of acme"][1]


async def test_bad_webhook_endpoint_and_missing_secret_are_reported(stripe_server, monkeypatch):
    stripe_server.read_only_resources = ("webhook_endpoints",)
    stripe_server.endpoint_status = "disabled"
    results = await examine_account(stripe_server, monkeypatch, notice_secret="")
    assert (results["webhook of acme"][0], results["notices for acme"][0]) == (State.FAILED, State.FAILED)
    assert "disabled" in results["webhook of acme"][1]
    stripe_server.endpoint = "http://elsewhere.example/"
    assert "has none for" in (await examine_account(stripe_server, monkeypatch))["webhook of acme"][1]


async def test_unavailable_provider_fails_the_check(stripe_server, monkeypatch):
    check = Stripe.check

    async def check_then_fail(provider, account):
        try:
            return await check(provider, account)
        finally:
            stripe_server.answer = lambda _: (503, {})

    monkeypatch.setattr(Stripe, "check", check_then_fail)
    state, message = (await examine_account(stripe_server, monkeypatch))["Stripe account of acme"]
    assert state is State.FAILED and "does not answer" in message
