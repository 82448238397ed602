"""Tests that the `return_url` of an online payment sends the buyer back to an external shop.

`online_shop` runs the platform with €25 tickets and a simulated provider, whose state for a payment is
`provider.page_of(payment)`. Buyers return from the checkout to `/r/{link}/paid`.
"""

from __future__ import annotations

import pytest

from tests.support.payments.shop import (
    create_held_order,
    eventually,
    online_shop,
    send_payment_webhook,
    start_online_payment,
    wait_for_status,
)
from tests.support.platform import new_idempotency_key

SHOP = "https://shop.example.org/orders?id=7#top"


async def begin_payment(client, ref, url=SHOP):
    return await client.post(
        f"/v1/registrations/{ref}/online-payments",
        json={"return_url": url},
        headers={"idempotency-key": new_idempotency_key()},
    )


@pytest.mark.parametrize("result", ["paid", "unpaid"])
async def test_buyer_is_redirected_to_the_shop_with_only_the_result(result):
    async with online_shop() as (platform, provider, event):
        registration, link = await create_held_order(platform, event)
        payment = (await begin_payment(platform.organizer, registration)).json()["id"]
        return_path = provider.page_of(payment).opening.success_url
        assert f"/r/{link}/paid" in return_path
        if result == "paid":
            provider.pay(payment)
            await send_payment_webhook(platform, payment)
            await wait_for_status(platform, registration, "confirmed")
        response = await platform.public.get(return_path)
        assert response.headers["location"] == f"https://shop.example.org/orders?id=7&result={result}#top"
        assert response.headers["referrer-policy"] == "no-referrer"


async def test_buyer_may_set_a_return_url_only_on_the_organizers_websites():
    """Otherwise any buyer could use the platform as an open redirect."""
    async with online_shop() as (platform, provider, event):
        _, link = await create_held_order(platform, event)
        await platform.organizer.put("/v1/website", json={"sites": ["https://shop.example.org"]})
        for url in (
            "https://other.example/",
            "http://shop.example.org/",
            "https://shop.example.org.other.example/",
            "https://shop.example.org@other.example/",
            "https://other.example\\@shop.example.org/",
            "https://shop.example.org/\r\nSet-Cookie: a=b",
            "//other.example",
        ):
            refused = await begin_payment(platform.public, link, url)
            assert (refused.status_code, refused.json()["errors"][0]["field"]) == (422, "/return_url"), url
        payment = (await start_online_payment(platform, link))["id"]
        assert (await begin_payment(platform.public, link)).json()["id"] == payment
        response = await platform.public.get(provider.page_of(payment).opening.cancel_url)
        assert response.headers["location"].startswith("https://shop.example.org/")
        _, other = await create_held_order(platform, event, "Bo")
        response = await platform.public.get(f"/r/{other}/paid?payment={payment}")
        assert response.headers["location"].startswith(f"/r/{other}")


@pytest.mark.parametrize(("action", "result"), [("pay", "paid"), ("back", "unpaid")])
async def test_test_mode_checkout_returns_to_the_shop(action, result):
    """A `form-action` policy would block the form's redirect to the shop."""
    async with online_shop() as (platform, _, event):
        await platform.organizer.put("/v1/payment-account", json={"provider": "practice"})
        registration, _ = await create_held_order(platform, event)
        url = (await begin_payment(platform.organizer, registration, "https://shop.example.org")).json()[
            "url"
        ]
        policy = (await platform.public.get(url)).headers["content-security-policy"]
        assert "default-src 'none'" in policy
        assert "form-action" not in policy
        return_path = (await platform.public.post(url, data={"do": action})).headers["location"]
        assert (await platform.public.get(return_path)).headers[
            "location"
        ] == f"https://shop.example.org?result={result}"


async def test_the_result_is_paid_once_the_registration_is_confirmed():
    """The payment record can lag behind the registration."""
    async with online_shop() as (platform, provider, event):
        registration, _ = await create_held_order(platform, event)
        payment = (await begin_payment(platform.organizer, registration)).json()["id"]
        records = platform.service.features.online_payments.records
        unpaid = await records.get("acme", payment)
        return_path = provider.page_of(payment).opening.success_url
        provider.pay(payment)
        await platform.public.get(return_path)

        async def is_set_back():
            return await records.change(await records.get("acme", payment), unpaid.value, due_ms=0)

        await eventually(is_set_back)
        assert "result=paid" in (await platform.public.get(return_path)).headers["location"]
