"""Helpers for selling tickets on an in-memory platform with a simulated payment provider.

An order is "held" while it awaits payment. Its "link" is the secret token with which the buyer accesses it.
"""

import asyncio
from contextlib import asynccontextmanager

from tests.support.clock import within
from tests.support.platform import growing_pauses_s, new_idempotency_key, order_body, running_platform
from veltrix.lab.simulator.payment_provider import SimulatedProvider

ONLINE_PAYMENT = {"payment": {"online": {"minutes": 30}}}
TWO_DAYS = {
    "starts_at": "2031-05-01T10:00",
    "ends_at": "2031-05-02T18:00",
    "days": [
        {"key": f"d{n}", "starts_at": f"2031-05-0{n}T10:00", "ends_at": f"2031-05-0{n}T18:00"} for n in (1, 2)
    ],
}


@asynccontextmanager
async def online_shop(partitions=1, **changes):
    """Yield a platform, its simulated provider, and an event that accepts online payments."""
    provider = SimulatedProvider()
    async with running_platform(payment_providers={"stripe": provider}, partitions=partitions) as platform:
        await platform.wait_for_rules_adoption()
        account = {"provider": "stripe", "secret": "rk_live_1"}
        assert (await platform.organizer.put("/v1/payment-account", json=account)).status_code == 200
        yield platform, provider, await platform.open_event(**(ONLINE_PAYMENT | changes))


@asynccontextmanager
async def recorded_online_shop(snapshot):
    """Yield a platform that has started on a snapshot, and its simulated provider."""
    provider = SimulatedProvider()
    async with running_platform(snapshot=snapshot, payment_providers={"stripe": provider}) as platform:
        await platform.wait_for_rules_adoption()
        yield platform, provider


async def create_held_order(platform, event, name="Ada", tickets=1, ticket_type="std"):
    """Create an unpaid registration, and return its id and link."""
    body = (await platform.register(event, order_body(name, tickets, ticket_type))).json()
    registration = body["registration"]
    assert (registration["status"], registration["payment"]["method"]) == ("held", "online")
    return registration["id"], body["link"]


async def start_online_payment(platform, link):
    response = await platform.public.post(
        f"/v1/registrations/{link}/online-payments",
        json={},
        headers={"idempotency-key": new_idempotency_key()},
    )
    assert response.status_code == 200, response.text
    return response.json()


async def fetch_status(platform, registration):
    response = await platform.organizer.get(f"/v1/registrations/{registration}")
    return response.json()["registration"]["status"]


async def eventually(poll):
    """Call `poll` until it returns a truthy value, and return that value."""
    pauses_s = growing_pauses_s()
    async with within(20):
        while not (value := await poll()):  # noqa: ASYNC110 - requests have no event to wait for
            await asyncio.sleep(next(pauses_s))
    return value


async def wait_for_status(platform, registration, wanted):

    async def has_status():
        return await fetch_status(platform, registration) == wanted

    await eventually(has_status)


async def send_payment_webhook(platform, payment):
    response = await platform.public.post("/payment-notices/stripe/acme", content=payment)
    assert response.status_code == 200


async def wait_for_refund_state(platform, event, refund, *states):
    """Wait until a refund of the event's newest payment is in one of these states.

    `refund` is the refund's id, or its start without the timestamp, such as "<payment id>-1".
    """

    async def has_state():
        listed = (await platform.organizer.get(f"/v1/events/{event}/online-payments")).json()["items"]
        return any(
            f"{shown['id']}-".startswith(f"{refund}-") and shown["state"] in states
            for shown in listed[0]["refunds"]
        )

    await eventually(has_state)


async def buy_in_test_mode(platform, event, name="Ada"):
    """Buy a ticket in test mode. Return the registration id, link and ticket code."""
    registration, link = await create_held_order(platform, event, name)
    path = f"/practice-payments/{(await start_online_payment(platform, link))['id']}"
    assert (await platform.public.post(path, data={"do": "pay"})).status_code == 303
    await platform.public.get(f"/r/{link}/paid")
    organizer_view = (await platform.organizer.get(f"/v1/registrations/{registration}")).json()[
        "registration"
    ]
    assert (organizer_view["status"], organizer_view["practice"]) == ("confirmed", True)
    buyer_view = (await platform.public.get(f"/v1/registrations/{link}")).json()["registration"]
    return registration, link, buyer_view["seats"][0]["ticket"]
