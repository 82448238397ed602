"""Background work on unaccounted payments, which the payment provider knows but no registration has.

Restoring a backup can lose a registration that was already paid online. `PaymentTakeover` finds such a
payment at the provider and stores it as `OPEN`. The organizer's choice makes it `REFUNDING` or `ASSIGNING`,
and this module carries that choice out. A failed refund makes the payment `OPEN` again. Until a payment is
archived, the provider is polled daily for its refunds and chargebacks.
"""

from __future__ import annotations

from collections.abc import Sequence
from copy import deepcopy
from typing import Final

from veltrix.domain import limits
from veltrix.domain.orders.registration import Registration
from veltrix.domain.values import replace
from veltrix.features.payments.online.accounts import StoredProviderAccount
from veltrix.features.payments.online.lifecycle import OnlinePayments
from veltrix.features.payments.online.problems import WaitingSum
from veltrix.features.payments.online.takeover import CheckoutOrigin, PaymentTakeover
from veltrix.features.payments.online.unaccounted import Unaccounted, UnaccountedState, UnaccountedStore
from veltrix.foundation.jobs.due_work import DueWork, Retries
from veltrix.foundation.jobs.stalls import WorkKind
from veltrix.foundation.records.store import Record
from veltrix.foundation.web.problems import Problem
from veltrix.ports.errors import OutcomeUnknown, Rejected
from veltrix.ports.payment_provider import ProviderRefund, RefundOrder, RefundState
from veltrix.ports.registration import Ports

_POLL_AFTER_REFUND_MS: Final = 45 * limits.DAY_MS
"""How long a refunded payment is still polled, because its refund may yet fail."""


class UnaccountedWork:
    def __init__(
        self,
        ports: Ports,
        payments: OnlinePayments,
        takeover: PaymentTakeover,
        store: UnaccountedStore,
        retries: Retries,
    ) -> None:
        self._queries = ports.queries
        self._clock = ports.clock
        self._payments = payments
        self._takeover = takeover
        self._store = store
        self.work = DueWork(WorkKind.UNACCOUNTED_PAYMENT, store.current, self.advance, retries)

    async def advance(self, record: Record[Unaccounted]) -> Record[Unaccounted]:
        """Run the payment's next step and return the updated record.

        Raises `PortError` or `Problem` if a retry is needed.
        """
        organizer = record.document.organizer
        unaccounted = deepcopy(record.value)
        # The provider need not be asked about settled payments, nor about unexpected refunds, which share
        # this store but lack the provider's description of a payment (`listed`).
        is_settled = unaccounted.state in (UnaccountedState.HANDLED, UnaccountedState.ASSIGNED)
        if unaccounted.listed is None or is_settled:
            needs_action = await self._store.is_unsettled(unaccounted)
            return await self._save(record, unaccounted, archive=not needs_action)
        account = await self._payments.accounts.current_account(organizer)
        if account is None:  # the organizer has no provider account any more
            if unaccounted.state in (UnaccountedState.REFUNDING, UnaccountedState.ASSIGNING):
                raise Problem("no_payment_account")
            return await self._save(
                record, unaccounted, archive=unaccounted.state is UnaccountedState.REFUNDED
            )
        # Use the account that took the payment, which may not be the current one.
        account = account.resolve(unaccounted.account or unaccounted.provider)
        if unaccounted.state is UnaccountedState.ASSIGNING:
            return await self._assign(record, unaccounted, account)
        try:
            await self._sync(organizer, account, unaccounted)
        except OutcomeUnknown:
            # The provider's response was lost. The retry keeps the refund's id, with a new attempt number.
            unaccounted.attempt += 1
            await self._store.current.change(record, unaccounted, due_ms=self._clock.now_ms())
            raise
        is_past_polling = self._clock.now_ms() > unaccounted.entries[-1].at_ms + _POLL_AFTER_REFUND_MS
        return await self._save(
            record, unaccounted, archive=unaccounted.state is UnaccountedState.REFUNDED and is_past_polling
        )

    async def excess_minor(self, unaccounted: Unaccounted, target: Registration) -> int:
        """Return the overpayment that would be refunded if the payment were assigned to this registration."""
        return max(0, unaccounted.left_minor - await self._takeover.booking_due_minor(target))

    async def _assign(
        self, record: Record[Unaccounted], unaccounted: Unaccounted, account: StoredProviderAccount
    ) -> Record[Unaccounted]:
        target = await self._queries.registration(unaccounted.target)
        assert target is not None and unaccounted.listed is not None, "the operation has checked both"
        origin = CheckoutOrigin(target.id, target.holder)
        await self._takeover.assign_to_registration(
            record.document.organizer, account, unaccounted.listed, origin
        )
        unaccounted.state = UnaccountedState.ASSIGNED
        unaccounted.book("assigned", -unaccounted.left_minor, self._clock.now_ms())
        return await self._save(record, unaccounted, archive=True)

    async def _sync(self, organizer: str, account: StoredProviderAccount, unaccounted: Unaccounted) -> None:
        """Read what has become of the payment, and refund the rest if the organizer has asked for that."""
        provider = self._payments.accounts.providers[unaccounted.provider]
        now_ms = self._clock.now_ms()
        await self._payments.wait_for_throttle(organizer)
        status = await provider.look(account.credentials, unaccounted.provider_id)
        await self._payments.wait_for_throttle(organizer)
        refunds = await provider.refunds(account.credentials, status.reference, unaccounted.currency)
        # `book` sets the total of each kind, so repeating it adds nothing. `left_minor` is what then remains
        # of the payment.
        unaccounted.book("refund", -_sent_minor(refunds), now_ms)
        unaccounted.book("dispute", -status.withdrawn_minor, now_ms)
        # An earlier attempt may have sent the organizer's refund. Its `order` is then our id of that refund.
        requested_refund = next(
            (refund for refund in refunds if unaccounted.refund and refund.order == unaccounted.refund), None
        )
        # The provider holds a refund back (`awaits_balance`) while the organizer's account has too little
        # money. That amount has not left yet, but must not be refunded twice.
        refundable_minor = unaccounted.left_minor - sum(
            refund.amount_minor for refund in refunds if refund.awaits_balance
        )
        if (
            unaccounted.state is UnaccountedState.REFUNDING
            and requested_refund is None
            and refundable_minor > 0
        ):
            amount = refundable_minor, unaccounted.currency
            await self._payments.wait_for_throttle(organizer)
            try:
                refund_request = RefundOrder(
                    unaccounted.refund, unaccounted.attempt, unaccounted.payment, status.reference, *amount
                )
                requested_refund = await provider.refund(account.credentials, refund_request)
            except Rejected as error:
                requested_refund = ProviderRefund("", RefundState.FAILED, str(error))
            refunds = [*refunds, replace(requested_refund, amount_minor=refundable_minor)]
            unaccounted.book("refund", -_sent_minor(refunds), now_ms)
        if requested_refund is not None:
            unaccounted.detail = requested_refund.detail
        waiting_minor = sum(refund.amount_minor for refund in refunds if refund.awaits_balance)
        # If held-back refunds cover all that is left, the organizer has nothing more to decide.
        if 0 < unaccounted.left_minor <= waiting_minor:
            unaccounted.state = UnaccountedState.REFUNDING
        else:
            waiting_minor = 0  # the organizer may still assign the payment, which then lists its own refunds
            unaccounted.state = (
                UnaccountedState.OPEN if unaccounted.left_minor > 0 else UnaccountedState.REFUNDED
            )
        # Update the index of refunds that wait for balance at the provider.
        await self._payments.problems.waiting.update(
            organizer,
            unaccounted.provider_id,
            WaitingSum(unaccounted.provider, unaccounted.currency, waiting_minor, payments=1),
        )

    async def _save(
        self, record: Record[Unaccounted], unaccounted: Unaccounted, *, archive: bool
    ) -> Record[Unaccounted]:
        """Save the payment and schedule its next poll. After a concurrent change, return that version."""
        saved = await self._store.current.change(
            record, unaccounted, due_ms=self._clock.now_ms() + limits.DAY_MS
        )
        if saved is None:
            return await self._store.get(record.document.organizer, record.id) or record
        if archive:
            await self._store.archive(saved)
        return saved


def _sent_minor(refunds: Sequence[ProviderRefund]) -> int:
    return sum(
        refund.amount_minor
        for refund in refunds
        if refund.state is not RefundState.FAILED and not refund.awaits_balance
    )
