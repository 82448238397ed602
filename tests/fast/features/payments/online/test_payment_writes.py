"""An online payment takes four writes of its record.

A crash at any of them neither loses nor duplicates the payment.
"""

import asyncio
from contextlib import asynccontextmanager

import pytest

from tests.support.outages import in_simulated_time, simulated_platform
from tests.support.payments.shop import (
    ONLINE_PAYMENT,
    create_held_order,
    fetch_status,
    send_payment_webhook,
    start_online_payment,
)
from veltrix.domain import limits
from veltrix.lab.simulator.payment_provider import SimulatedProvider

REFUNDABLE = {"returning": True, "refund_steps": [{"hours": 0, "percent": 100}]}
STAGES = ["waiting", "open", "open", "paid"]
"""The payment's stage in each write: it is created, its checkout is opened, the provider's webhook arrives
and reserves the record for a worker, and the money is recorded.
"""


class Purchase:
    """A payment whose request and worker crash at one write.

    `crash_at` is the index of that write and whether it is stored before the crash.
    """

    def __init__(self, platform, provider, link, crash_at):
        self.platform = platform
        self.provider = provider
        self.link = link
        self.crash_at = crash_at
        self.payments = platform.service.features.online_payments
        self.stages = []
        self.crashed = asyncio.Event()
        self.request = None
        records = self.payments.records
        add, change = records.add, records.change
        records.add = lambda record: self._write(record.value, lambda: add(record))
        records.change = lambda old, new, **fields: self._write(new, lambda: change(old, new, **fields))

    async def _write(self, value, write):
        number = len(self.stages)
        self.stages.append(value.stage)
        await self._crash_if_at((number, False))
        result = await write()
        await self._crash_if_at((number, True))
        return result

    async def _crash_if_at(self, point):
        if point == self.crash_at:
            self.crashed.set()
            await asyncio.Future()

    async def restart_after_crash(self):
        await self.crashed.wait()
        (worker,) = (task for task in asyncio.all_tasks() if task.get_name() == "registration/payments")
        self.request.cancel()
        worker.cancel()
        await asyncio.wait([worker])
        await self.payments.run()

    async def send(self, request, *arguments):
        """Send a request and retry it after a crash, as buyers and providers do."""
        self.request = asyncio.create_task(request(self.platform, *arguments))
        await asyncio.wait([self.request])
        return await request(self.platform, *arguments) if self.request.cancelled() else self.request.result()


@asynccontextmanager
async def running_purchase(crash_at=None):
    provider = SimulatedProvider()
    async with simulated_platform(payment_providers={"stripe": provider}) as platform:
        await platform.organizer.put(
            "/v1/payment-account", json={"provider": "stripe", "secret": "rk_live_1"}
        )
        registration, link = await create_held_order(
            platform, await platform.open_event(**ONLINE_PAYMENT | REFUNDABLE)
        )
        purchase = Purchase(platform, provider, link, crash_at)
        restart = asyncio.create_task(purchase.restart_after_crash())
        try:
            payment = (await purchase.send(start_online_payment, link))["id"]
            provider.pay(payment)
            yield purchase, registration, payment
        finally:
            restart.cancel()
            await asyncio.wait([restart])


@in_simulated_time
async def test_an_ordinary_payment_is_written_four_times():
    """The record is next due one to two days later, when a worker polls the provider for lost webhooks."""
    async with running_purchase() as (purchase, registration, payment):
        await purchase.send(send_payment_webhook, payment)
        await asyncio.sleep(5)
        assert await fetch_status(purchase.platform, registration) == "confirmed"
        assert purchase.stages == STAGES
        record = await purchase.payments.records.get("acme", payment)
        assert 1 <= (record.document.due_ms - record.value.paid_ms) / limits.DAY_MS <= 2


@pytest.mark.parametrize("is_stored", [False, True])
@pytest.mark.parametrize("number", range(len(STAGES)))
@in_simulated_time
async def test_a_crash_at_any_write_records_the_payment_once(number, is_stored):
    async with running_purchase((number, is_stored)) as (purchase, registration, payment):
        await purchase.send(send_payment_webhook, payment)
        await asyncio.sleep(limits.WORK_LEASE_S + 5)
        assert purchase.crashed.is_set()
        order = await purchase.platform.service.foundation.ports.queries.registration(registration)
        assert order.status == "confirmed"
        assert [received.arrived_minor for received in order.account.payments] == [2500]
        assert len(purchase.provider.pages) == 1
        assert (await purchase.payments.records.get("acme", payment)).value.stage == "paid"


@in_simulated_time
async def test_money_that_became_owed_during_a_crash_is_refunded():
    """The worker crashes after it has credited the order, and the buyer cancels before the worker retries.

    The retry gets the stored result from before the cancellation. `make_due`, by which the cancellation
    would trigger the refund, is disabled too.
    """
    async with running_purchase((STAGES.index("paid"), False)) as (purchase, _, payment):
        await purchase.send(send_payment_webhook, payment)
        await purchase.crashed.wait()
        purchase.payments.records.make_due = lambda *_: asyncio.sleep(0)
        cancelled = await purchase.platform.public.post(f"/v1/registrations/{purchase.link}/cancel")
        assert cancelled.status_code == 200, cancelled.text
        await asyncio.sleep(limits.WORK_LEASE_S + 10)
        assert purchase.provider.page_of(payment).refunded_minor == 2500
