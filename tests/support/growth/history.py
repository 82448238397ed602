"""Builds the data directory of an organizer whose events ended more than a year ago."""

from __future__ import annotations

import asyncio
from pathlib import Path

from tests.support.clock import START, wall_clock
from tests.support.filling.served import config_of
from tests.support.growth.installation import SETTLE_S, Installation, pass_days, running_installation
from tests.support.invoices.business import SELLER
from tests.support.payments.transfers import TRANSFER_PAYMENT
from tests.support.platform import EVENT, order_body
from veltrix.domain.limits import DAY_MS

_EVENTS_AT_ONCE = 20
_BUYER = "Regular"
_EVENT_FIELDS = {
    "starts_at": "2025-02-01T19:00",
    "ends_at": "2025-02-01T22:00",
    "categories": [EVENT["categories"][0] | {"tax_percent": 19}],
    **TRANSFER_PAYMENT,
}


async def build_history(directory: Path, events: int) -> None:
    """Give each event an order that is paid and invoiced, with its notices and a note."""
    wall_clock.move_to("2025-01-06T10:00")
    async with running_installation(config_of(directory), notifies=True) as installation:
        organizer = installation.organizer
        (await organizer.put("/v1/invoice-details", json=SELLER)).raise_for_status()
        # A suppressed notice is stored like any other, and saves rendering its mail.
        suppression = {"email": order_body(_BUYER)["contact"]["email"], "category": "*"}
        (await organizer.post("/v1/suppressions", json=suppression)).raise_for_status()
        for first in range(0, events, _EVENTS_AT_ONCE):
            numbers = range(events)[first : first + _EVENTS_AT_ONCE]
            await asyncio.gather(*(_sell(installation, number) for number in numbers))
        await asyncio.sleep(SETTLE_S)
        await pass_days(30)
        await pass_days((int(START.timestamp() * 1000) - wall_clock.now_ms()) // DAY_MS)


async def _sell(installation: Installation, number: int) -> None:
    event = await installation.open_event(slug=f"past-{number}", **_EVENT_FIELDS)
    ordered = await installation.register(event, order_body(_BUYER, payment="transfer", invoice={}))
    path = f"/v1/registrations/{ordered.raise_for_status().json()['registration']['id']}"
    payment = {"amount_minor": 2500, "source": "transfer"}
    (await installation.organizer.post(f"{path}/payments", json=payment)).raise_for_status()
    (await installation.organizer.patch(f"{path}/note", json={"text": "Front row"})).raise_for_status()
