"""Runs one import of attendees, for the import request or the import job.

`ImportRun.report` first validates every parsed `ImportRow` into a `_ValidatedRow`. It then skips the rows
that are already registered, submits a `Register` command for each other valid row, and yields a `RowReport`
for every row. A dry run simulates the commands instead.

Row 7 of an import with the idempotency key "abc" gets the key "abc/7". A repeated key returns the stored
result, so an interrupted import can be run again from the start.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import AsyncGenerator
from dataclasses import dataclass, field
from typing import Final, NamedTuple

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.domain import limits
from veltrix.domain.backoff import backoff_delay_s
from veltrix.domain.commands import Envelope, Register
from veltrix.domain.money.currencies import MINOR_DIGITS
from veltrix.domain.orders.groups import group_start_indexes
from veltrix.domain.orders.registration import Arrangement, Registration, RegistrationStatus, Source
from veltrix.domain.outcomes import Refusal
from veltrix.domain.seats.hall import hall_of
from veltrix.domain.values import replace
from veltrix.features.bulk.job_reports import ListedPerson, ListedTicket
from veltrix.features.imports.dry_run import DryRun
from veltrix.features.imports.duplicates import NO_ADDRESS, DuplicateFinder, RowIdentity, comparable_name
from veltrix.features.imports.file_reader import ImportList, ImportRow
from veltrix.features.imports.parsing.layouts import OWN_PRODUCT, has_cue
from veltrix.features.imports.parsing.reader_protocol import Guess
from veltrix.features.imports.report import (
    ImportSummary,
    RowReport,
    Summary,
    explain_cells,
    problem_report,
)
from veltrix.features.imports.seat_planner import SeatPlanner
from veltrix.features.registrations.imported_metadata import AMOUNT_KEY, ORDER_KEY
from veltrix.features.registrations.register import RegisterHandler, validate_registration
from veltrix.formats.formatting.seat_labels import reserved_seats_label
from veltrix.foundation.commands.event_cache import CachedEvent
from veltrix.foundation.commands.gateway import DecidedCommand, QueuedCommand
from veltrix.foundation.commands.service_state import ServiceState
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.commands.submitter import CommandSubmitter, RequestIdentity
from veltrix.foundation.records.locks import HeldLock, Locks
from veltrix.foundation.schemas.group_tickets import with_whole_groups
from veltrix.foundation.schemas.registration_requests import UNANSWERED, RegisterBody, check_answers
from veltrix.foundation.schemas.registration_responses import arrival_text, decision_ref
from veltrix.foundation.web.links import Links
from veltrix.foundation.web.problem_codes import problem_text
from veltrix.foundation.web.problems import FieldFault, Problem
from veltrix.foundation.web.public_path import PublicPath
from veltrix.foundation.web.requests import HttpRequest, sanitize_body
from veltrix.observability.logging import get_logger
from veltrix.ports.errors import PortError
from veltrix.ports.registration import Ports

_log = get_logger("registration")

_RETRY_MAX_S: Final = 8.0
_RETRY_S: Final = 0.5
_RETRIES_MAX: Final = 5
_BATCH_SIZE: Final = 100
"""The number of rows that are validated between two pauses for other requests."""
# Searches for duplicates are started in groups of this size, one group ahead of the current row.
_PREFETCH_ROWS: Final = 32
# The length at which a preview truncates names, addresses and ticket types.
_PREVIEW_MAX_CHARS: Final = 254
_encoder = msgspec.json.Encoder()


@dataclass(frozen=True, slots=True)
class ImportOptions:
    """The options of an import."""

    dry_run: bool = False
    unknown_columns: str = ""
    """Whether to "refuse" or "ignore" unknown columns. Empty selects the default."""
    reregister_cancelled: bool = False
    """Whether to register people again whose registration was cancelled."""
    date_order: str = ""
    """The `DayMonth` order of ambiguous dates, or empty to infer it."""
    allow_missing_answers: bool = False
    """Whether to accept rows that lack answers to required questions."""
    allow_missing_email: bool = False
    """Whether to accept rows that lack an e-mail address."""
    quiet: bool = False
    """Whether to register people without mailing them."""
    arrangement: Arrangement | None = None
    """What replaces the normal payment terms, such as "paid elsewhere", for rows that do not say."""
    guess: Guess = Guess.HEADINGS
    """How the columns for status, payment and party size are detected."""


@dataclass(slots=True)
class _ValidatedRow:
    """A row after validation: either with a `problem`, or with its body, identity and `form_version`."""

    source: ImportRow
    problem: Problem | None = None
    body: RegisterBody | None = None
    identity: RowIdentity | None = None
    """The values by which duplicates are detected. None if the row is invalid or skipped."""
    form_version: int = 0
    warnings: list[FieldFault] = field(default_factory=list)
    arrangement: Arrangement | UnsetType = UNSET
    adds_address: bool = False
    """Whether the row names a guest who was imported without an address."""


class _PreviewTicket(msgspec.Struct):
    ticket_type: str = msgspec.field(name="category")
    addons: list[str] = []
    attendee: dict[str, str | None] | None = None


class _PreviewBody(msgspec.Struct):
    """What a preview shows of a row, which may be invalid."""

    contact: dict[str, str | None]
    tickets: list[_PreviewTicket] = msgspec.field(default_factory=list, name="seats")
    metadata: dict[str, object] = {}


def _listed_person(row: _ValidatedRow) -> ListedPerson | UnsetType:
    """Return the names and tickets that a dry run shows for a row, or `UNSET` if the row is unreadable."""
    try:
        body = msgspec.json.decode(row.source.raw, type=_PreviewBody)
    except (msgspec.DecodeError, RecursionError):
        return UNSET

    def name_and_email(person: dict[str, str | None] | None) -> tuple[str, str]:
        name, email = ((person or {}).get(key) or "" for key in ("name", "email"))
        return name[:_PREVIEW_MAX_CHARS], email[:_PREVIEW_MAX_CHARS]

    tickets = [
        ListedTicket(ticket.ticket_type[:_PREVIEW_MAX_CHARS], ticket.addons, *name_and_email(ticket.attendee))
        for ticket in body.tickets[: limits.TICKETS_PER_REGISTRATION_MAX]
    ]
    amount = str(body.metadata.get(AMOUNT_KEY, ""))
    return ListedPerson(*name_and_email(body.contact), tickets, row.arrangement or None, amount)


def _may_be_guest(name: str) -> bool:
    """Whether a row without an address names somebody, unlike a row of totals or dashes."""
    return any(map(str.isalpha, name)) and not has_cue("total", name)


class ImportSpec(NamedTuple):
    """What to import into which event, and the request that started the import."""

    http_request: HttpRequest
    cached_event: CachedEvent
    request: RequestIdentity
    """The caller and the idempotency key, from which the rows' command ids are derived."""
    rows: ImportList
    options: ImportOptions


class Importer:
    """Creates an `ImportRun` for each import, whether a request or a job starts it."""

    def __init__(
        self,
        ports: Ports,
        settings: LiveSettings,
        links: Links,
        submitter: CommandSubmitter,
        locks: Locks,
        state: ServiceState,
        intake: RegisterHandler,
    ) -> None:
        self._ports = ports
        self._settings = settings
        self._links = links
        self._submitter = submitter
        self._locks = locks
        self._state = state
        self._register_handler = intake

    def prepare(self, import_spec: ImportSpec) -> ImportRun:
        """Create an import run, which starts only when its report is read."""
        return ImportRun(
            self._ports,
            self._settings,
            self._links,
            self._submitter,
            self._locks,
            self._state,
            self._register_handler,
            import_spec,
        )


class ImportRun:
    def __init__(
        self,
        ports: Ports,
        settings: LiveSettings,
        links: Links,
        submitter: CommandSubmitter,
        locks: Locks,
        state: ServiceState,
        intake: RegisterHandler,
        import_spec: ImportSpec,
    ) -> None:
        http_request, cached_event, request, import_list, options = import_spec
        self._ports = ports
        self._settings = settings
        self._links = links
        self._submitter = submitter
        self._locks = locks
        self._state = state
        self._register_handler = intake
        self._http_request = http_request
        self._cached_event = cached_event
        self._request_identity = request
        self._import_list = import_list
        self._options = options
        self._headings = import_list.headings
        if import_list.file is not None:  # errors also name questions that have no column
            question_labels = {
                f"answers.{question.key}": question.label.best(http_request.language)
                for question in cached_event.event.spec.form.questions
            }
            self._headings = question_labels | self._headings
        # A list may contain choices that the form no longer offers, and cannot contain uploaded files.
        self._form = cached_event.event.spec.form.with_former_choices().with_deferrable_files()
        self.mail_count = 0
        """The number of recipients of the accepted rows."""
        # `_prepare` sets the next two.
        self._dry_run: DryRun | None = None
        self._seat_planner: SeatPlanner | None = None
        self._public_path = PublicPath(settings.current.base_url).path

    async def report(self) -> AsyncGenerator[bytes, None]:
        """Run the import and yield the report: a line for each row, in order, then the summary.

        Imports of one event are serialized by a lock, because each must see the registrations of the previous
        one.
        """
        summary = Summary(len(self._import_list.rows))
        event = self._cached_event.event
        async with self._locks.hold(event.organizer, f"import {event.id}") as lock:
            rows = await self._validate_rows()
            duplicates = DuplicateFinder(
                self._ports,
                self._submitter.gateway,
                self._cached_event,
                [row.identity for row in rows if row.identity is not None],
            )
            try:
                async for report in self._process_rows(rows, duplicates, lock):
                    setattr(summary, report.result, getattr(summary, report.result) + 1)
                    yield _encoder.encode(report) + b"\n"
            finally:
                duplicates.close()
        summary_line = ImportSummary(summary, self._request_identity.key)
        if self._options.dry_run:
            summary_line.dry_run = True
        if self._import_list.file is not None:
            summary_line.file = self._import_list.file
        yield _encoder.encode(summary_line) + b"\n"

    def _request_body(self, row: ImportRow) -> RegisterBody:
        """Decode a fresh copy of the row's registration request.

        Veltrix's own exports list each member of a group ticket. The later members must join the first one's
        group instead of starting their own, and may lack answers.
        """
        body, file = row.body(), self._import_list.file
        if row.registration or (file and file.product == OWN_PRODUCT):
            type_keys = [ticket.ticket_type for ticket in body.tickets]
            for index, group_start in enumerate(
                group_start_indexes(self._cached_event.event.spec, type_keys)
            ):
                if index != group_start:
                    body.tickets[index].joins_group = body.tickets[index].answers_later = True
        return body

    async def _validate_rows(self) -> list[_ValidatedRow]:
        rows = []
        first_row_by_person: dict[tuple[str, str], int] = {}
        for index, row in enumerate(self._import_list.rows):
            if index % _BATCH_SIZE == 0:
                await asyncio.sleep(0)
            validated = _ValidatedRow(row)
            rows.append(validated)
            if row.skip_reason is not None:
                continue
            try:
                validated.body, spec = self._request_body(row), self._cached_event.event.spec
                # Sanitize a second copy, because retries are recognized by a hash of the unchanged body.
                body = sanitize_body(self._request_body(row))
                form, private_domains = self._form, self._settings.current.private_domains
                email, validated.form_version = validate_registration(
                    body,
                    form,
                    spec,
                    private_domains,
                    incomplete=self._options.allow_missing_answers,
                    email_optional=self._options.allow_missing_email and _may_be_guest(body.contact.name),
                )
                if not email:
                    validated.body.mail = False
                validated.identity = RowIdentity(
                    person=self._cached_event.hashes.person(email) if email else NO_ADDRESS,
                    name=comparable_name(body.contact.name, has_address=bool(email)),
                    guest_name=comparable_name(body.contact.name, has_address=False),
                    ticket_types=tuple(
                        sorted(
                            ticket.ticket_type for ticket in with_whole_groups(spec, validated.body.tickets)
                        )
                    ),
                    command=self._submitter.command_id(self._request_of(row), self._cached_event),
                    order=str(body.metadata.get(ORDER_KEY, "")),
                )
                validated.warnings = row.warnings + self._missing_answers(body, validated.form_version)
                validated.warnings += self._missing_slots(body)
                validated.arrangement = self._arrangement(row, body)
                person_key = (validated.identity.person, validated.identity.name)
                row_number = row.sheet_row or row.number
                if first_row_by_person.setdefault(person_key, row_number) != row_number:
                    validated.warnings.append(
                        FieldFault("/contact/name", "listed_before", {"row": first_row_by_person[person_key]})
                    )
            except Problem as problem:
                validated.problem = problem
        return rows

    def _arrangement(self, row: ImportRow, body: RegisterBody) -> Arrangement | UnsetType:
        """The row's arrangement, unless its tickets are free and confirmed anyway."""
        spec = self._cached_event.event.spec
        ticket_types = (
            spec.ticket_type(key)
            for ticket in body.tickets
            for key in (ticket.ticket_type, *(ticket.addons or ()))
        )
        # A price comes from a ticket type, or from a ticket whose price the buyer chose.
        needs_payment_or_hold = spec.holds is not None or any(
            priced and priced.price_minor for priced in (*ticket_types, *body.tickets)
        )
        return (body.arrangement or row.arrangement or UNSET) if needs_payment_or_hold else UNSET

    def _missing_answers(self, body: RegisterBody, version: int) -> list[FieldFault]:
        """The required questions that a row does not answer."""
        form = self._form
        if not self._options.allow_missing_answers or version != form.version:
            return []
        spec = self._cached_event.event.spec
        chosen = [
            spec.without_donations((ticket.ticket_type, *(ticket.addons or ()))) for ticket in body.tickets
        ]
        faults = check_answers(form, body.answers, [ticket.answers or {} for ticket in body.tickets], chosen)
        return [fault for fault in faults if fault.code in UNANSWERED]

    def _missing_slots(self, body: RegisterBody) -> list[FieldFault]:
        """A warning if a ticket needs a time slot, and its row names none."""
        spec = self._cached_event.event.spec
        for index, ticket in enumerate(body.tickets):
            if ticket.slot or (ticket_type := spec.ticket_type(ticket.ticket_type)) is None:
                continue
            # A slot will be assigned automatically, which deserves a warning only if there is a choice.
            if sum(slots.count for slots in spec.slot_rows if ticket_type.key in slots.ticket_types) > 1:
                return [FieldFault(f"/seats/{index}/slot", "slot_assigned")]
            # A ticket that is valid on no day admits only through its add-ons.
            if ticket_type.valid_days == () and not (ticket.timed_addons or ticket.addons):
                return [FieldFault(f"/seats/{index}/timed_addons", "slot_unassigned")]
        return []

    def _replaced_seat_warnings(self, registration: Registration) -> list[FieldFault]:
        """A warning if tickets got other seats than their row names."""
        assigned_seats = [
            ticket.seat
            for ticket in registration.tickets(with_ended=True)
            if ticket.wished_seat and ticket.seat
        ]
        if not assigned_seats:
            return []
        return [
            FieldFault(
                "/spot",
                "spot_replaced",
                {"given": reserved_seats_label(assigned_seats, self._http_request.language)},
            )
        ]

    def _request_of(self, row: ImportRow) -> RequestIdentity:
        return replace(self._request_identity, key=f"{self._request_identity.key}/{row.number}")

    async def _process_rows(
        self, rows: list[_ValidatedRow], duplicates: DuplicateFinder, lock: HeldLock
    ) -> AsyncGenerator[RowReport, None]:
        """Yield the rows' reports in order, while a limited number of rows are processed concurrently.

        If the preparation fails or the lock is lost, duplicates could go unnoticed. That `blocking_problem`
        then fails all remaining valid rows.
        """
        blocking_problem = (
            await self._prepare(rows, duplicates) if any(row.identity is not None for row in rows) else None
        )
        concurrency = 1 if self._options.dry_run else self._settings.current.import_in_flight
        in_flight = asyncio.Semaphore(concurrency)
        tasks: deque[asyncio.Task[RowReport]] = deque()
        try:
            for index, row in enumerate(rows):
                if index % _PREFETCH_ROWS == 0 and blocking_problem is None:
                    duplicates.prefetch(
                        upcoming.identity
                        for upcoming in rows[index : index + 2 * _PREFETCH_ROWS]
                        if upcoming.identity
                    )
                await in_flight.acquire()
                existing = None
                if row.identity is not None:
                    blocking_problem = blocking_problem or (Problem("unavailable") if lock.lost else None)
                    if blocking_problem:
                        row.problem = blocking_problem
                    else:
                        row.problem, existing = await self._find_duplicate(duplicates, row.identity, row)
                task = asyncio.create_task(self._process_row(row, existing))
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

    async def _prepare(self, rows: list[_ValidatedRow], duplicates: DuplicateFinder) -> Problem | None:
        """Wait until earlier registrations are visible, and load what the rows need. Return any failure."""
        try:
            await duplicates.wait_until_decided()
            await duplicates.load_guests()
            event = self._cached_event.event
            requested_seats = [
                ticket.seat for row in rows if row.body for ticket in row.body.tickets if ticket.seat
            ]
            if requested_seats and (hall := hall_of(event.spec)):
                # Keep rows that name no seat from taking a seat that a later row asks for.
                taken = await self._ports.queries.taken_seats(event.id)
                self._seat_planner = SeatPlanner(event.spec, hall, [*taken, *requested_seats])
            if self._options.dry_run:
                self._dry_run = await DryRun.load(self._ports.queries, self._ports.clock, self._cached_event)
        except PortError as error:
            _log.warning("port_failed", route=self._request_identity.route, error=str(error))
            return Problem("unavailable")
        except Problem as problem:
            return problem
        return None

    async def _find_duplicate(
        self, duplicates: DuplicateFinder, identity: RowIdentity, row: _ValidatedRow
    ) -> tuple[Problem | None, Registration | None]:
        """Return (lookup error, matching registration) for a row.

        With `reregister_cancelled`, a cancelled registration does not count as a match.
        """
        try:
            existing = await duplicates.find_match(identity) or await duplicates.find_by_id(
                row.source.registration
            )
            if existing is None:
                existing = await duplicates.claim_guest(identity)
                row.adds_address = existing is not None
            if existing is None and duplicates.may_have_changed_address(identity):
                # Only a warning, because the row may be a namesake from another list.
                row.warnings.append(FieldFault("/contact/name", "other_address"))
        except PortError as error:
            _log.warning("port_failed", route=self._request_identity.route, error=str(error))
            return Problem("unavailable"), None
        if (
            existing is not None
            and existing.status is RegistrationStatus.CANCELLED
            and self._options.reregister_cancelled
        ):
            return None, None
        return None, existing

    async def _process_row(self, validated: _ValidatedRow, existing: Registration | None) -> RowReport:
        row = validated.source
        http_request = self._http_request
        try:
            if row.skip_reason is not None:
                report = self._refusal_report(row, refusal=None, faults=[row.skip_reason])
            elif row.unknown_ticket_types:
                report = self._unknown_ticket_type_report(row)
            elif row.is_inactive and existing is None and not self._options.reregister_cancelled:
                report = self._refusal_report(row, refusal=None, faults=[FieldFault("/status", "had_ended")])
            elif validated.problem is not None:
                raise validated.problem
            elif existing is not None:
                report = self._duplicate_report(validated, existing)
            elif self._dry_run is not None:
                report = await self._simulate_row(self._dry_run, validated)
            else:
                report = await self._register_row(validated)
        except Problem as problem:
            report = problem_report(row.number, problem, http_request.language, self._headings)
        except Exception:
            _log.exception("import_row_failed", trace_id=http_request.trace_id, row=row.number)
            report = problem_report(row.number, Problem("internal"), http_request.language, {})
        if row.sheet_row:
            report.sheet_row = row.sheet_row
        if self._options.dry_run:
            report.person = _listed_person(validated)
        if report.result == "accepted" and validated.body is not None and validated.body.contact.email:
            tickets = validated.body.tickets
            attendee_emails = {
                ticket.attendee.email
                for ticket in tickets
                if ticket.attendee is not None and ticket.attendee.email
            }
            self.mail_count += len(attendee_emails | {validated.body.contact.email})
        if validated.warnings and report.result == "accepted":
            report.warnings = explain_cells(validated.warnings, http_request.language, self._headings)
        return report

    async def _register_row(self, row: _ValidatedRow) -> RowReport:
        assert row.body is not None, "a row without a problem has a body"
        http_request, cached_event = self._http_request, self._cached_event
        # The request's language is the organizer's, so the attendees get the event's default language.
        locale = cached_event.event.spec.title.default
        is_quiet = self._options.quiet or not row.body.contact.email
        envelope = await self._register_handler.build_envelope(
            self._request_of(row.source), cached_event, row.body, Source.IMPORT, locale,
            incomplete=self._options.allow_missing_answers, quiet=is_quiet,
        )  # fmt: skip
        assert isinstance(envelope.body, Register)
        envelope.body.arrangement = row.arrangement
        if self._seat_planner:
            self._seat_planner.fill_seat_requests(envelope.body)
        if row.source.amount_paid:
            # Record what was paid outside Veltrix, in minor units: 12.50 euros become 1250.
            digits = MINOR_DIGITS.get(cached_event.event.spec.ticket_types[0].currency, 2)
            envelope.body.covered_minor = min(
                int(row.source.amount_paid.scaleb(digits)), limits.PRICE_MAX_MINOR
            )
        outcome = await self._submit(envelope)
        if isinstance(outcome, QueuedCommand):  # not decided in time: report where to ask for the result
            path = self._links.decision_path(
                envelope.id, outcome.partition, outcome.offset, envelope.fingerprint
            )
            return RowReport(row=row.source.number, result="undecided", location=self._public_path + path)
        registration = outcome.result_fact.fact.registration if outcome.result_fact is not None else None
        if outcome.decision.refusal is not None or registration is None:
            problem = self._submitter.refusal_problem(http_request, outcome)
            return RowReport(
                row=row.source.number,
                result="refused",
                refusal=problem.code,
                explanation=problem.members.get("explanation", UNSET),
                decision=decision_ref(outcome.decision),
                replayed=outcome.replayed,
            )
        row.warnings += self._replaced_seat_warnings(registration)
        return RowReport(
            row=row.source.number,
            result="accepted",
            status=registration.status.value,
            registration=registration.id,
            arrival=arrival_text(registration.arrival),
            decision=decision_ref(outcome.decision),
            replayed=outcome.replayed,
        )

    async def _submit(self, envelope: Envelope) -> DecidedCommand | QueuedCommand:
        """Submit a command and wait for its decision, retrying with exponential backoff after a 503."""
        retries = 0
        while True:
            if self._state.stopping:
                raise Problem("stopping")
            try:
                return await self._submitter.gateway.append_and_wait(
                    envelope,
                    self._cached_event.partition,
                    self._submitter.gateway.wait_default_s,
                    self._http_request.trace,
                )
            except Problem as problem:
                if problem.status != 503 or retries == _RETRIES_MAX:
                    raise
            await asyncio.sleep(backoff_delay_s(_RETRY_S, _RETRY_MAX_S, retries))
            retries += 1

    async def _simulate_row(self, dry_run: DryRun, row: _ValidatedRow) -> RowReport:
        assert row.identity and row.body, "a row without a problem is complete"
        decision, registration = await dry_run.decide(
            row.identity, row.body, row.form_version, row.arrangement, self._seat_planner
        )
        if decision.refusal is not None or registration is None:
            refusal = decision.refusal or Refusal.QUARANTINED
            return RowReport(
                row=row.source.number, result="refused", refusal=refusal.value, explanation=decision.detail
            )
        row.warnings += self._replaced_seat_warnings(registration)
        return RowReport(row=row.source.number, result="accepted", status=registration.status.value)

    def _duplicate_report(self, validated: _ValidatedRow, existing: Registration) -> RowReport:
        row = validated.source
        cancelled = existing.status is RegistrationStatus.CANCELLED
        field = "/contact/email" if row.body().contact.email else "/contact/name"
        fault = FieldFault(field, "was_cancelled" if cancelled else "has_ticket")
        if validated.adds_address:
            fault = FieldFault("/contact/name", "guest_without_address")
        report = self._refusal_report(row, Refusal.ALREADY_REGISTERED, [fault])
        report.registration, report.status = existing.id, existing.status.value
        return report

    def _unknown_ticket_type_report(self, row: ImportRow) -> RowReport:
        ticket_types = [
            ticket_type
            for ticket_type in self._cached_event.event.spec.ticket_types
            if ticket_type.addon_to is None
        ]
        expected = ", ".join(
            ticket_type.title.best(self._http_request.language) for ticket_type in ticket_types
        )
        return self._refusal_report(
            row,
            Refusal.UNKNOWN_TICKET_TYPE,
            [
                FieldFault("/seats/0/category", "no_category", {"given": unknown_text, "expected": expected})
                for unknown_text in dict.fromkeys(row.unknown_ticket_types)
            ],
        )

    def _refusal_report(self, row: ImportRow, refusal: Refusal | None, faults: list[FieldFault]) -> RowReport:
        """Build the report for a row that is refused before any command is submitted."""
        language = self._http_request.language
        return RowReport(
            row=row.number,
            result="refused",
            refusal=UNSET if refusal is None else refusal.value,
            explanation=UNSET if refusal is None else problem_text(refusal.value, language).detail,
            errors=explain_cells(faults, language, self._headings),
        )
