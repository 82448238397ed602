"""The console page for online payments that the provider knows but that match no order."""

from __future__ import annotations

from tests.support.console.browsing import running_console
from tests.support.payments.refunds import buy_online
from tests.support.payments.shop import ONLINE_PAYMENT, create_held_order, eventually, wait_for_status
from veltrix.domain.values import replace
from veltrix.lab.simulator.payment_provider import Page, SimulatedProvider
from veltrix.ports.payment_provider import ProviderPaymentState


async def test_unaccounted_payments_are_assigned_refunded_or_marked_as_handled():
    """The provider has three payments whose orders do not exist, as after restoring an old backup.

    Bo paid €40, so assigning his payment to a new order of €25 refunds €15.
    """
    provider = SimulatedProvider()
    async with running_console(payment_providers={"stripe": provider}) as (platform, _, sign_in):
        await platform.wait_for_rules_adoption()
        await platform.organizer.put(
            "/v1/payment-account", json={"provider": "stripe", "secret": "rk_live_1"}
        )
        event = await platform.open_event(**ONLINE_PAYMENT)
        _, _, payment_id = await buy_online(platform, provider, event)
        # The request that opened a real checkout page is the template for the three orphaned payments.
        payment_request = provider.page_of(payment_id).opening
        for number, name in enumerate(("bo", "cleo", "dan")):
            link = platform.signer.link(f"reg_{number:032}", holder=1)
            orphan = replace(
                payment_request,
                id=f"pay_{number:032}",
                email=f"{name}@example.org",
                success_url=f"/r/{link}/paid",
            )
            orphan = replace(orphan, amount_minor=4000) if name == "bo" else orphan
            provider.pages[name] = Page(orphan, ProviderPaymentState.PAID)
        # Run the job that compares the provider's payments with the stored ones.
        takeover = platform.service.features.payment_takeover
        await takeover.request()
        await takeover.work.run_round()

        async def unaccounted_ids():
            items = (await platform.organizer.get("/v1/unaccounted-payments")).json()["items"]
            return {item["provider_id"]: item["id"] for item in items} if len(items) == 3 else None

        payments = await eventually(unaccounted_ids)
        owner = await sign_in()
        path = "/console/finances/unaccounted"
        assert "3 online payments or refunds are" in await owner.open(f"/console/events/{event}")
        assert "3 online payments or refunds are unaccounted for" in await owner.open("/console/finances")
        assert "cleo@example.org" in await owner.open(path)
        await owner.send({"payment": payments["cleo"], "action": "refund"})
        assert owner.confirmation.startswith("Refund €25 to cleo@example.org?")
        text = await owner.send({"payment": payments["dan"], "action": "handled"})
        assert "cleo@" not in text
        assert "dan@" not in text
        assert "bo@" in text
        assert (provider.pages["cleo"].refunded_minor, provider.pages["dan"].refunded_minor) == (2500, 0)

        bo, _ = await create_held_order(platform, event, "Bo")
        assert "owes €25" in await owner.open(f"{path}?payment={payments['bo']}")
        await owner.send({"action": "assign"})
        assert owner.confirmation.startswith("Refund €15 to bo@example.org?")
        await wait_for_status(platform, bo, "confirmed")
