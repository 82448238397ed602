"""Background work that applies an event's corrected VAT rates to the journal and to invoices.

Changing an event does not change its registrations, so each affected one gets a `SettleAccount` command.
A fact may not show that it corrected a rate, so each event with edited ticket types is checked once.
"""

from __future__ import annotations

from typing import Final

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import EventStatus
from veltrix.domain.facts import NumberedFact
from veltrix.domain.money.vat import with_corrected_rates
from veltrix.features.invoices.cancelled_events import settle_accounts
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.jobs.due_work import DueWork, Retries
from veltrix.foundation.jobs.reactions import Reaction, ReactionName, ReactionStore
from veltrix.foundation.jobs.stalls import WorkKind
from veltrix.foundation.jobs.system_commands import SystemCommands
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.ports.queries import Filter

_NEVER: Final = 0
_BEFORE_FIRST_ARRIVAL: Final = -1


class VatCorrections:
    def __init__(
        self,
        signer: Signer,
        event_cache: EventCache,
        system_commands: SystemCommands,
        retries: Retries,
        reactions: ReactionStore,
    ) -> None:
        self._ports = ports = reactions.ports
        self._event_cache = event_cache
        self._commands = system_commands
        self._records = RecordStore(ports.documents, signer, ports.entropy, "vat_correction", int)
        """For each change of VAT, the arrival number of the last registration that was checked."""
        self.work = DueWork(
            WorkKind.VAT_CORRECTION, self._records, self._correct_page, retries, concurrency=1
        )
        self.reaction = Reaction(ReactionName.VAT_CORRECTIONS, reactions, _vat_change, self._schedule)

    async def _schedule(self, organizer: str, change: tuple[str, int]) -> None:
        event, changed_ms = change
        now_ms = self._ports.clock.now_ms()
        await self._records.add(
            self._records.new(
                organizer, f"{event}/{changed_ms}", _BEFORE_FIRST_ARRIVAL, now_ms, event=event, due_ms=now_ms
            )
        )
        self.work.wake()

    async def _correct_page(self, record: Record[int]) -> None:
        queries, now_ms = self._ports.queries, self._ports.clock.now_ms()
        await queries.sync_reads()  # a former database primary may lack the change or the newest orders
        page = await queries.registrations(Filter(record.document.event), record.value, limits.JOB_CHUNK)
        if not page and record.value < 0:
            # The event has no registrations. Free the id, because a later fact may repeat it.
            await self._records.remove(record.document.organizer, record.id)
            return
        cached_event = await self._event_cache.latest(record.document.event)
        outdated = [
            order
            for order in page
            if order.account and order.account != with_corrected_rates(cached_event.event, order.account)
        ]
        await settle_accounts(self._commands, cached_event, outdated, f"VAT {record.id}")
        await self._records.change(
            record, page[-1].arrival if page else record.value, due_ms=now_ms if page else _NEVER
        )


def _vat_change(numbered: NumberedFact) -> tuple[str, int] | None:
    """After an edit of ticket types, return the event's id and the time at which its VAT last changed."""
    event, changed_fields = numbered.fact.event_after, numbered.fact.reason or ""
    if event is None or event.status is EventStatus.DRAFT or "categories" not in changed_fields:
        return None
    return event.id, event.vat.changed_ms
