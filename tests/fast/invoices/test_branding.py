"""A document looks as it did when it was written."""

import msgspec

from tests.support.invoices.business import ADDRESS, a_business, invoiced, registered
from veltrix.invoices.layout import sheet_of


async def test_a_buyer_abroad_reads_the_sellers_country():
    """Not one at home, and not on a document that was written without it."""
    async with a_business() as (house, event):
        for buyer, named in ((ADDRESS, True), (ADDRESS | {"country": "DE"}, False)):
            made, link = await registered(house, event, buyer["country"])
            await invoiced(house, link, buyer)
            registration = await house.service.base.ports.queries.registration(made)
            [(invoice, texts)] = await house.service.features.invoices.read(registration)
            assert ("Germany" in sheet_of(invoice, texts).data["seller"]) == named
            earlier = msgspec.structs.replace(texts, look=None)
            assert "Germany" not in sheet_of(invoice, earlier).data["seller"]


async def test_a_country_keeps_its_name():
    """Only its code is stored, and Babel calls it "Bosnia & Herzegovina"."""
    async with a_business() as (house, event):
        registration_id, link = await registered(house, event, "BA")
        await invoiced(house, link, ADDRESS | {"country": "BA"})
        registration = await house.service.base.ports.queries.registration(registration_id)
        [(invoice, texts)] = await house.service.features.invoices.read(registration)
        assert "Bosnia and Herzegovina" in sheet_of(invoice, texts).data["buyer"]
