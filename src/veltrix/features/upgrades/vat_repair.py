"""Background work that repairs the VAT that release 1.1.0 lost (`vat_reconstruction.py`).

The repair restores each affected event's history, corrects the charges, and lists the wrong invoices.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable
from typing import Final

import msgspec

from veltrix.domain.commands import Command
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import EventStatus
from veltrix.domain.facts import NumberedFact
from veltrix.domain.identifiers import partition_of
from veltrix.domain.outcomes import Refusal
from veltrix.features.invoices.bills import orders_of
from veltrix.features.invoices.reconciler import InvoiceReconciler
from veltrix.features.upgrades.runner import UpdateRepair
from veltrix.features.upgrades.vat_reconstruction import VatReconstruction
from veltrix.features.upgrades.vat_survey import VatSurvey
from veltrix.features.upgrades.versions import STORES_VAT_HISTORY
from veltrix.features.upgrades.wrong_invoices import WrongInvoices
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.jobs.due_work import Retries
from veltrix.foundation.jobs.stalls import WorkKind
from veltrix.foundation.jobs.system_commands import SystemCommands
from veltrix.foundation.records.batches import small_batches
from veltrix.foundation.records.fact_reader import Throttle
from veltrix.foundation.records.store import RecordStore
from veltrix.foundation.web.problems import Problem
from veltrix.observability.logging import get_logger
from veltrix.ports.paging import all_registrations, fact_pages
from veltrix.ports.queries import Filter
from veltrix.ports.registration import Ports

_log = get_logger("registration")

VAT_REPAIR_SHOWN_MS: Final = 45 * 86_400_000  # long enough for that month's VAT return to be filed


class RepairedVat(msgspec.Struct):
    """The amounts by which the repair changed an event's VAT."""

    report_minor: int
    books_minor: int
    """The change for sales without an invoice. Invoiced sales change only with a new invoice."""
    currency: str


class VatRepair:
    def __init__(
        self,
        ports: Ports,
        signer: Signer,
        event_cache: EventCache,
        system_commands: SystemCommands,
        reconciler: InvoiceReconciler,
        retries: Retries,
        create_throttle: Callable[[], Throttle],
    ) -> None:
        self._queries = ports.queries
        self._clock = ports.clock
        self._event_cache = event_cache
        self._commands = system_commands
        self._bills = reconciler.bills
        self.wrong_invoices = WrongInvoices(ports, signer, reconciler)
        requests = RecordStore(ports.documents, signer, ports.entropy, "vat_repair", int)
        self.results = RecordStore(ports.documents, signer, ports.entropy, "repaired_vat", RepairedVat)
        """The results by event id. A task shows each until it expires."""
        self.runner = UpdateRepair(
            WorkKind.VAT_REPAIR, requests, self._repair, ports, retries, create_throttle, STORES_VAT_HISTORY
        )

    async def _repair(self, pause: Throttle) -> None:
        heads = await self._queries.heads()
        survey = VatSurvey()
        async for fact in self._new_facts({head.partition: 0 for head in heads}, pause):
            survey.read(fact)
        await self._repair_events(survey, pause)
        # Invoices come last, because one invoice can cover several dates.
        for event_id in sorted(survey.affected_events):
            async for registration in all_registrations(self._queries, Filter(event_id)):
                await self.wrong_invoices.inspect(registration)
                await pause()
        _log.info("vat_repaired")

    async def _new_facts(self, seqs: dict[int, int], pause: Throttle) -> AsyncIterator[NumberedFact]:
        """Yield each partition's facts after its sequence number in `seqs`, and advance `seqs`."""
        await self._queries.sync_reads()
        for partition in sorted(seqs):
            async for page in fact_pages(self._queries, partition, seqs[partition]):
                for fact in page:
                    yield fact
                seqs[partition] = page[-1].seq
                await pause()

    async def _repair_events(self, survey: VatSurvey, pause: Throttle) -> None:
        """Read the facts and repair the events. Sales continue meanwhile, so repeat until nothing is left."""
        events: dict[str, VatReconstruction] = {}
        seqs = dict.fromkeys(map(partition_of, survey.affected_events), 0)
        while True:
            # The VAT rates with which orders were moved away to other dates, as known before this round.
            departures = dict(survey.departures)
            async for numbered in self._new_facts(seqs, pause):
                fact = numbered.fact
                if fact.event in events:
                    events[fact.event].read(numbered)
                elif fact.event in survey.affected_events and fact.event_after:
                    events[fact.event] = VatReconstruction(fact.event_after, survey)
            if any(survey.departures[order] != rates for order, rates in departures.items()):
                # Start again, because a moved ticket's arrival may have been read before its departure.
                events, seqs = {}, dict.fromkeys(seqs, 0)
            elif all([await self._advance(event, pause) for event in events.values()]):
                return

    async def _advance(self, reconstruction: VatReconstruction, pause: Throttle) -> bool:
        """Submit an event's next commands, and return whether the event is repaired."""
        event = reconstruction.event
        if event.status is EventStatus.DELETED:
            return True
        await pause()
        cached_event = await self._event_cache.latest(event.id)

        async def submit(command: Command, name: str, version: int | None = None) -> bool:
            """Return False if a concurrent change has made the command outdated."""
            outcome = await self._commands.submit_named(cached_event, command, "VAT repair", name, version)
            if outcome is None:
                raise Problem("overloaded")
            refusal = outcome.decision.refusal
            if refusal not in (None, Refusal.VERSION_CONFLICT, Refusal.UNKNOWN_REGISTRATION):
                raise Problem("internal")
            return refusal is not Refusal.VERSION_CONFLICT

        if not reconstruction.is_restored:
            await self._record_result(reconstruction, pause)
            await submit(reconstruction.restoration(), str(event.version))
            return False
        results: list[bool] = []
        for batch in small_batches(reconstruction.settlements()):
            results += await asyncio.gather(
                *(submit(command, f"{command.registration}/{version}", version) for command, version in batch)
            )
            await pause()
        return all(results)

    async def _record_result(self, reconstruction: VatReconstruction, pause: Throttle) -> None:
        """Store the amounts for the organizer's task, before the repair overwrites the wrong figures."""
        event, now_ms = reconstruction.event, self._clock.now_ms()
        view = await self._queries.event(event.id)
        report_minor = reconstruction.report_difference_minor(view.event) if view else 0
        books_minor = 0
        for settlement, _ in reconstruction.settlements():
            if registration := await self._queries.registration(settlement.registration):
                for order in orders_of(registration):
                    if not (await self._bills.load(registration, order)).documents:
                        books_minor += reconstruction.paid_difference_minor(registration.id, order)
            await pause()
        if report_minor or books_minor:
            result = RepairedVat(report_minor, books_minor, event.spec.price_currency)
            expires_ms = now_ms + VAT_REPAIR_SHOWN_MS
            await self.results.add(
                self.results.new(
                    event.organizer, event.id, result, now_ms, event=event.id, expires_ms=expires_ms
                )
            )
