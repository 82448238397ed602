"""Finds the tasks that edits, copies and moves of events leave to the organizer."""

from __future__ import annotations

from collections import Counter
from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass

from veltrix.domain.codes import has_inactive_batches
from veltrix.messaging.message_schemas import MISSED, Message
from veltrix.ports.queries import EventView
from veltrix.ports.system import Clock
from veltrix.records.store import RecordStore
from veltrix.tasks.kinds import Task, TaskKind


@dataclass(frozen=True)
class ChangeTaskFinder:
    clock: Clock
    messages: RecordStore[Message]
    code_repairs: RecordStore[int]

    async def find(self, organizer: str, upcoming: Sequence[EventView]) -> AsyncIterator[Task]:
        missed = await self.messages.load_current(organizer, lambda record: record.value.reason == MISSED)
        missed_counts = Counter(record.document.event for record in missed)
        now_ms = self.clock.now_ms()
        repaired = {record.id async for record in self.code_repairs.scan(organizer) if now_ms < record.value}
        for event in (view.event for view in upcoming):
            if event.spec.postponed_ms:
                yield Task(TaskKind.POSTPONED, event.id)
            if event.id in missed_counts:
                yield Task(TaskKind.MISSED_MESSAGES, event.id, missed_counts[event.id])
            if event.id in repaired and event.spec.codes_by_category:
                yield Task(TaskKind.REPAIRED_CODES, event.id)
            elif has_inactive_batches(event.spec):
                yield Task(TaskKind.INACTIVE_CODES, event.id)
