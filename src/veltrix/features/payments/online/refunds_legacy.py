"""Handles online refunds that failed under the business rules of release 0.7.0 or older.

Those rules did not mark a failure in the registration: the money just became refundable again, and only the
payment's record shows the failure. Such a refund must not be sent again automatically. Once the event runs on
newer rules, the failure is added to the registration's account (its list of payments and refunds).

One payment can cover several registrations. Each has a share, and `share.line` has its amounts: `held_minor`
has not been refunded yet. Of that, `automatic_minor` is due for an automatic refund, and `undecided_minor`
awaits the organizer's decision.
"""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import UNSET

from veltrix.domain.accounts.account import MoneySource, RefundStatus
from veltrix.domain.money.orders import refund_id
from veltrix.domain.orders.registration import Registration
from veltrix.domain.values import replace
from veltrix.features.payments.online.records import OnlineRefund, PaymentRecord, Submit, payment_command_id
from veltrix.features.payments.online.refund_commands import begin_command, end_command
from veltrix.features.payments.online.shares import PaymentShare, PaymentShareLookup
from veltrix.foundation.records.bookings import RebookingRecord
from veltrix.foundation.records.store import Record, RecordStore


class LegacyFailures:
    """Handles failed refunds that are missing from the registration's account."""

    def __init__(
        self, shares: PaymentShareLookup, rebookings: RecordStore[RebookingRecord], submit: Submit
    ) -> None:
        self._shares = shares
        self._rebookings = rebookings
        self._submit = submit

    async def follow_rebookings(self, share: PaymentShare) -> PaymentShare:
        """Return the share that has the money now. Legacy rebookings moved all of it, even owed refunds."""
        visited = set[str]()
        while not share.line.held_minor and share.registration.id not in visited:
            visited.add(share.registration.id)
            account = share.registration.account
            if account is not UNSET and account.rebooked is not None:
                break  # the account records the rebooking, so it is not a legacy one
            rebooking = await self._rebookings.get(share.event.organizer, share.registration.id)
            if rebooking is not None and rebooking.value.registration:
                successor = await self._shares.load(rebooking.value.registration, share.line.payment.id)
                share = successor or share
        return share

    async def record_failure(
        self, record: Record[PaymentRecord], refund: OnlineRefund, share: PaymentShare, owed_minor: int
    ) -> bool:
        """Record a failure in the registration's account without a mail.

        This takes two commands: one begins the refund, and one ends it as failed. After a crash between them,
        the account lists the refund as being sent, and the next call completes it.

        Return whether `share` may now be outdated.
        """
        if not (owed_minor or share.has_refund(refund.id, RefundStatus.SENDING)):
            return False
        registration = share.registration
        begin = replace(
            begin_command(record, refund, registration),
            amount_minor=owed_minor,
            owed_only=owed_minor <= share.line.automatic_minor,
        )
        decided = await self._submit(record, begin, f"{refund.id}/enter/{registration.version}")
        if decided is not None and not decided.is_accepted:
            return False  # the money has just moved, and that change triggers another check of the payment
        if decided is not None:
            end = replace(end_command(record, refund, registration, RefundStatus.FAILED), announced=True)
            decided = await self._submit(record, end, f"{refund.id}/entered")
        if decided is not None:
            record.value.note_decision(decided)
        return True


def is_failure_recorded(share: PaymentShare, refund: OnlineRefund) -> bool:
    """Whether the registration's account lists the refund as failed.

    If the failure was submitted before the upgrade from release 0.7.0 but decided after it, the refund's id
    there is derived from the command id.
    """
    command = payment_command_id(share.event, share.line.payment.id, f"{refund.id}/failed")
    return any(share.has_refund(name, RefundStatus.FAILED) for name in (refund.id, refund_id(command)))


def still_owed_minor(share: PaymentShare, failures: Sequence[OnlineRefund]) -> int:
    """Return the amount still owed for failed refunds that are missing from the registration's account.

    Later manual refunds are subtracted, so that money which became owed afterwards is not attributed to the
    failures.
    """
    payment_id = share.line.payment.id
    since_ms = min(refund.at_ms for refund in failures)
    manually_refunded_minor = sum(
        part.amount_minor
        for refund in share.refunds.values()
        if refund.status is RefundStatus.SENT and refund.reference != payment_id and refund.at_ms >= since_ms
        for part in refund.parts
        if part.payment == payment_id
    )
    failed_minor = sum(refund.amount_minor for refund in failures)
    not_marked_failed_minor = share.line.automatic_minor + share.line.undecided_minor
    return max(0, min(not_marked_failed_minor, failed_minor - manually_refunded_minor))


def too_late_minor(share: PaymentShare) -> int:
    """Return the amount to refund of a payment that just arrived for tickets that no longer exist.

    A registration without an account (from release 0.7.0 or older) does not mark that money as owed.
    """
    return share.line.held_minor if share.registration.account is UNSET else share.line.automatic_minor


def legacy_online_payment_ids(registration: Registration) -> set[str]:
    """Return the ids of the online payments of a registration that has no account yet."""
    money = () if registration.payment is UNSET else registration.payment.money or ()
    return {part.reference for part in money if part.source is MoneySource.PROVIDER}
