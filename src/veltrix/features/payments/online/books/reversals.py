"""Reverses a test payment that was recorded in the books as real money.

Earlier releases booked payments made with a provider's test key like real ones. The background processing of
paid payments calls this module once the provider reports such a payment as a test. Every step is idempotent.
"""

from __future__ import annotations

from collections.abc import Mapping

from veltrix.domain.commands import SettleAccount
from veltrix.features.payments.online.books.statements import ProviderStatements
from veltrix.features.payments.online.purchases import Purchases
from veltrix.features.payments.online.records import PaymentRecord
from veltrix.features.payments.online.shares import PaymentShare
from veltrix.foundation.records.store import Record
from veltrix.ports.errors import Unavailable


async def reverse_test_payment(
    record: Record[PaymentRecord],
    shares: Mapping[str, PaymentShare],
    purchases: Purchases,
    statements: ProviderStatements,
) -> bool:
    """Reverse the payment's journal entries, invoices and fees as of today.

    One payment can cover several registrations, and `shares` has each one's share by registration id.
    Returns False if an event still runs a version of the business rules that lacks the required command.
    """
    for registration_id, share in shares.items():
        command = SettleAccount(registration_id, record.id)
        if await purchases.submit(record, command, f"test/{registration_id}") is None:
            raise Unavailable("the test payment is not reversed yet")
    await statements.reverse(record)
    return True
