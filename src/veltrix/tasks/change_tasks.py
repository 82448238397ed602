"""Finds the tasks that edits, copies, moves and repairs of events leave to the organizer."""

from __future__ import annotations

from collections import Counter
from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass

from veltrix.domain.codes import has_inactive_batches
from veltrix.invoices.vat_repair import VatRepair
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
    vat_repair: VatRepair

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

    async def find_vat_tasks(self, organizer: str) -> AsyncIterator[Task]:
        """Yield the results of the VAT repair, which concern past events too."""
        async for record in self.vat_repair.results.scan(organizer):
            if self.clock.now_ms() < record.document.expires_ms:
                result = record.value
                values = result.currency, str(result.books_minor)
                yield Task(TaskKind.REPAIRED_VAT, record.id, values=values, amount_minor=result.report_minor)
        for event_id, invoices in (await self.vat_repair.wrong_invoices.by_event(organizer)).items():
            yield Task(
                TaskKind.WRONG_INVOICES,
                event_id,
                len(invoices),
                values=(invoices[0].currency,),
                amount_minor=sum(invoice.difference_minor for invoice in invoices),
            )
