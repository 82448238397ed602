"""Sends refunds of online payments to the original payment method.

Suppose one payment of 30 EUR covers three registrations, and the buyer cancels two. The `PaymentShare` of
each of these two then shows 10 EUR as owed. The background worker calls `advance`, which takes four steps
that may each be repeated after a crash:

1. Add two refunds to the payment's record, as parts of one request (a refund order) of 20 EUR.
2. Reserve each amount in its registration (`BeginRefund`), so that it cannot be used twice.
3. Send the order to the provider.
4. Record the result in each registration (`EndRefund`). A failed refund is left to the organizer.

Before step 2, `_sync` imports the provider's existing refunds, which may already cover the same money.

If the organizer's balance at the provider is too low, a refund stays pending until the provider pays it out.
If the payment is charged back meanwhile, the refund is cancelled where the provider allows that.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Awaitable, Callable, Mapping, Sequence, Sized
from copy import deepcopy
from typing import Final

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.accounts.account import RefundStatus
from veltrix.domain.orders.registration import Registration, RegistrationStatus
from veltrix.domain.values import replace
from veltrix.features.payments.online.accounts import AccountStore, StoredProviderAccount
from veltrix.features.payments.online.failed_refunds import FailedRefunds
from veltrix.features.payments.online.payer_mails import PayerRefundMails
from veltrix.features.payments.online.records import (
    ACCEPTED_REFUND_STATES,
    PART_SEPARATOR,
    OnlineRefund,
    PaymentRecord,
    RefundReason,
    Submit,
)
from veltrix.features.payments.online.refund_commands import begin_command, end_command
from veltrix.features.payments.online.refund_takeover import RefundTakeover, resume_from_accounts
from veltrix.features.payments.online.shares import PaymentShare, payment_share_of
from veltrix.foundation.commands.gateway import DecidedCommand
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.observability.logging import get_logger
from veltrix.ports.errors import OutcomeUnknown, PortError, Rejected
from veltrix.ports.payment_provider import ProviderRefund, RefundOrder, RefundPostponed, RefundState
from veltrix.ports.system import Clock

_log = get_logger("registration")

_RETRY_DELAY_MS: Final = 2_000
_PAYMENT_UNSETTLED_POLL_DAYS: Final = 2
"""The longest base interval between polls while a payment has a dispute, a waiting refund or a reversal."""
_REFUND_GATHER_MS: Final = 3_000
"""How long to wait for the refunds of a booking's other occurrences, so that all are sent as one."""
_LEASE_MS: Final = round(limits.WORK_LEASE_S * 1000)
_CHARGED_BACK: Final = "the bank has taken the money back"


class OnlineRefundProcessor:
    """Processes the refunds of paid payments. Private methods modify `draft`, a copy of the record."""

    def __init__(
        self,
        records: RecordStore[PaymentRecord],
        accounts: AccountStore,
        failures: FailedRefunds,
        takeover: RefundTakeover,
        submit: Submit,
        throttle: Callable[[str], Awaitable[None]],
        clock: Clock,
        payer_mails: PayerRefundMails,
    ) -> None:
        self._records = records
        self._accounts = accounts
        self._failures = failures
        self._takeover = takeover
        self._submit = submit
        self._throttle = throttle
        self._clock = clock
        self._payer_mails = payer_mails

    def add(
        self,
        payment: PaymentRecord,
        payment_id: str,
        amount_minor: int,
        reason: RefundReason,
        registration: Registration,
    ) -> OnlineRefund:
        """Request a refund of this registration's share of the payment. The caller stores `payment`.

        The refund's id includes the time, so that the id of a refund lost in a restore is not reused.
        """
        number = len(payment.refunds) + 1
        now_ms = self._clock.now_ms()
        refund = OnlineRefund(
            f"{payment_id}-{number}-{now_ms:x}", amount_minor, reason, now_ms, registration.id
        )
        payment.refunds.append(refund)
        payment.note_version(registration.id, registration.version)
        return refund

    def add_late(
        self, payment: PaymentRecord, payment_id: str, late: Sequence[tuple[PaymentShare, int]]
    ) -> None:
        """Request refunds of money that arrived too late, given as (share, amount) pairs.

        The caller stores `payment`.
        """
        parts = [
            self.add(payment, payment_id, amount_minor, RefundReason.TOO_LATE, share.registration)
            for share, amount_minor in late
        ]
        if _may_combine(payment, late):
            _combine(parts)

    async def advance(
        self,
        record: Record[PaymentRecord],
        shares: Mapping[str, PaymentShare],
        account: StoredProviderAccount,
        *,
        may_send: bool = True,
    ) -> tuple[Record[PaymentRecord], bool]:
        """Add the refunds that are owed, synchronize with the provider, and send the unsent refunds.

        `shares` is keyed by registration id. If `may_send` is false, the provider is only read.

        Returns the saved record (the previous one after a write conflict) and whether all work is done.
        Unfinished work is saved with a delay, after which this method is called again. A finished payment
        stays scheduled too, until the caller has indexed it and called `schedule_poll`.
        """
        draft = Record(deepcopy(record.value), record.document)
        if _are_outdated(shares, draft.value):
            return await self._save_and_schedule(draft, _RETRY_DELAY_MS) or record, False
        resume_from_accounts(draft, shares)
        # `can_finish` stays true as long as nothing is left for a later call.
        # The shares show what is owed only if no refund is unsent or still to be read from the provider.
        can_finish = may_send and not _unsent_refunds(draft.value) and not draft.value.refunds_unread
        owed = await self._owed_after_failures(draft, shares) if can_finish else None
        if owed is not None:
            if self._should_wait_to_combine(draft.value, shares, owed):
                return await self._save_and_schedule(draft, _REFUND_GATHER_MS) or record, False
            if added_count := self._request_owed(draft, shares, owed):
                if (stored := await self._save_and_schedule(draft, due_in_ms=0)) is None:
                    return record, False
                record = stored
                draft = Record(deepcopy(stored.value), stored.document)
                can_finish = len(_unsent_refunds(draft.value)) == added_count  # none has failed at once
        else:
            can_finish = False
        if (due_in_ms := await self._sync(draft, shares, account, may_cancel=may_send)) is not None:
            return await self._save_and_schedule(draft, due_in_ms) or record, False
        if may_send:
            for parts in _unsent_refunds_by_order(draft.value).values():
                await self._send(draft, parts, shares, account)
                can_finish = can_finish and all(refund.state in ACCEPTED_REFUND_STATES for refund in parts)
        if not can_finish:
            now_ms = self._clock.now_ms()
            waits_ms = [
                max(_RETRY_DELAY_MS, refund.not_before_ms - now_ms) for refund in _unsent_refunds(draft.value)
            ]
            return await self._save_and_schedule(draft, min(waits_ms, default=0)) or record, False
        stored = record if draft.value == record.value else await self._save_and_schedule(draft, _LEASE_MS)
        return stored or record, stored is not None

    async def schedule_poll(self, record: Record[PaymentRecord]) -> Record[PaymentRecord]:
        """Schedule the payment's next poll, unless it has changed since it was read."""
        return await self._records.change(record, record.value, due_ms=self.next_poll_ms(record)) or record

    async def notify_payer(
        self, record: Record[PaymentRecord], refund: OnlineRefund, share: PaymentShare
    ) -> None:
        """Mail the payer if the regular refund mail cannot reach them (see `payer_mails.py`)."""
        try:
            await self._payer_mails.notify(record, refund, share)
        except PortError as error:  # the refund goes on without its mail
            _log.warning("payer_not_told", refund=refund.id, error=str(error))

    async def _save_and_schedule(
        self, draft: Record[PaymentRecord], due_in_ms: int
    ) -> Record[PaymentRecord] | None:
        """Save the record and make it due after `due_in_ms` (0: at once).

        Returns None on a write conflict.
        """
        return await self._records.change(draft, draft.value, due_ms=self._clock.now_ms() + due_in_ms)

    def next_poll_ms(self, record: Record[PaymentRecord]) -> int:
        """Return the time of the next poll, or 0 once the payment is no longer tracked.

        Polls only compensate for lost webhooks, and providers limit reads. So the delay is the time since the
        payment or its last refund, with up to 100% jitter to spread the load.
        """
        now_ms = self._clock.now_ms()
        payment = record.value
        if not payment.looked_ms or any(refund.is_unannounced for refund in payment.refunds):
            return now_ms + _RETRY_DELAY_MS  # this step began before a webhook, or lost a race with one
        pause_ms = now_ms - max([payment.paid_ms, *(refund.at_ms for refund in payment.refunds)])
        is_unsettled = payment.waiting_minor or payment.has_open_dispute or payment.needs_reversal
        if pause_ms > limits.PAYMENT_FOLLOWED_DAYS * limits.DAY_MS and not is_unsettled:
            return 0
        if is_unsettled:
            pause_ms = min(pause_ms, _PAYMENT_UNSETTLED_POLL_DAYS * limits.DAY_MS)
        pause_ms = max(pause_ms, limits.DAY_MS)
        # The last 16 bits of the id give a stable jitter fraction between 0 and 1.
        jitter_ms = pause_ms * int(record.id[-4:], 16) // 2**16
        return now_ms + pause_ms + jitter_ms

    async def _sync(
        self,
        draft: Record[PaymentRecord],
        shares: Mapping[str, PaymentShare],
        account: StoredProviderAccount,
        *,
        may_cancel: bool,
    ) -> int | None:
        """Synchronize the record and the accounts with the provider's refunds.

        Returns None once they agree, or else the delay in ms before a retry with reloaded shares.
        """
        payment = draft.value
        if not (payment.refunded_minor or payment.refunds_unread):
            return None
        if not await self._takeover.book(draft, shares):
            return _RETRY_DELAY_MS
        if _are_outdated(shares, payment):
            return 0
        await self._throttle(draft.document.organizer)
        provider = self._accounts.providers[payment.provider]
        try:
            provider_refunds = await provider.refunds(
                account.credentials, payment.reference, payment.currency
            )
        except Rejected as error:
            if not _unsent_refunds(payment):
                raise
            # The provider refuses even to list refunds, so record the unsent ones as failed.
            refusal = ProviderRefund("", RefundState.FAILED, str(error))
            for parts in _unsent_refunds_by_order(payment).values():
                await self._send(draft, parts, shares, account, refusal)
            return _RETRY_DELAY_MS if _unsent_refunds(payment) else 0
        if may_cancel and payment.is_overdrawn:  # refunds plus the chargeback exceed the payment
            provider_refunds = [
                await self._cancel_if_waiting(draft, account, remote) for remote in provider_refunds
            ]
        if not await self._record_provider_states(draft, shares, account, provider_refunds):
            return _RETRY_DELAY_MS
        if _are_outdated(shares, payment):
            return 0
        refunds_before = deepcopy(payment.refunds)
        payment.refunds_unread = await self._takeover.take_over(draft, shares, provider_refunds)
        if not payment.refunds_unread:
            return None
        return _RETRY_DELAY_MS if payment.refunds == refunds_before else 0

    async def _cancel_if_waiting(
        self, draft: Record[PaymentRecord], account: StoredProviderAccount, refund: ProviderRefund
    ) -> ProviderRefund:
        if not refund.awaits_balance:
            return refund
        await self._throttle(draft.document.organizer)
        provider = self._accounts.providers[draft.value.provider]
        try:
            await provider.cancel_refund(account.credentials, draft.value.reference, refund.id)
        except Rejected:  # the index of waiting refunds warns the organizer
            return refund
        return replace(refund, state=RefundState.FAILED, detail=_CHARGED_BACK, awaits_balance=False)

    async def _record_provider_states(
        self,
        draft: Record[PaymentRecord],
        shares: Mapping[str, PaymentShare],
        account: StoredProviderAccount,
        provider_refunds: Sequence[ProviderRefund],
    ) -> bool:
        """Record the provider's state of each known refund. Returns False while a command is pending."""
        by_id = {remote.id: remote for remote in provider_refunds}
        by_order = {(remote.order, remote.amount_minor): remote for remote in provider_refunds}
        for refund in draft.value.refunds:
            remote = by_id.get(refund.provider_id) if refund.state in ACCEPTED_REFUND_STATES else None
            if remote and not await self._record_result(draft, refund, shares[refund.registration], remote):
                return False
        # The provider may have a refund that we consider unsent, if its response was lost.
        for order_id, parts in _unsent_refunds_by_order(draft.value).items():
            if ordered := by_order.get((order_id, draft.value.ordered_minor(order_id))):
                await self._send(draft, parts, shares, account, ordered)
                if order_id in _unsent_refunds_by_order(draft.value):
                    return False
        return True

    async def _owed_after_failures(
        self, draft: Record[PaymentRecord], shares: Mapping[str, PaymentShare]
    ) -> Counter[str] | None:
        """Update the failed refunds, and return the amounts to refund by registration id.

        Returns None if the call must be repeated, because a failure was just added to a registration or is
        still missing from the record.
        """
        owed = Counter(
            {registration_id: share.line.automatic_minor for registration_id, share in shares.items()}
        )
        for failure in await self._failures.for_payment(draft, shares):
            refund = failure.refund
            registration = failure.share.registration
            refund.registration = registration.id
            draft.value.note_version(registration.id, registration.version)
            if failure.is_unrecorded:
                if await self._failures.unrecorded.record_failure(
                    draft, refund, failure.share, failure.owed_minor
                ):
                    return None
                owed[registration.id] -= failure.owed_minor
            refund.seen = failure.is_settled
        positive_owed = +owed  # unary plus drops the amounts that are not positive
        if positive_owed and await self._takeover.has_unrecorded_failure(draft, shares):
            return None
        return positive_owed

    def _should_wait_to_combine(
        self, payment: PaymentRecord, shares: Mapping[str, PaymentShare], owed: Mapping[str, int]
    ) -> bool:
        """Whether to wait for more refunds, because a booking's other dates may be about to be cancelled."""
        if not _may_combine(payment, owed):
            return False
        changed_ms = max(share.registration.changed_ms for share in shares.values())
        has_just_changed = abs(self._clock.now_ms() - changed_ms) < _REFUND_GATHER_MS
        return has_just_changed and any(
            share.unsent_minor and registration_id not in owed for registration_id, share in shares.items()
        )

    def _request_owed(
        self, draft: Record[PaymentRecord], shares: Mapping[str, PaymentShare], owed: Mapping[str, int]
    ) -> int:
        """Add a refund for each owed amount, and return their number. Charged-back amounts fail at once."""
        payment = draft.value
        counts = Counter(refund.registration for refund in payment.refunds)
        ids = [registration_id for registration_id in owed if counts[registration_id] < limits.REFUNDS_MAX]
        for registration_id in ids:
            registration = shares[registration_id].registration
            is_charged_back = payment.is_charged_back(owed[registration_id])
            refund = self.add(
                payment, draft.id, owed[registration_id], _reason_for(registration), registration
            )
            if is_charged_back:
                refund.state, refund.detail = RefundState.FAILED, _CHARGED_BACK
        if _may_combine(payment, owed):
            _combine(_unsent_refunds(payment))
        return len(ids)

    async def _send(
        self,
        draft: Record[PaymentRecord],
        parts: Sequence[OnlineRefund],
        shares: Mapping[str, PaymentShare],
        account: StoredProviderAccount,
        result: ProviderRefund | None = None,
    ) -> None:
        """Reserve the amounts of all parts, request their sum from the provider, and record the result.

        The request is skipped if `result` is given. If a retry is needed, the parts stay in the state
        `REQUESTED`.
        """
        reserved: list[tuple[OnlineRefund, PaymentShare]] = []
        for refund in parts:
            if share := await self._reserve_amount(draft, refund, shares[refund.registration]):
                reserved.append((refund, share))
            elif refund.state is RefundState.REQUESTED:  # the command is pending, so the sum is unknown
                return
        if not reserved:
            return
        if result is None:
            result = await self._request_from_provider(draft, parts, account)
        if result is not None:
            for refund, share in reserved:
                await self._record_result(draft, refund, share, result)

    async def _reserve_amount(
        self, draft: Record[PaymentRecord], refund: OnlineRefund, share: PaymentShare
    ) -> PaymentShare | None:
        """Reserve a refund unless it exceeds the payment. Returns the share, or None if pending or failed."""
        payment = draft.value
        earlier = payment.refunds[: payment.refunds.index(refund)]
        sent_minor = sum(other.amount_minor for other in earlier if other.state is not RefundState.FAILED)
        if sent_minor + refund.amount_minor > payment.amount_minor:  # two were requested concurrently
            refund.state, refund.detail = RefundState.FAILED, "more would go back than was paid"
            return None
        return await self._begin(draft, refund, share) if refund.recorded else share

    async def _request_from_provider(
        self, draft: Record[PaymentRecord], parts: Sequence[OnlineRefund], account: StoredProviderAccount
    ) -> ProviderRefund | None:
        """Request one refund for all parts from the provider. Returns None if a retry is needed."""
        payment = draft.value
        order_id = parts[0].order_id
        attempt = parts[0].attempt
        # The provider postponed this refund, and a chargeback has returned the money meanwhile.
        if parts[0].not_before_ms and payment.is_overdrawn:
            return ProviderRefund("", RefundState.FAILED, _CHARGED_BACK)
        if parts[0].not_before_ms > self._clock.now_ms():
            return None
        amount_minor = payment.ordered_minor(order_id)
        order = RefundOrder(order_id, attempt, draft.id, payment.reference, amount_minor, payment.currency)
        await self._throttle(draft.document.organizer)
        try:
            return await self._accounts.providers[payment.provider].refund(account.credentials, order)
        except RefundPostponed as error:
            if error.until_ms <= self._clock.now_ms():  # an earlier attempt is still in progress
                raise
            for part in parts:
                part.not_before_ms = error.until_ms
                part.attempt += 2  # the same idempotency key would repeat the refusal
            return None
        except OutcomeUnknown as error:
            _log.warning("refund_outcome_unknown", refund=order_id, error=str(error))
            for part in parts:
                part.attempt += 1
            return None
        except Rejected as error:
            return ProviderRefund("", RefundState.FAILED, str(error))

    async def _begin(
        self, draft: Record[PaymentRecord], refund: OnlineRefund, share: PaymentShare
    ) -> PaymentShare | None:
        """Reserve the refund's money.

        Returns the updated share, or None if the command is pending or refused.
        """
        is_by_organizer = refund.reason is RefundReason.DECIDED
        is_late_for_ended_order = refund.reason is RefundReason.TOO_LATE and share.is_inactive
        may_exceed_owed = is_by_organizer or is_late_for_ended_order
        command = replace(
            begin_command(draft, refund, share.registration),
            owed_only=not may_exceed_owed,
            accept_less=refund.accept_less,
            ticket_number=refund.ticket_number,
            announced=_is_announced(draft.value, refund),
        )
        decided = await self._submit(draft, command, refund.id)
        if decided is None:
            return None
        if not decided.is_accepted:  # the money has moved meanwhile
            refund.state, refund.detail = RefundState.FAILED, decided.decision.detail
            # Only a refund that the organizer asked for is reported as a problem.
            refund.nothing_owed, refund.seen = is_by_organizer, not is_by_organizer
            refund.is_unannounced = is_by_organizer
            return None
        return _share_after(draft, share, decided)

    async def _record_result(
        self,
        draft: Record[PaymentRecord],
        refund: OnlineRefund,
        share: PaymentShare,
        result: ProviderRefund,
    ) -> bool:
        """Record the provider's result in the registration, then in the payment's record.

        Returns False if the command is still pending.
        """
        has_failed = result.state is RefundState.FAILED
        is_paid_out = result.state in ACCEPTED_REFUND_STATES and not result.awaits_balance
        is_sending = share.has_refund(refund.id, RefundStatus.SENDING)
        is_newly_sent = is_paid_out and is_sending
        is_charged_back = has_failed and is_sending and draft.value.is_overdrawn
        if is_newly_sent or (has_failed and refund.recorded):
            status = RefundStatus.SENT if is_newly_sent else RefundStatus.FAILED
            is_in_booking_mail = (
                is_newly_sent and _is_announced(draft.value, refund) and not share.line.by_previous_holder
            )
            # `announced` suppresses the mail about this refund.
            command = replace(
                end_command(draft, refund, share.registration, status),
                announced=is_charged_back or is_in_booking_mail,
            )
            decided = await self._submit(draft, command, f"{refund.id}/{status}")
            if decided is None:
                return False
            share = _share_after(draft, share, decided)
            if has_failed and refund.reason is RefundReason.DECIDED:
                refund.nothing_owed = not (share.line.owed_minor or share.line.undecided_minor)
        was_shown_as_sent = refund.shown_state in ACCEPTED_REFUND_STATES
        should_notify = (has_failed and not is_charged_back) or (is_paid_out and not was_shown_as_sent)
        refund.state, refund.detail = result.state, result.detail
        refund.lacked_balance = has_failed and (refund.awaits_balance or "insufficient" in result.detail)
        refund.awaits_balance = result.awaits_balance
        refund.provider_id = result.id or refund.provider_id
        if should_notify:
            await self.notify_payer(draft, refund, share)
        return True


def _unsent_refunds(payment: PaymentRecord) -> list[OnlineRefund]:
    return [refund for refund in payment.refunds if refund.state is RefundState.REQUESTED]


def _unsent_refunds_by_order(payment: PaymentRecord) -> dict[str, list[OnlineRefund]]:
    orders: dict[str, list[OnlineRefund]] = {}
    for refund in _unsent_refunds(payment):
        orders.setdefault(refund.order_id, []).append(refund)
    return orders


def _may_combine(payment: PaymentRecord, owed: Sized) -> bool:
    """Whether refunds are owed that may be sent as one, because the payment is for several occurrences."""
    return len(payment.dates) > 1 and len(owed) > 0


def _combine(parts: Sequence[OnlineRefund]) -> None:
    """Give the refunds ids with a common prefix, so that the provider receives them as one refund."""
    if len(parts) > 1:
        for number, part in enumerate(parts, 1):
            part.id = f"{parts[0].order_id}{PART_SEPARATOR}{number}"


def _are_outdated(shares: Mapping[str, PaymentShare], payment: PaymentRecord) -> bool:
    """Whether a share was read before the latest change to its registration that the payment knows of."""
    return any(
        registration_id not in shares or shares[registration_id].registration.version < version
        for registration_id, version in payment.versions.items()
    )


def _share_after(draft: Record[PaymentRecord], share: PaymentShare, decided: DecidedCommand) -> PaymentShare:
    updated = draft.value.note_decision(decided)
    return share if updated is None else payment_share_of(share.event, updated, draft.id)


def _is_announced(payment: PaymentRecord, refund: OnlineRefund) -> bool:
    """Whether a mail about the whole booking has announced this refund, and the refund was not delayed."""
    is_in_booking_mail = refund.reason is RefundReason.GIVEN_BACK and refund.registration in payment.told
    return is_in_booking_mail and not refund.awaits_balance


def _reason_for(registration: Registration) -> RefundReason:
    """Infer why money is owed: it came after the hold expired, tickets were cancelled, or it was too much."""
    if registration.status is RegistrationStatus.EXPIRED:
        return RefundReason.TOO_LATE
    # A cancelled ticket has a fee (`kept_minor`, even if 0), or a refund promised until the fee is decided.
    is_cancelled = any(
        ticket.kept_minor is not UNSET or ticket.promised_minor
        for ticket in registration.priced_units(with_ended=True)
    )
    return RefundReason.GIVEN_BACK if is_cancelled else RefundReason.TOO_MUCH
