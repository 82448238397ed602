"""Tests that a restore gives a sale no second invoice number."""

from tests.support.invoices.bookings import invoices
from tests.support.invoices.business import COMPANY, SELLER, request_invoice
from tests.support.outages import in_simulated_time
from tests.support.payments.restores import Buyer, restorable_shop
from tests.support.platform import order_body


@in_simulated_time
async def test_the_organizer_decides_about_the_invoice_of_a_recovered_payment():
    async with restorable_shop() as shop:
        await shop.platform.organizer.put("/v1/invoice-details", json=SELLER)
        order = (await shop.platform.register(shop.event, order_body("Ada", invoice=COMPANY))).json()
        ada = await shop.check_out(Buyer(order["registration"]["id"], order["link"]))
        backup = await shop.back_up()
        await shop.pay(ada)
        assert await invoices(shop.platform, ada.id) == [(False, 2500)]

        await shop.restore(backup)
        await shop.start()
        assert await shop.balance(ada) == ("confirmed", 2500)
        assert await invoices(shop.platform, ada.id) == []
        assert "withheld_invoices" in await shop.tasks()
        assert ada.id in await shop.console("/people?pending=withheld_invoice")
        assert COMPANY["name"] in await shop.console(f"/people/{ada.id}/invoices")
        await request_invoice(shop.platform, ada.id)
        assert await invoices(shop.platform, ada.id) == [(False, 2500)]
