"""Imports a bank statement: records the payments that match a registration, and stores the unmatched ones for
the organizer to decide."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Collection, Iterable, Sequence
from dataclasses import dataclass
from typing import Final, TypeVar

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.commands.event_cache import CachedEvent, EventCache
from veltrix.commands.gateway import CommandGateway, DecidedCommand, QueuedCommand
from veltrix.commands.settings import LiveSettings
from veltrix.commands.submitter import CommandSubmitter
from veltrix.domain import limits
from veltrix.domain.commands import Actor, Command, Envelope, QuestionPayment, RecordPayment
from veltrix.domain.identifiers import command_id
from veltrix.domain.outcomes import Outcome
from veltrix.domain.registration import MoneySource, PaymentState, Registration, RegistrationStatus
from veltrix.domain.rules_versions import MONEY_SOURCES
from veltrix.events.operations import load_own_event
from veltrix.formatting.name_matching import phonetic_key
from veltrix.observability.logging import get_logger
from veltrix.payments.bank.booking_payments import BookingTransferAllocator
from veltrix.payments.bank.match_suggestions import Debtor, DebtorIndex, MatchSuggestion, owes_minor, shared
from veltrix.payments.bank.statements.reader import (
    ParsedStatement,
    StatementParseParams,
    StatementPayment,
    look_at_bank_file,
    read_bank_file,
)
from veltrix.payments.bank.unmatched_payments import (
    BankPayerDetails,
    Part,
    Reason,
    UnmatchedPayment,
    UnmatchedPaymentStore,
    question_id,
)
from veltrix.payments.operations import bank_day
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.isolation import Isolation, Limits, Task, TaskFailed
from veltrix.ports.queries import Filter, Queries
from veltrix.ports.system import Clock
from veltrix.ports.vault import Vault
from veltrix.records.locks import Locks
from veltrix.registrations.transfers import follow_transfers
from veltrix.schemas.personal_data import decrypt_registrations
from veltrix.schemas.registration_responses import BalanceOut, balance_out
from veltrix.spreadsheets.reader_protocol import FileOverview
from veltrix.spreadsheets.xlsx_export import XLSX
from veltrix.web.disconnects import cancel_on_disconnect
from veltrix.web.operations import ORGANIZER, BodySchema, Operation, QueryParam
from veltrix.web.problems import FieldFault, OtherEvent, Problem, invalid_body, invalid_query
from veltrix.web.requests import HttpRequest, HttpResponse, json_response, require_media_type

_log = get_logger("registration")
T = TypeVar("T")

TYPES: Final = (
    *("text/csv", XLSX, "application/vnd.ms-excel", "application/octet-stream"),
    *("text/plain", "application/xml", "text/xml", "application/zip"),
)
"""The media types of banks' files."""
_AT_ONCE: Final = 64
_NOBODY: Final = MatchSuggestion()
_LIMITS: Final = Limits(
    limits.SPREADSHEET_MEMORY_MAX_BYTES,
    limits.SPREADSHEET_READ_FILE_MAX_BYTES,
    limits.SPREADSHEET_READ_CPU_S,
    limits.SPREADSHEET_READ_TOTAL_S,
)


class BankPayment(msgspec.Struct, kw_only=True):
    """The result of a payment in the file.

    `recorded`: now, or `known`: by an earlier file. `question`: it waits for your decision, and `reason` says
    why. `unmatched`: the same, because it does not have exactly one reference of this event. `other_event`:
    it has a reference of another event, and is left to that one. `refused`: it cannot be recorded. In a dry
    run, `would_record` says what would be recorded. `question` is the id of the payment in question; it is
    missing in a dry run, and if too many wait already.
    """

    row: int
    result: str
    amount_minor: int
    currency: str
    text: str
    registration: str | UnsetType = UNSET
    status: str | UnsetType = UNSET
    balance: BalanceOut | UnsetType = UNSET
    reason: str | UnsetType = UNSET
    question: str | UnsetType = UNSET
    suggestion: list[Part] | UnsetType = UNSET
    other_event: OtherEvent | UnsetType = UNSET


class BankSummary(msgspec.Struct):
    """How many payments were recorded or would be, were known, wait for a decision, were skipped because they
    cannot be recorded, or are for other events; and the sums of the first and the third, without payments in
    another currency."""

    recorded: int = 0
    known: int = 0
    questions: int = 0
    skipped: int = 0
    other_events: int = 0
    recorded_minor: int = 0
    questions_minor: int = 0
    currency: str = ""


class BankReport(msgspec.Struct):
    """All payments in the file. Debits are left out. After a dry run nothing was changed."""

    payments: list[BankPayment]
    dry_run: bool
    summary: BankSummary


@dataclass(slots=True)
class _Balance:
    """A registration that a reference names, and what it owes together with tickets that were passed on from
    it. Payments in the same file count as if they were recorded."""

    registration: Registration
    owes_minor: int
    paid_minor: int
    by_hand: set[int]


@dataclass(slots=True)
class _Plan:
    """What is to be done with a payment: record it for `balance`, ask, or nothing."""

    row: StatementPayment
    balances: list[_Balance]
    reason: Reason | None = None
    known: bool = False
    other_event: bool = False
    suggestion: MatchSuggestion = _NOBODY


class StatementImportOperations:
    """The handler of bank files."""

    def __init__(
        self,
        queries: Queries,
        vault: Vault,
        clock: Clock,
        settings: LiveSettings,
        event_cache: EventCache,
        submitter: CommandSubmitter,
        locks: Locks,
        questions: UnmatchedPaymentStore,
        transfers: BookingTransferAllocator,
        isolation: Isolation,
    ) -> None:
        self._queries = queries
        self._vault = vault
        self._clock = clock
        self._settings = settings
        self._event_cache = event_cache
        self._submitter = submitter
        self._locks = locks
        self._shared = transfers
        self._questions = questions
        self._isolation = isolation

    @Operation(
        "POST",
        "/v1/events/{event}/payments",
        "importPayments",
        "Record the payments in a bank's export",
        ORGANIZER,
        "As your bank offers it: CSV, CAMT, MT940, a workbook, or a ZIP archive of these. Payments are found"
        " by their reference. What is not clear waits for your decision. Sending the same or an overlapping"
        " file again records nothing twice.",
        scope=Scope.WRITE,
        query=(
            QueryParam(
                "dry_run",
                "`true`: only say what would happen.",
                {"type": "string", "enum": ["false", "true"], "default": "false"},
            ),
        ),
        body=tuple(BodySchema(None, media_type, "The export") for media_type in TYPES),
        answers={200: BodySchema(BankReport, meaning="What became of each payment")},
        problems=("unknown_event", "upgrade_in_progress"),
    )
    async def record_all(self, request: HttpRequest) -> HttpResponse:
        """Record the payments in a file."""
        require_media_type(request.headers.get(b"content-type"), TYPES)
        dry_run = request.query("dry_run").get("dry_run", "false")
        if dry_run not in ("false", "true"):
            raise invalid_query("dry_run", "wrong_value", expected="false, true")
        entry = await load_own_event(self._event_cache, request)
        await self._submitter.rules.require(entry.partition, MONEY_SOURCES)
        raw = await request.body(self._settings.current.import_max_bytes)
        rows = await cancel_on_disconnect(request, self.read(raw, entry))
        return json_response(await self.take(request, entry, rows, dry_run=dry_run == "true"))

    async def read(
        self, raw: bytes, entry: CachedEvent, columns: dict[str, str] | None = None, decimal: str = ""
    ) -> list[StatementPayment]:
        """The incoming payments in a file. Raises `Problem`.

        `columns` and `decimal` are what somebody chose, as in `StatementParseParams`.
        """
        order = self._order(entry)
        order.columns, order.decimal = columns or {}, decimal
        order.others = await self._other_events(entry)
        found = await self._isolated(read_bank_file, raw, order, ParsedStatement)
        if found.faults:
            raise invalid_body(*(FieldFault(each.field, each.code, each.params) for each in found.faults))
        return found.rows

    async def _other_events(self, entry: CachedEvent) -> list[str]:
        """The organizer's other events. Their transfers arrive at the same account."""
        queries, event, found, after = self._queries, entry.event, list[str](), ""
        while page := await queries.events(event.organizer, after, limits.PAGE_MAX_ROWS):
            found += [each.event.id for each in page if each.event.id != event.id]
            after = page[-1].event.id
        return found

    async def look(self, raw: bytes, entry: CachedEvent) -> FileOverview:
        """The columns of a file. Raises `Problem`."""
        found = await self._isolated(look_at_bank_file, raw, self._order(entry), FileOverview)
        if found.faults:
            raise invalid_body(*(FieldFault(each.field, each.code, each.params) for each in found.faults))
        return found

    def _order(self, entry: CachedEvent) -> StatementParseParams:
        most = self._settings.current.import_max_rows
        return StatementParseParams(most, event=entry.event.id, currency=currency_of(entry))

    async def _isolated(self, task: Task, raw: bytes, order: StatementParseParams, kind: type[T]) -> T:
        async def content() -> AsyncIterator[bytes]:
            yield msgspec.json.encode(order) + b"\n"
            yield raw

        try:
            output = await self._isolation.run(task, content(), _LIMITS)
        except TaskFailed as error:
            _log.warning("spreadsheet_not_read", error=str(error), bytes=len(raw))
            raise invalid_body(FieldFault("", "no_bank_file")) from None
        with output:
            return msgspec.json.decode(output.read(), type=kind)

    async def take(
        self, request: HttpRequest, entry: CachedEvent, rows: Sequence[StatementPayment], *, dry_run: bool
    ) -> BankReport:
        """Record these payments, or keep them as questions. Files of an event take turns, because each must
        see what the one before recorded."""
        event = entry.event
        async with self._locks.hold(event.organizer, f"payments {event.id}"):
            return await self._take(request, entry, rows, dry_run=dry_run)

    async def _take(
        self, request: HttpRequest, entry: CachedEvent, rows: Sequence[StatementPayment], *, dry_run: bool
    ) -> BankReport:
        plans = await self._plans(request.organizer_key, entry, rows)
        gate = asyncio.Semaphore(_AT_ONCE)

        async def recorded(plan: _Plan) -> BankPayment:
            if plan.other_event and request.organizer_key.sees(plan.row.elsewhere):
                other = (await self._event_cache.find(plan.row.elsewhere)).event
                return msgspec.structs.replace(
                    _reported(plan), other_event=OtherEvent.of(other, request.language)
                )
            if plan.known or plan.other_event or plan.reason is not None or dry_run:
                return _reported(plan)
            async with gate:
                return await self._record(request, entry, plan)

        made = list(await asyncio.gather(*map(recorded, plans)))
        if not dry_run:
            await self._ask(request, entry, list(zip(plans, made, strict=True)))
        return BankReport(made, dry_run, _summary(made, currency_of(entry)))

    async def _plans(self, key: ApiKey, entry: CachedEvent, rows: Sequence[StatementPayment]) -> list[_Plan]:
        """What to do with each payment, in their order."""
        event = entry.event
        known = await self._questions.known(event.organizer, event.id)
        balances = await self._balances(key, entry, rows)
        plans = [
            _Plan(row, [balances[number] for number in row.references if number in balances]) for row in rows
        ]
        gate = asyncio.Semaphore(_AT_ONCE)

        async def look(plan: _Plan) -> None:
            async with gate:
                plan.known = question_id(event.id, plan.row.key) in known.answered or (
                    len(plan.balances) == 1 and await self._was_recorded(entry, plan)
                )

        await asyncio.gather(*map(look, plans))
        for plan in plans:
            plan.other_event = bool(plan.row.elsewhere) and not plan.row.references
            if not plan.known and not plan.other_event:
                _judge(plan, currency_of(entry))
        unclear = [plan for plan in plans if plan.reason is not None]
        if any(not plan.balances for plan in unclear):
            named = {each.registration.id for plan in plans for each in plan.balances}
            debtors = await self._debtors(key, entry, named)
            for plan in unclear:
                if not plan.balances and plan.reason is not Reason.OTHER_CURRENCY:
                    text = f"{plan.row.payer} {plan.row.text}"
                    plan.suggestion = debtors.suggest(plan.row.amount_minor, text)
        return plans

    async def _was_recorded(self, entry: CachedEvent, plan: _Plan) -> bool:
        """Whether this release or an earlier one recorded the payment from a file."""
        (found,) = plan.balances
        for key in (plan.row.key, *plan.row.old_keys):
            identity = _recording(entry, found.registration.id, key)
            if await self._queries.decision(identity) is not None:
                return True
        return False

    async def _balances(
        self, key: ApiKey, entry: CachedEvent, rows: Iterable[StatementPayment]
    ) -> dict[int, _Balance]:
        """The registrations that references name, by the number of their first ticket."""
        queries, wanted = self._queries, {number for row in rows for number in row.references}
        found: dict[int, _Balance] = {}
        after = -1
        while wanted - found.keys():
            page = await queries.registrations(Filter(entry.event.id), after, limits.PAGE_MAX_ROWS)
            for each in page:
                if each.seats and each.seats[0].number in wanted:
                    found[each.seats[0].number] = await self._balance(key, each)
            if len(page) < limits.PAGE_MAX_ROWS:
                break
            after = page[-1].arrival
            await asyncio.sleep(0)
        return found

    async def _balance(self, key: ApiKey, found: Registration) -> _Balance:
        """What a registration owes, with its other dates and the tickets that were passed on from it."""
        paid_minor = 0 if found.payment is UNSET else found.payment.paid_minor
        by_hand = await self._shared.amounts_by_hand(key, found)
        made = _Balance(found, await self._shared.owes_minor(key, found), paid_minor, by_hand)
        made.owes_minor += sum(map(owes_minor, await follow_transfers(self._queries, found)))
        return made

    async def _debtors(self, key: ApiKey, entry: CachedEvent, named: Collection[str]) -> DebtorIndex:
        """Everybody of the event who owes money, or whose time to pay is over, with their names. Those whom
        references in the file name are left out."""
        debtors, event = list[Debtor](), entry.event.id
        for wanted in (
            Filter(event, payments=frozenset({PaymentState.DUE})),
            Filter(event, statuses=frozenset({RegistrationStatus.EXPIRED})),
        ):
            after = -1
            while page := await self._queries.registrations(wanted, after, limits.PAGE_MAX_ROWS):
                for start in range(0, len(page), _AT_ONCE):
                    some = page[start : start + _AT_ONCE]
                    for each, data in zip(some, await decrypt_registrations(self._vault, some), strict=True):
                        name = "" if data.person is None else data.person.name
                        owed_minor = await self._shared.owes_minor(key, each)
                        debtors.append(Debtor(each, owed_minor, frozenset(phonetic_key(name).split())))
                    await asyncio.sleep(0)
                after = page[-1].arrival
        return DebtorIndex(
            [each for each in debtors if each.owes_minor and each.registration.id not in named]
        )

    async def _record(self, request: HttpRequest, entry: CachedEvent, plan: _Plan) -> BankPayment:
        made, registration, row = _reported(plan), plan.balances[0].registration, plan.row
        # The text has the payer's name and account, so only its hash is stored.
        day = await bank_day(self._clock, self._submitter.rules, entry, registration, row.day)
        command = RecordPayment(
            registration.id, registration.person, row.amount_minor, bank_reference(row.key),
            MoneySource.TRANSFER, day=day,
        )  # fmt: skip
        identity, key = _recording(entry, registration.id, row.key), request.organizer_key
        if await self._shared.record(key, registration, command, identity):
            made.result, after = "recorded", await self._queries.registration(registration.id)
        else:
            await self._submitter.announcer.announce(entry.event.organizer, registration, command)
            settled = await decided(
                self._clock, self._submitter.gateway, request, entry, identity, command, row.key
            )
            if settled.decision.outcome is not Outcome.ACCEPTED:
                made.result = "refused"
                return made
            made.result = "known" if settled.replayed else "recorded"
            after = None if settled.own is None else settled.own.fact.registration
        await self._shared.learn_account(
            key, registration, BankPayerDetails(row.text, row.payer, row.account)
        )
        if after is not None:
            made.status, made.balance = after.status.value, balance_out(after)
        return made

    async def _ask(
        self, request: HttpRequest, entry: CachedEvent, made: Sequence[tuple[_Plan, BankPayment]]
    ) -> None:
        """Keep the payments in question, the clearest first if there are too many."""
        event, now_ms = entry.event, self._clock.now_ms()
        known = await self._questions.known(event.organizer, event.id)
        left = limits.PAYMENT_QUESTIONS_MAX - len(known.open)
        unclear = [(plan, payment) for plan, payment in made if plan.reason is not None and not plan.known]
        for plan, payment in sorted(unclear, key=lambda each: not _suggested(each[0]).parts):
            row, suggestion = plan.row, _suggested(plan)
            identity = question_id(event.id, row.key)
            if identity not in known.open:
                if left <= 0:
                    continue
                left -= 1
                assert plan.reason is not None, "only payments in question are asked about"
                question = UnmatchedPayment(
                    plan.reason,
                    row.amount_minor,
                    row.currency,
                    row.day,
                    list(suggestion.parts),
                    suggestion.by,
                    elsewhere=bool(row.elsewhere),
                )
                people = await self._people(suggestion)
                payer = BankPayerDetails(row.text, row.payer, row.account)
                await self._questions.add(
                    event.organizer, event.id, identity, question, payer, people, now_ms
                )
            payment.question = identity
            for part in suggestion.parts:
                await mark(self._clock, self._submitter.gateway, request, entry, part.registration, identity)

    async def _people(self, suggestion: MatchSuggestion) -> list[Registration]:
        found = [await self._queries.registration(each.registration) for each in suggestion.parts]
        return [each for each in found if each is not None]


def currency_of(entry: CachedEvent) -> str:
    """The currency that people pay in."""
    return next((each.currency for each in entry.event.spec.categories if each.price_minor), "EUR")


def bank_reference(key: str) -> str:
    """What is stored as the reference of a bank's payment."""
    return f"bank {key[:12]}"


async def mark(
    clock: Clock,
    gateway: CommandGateway,
    request: HttpRequest,
    entry: CachedEvent,
    registration: str,
    question: str,
    *,
    answered: bool = False,
) -> None:
    """Let the places of a registration stay held while a payment is in question, or no longer."""
    state = "answered" if answered else "open"
    identity = command_id(
        (entry.event.organizer, "payment question", entry.event.id, registration, f"{question}/{state}")
    )
    await decided(clock, gateway, request, entry, identity, QuestionPayment(registration, question, answered))


async def decided(
    clock: Clock,
    gateway: CommandGateway,
    request: HttpRequest,
    entry: CachedEvent,
    identity: str,
    command: Command,
    fingerprint: str = "",
) -> DecidedCommand:
    """Append a command under this id, and wait for its decision. Raises `Problem` if that takes too long: the
    same request may be sent again."""
    envelope = Envelope(
        identity, entry.event.organizer, entry.event.id, command, Actor.ORGANIZER,
        clock.now_ms(), fingerprint,
    )  # fmt: skip
    settled = await gateway.append_and_wait(envelope, entry.partition, limits.WAIT_MAX_S, request.trace)
    if isinstance(settled, QueuedCommand):
        raise Problem("unavailable").retry_after(5)
    return settled


def _recording(entry: CachedEvent, registration: str, key: str) -> str:
    """The id of the command that records a bank's payment. Earlier releases use the same."""
    event = entry.event
    return command_id((event.organizer, "bank payment", event.id, registration, key))


def _judge(plan: _Plan, currency: str) -> None:
    """Decide whether a payment is clear. If it is, it counts for the next ones."""
    row = plan.row
    if row.currency != currency:
        plan.reason = Reason.OTHER_CURRENCY
    elif not plan.balances:
        plan.reason = Reason.NO_REFERENCE
    elif len(plan.balances) > 1 or row.elsewhere:
        plan.reason = Reason.SEVERAL_REFERENCES
    else:
        (found,) = plan.balances
        missing_minor = found.owes_minor - row.amount_minor
        total_minor = found.owes_minor + found.paid_minor
        if row.amount_minor in found.by_hand:
            plan.reason = Reason.RECORDED_BEFORE
        elif missing_minor < 0:
            plan.reason = Reason.TOO_MUCH
        elif 0 < missing_minor * 100 <= total_minor * (100 - limits.NEARLY_PAID_PERCENT):
            plan.reason = Reason.TOO_LITTLE
        else:
            found.owes_minor -= row.amount_minor
            found.paid_minor += row.amount_minor


def _suggested(plan: _Plan) -> MatchSuggestion:
    """For whom a payment in question probably is."""
    if not plan.balances or plan.reason is Reason.OTHER_CURRENCY:
        return plan.suggestion
    owed = [(each.registration.id, each.owes_minor) for each in plan.balances]
    amount_minor = plan.row.amount_minor
    if plan.row.elsewhere:  # the rest is for the other event
        amount_minor = min(amount_minor, sum(owes_minor for _, owes_minor in owed))
    return MatchSuggestion(shared(amount_minor, owed), "reference")


def _reported(plan: _Plan) -> BankPayment:
    """What the report says about a payment that is not recorded, or not yet."""
    row = plan.row
    made = BankPayment(
        row=row.row,
        result="would_record",
        amount_minor=row.amount_minor,
        currency=row.currency,
        text=row.text,
    )
    if len(plan.balances) == 1:
        made.registration = plan.balances[0].registration.id
    if plan.known:
        made.result = "known"
    elif plan.other_event:
        made.result = "other_event"
    elif plan.reason is not None:
        single = len(plan.balances) == 1 and plan.reason is not Reason.OTHER_CURRENCY
        made.result = "question" if single else "unmatched"
        made.reason = plan.reason.value
        made.suggestion = list(_suggested(plan).parts)
    return made


def _summary(made: Iterable[BankPayment], currency: str) -> BankSummary:
    summary = BankSummary(currency=currency)
    for each in made:
        if each.result in ("recorded", "would_record"):
            summary.recorded += 1
            summary.recorded_minor += each.amount_minor
        elif each.result == "known":
            summary.known += 1
        elif each.result == "refused":
            summary.skipped += 1
        elif each.result == "other_event":
            summary.other_events += 1
        else:
            summary.questions += 1
            summary.questions_minor += each.amount_minor if each.currency == currency else 0
    return summary
