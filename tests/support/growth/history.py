"""Builds the data directory of an organizer whose events ended more than a year ago."""

from __future__ import annotations

import asyncio
from pathlib import Path

import httpx

from tests.support.clock import START, wall_clock
from tests.support.filling.served import config_of
from tests.support.growth.installation import SETTLE_S, Installation, pass_days, running_installation
from tests.support.invoices.business import SELLER
from tests.support.payments.questions import statement
from tests.support.payments.transfers import TRANSFER_PAYMENT
from tests.support.platform import EVENT, order_body
from veltrix.domain.limits import DAY_MS

_EVENTS_AT_ONCE = 20
_BUYER = "Regular"
_IBAN = "DE31370400440000000666"
_EVENT_FIELDS = {
    "starts_at": "2025-02-01T19:00",
    "ends_at": "2025-02-01T22:00",
    "categories": [EVENT["categories"][0] | {"tax_percent": 19}],
    **TRANSFER_PAYMENT,
}


async def build_history(directory: Path, events: int, *, as_series: bool = False) -> None:
    """Give each event either an invoiced order with notices, a note and bank transfers, or a series."""
    wall_clock.move_to("2025-01-06T10:00")
    async with running_installation(config_of(directory), notifies=True) as installation:
        organizer = installation.organizer
        (await organizer.put("/v1/invoice-details", json=SELLER)).raise_for_status()
        # A suppressed notice is stored like any other, and saves rendering its mail.
        suppression = {"email": order_body(_BUYER)["contact"]["email"], "category": "*"}
        (await organizer.post("/v1/suppressions", json=suppression)).raise_for_status()
        for first in range(0, events, _EVENTS_AT_ONCE):
            numbers = range(events)[first : first + _EVENTS_AT_ONCE]
            if as_series:
                await asyncio.gather(*(_repeat(installation, number) for number in numbers))
            else:
                orders = await asyncio.gather(*(_sell(installation, number) for number in numbers))
                await _use_bank(installation, orders)
            await asyncio.sleep(SETTLE_S)
        await pass_days(30)
        await pass_days((int(START.timestamp() * 1000) - wall_clock.now_ms()) // DAY_MS)
        # Past records are archived by their next reader, which a real installation has had long ago.
        (await installation.public.get("/e/acme/calendar.ics")).raise_for_status()
        await installation.service.foundation.stores.refund_files.pending_files("acme")


async def _sell(installation: Installation, number: int) -> dict:
    event = await installation.open_event(slug=f"past-{number}", **_EVENT_FIELDS)
    ordered = await installation.register(event, order_body(_BUYER, payment="transfer", invoice={}))
    path = f"/v1/registrations/{ordered.raise_for_status().json()['registration']['id']}"
    payment = {"amount_minor": 2600, "source": "transfer"}  # too much, for a refund
    (await installation.organizer.post(f"{path}/payments", json=payment)).raise_for_status()
    (await installation.organizer.patch(f"{path}/note", json={"text": "Front row"})).raise_for_status()
    return ordered.json()["registration"]


async def _use_bank(installation: Installation, orders: list[dict]) -> None:
    """For each order, dismiss an unrelated transfer of a statement, and send a refund file."""

    async def request(method: str, path: str, **options) -> httpx.Response:
        response = await installation.organizer.request(method, path, **options)
        assert response.is_success, response.text
        return response

    gifts = statement(*(f"2025-01-06,7.77,Gerd Gift,{_IBAN},gift {order['id']}" for order in orders))
    await request("POST", "/v1/bank-statements", content=gifts, headers={"content-type": "text/csv"})
    questions = (await request("GET", "/v1/payment-questions")).json()["items"]
    for order, question in zip(orders, questions, strict=True):
        await request("POST", f"/v1/payment-questions/{question['id']}/dismiss")
        account = {"account_holder": _BUYER, "iban": _IBAN}
        await request("PUT", f"/v1/registrations/{order['id']}/refund-account", json=account)
        files = f"/v1/events/{order['event']}/refund-files"
        file = (await request("POST", files)).json()
        await request("POST", f"{files}/{file['id']}/sent")


async def _repeat(installation: Installation, number: int) -> None:
    event = await installation.open_event(slug=f"past-{number}", **_EVENT_FIELDS)
    body = {"event": event, "rule": "FREQ=DAILY;COUNT=2"}
    (await installation.organizer.post("/v1/series", json=body)).raise_for_status()
