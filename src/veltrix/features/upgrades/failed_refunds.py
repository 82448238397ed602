"""Handles online refunds that failed under the business rules of release 0.7.0 or older.

Those rules did not mark a failure in the registration: the money just became refundable again, and only the
payment's record shows the failure. Such a refund must not be sent again automatically. The payment's
next check adds the failure to the registration's account (its list of payments and refunds).

One payment can cover several registrations. Each has a share, and `share.line` has its amounts: `held_minor`
has not been refunded yet. Of that, `automatic_minor` is due for an automatic refund, and `undecided_minor`
awaits the organizer's decision.
"""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import UNSET

from veltrix.domain.accounts.account import RefundStatus
from veltrix.domain.values import replace
from veltrix.features.payments.online.records import OnlineRefund, PaymentRecord, Submit
from veltrix.features.payments.online.refund_commands import begin_command, end_command
from veltrix.features.payments.online.shares import PaymentShare, PaymentShareLookup
from veltrix.foundation.records.bookings import RebookingRecord
from veltrix.foundation.records.store import Record, RecordStore


class UnrecordedFailureRepair:
    """Handles failed refunds that are missing from the registration's account."""

    def __init__(
        self, shares: PaymentShareLookup, rebookings: RecordStore[RebookingRecord], submit: Submit
    ) -> None:
        self._shares = shares
        self._rebookings = rebookings
        self._submit = submit

    async def follow_rebookings(self, share: PaymentShare) -> PaymentShare:
        """Return the share that has the money now. Old rebookings moved all of it, even owed refunds."""
        visited = set[str]()
        while not share.line.held_minor and share.registration.id not in visited:
            visited.add(share.registration.id)
            account = share.registration.account
            if account is not UNSET and account.rebooked is not None:
                break  # the account records the rebooking, so it is not an old one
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
        if not owed_minor:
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

    def still_owed_minor(self, share: PaymentShare, failures: Sequence[OnlineRefund]) -> int:
        """Return the amount still owed for failed refunds that are missing from the registration's account.

        Later manual refunds are subtracted, so that money which became owed afterwards is not attributed to
        the failures.
        """
        payment_id = share.line.payment.id
        since_ms = min(refund.at_ms for refund in failures)
        manually_refunded_minor = sum(
            part.amount_minor
            for refund in share.refunds.values()
            if refund.status is RefundStatus.SENT
            and refund.reference != payment_id
            and refund.at_ms >= since_ms
            for part in refund.parts
            if part.payment == payment_id
        )
        failed_minor = sum(refund.amount_minor for refund in failures)
        not_marked_failed_minor = share.line.automatic_minor + share.line.undecided_minor
        return max(0, min(not_marked_failed_minor, failed_minor - manually_refunded_minor))
