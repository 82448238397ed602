"""API operations on background jobs of all kinds: list and read them, confirm a preview, and stop them.

A job is long work, such as an import, a bulk refund or an accounting export. Some first compute a preview,
and wait until the organizer calls `beginJob`. Each kind stores its own progress structure in `Job.state`. The
API has one schema for all kinds, `JobOut`, so it reads the fields that it knows (`_PublicProgress`) and omits
the absent ones: only an accounting export has `taxes`, for example.
"""

from __future__ import annotations

import re
from typing import Any, Final

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.domain import limits
from veltrix.foundation.jobs.files import FileProgress
from veltrix.foundation.jobs.runner import Job, JobRunner, JobStatus
from veltrix.foundation.jobs.stalls import OVERDUE, Stalls, WorkKind
from veltrix.foundation.records.store import Record
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.foundation.web.cursors import encode_cursor, match_cursor, page_size
from veltrix.foundation.web.operations import CURSOR, LIMIT, ORGANIZER, Operation, QueryParam
from veltrix.foundation.web.problem_codes import problem_text
from veltrix.foundation.web.requests import Created, HttpRequest, created_response
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import ApiKey, Scope

_POSITION: Final = re.compile(r"(\d{1,18})\.(job_[0-9a-f]{32})")
"""The content of a page cursor: the creation time and the id of the previous page's last job."""


class JobFile(msgspec.Struct):
    """A file that a job made. `getJobFile` downloads it."""

    name: str
    size: int
    expires_at: str


class TaxSum(msgspec.Struct):
    """The sales at one tax rate, less cancellations and refunds."""

    currency: str
    tax_percent: float
    net_minor: int
    tax_minor: int
    total_minor: int


class OpenInvoice(msgspec.Struct):
    """An invoice that was not paid at the end of a month, or that lacks the buyer's address. `due` is null if
    it is paid at the door."""

    event: str
    event_title: str
    registration: str
    number: str
    date: str
    due: str | None
    open_minor: int
    currency: str
    lacks_address: bool = False


class JobOut(msgspec.Struct):
    """A background job. `counts` has the number of items by result, and `problem` why it failed or is being
    retried. `stalled_since` is set while the job is stalled, and `indivisible` if it cannot be stopped.

    `order` holds the job's parameters. `begun`: the job was started after its preview. `total` is 0 while the
    number of items is unknown. `give_back_minor` is the amount that the job refunds, or that becomes
    refundable through its cancellations. `unsent_minor` is also owed, but is not sent because of a chargeback
    or a failed refund. `record_minor` is the amount that the job records as paid, and `kept_minor` the
    amount that it retains.

    For a monthly accounting export, `taxes` covers invoiced sales, `taxes_uninvoiced` payments without an
    invoice, and `taxes_together` both. `open_invoices` lists the first invoices that were unpaid at the end
    of the month or lack the buyer's address. `open_questions` counts the month's bank transfers that still
    needed review, and so are not included.
    """

    id: str
    kind: str
    order: dict[str, Any]
    event: str | None
    status: str
    begun: bool
    stopping: bool
    created_at: str
    ended_at: str | None
    done: int
    total: int
    counts: dict[str, int]
    file: JobFile | None
    problem: str | None
    mails: int | UnsetType = UNSET  # the number of mails that the job sends
    give_back_minor: int | UnsetType = UNSET
    unsent_minor: int | UnsetType = UNSET
    record_minor: int | UnsetType = UNSET
    kept_minor: int | UnsetType = UNSET
    taxes: list[TaxSum] | UnsetType = UNSET
    taxes_uninvoiced: list[TaxSum] | UnsetType = UNSET
    taxes_together: list[TaxSum] | UnsetType = UNSET
    open_invoices: list[OpenInvoice] | UnsetType = UNSET
    open_questions: int | UnsetType = UNSET
    stalled_since: str | UnsetType = UNSET
    indivisible: bool | UnsetType = UNSET
    idempotency_key: str | UnsetType = UNSET
    # The number of tickets that a `release_unpaid` job cancels.
    ticket_count: int | UnsetType = msgspec.field(default=UNSET, name="seats")
    # The payment accounts, such as "mollie", whose statement is missing from an accounting export.
    missing_statements: list[str] | UnsetType = UNSET


class StalledWork(msgspec.Struct):
    """Work that has been overdue or failing for two minutes or more. It is retried until it succeeds. `id` is
    that of the job, payment or other item, and `job_kind` the `kind` of a job. `problem` is null if there was
    no attempt yet."""

    kind: WorkKind
    id: str
    event: str | None
    since: str
    problem: str | None
    job_kind: str | UnsetType = UNSET


class StalledWorkList(msgspec.Struct):
    """The oldest first, and up to 100 of each kind."""

    items: list[StalledWork]
    next_cursor: str | None = None


class BeginBody(msgspec.Struct, forbid_unknown_fields=True):
    """Options for starting a job. `mail`: whether people who are imported get a mail about it."""

    mail: bool = True


class JobPage(msgspec.Struct):
    """A page of jobs, the newest first."""

    items: list[JobOut]
    next_cursor: str | None


class AccountingProgress(FileProgress):
    """The stored progress of a monthly accounting export. `JobOut` describes the fields."""

    taxes: list[TaxSum] | UnsetType = UNSET
    taxes_uninvoiced: list[TaxSum] | UnsetType = UNSET
    taxes_together: list[TaxSum] | UnsetType = UNSET
    open_invoices: list[OpenInvoice] | UnsetType = msgspec.field(default=UNSET, name="open")
    open_questions: int | UnsetType = UNSET
    missing_statements: list[str] | UnsetType = UNSET


class _PublicProgress(AccountingProgress):
    """The progress fields that the API shows for any kind of job.

    This class adds those of `ImportProgress` and `ActionProgress`.
    """

    mails: int | UnsetType = UNSET
    refund_minor: int | UnsetType = msgspec.field(default=UNSET, name="give_back")
    unsent_minor: int | UnsetType = msgspec.field(default=UNSET, name="unsent")
    kept_minor: int | UnsetType = msgspec.field(default=UNSET, name="kept")
    payments_minor: int | UnsetType = msgspec.field(default=UNSET, name="record")
    ticket_count: int | UnsetType = msgspec.field(default=UNSET, name="seats")


def job_created(record: Record[Job], language: str) -> Created[JobOut]:
    return created_response(job_out(record, language), f"/v1/jobs/{record.id}")


def job_out(record: Record[Job], language: str) -> JobOut:
    """Convert a stored job to its API representation.

    `job.ahead` counts items that are processed but not yet saved.
    """
    job, document = record.value, record.document
    progress = msgspec.convert(job.state, _PublicProgress)
    file = progress.file
    return JobOut(
        id=record.id,
        kind=job.kind,
        order=job.params,
        event=document.event or None,
        status=job.status.value,
        begun=job.begun,
        stopping=job.stopping,
        created_at=format_timestamp(document.created_ms),
        ended_at=format_timestamp(job.ended_ms) if job.ended_ms else None,
        done=job.done + job.ahead,
        total=job.total,
        counts=job.counts,
        file=None if file is None else JobFile(file.name, file.size, format_timestamp(file.expires_ms)),
        problem=problem_text(job.problem, language).title if job.problem else None,
        mails=progress.mails if job.status is JobStatus.PREVIEW else UNSET,
        give_back_minor=progress.refund_minor,
        unsent_minor=progress.unsent_minor or UNSET,
        record_minor=progress.payments_minor,
        kept_minor=progress.kept_minor,
        taxes=progress.taxes,
        taxes_uninvoiced=progress.taxes_uninvoiced,
        taxes_together=progress.taxes_together,
        open_invoices=progress.open_invoices,
        open_questions=progress.open_questions,
        ticket_count=progress.ticket_count,
        missing_statements=progress.missing_statements,
    )


class JobOperations:
    def __init__(self, jobs: JobRunner, stalls: Stalls) -> None:
        self._stalls = stalls
        self._jobs = jobs

    @Operation(
        "GET",
        "/v1/jobs",
        "listJobs",
        "List background jobs",
        ORGANIZER,
        "Bulk actions, exports and other long work, until 30 days after their end.",
        scope=Scope.READ,
        filters_by_event=True,
        query=(QueryParam("event", "Only jobs of this event.", {"type": "string"}), CURSOR, LIMIT),
        returns="A page, the newest first",
        problems=("bad_cursor",),
    )
    async def list_jobs(self, request: HttpRequest, organizer: str, key: ApiKey, query: Query) -> JobPage:
        limit = page_size(query)
        event = query.get("event", "")
        cursor_scope = f"{organizer}?{event}"
        position = match_cursor(query, "jobs", cursor_scope, _POSITION)
        before = None if position is None else (int(position[1]), position[2])
        records = await self._jobs.records.page(organizer, limit + 1, event=event, before=before)
        last = records[limit - 1].document if len(records) > limit else None
        next_cursor = (
            None if last is None else encode_cursor("jobs", cursor_scope, f"{last.created_ms}.{last.id}")
        )
        visible = [record for record in records[:limit] if key.can_access_event(record.document.event)]
        return JobPage(await self._jobs_out(request, visible), next_cursor)

    @Operation(
        "GET",
        "/v1/jobs/{job}",
        "getJob",
        "Read a background job",
        ORGANIZER,
        scope=Scope.READ,
        filters_by_event=True,
        returns="The job with its progress",
        problems=("unknown_job",),
    )
    async def read(self, request: HttpRequest, key: ApiKey, job_id: str) -> JobOut:
        record = await self._jobs.find(key, job_id)
        return (await self._jobs_out(request, [record]))[0]

    async def _jobs_out(self, request: HttpRequest, records: list[Record[Job]]) -> list[JobOut]:
        """Convert jobs for the API. Those with a next step (`due_ms`) may be stalled or unstoppable."""
        jobs = []
        for record in records:
            job = job_out(record, request.language)
            if record.document.due_ms:
                job.indivisible = self._jobs.is_indivisible(record) or UNSET
                since_ms = await self._stalls.since_ms(WorkKind.JOB, record.document)
                job.stalled_since = UNSET if since_ms is None else format_timestamp(since_ms)
            jobs.append(job)
        return jobs

    @Operation(
        "GET",
        "/v1/stalled-work",
        "listStalledWork",
        "List stalled work",
        ORGANIZER,
        "Jobs, payments, refunds, bookings and invoices that are delayed by an outage or an error.",
        scope=Scope.READ,
        filters_by_event=True,
        returns="The stalled work; normally none",
    )
    async def list_stalled(self, request: HttpRequest, key: ApiKey) -> StalledWorkList:
        items = []
        for stall in await self._stalls.of_organizer(key.organizer):
            if not key.can_access_event(stall.event):
                continue
            problem = (
                None if stall.problem == OVERDUE else problem_text(stall.problem, request.language).title
            )
            item = StalledWork(
                stall.kind, stall.id, stall.event or None, format_timestamp(stall.since_ms), problem
            )
            if stall.kind is WorkKind.JOB and (job := await self._jobs.records.get(key.organizer, stall.id)):
                item.job_kind = job.value.kind
            items.append(item)
        return StalledWorkList(items)

    @Operation(
        "POST",
        "/v1/jobs/{job}/begin",
        "beginJob",
        "Start a previewed background job",
        ORGANIZER,
        "Has no effect if the job has started. A preview is deleted after a day.",
        scope=Scope.WRITE,
        replay="read",
        filters_by_event=True,
        example={"mail": True},
        returns="The job",
        problems=("unknown_job",),
    )
    async def begin(self, request: HttpRequest, key: ApiKey, job_id: str, body: BeginBody) -> JobOut:
        record = await self._jobs.find(key, job_id)
        if not record.value.begun:  # the preview may not be ready yet
            await self._jobs.wait_for(record, limits.WAIT_DEFAULT_S)
        started_job = await self._jobs.begin(record.document.organizer, record.id, quiet=not body.mail)
        return job_out(started_job, request.language)

    @Operation(
        "DELETE",
        "/v1/jobs/{job}",
        "stopJob",
        "Stop a background job",
        ORGANIZER,
        "Completed items are not rolled back. Items in progress are finished. A job that has ended or is "
        "`indivisible` stays as it is. Paying or cancelling a booking and rebooking cannot be stopped, and "
        "continue after a 503.",
        scope=Scope.WRITE,
        filters_by_event=True,
        returns="The job; `stopping` until the last items are finished",
        problems=("unknown_job",),
    )
    async def stop(self, request: HttpRequest, key: ApiKey, job_id: str) -> JobOut:
        record = await self._jobs.find(key, job_id)
        stopped = await self._jobs.stop(record.document.organizer, record.id)
        return job_out(stopped, request.language)
