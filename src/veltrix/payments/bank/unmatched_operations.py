"""API operations on unmatched payments ("payment questions" in the API): bank transfers that could not be
recorded automatically. The organizer lists them, and assigns them to registrations or dismisses them."""

from __future__ import annotations

from typing import Annotated, Final

import msgspec
from msgspec import Meta

from veltrix.commands.event_cache import CachedEvent, EventCache
from veltrix.commands.settings import LiveSettings
from veltrix.commands.submitter import CommandSubmitter
from veltrix.domain import limits
from veltrix.domain.commands import RecordPayment
from veltrix.domain.identifiers import command_id
from veltrix.domain.outcomes import Outcome
from veltrix.domain.registration import MoneySource, Registration
from veltrix.domain.rules_versions import MONEY_SOURCES
from veltrix.events.operations import load_own_event
from veltrix.payments.bank.booking_payments import BookingTransferAllocator
from veltrix.payments.bank.match_suggestions import still_suggested
from veltrix.payments.bank.statement_import import bank_reference, decided, mark
from veltrix.payments.bank.unmatched_payments import (
    BankPayerDetails,
    Part,
    UnmatchedPayment,
    UnmatchedPaymentStore,
)
from veltrix.payments.operations import bank_day
from veltrix.ports.access import Scope
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock
from veltrix.ports.vault import Vault
from veltrix.records.store import Record
from veltrix.schemas.personal_data import decrypt_registrations
from veltrix.schemas.registration_responses import format_timestamp
from veltrix.web.operations import ORGANIZER, BodySchema, Operation
from veltrix.web.problems import FieldFault, MoneyParam, Problem, invalid_body
from veltrix.web.requests import HttpRequest, HttpResponse, json_response

_PARTS_MAX: Final = 20
RegistrationId = Annotated[str, Meta(pattern="^reg_[0-9a-f]{32}$")]


class PartBody(msgspec.Struct, forbid_unknown_fields=True):
    """An amount for one registration."""

    registration: RegistrationId
    amount_minor: Annotated[int, Meta(ge=1, le=limits.PRICE_MAX_MINOR)]


class AnswerBody(msgspec.Struct, forbid_unknown_fields=True):
    """For whom a payment was. Without `parts`, it is recorded as suggested.

    With `accept_less`, what is then still missing is let off; otherwise people are asked for it by mail.
    """

    parts: Annotated[list[PartBody], Meta(min_length=1, max_length=_PARTS_MAX)] | None = None
    accept_less: bool = False


class SuggestedPart(msgspec.Struct):
    """An amount for one registration. `name` is null if the person was erased."""

    registration: str
    amount_minor: int
    name: str | None
    due_minor: int


class PaymentQuestion(msgspec.Struct, kw_only=True):
    """A payment that waits for your decision.

    `reason`: `no_reference`, `several_references`, `recorded_before` (perhaps by hand), `too_much`,
    `too_little` or `other_currency`. `suggestion` is for whom it probably is, found by `suggested_by`:
    `reference`, `name` (also of an invoice) or `amount`. `text`, `payer` and `account` are null if somebody
    was erased.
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
    created_at: str


class PaymentQuestionList(msgspec.Struct):
    """The payments that wait for your decision, the newest first."""

    items: list[PaymentQuestion]


class Settled(msgspec.Struct):
    """The payment is settled: what was recorded for whom."""

    parts: list[Part]


_answer = msgspec.json.Decoder(AnswerBody)


class UnmatchedPaymentOperations:
    """Handlers of payments in question."""

    def __init__(
        self,
        queries: Queries,
        vault: Vault,
        clock: Clock,
        settings: LiveSettings,
        event_cache: EventCache,
        submitter: CommandSubmitter,
        questions: UnmatchedPaymentStore,
        transfers: BookingTransferAllocator,
    ) -> None:
        self._queries = queries
        self._vault = vault
        self._clock = clock
        self._settings = settings
        self._event_cache = event_cache
        self._submitter = submitter
        self._shared = transfers
        self._questions = questions

    @Operation(
        "GET",
        "/v1/events/{event}/payment-questions",
        "listPaymentQuestions",
        "List the payments that wait for your decision",
        ORGANIZER,
        "Those of a bank's file that are not clear: without a reference, too much, or a little too little.",
        scope=Scope.READ,
        answers={200: BodySchema(PaymentQuestionList, meaning="The payments in question")},
        problems=("unknown_event",),
    )
    async def open(self, request: HttpRequest) -> HttpResponse:
        """All open questions of an event."""
        request.query()
        entry = await load_own_event(self._event_cache, request)
        found = await self._questions.all(entry.event.organizer, entry.event.id)
        payers = await self._questions.payers(found)
        ids = {part.registration for each in found for part in each.value.suggestion}
        people = [await self._queries.registration(each) for each in sorted(ids)]
        registrations = [each for each in people if each is not None]
        opened = await decrypt_registrations(self._vault, registrations)
        names = {
            each.id: None if data.person is None else data.person.name
            for each, data in zip(registrations, opened, strict=True)
        }
        debts = await self._debts(request, registrations)
        return json_response(
            PaymentQuestionList(
                [_question_out(each, payer, names, debts) for each, payer in zip(found, payers, strict=True)]
            )
        )

    @Operation(
        "POST",
        "/v1/events/{event}/payment-questions/{payment}/record",
        "recordQuestionedPayment",
        "Record a payment in question",
        ORGANIZER,
        "As suggested, or for the registrations that you name. The amounts must add up to the payment's.",
        scope=Scope.WRITE,
        body=(BodySchema(AnswerBody, example={}),),
        body_required=False,
        answers={200: BodySchema(Settled, meaning="The payment is recorded")},
        problems=("unknown_event", "unknown_payment", "upgrade_in_progress"),
    )
    async def record(self, request: HttpRequest) -> HttpResponse:
        """Record a payment as the organizer says."""
        body = await request.json(_answer, self._settings.current.body_max_bytes, empty=b"{}")
        entry = await load_own_event(self._event_cache, request)
        await self._submitter.rules.require(entry.partition, MONEY_SOURCES)
        question = await self._find(request, entry)
        if question is None:
            return json_response(Settled([]))
        if not question.value.decided:
            parts = await self._suggested(request, question.value)
            if body.parts is not None:
                parts = [Part(each.registration, each.amount_minor) for each in body.parts]
            await self._check(entry, question.value, parts)
            stored = await self._questions.decide(question, parts, accept_less=body.accept_less)
            if stored is None:  # somebody else answered at the same time
                raise Problem("unavailable").retry_after(1)
            question = stored
        await self._carry_out(request, entry, question)
        return json_response(Settled(question.value.decided))

    @Operation(
        "POST",
        "/v1/events/{event}/payment-questions/{payment}/dismiss",
        "dismissQuestionedPayment",
        "Dismiss a payment in question",
        ORGANIZER,
        "It has nothing to do with this event, or was recorded by hand. It is not asked about again.",
        scope=Scope.WRITE,
        answers={200: BodySchema(Settled, meaning="The payment is dismissed")},
        problems=("unknown_event", "unknown_payment", "upgrade_in_progress"),
    )
    async def dismiss(self, request: HttpRequest) -> HttpResponse:
        """Close a question without recording anything."""
        entry = await load_own_event(self._event_cache, request)
        await self._submitter.rules.require(entry.partition, MONEY_SOURCES)
        question = await self._find(request, entry)
        if question is not None:
            await self._carry_out(request, entry, question)
        return json_response(Settled([] if question is None else question.value.decided))

    async def _find(self, request: HttpRequest, entry: CachedEvent) -> Record[UnmatchedPayment] | None:
        """The open question in the path; None if it was answered before. Raises `Problem` unknown_payment."""
        organizer, identity = entry.event.organizer, request.params["payment"]
        found = await self._questions.get(organizer, entry.event.id, identity)
        if found is None and not await self._questions.is_answered(organizer, identity):
            raise Problem("unknown_payment")
        return found

    async def _suggested(self, request: HttpRequest, question: UnmatchedPayment) -> list[Part]:
        """For whom the payment still seems to be."""
        ids = [each.registration for each in question.suggestion]
        people = [await self._queries.registration(each) for each in ids]
        debts = await self._debts(request, [each for each in people if each is not None])
        return still_suggested(question.by, question.suggestion, debts)

    async def _debts(self, request: HttpRequest, people: list[Registration]) -> dict[str, int]:
        """What each of them owes."""
        return {each.id: await self._shared.owes_minor(request.organizer_key, each) for each in people}

    async def _check(self, entry: CachedEvent, question: UnmatchedPayment, parts: list[Part]) -> None:
        """Raise `Problem` if a payment cannot be recorded like this."""
        if not parts:
            raise invalid_body(FieldFault("/parts", "missing"))
        sum_minor = sum(each.amount_minor for each in parts)
        if sum_minor > question.amount_minor or (
            sum_minor < question.amount_minor and not question.elsewhere
        ):
            raise invalid_body(
                FieldFault(
                    "/parts", "wrong_sum", {"most": MoneyParam(question.amount_minor, question.currency)}
                )
            )
        seen: set[str] = set()
        for index, part in enumerate(parts):
            found = await self._queries.registration(part.registration)
            if found is None or found.event != entry.event.id or found.id in seen:
                raise invalid_body(FieldFault(f"/parts/{index}/registration", "no_registration"))
            seen.add(found.id)

    async def _carry_out(
        self, request: HttpRequest, entry: CachedEvent, question: Record[UnmatchedPayment]
    ) -> None:
        """Record what was decided, and close the question. The next answer continues what was interrupted."""
        event, value = entry.event, question.value
        (payer,) = await self._questions.payers([question])
        for part in value.decided:
            found = await self._queries.registration(part.registration)
            assert found is not None, "it was checked, and registrations stay"
            command = RecordPayment(
                found.id, found.person, part.amount_minor, bank_reference(question.id.removeprefix("pay_")),
                MoneySource.TRANSFER, value.accept_less or msgspec.UNSET, question.id,
                day=await bank_day(self._clock, self._submitter.rules, entry, found, value.day),
            )  # fmt: skip
            identity = command_id((event.organizer, "payment answer", event.id, found.id, question.id))
            if not await self._shared.record(request.organizer_key, found, command, identity):
                await self._submitter.announcer.announce(event.organizer, found, command)
                settled = await decided(
                    self._clock, self._submitter.gateway, request, entry, identity, command
                )
                if settled.decision.outcome is not Outcome.ACCEPTED:
                    raise self._submitter.refused(request, settled)
            if payer is not None:
                await self._shared.learn_account(request.organizer_key, found, payer)
        for part in value.suggestion:
            await mark(
                self._clock,
                self._submitter.gateway,
                request,
                entry,
                part.registration,
                question.id,
                answered=True,
            )
        await self._questions.close(question, self._clock.now_ms())


def _question_out(
    record: Record[UnmatchedPayment],
    payer: BankPayerDetails | None,
    names: dict[str, str | None],
    debts: dict[str, int],
) -> PaymentQuestion:
    question = record.value
    suggestion = still_suggested(question.by, question.suggestion, debts)
    return PaymentQuestion(
        id=record.id,
        reason=question.reason.value,
        amount_minor=question.amount_minor,
        currency=question.currency,
        day=question.day,
        text=None if payer is None else payer.text,
        payer=None if payer is None else payer.name,
        account=None if payer is None else payer.account,
        suggested_by=question.by if suggestion else "",
        suggestion=[
            SuggestedPart(
                part.registration,
                part.amount_minor,
                names[part.registration],
                debts[part.registration],
            )
            for part in suggestion
            if part.registration in names
        ],
        created_at=format_timestamp(record.document.created_ms),
    )
