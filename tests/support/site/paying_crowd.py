"""Buyers who order and pay at three web processes during a fault, in virtual time.

The buyers repeat their requests as the pages and their scripts do, with the longest jitter.
"""

from __future__ import annotations

import asyncio
import re
from collections import Counter
from contextlib import asynccontextmanager
from dataclasses import replace
from random import Random
from typing import NamedTuple

import httpx

from tests.support.outages import simulated_platform
from tests.support.payments.shop import ONLINE_PAYMENT
from tests.support.platform import order_body
from veltrix.adapters.memory import MemoryReplies
from veltrix.foundation.commands.settings import Settings
from veltrix.lab.simulator.payment_provider import SimulatedProvider
from veltrix.ports.errors import Unavailable
from veltrix.ports.payment_provider import RateLimit
from veltrix.services.registration.service import RegistrationService

RATE_LIMIT = RateLimit(total=100, endpoint=25)
_SETTINGS = Settings(key_block=300, keys_reserved_low=300, provider_rates={"stripe": RATE_LIMIT})
_BUYERS_PER_S = 1.5
"""The rate of payers in `veltrix cluster rehearse --rate 24`."""
_SHARE_IN_LONG_OUTAGE = 0.05
"""The share of the load that arrives in the middle of a long outage, as in a rehearsal."""
_FULL_LOAD_S = 12
_WARM_UP_S = 5
_PROVIDER_RESPONSE_S = 0.3
_ON_PROVIDER_PAGE_S = 2
_ORDER_RETRY_S = 1.5
_PAYMENT_CHECK_S = 1.5
_WEBHOOK_RETRY_S = 60


def now_s() -> float:
    return asyncio.get_running_loop().time()


class Wait(NamedTuple):
    start_s: float
    end_s: float


class Journey(NamedTuple):
    for_provider: Wait
    for_ticket: Wait

    @property
    def waited_s(self) -> float:
        return sum(wait.end_s - wait.start_s for wait in self)


class DistantProvider(SimulatedProvider):
    """A provider that takes time to respond, and counts its successful requests to open each payment."""

    def __init__(self) -> None:
        super().__init__()
        self.is_down = False
        self.response_s = _PROVIDER_RESPONSE_S
        self.openings = Counter[str]()

    async def open(self, account, opening):
        await self._travel()
        self.openings[opening.id] += 1
        return await super().open(account, opening)

    async def look(self, account, payment):
        await self._travel()
        return await super().look(account, payment)

    async def _travel(self) -> None:
        await asyncio.sleep(self.response_s)
        if self.is_down:
            raise Unavailable("no route")


class PayingCrowd:
    def __init__(self, platform, provider, services, event, seed) -> None:
        self.platform = platform
        self.provider = provider
        self.recovered_s = 0.0
        self._event = event
        self._random = Random(seed)
        self._webhooks = []
        self._clients = {
            service: httpx.AsyncClient(
                transport=httpx.ASGITransport(service.app), base_url="http://house", trust_env=False
            )
            for service in services
        }

    async def stop_web_process(self) -> None:
        service, _ = self._clients.popitem()
        await service.stop()

    async def buy_during(self, fault, fault_s) -> list[Journey]:
        """Let buyers arrive before and during `fault`, an asynchronous context manager."""
        start_s = now_s() + _WARM_UP_S
        end_s = start_s + fault_s
        strike = asyncio.create_task(self._strike(fault, fault_s))
        buyers = []
        while now_s() < end_s + 1:
            is_middle = start_s + _FULL_LOAD_S < now_s() < end_s - _FULL_LOAD_S
            if not is_middle or self._random.random() < _SHARE_IN_LONG_OUTAGE:
                buyers.append(asyncio.create_task(self.buy(len(buyers))))
            await asyncio.sleep(self._random.expovariate(_BUYERS_PER_S))
        await strike
        journeys = await asyncio.wait_for(asyncio.gather(*buyers), 120)
        await asyncio.gather(*self._webhooks)
        return journeys

    async def _strike(self, fault, fault_s) -> None:
        await asyncio.sleep(_WARM_UP_S)
        async with fault:
            await asyncio.sleep(fault_s)
        self.recovered_s = now_s()

    async def buy(self, number) -> Journey:
        arrived_s = now_s()
        order_path = f"/r/{await self._order(number)}"
        checkout = await self._reach_provider(order_path)
        reached_s = now_s()
        await asyncio.sleep(_ON_PROVIDER_PAGE_S)
        assert self.provider.pay_at(checkout)
        self._webhooks.append(asyncio.create_task(self._send_webhook(checkout)))
        paid_s = now_s()
        while True:
            if "done=paid" in (await self._open(f"{order_path}/paid")).headers["location"]:
                return Journey(Wait(arrived_s, reached_s), Wait(paid_s, now_s()))
            await asyncio.sleep(_PAYMENT_CHECK_S)

    async def _order(self, number) -> str:
        headers = {"idempotency-key": f"{number:032}", "prefer": "wait=60"}
        path, body = f"/v1/events/{self._event}/registrations", order_body(f"Buyer{number}")
        while True:
            response = await self._any_client().post(path, json=body, headers=headers)
            if response.status_code not in (202, 503):
                return response.json()["link"]
            await asyncio.sleep(_ORDER_RETRY_S)

    async def _reach_provider(self, order_path) -> str:
        page = await self._open(f"{order_path}/checkout")
        while pause_s := re.search(r'data-again="(\d+)"', page.text):
            await asyncio.sleep(int(pause_s[1]))
            page = await self._open(f"{order_path}/pay")
        checkout = re.search(r"page_\d+", page.headers.get("location") or page.text)
        assert checkout, f"the buyer was sent to {page.headers.get('location')}"
        return checkout[0]

    async def _open(self, path) -> httpx.Response:
        while True:
            page = await self._any_client().get(path)
            if "refresh" not in page.headers:
                return page
            await asyncio.sleep(int(page.headers["refresh"]))

    async def _send_webhook(self, checkout) -> None:
        payment = self.provider.pages[checkout].opening.id
        while True:
            if (await self._any_client().post("/payment-notices/stripe/acme", content=payment)).is_success:
                return
            await asyncio.sleep(_WEBHOOK_RETRY_S)

    def _any_client(self) -> httpx.AsyncClient:
        return self._random.choice([*self._clients.values()])


@asynccontextmanager
async def paying_crowd(seed):
    provider, peers = DistantProvider(), {}
    async with simulated_platform(
        settings=_SETTINGS, payment_providers={"stripe": provider}, replies=MemoryReplies("0", peers)
    ) as platform:
        others = []
        for name in ("1", "2"):
            ports = replace(platform.externals.ports, replies=MemoryReplies(name, peers))
            others.append(RegistrationService(replace(platform.externals, ports=ports), _SETTINGS))
            await others[-1].start()
        try:
            account = {"provider": "stripe", "secret": "rk_live_1"}
            assert (await platform.organizer.put("/v1/payment-account", json=account)).is_success
            event = await platform.open_event(**ONLINE_PAYMENT, pools=[{"key": "main", "capacity": 1_000}])
            await asyncio.sleep(3)
            yield PayingCrowd(platform, provider, [platform.service, *others], event, seed)
        finally:
            for service in others:
                await service.stop()
