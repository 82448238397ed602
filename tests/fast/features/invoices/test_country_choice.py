"""Tests which country the buyer's form for a receipt starts with."""

import re

import pytest

from tests.support.invoices.business import invoicing_platform, post_payment, register_buyer


@pytest.mark.parametrize("country", ["", "DE"])
async def test_only_the_sellers_country_is_preselected(country):
    seller = {"name": "River Trust", "receipts": True, "country": country}
    async with invoicing_platform(seller) as (platform, event):
        registration, link = await register_buyer(platform, event)
        await post_payment(platform, registration, 11_900)
        page = (await platform.public.get(f"/r/{link}/invoice")).text
    options = re.findall(r'<option value="(\w*)"( selected)?>', page.partition('autocomplete="country"')[2])
    shown, _ = max(options, key=lambda option: option[1])  # a browser shows the first unless one is selected
    assert shown == country
