"""When a simulated shop has nothing left to do."""

from types import SimpleNamespace

import pytest

from tests.support.domain.partition import NOW_MS, sealed, under_rules
from tests.support.domain.refunds import paid_conference, recorded
from veltrix.adapters.memory import MemoryDocuments
from veltrix.domain.money.orders import order_of
from veltrix.domain.registration import InvoiceWish
from veltrix.lab.simulator.shop import Shop
from veltrix.ports.documents import Document


@pytest.mark.parametrize(
    ("is_wished", "is_paid", "due_s", "is_settled"),
    [
        (True, False, 700, True),
        (True, False, 20, False),
        (True, True, 700, False),
        (False, False, 700, False),
    ],
)
async def test_an_invoice_that_waits_for_its_payment_is_no_work(is_wished, is_paid, due_s, is_settled):
    """Its check is repeated for as long as the order is held. Any other check must still come."""
    partition = under_rules()
    wish = {"invoice": InvoiceWish("A-", "en", sealed("cmd_wish"), together=True)} if is_wished else {}
    order = partition.registration(partition.registered(paid_conference(partition), **wish))
    if is_paid:
        order = recorded(partition, order, order.total_minor())
    documents, check = MemoryDocuments(), f"{order.id}/{order_of(order)}"
    await documents.add([Document("acme", "invoice_check", check, b"", NOW_MS, due_ms=NOW_MS + due_s * 1000)])
    shop = SimpleNamespace(stored_documents=documents, payments=list)
    assert await Shop.is_settled(shop, NOW_MS, [order]) is is_settled
