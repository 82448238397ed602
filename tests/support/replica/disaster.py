"""Destroys a server during a sale, restores it from its replica, and measures the lost orders and
payments.
"""

from __future__ import annotations

import asyncio
import json
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, closing, suppress
from dataclasses import dataclass
from itertools import count
from pathlib import Path
from typing import Any

from tests.support.e2e.running import key_of, person
from tests.support.filling.provider import Provider
from tests.support.replica.machine import Machine, running_machine
from veltrix.lab.load.client import ClientError, HttpClient, Target


@dataclass(frozen=True)
class Outcome:
    """Losses and downtime. `lost_s` is the oldest lost order's age. `down_s` lasts until the next sale."""

    orders: int
    lost_orders: int
    lost_s: float
    payments: int
    lost_payments: int
    down_s: float


class Sale:
    """A running sale. `acknowledged` maps orders to their time, and `paid` to their provider checkout."""

    def __init__(self, machine: Machine, provider: Provider, key: str, event: str) -> None:
        self.machine = machine
        self.provider = provider
        self.key = key
        self.event = event
        self.acknowledged: dict[str, float] = {}
        self.paid: dict[str, str] = {}
        self._numbers = count(1)

    async def buy(self, client: HttpClient, *, pays: bool) -> None:
        number = next(self._numbers)
        body = person(number) | {"payment": "online" if pays else "at_door"}
        order = await _post(client, f"/v1/events/{self.event}/registrations", body, key_of(number))
        self.acknowledged[order["registration"]["id"]] = time.time()
        while pays:
            if url := (await _post(client, f"/v1/registrations/{order['link']}/online-payments", {}))["url"]:
                self.paid[order["registration"]["id"]] = checkout = url.rpartition("/")[2]
                assert self.provider.pay(checkout)
                # Return from the provider's checkout, as the buyer's browser would.
                await client.request("GET", f"/r/{order['link']}/paid")
                return
            await asyncio.sleep(0.1)

    async def run_buyer(self, orders: int, *, pays: bool, every_s: float = 0, after_s: float = 0) -> None:
        """Place orders on a schedule, or as fast as possible, until the server is down."""
        client = HttpClient(Target.of(self.machine.url), None, 120)
        first_s = time.monotonic() + after_s
        try:
            with suppress(ClientError):
                for number in range(orders):
                    await asyncio.sleep(first_s + number * every_s - time.monotonic())
                    await self.buy(client, pays=pays)
        finally:
            await client.close()

    def start_buyers(self, per_s: int, rushing: int = 0) -> asyncio.Future[Any]:
        """Start `per_s` scheduled buyers, of whom a fifth pay online, and `rushing` buyers who never
        pause.
        """
        return asyncio.gather(
            *(self.run_buyer(10**9, pays=n % 5 == 0, every_s=1, after_s=n / per_s) for n in range(per_s)),
            *(self.run_buyer(10**9, pays=False) for _ in range(rushing)),
        )

    async def destroy_and_restore(self, buyers: asyncio.Future[Any]) -> Outcome:
        """Destroy and restore the server.

        Every payment must be recorded or reported, and the audit must pass.
        """
        machine = self.machine
        killed_s = await machine.crash_and_wipe()
        await buyers
        report = await machine.restore()
        await machine.start()
        async with machine.organizer(self.key) as organizer:
            status = (await organizer.get(f"/v1/events/{self.event}")).json()["status"]
            await organizer.post("/v1/restore/resolve", json={"resume_sales": [self.event]})
        orders = len(self.acknowledged)
        await self.run_buyer(1, pays=False)
        assert len(self.acknowledged) == orders + 1
        down_s = time.time() - killed_s

        restored = {row["id"]: row["status"] for row in await machine.export(self.key, self.event)}
        lost_order_times = [at_s for order, at_s in self.acknowledged.items() if order not in restored]
        # The fake Stripe derives a payment's id from the id of its checkout.
        lost_payments = {
            f"pi_{page}" for order, page in self.paid.items() if restored.get(order) != "confirmed"
        }
        unknown_payments = [item for item in report["open_items"] if item["kind"] == "unknown_payment"]
        assert {item["details"]["provider_id"] for item in unknown_payments} == lost_payments, report
        assert status == ("closed" if lost_payments else "open"), report
        assert report["audit"] == "PASS"
        code, out = await machine.run("audit")
        assert code == 0, out
        lost_s = killed_s - min([killed_s, *lost_order_times])
        return Outcome(orders, len(lost_order_times), lost_s, len(self.paid), len(lost_payments), down_s)


@asynccontextmanager
async def replicated_sale(directory: Path, settings: dict[str, str]) -> AsyncIterator[Sale]:
    with closing(Provider()) as stripe:
        settings |= {f"VELTRIX_PAYMENTS_{name}_URL": stripe.url for name in ("STRIPE", "MOLLIE")}
        settings |= {f"VELTRIX_HTTP_RATE_{name}": "1000000" for name in ("PER_ADDRESS", "BURST")}
        async with running_machine(directory, settings) as machine:
            key = await machine.key()
            account = {"provider": "stripe", "secret": stripe.secret, "notice_secret": stripe.signing_secret}
            async with machine.organizer(key) as organizer:
                (await organizer.put("/v1/payment-account", json=account)).raise_for_status()
            pools = [{"key": "main", "capacity": 500_000}]
            event = await machine.open_event(key, pools=pools, payment={"online": {}, "at_door": True})
            yield Sale(machine, stripe, key, event)


async def _post(client: HttpClient, path: str, body: object, key: str = "") -> Any:
    headers = {"prefer": "wait=30"} | ({"idempotency-key": key} if key else {})
    response = await client.request("POST", path, json.dumps(body).encode(), headers)
    assert response.status < 300, response.body
    return json.loads(response.body)
