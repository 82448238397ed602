"""The response to an imported bank statement, which accounts for every row of the file.

The import first makes a `Plan` for each incoming payment: record it for a registration, skip it, or queue it
for the organizer's review. The API calls an item in that queue a "question".
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.domain.events.event import Event
from veltrix.features.payments.bank.statement_plan import Action, Plan
from veltrix.features.payments.bank.statement_scope import StatementScope
from veltrix.features.payments.bank.statements.transactions import IgnoredRow, IgnoreReason
from veltrix.features.payments.bank.unmatched_payments import Part, Reason
from veltrix.foundation.schemas.registration_responses import BalanceOut
from veltrix.foundation.spreadsheets.file_overview import TextEncoding
from veltrix.foundation.web.problems import OtherEvent
from veltrix.ports.paging import load_events
from veltrix.ports.queries import Queries


class BankPayment(msgspec.Struct, kw_only=True):
    """The result of an incoming payment in the file.

    `recorded`: now, or `known`: from an earlier file. `dismissed`: you decided not to record it, and the
    summary counts it as known. `question`: it needs review, and `reason` says why. `unmatched`: the same, and
    it does not match exactly one registration. `other_event`: it is for an event that this request does not
    cover. `refused`: it cannot be recorded. In a dry run, `would_record` replaces `recorded`. `question` is
    the id of the review item; it is missing in a dry run, and if the review queue is full.
    """

    row: int
    result: str
    amount_minor: int
    currency: str
    text: str  # the text of the bank transfer
    registration: str | UnsetType = UNSET  # set if exactly one registration matches
    event: OtherEvent | UnsetType = UNSET  # the id and title of the payment's event
    # The registration's status and balance after the payment was recorded.
    status: str | UnsetType = UNSET
    balance: BalanceOut | UnsetType = UNSET
    # For a payment that needs review: why, the review item's id, and the suggested amount per registration.
    reason: str | UnsetType = UNSET
    question: str | UnsetType = UNSET
    suggestion: list[Part] | UnsetType = UNSET
    other_event: OtherEvent | UnsetType = UNSET  # set only with the result `other_event`
    unreadable_day: str | UnsetType = UNSET  # the text of a date that could not be parsed


class BankSummary(msgspec.Struct):
    """How many rows were recorded or would be, were known, need review, were skipped because they are refused
    or unreadable, are for other events, or are not incoming payments. These add up to the rows of the
    file. The sums leave out payments in another currency."""

    recorded: int = 0
    known: int = 0  # recorded from an earlier file, or dismissed
    questions: int = 0
    skipped: int = 0
    other_events: int = 0
    not_incoming: int = 0
    recorded_minor: int = 0
    questions_minor: int = 0
    currency: str = ""
    released: int | UnsetType = UNSET  # how many overdue, unpaid reservations the import releases


class BankReport(msgspec.Struct):
    """Each row of the file is in `payments` or in `ignored`. After a dry run nothing was changed."""

    payments: list[BankPayment]
    dry_run: bool
    summary: BankSummary
    ignored: list[IgnoredRow]
    encoding: TextEncoding | UnsetType = UNSET


async def named_events(queries: Queries, scope: StatementScope, plans: Sequence[Plan]) -> dict[str, Event]:
    """Load the events that the plans concern, and that the caller may see."""
    ids = {event for plan in plans for event in (plan.question_event, plan.other_event)}
    ids.update(match.current.event for plan in plans for match in plan.matches)
    return await load_events(queries, filter(scope.key.can_access_event, ids & scope.events.keys()))


def report_payment(plan: Plan, events: Mapping[str, Event], language: str, *, dry_run: bool) -> BankPayment:
    """Build a payment's report from its plan. Recording it later replaces the result `would_record`."""
    payment, matches = plan.payment, plan.distinct_matches
    report = BankPayment(
        row=payment.row,
        result="would_record",
        amount_minor=payment.amount_minor,
        currency=payment.currency,
        text=payment.text,
        unreadable_day=payment.unreadable_day or UNSET,
    )
    event = plan.question_event
    if len(matches) == 1:
        report.registration, event = matches[0].current.id, matches[0].current.event
    if event in events:
        report.event = OtherEvent.of(events[event], language)
    if plan.action is Action.ALREADY_RECORDED:
        report.result = "known"
    elif plan.action is Action.DISMISSED:
        report.result = "dismissed"
    elif plan.action is Action.OTHER_EVENT:
        report.result = "other_event"
        if plan.other_event in events:
            report.other_event = OtherEvent.of(events[plan.other_event], language)
    elif plan.reason is not None:
        matched = len(matches) == 1 and plan.reason is not Reason.OTHER_CURRENCY
        report.result = "question" if matched else "unmatched"
        report.reason, report.suggestion = plan.reason.value, list(plan.suggestion.parts)
        if plan.question and not dry_run:
            report.question = plan.question
    return report


def build_report(
    scope: StatementScope, payments: list[BankPayment], ignored: list[IgnoredRow], *, dry_run: bool
) -> BankReport:
    """Build the report. Its totals use the event's currency, or else the file's most common one."""
    currency = scope.currency
    if payments and not scope.event:
        currency, _ = Counter(payment.currency for payment in payments).most_common(1)[0]
    unreadable = sum(row.reason is IgnoreReason.UNREADABLE for row in ignored)
    summary = BankSummary(skipped=unreadable, not_incoming=len(ignored) - unreadable, currency=currency)
    for payment in payments:
        amount_minor = payment.amount_minor if payment.currency == currency else 0
        if payment.result in ("recorded", "would_record"):
            summary.recorded += 1
            summary.recorded_minor += amount_minor
        elif payment.result in ("known", "dismissed"):
            summary.known += 1
        elif payment.result == "refused":
            summary.skipped += 1
        elif payment.result == "other_event":
            summary.other_events += 1
        else:
            summary.questions += 1
            summary.questions_minor += amount_minor
    return BankReport(payments, dry_run, summary, ignored)
