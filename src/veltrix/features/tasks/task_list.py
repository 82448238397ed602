"""Builds an organizer's to-do list of tasks, such as "3 applications to answer".

Only the `WatchedEvents` are looked at. A series may have hundreds of them, so each event's tasks are cached
in a `Snapshot`, with the log position up to which they are current. Suppose that a snapshot has `next_offset`
100. When a fact arrives for that event at offset 120, the snapshot is outdated and gets recomputed. Tasks
whose causes publish no fact, such as bounced mails, are polled instead.

Snapshots are only a cache: if they are missing, as after an upgrade, all tasks are computed again.
"""

from __future__ import annotations

import asyncio
import math
import zlib
from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from typing import Final, NamedTuple

import msgspec

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import EventStatus
from veltrix.domain.facts import NumberedFact
from veltrix.features.tasks.event_tasks import EventTaskFinder
from veltrix.features.tasks.kinds import Task, TaskKind
from veltrix.features.tasks.organization_tasks import OrganizationTaskFinder
from veltrix.features.tasks.watched_events import WatchedEvents
from veltrix.foundation.records.store import RecordStore
from veltrix.ports.errors import PortError
from veltrix.ports.event_query import UPCOMING, EventOrder, EventQuery
from veltrix.ports.paging import find_events
from veltrix.ports.queries import EventView
from veltrix.ports.registration import Ports

_TRACKED_EVENTS_MAX: Final = 100_000  # the most events whose last fact a process remembers
_REQUEST_BUDGET_S: Final = 0.3  # the time budget for recomputing snapshots during a request
_REVIEW_BUDGET_S: Final = 5.0  # the time budget for recomputing snapshots during a background review
_QUIET_MS: Final = 2_000  # how long an event must be unchanged before a review recomputes its snapshot


class Snapshot(msgspec.Struct, frozen=True, omit_defaults=True):
    """An event's cached tasks and totals.

    `polled` holds the tasks from `EventTaskFinder.poll`. The tasks in `counted` and the totals come from
    `EventTaskFinder.compute`, which ran at `counted_ms` and saw the command log before `next_offset`.
    """

    next_offset: int = -1
    counted_ms: int = 0
    counted: list[Task] = []
    tickets: int = 0
    sales_minor: int = 0
    expiries_ms: list[int] = []
    polled: list[Task] = []


_EMPTY_SNAPSHOT: Final = Snapshot()
_SNAPSHOT_RECORD_ID: Final = str(
    zlib.crc32(" ".join(sorted([*TaskKind, *Snapshot.__struct_fields__])).encode())
)
"""The id of the snapshot record. It depends on the content, so releases do not share incompatible data."""


class TaskListing(NamedTuple):
    """The tasks by urgency, with their events. The tasks of `outdated_events` come from stale snapshots."""

    tasks: list[Task]
    views: dict[str, EventView]
    snapshots: dict[str, Snapshot]
    outdated_events: set[str]
    has_all_events: bool
    """False while past events with tasks may be missing, as after an upgrade."""


def _by_urgency(tasks: Iterable[Task]) -> list[Task]:
    """Sort by urgency and deadline.

    Each kind appears once before any kind repeats, so that many similar tasks of a series do not push other
    tasks out of view.
    """
    by_deadline = sorted(tasks, key=lambda task: task.deadline_ms or math.inf)
    first_of_kind = {task.kind: task for task in reversed(by_deadline)}
    return sorted(
        by_deadline, key=lambda task: (not task.kind.spec.urgent, task is not first_of_kind[task.kind])
    )


def _deduplicate_refunds(tasks: list[Task]) -> Iterator[Task]:
    """Remove from the owed refunds those that another task already lists as failed."""
    failed_ids = {registration for task in tasks for registration in task.refunds_of}
    for task in tasks:
        if task.kind is TaskKind.REFUNDS:
            cases = tuple(case for case in task.cases if case not in failed_ids)
            removed_count = len(task.cases) - len(cases)
            yield msgspec.structs.replace(task, cases=cases, count=task.count - removed_count)
        else:
            yield task


class TaskList:
    def __init__(
        self,
        ports: Ports,
        signer: Signer,
        organization: OrganizationTaskFinder,
        events: EventTaskFinder,
        watched: WatchedEvents,
    ) -> None:
        self._queries = ports.queries
        self._clock = ports.clock
        self._organization_finder = organization
        self._event_finder = events
        self._watched = watched
        self._store = RecordStore(
            ports.documents, signer, ports.entropy, "task_snapshots", dict[str, Snapshot]
        )
        self._last_facts: dict[str, tuple[int, int]] = {}
        """The offset and time of each event's last fact since `_tracking_since_ms`."""
        self._tracking_since_ms = self._clock.now_ms()
        self._deferred_since_ms: dict[str, int] = {}
        """The time since which each busy event's recomputation has been postponed."""
        self.changed_organizers: set[str] = set()

    def apply_fact(self, numbered: NumberedFact) -> None:
        """Note that an event has changed.

        At the size limit, forget all earlier facts and treat them as lost.
        """
        if len(self._last_facts) >= _TRACKED_EVENTS_MAX:
            self._last_facts.clear()
            self.note_lost_facts()
        self._last_facts[numbered.fact.event] = numbered.offset, numbered.log_time_ms
        self.changed_organizers.add(numbered.fact.organizer)

    def note_lost_facts(self) -> None:
        """Record that facts may have been missed, so that older snapshots are checked again."""
        self._tracking_since_ms = self._clock.now_ms()

    async def has_snapshots(self, organizer: str) -> bool:
        """Return whether snapshots have been stored for the organizer."""
        return await self._store.get(organizer, _SNAPSHOT_RECORD_ID) is not None

    async def of_event(self, view: EventView) -> TaskListing:
        """The current tasks of one event, and those of the whole organization."""
        event = view.event
        stored = (await self._load(event.organizer)).get(event.id, _EMPTY_SNAPSHOT)
        snapshot = await self._refresh(view, stored, recompute=stored.next_offset != view.next_offset)
        if (snapshot.counted, snapshot.polled) != (stored.counted, stored.polled):
            await self._save(event.organizer, {event.id: snapshot})
        listing = await self._listing(event.organizer, [view], {event.id: snapshot}, has_all_events=True)
        return listing._replace(tasks=[task for task in listing.tasks if task.event in ("", event.id)])

    async def of_organizer(self, organizer: str) -> TaskListing:
        """List all of an organizer's tasks while an HTTP request waits.

        Changed events and events with polled tasks are refreshed, oldest snapshot first, until
        `_REQUEST_BUDGET_S` has passed.
        """
        views, stored, has_all_events = await self._load_watched(organizer)
        deadline_s = self._clock.monotonic_s() + _REQUEST_BUDGET_S
        new_snapshots = {}
        for view in sorted(views, key=lambda view: stored.get(view.event.id, _EMPTY_SNAPSHOT).counted_ms):
            old = stored.get(view.event.id, _EMPTY_SNAPSHOT)
            recompute = self._is_outdated(view, old)
            is_due = (recompute or old.polled) and self._clock.monotonic_s() < deadline_s
            if is_due and (new := await self._refresh(view, old, recompute=recompute)) != old:
                new_snapshots[view.event.id] = new
        await self._save(organizer, new_snapshots)
        return await self._listing(organizer, views, stored | new_snapshots, has_all_events=has_all_events)

    async def review(self, organizer: str, throttle: Callable[[], Awaitable[None]]) -> TaskListing:
        """List the tasks in the background: poll the watched events, and catch up on missed facts.

        Recomputing has a time budget, so upcoming events come first.
        """
        views, stored, has_all_events = await self._load_watched(organizer)
        elapsed_s = 0.0
        new_snapshots = {}
        for view in sorted(views, key=lambda view: view.event.status not in UPCOMING):
            old = stored.get(view.event.id, _EMPTY_SNAPSHOT)
            began_s = self._clock.monotonic_s()
            recompute = elapsed_s < _REVIEW_BUDGET_S and self._should_recompute(view, old)
            if (new := await self._refresh(view, old, recompute=recompute)) != old:
                new_snapshots[view.event.id] = new
            if recompute:
                await throttle()
                elapsed_s += self._clock.monotonic_s() - began_s
        await self._save(organizer, new_snapshots)
        return await self._listing(organizer, views, stored | new_snapshots, has_all_events=has_all_events)

    def _is_outdated(self, view: EventView, snapshot: Snapshot) -> bool:
        """Whether a fact arrived or may have been missed after the snapshot, or there is none (offset -1)."""
        last_fact_offset, _ = self._last_facts.get(view.event.id, (-1, 0))
        may_have_changed = (
            last_fact_offset >= snapshot.next_offset or snapshot.counted_ms <= self._tracking_since_ms
        )
        # A view that is still at the snapshot's position does not include that fact, so recomputing must
        # wait.
        return may_have_changed and snapshot.next_offset != view.next_offset

    def _should_recompute(self, view: EventView, snapshot: Snapshot) -> bool:
        """Return whether to recompute an event's tasks now.

        An event that keeps changing is deferred until it is quiet, for at most `TASK_PAUSE_MAX_MS`.
        """
        now_ms = self._clock.now_ms()
        if self._is_outdated(view, snapshot):
            _, changed_ms = self._last_facts.get(view.event.id, (-1, 0))
            since_ms = self._deferred_since_ms.pop(view.event.id, now_ms)
            if now_ms - changed_ms < _QUIET_MS and now_ms - since_ms < limits.TASK_PAUSE_MAX_MS:
                self._deferred_since_ms[view.event.id] = since_ms
                return False
            return True
        self._deferred_since_ms.pop(view.event.id, None)
        return False

    async def _refresh(self, view: EventView, snapshot: Snapshot, *, recompute: bool) -> Snapshot:
        """Return the snapshot with newly polled tasks. With `recompute`, update its other values too."""
        await asyncio.sleep(0)  # yield to other requests, since some stores never suspend
        now_ms = self._clock.now_ms()
        if view.event.status is EventStatus.DRAFT:
            return Snapshot(view.next_offset, now_ms) if recompute else snapshot
        if recompute and (counted := await self._event_finder.compute(view.event)):
            snapshot = Snapshot(view.next_offset, now_ms, *counted)
        polled = [
            task async for task in self._event_finder.poll(view.event, snapshot.expiries_ms) if task.count
        ]
        return msgspec.structs.replace(snapshot, polled=polled)

    async def _listing(
        self, organizer: str, views: list[EventView], stored: dict[str, Snapshot], *, has_all_events: bool
    ) -> TaskListing:
        snapshots = {view.event.id: stored.get(view.event.id, _EMPTY_SNAPSHOT) for view in views}
        candidates = await self._organization_finder.find(organizer, views)
        for snapshot in snapshots.values():
            candidates += snapshot.counted + snapshot.polled
        tasks = {task.id: task for task in _deduplicate_refunds(candidates) if task.count}
        # A task such as a dispute may name an event that is no longer watched.
        named = EventQuery(
            organizer, order=EventOrder.ID, ids={task.event for task in tasks.values()} - {"", *snapshots}
        )
        others = [view async for view in find_events(self._queries, named)] if named.ids else []
        return TaskListing(
            _by_urgency(tasks.values()),
            {view.event.id: view for view in (*views, *others)},
            snapshots,
            {view.event.id for view in views if self._is_outdated(view, snapshots[view.event.id])},
            has_all_events,
        )

    async def _load_watched(self, organizer: str) -> tuple[list[EventView], dict[str, Snapshot], bool]:
        """Return the watched events, their snapshots, and `has_all_events`. Delete the other snapshots."""
        stored = await self._load(organizer)
        with_tasks = [event for event, snapshot in stored.items() if snapshot.counted or snapshot.polled]
        views, has_all_events = await self._watched.find(organizer, with_tasks)
        unwatched = stored.keys() - {view.event.id for view in views}
        await self._save(organizer, dict.fromkeys(unwatched))  # the value None deletes a snapshot
        return views, stored, has_all_events

    async def _load(self, organizer: str) -> dict[str, Snapshot]:
        record = await self._store.get(organizer, _SNAPSHOT_RECORD_ID)
        return {} if record is None else record.value

    async def _save(self, organizer: str, changes: Mapping[str, Snapshot | None]) -> None:
        """Store the changed snapshots. None deletes an event's snapshot."""

        def merge(old: dict[str, Snapshot] | None) -> dict[str, Snapshot]:
            return {event: snapshot for event, snapshot in {**(old or {}), **changes}.items() if snapshot}

        if changes:
            with suppress(PortError):  # the list is also needed while the disk is full
                await self._store.update(organizer, _SNAPSHOT_RECORD_ID, merge, self._clock.now_ms())
