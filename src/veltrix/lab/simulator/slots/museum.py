"""A simulated event with timed entry and tours, whose slots are booked, swapped and cancelled."""

from __future__ import annotations

from itertools import count
from typing import Any, Final

from veltrix.lab.simulator.chance import LightRandom
from veltrix.lab.simulator.cluster import Cluster
from veltrix.lab.simulator.exchanges import BUYER
from veltrix.lab.simulator.series import OrganizerAsk
from veltrix.lab.simulator.workload import ask_until_answered

_ROWS: Final = {"entry": ("19:00", "std"), "roof": ("19:00", "tour"), "cellar": ("19:10", "tour")}
"""The start time and ticket type of each row (a sequence of consecutive slots), by key."""
_SLOTS_PER_ROW: Final = 5


def _event(random: LightRandom) -> dict[str, Any]:
    row = {"minutes": 20, "count": _SLOTS_PER_ROW, "capacity": random.choice([2, 4, 12])}
    event: dict[str, Any] = {
        "slug": "museum",
        "title": "Museum",
        "time_zone": "UTC",
        "starts_at": "2031-10-04T19:00",
        "ends_at": "2031-10-04T22:00",
        "pools": [{"key": "main", "capacity": random.choice([20, 1000])}],
        "categories": [{"key": "std"}, {"key": "tour", "addon_to": []}],
        "waitlist": random.choice([None, {"size": 3}, {"size": 1000, "mode": "skip"}]),
        "programme": [
            {"time": time, "title": key, "slots": row | {"key": key, "categories": [ticket_type]}}
            for key, (time, ticket_type) in _ROWS.items()
        ],
    }
    if event["waitlist"] is None:  # the waitlist checks cannot handle private (exclusive) slots
        event["programme"][0]["slots"] |= {"exclusive": True, "min_people": 2}
    return event


def _random_slot(random: LightRandom, ticket_type: str) -> dict[str, Any]:
    row = random.choice([key for key, (_, row_type) in _ROWS.items() if row_type == ticket_type])
    return {"category": ticket_type, "slot": f"{row}/{1 + random.randrange(_SLOTS_PER_ROW)}"}


class Museum:
    """The event and its clients. `headers` carry the organizer's API key."""

    def __init__(self, cluster: Cluster, headers: dict[str, str]) -> None:
        self._cluster = cluster
        self._headers = headers
        self._numbers = count(1)
        self._path = ""
        self._orders: list[Any] = []

    async def publish(self, random: LightRandom, ask: OrganizerAsk) -> None:
        event = await ask("POST", "/v1/events", _event(random), self._headers)
        self._path = f"/v1/events/{event['id']}"
        await ask("POST", f"{self._path}/open", None, self._headers)

    async def visit(self, random: LightRandom) -> None:
        """Run one client: order tickets, swap a slot, add a tour, or cancel a ticket or a whole slot."""
        roll = random.random()
        if roll < 0.3 or not self._orders:
            await self._order(random)
            return
        order = random.choice(self._orders)
        path = f"/v1/registrations/{order['link']}"
        tickets = order["registration"]["seats"]
        ticket = random.choice(tickets)
        if roll < 0.65:
            entry_ticket_numbers = [other["number"] for other in tickets if other["category"] == "std"]
            moves_whole_party = ticket["category"] == "std" and roll < 0.55
            swap = {"seat": ticket["number"], "together": entry_ticket_numbers if moves_whole_party else []}
            await self._request(random, f"{path}/move", swap | _random_slot(random, ticket["category"]))
        elif roll < 0.85:
            await self._request(
                random, f"{path}/addons", {"seat": tickets[0]["number"]} | _random_slot(random, "tour")
            )
        elif roll < 0.98:
            await self._request(random, f"{path}/cancel", {"seat": ticket["number"]})
        else:
            await self._request(
                random, f"{self._path}/slots/cancel", {"slots": [ticket["slot"]]}, self._headers
            )

    async def _order(self, random: LightRandom) -> None:
        entry = _random_slot(random, "std")
        tickets = [
            entry | {"timed_addons": [_random_slot(random, "tour") for _ in range(random.randrange(3))]}
            for _ in range(random.choice([1, 2, 3]))
        ]
        contact = {"name": "Vic", "email": f"visitor{next(self._numbers)}@example.org"}
        body = {"contact": contact, "seats": tickets}
        if created := await self._request(random, f"{self._path}/registrations", body):
            self._orders.append(created)

    async def _request(
        self, random: LightRandom, path: str, body: Any, headers: dict[str, str] | None = None
    ) -> Any:
        key = {"idempotency-key": f"museum-{next(self._numbers):024d}", "prefer": "wait=3"}
        return await ask_until_answered(
            self._cluster, random, BUYER, "POST", path, body, (headers or {}) | key
        )
