"""Refunds online payments to the original payment method.

A refund is first deducted from the registration, so that it cannot be made twice, and then requested from the
provider. If it fails there, the amount is credited to the registration again, and the organizer sees the
failure.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Container, Mapping
from copy import deepcopy
from dataclasses import replace
from typing import Final

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.commands import RecordPayment
from veltrix.domain.money.payers import shares, sum_minor
from veltrix.domain.outcomes import Outcome, Refusal
from veltrix.domain.registration import AddOnStatus, MoneySource, Registration, RegistrationStatus, Seat
from veltrix.observability.logging import get_logger
from veltrix.payments.online.accounts import AccountStore, StoredProviderAccount
from veltrix.payments.online.payer_mails import PayerRefundMails
from veltrix.payments.online.records import OnlineRefund, PaymentRecord, RefundReason, Submit
from veltrix.ports.errors import OutcomeUnknown, PortError, Rejected
from veltrix.ports.payment_provider import ProviderRefund, RefundOrder, RefundState
from veltrix.ports.system import Clock
from veltrix.records.store import Record, RecordStore

_log = get_logger("registration")

_SOON_MS: Final = 2_000
_UNSETTLED: Final = frozenset({RefundState.REQUESTED, RefundState.FAILED})
"""After a refund that failed, the organizer decides."""
_NEVER_HAD: Final = frozenset({AddOnStatus.FULL, AddOnStatus.EXPIRED})
_MAY_FAIL: Final = frozenset({RefundState.ON_ITS_WAY, RefundState.DONE})
"""A bank may return money days after it arrived."""


class OnlineRefundProcessor:
    """Works on the refunds of payments that were made."""

    def __init__(
        self,
        records: RecordStore[PaymentRecord],
        accounts: AccountStore,
        submit: Submit,
        turn: Callable[[str], Awaitable[None]],
        clock: Clock,
        payer_mails: PayerRefundMails | None,
    ) -> None:
        self._records = records
        self._accounts = accounts
        self._submit = submit
        self._turn = turn
        self._clock = clock
        self._payer_mails = payer_mails

    def add(
        self,
        value: PaymentRecord,
        payment: str,
        amount_minor: int,
        reason: RefundReason,
        registration: Registration,
    ) -> OnlineRefund:
        """Ask for a refund of money that this registration has, in the record of its payment."""
        number = len(value.refunds) + 1
        refund = OnlineRefund(
            f"{payment}-{number}", amount_minor, reason, self._clock.now_ms(), registration.id
        )
        value.refunds.append(refund)
        value.saw(registration.id, registration.version)
        return refund

    def add_rest(
        self,
        value: PaymentRecord,
        payment: str,
        amount_minor: int,
        reason: RefundReason,
        registration: Registration,
    ) -> None:
        """Ask for what is to go back to a registration, less what was asked for before and is not settled:
        the organizer may have been faster. It fails at once if a bank has taken the money back."""
        amount_minor -= sum(
            each.amount_minor
            for each in value.refunds
            if each.registration == registration.id and not each.seen and each.state in _UNSETTLED
        )
        if amount_minor <= 0:
            return
        is_taken = value.is_taken(amount_minor)
        refund = self.add(value, payment, amount_minor, reason, registration)
        if is_taken:
            refund.state, refund.detail = RefundState.FAILED, "the bank has taken the money back"

    async def advance(
        self,
        record: Record[PaymentRecord],
        holders: Mapping[str, Registration],
        account: StoredProviderAccount,
        late: Container[str] = (),
    ) -> Record[PaymentRecord]:
        """Do one step for each refund that is not done, and ask for one if the payment paid for nothing.

        `holders` are the registrations that may have its money, by id. For `late` ones it came when their
        event was cancelled.
        """
        value = deepcopy(record.value)
        if any(each not in holders or holders[each].version < at for each, at in value.versions.items()):
            due_ms = self._clock.now_ms() + _SOON_MS  # they do not know yet where the money is
            return await self._records.change(record, value, due_ms=due_ms) or record
        unsure = any(refund.state is RefundState.REQUESTED for refund in value.refunds)
        for refund in value.refunds:  # first, because the money of a failed one would seem to be left over
            if refund.state in _MAY_FAIL:
                provider = self._accounts.providers[value.provider]
                await self._turn(record.document.organizer)
                found = await provider.look_at_refund(account.opened, refund.provider_id, value.reference)
                await self._learned(record, value, refund, holders[refund.registration], found)
                if refund.state is not found.state:  # not decided yet
                    due_ms = self._clock.now_ms() + _SOON_MS
                    return await self._records.change(record, value, due_ms=due_ms) or record
        if self._add_surplus(record.id, value, holders, late):
            kept = await self._records.change(record, value, due_ms=self._clock.now_ms())
            if kept is None:  # somebody else works on it
                return record
            record, value = kept, deepcopy(value)
        for refund in value.refunds:
            if refund.state is RefundState.REQUESTED:
                await self._order(record, value, refund, holders[refund.registration], account)
        # What is given back while a refund is requested may look like that one, so there is another look.
        due_ms = self._clock.now_ms() + _SOON_MS if unsure else self._next_ms(record.id, value)
        return await self._records.change(record, value, due_ms=due_ms) or record

    def _add_surplus(
        self,
        payment: str,
        value: PaymentRecord,
        holders: Mapping[str, Registration],
        late: Container[str],
    ) -> bool:
        """Ask for refunds of what paid for nothing, or was promised. True if there are any."""
        before = len(value.refunds)
        for holder in holders.values():
            surplus_minor, reason = surplus_of(holder, payment)
            if holder.id in late:
                surplus_minor, reason = left_of(holder, payment), RefundReason.TOO_LATE
            self.add_rest(value, payment, surplus_minor, reason, holder)
        return len(value.refunds) > before

    def _next_ms(self, payment: str, value: PaymentRecord) -> int:
        """When to look again: soon if something is to be done, else every one or two days until nothing can
        change. Payments of one hour are then not looked at in one hour."""
        now_ms = self._clock.now_ms()
        if any(each.state is RefundState.REQUESTED for each in value.refunds):
            return now_ms + _SOON_MS
        spread_ms = int(payment[-4:], 16) * limits.DAY_MS >> 16
        over = now_ms > value.paid_ms + limits.PAYMENT_FOLLOWED_DAYS * limits.DAY_MS
        return 0 if over else now_ms + limits.DAY_MS + spread_ms

    async def _order(
        self,
        record: Record[PaymentRecord],
        value: PaymentRecord,
        refund: OnlineRefund,
        registration: Registration,
        account: StoredProviderAccount,
    ) -> None:
        """Take the money from the registration, and order its refund."""
        earlier = value.refunds[: value.refunds.index(refund)]
        gone_minor = sum(each.amount_minor for each in earlier if each.state is not RefundState.FAILED)
        if gone_minor + refund.amount_minor > value.amount_minor:  # two were asked for at the same time
            refund.state, refund.detail = RefundState.FAILED, "more would go back than was paid"
            return
        if refund.recorded:
            body = self._money(record, refund, registration, -1)
            if refund.accept_less:
                body = replace(body, accept_less=True)
            if refund.reason is RefundReason.GIVEN_BACK and registration.id in value.told:
                body = replace(body, told=True)
            settled = await self._submit(record, body, refund.id)
            if settled is None:
                return
            if settled.decision.outcome is not Outcome.ACCEPTED:
                refund.state, refund.detail = RefundState.FAILED, settled.decision.detail
                # A ticket took the money along. What nobody decided is worked out anew, and nothing is owed.
                is_gone = settled.decision.refusal is Refusal.PAYMENT_REFUSED
                refund.seen = is_gone and refund.reason is not RefundReason.DECIDED
                return
            value.decided(settled)
        order = RefundOrder(
            refund.id, refund.attempt, record.id, value.reference, refund.amount_minor, value.currency
        )
        await self._turn(record.document.organizer)
        try:
            found = await self._accounts.providers[value.provider].refund(account.opened, order)
        except OutcomeUnknown as error:
            _log.warning("refund_outcome_unknown", refund=refund.id, error=str(error))
            refund.attempt += 1
        except Rejected as error:
            await self._learned(
                record, value, refund, registration, ProviderRefund("", RefundState.FAILED, str(error))
            )
        else:
            await self._learned(record, value, refund, registration, found)

    async def _learned(
        self,
        record: Record[PaymentRecord],
        value: PaymentRecord,
        refund: OnlineRefund,
        registration: Registration,
        found: ProviderRefund,
    ) -> None:
        """Note what the provider says. Money that could not be returned belongs to the registration again."""
        if found.state is RefundState.FAILED and refund.recorded:
            body = replace(self._money(record, refund, registration, 1), refund_failed=True)
            settled = await self._submit(record, body, f"{refund.id}/failed")
            if settled is None:
                return
            value.decided(settled)
        before, refund.state, refund.detail = refund.state, found.state, found.detail
        refund.provider_id = found.id or refund.provider_id
        if found.state is RefundState.FAILED or (found.state in _MAY_FAIL and before not in _MAY_FAIL):
            await self.tell_payer(record, refund, registration)

    async def tell_payer(
        self, record: Record[PaymentRecord], refund: OnlineRefund, registration: Registration
    ) -> None:
        """Tell who paid what became of a refund, if this registration is somebody else's."""
        if self._payer_mails is None:
            return
        try:
            await self._payer_mails.tell(record, refund, registration)
        except PortError as error:  # the money is on its way all the same
            _log.warning("payer_not_told", refund=refund.id, error=str(error))

    def _money(
        self, record: Record[PaymentRecord], refund: OnlineRefund, registration: Registration, sign: int
    ) -> RecordPayment:
        return RecordPayment(
            registration.id,
            registration.person,
            sign * refund.amount_minor,
            record.id,
            MoneySource.PROVIDER,
            practice=record.value.practice,
        )


def left_of(registration: Registration, payment: str) -> int:
    """How much of this payment a registration has, in minor units."""
    money = () if registration.payment is UNSET else registration.payment.money or ()
    return sum(each.amount_minor for each in money if each.reference == payment)


def surplus_of(registration: Registration, payment: str) -> tuple[int, RefundReason]:
    """How much of this payment paid for nothing, in minor units, and why: for a hold that had ended, or
    beyond what all its places cost. What somebody gave back is only in it as far as that was promised or
    decided."""
    if registration.payment is UNSET:
        return 0, RefundReason.DECIDED
    if registration.status is RegistrationStatus.EXPIRED:
        return left_of(registration, payment), RefundReason.TOO_LATE
    back = shares(registration, [_cost_minor(seat) for seat in registration.seats])
    decided = any(seat.kept_minor is not UNSET or seat.promised_minor for seat in registration.seats)
    share_minor = sum_minor(each for each in back if each.reference == payment)
    return share_minor, RefundReason.GIVEN_BACK if decided else RefundReason.TOO_MUCH


def _cost_minor(seat: Seat) -> int:
    """What the organizer may keep of a seat's price. A ticket that was passed on took its money along."""
    if seat.passed_on is True:
        return 0
    if seat.kept_minor is not UNSET:
        return seat.kept_minor
    unpaid = seat.addon is not UNSET and seat.addon.status in _NEVER_HAD
    return 0 if unpaid and not seat.active else seat.price_minor - (seat.promised_minor or 0)
