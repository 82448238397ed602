"""Decides when an online payment must be checked for refunds to send.

The usual trigger is a fact, the notification that a registration has changed. In case that notification is
lost, a check is also scheduled for a minute after each command that may make money refundable.
"""

from __future__ import annotations

from collections.abc import Set
from typing import Final

from msgspec import UNSET

from veltrix.domain.accounts.account import Account, MoneySource, Pot, RefundStatus
from veltrix.domain.orders.registration import PaymentState, Registration
from veltrix.observability.logging import get_logger
from veltrix.payments.online.records import PaymentRecord
from veltrix.payments.online.refunds_legacy import legacy_online_payment_ids
from veltrix.ports.errors import PortError
from veltrix.ports.system import Clock
from veltrix.records.store import RecordStore

_log = get_logger("registration")

_CHECK_AFTER_MS: Final = 60_000
_NO_PAYMENTS: Final = frozenset[str]()


class RefundChecks:
    """Schedules payments for a check by `OnlinePayments`."""

    def __init__(self, records: RecordStore[PaymentRecord], clock: Clock) -> None:
        self._records = records
        self._clock = clock

    async def expect_refund(self, organizer: str, registration: Registration, told: bool) -> None:
        """Schedule a check of the registration's online payments in a minute.

        `told` means that the buyer gets one mail about the whole booking, so the refund needs no mail.
        """
        account = registration.account
        due_ms = self._clock.now_ms() + _CHECK_AFTER_MS
        if account is UNSET:  # no `Account`, as in data from older releases
            payment_ids = legacy_online_payment_ids(registration)
        else:
            payment_ids = _filter_online_payments(account, {funds.payment for funds in account.funds})
        try:
            for payment_id in sorted(payment_ids):
                # Keep a check that is scheduled sooner (0 means none). Retry after a concurrent change.
                while (record := await self._records.get(organizer, payment_id)) is not None:
                    is_due_in_time = 0 < record.document.due_ms <= due_ms
                    if told and registration.id not in record.value.told:
                        record.value.told.append(registration.id)  # suppresses the refund's mail
                    elif is_due_in_time:
                        break
                    next_check_ms = record.document.due_ms if is_due_in_time else due_ms
                    if await self._records.change(record, record.value, due_ms=next_check_ms) is not None:
                        break
        except PortError as error:  # the fact or a later poll still triggers the refund
            _log.warning("refund_not_expected", registration=registration.id, error=str(error))


def payments_to_check(registration: Registration) -> Set[str]:
    """Return the ids of the online payments with money that is owed, charged back, or in a failed refund.

    Every process calls this for every fact, so it avoids the cost of building a `Statement`.
    """
    account = registration.account
    if account is UNSET:  # no `Account`, as in data from older releases
        is_owed = registration.payment_state() is PaymentState.REFUND_OWED
        return legacy_online_payment_ids(registration) if is_owed else _NO_PAYMENTS
    payment_ids = {funds.payment for funds in account.funds if funds.pot is Pot.OWED}
    for dispute in account.disputes:
        payment_ids.add(dispute.payment)
    for refund in account.refunds:
        if refund.status is RefundStatus.FAILED:
            payment_ids.update(part.payment for part in refund.parts)
    return _filter_online_payments(account, payment_ids) if payment_ids else _NO_PAYMENTS


def _filter_online_payments(account: Account, payment_ids: Set[str]) -> set[str]:
    return {paid.id for paid in account.payments if paid.source is MoneySource.PROVIDER} & payment_ids
