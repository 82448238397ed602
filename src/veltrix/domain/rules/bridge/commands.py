"""Translates commands for rules 10 and earlier, where `RecordPayment` did everything about money.

The current rules accept the old form too, because it may be appended just before they are adopted, or by a
job that an earlier release began.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from msgspec import UNSET

from veltrix.domain.accounts.account import MoneySource, RefundStatus
from veltrix.domain.commands import (
    BeginRefund,
    ChangeEvent,
    Command,
    CreateEvent,
    EndRefund,
    ExtendHold,
    IssueInvoice,
    QuestionPayment,
    RecordPayment,
    RecordRefund,
    Register,
    ReversePayment,
    SettleAccount,
    Transfer,
)

_TRANSLATED: Final = (BeginRefund, EndRefund, RecordRefund, ReversePayment, SettleAccount)
_ADDED_FIELDS: Final[dict[type, tuple[str, ...]]] = {
    Register: ("order",),
    RecordPayment: ("payment", "payer"),
    Transfer: ("invoiced",),
    ExtendHold: ("after_restore",),
    IssueInvoice: ("order", "others_due_ms"),
}


def needs_translation(command: Command) -> bool:
    """Whether old rules cannot read the command as it is."""
    if isinstance(command, CreateEvent | ChangeEvent):
        return any(code.encrypted for code in command.spec.access_codes)
    for name in _ADDED_FIELDS.get(type(command), ()):
        if getattr(command, name) is not UNSET:
            return True
    return isinstance(command, _TRANSLATED)


def for_old_rules(command: Command) -> Command:
    """The command as rules 10 read it.

    They deduct an online refund when it begins, and a refund by bank file when it has been sent.
    """
    if isinstance(command, CreateEvent | ChangeEvent):
        return replace(command, spec=command.spec.without_code_texts())
    if not isinstance(command, _TRANSLATED):
        return replace(command, **dict.fromkeys(_ADDED_FIELDS.get(type(command), ()), UNSET))  # type: ignore[arg-type] # the table names its fields
    no_op = QuestionPayment(command.registration, "", answered=True)
    if isinstance(command, SettleAccount):
        return no_op
    debit = RecordPayment(
        command.registration, command.person, -command.amount_minor, command.reference, command.source
    )
    if isinstance(command, ReversePayment):
        debit = replace(debit, accept_less=command.accept_less or UNSET)
        return replace(debit, moved=True) if command.announced else replace(debit, mistaken=True)
    is_repeated = isinstance(command, RecordRefund | EndRefund) and command.after_restore is True
    debit = replace(debit, told=command.announced or is_repeated or UNSET)
    if isinstance(command, RecordRefund):
        return replace(debit, accept_less=command.accept_less or UNSET, day=command.day or UNSET)
    is_online = command.source is MoneySource.PROVIDER
    debit = replace(debit, practice=command.practice or UNSET)
    if isinstance(command, BeginRefund):
        return replace(debit, accept_less=command.accept_less or UNSET) if is_online else no_op
    if is_online and command.status is not RefundStatus.SENT:
        return replace(debit, amount_minor=command.amount_minor, refund_failed=True, told=UNSET)
    return debit if not is_online and command.status is RefundStatus.SENT else no_op


def for_current_rules(command: RecordPayment) -> RecordPayment | RecordRefund | ReversePayment | EndRefund:
    """The command that an old `RecordPayment` means."""
    subject, source = (command.registration, command.person), command.source or MoneySource.BY_HAND
    if command.refund_failed:
        return EndRefund(*subject, "", RefundStatus.FAILED, command.amount_minor, source, command.reference)
    if command.amount_minor >= 0:
        return command
    amount_minor, reference = -command.amount_minor, command.reference
    if command.mistaken or command.moved:
        return ReversePayment(
            *subject, amount_minor, source, reference, bool(command.moved), bool(command.accept_less)
        )
    return RecordRefund(
        *subject, amount_minor, source, reference,
        accept_less=bool(command.accept_less), day=command.day or "", announced=bool(command.told),
    )  # fmt: skip
