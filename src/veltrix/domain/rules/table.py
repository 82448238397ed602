"""Which function decides which command."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

from veltrix.domain import commands
from veltrix.domain.history.payment_commands import for_current_rules
from veltrix.domain.outcomes import StepResult
from veltrix.domain.rules import (
    addons,
    applications,
    cancelling,
    changing,
    check_in,
    checkouts,
    ending,
    erasure,
    events,
    holds,
    invoices,
    passes,
    payments,
    rebooking,
    refunds,
    registering,
    rescheduling,
    restores,
    test_mode,
    transfers,
)
from veltrix.domain.rules.context import Context
from veltrix.domain.rules.draws import drawing, verification
from veltrix.domain.rules.seats.changing import change_seats

Step = Callable[[Context, Any], StepResult]
"""A function that decides one type of command."""

Steps = dict[type[commands.Command], Step]


def _record_payment(context: Context, body: commands.RecordPayment) -> StepResult:
    """Dispatch `RecordPayment`, whose old form may also mean a refund or a reversal."""
    command = for_current_rules(body)  # returns `body` itself for an ordinary payment
    return (
        payments.record_payment(context, body) if command is body else STEPS[type(command)](context, command)
    )


STEPS: Final[Steps] = {
    commands.CreateEvent: events.create_event,
    commands.ChangeEvent: events.change_event,
    commands.RestoreVat: events.restore_vat,
    commands.OpenEvent: events.open_event,
    commands.CloseEvent: events.close_event,
    commands.CancelEvent: events.cancel_event,
    commands.EndEvent: events.end_event,
    commands.DeleteEvent: events.delete_event,
    commands.Remind: events.remind,
    commands.MoveDay: events.move_day,
    commands.CancelDay: events.cancel_day,
    commands.FollowEvent: rescheduling.apply_rescheduling,
    commands.RefundDay: refunds.refund_day,
    commands.ContinuePromotions: drawing.continue_draw,
    commands.MarkRestored: restores.mark_restored,
    commands.Register: registering.register,
    commands.Approve: applications.approve,
    commands.Decline: applications.decline,
    commands.VerifyEntry: verification.verify_entry,
    commands.CloseDraw: drawing.close_draw,
    commands.FixRound: drawing.fix_round,
    commands.ConfirmPublication: drawing.confirm_publication,
    commands.GiveUpBeacon: drawing.give_up_beacon,
    commands.RevealDraw: drawing.reveal_draw,
    commands.ChooseAddOn: addons.choose_addon,
    commands.Cancel: cancelling.cancel,
    commands.EndTicket: ending.end_ticket,
    commands.Move: changing.move,
    commands.ChangeSeats: change_seats,
    commands.AddTicket: changing.add_ticket,
    commands.ChangeAnswers: changing.change_answers,
    commands.Transfer: transfers.transfer,
    commands.ConfirmHold: holds.confirm_hold,
    commands.ExtendHold: holds.extend_hold,
    commands.ReleaseHold: holds.release_hold,
    commands.ExpireHold: holds.expire_hold,
    commands.CorrectHold: holds.correct_hold,
    commands.CheckIn: check_in.check_in,
    commands.RecordPayment: _record_payment,
    commands.ReversePayment: payments.reverse_payment,
    commands.SettleAccount: payments.settle_account,
    commands.QuestionPayment: payments.flag_unmatched_payment,
    commands.OpenPayment: checkouts.open_payment,
    commands.ClosePayment: checkouts.close_payment,
    commands.ReturnMoney: refunds.decide_refund,
    commands.BeginRefund: refunds.begin_refund,
    commands.EndRefund: refunds.end_refund,
    commands.RecordDispute: refunds.record_dispute,
    commands.RecordRefund: refunds.record_refund,
    commands.LeaveOccurrence: rebooking.leave_occurrence,
    commands.JoinOccurrence: rebooking.join_occurrence,
    commands.IssueInvoice: invoices.issue_invoice,
    commands.UsePass: passes.use_visit,
    commands.ReturnVisit: passes.return_visit,
    commands.CorrectPass: passes.correct_pass,
    commands.Withdraw: passes.withdraw,
    commands.EndTestMode: test_mode.end_test_mode,
    commands.ErasePerson: erasure.erase_person,
    commands.RemoveAttendee: erasure.remove_attendee,
    commands.AttributeKey: erasure.attribute_key,
}
