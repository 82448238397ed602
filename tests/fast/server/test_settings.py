"""Settings that change while requests are served."""

from __future__ import annotations

import asyncio

from tests.support.house import a_house, quick, until


async def test_lowered_rate_limit_applies_to_the_next_request():
    async with a_house() as house:
        assert (await house.organizer.get("/v1/events")).status_code == 200
        house.service.reconfigure(quick(rate_per_address_per_s=0.001, rate_burst_per_address=1))
        statuses = [(await house.organizer.get("/v1/events")).status_code for _ in range(3)]
        assert statuses == [200, 429, 429]
        house.service.reconfigure(quick())
        await until(lambda: house.service.settings.rate_burst_per_address > 1)


async def test_changed_wait_limits_apply_only_to_new_requests():
    async with a_house() as house:
        event = await house.open_event()
        await house.pause()
        waiting = asyncio.create_task(house.register(event))
        await until(lambda: house.service.base.submitter.gateway.held == 1)
        house.service.reconfigure(quick(held_requests_max=1, wait_default_s=5.0))
        assert (await house.register(event)).status_code == 202
        house.service.reconfigure(quick(wait_default_s=0.0))
        assert (await house.register(event)).status_code == 202
        assert not waiting.done()
        await house.decide()
        assert (await waiting).status_code == 201


async def test_lowered_limit_on_undecided_commands_rejects_new_requests():
    async with a_house() as house:
        event = await house.open_event()
        await house.pause()
        house.service.reconfigure(quick(wait_default_s=0.0))
        assert (await house.register(event)).status_code == 202
        house.service.reconfigure(quick(wait_default_s=0.0, undecided_max=1))
        assert (await house.register(event)).status_code in (429, 503)
