"""Runs an import: validates its rows, skips those that are registered already, and registers the others."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import AsyncGenerator
from dataclasses import dataclass, field, replace
from typing import Final, NamedTuple

import msgspec
from msgspec import UNSET

from veltrix.commands.event_cache import CachedEvent
from veltrix.commands.gateway import Queued, Settled
from veltrix.commands.service_state import ServiceState
from veltrix.commands.settings import LiveSettings
from veltrix.commands.submitter import CommandSubmitter, Request
from veltrix.domain.commands import Envelope
from veltrix.domain.outcomes import Refusal
from veltrix.domain.registration import Registration, RegistrationStatus, Source
from veltrix.formatting.name_matching import same
from veltrix.imports.dry_run import DryRun
from veltrix.imports.duplicates import EarlierRegistrations, Wanted
from veltrix.imports.file_reader import ImportList, ImportRow
from veltrix.imports.report import (
    ImportSummary,
    RowReport,
    Summary,
    explain_cells,
    problem_report,
)
from veltrix.observability.logging import get_logger
from veltrix.ports.errors import PortError
from veltrix.ports.registration import Ports
from veltrix.records.locks import Turn, Turns
from veltrix.registrations.register import RegisterHandler, validated
from veltrix.schemas.registration_requests import UNANSWERED, RegisterBody, check_answers
from veltrix.schemas.registration_responses import arrival_text, decision_ref
from veltrix.web.links import Links
from veltrix.web.problem_codes import problem_words
from veltrix.web.problems import FaultAt, Problem
from veltrix.web.public_path import PublicPath
from veltrix.web.requests import Call, cleaned

_log = get_logger("registration")

_RETRY_MAX_S: Final = 8.0
_RETRY_S: Final = 0.5
_AT_A_TIME: Final = 100
"""Rows that are validated without a pause for other requests."""
_LOOKED_AHEAD: Final = 32
_encoder = msgspec.json.Encoder()


@dataclass(frozen=True, slots=True)
class Options:
    """Query parameters of an import.

    `again`: also register people whose registration was cancelled. `incomplete`: also people without answers
    to required questions. `quiet`: without a mail.
    """

    dry_run: bool = False
    unknown_columns: str = ""
    again: bool = False
    dates: str = ""
    incomplete: bool = False
    quiet: bool = False


@dataclass(slots=True)
class _Checked:
    """A validated row: with a problem, or with its content."""

    row: ImportRow
    problem: Problem | None = None
    body: RegisterBody | None = None
    wanted: Wanted | None = None
    version: int = 0
    warnings: list[FaultAt] = field(default_factory=list)


class ImportOrder(NamedTuple):
    """What to import into which event, and the request that asks for it."""

    call: Call
    entry: CachedEvent
    request: Request
    rows: ImportList
    options: Options


class Importer:
    """Makes the run of each import, for a request or a job."""

    def __init__(
        self,
        ports: Ports,
        settings: LiveSettings,
        links: Links,
        submitter: CommandSubmitter,
        locks: Turns,
        state: ServiceState,
        intake: RegisterHandler,
    ) -> None:
        self._ports = ports
        self._settings = settings
        self._links = links
        self._submitter = submitter
        self._locks = locks
        self._state = state
        self._intake = intake

    def prepare(self, order: ImportOrder) -> ImportRun:
        """Nothing is imported until the run's report is read."""
        return ImportRun(
            self._ports,
            self._settings,
            self._links,
            self._submitter,
            self._locks,
            self._state,
            self._intake,
            order,
        )


class ImportRun:
    """One import."""

    def __init__(
        self,
        ports: Ports,
        settings: LiveSettings,
        links: Links,
        submitter: CommandSubmitter,
        locks: Turns,
        state: ServiceState,
        intake: RegisterHandler,
        order: ImportOrder,
    ) -> None:
        call, entry, request, found, options = order
        self._ports = ports
        self._settings = settings
        self._links = links
        self._submitter = submitter
        self._locks = locks
        self._state = state
        self._intake = intake
        self._call = call
        self._entry = entry
        self._request = request
        self._list = found
        self._options = options
        self._headings = found.headings
        if found.file is not None:  # questions without a column are named too
            asked = {
                f"answers.{each.key}": each.label.best(call.language)
                for each in entry.event.spec.form.questions
            }
            self._headings = asked | self._headings
        self._form = entry.event.spec.form.with_choices()
        self.mails = 0
        """How many people get a mail."""
        self._dry_run: DryRun | None = None
        self._public_path = PublicPath(settings.current.base_url).path

    async def report(self) -> AsyncGenerator[bytes, None]:
        """A line for each row, in order, then the summary.

        Imports of an event take turns, because each must see whom the previous one registered.
        """
        summary, event = Summary(len(self._list.rows)), self._entry.event
        async with self._locks.take(event.organizer, f"import {event.id}") as turn:
            rows = await self._checked()
            earlier = EarlierRegistrations(
                self._ports,
                self._submitter.gateway,
                self._entry,
                [row.wanted for row in rows if row.wanted is not None],
            )
            try:
                async for report in self._reports(rows, earlier, turn):
                    setattr(summary, report.result, getattr(summary, report.result) + 1)
                    yield _encoder.encode(report) + b"\n"
            finally:
                earlier.close()
        last = ImportSummary(summary, self._request.key)
        if self._options.dry_run:
            last.dry_run = True
        if self._list.file is not None:
            last.file = self._list.file
        yield _encoder.encode(last) + b"\n"

    async def _checked(self) -> list[_Checked]:
        """All rows, validated."""
        rows = []
        seen: dict[tuple[str, str], int] = {}
        for number, row in enumerate(self._list.rows):
            if number % _AT_A_TIME == 0:
                await asyncio.sleep(0)
            made = _Checked(row)
            try:
                made.body = row.body()
                body = cleaned(row.body())  # a copy, because the fingerprint is made of the original
                form, private_domains = self._form, self._settings.current.private_domains
                email, made.version, categories = validated(
                    body, form, private_domains, incomplete=self._options.incomplete
                )
                made.wanted = Wanted(
                    self._entry.hashes.person(email),
                    same(body.contact.name),
                    tuple(sorted(categories)),
                    self._submitter.command_id(self._request_of(row), self._entry),
                )
                made.warnings = self._missing(body, made.version)
                who, at = (made.wanted.person, made.wanted.name), row.sheet_row or row.number
                if seen.setdefault(who, at) != at:
                    made.warnings.append(FaultAt("/contact/name", "listed_before", {"row": seen[who]}))
            except Problem as problem:
                made.problem = problem
            rows.append(made)
        return rows

    def _missing(self, body: RegisterBody, version: int) -> list[FaultAt]:
        """The required questions that a row does not answer."""
        form = self._form
        if not self._options.incomplete or version != form.version:
            return []
        chosen = [(seat.category, *(seat.addons or ())) for seat in body.seats]
        faults = check_answers(form, body.answers, [seat.answers or {} for seat in body.seats], chosen)
        return [fault for fault in faults if fault.code in UNANSWERED]

    def _request_of(self, row: ImportRow) -> Request:
        return replace(self._request, key=f"{self._request.key}/{row.number}")

    async def _reports(
        self, rows: list[_Checked], earlier: EarlierRegistrations, turn: Turn
    ) -> AsyncGenerator[RowReport, None]:
        """The result of each row. Rows are appended in order, with a limit on undecided ones."""
        blocked = await self._prepare(earlier) if any(row.wanted is not None for row in rows) else None
        at_once = 1 if self._options.dry_run else self._settings.current.import_in_flight
        in_flight = asyncio.Semaphore(at_once)
        tasks: deque[asyncio.Task[RowReport]] = deque()
        try:
            for index, row in enumerate(rows):
                if index % _LOOKED_AHEAD == 0 and blocked is None:
                    earlier.look_up(
                        each.wanted for each in rows[index : index + 2 * _LOOKED_AHEAD] if each.wanted
                    )
                await in_flight.acquire()
                before = None
                if row.wanted is not None:
                    blocked = blocked or (Problem("unavailable") if turn.lost else None)
                    row.problem, before = (
                        (blocked, None) if blocked else await self._before(earlier, row.wanted, row.row)
                    )
                task = asyncio.create_task(self._row(row, before))
                task.add_done_callback(lambda _: in_flight.release())
                tasks.append(task)
                while tasks and tasks[0].done():
                    yield tasks.popleft().result()
            while tasks:
                await asyncio.wait([tasks[0]])
                yield tasks.popleft().result()
        finally:
            for task in tasks:
                task.cancel()

    async def _prepare(self, earlier: EarlierRegistrations) -> Problem | None:
        """Wait until earlier registrations are visible. Returns a problem if that fails."""
        try:
            await earlier.caught_up()
            if self._options.dry_run:
                self._dry_run = await DryRun.of(self._ports.queries, self._ports.clock, self._entry)
        except PortError as error:
            _log.warning("port_failed", route=self._request.route, error=str(error))
            return Problem("unavailable")
        except Problem as problem:
            return problem
        return None

    async def _before(
        self, earlier: EarlierRegistrations, wanted: Wanted, row: ImportRow
    ) -> tuple[Problem | None, Registration | None]:
        """The earlier registration that matches a row, unless it is to be registered again; or a problem."""
        try:
            before = await earlier.of(wanted) or await earlier.named(row.registration)
        except PortError as error:
            _log.warning("port_failed", route=self._request.route, error=str(error))
            return Problem("unavailable"), None
        if before is not None and before.status is RegistrationStatus.CANCELLED and self._options.again:
            return None, None
        return None, before

    async def _row(self, checked_row: _Checked, before: Registration | None) -> RowReport:
        """Process one row."""
        row, call = checked_row.row, self._call
        try:
            if row.unknown_categories:
                report = self._unknown_category(row)
            elif row.ended and before is None and not self._options.again:
                report = self._refused(row, None, [FaultAt("/status", "had_ended")])
            elif checked_row.problem is not None:
                raise checked_row.problem
            elif before is not None:
                report = self._registered_before(row, before)
            elif self._dry_run is not None:
                report = await self._tried(self._dry_run, checked_row)
            else:
                report = await self._registered(checked_row)
        except Problem as problem:
            report = problem_report(row.number, problem, call.language, self._headings)
        except Exception:
            _log.exception("import_row_failed", trace_id=call.trace_id, row=row.number)
            report = problem_report(row.number, Problem("internal"), call.language, {})
        if row.sheet_row:
            report.sheet_row = row.sheet_row
        if report.result == "accepted" and checked_row.body is not None:
            seats = checked_row.body.seats
            own = {seat.attendee.email for seat in seats if seat.attendee is not None and seat.attendee.email}
            self.mails += len(own | {checked_row.body.contact.email})
        if checked_row.warnings and report.result == "accepted":
            report.warnings = explain_cells(checked_row.warnings, call.language, self._headings)
        return report

    async def _registered(self, row: _Checked) -> RowReport:
        assert row.body is not None, "a row without a problem has a body"
        call, entry = self._call, self._entry
        locale = entry.event.spec.title.default  # the request's language is the importer's, not the guests'
        envelope = await self._intake.envelope(
            self._request_of(row.row), entry, row.body, Source.IMPORT, locale,
            incomplete=self._options.incomplete, quiet=self._options.quiet,
        )  # fmt: skip
        outcome = await self._ask(envelope)
        if isinstance(outcome, Queued):
            path = self._links.decision_path(
                envelope.id, outcome.partition, outcome.offset, envelope.fingerprint
            )
            return RowReport(row=row.row.number, result="undecided", location=self._public_path + path)
        registration = outcome.own.fact.registration if outcome.own is not None else None
        if outcome.decision.refusal is not None or registration is None:
            problem = self._submitter.refused(call, outcome)
            return RowReport(
                row=row.row.number,
                result="refused",
                refusal=problem.code,
                explanation=problem.members.get("explanation", UNSET),
                decision=decision_ref(outcome.decision),
                replayed=outcome.replayed,
            )
        return RowReport(
            row=row.row.number,
            result="accepted",
            status=registration.status.value,
            registration=registration.id,
            arrival=arrival_text(registration.arrival),
            decision=decision_ref(outcome.decision),
            replayed=outcome.replayed,
        )

    async def _ask(self, envelope: Envelope) -> Settled | Queued:
        """Append a command. When too many are undecided, retry later, as any client would."""
        delay_s = _RETRY_S
        while True:
            if self._state.stopping:
                raise Problem("stopping")
            try:
                return await self._submitter.gateway.append_and_wait(
                    envelope, self._entry.partition, self._submitter.gateway.wait_default_s, self._call.trace
                )
            except Problem as problem:
                if problem.status != 503 or delay_s > _RETRY_MAX_S:
                    raise
            await asyncio.sleep(delay_s)
            delay_s *= 2

    async def _tried(self, dry_run: DryRun, row: _Checked) -> RowReport:
        """The result of a row in a dry run."""
        assert row.wanted is not None, "a row without a problem is complete"
        decision, registration = await dry_run.decide(row.wanted, row.version)
        if decision.refusal is not None or registration is None:
            refusal = decision.refusal or Refusal.QUARANTINED
            return RowReport(
                row=row.row.number, result="refused", refusal=refusal.value, explanation=decision.detail
            )
        return RowReport(row=row.row.number, result="accepted", status=registration.status.value)

    def _registered_before(self, row: ImportRow, before: Registration) -> RowReport:
        cancelled = before.status is RegistrationStatus.CANCELLED
        fault = FaultAt("/contact/email", "was_cancelled" if cancelled else "has_ticket")
        report = self._refused(row, Refusal.ALREADY_REGISTERED, [fault])
        report.registration, report.status = before.id, before.status.value
        return report

    def _unknown_category(self, row: ImportRow) -> RowReport:
        tickets = [each for each in self._entry.event.spec.categories if each.addon_to is None]
        known = ", ".join(each.title.best(self._call.language) for each in tickets)
        return self._refused(
            row,
            Refusal.UNKNOWN_CATEGORY,
            [
                FaultAt("/seats/0/category", "no_category", {"given": given, "expected": known})
                for given in dict.fromkeys(row.unknown_categories)
            ],
        )

    def _refused(self, row: ImportRow, refusal: Refusal | None, faults: list[FaultAt]) -> RowReport:
        """The report of a row that is refused without sending it, with the reason that the decision would
        give."""
        language = self._call.language
        return RowReport(
            row=row.number,
            result="refused",
            refusal=UNSET if refusal is None else refusal.value,
            explanation=UNSET if refusal is None else problem_words(refusal.value, language).detail,
            errors=explain_cells(faults, language, self._headings),
        )
