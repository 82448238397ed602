"""Corrects invoices that became wrong although their registrations did not change: unpaid invoices of a
cancelled event and, once per event, invoices from before rules version 9 that charge a ticket several times.
A paid amount stays on its invoice until it is refunded; the decider corrects the invoice then.

Each event with invoices has a record that becomes due when the event is cancelled, and daily until the event
is over, in case that fact was missed.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import Final

import msgspec

from veltrix.commands.event_cache import CachedEvent, EventCache
from veltrix.commands.gateway import DecidedCommand
from veltrix.commands.submitter import CommandSubmitter
from veltrix.domain import limits
from veltrix.domain.commands import Actor, Envelope, IssueInvoice
from veltrix.domain.credentials import Signer
from veltrix.domain.event import EventStatus
from veltrix.domain.facts import FactKind, NumberedFact
from veltrix.domain.identifiers import command_id
from veltrix.domain.money.invoicing import box_of, invoice_lines, is_shared, open_invoice, says_the_same
from veltrix.domain.registration import Registration
from veltrix.domain.rules_versions import VERSION_9
from veltrix.invoices.number_prefixes import InvoicePrefixOperations, Prefix
from veltrix.observability.logging import get_logger
from veltrix.ports.errors import PortError
from veltrix.ports.queries import Filter
from veltrix.ports.registration import Ports
from veltrix.records.store import Record, RecordStore
from veltrix.web.problems import Problem

_log = get_logger("registration")
_NEVER: Final = 0


class InvoiceReviewRecord(msgspec.Struct):
    """An event's invoices were looked through under this rules version."""

    rules_version: int


class InvoiceReviewer:
    """Looks after the invoices of events."""

    def __init__(
        self,
        ports: Ports,
        signer: Signer,
        event_cache: EventCache,
        submitter: CommandSubmitter,
        series: InvoicePrefixOperations,
    ) -> None:
        self._ports = ports
        self._event_cache = event_cache
        self._submitter = submitter
        self._series = series
        self._reviewed = RecordStore(
            ports.documents, signer, ports.entropy, "invoice_review", InvoiceReviewRecord
        )
        self._heard: set[tuple[str, str]] = set()
        self._wake = asyncio.Event()

    def learn(self, numbered: NumberedFact) -> None:
        """Hear of a cancelled event."""
        fact = numbered.fact
        if fact.kind is FactKind.EVENT_CANCELLED:
            self._heard.add((fact.organizer, fact.event))
            self._wake.set()

    async def run(self) -> None:
        """Correct invoices, until cancelled."""
        while True:
            self._wake.clear()
            try:
                while self._heard:
                    organizer, event = next(iter(self._heard))
                    await self._series.look_now(organizer, event)
                    self._heard.discard((organizer, event))
                while await self.sweep():
                    pass
            except (PortError, Problem) as error:
                _log.warning("cancelled_events_not_read", error=str(error))
            with suppress(TimeoutError):
                async with asyncio.timeout(limits.INVOICE_KEYS_LOOK_S):
                    await self._wake.wait()

    async def sweep(self) -> int:
        """Look at some events that are due; how many there were."""
        now_ms = self._ports.clock.now_ms()
        due = await self._series.records.due(now_ms, limits.JOB_CHUNK)
        for each in due:  # another process may look at it, or this one may die
            claimed = await self._series.records.change(each, each.value, due_ms=now_ms + limits.DAY_MS)
            if claimed is not None:
                await self._look(claimed)
        return len(due)

    async def _look(self, record: Record[Prefix]) -> None:
        entry = await self._event_cache.latest(record.document.event)
        event, now_ms = entry.event, self._ports.clock.now_ms()
        is_cancelled = event.status is EventStatus.CANCELLED
        is_new = await self._reviewed.get(event.organizer, event.id) is None
        is_new = is_new and await self._submitter.rules.adopted(entry.partition, VERSION_9)
        if is_cancelled or is_new:
            await self._correct(entry)
        if is_new:
            await self._reviewed.add(
                self._reviewed.new(
                    event.organizer, event.id, InvoiceReviewRecord(VERSION_9), now_ms, event=event.id
                )
            )
        if is_cancelled or now_ms >= event.spec.ends_ms():  # else tomorrow again
            await self._series.records.change(record, record.value, due_ms=_NEVER)

    async def _correct(self, entry: CachedEvent) -> None:
        """Correct the invoices that say something else than what is charged."""
        arrival, queries = -1, self._ports.queries
        while page := await queries.registrations(Filter(entry.event.id), arrival, limits.PAGE_MAX_ROWS):
            arrival = page[-1].arrival
            for found in page:
                holds = open_invoice(found)
                if (
                    holds is None or found.is_practice or is_shared(found)
                ):  # `BookingCoordinator` corrects those
                    continue
                if not says_the_same(holds.lines, invoice_lines(entry.event, found, holds.language)):
                    await self._ask_anew(entry, found)

    async def _ask_anew(self, entry: CachedEvent, found: Registration) -> None:
        """Ask for the invoice anew, unless the registration has just changed: then it was corrected."""
        last, event = (found.invoices or ())[-1], entry.event
        body = IssueInvoice(found.id, last.prefix, last.language, box_of(found))
        parts = (
            event.organizer,
            "invoice of a cancelled event",
            event.id,
            "system",
            f"{found.id}/{found.version}",
        )
        envelope = Envelope(
            command_id(parts),
            event.organizer,
            event.id,
            body,
            Actor.SYSTEM,
            self._ports.clock.now_ms(),
            "",
            version=found.version,
        )
        gateway = self._submitter.gateway
        outcome = await gateway.append_and_wait(envelope, entry.partition, limits.WAIT_MAX_S, "")
        if not isinstance(outcome, DecidedCommand):
            raise Problem("unavailable")
