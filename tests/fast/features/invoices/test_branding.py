"""Tests of the country names printed on invoices, which must not change after issue.

The seller is in Germany, and the buyer's `ADDRESS` is abroad. `render_input_of` builds the data for the PDF
from an invoice and its stored `texts` (names, addresses and layout options).
"""

import msgspec

from tests.support.invoices.business import ADDRESS, invoicing_platform, register_buyer, request_invoice
from veltrix.features.invoices.layout import render_input_of


async def test_seller_country_is_printed_only_for_foreign_buyers():
    """An older invoice, stored without layout options (`look`), never shows the country."""
    async with invoicing_platform() as (platform, event):
        for buyer, shows_country in ((ADDRESS, True), (ADDRESS | {"country": "DE"}, False)):
            registration_id, link = await register_buyer(platform, event, buyer["country"])
            await request_invoice(platform, link, buyer)
            registration = await platform.service.foundation.ports.queries.registration(registration_id)
            [(invoice, texts)] = await platform.service.features.invoices.read(registration)
            assert ("Germany" in render_input_of(invoice, texts).data["seller"]) == shows_country
            old_texts = msgspec.structs.replace(texts, look=None)
            assert "Germany" not in render_input_of(invoice, old_texts).data["seller"]


async def test_printed_country_name_does_not_follow_babel():
    """Only the country code is stored, and Babel would print "Bosnia & Herzegovina"."""
    async with invoicing_platform() as (platform, event):
        registration_id, link = await register_buyer(platform, event, "BA")
        await request_invoice(platform, link, ADDRESS | {"country": "BA"})
        registration = await platform.service.foundation.ports.queries.registration(registration_id)
        [(invoice, texts)] = await platform.service.features.invoices.read(registration)
        assert "Bosnia and Herzegovina" in render_input_of(invoice, texts).data["buyer"]
