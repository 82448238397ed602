"""Tracks the online payments that need the organizer's attention.

A buyer may dispute a payment, a refund may fail, or a refund may wait because the organizer's balance at the
provider is too low. After working on a paid payment, the background worker calls
`PaymentProblemIndex.update`. If a refund of €20 has failed, for example, the payment is then listed until the
organizer sends the refund again or dismisses the problem, perhaps after repaying it in cash. Amounts named
`_minor` are in cents or the like.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from copy import deepcopy
from dataclasses import dataclass
from typing import Final

import msgspec

from veltrix.domain.accounts.account import MoneySource
from veltrix.domain.commands import RecordRefund
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Event, EventStatus
from veltrix.domain.orders.registration import Registration
from veltrix.domain.statement import if_decided, statement_of
from veltrix.domain.values import replace
from veltrix.features.payments.online.failed_refunds import FailedRefund, FailedRefunds
from veltrix.features.payments.online.records import PaymentRecord, Submit
from veltrix.features.payments.online.refunds import OnlineRefundProcessor
from veltrix.features.payments.online.shares import payment_share_of
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.observability.logging import get_logger
from veltrix.ports.registration import Ports

_log = get_logger("registration")

_WRITE_ATTEMPTS: Final = 5


@dataclass(frozen=True, slots=True)
class _StuckMoney:
    """A payment with a chargeback or a failed refund, in one registration."""

    record: Record[PaymentRecord]
    event: Event
    failed_minor: int
    """The amount that the buyer is still owed because refunds of this payment failed."""


@dataclass(frozen=True, slots=True)
class UnsendableMoney:
    """Predicts which part of a planned refund the provider will not send, to warn the organizer beforehand.

    For example, a buyer paid €50, and a refund of €20 failed. If the organizer now refunds everything, €50
    are owed, of which the failed €20 are not sent again. After a chargeback of the payment, none of the €50
    is sent.
    """

    by_registration: Mapping[str, Sequence[_StuckMoney]]

    def unsendable_minor(self, registration: Registration, *, cancelled: bool, percent: int = 0) -> int:
        """Return the part of the refund that cannot be sent, in minor units."""
        _, unsendable_minor = self.preview(registration, cancelled=cancelled, percent=percent)
        return unsendable_minor

    def preview(self, registration: Registration, *, cancelled: bool, percent: int = 0) -> tuple[int, int]:
        """Return the amount of a planned refund, and the part of it that cannot be sent.

        Both are 0 if the registration has no stuck payment, or if the refund adds nothing to what is owed.

        - `cancelled`: calculate as if the event were already cancelled.
        - `percent`: the size of a partial refund, which excludes what the buyer is already owed.
        - Without `percent`, everything is refunded, including what is already owed.
        """
        stuck_payments = self.by_registration.get(registration.id)
        if not stuck_payments:
            return 0, 0
        event = stuck_payments[0].event
        if cancelled:
            event = replace(event, status=EventStatus.CANCELLED)
        # A copy of the registration, as it would be if the organizer granted the refund.
        with_refund = if_decided(event, registration, percent=percent)
        owed_before_minor = statement_of(event, registration).owed_minor
        owed_after_minor = statement_of(event, with_refund).owed_minor
        if owed_after_minor <= owed_before_minor:
            return 0, 0
        unsendable_minor = 0
        for stuck in stuck_payments:
            # The part of the refund that would go back through this payment.
            owed_minor = payment_share_of(event, with_refund, stuck.record.id).line.owed_minor
            if percent:
                owed_minor -= payment_share_of(event, registration, stuck.record.id).line.owed_minor
            # A failed refund is already owed, so only a full refund includes it.
            failed_minor = 0 if percent else min(owed_minor, stuck.failed_minor)
            is_charged_back = stuck.record.value.is_charged_back(owed_minor - failed_minor)
            unsendable_minor += owed_minor if is_charged_back else failed_minor
        refund_minor = owed_after_minor - owed_before_minor if percent else owed_after_minor
        return refund_minor, unsendable_minor


class WaitingSum(msgspec.Struct):
    """The waiting refunds at one provider in one currency, and the number of their `payments`.
    `disputed_minor` is also waiting, but must not be sent, because it was charged back."""

    provider: str
    currency: str
    amount_minor: int = 0
    payments: int = 0
    disputed_minor: int = 0


class WaitingRefundIndex:
    """An index of the payments whose refunds wait for balance at the provider, across all events.

    Only the organizer can resolve them, so monitoring does not count them.
    """

    def __init__(self, ports: Ports, signer: Signer) -> None:
        self._clock = ports.clock
        self._index = RecordStore(ports.documents, signer, ports.entropy, "waiting_refund", WaitingSum)

    async def update(self, organizer: str, payment: str, waiting: WaitingSum) -> None:
        existing = await self._index.get(organizer, payment)
        if not (waiting.amount_minor or waiting.disputed_minor):
            if existing is not None:
                await self._index.remove(organizer, payment)
        elif existing is None or existing.value != waiting:
            await self._index.put(organizer, payment, existing, waiting, self._clock.now_ms())
            _log.info("refund_awaits_balance", organizer=organizer, payment=payment)

    async def entries(self, organizer: str) -> list[Record[WaitingSum]]:
        """Return one record per payment, with the payment's id."""
        return await self._index.load_all(organizer)

    async def sums(self, organizer: str) -> list[WaitingSum]:
        sums = dict[tuple[str, str], WaitingSum]()
        async for record in self._index.scan(organizer):
            key = record.value.provider, record.value.currency
            total = sums.setdefault(key, WaitingSum(*key))
            total.disputed_minor += record.value.disputed_minor
            total.amount_minor += record.value.amount_minor
            total.payments += record.value.payments
        return [sums[key] for key in sorted(sums)]


class PaymentProblemIndex:
    """An index of the payments with problems, which avoids scanning all of an event's payments."""

    def __init__(
        self,
        ports: Ports,
        signer: Signer,
        payments: RecordStore[PaymentRecord],
        failures: FailedRefunds,
        refunds: OnlineRefundProcessor,
        submit: Submit,
    ) -> None:
        self._clock = ports.clock
        self._payments = payments
        self._failures = failures
        self._refunds = refunds
        self._submit = submit
        self._index = RecordStore(ports.documents, signer, ports.entropy, "payment_problem", bytes)
        self.waiting = WaitingRefundIndex(ports, signer)

    async def list_indexed(self, organizer: str, event: str = "") -> list[Record[PaymentRecord]]:
        """Return the payments that may have a problem, even a dismissed one, newest first."""
        items = self._index.scan(organizer, event=event)
        return [record async for item in items if (record := await self._payments.get(organizer, item.id))]

    async def list_unresolved(self, organizer: str, event: str) -> list[Record[PaymentRecord]]:
        """Return the event's payments with problems that the organizer has not dealt with, newest first."""
        return [
            record for record in await self.list_indexed(organizer, event) if await self.open_problems(record)
        ]

    async def open_problems(self, record: Record[PaymentRecord]) -> list[str]:
        return _open_problems(record.value, await self._failures.for_payment(record))

    async def find_unsendable(self, organizer: str) -> UnsendableMoney:
        """Find the money that cannot be refunded, in all events: one payment may span several."""
        by_registration: dict[str, list[_StuckMoney]] = {}
        for record in await self.list_indexed(organizer):
            payment = record.value
            if not payment.blocks_automatic_refunds:
                continue
            # All registrations that the payment paid for, or to which its money has moved since.
            known_ids = (payment.registration, *payment.dates, *payment.transferred, *payment.versions)
            shares = await self._failures.shares.find_all(record.id, (), known_ids)
            failures = await self._failures.for_payment(record, shares)
            for registration_id, share in shares.items():
                failed_minor = sum(failure.owed_minor for failure in failures if failure.share is share)
                by_registration.setdefault(registration_id, []).append(
                    _StuckMoney(record, share.event, failed_minor)
                )
        return UnsendableMoney(by_registration)

    async def repeatable_refunds(self, event: Event, registration: Registration) -> dict[str, int]:
        """Return the amounts owed because refunds failed for lack of balance, by payment id.

        Dismissed and charged-back amounts are excluded.
        """
        amounts = {}
        for line in statement_of(event, registration).payments:
            if not line.failed_minor or line.payment.source is not MoneySource.PROVIDER:
                continue
            if (record := await self._payments.get(event.organizer, line.payment.reference)) is None:
                continue
            share = payment_share_of(event, registration, record.id)
            owed_minor = sum(
                failure.owed_minor
                for failure in await self._failures.for_payment(record, {registration.id: share})
                if failure.share is share
                and failure.refund.lacked_balance
                and failure.refund.id not in record.value.dismissed
            )
            if 0 < owed_minor <= record.value.returnable_minor:
                amounts[record.id] = owed_minor
        return amounts

    async def update(self, record: Record[PaymentRecord]) -> Record[PaymentRecord]:
        """Bring the indexes in line with the stored payment, which may be newer than `record`.

        Several processes may do this at once. Each reads the payment again after it has written, so the last
        one to write leaves the latest state.
        """
        payment = record.value
        organizer = record.document.organizer
        if not (payment.refunds or payment.listed or _has_problem(payment)):
            return record
        indexed_payment = None
        while (latest := await self._payments.get(organizer, record.id)) and latest.value != indexed_payment:
            await self._write_indexes(latest)
            indexed_payment = latest.value
        # `listed` remembers that the payment is indexed, so that a later call removes a solved problem.
        if _has_problem(payment) == payment.listed:
            return record
        return await self._payments.change(record, replace(payment, listed=not payment.listed)) or record

    async def _write_indexes(self, record: Record[PaymentRecord]) -> None:
        organizer, event = record.document.organizer, record.document.event
        await self._failures.unresolved.update(record)
        await self.waiting.update(organizer, record.id, _waiting_sum(record.value))
        if _has_problem(record.value):
            entry = self._index.new(organizer, record.id, b"", self._clock.now_ms(), event=event)
            await self._index.add(entry)
        else:
            await self._index.remove(organizer, record.id)

    async def dismiss(self, record: Record[PaymentRecord], *, returned: bool) -> Record[PaymentRecord] | None:
        """Mark the payment's current problems as dealt with, and return the updated record.

        `returned` means that the organizer repaid the failed refunds in another way, which is then recorded.
        Returns None if the request must be retried.
        """
        draft = Record(deepcopy(record.value), record.document)
        failures = await self._failures.for_payment(draft)
        problems = _open_problems(draft.value, failures)
        resolved_refund_ids = set[str]()
        # If some failures left a debt, `returned` applies only to those. Otherwise it applies to open ones.
        is_owed = any(failure.owed_minor for failure in failures)
        for failure in failures:
            is_repaid = returned and (failure.owed_minor > 0 if is_owed else failure.is_open)
            if is_repaid and not await self._record_manual_refund(draft, failure):
                return None
            if returned or failure.refund.nothing_owed:
                resolved_refund_ids.add(failure.refund.id)
        # Apply the result to the latest record, which a worker may have changed meanwhile.
        for _ in range(_WRITE_ATTEMPTS):
            latest = await self._payments.get(record.document.organizer, record.id)
            if latest is None:
                return None
            payment = deepcopy(latest.value)
            payment.dismissed += [problem for problem in problems if problem not in payment.dismissed]
            for refund in payment.refunds:
                refund.seen = refund.seen or refund.id in resolved_refund_ids
            for registration_id, version in draft.value.versions.items():
                payment.note_version(registration_id, version)
            if (changed := await self._payments.change(latest, payment)) is not None:
                return await self.update(changed)
        return None

    async def _record_manual_refund(self, draft: Record[PaymentRecord], failure: FailedRefund) -> bool:
        """Record a manual refund in place of a failed one.

        Returns False if the command is pending or refused.
        """
        refund = failure.refund
        registration = failure.share.registration
        amount_minor = failure.owed_minor or min(refund.amount_minor, failure.share.unsent_minor)
        if not amount_minor:
            return True
        if refund.recorded:  # otherwise the money never reached a registration, so nothing is booked
            command = RecordRefund(
                registration.id, registration.person, amount_minor, MoneySource.BY_HAND, draft.id, (draft.id,)
            )
            command_key = f"{refund.id}/by-hand"
            decided = await self._submit(draft, command, command_key)
            if decided is not None and decided.replayed and not decided.is_accepted:
                # An earlier refusal was replayed, so retry under a new command id.
                decided = await self._submit(draft, command, f"{command_key}/{registration.version}")
            if decided is None or not decided.is_accepted:
                return False
            updated = draft.value.note_decision(decided) or registration
            failure.share = payment_share_of(failure.share.event, updated, draft.id)
        manual_refund = replace(refund, amount_minor=amount_minor, seen=True)
        await self._refunds.notify_payer(draft, manual_refund, failure.share)
        return True


def _has_problem(payment: PaymentRecord) -> bool:
    return bool(payment.dispute_problems) or payment.blocks_automatic_refunds


def _waiting_sum(payment: PaymentRecord) -> WaitingSum:
    if payment.is_overdrawn:  # after a chargeback, these refunds would return more than was paid
        return WaitingSum(payment.provider, payment.currency, disputed_minor=payment.waiting_minor)
    return WaitingSum(payment.provider, payment.currency, payment.waiting_minor, payments=1)


def _open_problems(payment: PaymentRecord, failures: Sequence[FailedRefund]) -> list[str]:
    """Return the problems that were not dismissed: ids of failed refunds, `DISPUTE` or `LOST_DISPUTE`."""
    refund_ids = [failure.refund.id for failure in failures if failure.is_open]
    return [name for name in refund_ids if name not in payment.dismissed] + payment.dispute_problems
