"""Simulates an organizer who makes exceptions to the order of arrival."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import count
from typing import Any

from veltrix.lab.simulator.chance import LightRandom
from veltrix.lab.simulator.cluster import Cluster
from veltrix.lab.simulator.exchanges import Exchange
from veltrix.lab.simulator.workload import DECISION_TIMEOUT_S, ask_until_answered


class Office:
    """Gives seats to chosen people. `recent` has the latest requests that created a registration."""

    def __init__(self, cluster: Cluster, headers: dict[str, str], recent: Sequence[Exchange]) -> None:
        self._cluster = cluster
        self._headers = headers
        self._recent = recent
        self._numbers = count(1)
        self._failed_orders: list[tuple[str, Any, dict[str, str]]] = []

    async def visit(self, random: LightRandom) -> None:
        """Admit a waiting order or a new guest, or give out a returned seat while the sale is closed."""
        orders = [exchange.answer["registration"] for exchange in self._recent]
        if not (waiting := [order for order in orders if order["status"] == "waitlisted"]):
            return
        order = random.choice(waiting)
        event_path = f"/v1/events/{order['event']}"
        guest = {
            "contact": {"name": "Speaker", "email": f"speaker{next(self._numbers)}@example.org"},
            "seats": [{"category": order["seats"][0]["category"]}] * random.choice([1, 1, 3]),
        }
        roll = random.random()
        if roll < 0.4:
            await self._post(random, f"/v1/registrations/{order['id']}/approve", {"ahead_of_waitlist": True})
        elif roll < 0.8:
            await self._post(random, f"{event_path}/registrations", guest | {"ahead_of_waitlist": True})
        elif await self._post(random, f"{event_path}/close", None):
            seated = [
                other
                for other in orders
                if (other["event"], other["status"]) == (order["event"], "confirmed")
            ]
            await self._post(random, f"/v1/registrations/{random.choice(seated or [order])['id']}/cancel", {})
            await self._post(random, f"{event_path}/registrations", guest | {"while_closed": True})
            await self._post(random, f"{event_path}/open", None)

    async def retry_failed_orders(self, random: LightRandom) -> None:
        """Repeat the orders that got a refusal or no answer, once everything is healthy."""
        for request in self._failed_orders:
            until_s = self._cluster.loop.time() + DECISION_TIMEOUT_S
            await ask_until_answered(self._cluster, random, "organizer", "POST", *request, until_s=until_s)

    async def _post(self, random: LightRandom, path: str, body: Any) -> Any:
        headers = self._headers | {
            "prefer": "wait=3",
            "idempotency-key": f"office-{next(self._numbers):025d}",
        }
        answer = await ask_until_answered(self._cluster, random, "organizer", "POST", path, body, headers)
        if answer is None and path.endswith("/registrations"):
            self._failed_orders.append((path, body, headers))
        return answer
