"""The current rules: which function decides which command."""

from __future__ import annotations

from functools import partial
from typing import Final

from veltrix.domain import commands, limits, waitlist_promotion
from veltrix.domain.limits import BASE_RULES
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
    granting,
    holds,
    invoices,
    passes,
    payments,
    posting,
    rebooking,
    refunds,
    registering,
    rescheduling,
    restores,
    test_mode,
    transfers,
)
from veltrix.domain.rules.bridge.commands import for_current_rules
from veltrix.domain.rules.context import Context
from veltrix.domain.rules.draws import drawing, verification
from veltrix.domain.rules.rule_set import RuleSet, Steps
from veltrix.domain.rules.seats.changing import change_seats
from veltrix.domain.rules_versions import NEW_COMMANDS, Fix


def _record_payment(context: Context, body: commands.RecordPayment) -> StepResult:
    """Dispatch `RecordPayment`, whose old form may also mean a refund or a reversal."""
    command = for_current_rules(body)  # returns `body` itself for an ordinary payment
    return (
        payments.record_payment(context, body) if command is body else _STEPS[type(command)](context, command)
    )


_STEPS: Final[Steps] = {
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


def rules_of(version: int) -> RuleSet:
    """Build the rule set of a rules version, omitting commands that were introduced later."""
    steps = {kind: step for kind, step in _STEPS.items() if NEW_COMMANDS.get(kind, BASE_RULES) <= version}
    # Both `promotions` functions give free seats to the waitlist. The newer one, in `granting`, also cancels
    # waitlisted tickets that have lapsed because their days or time slot are over.
    cancels_lapsed_tickets = version >= Fix.UNIFORM_SALE_CHECKS.since
    return RuleSet(
        steps,
        partial(granting.promotions, version) if cancels_lapsed_tickets else waitlist_promotion.promotions,
        partial(posting.complete_fact, version),
        limits,
        preceding_commands=rescheduling.pending_commands,
        cancels_lapsed_tickets=cancels_lapsed_tickets,
    )


CURRENT_RULES: Final = {version: rules_of(version) for version in range(BASE_RULES, limits.NEWEST_RULES + 1)}
