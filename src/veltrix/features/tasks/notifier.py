"""The background loop that notifies organizers of their to-do items (tasks).

It reviews (recomputes) an organization's tasks soon after one of its events changes, and otherwise every few
minutes.

Every process of the registration service runs this loop. A batch of notifications (`News`) is first stored
with a conditional write, which only one process can win, and is removed after it has been queued. Therefore
neither a crash nor a second process loses or duplicates notifications.

A periodic review starts without a lease and writes only changes, so that an idle server does not write.
"""

from __future__ import annotations

import asyncio
from copy import deepcopy
from typing import Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.features.tasks.announcer import News, NewsAnnouncer
from veltrix.features.tasks.news import NotificationState
from veltrix.features.tasks.order_mails import OrderMails
from veltrix.features.tasks.task_list import TaskList
from veltrix.foundation.jobs.runner import JobRunner
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.observability.logging import get_logger
from veltrix.ports.errors import PortError
from veltrix.ports.event_query import EventOrder, EventQuery
from veltrix.ports.registration import Ports

_log = get_logger("registration")

_STARTUP_ORGANIZERS_MAX: Final = 100_000
"""How many organizers are reviewed when the process starts. Any others are reviewed after their next fact."""
TASK_POLL_S: Final = 10.0
REVIEW_INTERVAL_MS: Final = 120_000
"""The time between reviews while no facts arrive. A review's lease lasts equally long."""
_PAUSE_FACTOR: Final = 50  # the pause after a review, as a multiple of its duration


class _ReviewState(msgspec.Struct):
    """An organization's stored review state. No process begins another review before `earliest_ms`."""

    heard: NotificationState
    """The notifications that the organization has already received."""
    earliest_ms: int = 0
    unsent: News | None = None


class TaskNotifier:
    def __init__(
        self,
        ports: Ports,
        signer: Signer,
        tasks: TaskList,
        announcer: NewsAnnouncer,
        order_mails: OrderMails,
        jobs: JobRunner,
    ) -> None:
        self._queries = ports.queries
        self._clock = ports.clock
        self._tasks = tasks
        self._announcer = announcer
        self._order_mails = order_mails
        self._jobs = jobs
        self._reviews = RecordStore(ports.documents, signer, ports.entropy, "task_review", _ReviewState)
        self._due_ms: dict[str, int] = {}

    async def run(self) -> None:
        pending = self._tasks.changed_organizers
        has_started = False
        while True:
            await asyncio.sleep(TASK_POLL_S)
            try:
                if not has_started:
                    pending.update(await self._queries.organizers(_STARTUP_ORGANIZERS_MAX))
                    has_started = True
                due = {organizer for organizer, due_ms in self._due_ms.items() if self._is_due(due_ms)}
                for organizer in sorted(pending | due):
                    if record := await self._claim(organizer, is_periodic=organizer not in pending):
                        pending.discard(organizer)
                        await self._review(record)
            except PortError as error:  # storage failures are reported elsewhere
                _log.debug("not_checked", error=str(error))
            except Exception:
                _log.exception("task_review_failed")

    def _is_due(self, time_ms: int) -> bool:
        """Return whether the time has passed, or is so far ahead that the clock must have been wrong."""
        return not 0 < time_ms - self._clock.now_ms() <= limits.TASK_PAUSE_MAX_MS

    async def _claim(self, organizer: str, *, is_periodic: bool) -> Record[_ReviewState] | None:
        """Return the review record if this process may review the organization now, otherwise None."""
        now_ms = self._clock.now_ms()
        # Each organization has one record, whose id is the organization's name.
        record = await self._reviews.get(organizer, organizer)
        if record is None:
            record = self._reviews.new(
                organizer, organizer, _ReviewState(NotificationState()), now_ms, due_ms=now_ms
            )
            await self._reviews.add(record)
        if not self._is_due(record.value.earliest_ms):
            return None
        self._due_ms[organizer] = now_ms + REVIEW_INTERVAL_MS
        return record if is_periodic else await self._lease(record)

    async def _lease(self, record: Record[_ReviewState]) -> Record[_ReviewState] | None:
        """Block other processes' reviews for `REVIEW_INTERVAL_MS`.

        Return None if the record was changed concurrently.
        """
        record.value.earliest_ms = self._clock.now_ms() + REVIEW_INTERVAL_MS
        return await self._reviews.change(record, record.value, due_ms=record.value.earliest_ms)

    async def _review(self, record: Record[_ReviewState]) -> None:
        organizer = record.id
        review = record.value
        began_s = self._clock.monotonic_s()
        await self._order_mails.send_due(organizer)
        has_recipients = await self._announcer.has_recipients(organizer)
        # With nobody to notify, a review only serves to refresh stored snapshots of the task list.
        if not has_recipients and not await self._tasks.has_snapshots(organizer):
            return
        listing = await self._tasks.review(organizer, self._jobs.create_throttle())
        now_ms = self._clock.now_ms()
        previous_state = deepcopy(review.heard)
        newest = await self._queries.events(EventQuery(organizer, order=EventOrder.LAST_CREATED), "", 1)
        if has_recipients and newest and review.unsent is None:
            # The newest event supplies the time zone and the language of the notifications.
            newest_spec = newest[0].event.spec
            # The `take_*` methods return what is due, and mark it as notified.
            tasks = review.heard.take_tasks(listing, now_ms)
            sales = review.heard.take_sales(listing, newest_spec.time_zone, now_ms)
            review.unsent = News(now_ms, newest_spec.title.default, tasks, sales) if tasks or sales else None
        if review.unsent is not None:
            if (stored := await self._lease(record)) is None:
                return
            await self._announcer.announce(organizer, review.unsent, listing)
            record, review.unsent = stored, None
        # Pause in proportion to the review's duration, to limit the load from large organizations.
        pause_ms = round((self._clock.monotonic_s() - began_s) * 1000 * _PAUSE_FACTOR)
        earliest_ms = now_ms + min(pause_ms, limits.TASK_PAUSE_MAX_MS)
        idle_ms = 0 if listing.outdated_events else REVIEW_INTERVAL_MS
        self._due_ms[organizer] = max(earliest_ms, now_ms + idle_ms)
        # Write only to save a changed state, or to release the lease that this review took.
        if review.heard != previous_state or review.earliest_ms > now_ms:
            review.earliest_ms = earliest_ms
            await self._reviews.change(record, review, due_ms=self._due_ms[organizer])
