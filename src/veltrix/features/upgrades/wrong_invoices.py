"""The invoices in which the VAT repair (`vat_repair.py`) has found wrong rates.

Replacing an invoice mails the buyer, so a task lets the organizer decide whether to do so.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from contextlib import suppress
from typing import Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.money.invoicing import net_total
from veltrix.domain.orders.registration import Registration
from veltrix.features.invoices.bills import orders_of
from veltrix.features.invoices.reconciler import InvoiceCheck, InvoiceReconciler
from veltrix.foundation.commands.event_cache import CachedEvent
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.foundation.web.operations import ORGANIZER, Operation
from veltrix.ports.access import Scope
from veltrix.ports.errors import PortError
from veltrix.ports.registration import Ports

_WRONG_INVOICES_CHECKED: Final = 25  # rechecked whenever tasks are listed, to notice replaced ones


class WrongInvoice(msgspec.Struct):
    order: str
    registration: str
    """The id of the registration that stores the invoice."""
    difference_minor: int
    """The correct VAT minus the invoiced VAT."""
    currency: str


class WrongInvoices:
    def __init__(self, ports: Ports, signer: Signer, reconciler: InvoiceReconciler) -> None:
        self._ports = ports
        self._reconciler = reconciler
        self._records = RecordStore(ports.documents, signer, ports.entropy, "wrong_invoice", WrongInvoice)

    async def inspect(self, registration: Registration) -> None:
        """Record those of the registration's orders whose invoice has wrong rates."""
        if not registration.account:
            return
        for order in orders_of(registration):
            bill = await self._reconciler.bills.load(registration, order)
            if not bill.invoice or not bill.has_wrong_vat():
                continue
            event = bill.cached_event.event
            now_ms = self._ports.clock.now_ms()
            difference_minor = net_total(bill.invoiced_lines) - net_total(bill.lines)
            wrong = WrongInvoice(order, bill.registration.id, difference_minor, bill.invoice.currency)
            await self._records.add(self._records.new(event.organizer, order, wrong, now_ms, event=event.id))

    async def by_event(self, organizer: str) -> dict[str, list[WrongInvoice]]:
        """Return the wrong invoices by event id. The first few are rechecked, and dropped if corrected."""
        invoices = defaultdict(list)
        for position, record in enumerate(await self._records.load_all(organizer)):
            if position >= _WRONG_INVOICES_CHECKED or await self._is_still_wrong(record.value):
                invoices[record.document.event].append(record.value)
            else:
                with suppress(PortError):  # tasks are also listed while the disk is full
                    await self._records.remove(organizer, record.id)
        return invoices

    @Operation(
        "POST",
        "/v1/events/{event}/reissue-invoices",
        "reissueInvoices",
        "Reissue the invoices with wrong VAT",
        ORGANIZER,
        "Resolves the task `wrong_invoices`. Each buyer is soon mailed a credit note and a new invoice.",
        scope=Scope.WRITE,
        returns="The invoices are being reissued",
        problems=("unknown_event",),
    )
    async def reissue(self, cached_event: CachedEvent) -> None:
        event = cached_event.event

        async def schedule(record: Record[WrongInvoice]) -> None:
            now_ms = self._ports.clock.now_ms()
            check = InvoiceCheck(record.value.order, record.value.registration, now_ms, corrects_vat=True)
            await self._reconciler.schedule(event, check, now_ms)
            await self._records.remove(event.organizer, record.id)

        async for page in self._records.pages(event.organizer, event=event.id, size=limits.WORK_AT_ONCE):
            await asyncio.gather(*map(schedule, page))

    async def _is_still_wrong(self, wrong: WrongInvoice) -> bool:
        registration = await self._ports.queries.registration(wrong.registration)
        if registration is None:
            return False
        bill = await self._reconciler.bills.load(registration, wrong.order)
        return bill.parts.is_incomplete or bill.has_wrong_vat()
