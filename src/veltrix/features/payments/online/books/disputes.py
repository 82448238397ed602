"""Records a chargeback in the registrations that an online payment paid for, and queues webhooks.

When a buyer disputes a payment, the provider withdraws the money from the organizer. That money must not be
refunded as well, so it is deducted from ("offset" against) what the registrations have received. Suppose €50
paid for two registrations, and €20 is owed back because one was cancelled. A chargeback of €50 offsets that
€20 at once. The other €30 still pays for a ticket, and is offset only if the organizer loses the dispute.

The commands carry totals rather than differences, and each recorded change triggers another check. So the
registrations converge on the provider's state, even if commands are repeated or delayed.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from copy import deepcopy

from msgspec import UNSET

from veltrix.domain.accounts.account import Dispute, MoneySource, Pot, RefundStatus
from veltrix.domain.accounts.amounts import take_in_order
from veltrix.domain.commands import RecordDispute
from veltrix.domain.money.day_refunds import is_cancelled_midway
from veltrix.domain.orders.registration import SEATED
from veltrix.domain.statement import payable_minor, statement_of
from veltrix.features.payments.online.records import PaymentRecord, Submit
from veltrix.features.payments.online.shares import PaymentShare
from veltrix.formats.encoding.change_webhooks import ChangeData, ChangeKind, PublicDispute
from veltrix.foundation.records.record_webhooks import RecordWebhooks
from veltrix.foundation.records.store import Record
from veltrix.ports.errors import Unavailable


class Disputes:
    def __init__(self, submit: Submit, webhooks: RecordWebhooks) -> None:
        self._submit = submit
        self._webhooks = webhooks

    async def process(
        self, record: Record[PaymentRecord], shares: Mapping[str, PaymentShare]
    ) -> PaymentRecord:
        """Process the dispute, and return the payment to store.

        `shares` has each registration's part of the payment, by registration id. If the returned payment
        differs from the stored one, the caller must reload them.
        """
        if record.value.dispute_status is None and record.value.dispute == record.value.announced_dispute:
            return record.value  # there is no dispute, and no change to announce
        draft = Record(deepcopy(record.value), record.document)
        await self._queue_webhook(draft)
        payment = draft.value
        is_lost = payment.withdrawn_minor > 0 and not payment.has_open_dispute
        await self._record_chargeback(draft, shares, is_lost=is_lost)
        payment.has_unpaid_tickets = is_lost and any(map(_has_unpaid_tickets, shares.values()))
        return payment

    async def _queue_webhook(self, draft: Record[PaymentRecord]) -> None:
        """Queue a webhook if the dispute has changed since the last webhook.

        `payment.dispute` is the pair (is disputed, amount withdrawn). The `announced_*` fields remember the
        pair and the provider's status from the previous call.
        """
        payment = draft.value
        document = draft.document
        status = draft.value.dispute_status
        has_status_changed = payment.announced_status is not None and payment.announced_status != status
        if payment.dispute != payment.announced_dispute or has_status_changed:
            was_disputed, _ = payment.announced_dispute
            is_new = payment.disputed and not was_disputed
            kind = ChangeKind.DISPUTE_OPENED if is_new else ChangeKind.DISPUTE_CHANGED
            dispute = PublicDispute(
                draft.id, payment.registration, *payment.dispute, payment.currency, status
            )
            data = ChangeData(document.organizer, document.event, dispute=dispute)
            await self._webhooks.queue(kind, draft.id, f"{payment.dispute_changes} {payment.dispute}", data)
            payment.dispute_changes += 1
        payment.announced_dispute, payment.announced_status = payment.dispute, payment.reported_status

    async def _record_chargeback(
        self, draft: Record[PaymentRecord], shares: Mapping[str, PaymentShare], *, is_lost: bool
    ) -> None:
        """Submit the withdrawn and offset totals to each registration in which they differ.

        `is_old_dispute` marks a dispute from before the business rules could record chargebacks. The
        organizer may have entered it as a manual refund, which must not count twice.
        """
        payment = draft.value
        manually_refunded_minor = (
            sum(map(_refunded_by_hand_minor, shares.values())) if payment.is_old_dispute else 0
        )
        withdrawn_minor = max(0, payment.withdrawn_minor - manually_refunded_minor)
        offsets = _offsets(withdrawn_minor, shares, is_lost=is_lost)
        for registration_id, share in shares.items():
            dispute = _dispute_of(share)
            # The withdrawal is recorded once, in the registration for which the payment was started.
            totals = (
                withdrawn_minor if registration_id == payment.registration else 0,
                offsets[registration_id],
            )
            if totals != (dispute.withdrawn_minor, dispute.offset_minor):
                # The key makes a retry idempotent. With the version in it, earlier totals can be set again.
                command_key = f"dispute/{registration_id}/{share.registration.version}/{totals}"
                decided = await self._submit(
                    draft, RecordDispute(registration_id, draft.id, *totals, is_lost), command_key
                )
                if decided is None:
                    raise Unavailable("the chargeback is not recorded yet")
                payment.note_decision(decided)


def _offsets(withdrawn_minor: int, shares: Mapping[str, PaymentShare], *, is_lost: bool) -> Counter[str]:
    """Allocate a chargeback to registrations: first to existing offsets, then to refundable money, and, if
    the dispute is lost, to the money that pays for tickets.
    """
    existing_offsets, refundable, paid_for_tickets = [], [], []
    for registration_id, share in shares.items():
        # Money that pays for nothing: it is owed back, or the organizer may still refund it.
        refundable_minor = share.line.owed_minor + share.line.undecided_minor
        existing_offsets.append((registration_id, _dispute_of(share).offset_minor))
        refundable.append((registration_id, refundable_minor))
        paid_for_tickets.append((registration_id, share.unsent_minor - refundable_minor if is_lost else 0))
    offsets = Counter[str]()
    for registration_id, part_minor in take_in_order(
        withdrawn_minor, [*existing_offsets, *refundable, *paid_for_tickets]
    ):
        offsets[registration_id] += part_minor
    return offsets


def _dispute_of(share: PaymentShare) -> Dispute:
    """Return what the registration has recorded about this payment's chargeback; all zero if nothing."""
    account = share.registration.account
    payment_id = share.line.payment.id
    disputes = () if account is UNSET else account.disputes
    return next((dispute for dispute in disputes if dispute.payment == payment_id), Dispute(payment_id))


def _refunded_by_hand_minor(share: PaymentShare) -> int:
    """Return how much of this payment the organizer has entered as refunded outside the provider."""
    return sum(
        part.amount_minor
        for refund in share.refunds.values()
        if refund.source is MoneySource.BY_HAND and refund.status is RefundStatus.SENT
        for part in refund.parts
        if part.payment == share.line.payment.id
    )


def _has_unpaid_tickets(share: PaymentShare) -> bool:
    """Whether a chargeback left tickets unpaid, including past days of a cancelled course."""
    registration = share.registration
    offset_funds = _dispute_of(share).parts
    # When a course is cancelled midway, its past days must still be paid.
    if offset_funds and is_cancelled_midway(share.event) and registration.status in SEATED:
        return payable_minor(registration) > 0 or any(part.pot is Pot.FEE for part in offset_funds)
    return bool(offset_funds and statement_of(share.event, registration).due_minor)
