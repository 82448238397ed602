"""Detection of prices that a payment provider would refuse."""

import pytest

from veltrix.adapters.payment_providers.mollie import Mollie
from veltrix.adapters.payment_providers.stripe import Stripe
from veltrix.features.payments.online.provider_limits import UnpayablePrice, refused_price, trial_price_minor
from veltrix.features.payments.online.test_mode_provider import BuiltInTestProvider

TRAITS = {"stripe": Stripe.traits, "mollie": Mollie.traits, "practice": BuiltInTestProvider.traits}


@pytest.mark.parametrize(
    ("provider", "price", "reason"),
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
def test_unpayable_price_is_reported_with_its_reason(provider, price, reason):
    """Prices are in minor units.

    The reason "least" means below the minimum amount, and "coin" means finer than the provider's smallest
    unit. The provider "practice" is test mode.
    """
    refusal = refused_price(TRAITS[provider], [(10_000, "EUR"), price])
    assert (refusal and refusal.why) == reason
    assert refusal is None or isinstance(refusal, UnpayablePrice)


@pytest.mark.parametrize("provider", TRAITS)
def test_the_account_check_has_a_payable_price_in_every_currency(provider):
    prices = [(trial_price_minor(currency), currency) for currency in TRAITS[provider].currencies]
    assert refused_price(TRAITS[provider], prices) is None
