"""Simulated buyers who pay and cancel during a rehearsal (a fault-injection test on a real cluster).

Afterwards, each buyer's ticket statuses and paid amount are compared with the simulated payment provider.
"""

from __future__ import annotations

import asyncio
import secrets
import time
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import count
from typing import Final

import httpx2

from veltrix.lab.load.client import ClientError
from veltrix.lab.rehearsal.provider import Provider
from veltrix.lab.rehearsal.shop import PRICE_MINOR, REFUND_PERCENT, Shop

_CAPACITY: Final = 10_000
_COURSE_OCCURRENCES: Final = 4
_BUYERS_BEFORE_FAULT: Final = 8
_ARRIVAL_INTERVAL_S: Final = 10.0


@dataclass(slots=True)
class Buyer:
    """A simulated buyer. If `cancels` is set, the buyer sends one cancellation and never retries it."""

    email: str
    events: Sequence[str]
    cancels: bool
    links: list[str] = field(default_factory=list)
    """The secret link token of each of the buyer's registrations."""
    page_url: str = ""
    """The URL of the provider's payment page."""


class Buyers:
    """Buyers of single tickets and of a course that spans several partitions. Half of them cancel.

    The fault hits them at every stage: some are about to cancel, some are about to pay, and more arrive until
    the fault ends.
    """

    def __init__(self, shop: Shop, provider: Provider) -> None:
        self._shop = shop
        self._provider = provider
        self._event_choices: list[list[str]] = []
        self._numbers = count()
        self._run_tag = secrets.token_hex(3)
        self._tasks: list[asyncio.Task[None]] = []
        self.all: list[Buyer] = []

    async def prepare(self) -> None:
        """Open the events, and take the first buyers up to their last step."""
        shop = self._shop
        course = await shop.open_series(_COURSE_OCCURRENCES, _CAPACITY, only_together=True)
        self._event_choices = [[await shop.open_event(_CAPACITY)], course]
        await asyncio.gather(*(self._begin(self._new_buyer()) for _ in range(_BUYERS_BEFORE_FAULT)))

    async def run_for(self, duration_s: float) -> None:
        """Let the first buyers finish, and start new buyers for `duration_s`."""
        self._tasks += [asyncio.create_task(self._finish(buyer)) for buyer in self.all]
        end_s = time.monotonic() + duration_s
        while (left_s := end_s - time.monotonic()) > 0:
            self._tasks.append(asyncio.create_task(self._buy(self._new_buyer())))
            await asyncio.sleep(min(left_s, _ARRIVAL_INTERVAL_S))

    async def violations(self) -> list[str]:
        """Wait until everybody has their tickets or their refund, and describe what is still wrong."""
        ended, waiting = await asyncio.wait(self._tasks, timeout=self._shop.patience_s)
        failures = [f"a buyer could not go on: {task.exception()!r}" for task in ended if task.exception()]
        failures += ["a buyer is still waiting"] * len(waiting)
        mismatches: list[str] = []

        async def is_settled() -> bool:
            mismatches[:] = filter(None, [await self._violation(buyer) for buyer in self.all])
            return not mismatches

        with suppress(ClientError):
            await self._shop.poll_until(is_settled, failure="")
        return [*failures, *mismatches]

    async def close(self) -> None:
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    def _new_buyer(self) -> Buyer:
        number = next(self._numbers)
        round_number, choice_index = divmod(number, len(self._event_choices))
        buyer = Buyer(
            f"buyer{number}.{self._run_tag}@example.org",
            self._event_choices[choice_index],
            cancels=round_number % 2 == 1,
        )
        self.all.append(buyer)
        return buyer

    async def _buy(self, buyer: Buyer) -> None:
        await self._begin(buyer)
        await self._finish(buyer)

    async def _begin(self, buyer: Buyer) -> None:
        """Do all but the last step: that is the payment or the cancellation."""
        buyer.links = await self._shop.order(buyer.events, buyer.email, invoice={})
        buyer.page_url = await self._shop.open_checkout(buyer.links[0])
        if buyer.cancels:
            await self._provider.pay(buyer.page_url)
            await self._shop.wait_for_status("confirmed", buyer.links)

    async def _finish(self, buyer: Buyer) -> None:
        if not buyer.cancels:
            await self._provider.pay(buyer.page_url)
            return
        action = "cancel" if len(buyer.links) == 1 else "dates/cancel"
        with suppress(httpx2.TimeoutException):
            await self._shop.send("POST", f"/v1/registrations/{buyer.links[0]}/{action}", public=True)

    async def _violation(self, buyer: Buyer) -> str:
        """Describe how the tickets, ledger and provider differ from what is expected, or return ""."""
        price_minor = PRICE_MINOR * len(buyer.events)
        retained_minor = price_minor * (100 - REFUND_PERCENT) // 100 if buyer.cancels else price_minor
        expected = [
            ["cancelled" if buyer.cancels else "confirmed"] * len(buyer.events),
            retained_minor,
            retained_minor,
        ]
        at_provider_minor = sum(
            checkout.balance_minor
            for checkout in self._provider.checkouts.values()
            if checkout.form.get("customer_email") == buyer.email
        )
        actual = [
            await self._shop.statuses(buyer.links),
            await self._shop.paid_minor(buyer.links),
            at_provider_minor,
        ]
        if actual == expected:
            return ""
        return f"{buyer.email}: tickets, money in the ledger and at the provider are {actual}, not {expected}"
