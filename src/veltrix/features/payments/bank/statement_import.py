"""Imports a bank statement for one event or for all events of an organizer.

`StatementReader` parses the file, the planner chooses an action for each payment, and `StatementImporter`
carries out the plans. Payments that match a registration are recorded. Unmatched payments are stored as
"questions" for the organizer to review. An interrupted import is completed by sending the file again.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import AsyncIterator
from typing import Final, NamedTuple, TypeVar

import msgspec

from veltrix.domain import limits
from veltrix.domain.outcomes import Refusal
from veltrix.domain.statement import statement_of
from veltrix.features.payments.bank.statement_history import SeenPaymentStore
from veltrix.features.payments.bank.statement_matching import Balance
from veltrix.features.payments.bank.statement_plan import Action, Plan, plans_with_action, run_concurrently
from veltrix.features.payments.bank.statement_planner import (
    FindStoredKeys,
    StatementPlan,
    StatementPlanner,
    unpaid_reservations,
)
from veltrix.features.payments.bank.statement_recording import (
    BankTransferRecorder,
    CloseDuplicates,
    imported_transfer,
    transfer_command,
)
from veltrix.features.payments.bank.statement_report import (
    BankPayment,
    BankReport,
    build_report,
    named_events,
    report_payment,
)
from veltrix.features.payments.bank.statement_scope import StatementScope
from veltrix.features.payments.bank.statement_times import StatementTimeStore
from veltrix.features.payments.bank.statements.reader import (
    ParsedStatement,
    StatementParseParams,
    StoredKeys,
    find_stored_keys,
    read_bank_file,
    read_bank_file_columns,
)
from veltrix.features.payments.bank.unmatched_payments import (
    PAYMENTS_LOCK,
    Reason,
    UnmatchedPayment,
    UnmatchedPaymentStore,
)
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.records.locks import Locks
from veltrix.foundation.records.restores import ALL_EVENTS, RestoreStore
from veltrix.foundation.schemas.registration_responses import balance_out
from veltrix.foundation.spreadsheets.code_pages import CodePages
from veltrix.foundation.spreadsheets.file_overview import CodePage, FileOverview
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.foundation.web.requests import HttpRequest
from veltrix.observability.logging import get_logger
from veltrix.ports.isolation import Isolation, Limit, Limits, Task, TaskFailed
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock

_log = get_logger("registration")
_Parsed = TypeVar("_Parsed", ParsedStatement, FileOverview, StoredKeys)

_REFUSALS: Final = frozenset(refusal.value for refusal in Refusal)
_PARSER_LIMITS: Final = Limits(
    limits.SPREADSHEET_MEMORY_MAX_BYTES,
    limits.SPREADSHEET_READ_FILE_MAX_BYTES,
    limits.SPREADSHEET_READ_CPU_S,
    limits.SPREADSHEET_READ_TOTAL_S,
)


class Statement(NamedTuple):
    """A parsed statement, and the way to recognize payments that were imported in another encoding."""

    parsed: ParsedStatement
    find_stored_keys: FindStoredKeys


class StatementReader:
    """Parses files in a separate process. Its methods raise `Problem` invalid_body."""

    def __init__(self, settings: LiveSettings, isolation: Isolation, code_pages: CodePages) -> None:
        self._settings = settings
        self._isolation = isolation
        self._code_pages = code_pages

    async def read(
        self,
        raw: bytes,
        scope: StatementScope,
        code_page: CodePage | None,
        columns: dict[str, str] | None = None,
        decimal: str = "",
    ) -> Statement:
        """Parse a statement. `columns` and `decimal` override the detection; see `StatementParseParams`."""
        params = StatementParseParams(
            self._settings.current.import_max_rows,
            await self._code_pages.likely(scope.organizer, code_page),
            events={event: terms.currency for event, terms in scope.events.items()},
            currency=scope.currency,
            columns=columns or {},
            decimal=decimal,
            own_ibans=frozenset(terms.iban for terms in scope.events.values()) - {""},
        )
        parsed = await self._run_isolated(read_bank_file, raw, params, ParsedStatement)

        async def find(stored_keys: frozenset[str]) -> dict[str, str]:
            if parsed.encoding is None:
                return {}
            search = msgspec.structs.replace(params, stored_keys=stored_keys)
            return (await self._run_isolated(find_stored_keys, raw, search, StoredKeys)).keys

        return Statement(parsed, find)

    async def read_columns(
        self, raw: bytes, scope: StatementScope, code_page: CodePage | None
    ) -> FileOverview:
        code_pages = await self._code_pages.likely(scope.organizer, code_page)
        params = StatementParseParams(
            self._settings.current.import_max_rows, code_pages, currency=scope.currency
        )
        return await self._run_isolated(read_bank_file_columns, raw, params, FileOverview)

    async def _run_isolated(
        self, task: Task, raw: bytes, params: StatementParseParams, result_type: type[_Parsed]
    ) -> _Parsed:
        async def content() -> AsyncIterator[bytes]:
            yield msgspec.json.encode(params) + b"\n"
            yield raw

        try:
            output = await self._isolation.run(task, content(), _PARSER_LIMITS)
        except TaskFailed as error:
            _log.warning("spreadsheet_not_read", error=str(error), bytes=len(raw))
            code = "no_bank_file" if error.limit is Limit.CRASHED else "long_statements"
            raise invalid_body(FieldFault("", code)) from None
        with output:
            parsed = msgspec.json.decode(output.read(), type=result_type)
        if parsed.faults:
            raise invalid_body(
                *(FieldFault(fault.field, fault.code, fault.params) for fault in parsed.faults)
            )
        return parsed


class StatementImporter:
    def __init__(
        self,
        queries: Queries,
        clock: Clock,
        locks: Locks,
        planner: StatementPlanner,
        history: SeenPaymentStore,
        questions: UnmatchedPaymentStore,
        recorder: BankTransferRecorder,
        close_duplicates: CloseDuplicates,
        restores: RestoreStore,
        times: StatementTimeStore,
    ) -> None:
        self._queries = queries
        self._clock = clock
        self._locks = locks
        self._planner = planner
        self._history = history
        self._questions = questions
        self._recorder = recorder
        self._close_duplicates = close_duplicates
        self._restores = restores
        self._import_times = times

    async def run(
        self, request: HttpRequest, scope: StatementScope, statement: Statement, *, dry_run: bool
    ) -> BankReport:
        """Import a parsed statement, and return the report. Raises `Problem`.

        An organizer's imports run one at a time, because each must see the results of the previous one.
        """
        parsed = statement.parsed
        async with self._locks.hold(scope.organizer, PAYMENTS_LOCK) as lock:
            statement_plan = await self._planner.plan(scope, parsed.payments, statement.find_stored_keys)
            events_by_id = await named_events(self._queries, scope, statement_plan.plans)
            reports = {
                plan.payment.key: report_payment(plan, events_by_id, request.language, dry_run=dry_run)
                for plan in statement_plan.plans
            }
            # The statement also shows who has not paid by their deadline. Their holds are released.
            overdue = unpaid_reservations(
                self._queries, scope, statement_plan.plans, parsed.ignored, self._clock.now_ms()
            )
            unpaid = [registration async for registration in overdue]
            if lock.lost:
                raise Problem("unavailable").retry_after(5)
            if not dry_run:
                await self._apply(request, statement_plan, reports)
                await run_concurrently(
                    lambda reservation: self._recorder.release_overdue_hold(request, reservation), unpaid
                )
                events = [ALL_EVENTS] if scope.is_organizer_wide else list(scope.events_in_scope())
                # Record the import, which completes the task of uploading statements again after a restore.
                await self._restores.note_statement(scope.organizer, events, self._clock.now_ms())
                await self._import_times.note(scope.organizer, events, self._clock.now_ms())
        report = build_report(scope, list(reports.values()), parsed.ignored, dry_run=dry_run)
        report.summary.released = len(unpaid) or msgspec.UNSET
        report.encoding = parsed.encoding or msgspec.UNSET
        return report

    async def _apply(
        self, request: HttpRequest, planned: StatementPlan, reports: dict[str, BankPayment]
    ) -> None:
        """Carry out the plans, and update `reports` (by payment key) with the outcomes."""
        plans = planned.plans
        await self._close_duplicates(request, list(planned.questions.open.values()))
        # Store the ids of each payment's command and questions before using them, so that a repeated import
        # finds them after a crash.
        seen_payments = {
            plan.payment.key: plan.seen for plan in plans if plan.seen.command or plan.seen.questions
        }
        await self._history.save(
            request.organizer_key.organizer, seen_payments, planned.history, self._clock.now_ms()
        )
        # Add the payment key to the questions that lack it.
        for key, payment in seen_payments.items():
            for question_id in payment.questions:
                if (record := planned.questions.open.get(question_id)) and not record.value.payment_key:
                    await self._questions.set_payment_key(record, key)
        # Payments for one booking are recorded in order, because each is split by what is still due.
        by_balance: dict[Balance, list[Plan]] = defaultdict(list)
        for plan in plans_with_action(Action.RECORD, plans):
            by_balance[plan.matches[0].balance].append(plan)

        async def record_in_order(booking_plans: list[Plan]) -> None:
            for plan in booking_plans:
                await self._record(request, plan, reports[plan.payment.key])

        await run_concurrently(record_in_order, by_balance.values())
        await self._recorder.save_missing_transfers(
            request.organizer_key.organizer, plans_with_action(Action.ALREADY_RECORDED, plans)
        )
        await run_concurrently(
            lambda plan: self._queue_for_review(request, plan), [plan for plan in plans if plan.question]
        )

    async def _record(self, request: HttpRequest, plan: Plan, report: BankPayment) -> None:
        payment = plan.payment
        registration = plan.matches[0].current
        command = transfer_command(registration, payment.amount_minor, payment.key, plan.orders)
        transfer = imported_transfer(plan.payer, payment.day, payment.key)
        try:
            updated = await self._recorder.record(request, registration, command, plan.seen.command, transfer)
        except Problem as problem:
            if problem.code not in _REFUSALS:
                raise
            report.result = "refused"
            return
        report.result = "recorded"
        if updated is not None:
            event = await self._recorder.find_event(updated.event)
            report.status = updated.status.value
            report.balance = balance_out(updated, statement_of(event, updated))

    async def _queue_for_review(self, request: HttpRequest, plan: Plan) -> None:
        """Store the plan's question if it is new, and extend the suggested registrations' holds meanwhile."""
        payment = plan.payment
        suggested_split = plan.suggestion.parts
        if plan.action is Action.QUEUE_FOR_REVIEW and plan.reason is not None:
            # Only `refund` marks a returned refund; see `Reason`.
            reason = plan.reason if plan.refund is None else Reason.RECORDED_BEFORE
            question = UnmatchedPayment(
                reason=reason,
                amount_minor=payment.amount_minor,
                currency=payment.currency,
                day=payment.day,
                suggestion=list(suggested_split),
                by=plan.suggestion.matched_by,
                elsewhere=plan.is_partial,
                payment_key=payment.key,
                refund=plan.refund,
                events=sorted({match.referenced.event for match in plan.matches}),
                orders=plan.orders,
            )
            suggested = [await self._queries.registration(part.registration) for part in suggested_split]
            registrations = [registration for registration in suggested if registration is not None]
            await self._questions.add(
                request.organizer_key.organizer, plan.question_event, plan.question, question, plan.payer,
                registrations, self._clock.now_ms(),
            )  # fmt: skip
        await self._recorder.mark_under_review(request, suggested_split, plan.question, answered=False)
