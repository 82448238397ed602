"""Reacts to the facts that call for work on an online payment.

One reaction schedules a payment when a registration may need a refund from it. The other closes a checkout
whose record was lost in a restore of a backup.
"""

from __future__ import annotations

from collections.abc import Set
from typing import Final, NamedTuple

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.accounts.account import Pot, RefundStatus
from veltrix.domain.facts import NumberedFact
from veltrix.domain.history.accounts import summarized_online_payments
from veltrix.domain.orders.registration import PaymentState, Registration
from veltrix.features.payments.online.announced_refunds import online_payment_ids
from veltrix.features.payments.online.lifecycle import OnlinePayments
from veltrix.features.payments.online.purchases import closing_periods, open_checkout_of
from veltrix.features.payments.online.records import PaymentRecord
from veltrix.features.payments.online.unaccounted import UnaccountedStore
from veltrix.foundation.jobs.reactions import Reaction, ReactionName, ReactionStore
from veltrix.foundation.records.store import Record

_NO_PAYMENTS: Final = frozenset[str]()


class _ClosingCheckout(NamedTuple):
    """A checkout that must be closed before its registration's expired hold can end."""

    registration: str
    payment: str
    is_first_period: bool
    """Whether the hold has waited for only one closing period so far (see `closing_periods`)."""


class PaymentReactions:
    def __init__(self, store: ReactionStore, payments: OnlinePayments, unaccounted: UnaccountedStore) -> None:
        self._queries = store.ports.queries
        self._clock = store.ports.clock
        self._payments = payments
        self._unaccounted = unaccounted
        self.refunds = Reaction(ReactionName.REFUNDS, store, _registration_to_check, self._check_refunds)
        self.lost_checkouts = Reaction(
            ReactionName.LOST_CHECKOUTS, store, _closing_checkout, self._close_if_lost
        )

    async def check_failures(self) -> None:
        """Schedule the payments with a failed refund or chargeback, which new rules may be able to record."""
        for organizer in await self._queries.organizers(limits.ORGANIZERS_CHECKED_MAX):
            for record in await self._payments.problems.list_indexed(organizer):
                if record.value.blocks_automatic_refunds:
                    await self._payments.records.make_due(record, self._clock.now_ms())

    async def _check_refunds(self, organizer: str, registration_id: str) -> None:
        """Schedule the online payments from which the registration may need a refund.

        This uses the registration's current state, which may be newer than the triggering fact.
        """
        registration = await self._queries.registration(registration_id, deleted=True)
        if registration is None:
            return

        def note_version(record: Record[PaymentRecord]) -> PaymentRecord:
            record.value.note_version(registration.id, registration.version)
            return record.value

        records = self._payments.records
        payment_ids = set(_payments_to_check(registration))
        # A chargeback is also offset against undecided money. Only the registration that started the payment
        # lists the withdrawal, so the payment's record is checked.
        for payment_id in sorted(_undecided_payments(registration) - payment_ids):
            if (record := await records.get(organizer, payment_id)) and record.value.withdrawn_minor:
                payment_ids.add(payment_id)
        for payment_id in sorted(payment_ids):
            await records.make_due(
                await records.get(organizer, payment_id), self._clock.now_ms(), note_version
            )
            self._payments.work.wake()

    async def _close_if_lost(self, organizer: str, closing: _ClosingCheckout) -> None:
        """Close a checkout whose record was lost in a restore, so that its hold can end.

        Such a checkout cannot be polled, so a comparison with the provider (see `takeover.py`) must first
        show whether it was paid. This method runs again each time the hold is extended.
        """
        if await self._payments.records.get(organizer, closing.payment):
            return
        registration = await self._queries.registration(closing.registration)
        checkout = None if registration is None else open_checkout_of(registration)
        if registration is None or checkout is None or checkout.id != closing.payment:
            return
        now_ms = self._clock.now_ms()
        if closing.is_first_period:
            await self._unaccounted.compare_again(organizer, now_ms)
        elif await self._unaccounted.are_comparisons_finished(organizer, now_ms):
            await self._payments.purchases.close_lost(registration, checkout.id)


def _registration_to_check(numbered: NumberedFact) -> str | None:
    """Return the id of the fact's registration if its online payments may need work, and otherwise None."""
    registration = numbered.fact.registration
    if registration and (_payments_to_check(registration) or _undecided_payments(registration)):
        return registration.id
    return None


def _closing_checkout(numbered: NumberedFact) -> _ClosingCheckout | None:
    """Return the checkout for whose closing the fact extends a hold, or None for any other fact."""
    registration = numbered.fact.registration
    periods = closing_periods(numbered)
    if registration is None or not periods:
        return None
    checkout = open_checkout_of(registration)
    if checkout is None:
        return None
    return _ClosingCheckout(registration.id, checkout.id, is_first_period=periods == 1)


def _undecided_payments(registration: Registration) -> Set[str]:
    """Return the ids of the online payments with money that the organizer has yet to refund or keep."""
    funds = registration.account.funds if registration.account else ()
    payment_ids = {part.payment for part in funds if part.pot is Pot.UNDECIDED}
    if not payment_ids:
        return _NO_PAYMENTS
    return payment_ids & online_payment_ids(registration)


def _payments_to_check(registration: Registration) -> Set[str]:
    """Return the ids of the online payments with money that is owed, charged back, or in a failed refund.

    Every process calls this for every fact, so it avoids the cost of building a `Statement`.
    """
    account = registration.account
    if account is UNSET:
        is_owed = registration.payment_state() is PaymentState.REFUND_OWED
        return summarized_online_payments(registration) if is_owed else _NO_PAYMENTS
    payment_ids = {funds.payment for funds in account.funds if funds.pot is Pot.OWED}
    for dispute in account.disputes:
        payment_ids.add(dispute.payment)
    for refund in account.refunds:
        if refund.status is RefundStatus.FAILED:
            payment_ids.update(part.payment for part in refund.parts)
    if not payment_ids:
        return _NO_PAYMENTS
    return payment_ids & online_payment_ids(registration)
