"""What the test of growth does on a copy of each history: API scenarios, all pages, and a quiet week."""

from __future__ import annotations

import asyncio
import shutil
from collections.abc import Callable, Coroutine
from contextlib import AsyncExitStack, closing
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

import httpx

from tests.payment_doubles.stripe import StripeDouble
from tests.support.api.scenarios import ALL_SCENARIOS
from tests.support.api.walking import Step, Walk
from tests.support.clock import wall_clock
from tests.support.console.identity_provider import CLIENT, SECRET
from tests.support.filling.fill import fill
from tests.support.filling.outside import SETTINGS, ExternalServices
from tests.support.filling.platform import RemotePlatform
from tests.support.filling.served import FULL_SCOPES, URL, config_of, spooled
from tests.support.growth.comparison import SHORT_EVENTS, Costs
from tests.support.growth.exceptions import EXCEPTIONS
from tests.support.growth.installation import (
    pass_days,
    run_on_virtual_time,
    running_installation,
)
from tests.support.growth.meter import Meter
from tests.support.growth.pages import PageSampler
from tests.support.serving import served_app
from veltrix.adapters.payment_providers.stripe import Stripe
from veltrix.lab.simulator.payment_provider import SimulatedProvider
from veltrix.ports.paging import all_events

Workload = Callable[[Path], Coroutine]


class _WalkWithShortPages(Walk):
    """Requests pages of lists that the short history fills too."""

    async def visit(self, step: Step) -> httpx.Response:
        is_paged = any(parameter.name == "limit" for parameter in step.operation.query)
        return await step.send({"limit": SHORT_EVENTS} if is_paged else None)


async def _play_scenario(scenario, directory: Path) -> None:
    async with AsyncExitStack() as stack:
        provider = adapter = SimulatedProvider()
        if hasattr(scenario, "with_stripe"):
            provider = stack.enter_context(closing(StripeDouble()))
            adapter = Stripe(provider.url)
            stack.push_async_callback(adapter.close_connections)
        async with running_installation(config_of(directory), notifies=False, stripe=adapter) as installation:
            await scenario(_WalkWithShortPages(installation, provider))


async def _wait_a_week(directory: Path) -> None:
    async with running_installation(config_of(directory), notifies=True) as installation:
        await installation.register(await installation.open_event())
        await pass_days(7)


async def _open_pages(directory: Path) -> None:
    external = ExternalServices(beacon=None, microsoft=None)
    async with served_app(external.app) as external.url:
        config = config_of(directory, SETTINGS.format(url=external.url, client=CLIENT, secret=SECRET))
        async with running_installation(config, notifies=True) as installation:
            keys = {
                name: await installation.new_key(*FULL_SCOPES, organizer=name) for name in ("acme", "beta")
            }
            mails = partial(spooled, config)
            platform = RemotePlatform(installation.client, URL, external.url, asyncio.sleep, mails, keys)
            past_events = {view.event.id async for view in all_events(installation.ledger, "acme")}
            await fill(platform)
            await PageSampler(installation.service.app.paths, past_events).open_all(platform)
            await platform.api("acme", "GET", "/v1/search?q=Lovelace")


WORKLOADS: dict[str, Workload] = {
    "pages": _open_pages,
    "quiet_week": _wait_a_week,
    **{scenario.__name__: partial(_play_scenario, scenario) for scenario in ALL_SCENARIOS},
}


def measure(workload: Workload, history: Path) -> Costs:
    """Run a workload on a copy of a history, and return `Meter.costs`."""
    meter = Meter([name.removeprefix("SQL ") for name in EXCEPTIONS if name.startswith("SQL ")])

    async def run(directory: Path) -> Costs:
        with meter.installed():
            await workload(directory)
        # On real time, which Stripe's double needs, the number of polls depends on the machine.
        return {
            name: costs
            for name, costs in meter.costs.items()
            if wall_clock.is_virtual or not name.startswith("task ")
        }

    with TemporaryDirectory() as directory:
        shutil.copytree(history, directory, dirs_exist_ok=True)
        return run_on_virtual_time(run(Path(directory)))
