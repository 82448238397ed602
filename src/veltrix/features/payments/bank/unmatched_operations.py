"""API operations on "questions": bank transfers that a statement import could not record automatically.

For example, €80 arrives without a payment reference, and the import suggests a registration by the payer's
name. The organizer answers by recording the payment as suggested, splitting it among registrations ("parts"),
or dismissing it. The chosen parts are stored first, so that a retry completes an interrupted answer.

A request covers one event or all events; its `scope` says which.
"""

from __future__ import annotations

from collections.abc import Iterable
from operator import attrgetter
from typing import Annotated, Final

import msgspec
from msgspec import UNSET, Meta

from veltrix.domain import limits
from veltrix.domain.events.event import Event
from veltrix.domain.identifiers import command_id
from veltrix.domain.money.orders import only_payer
from veltrix.domain.orders.registration import Registration
from veltrix.domain.outcomes import Outcome, Refusal
from veltrix.domain.statement import payable_minor, statement_of
from veltrix.domain.values import replace
from veltrix.features.payments.bank.booking_payments import BookingTransferAllocator, payable_amounts
from veltrix.features.payments.bank.match_suggestions import still_suggested
from veltrix.features.payments.bank.returned_refunds import ReturnedRefunds
from veltrix.features.payments.bank.statement_history import SeenPaymentStore
from veltrix.features.payments.bank.statement_recording import (
    BankTransferRecorder,
    CloseDuplicates,
    imported_transfer,
    transfer_command,
)
from veltrix.features.payments.bank.statement_scope import ONE_EVENT, EventScope, event_scope
from veltrix.features.payments.bank.unmatched_payments import (
    PAYMENTS_LOCK,
    PREFIX,
    BankPayerDetails,
    Part,
    Reason,
    SentRefund,
    UnmatchedPayment,
    UnmatchedPaymentStore,
    deduplicate_by_payment,
    events_of,
)
from veltrix.features.registrations.booked_occurrences import BookingLookup
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.records.locks import Locks
from veltrix.foundation.records.store import Record
from veltrix.foundation.schemas.personal_data import decrypt_registrations
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.foundation.web.cursors import paginate
from veltrix.foundation.web.operations import CURSOR, ORGANIZER, Operation, QueryParam, limit_param
from veltrix.foundation.web.problems import (
    FieldFault,
    MoneyParam,
    OtherEvent,
    Problem,
    invalid_body,
    invalid_query,
)
from veltrix.foundation.web.requests import HttpRequest
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import Scope
from veltrix.ports.registration import Ports

_PARTS_MAX: Final = 20
RegistrationId = Annotated[str, Meta(pattern="^reg_[0-9a-f]{32}$")]


class PartBody(msgspec.Struct, forbid_unknown_fields=True):
    """An amount for one registration."""

    registration: RegistrationId
    amount_minor: Annotated[int, Meta(ge=1, le=limits.PRICE_MAX_MINOR)]


class AnswerBody(msgspec.Struct, forbid_unknown_fields=True):
    """The allocation of a payment. Without `parts`, it is recorded as suggested; for a `returned_refund`,
    that refund is marked as returned instead.

    With `accept_less`, the remaining amount due is waived; otherwise people are asked for it by mail.
    """

    parts: Annotated[list[PartBody], Meta(min_length=1, max_length=_PARTS_MAX)] | None = None
    accept_less: bool = False


class SuggestedPart(msgspec.Struct):
    """An amount for one registration. `name` is null if the person was erased."""

    registration: str
    amount_minor: int
    name: str | None
    due_minor: int
    event: OtherEvent


class PaymentQuestion(msgspec.Struct, kw_only=True):
    """A payment that needs review.

    `reason`: `no_reference`, `several_references`, `recorded_before` (perhaps manually, or from another
    file), `too_much`, `too_little`, `other_currency`, `reversed` (you reversed it as a mistake) or
    `returned_refund` (it matches a transfer of a sent refund file). `suggestion` is the suggested allocation,
    based on `suggested_by`: `reference`, `name` (also of an invoice), `amount` or `refund`. `text`, `payer`
    and `account` are null if a suggested person was erased. `event` is null if nothing suggests one.
    """

    id: str
    reason: str
    amount_minor: int
    currency: str
    day: str
    text: str | None
    payer: str | None
    account: str | None
    suggested_by: str
    suggestion: list[SuggestedPart]
    taken_from: SuggestedPart | None
    created_at: str
    event: OtherEvent | None


class PaymentQuestionList(msgspec.Struct):
    """A page of the `total` payments that need review, the newest first."""

    items: list[PaymentQuestion]
    total: int
    next_cursor: str | None = None


class Settled(msgspec.Struct):
    """A settled payment, with its allocation to registrations."""

    parts: list[Part]


_Question = Record[UnmatchedPayment]
_PROBLEMS: Final = ("unknown_event", "unknown_payment", "upgrade_in_progress")
_ONLY_DISMISSED: Final = QueryParam(
    "dismissed",
    f"`true`: list the payments dismissed in the last {limits.DISMISSED_PAYMENT_DAYS} days instead.",
    {"type": "string", "enum": ["true", "false"]},
)


class UnmatchedPaymentOperations:
    """Lists, records, dismisses and reopens unmatched payments.

    A payment has several questions if its file was uploaded to several events. One answer closes all the
    questions that it settles.
    """

    def __init__(
        self,
        ports: Ports,
        event_cache: EventCache,
        locks: Locks,
        bookings: BookingLookup,
        allocator: BookingTransferAllocator,
        history: SeenPaymentStore,
        questions: UnmatchedPaymentStore,
        recorder: BankTransferRecorder,
        close_duplicates: CloseDuplicates,
        returned: ReturnedRefunds,
    ) -> None:
        self._ports = ports
        self._event_cache = event_cache
        self._locks = locks
        self._bookings = bookings
        self._allocator = allocator
        self._history = history
        self._questions = questions
        self._recorder = recorder
        self._close_duplicates = close_duplicates
        self._returned = returned

    @Operation(
        "GET",
        "/v1/payment-questions",
        "listAllPaymentQuestions",
        "List the payments that need review",
        ORGANIZER,
        "Ambiguous payments from bank statements: missing references, overpayments, small underpayments and"
        " possible duplicates.",
        scope=Scope.READ,
        filters_by_event=True,
        query=(ONE_EVENT, _ONLY_DISMISSED, CURSOR, limit_param(limits.PAYMENT_QUESTIONS_MAX)),
        masks_ibans=True,
        returns="The payments that need review",
        problems=("unknown_event", "bad_cursor"),
    )
    async def list_questions(self, request: HttpRequest, query: Query) -> PaymentQuestionList:
        dismissed = query.get("dismissed", "false")
        if dismissed not in ("true", "false"):
            raise invalid_query("dismissed", "wrong_value", expected="true, false")
        scope = await event_scope(self._event_cache, request)
        if dismissed == "true":
            stored = await self._questions.list_dismissed(scope.organizer, scope.event)
            closed = set[str]()
        else:
            stored = await self._questions.list_open(scope.organizer, scope.event)
            closed = await self._close_duplicates(request, stored)
        questions = deduplicate_by_payment(
            [record for record in stored if scope.includes(record.document.event) and record.id not in closed]
        )
        shown, next_cursor = paginate(
            questions, attrgetter("id"), request, query, limits.PAYMENT_QUESTIONS_MAX
        )
        items = [
            await self._question_out(request, question, payer)
            for question, payer in zip(shown, await self._questions.payers(shown), strict=True)
        ]
        return PaymentQuestionList(items, len(questions), next_cursor)

    @Operation(
        "POST",
        "/v1/payment-questions/{payment}/record",
        "recordPaymentQuestion",
        "Record a reviewed payment",
        ORGANIZER,
        "Records the payment as suggested, or for the given registrations. The parts must add up to the "
        "payment's amount.",
        scope=Scope.WRITE,
        replay="_replay_answer",
        filters_by_event=True,
        query=(ONE_EVENT,),
        example={},
        body_required=False,
        returns="The payment is recorded",
        problems=(*_PROBLEMS, Refusal.PAYMENT_REFUSED),
    )
    async def record(self, request: HttpRequest, body: AnswerBody) -> Settled:
        return await self._answer(request, body)

    @Operation(
        "POST",
        "/v1/payment-questions/{payment}/dismiss",
        "dismissPaymentQuestion",
        "Dismiss a reviewed payment",
        ORGANIZER,
        "For a payment that belongs to no event, or is a duplicate. It is not queued for review again. With "
        "`event`, the payment is dismissed only for that event.",
        scope=Scope.WRITE,
        replay="_replay_answer",
        filters_by_event=True,
        query=(ONE_EVENT,),
        returns="The payment is dismissed",
        problems=_PROBLEMS,
    )
    async def dismiss(self, request: HttpRequest) -> Settled:
        return await self._answer(request, body=None)

    @Operation(
        "POST",
        "/v1/payment-questions/{payment}/reopen",
        "reopenPaymentQuestion",
        "Reopen a dismissed payment",
        ORGANIZER,
        scope=Scope.WRITE,
        replay="_replay_reopening",
        filters_by_event=True,
        query=(ONE_EVENT,),
        returns="The payment needs review again",
        problems=("unknown_event", "unknown_payment"),
    )
    async def reopen(self, request: HttpRequest, payment_id: str) -> PaymentQuestion:
        scope = await event_scope(self._event_cache, request)
        # The path's parameter `payment` is the id of a question.
        question_id = payment_id
        async with self._locks.hold(scope.organizer, PAYMENTS_LOCK):
            dismissed = await self._questions.get_dismissed(scope.organizer, question_id)
            question = dismissed or await self._questions.get(scope.organizer, question_id)
            if question is None or not _is_in_scope(question, scope):
                raise Problem("unknown_payment")
            if dismissed is not None:
                payment = dismissed.value
                if await self._is_recorded_elsewhere(dismissed):
                    payment = msgspec.structs.replace(payment, reason=Reason.RECORDED_BEFORE, refund=None)
                question = await self._questions.reopen(dismissed, payment, self._ports.clock.now_ms())
        (payer,) = await self._questions.payers([question])
        return await self._question_out(request, question, payer)

    async def _replay_reopening(self, request: HttpRequest, payment_id: str) -> PaymentQuestion:
        question = await self._find_open_question(await event_scope(self._event_cache, request), payment_id)
        if question is None:
            raise Problem("unknown_payment")
        (payer,) = await self._questions.payers([question])
        return await self._question_out(request, question, payer)

    async def _replay_answer(self) -> Settled:
        """Respond to a repeated request without recording anything."""
        return Settled([])

    async def _is_recorded_elsewhere(self, question: _Question) -> bool:
        """Whether a payment that was dismissed for one event has since been recorded for another."""
        organizer = question.document.organizer
        payment = question.value
        # A question may be about only part of a payment: an amount that was taken back from a registration
        # (`reversal`), or one event's share of it (`elsewhere`).
        covers_whole_payment = payment.payment_key and not payment.reversal and not payment.elsewhere
        if not covers_whole_payment:
            return False
        history_entry = await self._history.get(organizer, payment.payment_key)
        if history_entry is None:
            return False
        decision_and_fact = (
            await self._ports.queries.decision(history_entry.command) if history_entry.command else None
        )
        if decision_and_fact is not None and decision_and_fact[0].outcome is Outcome.ACCEPTED:
            return True
        return (await self._questions.index(organizer)).is_recorded(history_entry.questions)

    async def _answer(self, request: HttpRequest, body: AnswerBody | None) -> Settled:
        """Record a payment, or dismiss it if `body` is None. An interrupted answer is completed instead."""
        scope = await event_scope(self._event_cache, request)
        async with self._locks.hold(scope.organizer, PAYMENTS_LOCK):
            question = await self._find_open_question(scope, request.params["payment"])
            if question is None or await self._close_duplicates(request, [question]):
                return Settled([])
            # `decided` is the allocation that an earlier, interrupted answer has stored, if any.
            is_as_suggested = body is not None and body.parts is None and not question.value.decided
            # `refund` is a refund that the bank seems to have sent back. Accepting that marks it as returned.
            refund = question.value.refund if is_as_suggested else None
            if refund is not None:
                await self._returned.mark_returned(scope, refund)
            elif body is not None and not question.value.decided:
                parts = await self._chosen_parts(scope, question.value, body)
                question = await self._questions.save_allocation(
                    question, parts, accept_less=body.accept_less
                )
                if question is None:
                    raise Problem("unavailable").retry_after(1)
            settled_events = None if refund else _settled_events(question, scope)  # None means all events
            dismissed = not refund and _stays_unrecorded(question.value)
            # Only a dismissal keeps a copy of the question, from which it can be reopened.
            if refund or question.value.decided:
                await self._questions.forget_dismissed(scope.organizer, question.id)
            else:
                await self._questions.keep_dismissed(question, self._ports.clock.now_ms())
            # This question is closed last, so that a retry still finds it after a crash.
            for other in await self._other_questions_for_payment(question):
                if not other.value.decided and (settled_events is None or events_of(other) <= settled_events):
                    await self._close(request, other, settled_events, dismissed=dismissed)
            await self._record_parts(request, question)
            await self._close(request, question, settled_events, dismissed=dismissed, refund=refund)
        return Settled(question.value.decided)

    async def _find_open_question(self, scope: EventScope, question_id: str) -> _Question | None:
        """Return the open question, or None if it is already answered. Raises `Problem` unknown_payment."""
        question = await self._questions.get(scope.organizer, question_id)
        if question is not None and _is_in_scope(question, scope):
            return question
        if question is None and await self._questions.is_answered(scope.organizer, question_id):
            return None
        raise Problem("unknown_payment")

    async def _other_questions_for_payment(self, question: _Question) -> list[_Question]:
        organizer = question.document.organizer
        key = question.value.payment_key
        if not key or question.value.reversal:
            return []
        history_entry = await self._history.get(organizer, key)
        if history_entry is None:
            return []
        ids = [other for other in history_entry.questions if other != question.id]
        return [other for question_id in ids if (other := await self._questions.get(organizer, question_id))]

    async def _current_suggestions(
        self, scope: EventScope, question: UnmatchedPayment
    ) -> list[tuple[Registration, int, int]]:
        """Return (registration, suggested amount, amount due) for each suggestion that still applies.

        Follows rebookings, and omits registrations that the API key may not access.
        """
        registrations: dict[str, Registration] = {}
        parts: list[Part] = []
        due_by_registration: dict[str, int] = {}
        for part in question.suggestion:
            if registration := await self._current_registration(scope, part.registration):
                registrations[registration.id] = registration
                parts.append(Part(registration.id, part.amount_minor))
                payer = only_payer(registration, question.orders)
                booking = await self._allocator.payable_occurrences(scope.key, registration, payer)
                due_by_registration[registration.id] = sum(payable_amounts(booking, registration).values())
        return [
            (registrations[part.registration], part.amount_minor, due_by_registration[part.registration])
            for part in still_suggested(question.by, parts, due_by_registration)
        ]

    async def _current_registration(self, scope: EventScope, registration_id: str) -> Registration | None:
        """Return a registration or its rebooked successor, or None if the API key may not access it."""
        try:
            registration = await self._bookings.current_registration(scope.organizer, registration_id)
        except Problem:  # its event is gone
            return None
        if registration is None:
            return None
        event = await self._event(registration.event)
        is_visible = (
            event is not None and event.organizer == scope.organizer and scope.key.can_access_event(event.id)
        )
        return registration if is_visible else None

    async def _event(self, event: str) -> Event | None:
        try:
            return (await self._event_cache.find(event)).event
        except Problem:
            return None

    async def _chosen_parts(
        self, scope: EventScope, question: UnmatchedPayment, body: AnswerBody
    ) -> list[Part]:
        """Validate and return the amounts to record per registration. Raises `Problem`."""
        suggested = {
            registration.id: part_minor
            for registration, part_minor, _ in await self._current_suggestions(scope, question)
        }
        chosen = list(suggested.items())
        if body.parts is not None:
            chosen = [(part.registration, part.amount_minor) for part in body.parts]
        _check_sum(question, [amount_minor for _, amount_minor in chosen])
        parts: dict[str, Part] = {}
        for index, (registration_id, amount_minor) in enumerate(chosen):
            requested = await self._ports.queries.registration(registration_id)
            in_scope = requested is not None and (
                requested.id in suggested or scope.includes(requested.event)
            )
            current = await self._current_registration(scope, registration_id) if in_scope else None
            if current is None or current.id in parts:
                raise invalid_body(FieldFault(f"/parts/{index}/registration", "no_registration"))
            event = await self._recorder.find_event(current.event)
            if event.spec.price_currency != question.currency:
                raise invalid_body(FieldFault(f"/parts/{index}/registration", "no_registration"))
            # A real payment turns test-mode tickets into real ones. They are already confirmed, so they must
            # be paid in full.
            is_partial = amount_minor < statement_of(event, current).total_minor and not body.accept_less
            if current.is_test_mode and is_partial:
                raise invalid_body(FieldFault(f"/parts/{index}/amount_minor", "practice_underpaid"))
            parts[current.id] = Part(current.id, amount_minor)
        return list(parts.values())

    async def _record_parts(self, request: HttpRequest, question: _Question) -> None:
        organizer = question.document.organizer
        payment = question.value
        (payer,) = await self._questions.payers([question])
        transfer = imported_transfer(payer, payment.day, payment.payment_key)
        for part in payment.decided:
            registration = await self._ports.queries.registration(part.registration)
            if registration is None:
                raise Problem("unavailable").retry_after(1)
            command = replace(
                transfer_command(
                    registration, part.amount_minor, question.id.removeprefix(PREFIX), payment.orders
                ),
                accept_less=payment.accept_less or UNSET,
                question=question.id,
            )
            identity = command_id(
                (organizer, "payment answer", registration.event, registration.id, question.id)
            )
            await self._recorder.record(request, registration, command, identity, transfer)

    async def _close(
        self,
        request: HttpRequest,
        question: _Question,
        events: frozenset[str] | None,
        *,
        dismissed: bool,
        refund: SentRefund | None = None,
    ) -> None:
        await self._recorder.mark_under_review(request, question.value.suggestion, question.id, answered=True)
        await self._questions.close(
            question, events, self._ports.clock.now_ms(), dismissed=dismissed, refund=refund
        )

    async def _part_out(
        self, request: HttpRequest, registration: Registration, amount_minor: int, due_minor: int
    ) -> SuggestedPart:
        (data,) = await decrypt_registrations(self._ports.vault, [registration])
        name = None if data.person is None else data.person.name
        event = OtherEvent.of((await self._event_cache.find(registration.event)).event, request.language)
        return SuggestedPart(registration.id, amount_minor, name, due_minor, event)

    async def _question_out(
        self, request: HttpRequest, record: _Question, payer: BankPayerDetails | None
    ) -> PaymentQuestion:
        question = record.value
        scope = EventScope(request.organizer_key, event="")
        taken_from = None
        suggestion = [
            await self._part_out(request, *part) for part in await self._current_suggestions(scope, question)
        ]
        if question.taken_from and (source := await self._current_registration(scope, question.taken_from)):
            taken_from = await self._part_out(request, source, question.amount_minor, payable_minor(source))
        event = await self._event(record.document.event)
        suggested_by = "refund" if question.refund else question.by
        return PaymentQuestion(
            id=record.id,
            reason=question.shown_reason.value,
            amount_minor=question.amount_minor,
            currency=question.currency,
            day=question.day,
            text=None if payer is None else payer.text,
            payer=None if payer is None else payer.name,
            account=None if payer is None else payer.account,
            suggested_by=suggested_by if suggestion else "",
            suggestion=suggestion,
            taken_from=taken_from,
            created_at=format_timestamp(record.document.created_ms),
            event=None if event is None else OtherEvent.of(event, request.language),
        )


def _is_in_scope(question: _Question, scope: EventScope) -> bool:
    return scope.key.can_access_event(question.document.event) and any(
        map(scope.includes, events_of(question))
    )


def _check_sum(question: UnmatchedPayment, amounts: Iterable[int]) -> None:
    """Require the parts to add up to the payment. Less is allowed if the rest is for another event."""
    sum_minor = sum(amounts)
    if not sum_minor:
        raise invalid_body(FieldFault("/parts", "missing"))
    if sum_minor > question.amount_minor or (sum_minor < question.amount_minor and not question.elsewhere):
        maximum = MoneyParam(question.amount_minor, question.currency)
        raise invalid_body(FieldFault("/parts", "wrong_sum", {"most": maximum}))


def _stays_unrecorded(question: UnmatchedPayment) -> bool:
    """Whether the money stays unrecorded.

    Dismissing a duplicate or a payment in another currency means that it was recorded in another way.
    """
    return not question.decided and question.shown_reason not in (
        Reason.RECORDED_BEFORE,
        Reason.OTHER_CURRENCY,
    )


def _settled_events(question: _Question, scope: EventScope) -> frozenset[str] | None:
    """Return the events for which an answer settles the payment, or None for all events.

    Recording the full amount settles all events, and dismissing settles the scope. If the payment is for
    several events, only the question's part is settled.
    """
    payment = question.value
    if sum(part.amount_minor for part in payment.decided) == payment.amount_minor:
        return None
    if scope.event or payment.elsewhere:
        return events_of(question)
    # An API key that is restricted to certain events can dismiss the payment only for those.
    if scope.key.events:
        return events_of(question) | scope.key.events
    return None
