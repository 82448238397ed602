"""Buyers who pay and get refunds while processes are killed."""

from __future__ import annotations

import asyncio
import os
import signal
import threading
from functools import partial

import httpx
import pytest

from tests.payment_doubles import stripe
from tests.support.e2e.running import Platform, key_of, person
from veltrix.ports.payment_provider import RefundState

PAYS, REFUNDS, LOOKS = ("POST", "sessions"), ("POST", "refunds"), ("GET", "sessions")
PRICE_MINOR, BACK_MINOR = 2_500, 1_000


class Buyer:
    """Somebody who buys a ticket and gets a part back, whatever happens to the platform."""

    def __init__(self, platform: Platform, double: stripe.StripeDouble, key: str) -> None:
        self.platform = platform
        self.double = double
        self.headers = {"authorization": f"Bearer {key}"}
        self.deaths = 0
        self.sent = []

    def die_at(self, request, step, later_s) -> None:
        """Kill who asks the provider at this moment, once."""

        def on_step(asked, now):
            if asked.method == request[0] and request[1] in asked.steps and now == step:
                self.double.on_step = lambda asked, step: None
                kill = partial(os.kill, self.victim(asked), signal.SIGKILL)
                threading.Timer(later_s, kill).start() if later_s else kill()

        self.double.on_step = on_step

    def victim(self, asked) -> int:
        """The process that dies at this request to the provider."""
        return self.platform.process.pid

    async def revive(self) -> None:
        """Start what has died."""
        self.deaths += 1
        await self.platform.process.wait()
        await self.platform.stop()
        await self.platform.start()

    async def ask(self, method, path, body=None, number=0):
        """Ask until there is an answer; start the platform again if it died."""
        headers = self.headers | ({"idempotency-key": key_of(number)} if number else {})
        while True:
            try:
                async with self.platform.public() as http:
                    answer = await http.request(method, path, json=body, headers=headers)
                if answer.status_code < 500:
                    return answer.json()
                await asyncio.sleep(0.1)  # as clients do after a 503
            except httpx.HTTPError:
                await self.revive()
                self.double.notices[:0], self.sent = self.sent, []

    async def buy(self, event, number):
        """Order, pay, and get a part back; returns the payment."""
        made = await self.ask("POST", f"/v1/events/{event}/registrations", person(number), number)
        path = f"/v1/registrations/{made['registration']['id']}"
        payment = await self.until(f"{path}/online-payments", lambda found: found["url"], {}, method="POST")
        assert self.double.pay(payment["url"].rpartition("/")[2])
        await self.until(path, lambda found: found["registration"]["status"] == "confirmed")
        body = {"payment": payment["id"], "amount_minor": BACK_MINOR}
        await self.ask("POST", f"{path}/refunds", body, 1_000 + number)
        await self.until(path, lambda found: found["registration"]["payment"]["paid_minor"] == 1_500)

        def is_back(found):
            (ours,) = (each for each in found["items"] if each["id"] == payment["id"])
            return ours["refunds"][0]["state"] in (RefundState.ON_ITS_WAY, RefundState.DONE)

        await self.until(f"/v1/events/{event}/online-payments", is_back)
        return payment

    async def until(self, path, is_so, body=None, method="GET"):
        """Ask until it is so."""
        found = None
        try:
            async with asyncio.timeout(120):
                while not is_so(found := await self.ask(method, path, body)):
                    await self.notify()
        except TimeoutError:
            pytest.fail(f"after {self.deaths} deaths {path} is still {found}")
        return found

    async def notify(self):
        """Send the provider's notices, each until it is taken; after a death all of them again."""
        while self.double.notices:
            _, _, content = self.double.notices[0]
            headers = {"stripe-signature": self.double.signature(content)}
            try:
                async with self.platform.public() as http:
                    await http.post("/payment-notices/stripe/acme", content=content, headers=headers)
            except httpx.HTTPError:
                return
            self.sent.append(self.double.notices.pop(0))
