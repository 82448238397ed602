"""Decides what to do with each payment of an uploaded bank statement, without changing anything.

Buyers write a payment reference into their transfer, which identifies an event and a registration. A new
payment is recorded if its reference and amount are unambiguous and it resembles no payment in another file.
Otherwise the payment becomes a "question": an unmatched payment that the organizer reviews. Statements may
overlap, so payments from earlier imports must be recognized.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from copy import copy
from dataclasses import dataclass

from veltrix.domain import limits
from veltrix.domain.events.event import Event
from veltrix.domain.money.payment_reference import event_key
from veltrix.domain.orders.registration import SEATED, PaymentState, Registration
from veltrix.domain.rules.deadlines import overdue_until_ms
from veltrix.domain.rules.lookup import payment_of
from veltrix.features.payments.bank.match_suggestions import DebtorIndex, MatchSuggestion, split_amount
from veltrix.features.payments.bank.returned_refunds import ReturnedRefunds
from veltrix.features.payments.bank.statement_history import SeenPayment, SeenPaymentStore, SimilarPayments
from veltrix.features.payments.bank.statement_ids import IdAllocator, IdGroup
from veltrix.features.payments.bank.statement_matching import PaymentMatcher, ReferenceMatches
from veltrix.features.payments.bank.statement_plan import Action, Plan, plans_with_action, run_concurrently
from veltrix.features.payments.bank.statement_scope import StatementScope
from veltrix.features.payments.bank.statements.reader import StatementPayment
from veltrix.features.payments.bank.statements.transactions import IgnoredRow, IgnoreReason
from veltrix.features.payments.bank.unmatched_payments import (
    Part,
    QuestionIndex,
    Reason,
    UnmatchedPayment,
    UnmatchedPaymentStore,
    events_of,
)
from veltrix.formats.formatting.formats import local_day
from veltrix.foundation.records.store import Record
from veltrix.ports.paging import all_registrations, load_events
from veltrix.ports.queries import Filter, Queries
from veltrix.ports.system import Clock


@dataclass(frozen=True, slots=True)
class StatementPlan:
    """A plan for each payment, in the file's order, and the stored records that they are based on."""

    plans: list[Plan]
    history: dict[str, Record[SeenPayment]]
    """The payments that earlier imports saw, by the hash of their row."""
    questions: QuestionIndex


FindStoredKeys = Callable[[frozenset[str]], Awaitable[dict[str, str]]]
"""Returns those of the keys that payments of the file have in other encodings, by their present keys."""
ClaimStoredIds = Callable[[StatementScope, Sequence[Plan], QuestionIndex, IdAllocator], Awaitable[None]]
"""Adds to each `Plan.seen` the ids under which the payment was imported without a `SeenPayment`."""


class StatementPlanner:
    def __init__(
        self,
        queries: Queries,
        clock: Clock,
        matcher: PaymentMatcher,
        history: SeenPaymentStore,
        questions: UnmatchedPaymentStore,
        claim_stored_ids: ClaimStoredIds,
        returned: ReturnedRefunds,
    ) -> None:
        self._queries = queries
        self._clock = clock
        self._matcher = matcher
        self._history = history
        self._questions = questions
        self._claim_stored_ids = claim_stored_ids
        self._returned = returned

    async def plan(
        self, scope: StatementScope, payments: Sequence[StatementPayment], find_stored_keys: FindStoredKeys
    ) -> StatementPlan:
        """Plan the import of `payments` for the events in `scope`.

        Every plan that concerns these events starts with the action `RECORD`. Each check looks at the plans
        that still have this action, and may change it.
        """
        history = await self._history.load_for_days(scope.organizer, {payment.day for payment in payments})
        await _adopt_stored_keys(payments, history, find_stored_keys)
        questions = await self._questions.index(scope.organizer)
        matches = await self._matcher.match(scope, payments)
        id_allocator = IdAllocator(
            self._queries, scope.organizer, (record.value for record in history.values()), questions
        )
        plans = [_new_plan(payment, history.get(payment.key), matches) for payment in payments]
        await self._ignore_reused_references(scope, plans, matches, questions)

        async def check_earlier_imports(plan: Plan) -> None:
            """Change the action if an earlier import recorded the payment or created a question for it."""
            if await id_allocator.is_recorded(plan.seen.command):
                plan.action = Action.ALREADY_RECORDED
            else:
                _apply_questions(plan, scope, questions)
            if plan.action is Action.ALREADY_RECORDED:
                _apply_reversal(plan, scope, questions)

        await run_concurrently(check_earlier_imports, plans_with_action(Action.RECORD, plans))
        await self._claim_stored_ids(scope, plans_with_action(Action.RECORD, plans), questions, id_allocator)
        await run_concurrently(check_earlier_imports, plans_with_action(Action.RECORD, plans))
        _flag_possible_duplicates(plans, history)
        # An incoming payment may be a refund that the recipient's bank has sent back.
        await self._returned.recognize(
            scope, plans_with_action(Action.RECORD, plans), questions, self._clock.now_ms()
        )
        currencies = {scope.currency, *(terms.currency for terms in scope.events_in_scope().values())}
        for plan in plans_with_action(Action.RECORD, plans):
            _classify(plan, scope, currencies)
        await self._suggest(scope, plans, questions)
        await _reserve_ids(plans, id_allocator, questions)
        return StatementPlan(plans, history, questions)

    async def _ignore_reused_references(
        self,
        scope: StatementScope,
        plans: Sequence[Plan],
        matches: ReferenceMatches,
        questions: QuestionIndex,
    ) -> None:
        """Ignore an outdated reference if its order has expired, or the payer owes money for a current event.

        Returning buyers repeat last year's transfer in their online banking, including its reference.
        A reference stays ignored during the review, so that a later import cannot record the transfer too.
        """
        for plan in plans:
            if matches.are_void(plan.payment) or questions.is_open_without_reference(plan.seen.questions):
                plan.ignore_references()
        outdated = [
            plan
            for plan in plans
            if matches.are_outdated(plan.payment)
            and not any(match.balance.due_minor for match in plan.matches)
        ]
        if not outdated:
            return
        debtors_by_currency = await self._unreferenced_debtors(scope, plans)
        current_events = {event for event, terms in scope.events.items() if terms.is_current}
        for plan in outdated:
            suggestion = _suggest_debtors(plan.payment, debtors_by_currency)
            if suggestion.matched_by == "name" and suggestion.event in current_events:
                plan.ignore_references()

    async def _unreferenced_debtors(
        self, scope: StatementScope, plans: Sequence[Plan]
    ) -> dict[str, DebtorIndex]:
        """Return, by currency, the registrations that owe money and that no payment in the file names."""
        balances = {match.balance for plan in plans for match in plan.matches}
        referenced_ids = (registration for balance in balances for registration in balance.registrations)
        return await self._matcher.debtors(scope, referenced_ids)

    async def _suggest(self, scope: StatementScope, plans: Sequence[Plan], questions: QuestionIndex) -> None:
        """Suggest registrations for each new question, and choose the event that lists it.

        Registrations that the file already references are not suggested for other payments.
        """
        review_plans = plans_with_action(Action.QUEUE_FOR_REVIEW, plans)
        debtors_by_currency = dict[str, DebtorIndex]()
        if any(not plan.matches for plan in review_plans):
            debtors_by_currency = await self._unreferenced_debtors(scope, plans)
        for plan in review_plans:
            payment = plan.payment
            plan.question_event = scope.fallback_event
            if plan.matches:
                # If the buyer has moved to another date, `current` is the registration for that date.
                plan.question_event = plan.matches[0].current.event
                if plan.reason is not Reason.OTHER_CURRENCY:
                    plan.suggestion = _suggest_by_reference(plan)
            elif plan.refund is not None:
                plan.question_event = plan.refund.event
                part = Part(plan.refund.registration, payment.amount_minor)
                plan.suggestion = MatchSuggestion((part,), "reference", plan.question_event)
            else:
                suggestion = _suggest_debtors(payment, debtors_by_currency)
                if suggestion.parts and not questions.is_settled(plan.seen.questions, suggestion.event):
                    plan.suggestion, plan.question_event = suggestion, suggestion.event


async def _adopt_stored_keys(
    payments: Sequence[StatementPayment], history: Mapping[str, Record[SeenPayment]], find: FindStoredKeys
) -> None:
    """Give payments that were imported in another encoding the keys that they had then.

    The search is expensive, so it is limited to stored payments that the file seems to lack, and that have
    the amount and the references of a payment that seems new.
    """

    def outline(payment: SeenPayment) -> tuple[int, frozenset[str]]:
        return payment.amount_minor, frozenset(payment.references)

    absent_keys = history.keys() - {payment.key for payment in payments}
    if not absent_keys:
        return
    new_payments = [payment for payment in payments if payment.key not in history]
    new_outlines = {outline(SeenPayment.from_payment(payment)) for payment in new_payments}
    if candidates := frozenset(key for key in absent_keys if outline(history[key].value) in new_outlines):
        stored_keys = await find(candidates)
        for payment in new_payments:
            payment.key = stored_keys.get(payment.key, payment.key)


def _new_plan(
    payment: StatementPayment, stored: Record[SeenPayment] | None, matches: ReferenceMatches
) -> Plan:
    """Return a payment's initial plan. `stored` is its history record, if it was imported before."""
    references = [(event, number) for event, numbers in payment.references.items() for number in numbers]
    matches_in_scope = [
        matches.in_scope[reference] for reference in references if reference in matches.in_scope
    ]
    # A reference starts with its event's key. If two events share a key, the one in the scope is meant.
    event_keys_in_scope = {event_key(match.referenced.event) for match in matches_in_scope}
    other_references = (
        reference
        for reference in references
        if reference in matches.out_of_scope and event_key(reference[0]) not in event_keys_in_scope
    )
    other_event = next((matches.out_of_scope[reference] for reference in other_references), "")
    return Plan(
        payment,
        seen=SeenPayment.from_payment(payment) if stored is None else copy(stored.value),
        matches=matches_in_scope,
        other_event=other_event,
        action=Action.OTHER_EVENT if other_event and not matches_in_scope else Action.RECORD,
        is_partial=bool(other_event),
    )


def _apply_questions(plan: Plan, scope: StatementScope, questions: QuestionIndex) -> None:
    """Take into account the questions that earlier imports created for this payment.

    One transfer can pay for events A and B. If an import for A has already asked about it, only the match for
    B is left. If nothing is left, the action becomes under review, dismissed or already recorded.
    A payment is "settled" for an event once an answer of the organizer applies to that event.
    """
    question_ids = plan.seen.questions
    open_questions = [questions.open[question] for question in question_ids if question in questions.open]
    if plan.matches:
        unsettled_events = {
            match.referenced.event
            for match in plan.matches
            if not questions.is_settled(question_ids, match.referenced.event)
        }
        open_questions = [record for record in open_questions if unsettled_events & events_of(record)]
        events_without_question = unsettled_events.difference(*map(events_of, open_questions))
        if unasked_matches := [
            match for match in plan.matches if match.referenced.event in events_without_question
        ]:
            plan.is_partial |= len(unasked_matches) < len(plan.matches)
            plan.matches = unasked_matches
            return  # the payment is new to these events
    elif questions.is_recorded(question_ids):  # no reference, but the organizer has assigned the payment
        open_questions = []
    else:
        open_questions = [record for record in open_questions if scope.includes(record.document.event)]
        if not open_questions and not questions.is_settled(question_ids, scope.fallback_event):
            # An answer without a payment key in another event may have recorded the payment there.
            plan.may_be_duplicate |= questions.has_answer_without_key(question_ids)
            return  # the payment is new to this scope
    if open_questions:
        _attach_open_question(plan, open_questions[0])
    else:
        plan.action = Action.DISMISSED if questions.is_dismissed(question_ids) else Action.ALREADY_RECORDED


def _apply_reversal(plan: Plan, scope: StatementScope, questions: QuestionIndex) -> None:
    """Change the action of a recorded payment if the organizer has since reversed it."""
    reopened = questions.reopened.get(plan.payment.key)
    if reopened is not None and scope.key.can_access_event(reopened.document.event):
        _attach_open_question(plan, reopened)
    elif plan.payment.key in questions.dismissed_reversals:
        plan.action = Action.DISMISSED


def _attach_open_question(plan: Plan, record: Record[UnmatchedPayment]) -> None:
    question = record.value
    plan.action, plan.question, plan.question_event = Action.UNDER_REVIEW, record.id, record.document.event
    plan.reason = question.shown_reason
    plan.suggestion = MatchSuggestion(tuple(question.suggestion), question.by)


def _flag_possible_duplicates(plans: Sequence[Plan], history: Mapping[str, Record[SeenPayment]]) -> None:
    """Compare new payments with those of earlier imports, and of earlier files in the same archive."""
    similar = SimilarPayments()
    plans_by_file = defaultdict[int, dict[str, Plan]](dict)
    for key, record in history.items():
        similar.add(key, record.value)
    for plan in plans:
        for file_index in plan.payment.files:
            plans_by_file[file_index][plan.payment.key] = plan
    for file_index, plans_by_key in sorted(plans_by_file.items()):
        new_plans = [
            plan
            for plan in plans_with_action(Action.RECORD, plans_by_key.values())
            # A payment that appears in several files is checked only with the first.
            if plan.payment.files[0] == file_index
        ]
        # A file that repeats one payment in another form may be a copy whose names were garbled or cut.
        is_copy = any(similar.has_similar(plan.seen, plans_by_key) for plan in new_plans)
        for plan in new_plans:
            plan.may_be_duplicate |= similar.has_similar(plan.seen, plans_by_key, any_sender=is_copy)
        for plan in new_plans:
            similar.add(plan.payment.key, plan.seen)


def _classify(plan: Plan, scope: StatementScope, currencies: set[str]) -> None:
    """Turn an ambiguous payment into a question, or else apply it to the balance for later rows."""
    plan.reason = _review_reason(plan, scope, currencies)
    if plan.reason is not None:
        plan.action = Action.QUEUE_FOR_REVIEW
        return
    balance = plan.matches[0].balance
    balance.due_minor -= plan.payment.amount_minor
    balance.paid_minor += plan.payment.amount_minor


def _review_reason(plan: Plan, scope: StatementScope, currencies: set[str]) -> Reason | None:
    """Return why the organizer must review the payment, or None if it can be recorded."""
    if plan.refund is not None:
        return Reason.RETURNED_REFUND
    payment, matches = plan.payment, plan.distinct_matches
    event_currencies = [scope.events[match.referenced.event].currency for match in matches]
    if payment.currency not in currencies or any(
        currency != payment.currency for currency in event_currencies
    ):
        return Reason.OTHER_CURRENCY
    if plan.may_be_duplicate:
        return Reason.RECORDED_BEFORE
    if len(matches) != 1 or plan.is_partial:
        return Reason.SEVERAL_REFERENCES if matches else Reason.NO_REFERENCE
    balance = matches[0].balance
    missing_minor = balance.due_minor - payment.amount_minor
    total_minor = balance.due_minor + balance.paid_minor
    if payment.amount_minor in balance.manual_amounts:  # the organizer may have entered it by hand
        return Reason.RECORDED_BEFORE
    # An overpayment or a small shortfall (95 paid of 100) needs review. A larger shortfall (50 of 100) is
    # recorded as a part payment.
    if missing_minor < 0:
        return Reason.TOO_MUCH
    small_shortfall_percent = 100 - limits.NEARLY_PAID_PERCENT
    is_small_shortfall = 0 < missing_minor * 100 <= total_minor * small_shortfall_percent
    return Reason.TOO_LITTLE if is_small_shortfall else None


def _suggest_debtors(payment: StatementPayment, by_currency: Mapping[str, DebtorIndex]) -> MatchSuggestion:
    if payment.currency not in by_currency:
        return MatchSuggestion()
    return by_currency[payment.currency].suggest(
        payment.amount_minor, f"{payment.payer} {payment.text}", payment.day
    )


def _suggest_by_reference(plan: Plan) -> MatchSuggestion:
    """Suggest a split among the referenced registrations.

    If part of the payment is for another event (`is_partial`), no more than their amount due is suggested.
    """
    due = [(match.current.id, match.balance.due_minor) for match in plan.distinct_matches]
    amount_minor = plan.payment.amount_minor
    if plan.is_partial:
        amount_minor = min(amount_minor, sum(due_minor for _, due_minor in due))
    return MatchSuggestion(split_amount(amount_minor, due), "reference", plan.question_event)


async def _reserve_ids(plans: Sequence[Plan], ids: IdAllocator, questions: QuestionIndex) -> None:
    """Allocate ids for new commands and questions.

    If an event would exceed its limit of open questions, payments with a suggested registration take
    priority.
    """
    open_counts = Counter(record.document.event for record in questions.open.values())
    queued_keys = set[str]()
    for plan in sorted(
        plans_with_action(Action.QUEUE_FOR_REVIEW, plans), key=lambda plan: not plan.suggestion.parts
    ):
        open_counts[plan.question_event] += 1
        if open_counts[plan.question_event] <= limits.PAYMENT_QUESTIONS_MAX:
            queued_keys.add(plan.payment.key)
    for plan in plans:
        payment = plan.payment
        seen = plan.seen
        referenced = plan.matches[0].referenced if plan.matches else None
        group = (
            IdGroup.for_payment(payment, plan.question_event)
            if referenced is None
            else IdGroup.for_payment(payment, referenced.event, referenced.id)
        )
        if payment.key in queued_keys:
            plan.question = (await ids.reserve(group)).question
            seen.questions += (plan.question,)
        # An undecided command of an interrupted import is repeated; a refused one needs a new id.
        elif plan.action is Action.RECORD and (not seen.command or await ids.decision(seen.command)):
            seen.command = (await ids.reserve(group)).command


async def unpaid_reservations(
    queries: Queries, scope: StatementScope, plans: Sequence[Plan], ignored: Sequence[IgnoredRow], now_ms: int
) -> AsyncIterator[Registration]:
    """Yield the overdue holds that the statement shows to be unpaid.

    A statement covers a deadline if all its rows are readable and one was booked on a later day. A hold is
    kept if a new payment may be for it, or if it would not expire yet.
    """
    if any(row.reason is IgnoreReason.UNREADABLE for row in ignored):
        return
    days = {plan.payment.day for plan in plans} | {row.day for row in ignored}
    new_plans = [plan for plan in plans if plan.action in (Action.RECORD, Action.QUEUE_FOR_REVIEW)]
    possibly_paid_ids = {match.current.id for plan in new_plans for match in plan.matches}
    possibly_paid_ids |= {part.registration for plan in new_plans for part in plan.suggestion.parts}
    for event in await _events_of_account(queries, scope, plans):
        zone = event.spec.time_zone
        unpaid_filter = Filter(event.id, SEATED, payments=frozenset({PaymentState.DUE}))
        today = local_day(now_ms, zone).isoformat()
        last_day = max((day for day in days if day <= today), default="")
        async for registration in all_registrations(queries, unpaid_filter):
            deadline_ms = registration.overdue_since_ms
            is_shown_unpaid = (
                deadline_ms
                and local_day(deadline_ms, zone).isoformat() < last_day
                and registration.id not in possibly_paid_ids
            )
            if (
                is_shown_unpaid
                and not payment_of(registration).opened  # no online payment is in progress
                and overdue_until_ms(event.spec, registration) <= now_ms
            ):
                yield registration


async def _events_of_account(queries: Queries, scope: StatementScope, plans: Sequence[Plan]) -> list[Event]:
    """Return the events that use the statement's bank account and give late transfers a grace period.

    If the events use several accounts, the payments' references show which account the statement is for.
    """
    iban_by_event = {
        event: terms.iban for event, terms in scope.events_in_scope().items() if terms.is_current
    }
    ibans = set(iban_by_event.values()) - {""}
    if len(ibans) > 1:
        ibans = {scope.events[match.referenced.event].iban for plan in plans for match in plan.matches}
    events = await load_events(queries, (event for event, iban in iban_by_event.items() if iban in ibans))
    return [event for event in events.values() if event.spec.transfer_grace_days]
