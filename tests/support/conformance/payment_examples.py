"""Sample requests for tests of payment provider adapters."""

from __future__ import annotations

import time
from dataclasses import replace

from tests.support.conformance.provider_harnesses import ProviderHarness
from veltrix.ports.payment_provider import (
    CheckoutRequest,
    RefundOrder,
)

CHECKOUT_REQUEST = CheckoutRequest(
    id="pay_" + "1" * 32,
    attempt=1,
    amount_minor=30_000,
    currency="EUR",
    title="Autumn evening",
    email="ada@example.org",
    language="de",
    success_url="http://house.example/r/link/paid",
    cancel_url="http://house.example/r/link/paid",
    notice_url="http://house.example/payment-notices/some/acme",
    closes_ms=0,
)
REFUND_REQUEST = RefundOrder(
    CHECKOUT_REQUEST.id + "-1",
    attempt=1,
    payment=CHECKOUT_REQUEST.id,
    reference="",
    amount_minor=10_000,
    currency="EUR",
)


def checkout_request(**changes):
    """Return a request to open a payment that expires in an hour."""
    return replace(CHECKOUT_REQUEST, closes_ms=round(time.time() * 1000) + 3_600_000, **changes)


async def open_and_pay(harness: ProviderHarness, **changes):
    """Open a payment, pay it, and return its state at the provider."""
    payment = await harness.adapter.open(harness.account, checkout_request(**changes))
    await harness.pay(payment.id)
    return await harness.adapter.look(harness.account, payment.id)
