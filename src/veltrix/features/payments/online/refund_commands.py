"""Builds the commands that record an online refund in a registration.

`BeginRefund` reserves the amount before the provider is called, and `EndRefund` records the result.
"""

from __future__ import annotations

from veltrix.domain.accounts.account import MoneySource, RefundStatus
from veltrix.domain.commands import BeginRefund, EndRefund
from veltrix.domain.orders.registration import Registration
from veltrix.features.payments.online.records import OnlineRefund, PaymentRecord
from veltrix.foundation.records.store import Record


def begin_command(
    record: Record[PaymentRecord], refund: OnlineRefund, registration: Registration
) -> BeginRefund:
    return BeginRefund(
        registration.id,
        registration.person,
        refund.id,
        refund.amount_minor,
        MoneySource.PROVIDER,
        reference=record.id,
        payments=(record.id,),  # only the money of this online payment may be refunded
        test_mode=record.value.in_test_mode is True,
    )


def end_command(
    record: Record[PaymentRecord], refund: OnlineRefund, registration: Registration, status: RefundStatus
) -> EndRefund:
    return EndRefund(
        registration.id,
        registration.person,
        refund.id,
        status,
        refund.amount_minor,
        MoneySource.PROVIDER,
        reference=record.id,
        test_mode=record.value.in_test_mode is True,
    )
