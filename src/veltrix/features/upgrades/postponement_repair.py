"""Background work that repairs the events that were postponed under release 1.1.0.

That release dropped the postponement when such an event was cancelled. It also destroyed the addresses of
requested invoices six months after the abandoned date. Such an invoice must wait until its address is entered
again.
"""

from __future__ import annotations

from collections.abc import Callable

from veltrix.domain.commands import CancelEvent, SettleAccount
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import EventStatus
from veltrix.domain.orders.registration import Registration, RegistrationStatus
from veltrix.features.invoices.content import invoice_request_deadline_ms
from veltrix.features.upgrades.runner import UpdateRepair
from veltrix.features.upgrades.versions import KEEPS_POSTPONEMENTS
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.jobs.due_work import Retries
from veltrix.foundation.jobs.stalls import WorkKind
from veltrix.foundation.jobs.system_commands import SystemCommands
from veltrix.foundation.records.fact_reader import Throttle
from veltrix.foundation.records.store import RecordStore
from veltrix.ports.paging import fact_pages, registration_pages
from veltrix.ports.queries import Filter
from veltrix.ports.registration import Ports


class PostponementRepair:
    def __init__(
        self,
        ports: Ports,
        signer: Signer,
        event_cache: EventCache,
        system_commands: SystemCommands,
        retries: Retries,
        create_throttle: Callable[[], Throttle],
    ) -> None:
        self._ports = ports
        self._event_cache = event_cache
        self._commands = system_commands
        requests = RecordStore(ports.documents, signer, ports.entropy, "postponement_repair", int)
        self.runner = UpdateRepair(
            WorkKind.POSTPONEMENT_REPAIR,
            requests,
            self._repair,
            ports,
            retries,
            create_throttle,
            KEEPS_POSTPONEMENTS,
        )

    async def _repair(self, pause: Throttle) -> None:
        for head in await self._ports.queries.heads():
            for event_id, postponed_ms in (await self._postponements(head.partition, pause)).items():
                if await self._ports.queries.event(event_id):  # otherwise it was deleted
                    await self._repair_event(event_id, postponed_ms, pause)

    async def _postponements(self, partition: int, pause: Throttle) -> dict[str, int | None]:
        """Map each event that was ever postponed to when that happened, or to None if it has a new date."""
        events: dict[str, int | None] = {}
        async for page in fact_pages(self._ports.queries, partition):
            for event in filter(None, (numbered.fact.event_after for numbered in page)):
                # A cancellation dropped the postponement, so its fact must not count as a new date.
                may_have_new_date = event.id in events and event.status is not EventStatus.CANCELLED
                if event.spec.postponed_ms or may_have_new_date:
                    events[event.id] = event.spec.postponed_ms
            await pause()
        return events

    async def _repair_event(self, event_id: str, postponed_ms: int | None, pause: Throttle) -> None:
        cached_event = await self._event_cache.latest(event_id)
        if cached_event.event.status is EventStatus.CANCELLED:
            if postponed_ms:
                await self._commands.submit_one(cached_event, CancelEvent(postponed_ms))
            return
        if invoice_request_deadline_ms(cached_event.event.spec) <= self._ports.clock.now_ms():
            return  # the event took place so long ago that its addresses have rightly expired
        async for page in registration_pages(self._ports.queries, Filter(event_id)):
            lost = [
                SettleAccount(order.id, address_lost=True)
                for order in page
                if await self._has_lost_address(order)
            ]
            await self._commands.submit_all(cached_event, lost)
            await pause()

    async def _has_lost_address(self, order: Registration) -> bool:
        """Whether the key of a requested invoice is gone, although the buyer was not erased."""
        if not order.invoice_wish or order.status is RegistrationStatus.CANCELLED:
            return False
        keys = await self._ports.vault.keys([order.invoice_wish.payload.key_id, order.payload.key_id])
        return bool(keys.get(order.payload.key_id)) and not keys.get(order.invoice_wish.payload.key_id)
