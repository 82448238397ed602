"""Reads `RecordPayment` in the form of rules 10 and earlier, where it also stood for refunds and reversals.

Such a command can wait undecided in the log during an update, or come from a job that an earlier release
began.
"""

from __future__ import annotations

from veltrix.domain.accounts.account import MoneySource, RefundStatus
from veltrix.domain.commands import (
    EndRefund,
    RecordPayment,
    RecordRefund,
    ReversePayment,
)


def for_current_rules(command: RecordPayment) -> RecordPayment | RecordRefund | ReversePayment | EndRefund:
    """Convert an old-style `RecordPayment` to the equivalent current command."""
    registration_and_person = (command.registration, command.person)
    source = command.source or MoneySource.BY_HAND
    if command.refund_failed:
        return EndRefund(
            *registration_and_person,
            refund="",
            status=RefundStatus.FAILED,
            amount_minor=command.amount_minor,
            source=source,
            reference=command.reference,
        )
    if command.amount_minor >= 0:
        return command
    amount_minor = -command.amount_minor
    reference = command.reference
    if command.mistaken or command.moved:
        return ReversePayment(
            *registration_and_person,
            amount_minor,
            source,
            reference,
            announced=bool(command.moved),
            accept_less=bool(command.accept_less),
        )
    return RecordRefund(
        *registration_and_person, amount_minor, source, reference,
        accept_less=bool(command.accept_less), day=command.day or "", announced=bool(command.told),
    )  # fmt: skip
