"""Background work that clears the unpaid charges of a cancelled event.

Cancelling an event does not change its registrations, although nobody owes anything afterwards. This module
therefore submits a `SettleAccount` command for each registration with unpaid charges, which also corrects its
invoice. Progress is stored after each page of registrations.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from typing import Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.commands import SettleAccount
from veltrix.domain.credentials import Signer
from veltrix.domain.facts import FactKind, NumberedFact
from veltrix.domain.history.accounts import account_of
from veltrix.domain.orders.registration import Registration
from veltrix.foundation.commands.event_cache import CachedEvent, EventCache
from veltrix.foundation.jobs.due_work import DueWork, Retries
from veltrix.foundation.jobs.reactions import Reaction, ReactionName, ReactionStore
from veltrix.foundation.jobs.stalls import WorkKind
from veltrix.foundation.jobs.system_commands import SystemCommands
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.foundation.web.problems import Problem
from veltrix.ports.queries import Filter
from veltrix.ports.registration import Ports

# The due time of a settlement that is finished.
_NEVER: Final = 0


class Settlement(msgspec.Struct):
    """The stored progress of settling one cancelled event."""

    arrival: int = -1
    """The arrival number (sort key) of the last registration processed; -1 at the start."""
    is_settled: bool = msgspec.field(default=False, name="has_journal")
    """Whether the registrations up to `arrival` were settled. If not, the run starts at the beginning."""


class CancelledEvents:
    def __init__(
        self,
        ports: Ports,
        signer: Signer,
        event_cache: EventCache,
        system_commands: SystemCommands,
        retries: Retries,
        reactions: ReactionStore,
    ) -> None:
        self._ports = ports
        self._event_cache = event_cache
        self._commands = system_commands
        self._records = RecordStore(ports.documents, signer, ports.entropy, "event_settlement", Settlement)
        self.work = DueWork(
            WorkKind.CANCELLED_EVENT, self._records, self._settle_page, retries, concurrency=1
        )
        self.reaction = Reaction(ReactionName.CANCELLED_EVENTS, reactions, _cancelled_event, self._schedule)

    async def _schedule(self, organizer: str, event: str) -> None:
        now_ms = self._ports.clock.now_ms()
        await self._records.add(
            self._records.new(organizer, event, Settlement(), now_ms, event=event, due_ms=now_ms)
        )
        self.work.wake()

    async def _settle_page(self, record: Record[Settlement]) -> None:
        """Settle the next page of registrations."""
        queries = self._ports.queries
        await queries.sync_reads()  # a former database primary may lack the event or its newest orders
        if await queries.event(record.id) is None:
            await self._records.remove(record.document.organizer, record.id)
            return
        cached_event = await self._event_cache.latest(record.id)
        after = record.value.arrival if record.value.is_settled else -1
        page = await queries.registrations(Filter(record.id), after, limits.JOB_CHUNK)
        unpaid = [
            registration
            for registration in page
            if account_of(cached_event.event.spec, registration).due_minor()
        ]
        await settle_accounts(self._commands, cached_event, unpaid, "cancelled event")
        if page:
            progress = Settlement(page[-1].arrival, is_settled=True)
            await self._records.change(record, progress, due_ms=self._ports.clock.now_ms())
        else:
            await self._records.change(record, Settlement(), due_ms=_NEVER)


async def settle_accounts(
    commands: SystemCommands, cached_event: CachedEvent, registrations: Sequence[Registration], purpose: str
) -> None:
    """Submit a `SettleAccount` for each registration. Raises `Problem` if one is not decided in time."""
    submissions = (
        commands.submit_named(cached_event, SettleAccount(order.id), purpose, f"{order.id}/{order.version}")
        for order in registrations
    )
    if None in await asyncio.gather(*submissions):
        raise Problem("overloaded")


def _cancelled_event(numbered: NumberedFact) -> str | None:
    return numbered.fact.event if numbered.fact.kind is FactKind.EVENT_CANCELLED else None
