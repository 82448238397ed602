"""Helpers that make online payments and wait for their refunds."""

from tests.support.payments.shop import (
    create_held_order,
    eventually,
    send_payment_webhook,
    start_online_payment,
    wait_for_status,
)
from tests.support.platform import new_idempotency_key

HALF_REFUND_TERMS = {"refund_steps": [{"hours": 24, "percent": 50}]}
"""Event settings that refund 50% until 24 hours before the start."""


async def buy_online(platform, provider, event, *order_args):
    """Order and pay. Return the registration id, its link and the payment id."""
    registration, link = await create_held_order(platform, event, *order_args)
    payment = await start_online_payment(platform, link)
    provider.pay(payment["id"])
    await send_payment_webhook(platform, payment["id"])
    await wait_for_status(platform, registration, "confirmed")
    return registration, link, payment["id"]


async def wait_for_refund(provider, payment, minor):
    """Wait until the provider has refunded this amount."""

    # `pages` are the provider's checkouts, and `opening.id` is the platform's payment id.
    async def is_refunded():
        return (
            sum(page.refunded_minor for page in provider.pages.values() if page.opening.id == payment)
            == minor
        )

    await eventually(is_refunded)


async def wait_for_recorded_refund(platform, provider, payment, minor):
    """Wait until the provider has refunded the amount and the platform has recorded it."""
    await wait_for_refund(provider, payment, minor)

    async def is_recorded():
        record = await platform.service.features.online_payments.records.get("acme", payment)
        return all(refund.state != "requested" for refund in record.value.refunds)

    await eventually(is_recorded)


async def cancel_as_attendee(platform, link, ticket_number=None):
    return await platform.public.post(
        f"/v1/registrations/{link}/cancel",
        json={} if ticket_number is None else {"seat": ticket_number},
        headers={"idempotency-key": new_idempotency_key()},
    )


async def fail_first_refund(platform, provider, event, payment):
    """Fail a payment's first refund, and return its entry in the list of payment problems."""
    provider.fail_refund(next(iter(provider.page_of(payment).refunds)))
    await send_payment_webhook(platform, payment)

    async def listed():
        return (await platform.organizer.get(f"/v1/events/{event}/online-payment-problems")).json()["items"]

    (problem,) = await eventually(listed)
    return problem


BO = {"contact": {"name": "Bo", "email": "bo@example.org"}}
