"""`veltrix doctor` names what is wrong with organizers' payment accounts, and no secret."""

from __future__ import annotations

from contextlib import asynccontextmanager, closing, nullcontext
from types import SimpleNamespace

import pytest

from tests.payment_doubles import mollie, stripe
from tests.payment_doubles.double import Fault
from tests.support.house import a_house
from tests.support.payments.shop import TERMS, begun, bought
from tests.support.serving import served_app
from veltrix.adapters.payment_providers.mollie import Mollie
from veltrix.adapters.payment_providers.stripe import Stripe
from veltrix.ops import payment_accounts
from veltrix.ops.findings import State


@pytest.fixture
def double():
    """Stripe."""
    made = stripe.StripeDouble()
    yield made
    made.close()


async def examined(double, monkeypatch, afterwards=None, **account):
    """What is said about an account, by name. `afterwards` runs once it is saved."""
    provider = {"stripe": Stripe(double.url)}
    async with a_house(payment_providers=provider) as house, served_app(house.service.app) as url:
        body = {"provider": "stripe", "secret": stripe.KEY, "notice_secret": double.signing_secret}
        assert (await house.organizer.put("/v1/payment-account", json=body | account)).is_success
        double.endpoint = double.endpoint or f"{url}/payment-notices/stripe/acme"
        if afterwards:
            await afterwards(house)

        @asynccontextmanager
        async def documents(_):
            yield house.documents

        monkeypatch.setattr(payment_accounts, "documents", documents)
        monkeypatch.setattr(payment_accounts, "links_signer", lambda _: house.signer)
        monkeypatch.setattr(
            payment_accounts, "payment_providers_of", lambda _: {"stripe": Stripe(double.url)}
        )
        config = SimpleNamespace(http=SimpleNamespace(url=lambda: url))
        found = await payment_accounts.examine_payment_accounts(config)
        await provider["stripe"].close_connections()
    assert not any(secret in str(found) for secret in (stripe.KEY, double.signing_secret))
    return {each.name: (each.state, each.said) for each in found}


async def sell(house, double):
    """Sell a ticket, and deliver its webhook."""
    await house.adopted()
    _, link = await bought(house, await house.open_event(**TERMS))
    assert double.pay((await begun(house, link))["url"].rpartition("/")[2])
    _, headers, body = double.notices.pop()
    await house.public.post("/payment-notices/stripe/acme", content=body, headers=headers)


async def test_only_stripes_webhooks_check_a_signing_secret(double, monkeypatch):
    """A wrong one never passes. Junk is no evidence, and a new secret starts unchecked."""
    found = await examined(double, monkeypatch, notice_secret="whsec_WRONG")
    assert found["notices for acme"][0] is State.SKIPPED

    async def sell_and_save(house):
        async def saved(**changes):
            response = await house.organizer.put("/v1/payment-account", json={"provider": "stripe"} | changes)
            return response.json()["notice_secret_check"]

        await sell(house, double)
        assert await saved() == "refused"
        assert await saved(notice_secret=double.signing_secret) == "not_checked"
        await sell(house, double)
        await house.public.post("/payment-notices/stripe/acme", content=b"junk")
        assert await saved() == "accepted"
        double.signing_secret = "whsec_rolled"
        await sell(house, double)

    found = await examined(double, monkeypatch, sell_and_save, notice_secret="whsec_WRONG")
    assert found["notices for acme"][0] is State.FAILED


async def test_a_key_that_cannot_refund_is_found(double, monkeypatch):
    """Saving refuses it, and doctor fails. Both name the permission."""

    async def take_permission(house):
        double.read_only_resources = ("refunds",)
        response = await house.organizer.put("/v1/payment-account", json=double.account)
        assert response.is_client_error and "rak_refunds_write" in response.text

    state, said = (await examined(double, monkeypatch, take_permission))["Stripe account of acme"]
    assert state is State.FAILED and "rak_refunds_write" in said
    assert "lacks a permission" in said


async def test_a_lost_answer_to_a_probe_does_not_block_saving(double):
    """The key has been accepted for reading, and nothing speaks against it."""
    double.faults.extend([Fault.LOST] * 20)
    adapter = Stripe(double.url)
    async with a_house(payment_providers={"stripe": adapter}) as house:
        response = await house.organizer.put("/v1/payment-account", json=double.account)
    await adapter.close_connections()
    assert response.is_success, response.text
    assert len(double.faults) < 20


async def test_a_payouts_token_that_mollie_refuses_is_found(monkeypatch):
    """Saving refuses it, and doctor warns of a saved one. That does not keep other settings from changing."""
    with closing(mollie.MollieDouble()) as double:
        providers = {"mollie": Mollie(double.url)}
        async with a_house(payment_providers=providers) as house:
            monkeypatch.setattr(payment_accounts, "documents", lambda _: nullcontext(house.documents))
            monkeypatch.setattr(payment_accounts, "links_signer", lambda _: house.signer)
            monkeypatch.setattr(
                payment_accounts, "payment_providers_of", lambda _: {"mollie": Mollie(double.url)}
            )

            async def save(token):
                body = double.account | {"books_secret": token}
                return await house.organizer.put("/v1/payment-account", json=body)

            async def states():
                return [result.state for result in await payment_accounts.examine_payment_accounts(None)]

            response = await save("access_2")
            assert response.is_client_error and "/books_secret" in response.text
            assert (await save(mollie.BOOKS_KEY)).is_success
            assert (await states())[1:] == [State.OK]
            double.token_permissions = frozenset()
            assert (await states())[1:] == [State.WARNING, State.WARNING]  # the balance and payouts
            assert (await save("")).is_success
            await providers["mollie"].close_connections()


async def test_an_account_that_works(double, monkeypatch):
    """Its key, its secret, and its webhook, which has a newer API version."""
    found = await examined(double, monkeypatch, lambda house: sell(house, double))
    assert {state for state, _ in found.values()} == {State.OK}
    assert list(found) == ["Stripe account of acme", "webhook of acme", "notices for acme"]
    assert "for real payments" in found["Stripe account of acme"][1]


async def test_what_is_wrong_is_named(double, monkeypatch):
    """A webhook that is disabled, or leads elsewhere, and a secret that is missing."""
    double.read_only_resources = ("webhook_endpoints",)
    double.endpoint_status = "disabled"
    found = await examined(double, monkeypatch, notice_secret="")
    assert (found["webhook of acme"][0], found["notices for acme"][0]) == (State.FAILED, State.FAILED)
    assert "disabled" in found["webhook of acme"][1]
    double.endpoint = "http://elsewhere.example/"
    assert "has none for" in (await examined(double, monkeypatch))["webhook of acme"][1]


async def test_a_provider_that_does_not_answer_fails(double, monkeypatch):
    """Nobody can pay, so the deployment does not work."""
    check = Stripe.check

    async def check_then_fail(provider, account):
        try:
            return await check(provider, account)
        finally:
            double.answer = lambda _: (503, {})

    monkeypatch.setattr(Stripe, "check", check_then_fail)
    state, said = (await examined(double, monkeypatch))["Stripe account of acme"]
    assert state is State.FAILED and "does not answer" in said
