"""The simulator's workload for conferences: events with add-ons, access codes and payments."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final

from veltrix.lab.simulator.chance import LightRandom
from veltrix.lab.simulator.cluster import Cluster
from veltrix.lab.simulator.exchanges import Exchange
from veltrix.lab.simulator.workload import ask_until_answered

TICKET_PRICE_MINOR: Final = 10_000
ADDON_PRICE_MINOR: Final = 2_500
WORKSHOPS: Final = ("rust", "cooking")
"""Workshops that run at the same time, so that a ticket can include at most one."""
ADDONS: Final = (*WORKSHOPS, "party")
SPEAKER_CODE_USES: Final = 3
"""How often the speakers' code can be used."""
CHECK_IN_LISTS: Final = ("door", "room", "bar")
"""Check-in lists: for everybody, for a workshop, and for two drinks."""
ACCESS_CODES: Final = ("speakers", "friends", "wrong")
BANK_TRANSFER_SETTINGS: Final = {"account_holder": "Conference", "iban": "DE02120300000000202051", "days": 1}


REFUND_POLICIES: Final[Sequence[list[dict[str, int]]]] = (
    [],
    [{"hours": 0, "percent": 50}],
    [{"hours": 8_000, "percent": 100}, {"hours": 0, "percent": 30}],
)
"""The refund terms that an event may have for cancelled tickets."""
ONLINE_PAYMENT_SETTINGS: Final = {"online": {"minutes": 5, "waitlist_minutes": 10}}


def conference_spec(random: LightRandom, spec: dict[str, Any], *, online: bool) -> dict[str, Any]:
    """Return this event with workshops, a party, tickets for speakers, and perhaps payments."""
    payment: dict[str, Any] | None = random.choice(
        [None, {"at_door": True}, {"transfer": BANK_TRANSFER_SETTINGS | {"remind_days": 0}}]
    )
    if online:
        payment = ONLINE_PAYMENT_SETTINGS
    ticket_price = {"amount_minor": TICKET_PRICE_MINOR if payment else 0, "currency": "EUR"}
    addon_price = {"amount_minor": ADDON_PRICE_MINOR if payment else 0, "currency": "EUR"}
    rooms = [{"key": key, "capacity": random.choice([1, 5, 20])} for key in ("room", "bar")]
    ticket_types = [
        *({**ticket_type, "price": ticket_price, "minimum_minor": 0} for ticket_type in spec["categories"]),
        {"key": "speaker", "title": "Speaker", "pools": ["main"], "hidden": True},
        {
            "key": "party",
            "title": "Party",
            "pools": ["bar"],
            "price": addon_price,
            "addon_to": ["std", "speaker"],
        },
        *(
            {
                "key": key,
                "title": key,
                "pools": ["room"],
                "price": addon_price,
                "addon_to": [],
                "group": "morning",
            }
            for key in WORKSHOPS
        ),
    ]
    event = {
        **spec,
        "pools": [*spec["pools"], *rooms],
        "categories": ticket_types,
        "access_codes": [
            {"code": "speakers", "uses": SPEAKER_CODE_USES, "categories": ["speaker"]},
            {"code": "friends", "uses": 5, "discount": {"percent": 50}},
        ],
        "check_in_lists": [
            {"key": "door"},
            {"key": "room", "categories": list(WORKSHOPS)},
            {"key": "bar", "times": 2},
        ],
    }
    if payment is not None:
        event["payment"] = payment
        event["refund_steps"] = random.choice(REFUND_POLICIES)
        event.pop("holds", None)
    return event


def choose_addons(random: LightRandom, body: dict[str, Any]) -> None:
    """Let the people of a registration choose add-ons and prices, and perhaps enter a code."""
    for ticket in body["seats"]:
        if random.random() < 0.2:
            ticket["price_minor"] = random.choice([0, TICKET_PRICE_MINOR * 2])
        if random.random() < 0.5:
            ticket["addons"] = [random.choice(ADDONS)]
    if random.random() < 0.2:
        body["access_code"] = random.choice(ACCESS_CODES)
        body["seats"][0]["category"] = random.choice(["std", "speaker"])


class Attendees:
    """Simulated attendees who choose add-ons, pay, cancel and transfer tickets.

    `headers` carry the organizer's key; `recent` has the latest requests that created a registration.
    """

    def __init__(self, cluster: Cluster, headers: dict[str, str], recent: Sequence[Exchange]) -> None:
        self._cluster = cluster
        self._headers = headers
        self._recent_registrations = recent
        self._request_count = 0

    async def visit(self, random: LightRandom) -> None:
        """Perform one random action on a recent registration."""
        if not self._recent_registrations:
            return
        response = random.choice(self._recent_registrations).answer
        roll = random.random()
        link, registration = response["link"], response["registration"]
        items = registration["seats"]
        tickets = [item for item in items if "addon_to" not in item]
        if roll < 0.4:
            await self._pay(random, registration)
        elif roll < 0.6:
            chosen = {"seat": random.choice(tickets)["number"], "category": random.choice(ADDONS)}
            await self._post(random, f"/v1/registrations/{link}/addons", chosen)
        elif roll < 0.75 and len(items) > 1:
            await self._post(
                random, f"/v1/registrations/{link}/cancel", {"seat": random.choice(items)["number"]}
            )
        else:
            await self._transfer_ticket(random, link, random.choice(tickets)["number"])

    async def _pay(self, random: LightRandom, registration: dict[str, Any]) -> None:
        """Record a payment for a registration: usually its price, sometimes 50% or 95% of it."""
        price_minor = sum(ticket["price"]["amount_minor"] for ticket in registration["seats"])
        if price_minor:
            part_minor = random.choice([price_minor // 2, price_minor * 95 // 100])
            body = {"amount_minor": random.choice([price_minor, price_minor, part_minor])}
            await self._post(random, f"/v1/registrations/{registration['id']}/payments", body, self._headers)

    async def _transfer_ticket(self, random: LightRandom, link: str, ticket_number: int) -> None:
        """Offer a ticket to a friend, who accepts it."""
        offered = await self._post(random, f"/v1/registrations/{link}/offers", {"seat": ticket_number})
        if offered is not None:
            name = f"friend{self._request_count}"
            contact = {"name": name, "email": f"{name}@example.org"}
            await self._post(random, f"/v1/offers/{offered['offer']}/accept", {"contact": contact})

    async def _post(
        self, random: LightRandom, path: str, body: Any, headers: dict[str, str] | None = None
    ) -> Any:
        self._request_count += 1
        key = {"idempotency-key": f"attendee-{self._request_count:024d}", "prefer": "wait=3"}
        return await ask_until_answered(
            self._cluster, random, "attendee", "POST", path, body, (headers or {}) | key
        )
