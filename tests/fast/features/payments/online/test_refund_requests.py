"""Tests of idempotency and error messages of `POST /v1/registrations/{id}/refunds`.

`online_shop` runs the platform with €25 tickets and a simulated provider, whose state for a payment is
`provider.page_of(payment)`. Buyers return from the checkout to `/r/{link}/paid`.
"""

from tests.support.payments.shop import (
    create_held_order,
    eventually,
    online_shop,
    send_payment_webhook,
    start_online_payment,
)
from tests.support.platform import new_idempotency_key
from veltrix.ports.errors import Unavailable


async def buy_ticket(platform, provider, event):
    registration, link = await create_held_order(platform, event)
    payment = (await start_online_payment(platform, link))["id"]
    provider.pay(payment)
    await platform.public.get(f"/r/{link}/paid")
    return f"/v1/registrations/{registration}", payment


async def test_a_repetition_with_another_api_key_is_marked_as_replayed():
    """A shop that replaces its API key between two attempts must not refund twice."""
    async with online_shop() as (platform, provider, event):
        path, payment = await buy_ticket(platform, provider, event)
        body = {"payment": payment, "amount_minor": 500}
        headers = {"idempotency-key": "4712"}
        first = await platform.organizer.post(f"{path}/refunds", json=body, headers=headers)
        other = platform.client(await platform.new_key("write"))
        second = await other.post(f"{path}/refunds", json=body, headers=headers)
        assert [response.headers.get("idempotent-replayed") for response in (first, second)] == [None, "true"]
        assert provider.page_of(payment).refunded_minor == 500


async def test_if_match_does_not_refuse_the_repetition_of_an_interrupted_refund(monkeypatch):
    """The first attempt has changed the registration's ETag, so the retry carries a stale one."""
    async with online_shop() as (platform, provider, event):
        path, payment = await buy_ticket(platform, provider, event)
        payments = platform.service.features.online_payments
        advance = payments.advance

        async def advance_and_fail(record):
            await advance(record)
            raise Unavailable("the database is gone")

        body = {"payment": payment, "amount_minor": 500}
        headers = {
            "idempotency-key": new_idempotency_key(),
            "if-match": (await platform.organizer.get(path)).headers["etag"],
        }
        with monkeypatch.context() as patch:
            patch.setattr(payments, "advance", advance_and_fail)
            assert (
                await platform.organizer.post(f"{path}/refunds", json=body, headers=headers)
            ).status_code == 503
        assert (
            await platform.organizer.post(f"{path}/refunds", json=body, headers=headers)
        ).status_code == 200
        assert provider.page_of(payment).refunded_minor == 500


async def test_refusal_distinguishes_disputed_from_fully_refunded_payments():
    async with online_shop() as (platform, provider, event):
        path, payment = await buy_ticket(platform, provider, event)

        async def refund():
            return await platform.organizer.post(f"{path}/refunds", json={"payment": payment})

        async def is_disputed():
            return (await platform.organizer.get(f"/v1/events/{event}/online-payment-problems")).json()[
                "items"
            ]

        page = provider.page_of(payment)
        page.disputed, page.withdrawn_minor = True, page.opening.amount_minor
        await send_payment_webhook(platform, payment)
        await eventually(is_disputed)
        assert "dispute" in (await refund()).json()["errors"][0]["remedy"]

        page.withdrawn_minor = 0
        await send_payment_webhook(platform, payment)

        async def is_refunded():
            return (await refund()).is_success

        await eventually(is_refunded)
        assert (await refund()).json()["errors"][0]["remedy"] == "nothing is left of this payment"
