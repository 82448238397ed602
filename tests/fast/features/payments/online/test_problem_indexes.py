"""Tests that the indexes of waiting and failed refunds match the payment record after crashes and races.

A refund waits while the organizer's balance at the provider is too low, and is owed again if it fails.
`shop.double` is a fake Stripe or Mollie, a buyer's `page` is their checkout there, and `shop.settle()` lets
webhooks and background work finish. A ticket costs €25, of which a cancellation refunds €20.
"""

import asyncio

import pytest

from tests.support.outages import in_simulated_time
from tests.support.payments.restores import restorable_shop
from veltrix.features.payments.online.problems import PaymentProblemIndex
from veltrix.features.payments.online.refunds import OnlineRefundProcessor
from veltrix.features.payments.online.unresolved_refunds import UnresolvedRefundIndex

pytestmark = pytest.mark.extended

SLOW_S = 10
"""A delay in which a worker can finish the same payment."""


async def waiting_amounts(shop):
    return [total["amount_minor"] for total in (await shop.get("/v1/waiting-refunds"))["sums"]]


async def owed_amounts(shop):
    payments = (await shop.get(f"/v1/events/{shop.event}/online-payment-problems"))["items"]
    return [refund["amount_minor"] for payment in payments for refund in payment["refunds"] if refund["owed"]]


def states_at_provider(shop, buyer):
    return [refund.state for refund in shop.double.payments[buyer.page].refunds]


async def buy_and_cancel_without_balance(shop):
    ada = await shop.buy("Ada")
    shop.double.has_balance = False
    await shop.cancel(ada)
    return ada


async def fail_last_refund(shop, buyer):
    shop.double.settle_refund(shop.double.payments[buyer.page].refunds[-1].id, "failed")
    await shop.settle()


async def retry(shop, buyer):
    await shop.post(f"/v1/registrations/{buyer.id}/refunds", payment=buyer.payment, amount_minor=2000)


def hang_before_indexing(patch):
    """Make the process hang after it stores a waiting refund, before it updates the index."""
    update = PaymentProblemIndex.update

    async def hang(self, record):
        if record.value.waiting_minor:
            await asyncio.Event().wait()
        return await update(self, record)

    patch.setattr(PaymentProblemIndex, "update", hang)


def delay_first_call(patch, owner, name, applies=lambda *_: True):
    original = getattr(owner, name)
    delayed = []

    async def call(self, *arguments):
        if not delayed and applies(*arguments):
            delayed.append(arguments)
            await asyncio.sleep(SLOW_S)
        return await original(self, *arguments)

    patch.setattr(owner, name, call)
    return delayed


@pytest.mark.parametrize("provider", ["stripe", "mollie"])
@in_simulated_time
async def test_a_waiting_refund_is_listed_after_a_crash(provider, monkeypatch):
    async with restorable_shop(provider) as shop:
        hang_before_indexing(monkeypatch)
        ada = await buy_and_cancel_without_balance(shop)
        await shop.stop()
        monkeypatch.undo()
        shop.double.notices.clear()
        await shop.start_again()
        assert await waiting_amounts(shop) == [2000]
        assert states_at_provider(shop, ada) == ["queued"]


@in_simulated_time
async def test_a_retry_that_a_worker_overtakes_stays_listed_as_waiting(monkeypatch):
    """The request finishes last, holding a payment record from before the provider received the refund."""
    async with restorable_shop() as shop:
        ada = await buy_and_cancel_without_balance(shop)
        await fail_last_refund(shop, ada)
        delayed = delay_first_call(monkeypatch, OnlineRefundProcessor, "_request_from_provider")
        await retry(shop, ada)
        await shop.settle()
        assert delayed
        assert await waiting_amounts(shop) == [2000]
        assert states_at_provider(shop, ada) == ["failed", "queued"]


@pytest.mark.parametrize(
    ("owner", "method"), [(OnlineRefundProcessor, "_record_result"), (UnresolvedRefundIndex, "update")]
)
@in_simulated_time
async def test_a_retry_that_fails_before_its_request_ends_stays_listed_as_owed(owner, method, monkeypatch):
    """The request is slow before it stores the payment, or while it writes the indexes."""
    async with restorable_shop() as shop:
        ada = await buy_and_cancel_without_balance(shop)
        await fail_last_refund(shop, ada)
        delayed = delay_first_call(monkeypatch, owner, method, lambda *_: len(shop.refunds(ada)) == 2)
        request = asyncio.create_task(retry(shop, ada))
        await asyncio.sleep(SLOW_S / 2)
        assert delayed and not request.done()
        await fail_last_refund(shop, ada)
        await request
        assert await owed_amounts(shop) == [2000]
        assert await waiting_amounts(shop) == []
        assert states_at_provider(shop, ada) == ["failed", "failed"]
