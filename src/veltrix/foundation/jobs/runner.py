"""Background jobs: work that takes longer than a request, such as bulk actions, exports and messages.

A job is a record that any registration process claims for a while and works on in steps. Its progress is
saved after each step. If the process dies, another repeats the step that was not saved, so a step must be
safe to repeat: send requests with an Idempotency-Key made of the job's id and the item.

A step that fails is retried indefinitely with backoff, and the job shows as stalled meanwhile.
A job normally fails only on a refusal (a non-retryable `Problem`) that occurs before it has done any work.

Each `JobKind` has a struct for its params and one for its progress. Both are stored as JSON, which other
releases read: keep the stored names of fields, and give new fields a default.

A new field of the params defaults to `UNSET`, because their hash identifies a repeated request. Write files
with personal data through `TemporaryFiles`, so that an erasure deletes them.

List a new kind in `Features.job_kinds` (`services/registration/wiring/features.py`). Add an example to
`tests/fast/foundation/jobs/test_stored_jobs.py`, and a request to `test_outages.py` beside it.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import suppress
from copy import deepcopy
from dataclasses import dataclass
from enum import StrEnum
from hashlib import blake2b
from types import UnionType
from typing import Any, Final, Generic, TypeAlias, TypeVar

import msgspec

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.identifiers import command_id, partition_of
from veltrix.foundation.commands.gateway import CommandGateway
from veltrix.foundation.commands.rush import RushDetector
from veltrix.foundation.commands.submitter import canonical_json
from veltrix.foundation.jobs.due_work import INTERNAL, Retries, problem_code
from veltrix.foundation.jobs.stalls import WorkKind
from veltrix.foundation.jobs.steps import At, NextStep, Step
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.foundation.web.meters import Meters
from veltrix.foundation.web.problems import Problem
from veltrix.observability.logging import get_logger
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.documents import Documents
from veltrix.ports.errors import PortError
from veltrix.ports.system import Clock, Entropy

_log = get_logger("registration")

_JOBS_AT_ONCE: Final = 2
_JOB_TIME_SLICE_S: Final = 20.0  # how long a job runs before the next organizer has a turn
_JOB_CLOSE_S: Final = 2.0  # how long a stopping process waits for its running steps
_JOB_TURNS_MAX: Final = 500  # the most organizers whose turns a process remembers
JOB_CRASHES_MAX: Final = 3  # process crashes during one step before the job backs off
_JOB_REQUESTS_AT_ONCE: Final = 256
_JOB_REQUESTS_UNDER_LOAD: Final = 4  # replaces `_JOB_REQUESTS_AT_ONCE` while users' requests are open
_EXPIRY_INTERVAL_S: Final = 60.0

JOB_ID_PREFIX: Final = "job_"
KIND: Final = "job"
_POLL_S: Final = 0.05
_THROTTLE_MAX_S: Final = 0.5
_DUE_BATCH: Final = 50
_EXPIRY_BATCH: Final = 500
_EVENT_DELETED_CODES: Final = ("unknown_event", "unknown_series")
_PERSONAL_FILTERS: Final = ("q", "answer", "email")


class JobStatus(StrEnum):
    """The status of a job. In `preview`, the job waits for the organizer's confirmation."""

    PREVIEW = "preview"
    WAITING = "waiting"
    RUNNING = "running"
    DONE = "done"
    STOPPED = "stopped"
    FAILED = "failed"


FINAL_JOB_STATUSES: Final = frozenset({JobStatus.DONE, JobStatus.STOPPED, JobStatus.FAILED})


class Job(msgspec.Struct):
    """The stored state of a job."""

    kind: str
    params: dict[str, Any] = msgspec.field(name="order")
    """The job's parameters as JSON."""
    by: str
    """The id of the API key that started the job. `scopes`, `name` and `events` are copied from that key."""
    scopes: list[Scope]
    name: str = ""
    language: str = "en"
    asked: str = ""
    """A hash of the parameters, to detect a reused Idempotency-Key."""
    state: dict[str, Any] = {}
    """The job's progress as JSON."""
    status: JobStatus = JobStatus.WAITING
    done: int = 0
    """The number of items, out of `total`, that saved steps have processed."""
    ahead: int = 0
    """The number of items that the running step has processed but not saved."""
    total: int = 0
    counts: dict[str, int] = {}
    """The number of processed items by result."""
    begun: bool = False
    """Whether the organizer has confirmed the preview."""
    stopping: bool = False
    claim: str = ""
    """The random id of the current lease."""
    attempts: int = 0
    """The number of leases since the last saved step or failure. It reveals repeated crashes."""
    problem: str = ""
    """The code of the error that ended or delays the job."""
    ended_ms: int = 0
    events: list[str] = []


Throttle = Callable[[], Awaitable[None]]
_Params = TypeVar("_Params", bound=msgspec.Struct)
_Progress = TypeVar("_Progress", bound=msgspec.Struct)
_Params_co = TypeVar("_Params_co", covariant=True)
_Progress_co = TypeVar("_Progress_co", covariant=True)


class Abandoned(Problem):
    """A refusal that ends a job at any step, because the job has changed nothing or has undone it."""


class Postponed(Problem):
    """A failure after which the step's progress is saved, so that the retry does something else."""


class NoProgress(msgspec.Struct):
    """The progress of a job that saves nothing between steps."""


@dataclass(slots=True)
class JobContext(Generic[_Params_co, _Progress_co]):
    """A job as its steps see it. Changes to `progress` and to the counters of `job` are saved when the step
    ends. Changes to `params` are not.

    `throttle` waits while many requests are open; call it between items. A long step should end soon when
    `stopping` is true.
    """

    organizer: str
    id: str
    event: str
    job: Job
    params: _Params_co
    progress: _Progress_co
    throttle: Throttle
    stopping: bool = False

    @property
    def key(self) -> ApiKey:
        """The API key that started the job, to call operations with the same permissions."""
        scopes, events = frozenset(self.job.scopes), frozenset(self.job.events)
        return ApiKey(self.job.by, self.organizer, scopes, "", 0, self.job.name, events)

    def count(self, result: str, number: int = 1) -> None:
        """Count items with this result as done."""
        self.job.done += number
        self.job.counts[result] = self.job.counts.get(result, 0) + number


AnyJobContext: TypeAlias = JobContext[object, object]


@dataclass(frozen=True)
class JobKind(Generic[_Params, _Progress]):
    """The definition of a kind of job.

    A refusal (a `Problem` that is not retryable) ends a job that has not counted any item yet. Otherwise a
    failed step is normally retried; see `is_ended_by`.
    """

    name: str
    params_type: type[_Params] | UnionType
    """A struct, or a union of tagged structs."""
    progress_type: type[_Progress]
    """A struct whose defaults are the initial progress."""
    step: Callable[[JobContext[_Params, _Progress]], Awaitable[NextStep]]
    indivisible: bool = False
    """Whether a partial run leaves an inconsistent state, as in a rebooking.

    Such a job cannot be stopped, and an ordinary refusal ends it only before any progress was saved.
    """

    def params_of(self, job: Job) -> _Params:
        """Decode the job's params. Raises `msgspec.ValidationError`."""
        params: _Params = msgspec.convert(job.params, self.params_type)
        return params

    def progress_of(self, job: Job) -> _Progress:
        """Decode the job's progress. Raises `msgspec.ValidationError`."""
        return msgspec.convert(job.state, self.progress_type)

    def is_ended_by(self, error: Exception, saved_job: Job) -> bool:
        """Return whether the error fails the job permanently, instead of causing a retry."""
        if not isinstance(error, Problem) or error.is_retryable:
            return False
        if isinstance(error, Abandoned):
            return True
        if self.indivisible:
            return not saved_job.state
        return not saved_job.done or error.code in _EVENT_DELETED_CODES

    async def run_step(self, context: JobContext[_Params, _Progress]) -> NextStep:
        """Run one step and store its progress in `context.job`, preserving fields of newer releases."""
        try:
            return await self.step(context)
        finally:
            known = self.progress_type.__struct_encode_fields__
            unknown = {name: value for name, value in context.job.state.items() if name not in known}
            context.job.state = unknown | msgspec.to_builtins(context.progress)


async def _finishes_within(task: asyncio.Future[NextStep], timeout_s: float) -> bool:
    finished, _ = await asyncio.wait([task], timeout=timeout_s)
    return bool(finished)


def _delete_search_terms(job: Job) -> None:
    """Remove the search terms from the params of a job that has ended, because they may contain a name."""
    # A job that acts on a selection of registrations stores that selection's filters as "people".
    if filters := job.params.get("people"):
        job.params["people"] = {name: text for name, text in filters.items() if name not in _PERSONAL_FILTERS}


class JobRunner:
    """Starts jobs, and runs those that are due."""

    def __init__(
        self,
        documents: Documents,
        clock: Clock,
        entropy: Entropy,
        signer: Signer,
        gateway: CommandGateway,
        rush: RushDetector,
        retries: Retries,
        meters: Meters,
    ) -> None:
        self._documents = documents
        self._clock = clock
        self._entropy = entropy
        self._gateway = gateway
        self.rush = rush
        self._retries = retries
        self._meters = meters
        self.records = RecordStore(documents, signer, entropy, KIND, Job)
        self.kinds: dict[str, JobKind[Any, Any]] = {}
        self._wake = asyncio.Event()
        self._tasks: dict[str, asyncio.Task[None]] = {}
        self._claimed: dict[str, Record[Job]] = {}
        self._served: deque[str] = deque(maxlen=_JOB_TURNS_MAX)
        """The organizers who have had their turn in this round."""
        self._last_expiry_s = 0.0
        self._closing = False

    def register(self, *kinds: JobKind[Any, Any]) -> None:
        """Work on jobs of these kinds. A process leaves jobs of other kinds to other processes."""
        self.kinds |= {kind.name: kind for kind in kinds}

    async def start(
        self,
        key: ApiKey,
        kind: JobKind[_Params, Any],
        params: _Params,
        *,
        event: str = "",
        about: str = "",
        total: int = 0,
        dedup_key: str = "",
        due_ms: int = 0,
        language: str = "en",
    ) -> Record[Job]:
        """Store a new job, which runs at `due_ms` or by default immediately.

        Repeating a `dedup_key` returns the existing job, or raises `Problem` "key_reused" if the
        parameters differ. `about` is an index key by which the job can be looked up.
        """
        now_ms = self._clock.now_ms()
        job_id = self.id_of(key, kind, event, dedup_key or self._entropy.token(16).hex())
        stored_params = msgspec.to_builtins(params)
        job = Job(kind.name, stored_params, key.id, sorted(key.scopes), key.label, language, total=total)
        job.events = sorted(key.events)
        job.asked = blake2b(canonical_json(stored_params), digest_size=16).hexdigest()
        record = self.records.new(
            key.organizer, job_id, job, now_ms, event=event, about=about, due_ms=due_ms or now_ms
        )
        (added,) = await self.records.add(record)
        if not added:
            existing = await self.records.get(key.organizer, job_id)
            if existing is None or existing.value.asked != job.asked:
                raise Problem("key_reused")
            return await self._resume_if_given_up(existing) if kind.indivisible else existing
        self._wake.set()
        return record

    async def _resume_if_given_up(self, record: Record[Job]) -> Record[Job]:
        """Resume a stored job that is marked as failed only because of an outage.

        This happens only when the request is repeated, because the organizer may have finished the work
        manually.
        """
        job = deepcopy(record.value)
        if job.status is not JobStatus.FAILED or not Problem(job.problem or INTERNAL).is_retryable:
            return record
        job.status, job.attempts, job.ended_ms = JobStatus.WAITING, 0, 0
        resumed = await self.records.change(record, job, due_ms=self._clock.now_ms(), expires_ms=0)
        self._wake.set()
        return resumed or await self.records.reload(record)

    @staticmethod
    def id_of(key: ApiKey, kind: JobKind[Any, Any], event: str, idempotency_key: str) -> str:
        """The id that `start` gives to the job with these arguments."""
        return (
            JOB_ID_PREFIX
            + command_id((key.organizer, KIND, kind.name, event, key.id, idempotency_key)).partition("_")[2]
        )

    async def begin(self, organizer: str, job_id: str, *, quiet: bool) -> Record[Job]:
        """Confirm a job's preview and let it run. Does nothing if the job is not waiting in preview.

        `quiet` is stored in the job's parameters, so every job kind with a preview needs a parameter of that
        name. Raises `Problem` "unknown_job".
        """
        while True:
            record = await self.records.get(organizer, job_id)
            if record is None:
                raise Problem("unknown_job")
            if record.value.status is not JobStatus.PREVIEW:
                return record
            job = deepcopy(record.value)
            now_ms = self._clock.now_ms()
            job.begun, job.status, job.done = True, JobStatus.WAITING, 0
            if quiet:
                job.params["quiet"] = True
            begun = await self.records.change(record, job, due_ms=now_ms, expires_ms=0)
            if begun is not None:
                self._wake.set()
                return begun

    async def wait_for(self, record: Record[Job], wait_s: float) -> Record[Job]:
        """Wait up to `wait_s` until the job has a preview or has ended, and return its latest record."""
        now_s = self._clock.monotonic_s
        until_s = now_s() + wait_s
        while record.value.status in (JobStatus.WAITING, JobStatus.RUNNING) and now_s() < until_s:
            await asyncio.sleep(_POLL_S)  # another process may work on it
            record = await self.records.reload(record)
        return record

    async def run_now(self, record: Record[Job], wait_s: float) -> Record[Job]:
        """Make a waiting job due now, then wait up to `wait_s` for its preview or its end."""
        if record.value.status is JobStatus.WAITING:
            now_ms = self._clock.now_ms()
            record = await self.records.change(record, record.value, due_ms=now_ms) or record
            self._wake.set()
        return await self.wait_for(record, wait_s)

    async def find(self, key: ApiKey, job_id: str) -> Record[Job]:
        """Load a job that the API key may see. Raises `Problem` unknown_job."""
        record = await self.records.get(key.organizer, job_id)
        if record is None or not key.can_access_event(record.document.event):
            raise Problem("unknown_job")
        return record

    async def stop(self, organizer: str, job_id: str) -> Record[Job]:
        """Stop a job after the items in progress. Raises `Problem` unknown_job."""
        while True:
            record = await self.records.get(organizer, job_id)
            if record is None:
                raise Problem("unknown_job")
            if (
                record.value.status in FINAL_JOB_STATUSES
                or record.value.stopping
                or self.is_indivisible(record)
            ):
                return record
            job = deepcopy(record.value)
            job.stopping = True
            if job.status in (JobStatus.WAITING, JobStatus.PREVIEW):
                stopped = await self._save_inactive(record, job, JobStatus.STOPPED)
            else:
                stopped = await self.records.change(record, job)
            if stopped is not None:
                return stopped

    def is_indivisible(self, record: Record[Job]) -> bool:
        kind = self.kinds.get(record.value.kind)
        return kind is not None and kind.indivisible

    async def run(self) -> None:
        """Run due jobs and delete expired documents, until cancelled."""
        while True:
            self._wake.clear()
            try:
                await self._claim_due()
                await self._delete_expired()
            except PortError as error:
                _log.warning("jobs_not_read", error=str(error))
            await self._retries.due_times.sleep(KIND, self._wake)

    async def close(self) -> None:
        """Cancel the running steps, and release their jobs to other processes.

        Steps first get a moment to finish, because a repeated step would not count or audit the items that
        the cancelled step had already done.
        """
        self._closing = True
        if self._tasks:
            await asyncio.wait(self._tasks.values(), timeout=_JOB_CLOSE_S)
        tasks = list(self._tasks.values())
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        for record in list(self._claimed.values()):
            with suppress(PortError):
                await self.records.change(record, record.value, due_ms=self._clock.now_ms())
        self._claimed.clear()

    def create_throttle(self) -> Throttle:
        """Create the function that a job calls between items to give priority to user requests.

        While other requests are open, the job sleeps as long as it has worked. Under heavy load it waits
        longer, but with a timeout, so that it still finishes.
        """
        now_s = self._clock.monotonic_s
        began_s = now_s()

        async def throttle() -> None:
            nonlocal began_s
            worked_s, until_s = now_s() - began_s, now_s() + limits.RUSH_YIELD_MAX_S
            await asyncio.sleep(min(worked_s, _THROTTLE_MAX_S) if self.rush.is_anybody_waiting else 0)
            while self.rush.is_rush() and now_s() < until_s:  # noqa: ASYNC110 - no event signals a rush
                await asyncio.sleep(_POLL_S)
            began_s = now_s()

        return throttle

    @property
    def max_concurrent_requests(self) -> int:
        """How many requests a job may send concurrently: fewer while other requests are open."""
        return _JOB_REQUESTS_UNDER_LOAD if self.rush.is_anybody_waiting else _JOB_REQUESTS_AT_ONCE

    async def _claim_due(self) -> None:
        """Claim due jobs, by organizer in turn, up to this process's limit of concurrent jobs."""
        if self._closing or len(self._tasks) >= _JOBS_AT_ONCE:
            return
        async for record in self._due_in_turn():
            if record.value.kind not in self.kinds:
                continue
            job = deepcopy(record.value)
            if job.stopping and not self.is_indivisible(record):
                await self._save_inactive(record, job, JobStatus.STOPPED)
                continue
            job.claim = self._entropy.token(8).hex()
            job.status, job.attempts = JobStatus.RUNNING, job.attempts + 1
            claimed = await self.records.change(record, job, due_ms=self._lease_end_ms())
            if claimed is not None:
                task = asyncio.create_task(self._run_steps(claimed), name=f"jobs/{job.kind}")
                self._tasks[job.claim] = task

    async def _due_in_turn(self) -> AsyncIterator[Record[Job]]:
        """Yield due jobs while this process has room, each the oldest of an organizer awaiting a turn."""
        now_ms = self._clock.now_ms()
        due = list(await self._retries.due(self.records, now_ms, _DUE_BATCH))
        is_batch_full = len(due) == _DUE_BATCH
        for _ in range(len(due)):
            if self._closing or len(self._tasks) >= _JOBS_AT_ONCE:
                return
            unserved = [record for record in due if record.document.organizer not in self._served]
            if is_batch_full and not unserved:  # another organizer's job may lie beyond the batch
                unserved += await self._retries.due(self.records, now_ms, 1, list(self._served))
            if not unserved:  # every organizer has had a turn, so a new round begins
                self._served.clear()
            record = (unserved or due)[0]
            due = [other for other in due if other is not record]
            self._served.append(record.document.organizer)
            yield record

    def _require_runnable(self, record: Record[Job]) -> None:
        """Raise `Problem` if the job's next step should not run now.

        That is the case if processes repeatedly died during the step, or if the event's partition is stuck,
        so that a retry would only add duplicate commands to the log.
        """
        job = record.value
        event = record.document.event
        if job.attempts > JOB_CRASHES_MAX:
            raise Problem(INTERNAL)
        if job.problem and event and self._gateway.progress[partition_of(event)].stuck:
            raise Problem("overloaded")

    async def _run_steps(self, record: Record[Job]) -> None:
        """Run steps until the job ends, has to wait, or has used up its time slice."""
        claim = record.value.claim
        now_s = self._clock.monotonic_s
        until_s = now_s() + _JOB_TIME_SLICE_S
        throttle = self.create_throttle()
        next_record: Record[Job] | None = record
        self._claimed[claim] = record
        try:
            while next_record is not None:
                record = next_record
                next_record = await self._run_step(record, throttle, is_last_in_slice=now_s() >= until_s)
        except PortError as error:  # the lease expires, and the step is retried
            _log.warning("job_interrupted", job=record.id, kind=record.value.kind, error=str(error))
        finally:
            self._tasks.pop(claim, None)
            self._wake.set()
        self._claimed.pop(claim, None)  # skipped on cancellation, so that `close` releases the job

    async def _run_step(
        self, record: Record[Job], throttle: Throttle, *, is_last_in_slice: bool
    ) -> Record[Job] | None:
        """Run one step and save it. Returns None if this process should not run the next step."""
        document = record.document
        job = deepcopy(record.value)
        kind = self.kinds[record.value.kind]
        await throttle()
        try:
            self._require_runnable(record)
            params, progress = kind.params_of(job), kind.progress_of(job)
        except (Problem, msgspec.ValidationError) as error:  # a newer release may be able to read the job
            await self._schedule_retry(record, error)
            return None
        context = JobContext(document.organizer, record.id, document.event, job, params, progress, throttle)
        task = asyncio.ensure_future(kind.run_step(context))
        try:
            while not await _finishes_within(task, limits.JOB_RENEW_S):
                if context.stopping:
                    return await self._save(record, deepcopy(record.value), JobStatus.STOPPED)
                renewed = await self._renew_lease(record, context)
                if renewed is None:
                    return None
                record = renewed
            return await self._save_step(record, context, task.result(), is_last_in_slice=is_last_in_slice)
        except Exception as error:
            if kind.is_ended_by(error, record.value):
                self._meters.job_failed()
                context.job.problem = problem_code(error)
                return await self._save(record, context.job, JobStatus.FAILED)
            saved = Record(context.job, record.document) if isinstance(error, Postponed) else record
            await self._schedule_retry(saved, error)
        finally:
            task.cancel()
            await asyncio.gather(task, return_exceptions=True)
        return None

    async def _save_step(
        self, record: Record[Job], context: AnyJobContext, next_step: NextStep, *, is_last_in_slice: bool
    ) -> Record[Job] | None:
        """Save a step that succeeded."""
        job = context.job
        if job.problem:
            await self._retries.record_success(record.document)
        job.attempts, job.ahead, job.problem = 0, 0, ""
        if next_step is Step.DONE:
            return await self._save(record, job, JobStatus.DONE)
        if context.stopping:
            return await self._save(record, job, JobStatus.STOPPED)
        if next_step is Step.PREVIEWED:
            return await self._save(record, job, JobStatus.PREVIEW)
        if isinstance(next_step, At):
            return await self._save(record, job, JobStatus.WAITING, due_ms=next_step.due_ms)
        is_last = is_last_in_slice or self._closing
        return await self._save(record, job, JobStatus.WAITING if is_last else JobStatus.RUNNING)

    async def _renew_lease(self, record: Record[Job], context: AnyJobContext) -> Record[Job] | None:
        """Renew the lease during a long step, and publish the progress. None if another process has claimed
        the job."""
        job = deepcopy(record.value)
        job.ahead, job.total = context.job.done - job.done, context.job.total
        renewed = await self.records.change(record, job, due_ms=self._lease_end_ms())
        current = renewed or await self._reload_if_claimed(record)
        # The step must stop if the claim is lost, or if a stop request caused the write conflict.
        context.stopping = current is None or (renewed is None and current.value.stopping)
        if current is not None:
            self._claimed[job.claim] = current
        return current

    async def _schedule_retry(self, record: Record[Job], error: Exception) -> None:
        job = deepcopy(record.value)
        job.problem, job.attempts = problem_code(error), 0  # `attempts` counts only crashes
        due_ms = await self._retries.record_failure(WorkKind.JOB, record.document, error)
        await self._save(record, job, JobStatus.WAITING, due_ms=due_ms)

    async def _save(
        self, record: Record[Job], job: Job, status: JobStatus, *, due_ms: int = 0
    ) -> Record[Job] | None:
        """Save the job with this status. Returns the record if this process should run the next step."""
        while True:
            job.status = status
            if status in FINAL_JOB_STATUSES or status is JobStatus.PREVIEW:
                saved = await self._save_inactive(record, job, status)
            else:
                continues = status is JobStatus.RUNNING
                next_due_ms = self._lease_end_ms() if continues else due_ms or self._clock.now_ms()
                saved = await self.records.change(record, job, due_ms=next_due_ms)
                if saved is not None and continues:
                    self._claimed[job.claim] = saved
                    return saved
            if saved is not None:
                return None
            current = await self._reload_if_claimed(record)
            if current is None:
                return None
            record, job.stopping = current, current.value.stopping
            if job.stopping and status not in FINAL_JOB_STATUSES:
                status = JobStatus.STOPPED

    async def _reload_if_claimed(self, record: Record[Job]) -> Record[Job] | None:
        """Reload the job after a write conflict; None if the job no longer runs under this claim.

        If the claim still holds, the conflict came from a stop request, or from a write of this process whose
        response was lost. Only the stored `stopping` distinguishes the two.
        """
        current = await self.records.get(record.document.organizer, record.id)
        if current is None or current.value.status is not JobStatus.RUNNING:
            return None
        return current if current.value.claim == record.value.claim else None

    async def _save_inactive(self, record: Record[Job], job: Job, status: JobStatus) -> Record[Job] | None:
        """Save a job that has ended or waits in preview: it is no longer due, and expires."""
        now_ms = self._clock.now_ms()
        previewed = status is JobStatus.PREVIEW
        job.status, job.ended_ms = status, 0 if previewed else now_ms
        if not previewed:
            _delete_search_terms(job)
        expires_ms = now_ms + (limits.JOB_PREVIEW_DAYS if previewed else limits.JOB_KEPT_DAYS) * limits.DAY_MS
        return await self.records.change(record, job, due_ms=0, expires_ms=expires_ms)

    def _lease_end_ms(self) -> int:
        return self._clock.now_ms() + round(limits.JOB_LEASE_S * 1000)

    async def _delete_expired(self) -> None:
        """Periodically delete the expired documents of all kinds, not only jobs."""
        clock = self._clock
        if clock.monotonic_s() < self._last_expiry_s + _EXPIRY_INTERVAL_S:
            return
        self._last_expiry_s = clock.monotonic_s()
        expired = _EXPIRY_BATCH
        while expired == _EXPIRY_BATCH:
            expired = await self._documents.expire(clock.now_ms(), _EXPIRY_BATCH)
