"""Conferences in a simulated cluster: events with workshops, codes and payments, and their attendees."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final

from veltrix.lab.simulator.chance import Dice
from veltrix.lab.simulator.cluster import Cluster
from veltrix.lab.simulator.exchanges import Exchange
from veltrix.lab.simulator.workload import ask_until_answered

TICKET_MINOR: Final = 10_000
ADDON_MINOR: Final = 2_500
WORKSHOPS: Final = ("rust", "cooking")
"""Workshops at the same time: a ticket has one of them."""
ADDONS: Final = (*WORKSHOPS, "party")
SPEAKERS: Final = 3
"""How often the speakers' code can be used."""
LISTS: Final = ("door", "room", "bar")
"""Check-in lists: for everybody, for a workshop, and for two drinks."""
CODES: Final = ("speakers", "friends", "wrong")
TRANSFER: Final = {"account_holder": "Conference", "iban": "DE02120300000000202051", "days": 1}


PROMISES: Final[Sequence[list[dict[str, int]]]] = (
    [],
    [{"hours": 0, "percent": 50}],
    [{"hours": 8_000, "percent": 100}, {"hours": 0, "percent": 30}],
)
"""What comes back for tickets that are given back."""
ONLINE: Final = {"online": {"minutes": 5, "waitlist_minutes": 10}}


def conference(random: Dice, spec: dict[str, Any], *, online: bool) -> dict[str, Any]:
    """Return this event with workshops, a party, tickets for speakers, and perhaps payments."""
    payment: dict[str, Any] | None = random.choice(
        [None, {"at_door": True}, {"transfer": TRANSFER | {"remind_days": 0}}]
    )
    if online:
        payment = ONLINE
    ticket = {"amount_minor": TICKET_MINOR if payment else 0, "currency": "EUR"}
    addon = {"amount_minor": ADDON_MINOR if payment else 0, "currency": "EUR"}
    rooms = [{"key": key, "capacity": random.choice([1, 5, 20])} for key in ("room", "bar")]
    categories = [
        *({**category, "price": ticket, "minimum_minor": 0} for category in spec["categories"]),
        {"key": "speaker", "title": "Speaker", "pools": ["main"], "hidden": True},
        {"key": "party", "title": "Party", "pools": ["bar"], "price": addon, "addon_to": ["std", "speaker"]},
        *(
            {"key": key, "title": key, "pools": ["room"], "price": addon, "addon_to": [], "group": "morning"}
            for key in WORKSHOPS
        ),
    ]
    made = {
        **spec,
        "pools": [*spec["pools"], *rooms],
        "categories": categories,
        "access_codes": [
            {"code": "speakers", "uses": SPEAKERS, "categories": ["speaker"]},
            {"code": "friends", "uses": 5, "discount": {"percent": 50}},
        ],
        "check_in_lists": [
            {"key": "door"},
            {"key": "room", "categories": list(WORKSHOPS)},
            {"key": "bar", "times": 2},
        ],
    }
    if payment is not None:
        made["payment"] = payment
        made["refund_steps"] = random.choice(PROMISES)
        made.pop("holds", None)
    return made


def choose_addons(random: Dice, body: dict[str, Any]) -> None:
    """Let the people of a registration choose add-ons and prices, and perhaps enter a code."""
    for seat in body["seats"]:
        if random.random() < 0.2:
            seat["price_minor"] = random.choice([0, TICKET_MINOR * 2])
        if random.random() < 0.5:
            seat["addons"] = [random.choice(ADDONS)]
    if random.random() < 0.2:
        body["access_code"] = random.choice(CODES)
        body["seats"][0]["category"] = random.choice(["std", "speaker"])


class Attendees:
    """People with tickets who choose add-ons, pay, and pass their ticket on, and organizers who record that.

    `headers` carry the organizer's key; `made` has the latest requests that created a registration.
    """

    def __init__(self, cluster: Cluster, headers: dict[str, str], made: Sequence[Exchange]) -> None:
        self._cluster = cluster
        self._headers = headers
        self._made = made
        self._numbers = 0

    async def visit(self, random: Dice) -> None:
        """Do one of these things with a recent registration."""
        if not self._made:
            return
        made, drawn = random.choice(self._made).answer, random.random()
        link, registration = made["link"], made["registration"]
        seats = registration["seats"]
        tickets = [seat for seat in seats if "addon_to" not in seat]
        if drawn < 0.4:
            await self._pay(random, registration)
        elif drawn < 0.6:
            chosen = {"seat": random.choice(tickets)["number"], "category": random.choice(ADDONS)}
            await self._ask(random, f"/v1/registrations/{link}/addons", chosen)
        elif drawn < 0.75 and len(seats) > 1:
            await self._ask(
                random, f"/v1/registrations/{link}/cancel", {"seat": random.choice(seats)["number"]}
            )
        else:
            await self._pass_on(random, link, random.choice(tickets)["number"])

    async def _pay(self, random: Dice, registration: dict[str, Any]) -> None:
        """Record money for a registration: mostly its price, sometimes a part or a little too little."""
        price_minor = sum(seat["price"]["amount_minor"] for seat in registration["seats"])
        if price_minor:
            part_minor = random.choice([price_minor // 2, price_minor * 95 // 100])
            body = {"amount_minor": random.choice([price_minor, price_minor, part_minor])}
            await self._ask(random, f"/v1/registrations/{registration['id']}/payments", body, self._headers)

    async def _pass_on(self, random: Dice, link: str, seat: int) -> None:
        """Offer a ticket to a friend, who accepts it."""
        offered = await self._ask(random, f"/v1/registrations/{link}/offers", {"seat": seat})
        if offered is not None:
            name = f"friend{self._numbers}"
            contact = {"name": name, "email": f"{name}@example.org"}
            await self._ask(random, f"/v1/offers/{offered['offer']}/accept", {"contact": contact})

    async def _ask(self, random: Dice, path: str, body: Any, headers: dict[str, str] | None = None) -> Any:
        self._numbers += 1
        key = {"idempotency-key": f"attendee-{self._numbers:024d}", "prefer": "wait=3"}
        return await ask_until_answered(
            self._cluster, random, "attendee", "POST", path, body, (headers or {}) | key
        )
