"""Refunds or assigns an online payment that has no registration, as the organizer decided, and checks its
state at the provider daily.
"""

from __future__ import annotations

from collections.abc import Sequence
from copy import deepcopy
from dataclasses import replace
from typing import Final

from veltrix.domain import limits
from veltrix.domain.orders.registration import Registration
from veltrix.jobs.due_work import DueWork, Retries
from veltrix.jobs.stalls import WorkKind
from veltrix.payments.online.accounts import StoredProviderAccount
from veltrix.payments.online.lifecycle import OnlinePayments
from veltrix.payments.online.problems import WaitingSum
from veltrix.payments.online.takeover import CheckoutOrigin, PaymentTakeover
from veltrix.payments.online.unaccounted import Unaccounted, UnaccountedState, UnaccountedStore
from veltrix.ports.errors import OutcomeUnknown, Rejected
from veltrix.ports.payment_provider import ProviderRefund, RefundOrder, RefundState
from veltrix.ports.registration import Ports
from veltrix.records.store import Record
from veltrix.web.problems import Problem

_POLL_AFTER_REFUND_MS: Final = limits.UNACCOUNTED_REFUND_FOLLOWED_DAYS * limits.DAY_MS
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

    async def run(self) -> None:
        await self.work.run(poll_s=limits.TAKEOVER_POLL_S)

    async def advance(self, record: Record[Unaccounted]) -> Record[Unaccounted]:
        """Run the item's next step and return the updated record.

        Raises `PortError` or `Problem` if a retry is needed.
        """
        organizer = record.document.organizer
        value = deepcopy(record.value)
        # Only payments without a registration have `listed`, the provider's description of them.
        if value.listed is None or value.state in (UnaccountedState.HANDLED, UnaccountedState.ASSIGNED):
            return await self._save(record, value, archive=not await self._store.is_unsettled(value))
        account = await self._payments.accounts.current_account(organizer)
        if account is None:
            if value.state in (UnaccountedState.REFUNDING, UnaccountedState.ASSIGNING):
                raise Problem("no_payment_account")
            return await self._save(record, value, archive=value.state is UnaccountedState.REFUNDED)
        account = account.resolve(value.account or value.provider)
        if value.state is UnaccountedState.ASSIGNING:
            return await self._assign(record, value, account)
        try:
            await self._sync(organizer, account, value)
        except OutcomeUnknown:
            value.attempt += 1
            await self._store.current.change(record, value, due_ms=self._clock.now_ms())
            raise
        is_old = self._clock.now_ms() > value.entries[-1].at_ms + _POLL_AFTER_REFUND_MS
        return await self._save(record, value, archive=value.state is UnaccountedState.REFUNDED and is_old)

    async def excess_minor(self, value: Unaccounted, target: Registration) -> int:
        """Return the overpayment that would be refunded if the payment were assigned to this registration."""
        return max(0, value.left_minor - await self._takeover.booking_due_minor(target))

    async def _assign(
        self, record: Record[Unaccounted], value: Unaccounted, account: StoredProviderAccount
    ) -> Record[Unaccounted]:
        target = await self._queries.registration(value.target)
        assert target is not None and value.listed is not None, "the operation has checked both"
        origin = CheckoutOrigin(target.id, target.holder)
        await self._takeover.assign_to_registration(record.document.organizer, account, value.listed, origin)
        value.state = UnaccountedState.ASSIGNED
        value.book("assigned", -value.left_minor, self._clock.now_ms())
        return await self._save(record, value, archive=True)

    async def _sync(self, organizer: str, account: StoredProviderAccount, value: Unaccounted) -> None:
        """Read what has become of the payment, and refund the rest if the organizer has asked for that."""
        provider = self._payments.accounts.providers[value.provider]
        now_ms = self._clock.now_ms()
        await self._payments.wait_for_throttle(organizer)
        status = await provider.look(account.credentials, value.provider_id)
        await self._payments.wait_for_throttle(organizer)
        refunds = await provider.refunds(account.credentials, status.reference, value.currency)
        # `book` takes the total of each kind, so repeating it adds nothing.
        value.book("refund", -_sent_minor(refunds), now_ms)
        value.book("dispute", -status.withdrawn_minor, now_ms)
        own_refund = next(
            (refund for refund in refunds if value.refund and refund.order == value.refund), None
        )
        rest_minor = value.left_minor - sum(
            refund.amount_minor for refund in refunds if refund.awaits_balance
        )
        if value.state is UnaccountedState.REFUNDING and own_refund is None and rest_minor > 0:
            amount = rest_minor, value.currency
            await self._payments.wait_for_throttle(organizer)
            try:
                order = RefundOrder(value.refund, value.attempt, value.payment, status.reference, *amount)
                own_refund = await provider.refund(account.credentials, order)
            except Rejected as error:
                own_refund = ProviderRefund("", RefundState.FAILED, str(error))
            refunds = [*refunds, replace(own_refund, amount_minor=rest_minor)]
            value.book("refund", -_sent_minor(refunds), now_ms)
        value.detail = value.detail if own_refund is None else own_refund.detail
        waiting_minor = sum(refund.amount_minor for refund in refunds if refund.awaits_balance)
        if 0 < value.left_minor <= waiting_minor:
            value.state = UnaccountedState.REFUNDING
        else:
            waiting_minor = 0  # the organizer may still assign the payment, which then lists its own refunds
            value.state = UnaccountedState.OPEN if value.left_minor > 0 else UnaccountedState.REFUNDED
        # Update the index of refunds that wait for balance at the provider.
        await self._payments.problems.waiting.update(
            organizer,
            value.provider_id,
            WaitingSum(value.provider, value.currency, waiting_minor, payments=1),
        )

    async def _save(
        self, record: Record[Unaccounted], value: Unaccounted, *, archive: bool
    ) -> Record[Unaccounted]:
        saved = await self._store.current.change(record, value, due_ms=self._clock.now_ms() + limits.DAY_MS)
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
