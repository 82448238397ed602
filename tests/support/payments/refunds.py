"""Helpers that make online payments and wait for their refunds."""

from tests.support.house import strong_key
from tests.support.payments.shop import (
    begun,
    bought,
    came,
    eventually,
    noticed,
)

STEPS = {"refund_steps": [{"hours": 24, "percent": 50}]}


async def paid(house, provider, event, *order_args):
    """Order and pay. Return the registration id, its link and the payment id."""
    registration, link = await bought(house, event, *order_args)
    payment = await begun(house, link)
    provider.pay(payment["id"])
    await noticed(house, payment["id"])
    await came(house, registration, "confirmed")
    return registration, link, payment["id"]


async def gone_back(provider, payment, minor):
    """Wait until the provider has refunded this amount."""

    async def is_refunded():
        return (
            sum(page.refunded_minor for page in provider.pages.values() if page.opening.id == payment)
            == minor
        )

    await eventually(is_refunded)


async def refund_recorded(house, provider, payment, minor):
    """Wait until the provider has refunded the amount and the platform has recorded it."""
    await gone_back(provider, payment, minor)

    async def is_recorded():
        record = await house.service.features.online_payments.records.get("acme", payment)
        return all(refund.state != "requested" for refund in record.value.refunds)

    await eventually(is_recorded)


async def give_back(house, link, seat=None):
    return await house.public.post(
        f"/v1/registrations/{link}/cancel",
        json={} if seat is None else {"seat": seat},
        headers={"idempotency-key": strong_key()},
    )


async def failed(house, provider, event, payment):
    """Fail a payment's first refund, and return its entry in the list of payment problems."""
    provider.fail_refund(next(iter(provider.page_of(payment).refunds)))
    await noticed(house, payment)

    async def listed():
        return (await house.organizer.get(f"/v1/events/{event}/online-payment-problems")).json()["items"]

    (problem,) = await eventually(listed)
    return problem


BO = {"contact": {"name": "Bo", "email": "bo@example.org"}}
