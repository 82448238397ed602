"""A ticket buyer for crash tests, which pays and gets a refund while the server process is killed.

The payment provider is a local Stripe test double, whose `notices` are its undelivered webhooks.
"""

from __future__ import annotations

import asyncio
import os
import signal
import threading
from functools import partial

import httpx
import pytest

from tests.payment_doubles import stripe
from tests.support.clock import HANG_TIMEOUT_S
from tests.support.e2e.running import ServerProcess, key_of, person
from veltrix.ports.payment_provider import RefundState

# Kinds of provider requests, as HTTP method and path segment.
CREATE_SESSION, CREATE_REFUND, GET_SESSION = ("POST", "sessions"), ("POST", "refunds"), ("GET", "sessions")
PRICE_MINOR, REFUND_MINOR = 2_500, 1_000


class Buyer:
    """A client that buys a ticket and gets a partial refund, restarting the platform whenever it dies."""

    def __init__(self, platform: ServerProcess, double: stripe.StripeDouble, key: str) -> None:
        self.platform = platform
        self.double = double
        self.headers = {"authorization": f"Bearer {key}"}
        self.kill_count = 0
        self.delivered_webhooks = []

    def kill_server_at(self, request, step, later_s) -> None:
        """Kill the platform once, `later_s` after the provider reaches `step` of this kind of request."""

        def on_step(received, current_step):
            if (
                received.method == request[0]
                and request[1] in received.path_segments
                and current_step == step
            ):
                self.double.on_step = lambda received, step: None
                kill = partial(os.kill, self.victim(received), signal.SIGKILL)
                threading.Timer(later_s, kill).start() if later_s else kill()

        self.double.on_step = on_step

    def victim(self, received) -> int:
        """Return the id of the process to kill at this provider request."""
        return self.platform.process.pid

    async def restart_server(self) -> None:
        """Restart the killed platform."""
        self.kill_count += 1
        await self.platform.process.wait()
        await self.platform.stop()
        await self.platform.start()

    async def request(self, method, path, body=None, number=0):
        """Retry a request until its status is below 500, restarting the platform if it died."""
        headers = self.headers | ({"idempotency-key": key_of(number)} if number else {})
        while True:
            try:
                async with self.platform.public() as http:
                    response = await http.request(method, path, json=body, headers=headers)
                if response.status_code < 500:
                    return response.json()
                await asyncio.sleep(0.1)  # as clients do after a 503
            except httpx.HTTPError:
                await self.restart_server()
                # Queue the delivered webhooks again: the killed server may not have acted on them.
                self.double.notices[:0], self.delivered_webhooks = self.delivered_webhooks, []

    async def pay(self, event, number):
        """Order and pay. Return the registration's path and the payment."""
        created = await self.request("POST", f"/v1/events/{event}/registrations", person(number), number)
        path = f"/v1/registrations/{created['registration']['id']}"
        payment = await self.until(f"{path}/online-payments", lambda result: result["url"], {}, method="POST")
        assert self.double.pay(payment["url"].rpartition("/")[2])
        await self.until(path, lambda result: result["registration"]["status"] == "confirmed")
        return path, payment

    async def buy(self, event, number):
        """Order, pay, and get a partial refund. Return the payment."""
        path, payment = await self.pay(event, number)
        body = {"payment": payment["id"], "amount_minor": REFUND_MINOR}
        # Adding 1,000 gives the refund a different idempotency key from the order.
        await self.request("POST", f"{path}/refunds", body, 1_000 + number)
        await self.until(path, lambda result: result["registration"]["payment"]["paid_minor"] == 1_500)

        def is_refunded(result):
            (stored,) = (item for item in result["items"] if item["id"] == payment["id"])
            return stored["refunds"][0]["state"] in (RefundState.ON_ITS_WAY, RefundState.DONE)

        await self.until(f"/v1/events/{event}/online-payments", is_refunded)
        return payment

    async def until(self, path, condition, body=None, method="GET"):
        """Poll `path` until the response meets `condition`, delivering webhooks in between."""
        result = None
        try:
            async with asyncio.timeout(HANG_TIMEOUT_S):
                while not condition(result := await self.request(method, path, body)):
                    await self.deliver_webhooks()
        except TimeoutError:
            pytest.fail(f"after {self.kill_count} deaths {path} is still {result}")
        return result

    async def deliver_webhooks(self):
        """Deliver the provider's pending webhooks, and keep them for redelivery after a restart."""
        while self.double.notices:
            _, _, content = self.double.notices[0]
            headers = {"stripe-signature": self.double.signature(content)}
            try:
                async with self.platform.public() as http:
                    await http.post("/payment-notices/stripe/acme", content=content, headers=headers)
            except httpx.HTTPError:
                return
            self.delivered_webhooks.append(self.double.notices.pop(0))
