"""Imports ("takes over") refunds that exist at the payment provider but not in our payment record.

A refund is normally known in three places: at the provider, in our payment record, and in a registration's
account, which is changed by commands in the log. A refund made in the provider's dashboard is known only to
the provider. Restoring a backup can also lose a refund from the record, or from both record and account.

`take_over` adds the missing refunds to the record, and `book` then adds them to the accounts, without a mail.
For example, if 20 euros are owed to a buyer and the organizer refunds 30 in the dashboard, 20 settle the debt
and 10 lower the price of the remaining tickets.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Final

from veltrix.domain.accounts.account import MoneySource, Refund, RefundStatus
from veltrix.domain.accounts.amounts import take_in_order
from veltrix.domain.commands import QuestionPayment
from veltrix.domain.outcomes import Outcome
from veltrix.domain.statement import if_cancelled
from veltrix.domain.values import replace
from veltrix.features.payments.online.records import (
    ACCEPTED_REFUND_STATES,
    PART_SEPARATOR,
    OnlineRefund,
    PaymentRecord,
    RefundReason,
    Submit,
    payment_command_id,
)
from veltrix.features.payments.online.refund_commands import begin_command, end_command
from veltrix.features.payments.online.shares import PaymentShare, payment_share_of
from veltrix.features.payments.online.unaccounted import (
    Unaccounted,
    UnaccountedKind,
    UnaccountedStore,
    derived_id,
    has_refunded_ticket,
)
from veltrix.foundation.records.store import Record
from veltrix.observability.logging import get_logger
from veltrix.ports.payment_provider import ProviderRefund, RefundState
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock

_log = get_logger("registration")

_STATE_BY_UNSENT_STATUS: Final = {
    RefundStatus.SENDING: RefundState.REQUESTED,
    RefundStatus.FAILED: RefundState.FAILED,
}
_ID_CHARS: Final = 12
"""How many characters of our id for an imported refund are derived from the provider's id."""
Draft = Record[PaymentRecord]
"""An unsaved copy of a payment record, which is modified in place."""
Shares = Mapping[str, PaymentShare]
"""Each registration's share of the payment, by registration id."""


class RefundTakeover:
    def __init__(self, queries: Queries, clock: Clock, submit: Submit, unaccounted: UnaccountedStore) -> None:
        self._queries = queries
        self._clock = clock
        self._submit = submit
        self._unaccounted = unaccounted

    async def take_over(
        self, draft: Draft, shares: Shares, provider_refunds: Sequence[ProviderRefund]
    ) -> bool:
        """Run the next import step for the provider's refunds that are missing from the record.

        Returns False if nothing is missing. Otherwise the caller stores the record, and calls again with
        reloaded shares.
        """
        payment = draft.value
        # The provider's refunds that match no request of ours in any registration's account.
        unmatched_refunds = list[ProviderRefund]()
        provider_ids_in_record = {refund.provider_id for refund in payment.refunds}
        initial_count = len(payment.refunds)
        for remote in provider_refunds:
            if remote.id in provider_ids_in_record:
                continue
            request_id = remote.order  # our own id of the refund; empty for a dashboard refund
            record_has_request = any(refund.id == request_id for refund in payment.refunds)
            # A refund that the accounts still know is restored as under way. The next poll of the provider
            # records its actual state.
            if not record_has_request and (share := await self._find_begun_refund(draft, shares, request_id)):
                self._add(draft, request_id, replace(remote, state=RefundState.ON_ITS_WAY), share)
            elif parts := _missing_parts(payment, shares, request_id):
                # Several of our refunds were sent to the provider as one.
                for part, share in parts:
                    restored = replace(remote, state=RefundState.ON_ITS_WAY, amount_minor=part.amount_minor)
                    self._add(draft, part.id, restored, share)
            elif remote.state is not RefundState.FAILED:
                unmatched_refunds.append(remote)
        if len(payment.refunds) > initial_count:
            return True
        if not unmatched_refunds:
            return False
        # Our unsent refunds are withdrawn first, because the unmatched ones may cover the same money.
        if requested := [refund for refund in payment.refunds if refund.state is RefundState.REQUESTED]:
            for refund in requested:
                await self._withdraw(draft, shares, refund)
        else:
            self._allocate(draft, shares, unmatched_refunds)
        return True

    async def book(self, draft: Draft, shares: Shares) -> bool:
        """Record the unbooked refunds in their registrations. Returns False while a command is pending."""
        for refund in draft.value.refunds:
            if refund.is_unbooked:
                if not await self._book(draft, refund, shares[refund.registration]):
                    return False
                refund.is_unbooked = False
                _log.warning("refund_taken_over", payment=draft.id, refund=refund.id)
        return True

    async def has_unrecorded_failure(self, draft: Draft, shares: Shares) -> bool:
        """Whether the log shows that a refund failed although the record still lists it as accepted.

        If the account does not list the failure either, the money is owed again, and would be sent twice.
        """
        for refund in draft.value.refunds:
            if refund.state in ACCEPTED_REFUND_STATES:
                event = shares[refund.registration].event
                name = f"{refund.id}/{RefundStatus.FAILED}"
                if await self._queries.decision(payment_command_id(event, draft.id, name)) is not None:
                    return True
        return False

    async def _find_begun_refund(self, draft: Draft, shares: Shares, refund_id: str) -> PaymentShare | None:
        """Return the share of the registration in which this refund was begun and not cancelled, if any.

        `BeginRefund` sets the money aside before the provider is called. Its decision is looked up by the
        command's id, which is derived from the refund's id.
        """
        if not refund_id:  # a dashboard refund has no id of ours
            return None
        events_by_id = {share.event.id: share.event for share in shares.values()}
        for event in events_by_id.values():
            result = await self._queries.decision(payment_command_id(event, draft.id, refund_id))
            if result is None:
                continue
            decision, numbered_fact = result
            if numbered_fact is None or (registration := numbered_fact.fact.registration) is None:
                continue
            cancellation_id = payment_command_id(event, draft.id, f"{refund_id}/{RefundStatus.CANCELLED}")
            if decision.outcome is Outcome.ACCEPTED and await self._queries.decision(cancellation_id) is None:
                return shares.get(registration.id)
        return None

    async def _withdraw(self, draft: Draft, shares: Shares, refund: OnlineRefund) -> None:
        """Cancel a refund that was requested before another refund at the provider was known.

        Money that is still owed is requested again later. The organizer is told if the refund was theirs.
        """
        # This command changes nothing. Commands are decided in order, so once it has a result, any queued
        # command that reserves money for the refund has one too.
        no_op = QuestionPayment(refund.registration, question="", answered=True)
        if await self._submit(draft, no_op, f"{refund.id}/withdrawn") is None:
            return
        if share := await self._find_begun_refund(draft, shares, refund.id):
            cancel = end_command(draft, refund, share.registration, RefundStatus.CANCELLED)
            if (decided := await self._submit(draft, cancel, f"{refund.id}/{cancel.status}")) is None:
                return
            draft.value.note_decision(decided)
        is_by_organizer = refund.reason is RefundReason.DECIDED
        if refund.recorded and not is_by_organizer:
            draft.value.refunds.remove(refund)
        else:
            refund.state, refund.nothing_owed = RefundState.FAILED, is_by_organizer
            refund.is_unannounced = is_by_organizer
            refund.detail = "the provider had already made another refund of this payment"

    def _allocate(self, draft: Draft, shares: Shares, unmatched: Sequence[ProviderRefund]) -> None:
        """Divide each refund among the registrations that have the payment's money."""
        # Refunds that the registrations have and the record lacks count as manually recorded.
        manual_minor = _sent_minor(draft.id, shares) - draft.value.refunded_minor
        first_refund_ms = min(remote.at_ms for remote in unmatched) or self._clock.now_ms()
        available = _available_amounts(shares, first_refund_ms)
        main_share = shares[draft.value.registration]
        for remote in unmatched:
            refund_id = f"{draft.id}-x{derived_id(remote.id)[-_ID_CHARS:]}"
            if self._add_sending(draft, refund_id, remote, shares):
                manual_minor -= remote.amount_minor
                continue
            if remote.amount_minor <= manual_minor:  # the organizer has recorded it
                manual_minor -= remote.amount_minor
                manual_refund = self._add(draft, refund_id, remote, main_share)
                manual_refund.recorded = False
                continue
            # The refund is new to the registrations. Split it among them, for `book` to record.
            parts = Counter[str]()
            taken = list(take_in_order(remote.amount_minor, available.items()))
            for (registration_id, rank), part_minor in taken:
                available[registration_id, rank] -= part_minor
                parts[registration_id] += part_minor
            for number, (registration_id, part_minor) in enumerate(parts.items(), 1):
                part = replace(remote, amount_minor=part_minor)
                added_part = self._add(draft, f"{refund_id}-{number}", part, shares[registration_id])
                added_part.is_unbooked = True
            # No registration has the rest of the money, so `book` only reports it to the organizer.
            if excess_minor := remote.amount_minor - parts.total():
                excess = self._add(draft, refund_id, replace(remote, amount_minor=excess_minor), main_share)
                excess.recorded, excess.is_unbooked = False, True

    def _add_sending(self, draft: Draft, refund_id: str, remote: ProviderRefund, shares: Shares) -> bool:
        """Restore the parts of a refund that the registrations list as being sent, and return whether any
        exist.

        This happens if the record is older than the log and the refund waited for balance. The next poll
        records the parts' state.
        """
        initial_count = len(draft.value.refunds)
        for share in shares.values():
            for booked in share.refunds.values():
                if booked.id.startswith(f"{refund_id}-") and booked.status is RefundStatus.SENDING:
                    self._add(draft, booked.id, replace(remote, amount_minor=booked.amount_minor), share)
        return len(draft.value.refunds) > initial_count

    def _add(self, draft: Draft, refund_id: str, remote: ProviderRefund, share: PaymentShare) -> OnlineRefund:
        """Add the provider's refund to the payment record, as a refund of this share's registration."""
        registration = share.registration
        at_ms = remote.at_ms or self._clock.now_ms()
        refund = OnlineRefund(
            refund_id,
            remote.amount_minor,
            RefundReason.DECIDED,
            at_ms,
            registration.id,
            remote.state,
            remote.id,
        )
        refund.awaits_balance, refund.is_external = remote.awaits_balance, not remote.order
        draft.value.refunds.append(refund)
        draft.value.note_version(registration.id, registration.version)
        return refund

    async def _book(self, draft: Draft, refund: OnlineRefund, share: PaymentShare) -> bool:
        """Record a refund in its registration as begun, and then as sent. Returns False while pending.

        `refund.recorded` is false if the registration does not have the money, or refuses the command.
        """
        event, registration = share.event, share.registration
        if refund.recorded:
            # `announced` suppresses the mail to the buyer.
            begin = replace(begin_command(draft, refund, registration), owed_only=False, announced=True)
            if refund.is_external:
                begin = replace(begin, external=True)
            if (decided := await self._submit(draft, begin, refund.id)) is None:
                return False
            refund.recorded = decided.is_accepted
            registration = draft.value.note_decision(decided) or registration
        is_sending = payment_share_of(event, registration, draft.id).has_refund(
            refund.id, RefundStatus.SENDING
        )
        if refund.recorded and is_sending and not refund.awaits_balance:
            end = replace(end_command(draft, refund, registration, RefundStatus.SENT), announced=True)
            if (decided := await self._submit(draft, end, f"{refund.id}/{end.status}")) is None:
                return False
            registration = draft.value.note_decision(decided) or registration
        # The organizer must decide about money that no registration had, or a refunded but valid ticket.
        if not refund.recorded or has_refunded_ticket(event, registration):
            await self._report(draft, refund, event.id)
        return True

    async def _report(self, draft: Draft, refund: OnlineRefund, event: str) -> None:
        """List the refund as unaccounted, for the organizer to settle."""
        payment = draft.value
        now_ms = self._clock.now_ms()
        kind = UnaccountedKind.REFUNDED_TICKET if refund.recorded else UnaccountedKind.EXCESS_REFUND
        amount = refund.amount_minor, payment.currency
        unaccounted = Unaccounted(
            kind, draft.id, payment.provider, refund.provider_id, *amount, refund.at_ms, refund.registration
        )
        unaccounted.account = payment.account
        if not refund.recorded:
            unaccounted.book("refund", -refund.amount_minor, now_ms)
        await self._unaccounted.add(draft.document.organizer, refund.id, unaccounted, now_ms, event)


def resume_from_accounts(draft: Draft, shares: Shares) -> None:
    """Restore our own pending or failed refunds that the registrations list but the record lacks.

    This happens if the record is older than the log. The provider may never have received these refunds.
    """
    known_ids = {refund.id for refund in draft.value.refunds}
    for registration_id, share in shares.items():
        for refund in share.refunds.values():
            # Our refunds have ids like "<payment id>-1-…", and imported ones "<payment id>-x…".
            payment_id, _, number = refund.id.partition("-")
            is_ours = payment_id == draft.id and number[:1].isdigit()
            if is_ours and refund.status in _STATE_BY_UNSENT_STATUS and refund.id not in known_ids:
                reason = RefundReason.GIVEN_BACK
                state = _STATE_BY_UNSENT_STATUS[refund.status]
                draft.value.refunds.append(
                    OnlineRefund(refund.id, refund.amount_minor, reason, refund.at_ms, registration_id, state)
                )
                draft.value.note_version(registration_id, share.registration.version)


def _available_amounts(shares: Shares, at_ms: int) -> dict[tuple[str, int], int]:
    """Return the available amounts by (registration id, rank), in the order in which they are used.

    The ranks are: owed or undecided money, what a cancellation at `at_ms` would refund, and the rest.
    Without this order, a refund for one date could be booked against another date's cancellation fee. The
    first date's refund would then still be owed, and be sent again.
    """
    unused, refundable_on_cancellation, rest = {}, {}, {}
    for registration_id, share in shares.items():
        event, registration, line = share.event, share.registration, share.line
        unused_minor = refundable_minor = line.owed_minor + line.undecided_minor
        if not share.is_inactive:
            cancelled = if_cancelled(event, registration, None, at_ms)
            refundable_minor = max(
                unused_minor, payment_share_of(event, cancelled, line.payment.id).line.owed_minor
            )
        unused[registration_id, 0] = unused_minor
        refundable_on_cancellation[registration_id, 1] = refundable_minor - unused_minor
        rest[registration_id, 2] = share.unsent_minor - refundable_minor
    return unused | refundable_on_cancellation | rest


def _missing_parts(
    payment: PaymentRecord, shares: Shares, order_id: str
) -> list[tuple[Refund, PaymentShare]]:
    """Return the parts of a combined refund that the registrations list as sent but the record lacks."""
    known_ids = {refund.id for refund in payment.refunds}
    return [
        (part, share)
        for share in shares.values()
        for part in share.refunds.values()
        if part.id.startswith(order_id + PART_SEPARATOR)
        and part.status is RefundStatus.SENT
        and part.id not in known_ids
    ]


def _sent_minor(payment_id: str, shares: Shares) -> int:
    """Return the payment's sent and pending refunds in the registrations, excluding bank transfers."""
    return sum(
        part.amount_minor
        for share in shares.values()
        for refund in share.refunds.values()
        if refund.status is not RefundStatus.FAILED and refund.source is not MoneySource.TRANSFER
        for part in refund.parts
        if part.payment == payment_id
    )
