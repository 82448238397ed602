"""Computes how much a buyer is still owed after refunds of an online payment have failed.

For example, a refund of €30 fails, so €30 are owed. If €10 of that money then pay for an add-on, €20 remain.
The debt also shrinks when the organizer repays it in another way.

One payment can cover several registrations, so the debt is computed per `PaymentShare`: the payment's money
in one registration, whose amounts are in `share.line`.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from copy import deepcopy
from dataclasses import dataclass
from typing import Protocol

from veltrix.domain.accounts.account import MoneySource, RefundStatus
from veltrix.domain.accounts.amounts import take_in_order
from veltrix.domain.money.orders import refund_id
from veltrix.domain.orders.registration import RegistrationStatus
from veltrix.features.payments.online.records import OnlineRefund, PaymentRecord, payment_command_id
from veltrix.features.payments.online.shares import PaymentShare, PaymentShareLookup
from veltrix.features.payments.online.unresolved_refunds import UnresolvedRefundIndex
from veltrix.formats.encoding.change_webhooks import ChangeData, ChangeKind, PublicRefund
from veltrix.formats.encoding.public_facts import public_registration
from veltrix.foundation.records.record_webhooks import RecordWebhooks
from veltrix.foundation.records.store import Record
from veltrix.foundation.web.links import Links
from veltrix.ports.payment_provider import RefundState


@dataclass(slots=True)
class FailedRefund:
    """A failed refund, and how much of it is still owed."""

    refund: OnlineRefund
    share: PaymentShare
    """The share of the payment that now contains the refund's money."""
    is_unrecorded: bool
    """Whether only the payment's record shows the failure, and not yet the registration's account.

    `share.line.failed_minor` then excludes the refund.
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

        An unrecorded failure is not settled while its registration is on hold and has none of the payment's
        money: after a change of date, the money may still arrive.
        """
        is_on_hold = self.share.registration.status is RegistrationStatus.HELD
        return not self.is_open and not (self.is_unrecorded and is_on_hold and not self.share.line.held_minor)


class UnrecordedFailures(Protocol):
    """Implemented by `upgrades.failed_refunds.UnrecordedFailureRepair`."""

    async def follow_rebookings(self, share: PaymentShare) -> PaymentShare:
        """Return the share that has the money now."""

    def still_owed_minor(self, share: PaymentShare, failures: Sequence[OnlineRefund]) -> int:
        """Return the amount still owed for these failures."""

    async def record_failure(
        self, record: Record[PaymentRecord], refund: OnlineRefund, share: PaymentShare, owed_minor: int
    ) -> bool:
        """Add a failure to the registration's account, and return whether `share` may now be outdated."""


class FailedRefunds:
    def __init__(
        self, shares: PaymentShareLookup, unrecorded: UnrecordedFailures, unresolved: UnresolvedRefundIndex
    ) -> None:
        self.shares = shares
        self.unrecorded = unrecorded
        self.unresolved = unresolved

    async def for_payment(
        self, record: Record[PaymentRecord], loaded: Mapping[str, PaymentShare] | None = None
    ) -> list[FailedRefund]:
        """Return the payment's failed refunds, newest first.

        `loaded` has the shares that the caller has already read, by registration id.
        """
        failures = []
        shares = dict(loaded or {})
        for refund in reversed(record.value.refunds):
            if refund.state is not RefundState.FAILED:
                continue
            share = shares.get(refund.registration) or await self.shares.load(refund.registration, record.id)
            if share is None:
                continue
            shares[refund.registration] = share
            # `recorded`: the payment was credited to a registration. `seen`: the failure has been resolved.
            may_be_owed = refund.recorded and not refund.seen and not refund.nothing_owed
            if may_be_owed and not _is_failure_recorded(share, refund):
                # The registration does not list the failure, and its money may have moved to another date.
                share = await self.unrecorded.follow_rebookings(share)
                share = shares.setdefault(share.registration.id, share)
            is_unrecorded = may_be_owed and not _is_failure_recorded(share, refund)
            failures.append(FailedRefund(refund, share, is_unrecorded))
        for share in shares.values():
            self._assign_owed(share, [failure for failure in failures if failure.share is share])
        return failures

    def _assign_owed(self, share: PaymentShare, failures: list[FailedRefund]) -> None:
        """Divide the debt of one payment share among its failed refunds, by setting their `owed_minor`."""
        recorded_failures = [failure for failure in failures if _is_failure_recorded(share, failure.refund)]
        _distribute_owed(
            share.line.failed_minor,
            [failure for failure in recorded_failures if not failure.refund.nothing_owed],
        )
        unrecorded = []
        for failure in failures:
            if failure.is_unrecorded and share.has_refund(failure.refund.id, RefundStatus.SENDING):
                # The failure is being recorded, so its money is set aside for a moment.
                failure.owed_minor = share.refunds[failure.refund.id].amount_minor
            elif failure.is_unrecorded:
                unrecorded.append(failure)
        if unrecorded:
            refunds = [failure.refund for failure in unrecorded]
            _distribute_owed(self.unrecorded.still_owed_minor(share, refunds), unrecorded)
        for failure in failures:
            # Money that was never credited to a registration cannot be spent, so all of it stays owed.
            if not failure.refund.recorded and not failure.refund.seen:
                failure.owed_minor = failure.refund.amount_minor


def _is_failure_recorded(share: PaymentShare, refund: OnlineRefund) -> bool:
    """Whether the registration's account lists the refund as failed.

    If the failure's command named no refund, the refund's id there is derived from the command id.
    """
    command = payment_command_id(share.event, share.line.payment.id, f"{refund.id}/failed")
    return any(share.has_refund(name, RefundStatus.FAILED) for name in (refund.id, refund_id(command)))


def _distribute_owed(owed_minor: int, failures: list[FailedRefund]) -> None:
    """Assign the debt to the failures in list order, each up to the amount of its refund."""
    for index, part_minor in take_in_order(
        owed_minor, enumerate(failure.refund.amount_minor for failure in failures)
    ):
        failures[index].owed_minor = part_minor


async def announce_failures(
    webhooks: RecordWebhooks, links: Links, record: Record[PaymentRecord], shares: Mapping[str, PaymentShare]
) -> PaymentRecord:
    """Queue the webhooks of failed refunds that no fact reports, and return the payment to store."""
    payment = deepcopy(record.value)
    for refund in payment.refunds:
        if refund.is_unannounced and (share := shares.get(refund.registration)):
            registration = public_registration(share.registration, links.base_url)
            data = ChangeData(record.document.organizer, share.event.id, registration)
            data.refund = PublicRefund(
                refund.id, refund.amount_minor, payment.currency, MoneySource.PROVIDER.value, [record.id]
            )
            await webhooks.queue(ChangeKind.REFUND_FAILED, refund.id, "", data)
            refund.is_unannounced = False
    return payment
