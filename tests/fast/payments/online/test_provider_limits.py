"""Which prices payment providers refuse."""

import pytest

from veltrix.payments.online.provider_limits import UnpayablePrice, refused_price


@pytest.mark.parametrize(
    ("provider", "price", "why"),
    [
        ("stripe", (50, "EUR"), None),
        ("stripe", (49, "EUR"), "least"),
        ("stripe", (17_400, "HUF"), "least"),
        ("stripe", (1_000, "CUP"), "currency"),
        ("stripe", (5_000, "KWD"), None),
        ("stripe", (5_005, "KWD"), "coin"),
        ("stripe", (5_050, "MGA"), "coin"),
        ("mollie", (1, "EUR"), None),
        ("mollie", (5_000, "KWD"), "currency"),
        ("practice", (1, "CUP"), None),
    ],
)
def test_a_price_is_refused_for_one_reason(provider, price, why):
    """The least amount, the currency, or its last digits."""
    found = refused_price(provider, [(10_000, "EUR"), price])
    assert (found and found.why) == why
    assert found is None or isinstance(found, UnpayablePrice)
