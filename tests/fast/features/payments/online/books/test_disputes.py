"""Tests that disputes (chargebacks) follow their status at the payment provider and are booked correctly.

`shop.double` is a fake Stripe or Mollie, a buyer's `page` is their checkout there, and `shop.settle()` lets
webhooks and background work finish. A ticket costs €25, of which a cancellation refunds €20. Tasks are the
items on the organizer's to-do list.
"""

import pytest

from tests.support.console.browsing import signed_in
from tests.support.journal import platform_journal_problems
from tests.support.outages import in_simulated_time
from tests.support.payments.restores import recorded_shop, restorable_shop
from tests.support.platform import notices_of, order_body

PROVIDERS = pytest.mark.parametrize("provider", ["stripe", "mollie"])
DISPUTE_TASKS = {"disputes", "lost_disputes", "refunds", "failed_refunds"}


async def lose_dispute(shop, buyer):
    shop.double.dispute(buyer.page)
    if shop.provider == "stripe":
        shop.double.lose_dispute(buyer.page)
    await shop.settle()


async def totals(shop):
    """Return the journal's non-zero totals in cents, and check them against the event summary.

    `returned` is refunded, `withdrawn` charged back, `due` owed by buyers, and `refund` owed to them.
    """
    (total,) = (await shop.get("/v1/journal/totals"))["items"]
    event_totals = (await shop.get(f"/v1/events/{shop.event}/summary"))["payments"]
    for name in ("returned_minor", "withdrawn_minor", "due_minor", "refund_minor"):
        assert event_totals[name] == total[name]
    names = ("returned", "withdrawn", "due", "refund")
    return {name: cents for name in names if (cents := total[f"{name}_minor"]) != 0}


@PROVIDERS
@pytest.mark.parametrize(("action", "status"), [("cancel", "cancelled"), ("enough", "confirmed")])
@in_simulated_time
async def test_after_a_loss_the_organizer_decides_about_the_tickets(provider, action, status):
    """Until the organizer cancels the order or waives the debt ("enough"), the tickets stay valid and no mail
    is sent.

    A chargeback never counts as a refund.
    """
    async with restorable_shop(provider) as shop:
        ada = await shop.buy("Ada")
        mails = await notices_of(shop.platform)
        await lose_dispute(shop, ada)
        assert await shop.balance(ada) == ("confirmed", 0)
        assert await totals(shop) == {"withdrawn": 2500, "due": 2500}
        assert await shop.tasks() & DISPUTE_TASKS == {"lost_disputes"}
        assert await notices_of(shop.platform) == mails
        owner = await signed_in(shop.platform, shop._members)
        page = await owner.open(f"/console/events/{shop.event}/people/{ada.id}")
        assert "€25 was charged back" in page and "Respond at" not in page
        await owner.send({"action": action})
        await shop.settle()
        assert await shop.balance(ada) == (status, 0)
        assert await totals(shop) == {"withdrawn": 2500}
        assert await shop.movements() == [("payment", 2500), ("chargeback", -2500)]
        assert await shop.tasks() & DISPUTE_TASKS == set()
        assert await platform_journal_problems(shop.platform) == []


@in_simulated_time
async def test_a_refund_waits_for_the_end_of_a_dispute():
    """The ticket stays paid meanwhile, so the refund terms apply as usual."""
    async with restorable_shop() as shop:
        ada = await shop.buy("Ada")
        shop.double.dispute(ada.page)
        await shop.settle()
        assert await shop.balance(ada) == ("confirmed", 2500)
        assert "Deadline: " in await shop.console("/payments")
        await shop.cancel(ada)
        assert shop.refunds(ada) == []
        assert await totals(shop) == {"withdrawn": 2500}
        assert await shop.tasks() & DISPUTE_TASKS == {"disputes"}
        shop.double.win_dispute(ada.page)
        await shop.settle()
        assert shop.refunds(ada) == [2000]
        assert await totals(shop) == {"returned": 2000}
        assert await shop.tasks() & DISPUTE_TASKS == set()
        assert await platform_journal_problems(shop.platform) == []


@in_simulated_time
async def test_charged_back_money_that_has_moved_to_another_registration_awaits_no_decision():
    async with restorable_shop(refund_steps=[]) as shop:
        ada, orders = await shop.buy("Ada", tickets=2), f"/v1/events/{shop.event}/registrations"
        await shop.post(f"/v1/registrations/{ada.id}/transfer", seat=2, contact=order_body("Bo")["contact"])
        (bo,) = {order["id"] for order in (await shop.get(orders))["items"]} - {ada.id}
        shop.double.dispute(ada.page)
        await shop.settle()
        await shop.post(f"/v1/registrations/{bo}/cancel")
        await shop.settle()
        assert (await shop.get(f"/v1/registrations/{bo}"))["registration"]["payment"]["paid_minor"] == 0
        shop.double.win_dispute(ada.page)
        await shop.settle()
        assert (await shop.get(f"/v1/registrations/{bo}"))["registration"]["payment"]["paid_minor"] == 2500


@in_simulated_time
async def test_inquiry_moves_no_money_and_shows_advice_for_each_status():
    async with restorable_shop() as shop:
        ada = await shop.buy("Ada")
        for status, advice, tasks in (
            ("warning_needs_response", "end the inquiry with a full refund", {"disputes"}),
            ("warning_under_review", "is reviewing", set()),
            ("warning_closed", "has closed its inquiry", set()),
        ):
            shop.double.set_dispute_status(ada.page, status)
            await shop.settle()
            assert advice in await shop.console(f"/people/{ada.id}")
            assert await shop.tasks() & DISPUTE_TASKS == tasks
            assert await totals(shop) == {}


@PROVIDERS
@in_simulated_time
async def test_disputes_from_earlier_rules_are_booked_after_the_upgrade(provider):
    """Under rules 11, the organizer lost Ada's and Bo's disputes, and both cancelled.

    Bo's loss was recorded as a refund of €20, and does not count twice.
    """
    async with recorded_shop(f"online/lost-disputes-{provider}", provider) as shop:
        assert await totals(shop) == {"returned": 2000, "withdrawn": 3000}
        assert await shop.tasks() & DISPUTE_TASKS == set()
        assert await platform_journal_problems(shop.platform) == []


@in_simulated_time
async def test_a_key_that_may_not_read_disputes_is_reported():
    async with restorable_shop() as shop:
        ada = await shop.buy("Ada")
        await lose_dispute(shop, ada)
        shop.double.unreadable_resources = ("disputes",)
        saved = await shop.platform.organizer.put("/v1/payment-account", json=shop.double.account)
        assert saved.json()["reads_disputes"] is False
        shop.double.lose_dispute(ada.page)
        await shop.settle()
        assert "disputes_unreadable" in await shop.tasks()
        assert await totals(shop) == {"withdrawn": 2500, "due": 2500}


@PROVIDERS
@in_simulated_time
async def test_a_cancellation_fee_returns_with_a_reversed_chargeback(provider):
    """Losing the dispute waives the fee. After the reversal, the organizer keeps the fee again."""
    async with restorable_shop(provider) as shop:
        ada = await shop.buy("Ada")
        await shop.cancel(ada)
        await lose_dispute(shop, ada)
        assert await shop.balance(ada) == ("cancelled", 0)
        assert await totals(shop) == {"returned": 2000, "withdrawn": 2500}
        shop.double.win_dispute(ada.page)
        await shop.settle()
        assert await shop.balance(ada) == ("cancelled", 500)
        assert shop.refunds(ada) == [2000]


@in_simulated_time
async def test_console_offers_no_refund_while_the_payment_is_disputed():
    async with restorable_shop() as shop:
        ada = await shop.buy("Ada")
        owner = await signed_in(shop.platform, shop._members)
        for step, is_offered in ((shop.double.dispute, False), (shop.double.win_dispute, True)):
            step(ada.page)
            await shop.settle()
            page = await owner.open(f"/console/events/{shop.event}/people/{ada.id}")
            assert ("Refund online payment" in page) == is_offered
