"""Tests that the invoice settings page warns a seller in France about VAT rates that France does not have.

`restorable_shop` runs a platform with one event. `shop.console` fetches a path relative to that event's
console page, so "/../../invoices" is /console/invoices.
"""

import pytest

from tests.support.outages import in_simulated_time
from tests.support.payments.restores import restorable_shop

SELLER = {"name": "Acme", "street": "1 rue Haute", "postal_code": "75001", "city": "Paris", "country": "FR"}


@pytest.mark.parametrize(("percent", "warns"), [(19, True), (20, False), (5.5, False)])
@in_simulated_time
async def test_invoice_page_warns_about_non_french_vat_rate(percent, warns):
    ticket = {"key": "std", "price": {"amount_minor": 2500, "currency": "EUR"}, "tax_percent": percent}
    async with restorable_shop(categories=[ticket]) as shop:
        details = SELLER | {"vat_id": "FR40303265045"}
        response = await shop.platform.organizer.put("/v1/invoice-details", json=details)
        assert response.is_success, response.text
        assert ("is not a French one" in await shop.console("/../../invoices")) is warns
