"""Tests which remaining work the fault simulator waits for before it checks a run."""

from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from veltrix.adapters.memory import MemoryDocuments
from veltrix.domain import limits
from veltrix.lab.invariants.online import PaymentAtProvider
from veltrix.lab.simulator.shop import Shop
from veltrix.ports.documents import Document

pytestmark = pytest.mark.extended

NOW_MS = 1_000_000


@pytest.mark.parametrize(
    ("kind", "decision", "is_due"),
    [("address", None, False), ("address", "accepted", True), ("import", None, True)],
)
async def test_only_the_job_of_an_unsubmitted_correction_is_not_awaited(kind, decision, is_due):
    job = SimpleNamespace(kind=kind, params={"command": "cmd_1"})
    shop = SimpleNamespace(_jobs=SimpleNamespace(due=AsyncMock(return_value=[SimpleNamespace(value=job)])))
    ledger = SimpleNamespace(decision=AsyncMock(return_value=decision))
    assert await Shop.has_due_jobs(shop, NOW_MS, ledger) is is_due


@pytest.mark.parametrize(
    ("refund_failed", "due_days", "is_polled"), [(True, 1.5, True), (True, 3, False), (False, 1.5, False)]
)
async def test_next_days_poll_of_a_failed_refund_is_brought_forward(refund_failed, due_days, is_polled):
    documents = MemoryDocuments()
    due_ms = NOW_MS + round(due_days * limits.DAY_MS)
    await documents.add([Document("acme", "online_payment", "pay_1", b"", NOW_MS, due_ms=due_ms)])
    payment = PaymentAtProvider("pay_1", paid_minor=2000, refunded_minor=0, refund_failed=refund_failed)
    await Shop.skip_a_day(SimpleNamespace(stored_documents=documents, payments=lambda: [payment]), NOW_MS)
    assert bool(await documents.due("online_payment", NOW_MS, 1)) is is_polled
