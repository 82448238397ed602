"""A simulated event with reserved seats, which are chosen, changed, transferred and blocked."""

from __future__ import annotations

from itertools import count
from typing import Any, Final

from veltrix.lab.simulator.chance import LightRandom
from veltrix.lab.simulator.cluster import Cluster
from veltrix.lab.simulator.exchanges import BUYER
from veltrix.lab.simulator.series import OrganizerAsk
from veltrix.lab.simulator.workload import ask_until_answered

_HALL: Final = "[front]\nA-C: 1-4 _ 5-9\n[back]\nD-F: 1-8 9"
"""The seating plan: two zones, each with three rows of nine seats. `_` is an aisle.

The last seat is listed separately, so that appending "x" to the plan blocks seat 9 of the back rows.
"""
_ROWS: Final = {"front": "ABC", "back": "DEF"}


def _random_seat(random: LightRandom, ticket_type: str) -> str:
    """Return a seat key, "section/row/number". The section is empty because this plan has none."""
    return f"/{random.choice(_ROWS[ticket_type])}/{1 + random.randrange(9)}"


class Theatre:
    """The event and its clients. `headers` carry the organizer's API key."""

    def __init__(self, cluster: Cluster, headers: dict[str, str]) -> None:
        self._cluster = cluster
        self._headers = headers
        self._numbers = count(1)
        self._path = ""
        self._orders: list[Any] = []

    async def publish(self, random: LightRandom, ask: OrganizerAsk) -> None:
        body = {
            "slug": "theatre",
            "title": "Theatre",
            "time_zone": "UTC",
            "starts_at": "2031-10-04T19:00",
            "ends_at": "2031-10-04T22:00",
            "hall": _HALL,
            "choose_spots": True,
            "pools": [{"key": pool, "capacity": 0} for pool in _ROWS],
            "categories": [{"key": pool, "pools": [pool]} for pool in _ROWS],
            "waitlist": random.choice([None, {"size": 3}, {"size": 1000, "mode": "skip"}]),
        }
        self._path = f"/v1/events/{(await ask('POST', '/v1/events', body, self._headers))['id']}"
        await ask("POST", f"{self._path}/open", None, self._headers)

    async def visit(self, random: LightRandom) -> None:
        """Run one client: order tickets, block or unblock a seat in the plan, or change an existing order."""
        roll = random.random()
        ticket_type = random.choice(list(_ROWS))
        contact = {"name": "Thea", "email": f"theatre{next(self._numbers)}@example.org"}
        if roll < 0.35 or not self._orders:
            party = [{"category": ticket_type}] * random.choice([1, 2, 2, 3, 5])
            if random.random() < 0.5:
                party = [ticket | {"spot": _random_seat(random, ticket_type)} for ticket in party]
            if created := await self._request(
                random, f"{self._path}/registrations", {"contact": contact, "seats": party}
            ):
                self._orders.append(created)
        elif roll < 0.4:
            await self._request(random, self._path, {"hall": _HALL + random.choice(["", "x"])}, "PATCH")
        else:
            order = random.choice(self._orders)
            tickets = order["registration"]["seats"]
            selection = {"seat": random.choice(tickets)["number"]}
            new_seats = [
                {"seat": ticket["number"], "spot": _random_seat(random, ticket["category"])}
                for ticket in tickets[:2]
            ]
            actions = {
                "spots": {"seats": new_seats},
                "move": selection | {"category": ticket_type},
                "transfer": selection | {"contact": contact},
                "cancel": random.choice([selection, {}]),
            }
            action = random.choice(list(actions))
            await self._request(random, f"/v1/registrations/{order['link']}/{action}", actions[action])

    async def _request(self, random: LightRandom, path: str, body: Any, method: str = "POST") -> Any:
        headers = {"idempotency-key": f"theatre-{next(self._numbers):024d}", "prefer": "wait=3"}
        if method == "PATCH":
            headers |= self._headers
        return await ask_until_answered(self._cluster, random, BUYER, method, path, body, headers)
