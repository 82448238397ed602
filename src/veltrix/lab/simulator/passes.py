"""Simulated holders of passes (tickets for several visits).

They book and cancel visits, transfer a pass, and withdraw from the purchase, while the simulator injects
faults. `dice` is a seeded random generator, which makes a run repeatable.
"""

from __future__ import annotations

from typing import Final

from veltrix.lab.simulator.chance import LightRandom
from veltrix.lab.simulator.series import Ask, OrganizerAsk, occurrence_spec, publish_series
from veltrix.lab.simulator.workload import FREE

PASS_HOLDERS_SHARE: Final = 0.4
"""The share of buyers who have a pass, in runs with passes."""
PASS_COUNT: Final = 10
CANCEL_VISIT_SHARE: Final = 0.3
WITHDRAW_SHARE: Final = 0.05
TRANSFER_SHARE: Final = 0.05


class PassHolders:
    """Clients who use two-visit passes for the occurrences of a series, which sell out quickly.

    `passes` holds the registration link and ticket number of each pass, and `dates` the occurrences' event
    ids.
    """

    def __init__(self, dice: LightRandom, passes: list[tuple[str, int]], dates: list[str]) -> None:
        self.dice = dice
        self._passes = passes
        self._dates = dates
        self._visit_links: list[str] = []

    async def visit(self, send_request: Ask) -> None:
        """Withdraw from a random pass, or book a visit and sometimes transfer the pass or cancel a visit.

        `send_request` retries until it gets a response, and returns its JSON, or None for a refusal.
        """
        random = self.dice
        pass_link, ticket_number = random.choice(self._passes)
        if random.random() < WITHDRAW_SHARE:
            await send_request(random, f"/v1/registrations/{pass_link}/withdraw", {})
            return
        booked = await send_request(
            random, f"/v1/registrations/{pass_link}/visits", {"event": random.choice(self._dates)}
        )
        if booked is not None and booked["link"] is not None:
            self._visit_links.append(booked["link"])
        if random.random() < TRANSFER_SHARE:
            contact = {"name": "Finn", "email": f"finn{ticket_number}@example.org"}
            await send_request(
                random, f"/v1/registrations/{pass_link}/transfer", {"contact": contact, "seat": ticket_number}
            )
        if self._visit_links and random.random() < CANCEL_VISIT_SHARE:
            await send_request(random, f"/v1/registrations/{random.choice(self._visit_links)}/cancel", {})


async def create_pass_holders(
    dice: LightRandom, send_request: OrganizerAsk, headers: dict[str, str]
) -> PassHolders:
    """Create a series and sell its passes, before faults begin."""
    series, occurrences = await publish_series(
        send_request, headers, occurrence_spec("course", capacity=3, price_minor=0)
    )
    offer = {"visits": 2, "months": 60, "price": FREE}
    sale = await send_request("POST", f"/v1/series/{series}/cards", offer, headers)
    # Passes are sold through a separate event, in which this offer is the ticket type "visits-2".
    path = f"/v1/events/{sale['event']}/registrations"
    passes = []
    for number in range(PASS_COUNT):
        contact = {"name": "Cleo", "email": f"cleo{number}@example.org"}
        response = await send_request(
            "POST", path, {"contact": contact, "seats": [{"category": "visits-2"}]}, headers
        )
        passes.append((response["link"], response["registration"]["seats"][0]["number"]))
    return PassHolders(dice, passes, occurrences)
