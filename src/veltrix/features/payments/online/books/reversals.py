"""Reverses a test payment that was recorded in the books as real money.

A payment whose record does not say whether its money is real was booked as real. The background processing of
paid payments calls this module once the provider reports such a payment as a test. Every step is idempotent.
"""

from __future__ import annotations

from collections.abc import Iterable

from veltrix.domain.commands import SettleAccount
from veltrix.features.payments.online.books.statements import ProviderStatements
from veltrix.features.payments.online.purchases import Purchases
from veltrix.features.payments.online.records import PaymentRecord
from veltrix.foundation.records.store import Record
from veltrix.ports.errors import Unavailable


async def reverse_test_payment(
    record: Record[PaymentRecord],
    registrations: Iterable[str],
    purchases: Purchases,
    statements: ProviderStatements,
) -> None:
    """Reverse the payment's fees, and these registrations' journal entries and invoices, as of today."""
    for registration_id in registrations:
        command = SettleAccount(registration_id, record.id)
        if await purchases.submit(record, command, f"test/{registration_id}") is None:
            raise Unavailable("the test payment is not reversed yet")
    await statements.reverse(record)
