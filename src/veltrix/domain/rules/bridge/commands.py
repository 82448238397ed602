"""Translates commands between the current business rules and rules versions 10 and earlier.

The old versions use `RecordPayment` for refunds and reversals too, with a negative amount. The current rules
also accept this old form, because a command may be logged just before an upgrade, or by a job that an earlier
release began.
"""

from __future__ import annotations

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
from veltrix.domain.values import replace

# The command types that the old rules do not know.
_ADDED_COMMAND_TYPES: Final = (BeginRefund, EndRefund, RecordRefund, ReversePayment, SettleAccount)
# The fields that the old rules do not know, by command type.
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
    return isinstance(command, _ADDED_COMMAND_TYPES)


def for_old_rules(command: Command) -> Command:
    """Convert a command to the form that rules version 10 reads.

    That version deducts an online refund when it begins, but a bank refund only once it has been sent. Steps
    without an old equivalent become a command that has no effect.
    """
    if isinstance(command, CreateEvent | ChangeEvent):
        return replace(command, spec=command.spec.without_code_texts())
    if not isinstance(command, _ADDED_COMMAND_TYPES):
        return replace(command, **dict.fromkeys(_ADDED_FIELDS.get(type(command), ()), UNSET))
    # Resolving an unmatched payment with an empty id changes nothing.
    no_op = QuestionPayment(command.registration, question="", answered=True)
    if isinstance(command, SettleAccount):
        return no_op
    debit = RecordPayment(
        command.registration, command.person, -command.amount_minor, command.reference, command.source
    )
    # Below, `or UNSET` omits a false flag. `accept_less` waives the amount, so that it is not due again.
    if isinstance(command, ReversePayment):
        debit = replace(debit, accept_less=command.accept_less or UNSET)
        # `announced` means that another mail informs the buyer. The old flag `moved` suppresses the usual
        # mail, while `mistaken` marks an ordinary reversal.
        return replace(debit, moved=True) if command.announced else replace(debit, mistaken=True)
    is_recorded_again = isinstance(command, RecordRefund | EndRefund) and command.after_restore is True
    # `told` is the old form of `announced`: the buyer needs no further notice.
    debit = replace(debit, told=command.announced or is_recorded_again or UNSET)
    if isinstance(command, RecordRefund):
        return replace(debit, accept_less=command.accept_less or UNSET, day=command.day or UNSET)
    is_online = command.source is MoneySource.PROVIDER
    debit = replace(debit, test_mode=command.test_mode or UNSET)  # marks a test-mode payment
    if isinstance(command, BeginRefund):
        return replace(debit, accept_less=command.accept_less or UNSET) if is_online else no_op
    # Only `EndRefund` remains. An online refund that was not sent is credited back.
    if is_online and command.status is not RefundStatus.SENT:
        return replace(debit, amount_minor=command.amount_minor, refund_failed=True, told=UNSET)
    return debit if not is_online and command.status is RefundStatus.SENT else no_op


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
