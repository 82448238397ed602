"""An organizer who sells online through a provider's double."""

import asyncio
from contextlib import asynccontextmanager

from tests.support.house import POLL_S, a_house, person, strong_key
from veltrix.domain.limits import NEWEST_RULES
from veltrix.lab.simulator.payment_provider import SimulatedProvider

TERMS = {"payment": {"online": {"minutes": 30}}}


@asynccontextmanager
async def a_shop(partitions=1, rules_version=NEWEST_RULES, **changes):
    """A house whose organizer has an account at a provider, and an event that is paid online."""
    provider = SimulatedProvider()
    async with a_house(
        payment_providers={"stripe": provider}, partitions=partitions, rules_version=rules_version
    ) as house:
        await house.adopted()
        account = {"provider": "stripe", "secret": "rk_live_1"}
        assert (await house.organizer.put("/v1/payment-account", json=account)).status_code == 200
        yield house, provider, await house.open_event(**(TERMS | changes))


async def bought(house, event, name="Ada", seats=1, category="std"):
    """A registration that is held until it is paid: its id and link."""
    made = (await house.register(event, person(name, seats, category))).json()
    found = made["registration"]
    assert (found["status"], found["payment"]["method"]) == ("held", "online")
    return found["id"], made["link"]


async def begun(house, link):
    """The payment after the button was pressed."""
    answer = await house.public.post(
        f"/v1/registrations/{link}/online-payments", json={}, headers={"idempotency-key": strong_key()}
    )
    assert answer.status_code == 200, answer.text
    return answer.json()


async def status(house, registration):
    """The status of a registration."""
    found = await house.organizer.get(f"/v1/registrations/{registration}")
    return found.json()["registration"]["status"]


async def eventually(found):
    """Wait until this is true of what is asked again and again, and return it."""
    async with asyncio.timeout(20):
        while not (value := await found()):  # noqa: ASYNC110 - requests have no event to wait for
            await asyncio.sleep(POLL_S)
    return value


async def came(house, registration, wanted):
    """Wait until a registration has this status."""

    async def has():
        return await status(house, registration) == wanted

    await eventually(has)


async def noticed(house, payment):
    """The provider says that something happened."""
    answer = await house.public.post("/payment-notices/stripe/acme", content=payment)
    assert answer.status_code == 200


async def refund_is(house, event, refund, *states):
    """Wait until a refund of the event's newest payment is in one of these states. `refund` is its id,
    with or without the time."""

    async def has():
        listed = (await house.organizer.get(f"/v1/events/{event}/online-payments")).json()["items"]
        return any(
            f"{shown['id']}-".startswith(f"{refund}-") and shown["state"] in states
            for shown in listed[0]["refunds"]
        )

    await eventually(has)


async def practised(house, event, name="Ada"):
    """Somebody who bought a ticket on the practice page: the registration's id, link and ticket code."""
    registration, link = await bought(house, event, name)
    path = f"/practice-payments/{(await begun(house, link))['id']}"
    assert (await house.public.post(path, data={"do": "pay"})).status_code == 303
    await house.public.get(f"/r/{link}/paid")
    found = (await house.organizer.get(f"/v1/registrations/{registration}")).json()["registration"]
    assert (found["status"], found["practice"]) == ("confirmed", True)
    mine = (await house.public.get(f"/v1/registrations/{link}")).json()["registration"]
    return registration, link, mine["seats"][0]["ticket"]
