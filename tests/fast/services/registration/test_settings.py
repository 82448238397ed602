"""Tests changing settings on a running server.

With processing stopped, registrations stay undecided. The server then keeps a request open ("held") for up to
`wait_default_s`, and responds with 202 when that time or `held_requests_max` is exceeded.
"""

from __future__ import annotations

import asyncio

from tests.support.platform import fast_settings, running_platform, until


async def test_rate_limit_can_be_lowered_and_restored_while_running():
    async with running_platform() as platform:
        assert (await platform.organizer.get("/v1/events")).status_code == 200
        await asyncio.sleep(1)  # the bucket is full again
        platform.service.reconfigure(fast_settings(rate_per_address_per_s=0.1, rate_burst_per_address=1))
        statuses = [(await platform.organizer.get("/v1/events")).status_code for _ in range(3)]
        assert statuses == [200, 429, 429]
        platform.service.reconfigure(fast_settings())
        await asyncio.sleep(10)  # the lowered limit would now allow only one request
        assert [(await platform.organizer.get("/v1/events")).status_code for _ in range(3)] == [200] * 3


async def test_changed_wait_limits_apply_only_to_new_requests():
    async with running_platform() as platform:
        event = await platform.open_event()
        await platform.stop_processing()
        waiting = asyncio.create_task(platform.register(event))
        await until(lambda: platform.service.foundation.submitter.gateway.waiting_requests == 1)
        platform.service.reconfigure(fast_settings(held_requests_max=1, wait_default_s=5.0))
        assert (await platform.register(event)).status_code == 202
        platform.service.reconfigure(fast_settings(wait_default_s=0.0))
        assert (await platform.register(event)).status_code == 202
        assert not waiting.done()
        await platform.start_processing()
        assert (await waiting).status_code == 201


async def test_lowered_limit_on_undecided_commands_rejects_new_requests():
    async with running_platform() as platform:
        event = await platform.open_event()
        await platform.stop_processing()
        platform.service.reconfigure(fast_settings(wait_default_s=0.0))
        assert (await platform.register(event)).status_code == 202
        platform.service.reconfigure(fast_settings(wait_default_s=0.0, undecided_max=1))
        assert (await platform.register(event)).status_code in (429, 503)
