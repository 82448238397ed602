"""People with passes in a simulated cluster: they book and cancel visits, transfer a pass, and withdraw."""

from __future__ import annotations

from typing import Final

from veltrix.lab.simulator.chance import Dice
from veltrix.lab.simulator.series import Ask, OrganizerAsk, occurrence, publish_series
from veltrix.lab.simulator.workload import FREE

HOLDERS_SHARE: Final = 0.4
"""The share of buyers who have a card, in runs with cards."""
CARDS: Final = 10
RETURN_SHARE: Final = 0.3
WITHDRAW_SHARE: Final = 0.05
TRANSFER_SHARE: Final = 0.05


class PassHolders:
    """Use their cards with two visits for dates that are soon full. `cards` has each link and seat."""

    def __init__(self, dice: Dice, cards: list[tuple[str, int]], dates: list[str]) -> None:
        self.dice = dice
        self._cards = cards
        self._dates = dates
        self._booked: list[str] = []

    async def visit(self, ask: Ask) -> None:
        """Do something with a card."""
        random = self.dice
        card, seat = random.choice(self._cards)
        if random.random() < WITHDRAW_SHARE:
            await ask(random, f"/v1/registrations/{card}/withdraw", {})
            return
        booked = await ask(random, f"/v1/registrations/{card}/visits", {"event": random.choice(self._dates)})
        if booked is not None and booked["link"] is not None:
            self._booked.append(booked["link"])
        if random.random() < TRANSFER_SHARE:
            contact = {"name": "Finn", "email": f"finn{seat}@example.org"}
            await ask(random, f"/v1/registrations/{card}/transfer", {"contact": contact, "seat": seat})
        if self._booked and random.random() < RETURN_SHARE:
            await ask(random, f"/v1/registrations/{random.choice(self._booked)}/cancel", {})


async def card_holders(dice: Dice, ask: OrganizerAsk, headers: dict[str, str]) -> PassHolders:
    """Make a series that sells cards, while everything is healthy."""
    series, dates = await publish_series(ask, headers, occurrence("course", 3, 0))
    offer = {"visits": 2, "months": 60, "price": FREE}
    sale = await ask("POST", f"/v1/series/{series}/cards", offer, headers)
    path, cards = f"/v1/events/{sale['event']}/registrations", []
    for number in range(CARDS):
        contact = {"name": "Cleo", "email": f"cleo{number}@example.org"}
        made = await ask("POST", path, {"contact": contact, "seats": [{"category": "visits-2"}]}, headers)
        cards.append((made["link"], made["registration"]["seats"][0]["number"]))
    return PassHolders(dice, cards, dates)
