"""Finds the tasks that edits, copies, moves and repairs of events leave to the organizer."""

from __future__ import annotations

from collections import Counter
from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass

from veltrix.domain import limits
from veltrix.domain.codes import has_inactive_batches
from veltrix.domain.events.event import EventSpec, EventStatus
from veltrix.domain.orders.registration import ACTIVE
from veltrix.domain.passes import valid_until_ms, visits_left
from veltrix.features.messaging.message_schemas import MISSED, Message
from veltrix.features.series.records import SeriesStore
from veltrix.features.tasks.kinds import Task, TaskKind
from veltrix.features.upgrades.unseen_consents import AffectedSeries
from veltrix.features.upgrades.vat_repair import VatRepair
from veltrix.foundation.records.store import RecordStore
from veltrix.ports.queries import EventView
from veltrix.ports.registration import Ports


@dataclass(frozen=True)
class ChangeTaskFinder:
    ports: Ports
    messages: RecordStore[Message]
    code_repairs: RecordStore[int]
    """For each event whose access codes were repaired, the time until which a task reports the repair."""
    vat_repair: VatRepair
    series: SeriesStore
    unseen_consents: RecordStore[AffectedSeries]

    async def find(self, organizer: str, upcoming: Sequence[EventView]) -> AsyncIterator[Task]:
        missed = await self.messages.load_current(organizer, lambda record: record.value.reason == MISSED)
        missed_counts = Counter(record.document.event for record in missed)
        now_ms = self.ports.clock.now_ms()
        repaired = {record.id async for record in self.code_repairs.scan(organizer) if now_ms < record.value}
        for event in (view.event for view in upcoming):
            if event.spec.postponed_ms:
                yield Task(TaskKind.POSTPONED, event.id)
            if event.id in missed_counts:
                yield Task(TaskKind.MISSED_MESSAGES, event.id, missed_counts[event.id])
            if event.id in repaired and event.spec.codes_by_ticket_type:
                yield Task(TaskKind.REPAIRED_CODES, event.id)
            elif has_inactive_batches(event.spec):
                yield Task(TaskKind.INACTIVE_CODES, event.id)

    async def find_pass_tasks(self, organizer: str) -> AsyncIterator[Task]:
        """Yield a task for the passes that got a visit back after a cancellation, but cannot use it."""
        for sale in await self.series.pass_sales.list_current(organizer):
            view = await self.ports.queries.event(sale.id) if sale.value.returned_ms else None
            if view is None or view.event.status is EventStatus.CANCELLED or view.event.spec.archived:
                continue
            series = await self.series.get_cached(organizer, sale.document.about)
            pass_ids = []
            for pass_id, returned_ms in sorted(sale.value.returned_ms.items()):
                next_ms = series.next_start_ms(returned_ms) if series else None
                # A returned visit extends its pass by `PASS_EXTENSION_DAYS`, so a date within that time is
                # usable.
                is_soon = next_ms and next_ms <= returned_ms + limits.PASS_EXTENSION_DAYS * limits.DAY_MS
                if not is_soon and await self._is_unusable(view.event.spec, pass_id, next_ms):
                    pass_ids.append(pass_id)
            yield Task.from_cases(TaskKind.UNUSABLE_PASSES, sale.id, pass_ids).linked_to_orders()

    async def _is_unusable(self, sale: EventSpec, pass_id: str, next_start_ms: int | None) -> bool:
        """Whether an active pass has visits left, but no occurrence starts before the pass expires."""
        visit_pass = await self.ports.queries.registration(pass_id)
        if visit_pass is None or visit_pass.status not in ACTIVE or not visits_left(sale, visit_pass):
            return False
        return next_start_ms is None or next_start_ms >= valid_until_ms(sale, visit_pass)

    async def find_consent_tasks(self, organizer: str) -> AsyncIterator[Task]:
        """Yield a task for each series whose earlier bookings may have consents that nobody saw."""
        async for record in self.unseen_consents.scan(organizer):
            if self.ports.clock.now_ms() < record.document.expires_ms:
                yield Task(
                    TaskKind.UNSEEN_CONSENTS,
                    count=record.value.bookings,
                    values=(record.id, record.value.title),
                    path=f"/console/series/{record.id}",
                )

    async def find_vat_tasks(self, organizer: str) -> AsyncIterator[Task]:
        """Yield the results of the VAT repair, which concern past events too."""
        async for record in self.vat_repair.results.scan(organizer):
            if self.ports.clock.now_ms() < record.document.expires_ms:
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
