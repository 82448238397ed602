"""The background loop that processes stored records when they are due, such as payments and invoices.

Any process of the registration service can lease a due record, by moving its due time into the future, and
run one idempotent step on it. A failed step is retried indefinitely with exponential backoff, and is listed
in `Stalls` until it succeeds.

Work without a record needs a worker of its own, such as `features/events/draw_worker.py`:

1. Construct the worker in `services/registration/wiring/features.py`, and list its `run` in
   `services/registration/service.py`. Every process runs it, so a repeated step must have no effect.
2. In `services/registration/wiring/facts.py`, list the method that follows facts, and the one that reads the
   ledger after lost facts.
3. Report delays with `meters.oldest_due`, and list new warnings in `docs/operators/logs.md`.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from typing import Final, Generic, NamedTuple, TypeVar

from veltrix.domain import limits
from veltrix.domain.backoff import backoff_delay_s
from veltrix.foundation.jobs.due_times import DueTimes
from veltrix.foundation.jobs.stalls import Stalls, WorkKind
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.foundation.web.problems import Problem
from veltrix.observability.logging import get_logger
from veltrix.ports.documents import Document
from veltrix.ports.errors import OutcomeUnknown, PortError, Unavailable
from veltrix.ports.system import Clock, Entropy

_log = get_logger("registration")

_WORK_GATHER_S: Final = 0.1
"""The pause while all slots are busy, so that one query refills all the slots that become free meanwhile."""
_RETRY_OFFER_EVERY: Final = 8
"""Stalled work is offered to other processes after this many failures. See `Retries`."""
_RETRY_OFFERS_MAX: Final = 100  # the most offers that one process has open at a time
_T = TypeVar("_T")
_Step = Callable[[Record[_T]], Awaitable[Record[_T] | None]]
INTERNAL: Final = "internal"
"""The problem code of an unexpected exception."""
_LEGACY_LOG_MESSAGES: Final = {
    ("work_interrupted", WorkKind.BOOKING): "booking_interrupted",
    ("work_interrupted", WorkKind.INVOICE): "invoice_not_decided",
    ("work_interrupted", WorkKind.JOB): "job_interrupted",
    ("work_interrupted", WorkKind.PAYMENT): "payment_interrupted",
    ("work_interrupted", WorkKind.VISIT): "visit_interrupted",
    ("work_interrupted", WorkKind.WALLET_PASS): "pass_not_updated",
    ("work_failed", WorkKind.JOB): "job_failed",
    ("work_failed", WorkKind.PAYMENT): "payment_failed",
    ("work_failed", WorkKind.WALLET_PASS): "pass_failed",
    ("work_not_read", WorkKind.CANCELLED_EVENT): "cancelled_events_not_read",
    ("work_not_read", WorkKind.INVOICE_DELETION): "invoices_not_read",
    ("work_not_read", WorkKind.SERIES): "series_not_read",
    ("work_not_read", WorkKind.WALLET_PASS): "wallets_not_read",
}
"""Log message names that must stay, because operators may search for them."""


def problem_code(error: Exception) -> str:
    if isinstance(error, Problem):
        return error.code
    return "unavailable" if isinstance(error, PortError) else INTERNAL


def is_outage(error: Exception) -> bool:
    """Return whether the error is transient, so that a retry can succeed without intervention."""
    if isinstance(error, Problem):
        return error.is_retryable and error.code != INTERNAL
    return isinstance(error, Unavailable | OutcomeUnknown)


def lease_end_ms(now_ms: int) -> int:
    return now_ms + round(limits.WORK_LEASE_S * 1000)


def was_claimed_within(record: Record[_T], seconds: float, now_ms: int) -> bool:
    """Return whether the record has a lease of at most this age. The owner's clock may be ahead."""
    return abs(lease_end_ms(now_ms) - record.document.due_ms) < seconds * 1000


def is_due_or_leased(record: Record[_T], now_ms: int) -> bool:
    return record.document.due_ms <= lease_end_ms(now_ms)


def _message(name: str, kind: WorkKind) -> str:
    return _LEGACY_LOG_MESSAGES.get((name, kind), name)


def _key(record: Record[_T]) -> tuple[str, str]:
    return record.document.organizer, record.id


def _should_log(failures: int) -> bool:
    """Return true for the 1st, 2nd, 4th, 8th … consecutive failure."""
    return failures.bit_count() == 1


class _Offer(NamedTuple):
    """A stalled record that is due for other processes, while this process backs off."""

    organizer: str
    id: str
    due_ms: int


class Retries:
    """Records the failures and successes of work, and says when to retry it.

    If only this process cannot reach a store, another process has to take over. Jitter usually achieves that,
    but a process whose clock is ahead claims every retry first. Stalled work is therefore regularly offered
    to the others: it gets its original due time again, and only this process backs off.
    """

    def __init__(self, stalls: Stalls, due_times: DueTimes, clock: Clock, entropy: Entropy) -> None:
        self.clock = clock
        self.due_times = due_times
        self._stalls = stalls
        self._entropy = entropy
        self._offer_ends_ms: dict[_Offer, int] = {}

    async def due(
        self, records: RecordStore[_T], now_ms: int, limit: int, without: Sequence[str] = ()
    ) -> Sequence[Record[_T]]:
        """Return the records that have been due longest, without those offered to other processes."""
        offers = {offer: end_ms for offer, end_ms in self._offer_ends_ms.items() if end_ms > now_ms}
        self._offer_ends_ms = offers
        due = await records.due(now_ms, limit + len(offers), without)
        not_offered = [
            record for record in due if _Offer(*_key(record), record.document.due_ms) not in offers
        ]
        return not_offered[:limit]

    async def record_failure(self, kind: WorkKind, work: Document, error: Exception) -> int:
        """Record a failure, and return the record's next due time, which is in the past for an offer."""
        code = problem_code(error)
        failures = await self._stalls.record(kind, work, code)
        if _should_log(failures):
            if isinstance(error, PortError | Problem):
                _log.warning(
                    _message("work_interrupted", kind),
                    kind=kind,
                    id=work.id,
                    error=str(error),
                    failures=failures,
                )
            else:
                _log.exception(_message("work_failed", kind), kind=kind, id=work.id, failures=failures)
        longest_s = limits.RETRY_OUTAGE_MAX_S if is_outage(error) else limits.RETRY_MAX_S
        pause_s = backoff_delay_s(limits.RETRY_MIN_S, longest_s, failures - 1)
        jitter = 1 - self._entropy.token(1)[0] / 512  # a random byte gives a factor between 0.5 and 1
        retry_ms = self.clock.now_ms() + round(pause_s * jitter * 1000)
        if is_outage(error) and failures % _RETRY_OFFER_EVERY == 0:
            stalled_since_ms = await self._stalls.since_ms(kind, work)
            if stalled_since_ms is not None and len(self._offer_ends_ms) < _RETRY_OFFERS_MAX:
                self._offer_ends_ms[_Offer(work.organizer, work.id, stalled_since_ms)] = retry_ms
                return stalled_since_ms
        return retry_ms

    async def record_success(self, work: Document) -> None:
        await self._stalls.clear(work)


class DueWork(Generic[_T]):
    """Runs `step` on the due records of a store, up to `concurrency` at a time.

    A step saves its record with the next due time, or removes it. A step counts as failed if it raises, or if
    it returns a record that is due again within `RETRY_MIN_S`. Pass `leased=False` if the step takes its own
    lock or can safely run in two processes at once. `failure_kind_of` returns the kind under which a record's
    failures are reported; the default is `kind`.
    """

    def __init__(
        self,
        kind: WorkKind,
        records: RecordStore[_T],
        step: _Step[_T],
        retries: Retries,
        *,
        concurrency: int = limits.WORK_AT_ONCE,
        leased: bool = True,
        failure_kind_of: Callable[[_T], WorkKind] | None = None,
    ) -> None:
        self._kind = kind
        self._records = records
        self._step = step
        self._retries = retries
        self._clock = retries.clock
        self._concurrency = concurrency
        self._leased = leased
        self._failure_kind_of = failure_kind_of or (lambda _: kind)
        self._wake = asyncio.Event()
        self._running: dict[tuple[str, str], asyncio.Task[None]] = {}
        """The steps of `run_overlapping`, by organizer and record."""
        self._urgent: set[tuple[str, str]] = set()
        """The running steps that `start_now` has started. They have a separate concurrency limit."""
        self._is_overlapping = False
        self._caught_up_ms = 0

    @property
    def caught_up_ms(self) -> int:
        """All records that were due by this time have been taken up, here or by another process."""
        return max(self._caught_up_ms, self._retries.due_times.idle_ms.get(self._records.kind, 0))

    def wake(self) -> None:
        """Begin the next round now."""
        self._wake.set()

    async def run(self) -> None:
        """Work until cancelled."""
        await self._repeat(self.run_round)

    async def run_overlapping(self) -> None:
        """Work until cancelled, starting a new step as soon as one ends. Suits steps that mostly wait."""
        self._is_overlapping = True
        try:
            await self._repeat(self._start_due_steps)
        finally:
            self._is_overlapping = False
            for task in self._running.values():
                task.cancel()
            await asyncio.gather(*self._running.values(), return_exceptions=True)
            self._running.clear()

    async def start_now(self, record: Record[_T], step: _Step[_T] | None = None) -> bool:
        """Store a record's new value and its lease in one write, and start its step ahead of the queue.

        Returns False and writes nothing if the record has changed, or this process cannot take the step.
        """
        if (
            not self._is_overlapping
            or _key(record) in self._running
            or len(self._urgent) >= self._concurrency
        ):
            return False
        claim = asyncio.create_task(self.claim(record))
        self._urgent.add(_key(record))
        self._running[_key(record)] = asyncio.create_task(self._work_now(record, claim, step or self._step))
        return await asyncio.shield(claim) is not None

    async def _work_now(self, due: Record[_T], claim: Awaitable[Record[_T] | None], step: _Step[_T]) -> None:
        """Run the step for `start_now`. Success does not clear earlier failures; `Stalls` removes them."""
        if record := await claim:
            await self._try_step(record, due.document, step)
        del self._running[_key(due)]
        self._urgent.remove(_key(due))

    def running_step(self, record: Record[_T]) -> asyncio.Future[None] | None:
        """Return the step that this process is running on a record, if any."""
        return self._running.get(_key(record))

    async def _start_due_steps(self) -> int:
        """Start steps for due records in the free slots.

        Always return 0, so that `_repeat` waits for a wake-up.
        """
        running = self._running
        ended = [running.pop(key) for key, task in list(running.items()) if task.done()]
        self._urgent &= running.keys()
        await asyncio.gather(*ended)  # raises if the store of records failed
        free_slots = self._concurrency - len(running) + len(self._urgent)
        due = await self._fetch_due(free_slots)
        for record in due:
            if _key(record) not in running:
                self._start(record)
        if len(due) == free_slots:
            await asyncio.sleep(_WORK_GATHER_S)
        return 0

    def _start(self, record: Record[_T]) -> None:
        async def work() -> None:
            await self._work_on(record)
            self.wake()

        self._running[_key(record)] = asyncio.create_task(work())

    async def _repeat(self, work: Callable[[], Awaitable[int]]) -> None:
        """Call `work` in a loop, pausing whenever it returns 0."""
        failures = 0
        while True:
            self._wake.clear()
            try:
                due_count, failures = await work(), 0
            except Exception as error:  # catch everything, because nothing would restart this loop
                due_count, failures = 0, failures + 1
                if _should_log(failures):
                    _log.warning(
                        _message("work_not_read", self._kind),
                        kind=self._kind,
                        error=str(error),
                        failures=failures,
                    )
            if not due_count:
                await self._retries.due_times.sleep(self._records.kind, self._wake)

    async def run_round(self) -> int:
        """Work on the records that have been due longest, and return their number."""
        due = await self._fetch_due(self._concurrency)
        for result in await asyncio.gather(*map(self._work_on, due), return_exceptions=True):
            if isinstance(result, BaseException):
                raise result  # the store failed; the record is retried when its lease expires
        return len(due)

    async def _fetch_due(self, limit: int) -> Sequence[Record[_T]]:
        now_ms = self._clock.now_ms()
        due = await self._retries.due(self._records, now_ms, limit) if limit else ()
        if len(due) < limit:
            self._caught_up_ms = now_ms
        return due

    async def claim(self, record: Record[_T]) -> Record[_T] | None:
        """Lease a record until its next due time is stored. Returns None if the record has changed."""
        if not self._leased:
            return record
        return await self._records.change(record, record.value, due_ms=lease_end_ms(self._clock.now_ms()))

    async def _work_on(self, due: Record[_T]) -> None:
        record = await self.claim(due)
        if record is not None and await self._try_step(record, due.document, self._step):
            await self._retries.record_success(record.document)

    async def _try_step(self, record: Record[_T], unclaimed: Document, step: _Step[_T]) -> bool:
        """Run a leased record's step. If that fails, schedule a retry and return False."""
        try:
            stored = await step(record)
        except Exception as error:
            await self._retry(record, unclaimed, error)
            return False
        due_ms = 0 if stored is None else stored.document.due_ms
        now_ms = self._clock.now_ms()
        asks_for_retry = now_ms < due_ms <= now_ms + limits.RETRY_MIN_S * 1000
        if asks_for_retry:
            await self._retry(record, unclaimed, Problem("overloaded"))
            return False
        if 0 < due_ms <= now_ms:
            self.wake()
        return True

    async def _retry(self, record: Record[_T], unclaimed: Document, error: Exception) -> None:
        """Record a failure and schedule the retry. `unclaimed` is the document before it was leased."""
        latest = await self._records.reload(record)
        due_ms = await self._retries.record_failure(self._failure_kind_of(latest.value), unclaimed, error)
        is_unchanged = latest.document.version == record.document.version
        now_ms = self._clock.now_ms()
        # The failed step may have saved a due time of its own. An ordinary retry replaces that time only with
        # a later one. An offer to other processes replaces it if the record is due or leased.
        is_offer = due_ms <= now_ms
        is_replaceable = is_due_or_leased(latest, now_ms) if is_offer else latest.document.due_ms < due_ms
        if is_unchanged or (latest.document.due_ms > 0 and is_replaceable):
            await self._records.change(latest, latest.value, due_ms=due_ms)
