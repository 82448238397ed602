"""What a series remembers about each event that sells or has sold its passes.

Such a sale ends with the series' last date, but its passes stay valid, and new dates can resume it.
"""

from __future__ import annotations

from collections.abc import Callable

import msgspec

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Event
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.ports.registration import Ports


class PassSale(msgspec.Struct, frozen=True):
    """The stored state of one sale. Its numbers only rise, so facts may arrive in any order, and twice."""

    open_version: int = 0
    """The event's latest version in which the sale was open."""
    stopped_version: int = 0
    """The event's latest version in which the organizer closed or ended the sale."""
    new_date_ms: int = 0
    """When a date of the series was last created or rescheduled."""
    valid_until_ms: int = 0
    """The time by which all passes of the sale will have expired."""
    returned_ms: dict[str, int] = {}
    """When a cancelled date last returned a visit, by the id of the pass."""

    @property
    def is_stopped(self) -> bool:
        return self.stopped_version > self.open_version


class PassSaleStore:
    """Each record has the id of its event, and is `about` the series."""

    def __init__(self, ports: Ports, signer: Signer) -> None:
        self._clock = ports.clock
        self.records = RecordStore(ports.documents, signer, ports.entropy, "pass_sale", PassSale)

    async def list_current(self, organizer: str) -> list[Record[PassSale]]:
        """Return the sales that may have valid or recently expired passes."""
        oldest_ms = self._clock.now_ms() - limits.MY_TICKETS_KEPT_MS
        return await self.records.load_current(organizer, lambda sale: sale.value.valid_until_ms > oldest_ms)

    async def is_stopped(self, sale: Event) -> bool:
        record = await self.records.get(sale.organizer, sale.id)
        return record is not None and record.value.is_stopped

    async def has_new_date(self, sale: Event) -> bool:
        """Whether a date was added or rescheduled too late to extend the sale before it ended.

        Dates from before this record was created do not count, so that upgrading Veltrix reopens no sale.
        """
        record = await self.records.get(sale.organizer, sale.id)
        too_late_ms = sale.spec.planned_end_ms() - limits.SERIES_RECHECK_MS
        return record is not None and record.value.new_date_ms > max(record.document.created_ms, too_late_ms)

    async def ended_before_update(self, sale: Event) -> bool:
        """Whether the sale has ended without a record of that end."""
        record = await self.records.get(sale.organizer, sale.id)
        return record is None or record.document.created_ms > sale.spec.planned_end_ms()

    async def raise_to(self, sale: Event, **numbers: int) -> None:
        """Raise fields of `PassSale` to at least these numbers."""

        def raised(stored: PassSale) -> PassSale:
            highest = {name: max(number, getattr(stored, name)) for name, number in numbers.items()}
            return msgspec.structs.replace(stored, **highest)

        await self._update(sale, raised)

    async def note_returned_visit(self, sale: Event, pass_id: str) -> None:
        now_ms = self._clock.now_ms()

        def noted(stored: PassSale) -> PassSale:
            newest_first = sorted((stored.returned_ms | {pass_id: now_ms}).items(), key=lambda item: -item[1])
            return msgspec.structs.replace(stored, returned_ms=dict(newest_first[: limits.TASK_CASES_MAX]))

        await self._update(sale, noted)

    async def _update(self, sale: Event, change: Callable[[PassSale], PassSale]) -> None:
        def if_changed(stored: PassSale | None) -> PassSale | None:
            changed = change(stored or PassSale())
            return None if changed == stored else changed

        if sale.spec.series:
            now_ms = self._clock.now_ms()
            await self.records.update(sale.organizer, sale.id, if_changed, now_ms, about=sale.spec.series.id)
