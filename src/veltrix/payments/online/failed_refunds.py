"""Computes how much of an online payment's failed refunds is still owed.

The amount shrinks when the money pays for something else, moves with a rebooking, or is refunded in another
way. A `PaymentShare` is the payment's money in one registration.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from veltrix.domain.accounts.amounts import take_in_order
from veltrix.domain.orders.registration import RegistrationStatus
from veltrix.payments.online.holdings import HoldingLookup, PaymentShare
from veltrix.payments.online.records import OnlineRefund, PaymentRecord
from veltrix.payments.online.refunds_legacy import LegacyFailures, is_failure_recorded, still_owed_minor
from veltrix.payments.online.unresolved_refunds import UnresolvedRefundIndex
from veltrix.ports.payment_provider import RefundState
from veltrix.records.store import Record


@dataclass(slots=True)
class FailedRefund:
    """A failed refund, and the holding that now contains its money."""

    refund: OnlineRefund
    holding: PaymentShare
    is_legacy: bool
    """Whether the refund failed in release 0.7.0 or older, which did not record failures in the registration.

    `holding.line.failed_minor` then excludes the refund.
    """
    owed_minor: int = 0

    @property
    def is_open(self) -> bool:
        """Whether money is still owed, or the organizer has yet to acknowledge a failure that left no
        debt.
        """
        return self.owed_minor > 0 or (self.refund.nothing_owed and not self.refund.seen)

    @property
    def is_settled(self) -> bool:
        """Whether nothing is left to do.

        A legacy failure is not settled while its registration is on hold and has none of the payment's money:
        after a change of date, the money may still arrive.
        """
        is_on_hold = self.holding.registration.status is RegistrationStatus.HELD
        return not self.is_open and not (self.is_legacy and is_on_hold and not self.holding.line.held_minor)


class FailedRefunds:
    def __init__(
        self, holdings: HoldingLookup, legacy: LegacyFailures, unresolved: UnresolvedRefundIndex
    ) -> None:
        self.holdings = holdings
        self.legacy = legacy
        self.unresolved = unresolved

    async def for_payment(
        self, record: Record[PaymentRecord], loaded: Mapping[str, PaymentShare] | None = None
    ) -> list[FailedRefund]:
        """Return the payment's failed refunds, newest first. Holdings in `loaded` are not read again."""
        failures = []
        holdings = dict(loaded or {})
        for refund in reversed(record.value.refunds):
            if refund.state is not RefundState.FAILED:
                continue
            holding = holdings.get(refund.registration) or await self.holdings.load(
                refund.registration, record.id
            )
            if holding is None:
                continue
            holdings[refund.registration] = holding
            may_be_owed = refund.recorded and not refund.seen and not refund.nothing_owed
            if may_be_owed and not is_failure_recorded(holding, refund):
                holding = await self.legacy.follow_rebookings(holding)
                holding = holdings.setdefault(holding.registration.id, holding)
            is_legacy = may_be_owed and not is_failure_recorded(holding, refund)
            failures.append(FailedRefund(refund, holding, is_legacy))
        for holding in holdings.values():
            _assign_owed(holding, [failure for failure in failures if failure.holding is holding])
        return failures


def _assign_owed(holding: PaymentShare, failures: list[FailedRefund]) -> None:
    """Set `owed_minor` of each failure to its share of what the holding still owes."""
    recorded_failures = [failure for failure in failures if is_failure_recorded(holding, failure.refund)]
    _distribute_owed(
        holding.line.failed_minor,
        [failure for failure in recorded_failures if not failure.refund.nothing_owed],
    )
    if legacy := [failure for failure in failures if failure.is_legacy]:
        _distribute_owed(still_owed_minor(holding, [failure.refund for failure in legacy]), legacy)
    for failure in failures:
        if not failure.refund.recorded and not failure.refund.seen:  # the payment is in no registration
            failure.owed_minor = failure.refund.amount_minor


def _distribute_owed(owed_minor: int, failures: list[FailedRefund]) -> None:
    for index, part_minor in take_in_order(
        owed_minor, enumerate(failure.refund.amount_minor for failure in failures)
    ):
        failures[index].owed_minor = part_minor
