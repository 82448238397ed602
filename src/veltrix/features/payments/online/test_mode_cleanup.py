"""Deletes the tickets bought in test mode (without real money) once the organizer switches to another payment
account.

The switch calls `schedule_deletion`, which marks each test payment as due for the background worker. The
worker then calls `delete`. The payment's record is deleted after its registrations, so after a crash in
between it is still due, and the worker tries again.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import suppress
from typing import Final

from veltrix.domain.commands import ClosePayment, EndTestMode
from veltrix.domain.money.orders import transferred_registration_ids
from veltrix.features.payments.online.records import PaymentRecord, Stage, Submit
from veltrix.features.payments.online.test_mode_provider import BuiltInTestProvider
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.ports.errors import Rejected
from veltrix.ports.payment_provider import ProviderPaymentState
from veltrix.ports.system import Clock

_RETRY_DELAY_MS: Final = 2_000


class TestModeCleanup:
    def __init__(
        self,
        records: RecordStore[PaymentRecord],
        test_provider: BuiltInTestProvider,
        submit: Submit,
        clock: Clock,
    ) -> None:
        self._records = records
        self._test_provider = test_provider
        self._submit = submit
        self._clock = clock

    async def count(self, organizer: str) -> int:
        """Return the number of registrations that were paid in test mode."""
        return len(
            {
                record.value.registration
                async for record in self._scan_test_payments(organizer)
                if record.value.stage is Stage.PAID
            }
        )

    async def schedule_deletion(self, organizer: str) -> None:
        """Schedule all test payments for deletion.

        Payments that start concurrently are deleted when they become due.
        """
        async for record in self._scan_test_payments(organizer):
            await self._records.make_due(record, self._clock.now_ms())

    async def delete(self, record: Record[PaymentRecord]) -> Record[PaymentRecord]:
        """Delete what was bought with a payment, and then the payment.

        `_submit` derives a command's id from its last argument, so a retry executes nothing twice. It returns
        None if the command has no result yet.
        """
        # A payment for several dates of a series has their registration ids as the keys of `dates`.
        registration_ids = [*record.value.dates] or [record.value.registration]
        payment = record.value
        if payment.stage in (Stage.WAITING, Stage.OPEN):
            with suppress(Rejected):  # it was never opened
                await self._test_provider.end(record.id, ProviderPaymentState.CLOSED)
            for registration_id in registration_ids:
                if not await self._submit(
                    record, ClosePayment(registration_id, record.id), f"closed/{registration_id}"
                ):
                    return await self._retry_later(record)
        while registration_ids:
            deleted_id = registration_ids.pop()
            result = await self._submit(record, EndTestMode(deleted_id), f"practice/{deleted_id}")
            if result is None:
                return await self._retry_later(record)
            # Also delete the registrations to which tickets were transferred.
            deleted = result.registration
            if deleted is not None:
                registration_ids += transferred_registration_ids(deleted)
        await self._records.remove(record.document.organizer, record.id)
        return record

    async def _retry_later(self, record: Record[PaymentRecord]) -> Record[PaymentRecord]:
        due_ms = self._clock.now_ms() + _RETRY_DELAY_MS
        return await self._records.change(record, record.value, due_ms=due_ms) or record

    async def _scan_test_payments(self, organizer: str) -> AsyncIterator[Record[PaymentRecord]]:
        async for record in self._records.scan(organizer):
            if record.value.in_test_mode:
                yield record
