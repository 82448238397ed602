"""Tests for `Shop.is_settled`, which tells the fault simulator that no payment or invoice work is pending, so
that a run can end.

An invoice check is a stored background task that looks whether an order needs an invoice. The order is
created in an in-memory partition, which applies the business rules without any services.
"""

from types import SimpleNamespace

import pytest

from tests.support.domain.partition import NOW_MS, Partition, dummy_payload
from tests.support.domain.refunds import paid_conference, record_online_payment
from veltrix.adapters.memory import MemoryDocuments
from veltrix.domain.money.orders import order_of
from veltrix.domain.orders.registration import InvoiceWish, RegistrationStatus
from veltrix.domain.values import replace
from veltrix.lab.simulator.shop import Shop
from veltrix.ports.documents import Document


@pytest.mark.parametrize("has_expired", [False, True])
@pytest.mark.parametrize(
    ("invoice_requested", "is_paid", "due_s", "is_settled"),
    [
        (True, False, 700, True),
        (True, False, 20, False),
        (True, True, 700, False),
        (False, False, 700, False),
    ],
)
async def test_invoice_check_awaiting_payment_does_not_count_as_pending_work(
    invoice_requested, is_paid, due_s, is_settled, has_expired
):
    """The check of an unpaid order with an invoice request repeats for as long as the order is reserved.

    The simulator therefore ignores it if it is far off (700 s), but not if it is due soon (20 s). Every other
    check must still run.
    """
    partition = Partition()
    # `together` defers the invoice until the whole booking is confirmed.
    invoice_request = (
        {"invoice": InvoiceWish(prefix="A-", language="en", payload=dummy_payload("cmd_wish"), together=True)}
        if invoice_requested
        else {}
    )
    order = partition.registration(partition.registered(paid_conference(partition), **invoice_request))
    if is_paid:
        order = record_online_payment(partition, order, order.total_minor())
    if has_expired:  # the check ends only at its next attempt, up to an hour later
        order = replace(order, status=RegistrationStatus.EXPIRED)
    documents = MemoryDocuments()
    check_id = f"{order.id}/{order_of(order)}"
    await documents.add(
        [Document("acme", "invoice_check", check_id, b"", NOW_MS, due_ms=NOW_MS + due_s * 1000)]
    )
    shop = SimpleNamespace(stored_documents=documents, payments=list)  # a stub whose `payments()` is empty
    assert await Shop.is_settled(shop, NOW_MS, [order]) is is_settled
