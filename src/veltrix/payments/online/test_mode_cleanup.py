"""Deletes the tickets bought in practice mode (without real money) once the organizer switches to another
provider account.

Each practice payment knows its registrations. The switch makes the payment due, and the payment is deleted
last, so a crash in between leaves it due for another attempt.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import suppress
from typing import Final

from veltrix.domain.commands import ClosePayment, EndTestMode
from veltrix.domain.money.orders import transferred_registration_ids
from veltrix.payments.online.records import PaymentRecord, Stage, Submit
from veltrix.payments.online.test_mode_provider import BuiltInTestProvider
from veltrix.ports.errors import Rejected
from veltrix.ports.payment_provider import ProviderPaymentState
from veltrix.ports.system import Clock
from veltrix.records.store import Record, RecordStore

_SOON_MS: Final = 2_000


class TestModeCleanup:
    """Counts them, and deletes them."""

    def __init__(
        self, records: RecordStore[PaymentRecord], practice: BuiltInTestProvider, submit: Submit, clock: Clock
    ) -> None:
        self._records = records
        self._practice = practice
        self._submit = submit
        self._clock = clock

    async def count(self, organizer: str) -> int:
        """How many registrations were paid in practice."""
        return len(
            {each.value.registration async for each in self._of(organizer) if each.value.stage is Stage.PAID}
        )

    async def end(self, organizer: str) -> None:
        """Have them deleted soon. Payments that are begun at this moment are found when they are due."""
        async for each in self._of(organizer):
            found: Record[PaymentRecord] | None = each
            while found and not await self._records.change(found, found.value, due_ms=self._clock.now_ms()):
                found = await self._records.get(organizer, each.id)  # somebody has just worked on it

    async def delete(self, record: Record[PaymentRecord]) -> Record[PaymentRecord]:
        """Delete what was bought with a payment, and then the payment."""
        bought, value = [*record.value.dates] or [record.value.registration], record.value
        if value.stage in (Stage.WAITING, Stage.OPEN):
            with suppress(Rejected):  # it was never opened
                await self._practice.end(record.id, ProviderPaymentState.CLOSED)
            for each in bought:
                if not await self._submit(record, ClosePayment(each, record.id), f"closed/{each}"):
                    return await self._again(record)
        while bought:
            identity = bought.pop()
            settled = await self._submit(record, EndTestMode(identity), f"practice/{identity}")
            if settled is None:
                return await self._again(record)
            deleted = None if settled.own is None else settled.own.fact.registration
            bought += [] if deleted is None else transferred_registration_ids(deleted)
        await self._records.remove(record.document.organizer, record.id)
        return record

    async def _again(self, record: Record[PaymentRecord]) -> Record[PaymentRecord]:
        due_ms = self._clock.now_ms() + _SOON_MS
        return await self._records.change(record, record.value, due_ms=due_ms) or record

    async def _of(self, organizer: str) -> AsyncIterator[Record[PaymentRecord]]:
        async for each in self._records.scan(organizer):
            if each.value.practice:
                yield each
