"""A payment and its refund survive kill -9 at each of their steps: nothing is lost or happens twice."""

from __future__ import annotations

import pytest

from tests.payment_doubles import stripe
from tests.support.e2e.buyers import BACK_MINOR, LOOKS, PAYS, REFUNDS, Buyer
from tests.support.e2e.running import Platform

MOMENTS = [
    (PAYS, "before", 0.0),
    (PAYS, "after", 0.0),
    (PAYS, "after", 0.02),
    (LOOKS, "before", 0.0),
    (LOOKS, "after", 0.005),
    (LOOKS, "after", 0.02),
    (LOOKS, "after", 0.05),
    (REFUNDS, "before", 0.0),
    (REFUNDS, "after", 0.0),
    (REFUNDS, "after", 0.02),
]
"""A request to the provider, and how many seconds before or after its work there the platform dies."""


@pytest.mark.slow
@pytest.mark.timeout(600)
async def test_a_payment_survives_kill_9_at_each_step(platform: Platform) -> None:
    """Everybody has one ticket, paid once, and one refund."""
    double = stripe.StripeDouble()
    await platform.stop()
    platform.settings |= {"VELTRIX_PAYMENTS_STRIPE_URL": double.url}
    await platform.start()
    buyer = Buyer(platform, double, await platform.key())
    account = {"provider": "stripe", "secret": stripe.KEY, "notice_secret": double.signing_secret}
    await buyer.ask("PUT", "/v1/payment-account", account)
    event = await platform.open_event(await platform.key(), payment={"online": {}})
    for number, moment in enumerate(MOMENTS, start=1):
        double.notices.clear()
        buyer.sent.clear()
        buyer.die_at(*moment)
        payment = await buyer.buy(event, number)
        assert buyer.deaths == number, moment
        ours = [
            page for page in double.payments.values() if page.sent["client_reference_id"] == payment["id"]
        ]
        assert [(page.state, page.refunded) for page in ours if page.state != "open"] == [
            ("complete", BACK_MINOR)
        ]
    rows = await platform.export(await platform.key(), event)
    assert [row["status"] for row in rows] == ["confirmed"] * len(MOMENTS)
    code, out = await platform.run("audit", "--json")
    assert code == 0, out
    double.close()
