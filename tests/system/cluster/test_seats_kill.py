"""Tests that a sale of reserved seats survives kill -9 of a cluster's processes.

150 parties of two fill a hall of 15 rows with 20 seats each.
"""

import asyncio
import signal
from contextlib import suppress

import httpx

from tests.support.cluster.running import open_event
from tests.support.seats import party

PARTIES = 150


async def test_every_seat_is_sold_once_although_processes_die(cluster):
    """Half of the buyers request the same seats. The ledger must hold the seats that the responses named."""
    registration, processing, _ = await cluster.start("registration", "processing", "ticker")
    event = await open_event(
        registration.base_url, await cluster.key(), hall="= Stalls\n[main]\nA-O: 1-10 _ 11-20"
    )
    numbers, sold_seats = iter(range(PARTIES)), []

    async def buy(client, number):
        body = party(f"Guest{number}", *(("A/1", "A/2") if number % 2 else (None, None)))
        headers = {"idempotency-key": f"seats-{number:030d}"}
        while True:
            with suppress(httpx.TransportError):
                url = f"{registration.base_url}/v1/events/{event}/registrations"
                response = await client.post(url, json=body, headers=headers)
                if response.status_code not in (202, 429, 503):
                    assert response.status_code == 201, response.text
                    return response.json()["registration"]["seats"]
            await asyncio.sleep(0.2)

    async def buy_in_turn(client):
        nonlocal registration, processing
        for number in numbers:
            if number == PARTIES // 3:
                await processing.end(signal.SIGKILL)
                (processing,) = await cluster.start("processing")
            elif number == 2 * PARTIES // 3:
                await registration.end(signal.SIGKILL)
                (registration,) = await cluster.start("registration")
            sold_seats.extend([(ticket["spot"], ticket["number"]) for ticket in await buy(client, number)])

    async with httpx.AsyncClient(trust_env=False, timeout=30) as client, asyncio.TaskGroup() as buyers:
        for _ in range(10):
            buyers.create_task(buy_in_turn(client))
    assert len(dict(sold_seats)) == len(sold_seats) == 2 * PARTIES
    async with cluster.connect() as ledger:
        assert dict(await ledger.fetch("SELECT spot, seat FROM ledger.spots")) == dict(sold_seats)
    code, out, err = await cluster.run("audit", "--json")
    assert code == 0, out + err
