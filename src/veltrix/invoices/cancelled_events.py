"""Settles the accounts of a cancelled event, for which nobody owes anything any more.

The cancellation is one fact about the event, and changes no registration. So each registration with unpaid
charges gets a `SettleAccount`, with which its invoice is corrected. A record keeps the progress.
"""

from __future__ import annotations

import asyncio
from typing import Final

import msgspec

from veltrix.commands.event_cache import CachedEvent, EventCache
from veltrix.commands.gateway import CommandGateway
from veltrix.domain import limits
from veltrix.domain.commands import SettleAccount
from veltrix.domain.credentials import Signer
from veltrix.domain.orders.registration import Registration
from veltrix.domain.rules.bridge.accounts import account_of
from veltrix.invoices.bills import orders_of
from veltrix.invoices.reconciler import InvoiceReconciler
from veltrix.jobs.due_work import DueWork, Retries
from veltrix.jobs.stalls import WorkKind
from veltrix.jobs.system_commands import SystemCommands
from veltrix.ports.queries import Filter
from veltrix.ports.registration import Ports
from veltrix.records.store import Record, RecordStore
from veltrix.web.problems import Problem

_POLL_S: Final = 10.0
_NEVER: Final = 0


class Settlement(msgspec.Struct):
    """The progress of a settlement: the last arrival number processed, and whether the rules had accounts."""

    arrival: int = -1
    has_journal: bool = False


class CancelledEvents:
    def __init__(
        self,
        ports: Ports,
        signer: Signer,
        event_cache: EventCache,
        gateway: CommandGateway,
        system_commands: SystemCommands,
        reconciler: InvoiceReconciler,
        retries: Retries,
    ) -> None:
        self._ports = ports
        self._event_cache = event_cache
        self._gateway = gateway
        self._commands = system_commands
        self._reconciler = reconciler
        self._records = RecordStore(ports.documents, signer, ports.entropy, "event_settlement", Settlement)
        self._work = DueWork(WorkKind.CANCELLED_EVENT, self._records, self._settle_page, retries, at_once=1)

    async def event_cancelled(self, organizer: str, event: str) -> None:
        now_ms = self._ports.clock.now_ms()
        await self._records.add(
            self._records.new(organizer, event, Settlement(), now_ms, event=event, due_ms=now_ms)
        )
        self._work.wake()

    async def run(self) -> None:
        """Settle accounts until cancelled."""
        await self._work.run(poll_s=_POLL_S)

    async def _settle_page(self, record: Record[Settlement]) -> None:
        """Settle the next page of registrations. Under old rules without accounts, only correct invoices."""
        queries = self._ports.queries
        await queries.barrier()  # a former primary may lack the event or its newest orders
        if await queries.event(record.id) is None:
            await self._records.remove(record.document.organizer, record.id)
            return
        entry = await self._event_cache.latest(record.id)
        if record.value.arrival < 0:
            record.value.has_journal = await self._gateway.has_journal(entry.partition)
        page = await queries.registrations(Filter(record.id), record.value.arrival, limits.JOB_CHUNK)
        unpaid = [
            registration for registration in page if account_of(entry.event.spec, registration).due_minor()
        ]
        await asyncio.gather(*(self._settle(entry, registration, record.value) for registration in unpaid))
        now_ms = self._ports.clock.now_ms()
        if page:
            await self._records.change(
                record, Settlement(page[-1].arrival, record.value.has_journal), due_ms=now_ms
            )
        else:
            due_ms = _NEVER if record.value.has_journal else now_ms + limits.INVOICE_RETRY_MAX_MS
            await self._records.change(record, Settlement(), due_ms=due_ms)

    async def _settle(self, entry: CachedEvent, registration: Registration, settlement: Settlement) -> None:
        if not settlement.has_journal:
            for order in orders_of(registration):
                await self._reconciler.review(registration, order)
            return
        command, name = SettleAccount(registration.id), f"{registration.id}/{registration.version}"
        if await self._commands.submit_named(entry, command, "cancelled event", name) is None:
            raise Problem("overloaded")
