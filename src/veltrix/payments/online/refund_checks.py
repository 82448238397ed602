"""Schedules a check of online payments before a command that may make them refundable."""

from __future__ import annotations

from typing import Final

from msgspec import UNSET

from veltrix.domain.registration import MoneySource, Registration
from veltrix.observability.logging import get_logger
from veltrix.payments.online.records import PaymentRecord
from veltrix.ports.errors import PortError
from veltrix.ports.system import Clock
from veltrix.records.store import RecordStore

_log = get_logger("registration")

_SURELY_MS: Final = 60_000


class RefundChecks:
    """Makes payments due; `OnlinePayments` then checks them."""

    def __init__(self, records: RecordStore[PaymentRecord], clock: Clock) -> None:
        self._records = records
        self._clock = clock

    async def expect_refund(self, organizer: str, registration: Registration, told: bool) -> None:
        """Look at the payments that a registration has money of in a minute, in case the command's fact is
        lost. `told`: there is a mail about the refund already."""
        money = () if registration.payment is UNSET else registration.payment.money or ()
        due_ms = self._clock.now_ms() + _SURELY_MS
        try:
            for payment in {each.reference for each in money if each.source is MoneySource.PROVIDER}:
                while (found := await self._records.get(organizer, payment)) is not None:
                    soon, known = 0 < found.document.due_ms <= due_ms, registration.id in found.value.told
                    if soon and (known or not told):
                        break
                    if told and not known:
                        found.value.told.append(registration.id)
                    next_ms = found.document.due_ms if soon else due_ms
                    if await self._records.change(found, found.value, due_ms=next_ms) is not None:
                        break
        except PortError as error:  # a look every one or two days finds it, too
            _log.warning("refund_not_expected", registration=registration.id, error=str(error))
