"""Tests of the defaults in the console's invoice setup form, and of the CSV export of payments.

`TAXED_EVENT` holds the settings of an event whose ticket has a VAT rate.
"""

from __future__ import annotations

import pytest

from tests.support.console.browsing import running_console
from tests.support.invoices.business import TAXED_EVENT


async def test_invoice_form_is_prefilled_with_name_and_address_from_branding():
    async with running_console() as (platform, _, sign_in):
        seller = {"name": "Harbour Society", "address": "Quay Street 1, 20457 Hamburg"}
        assert (await platform.organizer.put("/v1/branding", json=seller)).is_success
        page = await (await sign_in()).open("/console/invoices")
        for value in ("Harbour Society", "Quay Street 1", "20457", "Hamburg"):
            assert f'value="{value}"' in page


@pytest.mark.parametrize(("language", "heading"), [("en", "time,kind,"), ("de", "time;kind;")])
async def test_csv_has_the_delimiter_that_excel_expects(language, heading):
    """The console chooses the delimiter by the browser's language. The API ignores the language."""
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**TAXED_EVENT)
        owner = await sign_in()
        headers = {"accept-language": language}
        file = await owner.client.get(
            f"/console/events/{event}/payments/online/file?format=csv", headers=headers
        )
        assert heading in file.text
        file = await platform.organizer.get(
            f"/v1/events/{event}/payment-books/file?format=excel", headers=headers
        )
        assert "time,kind," in file.text


async def test_invoices_do_not_ask_about_vat_once_tickets_have_a_rate():
    """The seller's country is derived from the VAT ID."""
    async with running_console() as (platform, _, sign_in):
        owner = await sign_in()
        assert "We charge no VAT" in await owner.open("/console/invoices")
        await platform.open_event(**TAXED_EVENT)
        page = await owner.open("/console/invoices")
        assert "We charge no VAT" not in page and 'name="exempt"' not in page
        await owner.send(
            {
                "name": "Acme",
                "street": "Ring 1",
                "postal_code": "1010",
                "city": "Wien",
                "vat_id": "atu 13585627",
            }
        )
        assert (await platform.organizer.get("/v1/invoice-details")).json()["country"] == "AT"
