"""Tests of `DueWork`, the background loop that processes stored records when they are due.

It retries each record with its own backoff, and reports records that keep failing as stalled. Sleeps take
only simulated time.
"""

import asyncio
from itertools import pairwise

import pytest

from tests.support.outages import RECOVERY_S, in_simulated_time, simulated_platform, stalled_kinds
from tests.support.payments.shop import (
    ONLINE_PAYMENT,
    create_held_order,
    fetch_status,
    send_payment_webhook,
    start_online_payment,
)
from veltrix.domain import limits
from veltrix.foundation.jobs import due_times
from veltrix.foundation.jobs.due_work import DueWork
from veltrix.foundation.jobs.stalls import WorkKind
from veltrix.foundation.records.store import RecordStore
from veltrix.lab.simulator.payment_provider import SimulatedProvider
from veltrix.ports.errors import OutcomeUnknown, Unavailable

pytestmark = pytest.mark.extended


@in_simulated_time
async def test_failing_record_is_retried_with_backoff_without_blocking_others():
    async with simulated_platform() as platform:
        records = RecordStore(platform.documents, platform.signer, platform.entropy, "test", int)
        attempt_times_s, done = [], []

        async def step(record):
            if record.id == "bad":
                attempt_times_s.append(platform.clock.monotonic_s())
                raise ValueError("a defect")
            done.append(record.id)
            await records.change(record, 0, due_ms=0)

        await records.add(
            records.new("acme", "bad", value=0, created_ms=1, due_ms=1),
            records.new("acme", "good", value=0, created_ms=1, due_ms=2),
        )
        work = DueWork(
            WorkKind.BOOKING, records, step, platform.service.foundation.stores.retries, concurrency=1
        )
        await platform.service.stop()
        await platform.stop_processing()
        worker = asyncio.gather(work.run(), platform.service.foundation.stores.due_times.run())
        await asyncio.sleep(1)
        assert done == ["good"]
        await asyncio.sleep(3600)
        worker.cancel()
        pauses_s = [later - earlier for earlier, later in pairwise(attempt_times_s)]
        assert pauses_s[0] <= limits.RETRY_MIN_S + due_times.JOB_POLL_S
        assert limits.RETRY_MAX_S / 2 <= pauses_s[-1] <= limits.RETRY_MAX_S + due_times.JOB_POLL_S
        assert platform.clock.monotonic_s() - attempt_times_s[-1] <= limits.RETRY_MAX_S + due_times.JOB_POLL_S


@pytest.mark.parametrize("error", [Unavailable, OutcomeUnknown])
@in_simulated_time
async def test_payment_and_refund_complete_soon_after_a_provider_outage(error):
    """Ada's payment and Bob's refund each back off to fewer than 30 attempts in the five-minute outage."""
    provider = SimulatedProvider()
    failed_calls = []

    def refuse():
        failed_calls.append(error)
        raise error("503")

    async with simulated_platform(payment_providers={"stripe": provider}) as platform:
        await platform.organizer.put(
            "/v1/payment-account", json={"provider": "stripe", "secret": "rk_live_1"}
        )
        event = await platform.open_event(**ONLINE_PAYMENT)
        (ada, ada_link), (bob, bob_link) = (
            await create_held_order(platform, event),
            await create_held_order(platform, event, "Bob"),
        )
        ada_payment = (await start_online_payment(platform, ada_link))["id"]
        bob_payment = (await start_online_payment(platform, bob_link))["id"]
        provider.pay(bob_payment)
        await send_payment_webhook(platform, bob_payment)
        await asyncio.sleep(2 * limits.STALLED_AFTER_S)
        assert await stalled_kinds(platform) == set(), "an unpaid checkout is not stalled"

        provider._raise_if_busy = refuse
        provider.pay(ada_payment)
        await send_payment_webhook(platform, ada_payment)
        assert (await platform.organizer.post(f"/v1/registrations/{bob}/cancel")).is_success
        assert (await platform.organizer.post(f"/v1/registrations/{bob}/money-returns", json={})).is_success
        await asyncio.sleep(300)
        assert await stalled_kinds(platform) == {WorkKind.PAYMENT, WorkKind.REFUND}
        assert len(failed_calls) < 2 * 30

        del provider._raise_if_busy
        await asyncio.sleep(RECOVERY_S)
        assert await fetch_status(platform, ada) == "confirmed"
        assert provider.page_of(bob_payment).refunded_minor == 2500
        assert await stalled_kinds(platform) == set()
