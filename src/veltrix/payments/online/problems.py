"""Tracks the online payments that need the organizer's attention: disputed payments, and those with a failed
refund."""

from __future__ import annotations

from copy import deepcopy
from typing import Final

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.commands import RecordPayment
from veltrix.domain.credentials import Signer
from veltrix.domain.outcomes import Outcome
from veltrix.domain.registration import MoneySource, Registration
from veltrix.payments.online.records import OnlineRefund, PaymentRecord, Submit
from veltrix.payments.online.refunds import OnlineRefundProcessor, left_of
from veltrix.payments.online.unsent_refunds import UnrefundablePayments
from veltrix.ports.payment_provider import RefundState
from veltrix.ports.registration import Ports
from veltrix.records.store import Record, RecordStore

_TRIES: Final = 5


class PaymentProblemIndex:
    """Lists them by event, because an event may have very many payments."""

    def __init__(
        self,
        ports: Ports,
        signer: Signer,
        payments: RecordStore[PaymentRecord],
        refunds: OnlineRefundProcessor,
        submit: Submit,
    ) -> None:
        self._queries = ports.queries
        self._refunds = refunds
        self._submit = submit
        self._clock = ports.clock
        self._payments = payments
        self._listed = RecordStore(ports.documents, signer, ports.entropy, "payment_problem", bytes)

    async def of(self, organizer: str, event: str) -> list[Record[PaymentRecord]]:
        """The payments of an event that need somebody, the newest first."""
        return [each for each in await self._all(organizer, event) if each.value.problems]

    async def unsent(self, organizer: str) -> UnrefundablePayments:
        """The money that does not go back by itself, of all events: one payment may be for several dates."""
        return UnrefundablePayments(
            {each.id: each.value for each in await self._all(organizer) if each.value.is_stuck}
        )

    async def _all(self, organizer: str, event: str = "") -> list[Record[PaymentRecord]]:
        present, before = list[Record[PaymentRecord]](), None
        while listed := await self._listed.page(organizer, limits.PAGE_MAX_ROWS, event=event, before=before):
            found = [await self._payments.get(organizer, each.id) for each in listed]
            present += [await self.with_recorded(each) for each in found if each is not None]
            before = listed[-1].document.created_ms, listed[-1].id
        return present

    async def with_recorded(self, record: Record[PaymentRecord]) -> Record[PaymentRecord]:
        """The payment without owing failed refunds that the organizer has sent and recorded for their
        registration. Nothing is stored."""
        owed = dict.fromkeys(each.registration for each in record.value.refunds if each.is_owed)
        if not owed:
            return record
        value = deepcopy(record.value)
        failed = [each for each in value.refunds if each.state is RefundState.FAILED]
        for identity in owed:
            found = await self._queries.registration(identity)
            own = [each for each in failed if each.registration == identity]
            if found and _recorded_minor(found, record.id, own[0]) >= sum(each.amount_minor for each in own):
                value.saw(found.id, found.version)
                for refund in own:
                    refund.seen = True
        return Record(value, record.document)

    async def update(self, record: Record[PaymentRecord]) -> Record[PaymentRecord]:
        """List a payment, or take it off the list."""
        needed, document = bool(record.value.problems) or record.value.is_stuck, record.document
        if needed == record.value.listed:
            return record
        if needed:
            now_ms = self._clock.now_ms()
            await self._listed.add(
                self._listed.new(document.organizer, record.id, b"", now_ms, event=document.event)
            )
        else:
            await self._listed.remove(document.organizer, record.id)
        value = deepcopy(record.value)
        value.listed = needed
        return await self._payments.change(record, value) or record

    async def dismiss(self, record: Record[PaymentRecord], *, returned: bool) -> Record[PaymentRecord] | None:
        """Somebody has dealt with what is wrong in this record, and perhaps `returned` the money of failed
        refunds in another way. None if that is not decided yet, or others go on changing the record; then it
        can be repeated."""
        dealt_with, organizer, known = (
            record.value.problems,
            record.document.organizer,
            deepcopy(record.value),
        )
        if not await self._settle(record, known, returned=returned):
            return None
        seen = {each.id for each in known.refunds if each.seen}
        for _ in range(_TRIES):
            latest = await self._payments.get(organizer, record.id)
            if latest is None:
                return None
            value = deepcopy(latest.value)
            value.dismissed += [each for each in dealt_with if each not in value.dismissed]
            for refund in value.refunds:
                refund.seen = refund.seen or refund.id in seen
            for registration, version in known.versions.items():  # or the money would seem to be left over
                value.saw(registration, version)
            changed = await self._payments.change(latest, value)
            if changed is not None:
                return await self.update(changed)
        return None

    async def _settle(self, record: Record[PaymentRecord], value: PaymentRecord, *, returned: bool) -> bool:
        """Note in `value` the failed refunds whose money went back otherwise. With `returned`, that is all:
        it is recorded, as far as nobody did that for the registration. False if that is not decided yet."""
        owed = [each for each in value.refunds if each.is_owed]
        for identity in dict.fromkeys(each.registration for each in owed):
            found = await self._queries.registration(identity)
            if found is None:
                continue
            value.saw(found.id, found.version)
            refunds = [each for each in owed if each.registration == identity]
            recorded_minor = _recorded_minor(found, record.id, refunds[0])
            for refund in refunds:
                rest_minor = min(refund.amount_minor - recorded_minor, left_of(found, record.id))
                recorded_minor = max(0, recorded_minor - refund.amount_minor)
                refund.seen = rest_minor <= 0 and (returned or refund.recorded)
                if returned and not refund.seen:
                    body = RecordPayment(found.id, found.person, -rest_minor, record.id, MoneySource.BY_HAND)
                    settled = await self._submit(record, body, f"{refund.id}/by-hand")
                    if settled is None:
                        return False
                    value.decided(settled)
                    refund.seen = settled.decision.outcome is Outcome.ACCEPTED
                if returned and refund.seen:
                    await self._refunds.tell_payer(record, refund, found)
        return True


def _recorded_minor(registration: Registration, payment: str, since: OnlineRefund) -> int:
    """How much of a payment the organizer recorded as given back for a registration, since this refund."""
    returned = () if registration.payment is UNSET else registration.payment.returned or ()
    return sum(
        part.amount_minor
        for each in returned
        if each.reference != payment and (each.at_ms or 0) >= since.at_ms
        for part in each.taken or ()
        if part.reference == payment
    )
