"""Tests of the console page for connecting a payment provider.

The provider "practice" is Veltrix's own test mode, in which no real money moves. It differs from a Stripe
test key ("rk_test_…"), which issues valid tickets. A payment "notice" is a webhook from the provider, and
`notice_secret` is its signing secret.
"""

from __future__ import annotations

import re

from tests.support.console.browsing import running_console
from tests.support.platform import new_idempotency_key
from veltrix.lab.simulator.payment_provider import SimulatedProvider


async def test_console_guides_from_test_mode_to_a_real_provider():
    async with running_console(payment_providers={"stripe": SimulatedProvider()}) as (platform, _, sign_in):
        await platform.wait_for_rules_adoption()
        await platform.organizer.put("/v1/payment-account", json={"provider": "practice"})
        event = await platform.open_event(payment={"online": {}})
        order = (await platform.register(event)).json()
        path = f"/v1/registrations/{order['link']}/online-payments"
        payment = await platform.public.post(
            path, json={}, headers={"idempotency-key": new_idempotency_key()}
        )
        await platform.public.post(f"/practice-payments/{payment.json()['id']}", data={"do": "pay"})
        await platform.public.get(f"/r/{order['link']}/paid")
        owner = await sign_in()
        text = await owner.open(f"/console/events/{event}")
        assert "Test mode. No real money moves." in text
        assert 'href="/console/payment-account">Go live' in text
        text = await owner.open("/console/payment-account")
        assert 'value="practice"' not in text
        text = await owner.open("/console/payment-account?provider=stripe")
        assert "1 test order will be deleted" in text
        text = await owner.send({"provider": "stripe", "secret": "rk_test_1"})
        assert "Test tickets" not in text
        assert 'value="practice"' in text
        assert "Test mode" not in await owner.open(f"/console/events/{event}")


async def test_switching_to_test_key_during_a_sale_needs_confirmation():
    """With a test key, tickets would be valid without real payment."""
    provider = SimulatedProvider()
    async with running_console(payment_providers={"stripe": provider}) as (platform, _, sign_in):
        await platform.wait_for_rules_adoption()
        owner = await sign_in()
        page = "/console/payment-account"
        live = {"provider": "stripe", "secret": "rk_live_1"}
        assert not (await platform.organizer.put("/v1/payment-account", json=live)).json()["test"]
        await platform.open_event(payment={"online": {}})
        await owner.open(page)
        test = {"provider": "stripe", "secret": "rk_test_1"}
        text = await owner.send(test)
        assert "tickets are on sale: Party" in text
        assert "rk_test_1" not in text
        assert not (await platform.organizer.get("/v1/payment-account")).json()["test"]
        await owner.send(test | {"test": "1"})
        assert (await platform.organizer.get("/v1/payment-account")).json()["test"]


async def test_the_page_says_whether_the_signing_secret_is_checked():
    """Only an incoming webhook verifies the secret."""
    async with running_console(payment_providers={"stripe": SimulatedProvider()}) as (platform, _, sign_in):
        owner = await sign_in()
        page = "/console/payment-account"
        account = {"provider": "stripe", "secret": "rk_test_1", "notice_secret": "whsec_1"}
        await platform.organizer.put("/v1/payment-account", json=account)
        assert "The next payment will test it." in await owner.open(page)
        await platform.public.post("/payment-notices/stripe/acme", content="pay_" + "1" * 32)
        assert "Working" in await owner.open(page)


async def test_removing_account_needs_confirmation_that_shows_no_secret():
    async with running_console(payment_providers={"stripe": SimulatedProvider()}) as (platform, _, sign_in):
        owner = await sign_in()
        page = "/console/payment-account"
        for account, question in (
            (
                {"provider": "practice"},
                "End test mode? There are no test orders to delete.",
            ),
            (
                {"provider": "stripe", "secret": "rk_test_1"},
                "Remove the account? Online payments and refunds stop",
            ),
        ):
            await platform.organizer.put("/v1/payment-account", json=account)
            await owner.open(page)
            confirmation = await owner.client.post(
                page, data=owner.hidden_fields() | {"action": "remove", "secret": "rk_2"}
            )
            assert "rk_2" not in confirmation.text
            assert (await platform.organizer.get("/v1/payment-account")).status_code == 200
            await owner.send({"action": "remove"}, page)
            assert owner.confirmation.startswith(question)
            assert (await platform.organizer.get("/v1/payment-account")).status_code == 409


async def test_an_account_without_chosen_methods_has_cards_selected():
    async with running_console(payment_providers={"stripe": SimulatedProvider()}) as (platform, _, sign_in):
        await platform.organizer.put(
            "/v1/payment-account", json={"provider": "stripe", "secret": "rk_test_1"}
        )
        page = await (await sign_in()).open("/console/payment-account?provider=stripe&part=methods")
        assert "checked" in re.search(r'<input[^>]*name="stripe.card"[^>]*>', page)[0]


async def test_each_dialog_of_the_account_keeps_the_other_parts():
    async with running_console(payment_providers={"stripe": SimulatedProvider()}) as (platform, _, sign_in):
        owner = await sign_in()
        dialog = "/console/payment-account?provider=stripe"

        async def submit_dialog(part, fields):
            await owner.open(f"{dialog}&part={part}")
            await owner.send(fields)
            account = (await platform.organizer.get("/v1/payment-account")).json()
            return account["methods"], account["notice_secret_set"]

        assert await submit_dialog("key", {"secret": "rk_test_1"}) == (["card"], False)
        assert "Without a webhook" in owner.page.text
        assert await submit_dialog("methods", {"stripe.paypal": "1"}) == (["paypal"], False)
        assert await submit_dialog("webhook", {"notice_secret": "whsec_1"}) == (["paypal"], True)
        assert await submit_dialog("key", {"secret": "rk_test_2"}) == (["paypal"], True)
        address = (await platform.organizer.get("/v1/payment-account")).json()["notice_url"]
        assert f'data-copy="{address}"' in await owner.open(f"{dialog}&part=webhook")


async def test_payouts_without_an_account_lead_to_its_setup():
    """The finances page links to payouts even when there is no account."""
    async with running_console() as (_, _, sign_in):
        assert "Take payments online" in await (await sign_in()).open("/console/payment-account/payouts")


async def test_connecting_from_a_checklist_asks_for_the_webhook_and_leads_back():
    """This flow skips the account page, which would otherwise point out the missing webhook."""
    async with running_console(payment_providers={"stripe": SimulatedProvider()}) as (platform, _, sign_in):
        await platform.wait_for_rules_adoption()
        owner = await sign_in()
        event = f"/console/events/{await platform.open_event()}"
        path = f"/console/payment-account?back={event}"
        assert f'action="{path}"' in await owner.open(f"{path}&provider=stripe")
        assert 'name="notice_secret"' in await owner.send({"secret": "rk_test_1"}, path)
        await owner.send({"notice_secret": "whsec_1"}, path)
        assert owner.page.url.path == event


async def test_ending_test_mode_shows_its_own_success_message():
    async with running_console() as (platform, _, sign_in):
        owner = await sign_in()
        await platform.organizer.put("/v1/payment-account", json={"provider": "practice"})
        await owner.open("/console/payment-account")
        assert "Test mode has ended." in await owner.send({"action": "remove"})
