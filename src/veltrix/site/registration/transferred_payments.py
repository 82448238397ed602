"""The section of a registration's page about tickets that the contact paid for and then transferred. If the
new holder cancels, the refund goes to the original payer; this section reports its status without naming the
new holder."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec import UNSET

from veltrix.commands.booked_occurrences import BookingLookup
from veltrix.domain.money.payers import going_back, sum_minor
from veltrix.domain.money.refunds import undecided_minor
from veltrix.domain.registration import ACTIVE, Money, MoneySource, Payment, Registration
from veltrix.formatting.formats import amount, format_instant
from veltrix.payments.online.records import PaymentRecord
from veltrix.ports.queries import Queries
from veltrix.records.store import RecordStore
from veltrix.registrations.actions import RegistrationAccess
from veltrix.registrations.transfers import follow_transfers, transferred_registration_ids
from veltrix.site.common.pages import Pages
from veltrix.texts import texts
from veltrix.web.requests import HttpRequest


class TransferredTicketRefundSection:
    def __init__(
        self,
        queries: Queries,
        booked_occurrences: BookingLookup,
        pages: Pages,
        records: RecordStore[PaymentRecord],
    ) -> None:
        self._queries = queries
        self._pages = pages
        self._records = records
        self._booked_occurrences = booked_occurrences

    async def messages(self, request: HttpRequest, subject: RegistrationAccess) -> list[str]:
        """The messages for the previous holder about transferred tickets that were cancelled or refunded."""
        previous = subject.registration
        if subject.seat is not None or not transferred_registration_ids(previous):
            return []
        messages: list[str] = []
        for transferred in await follow_transfers(self._queries, previous):
            current = (
                await self._booked_occurrences.current_registration(
                    subject.entry.event.organizer, transferred.id
                )
                or transferred
            )
            payment = current.payment
            if payment is UNSET:
                continue
            refunds = [(refund, await self._paid_by_previous_holder(subject, transferred, refund.taken or ()))
                        for refund in payment.returned or ()]  # fmt: skip
            remaining = await self._paid_by_previous_holder(subject, transferred, payment.money or ())
            failed = any([await self._refund_failed(subject, current, money) for money in remaining])
            messages += self._ticket_messages(
                request, subject, current, payment, refunds, remaining, failed=failed
            )
        return messages

    def _ticket_messages(
        self,
        request: HttpRequest,
        subject: RegistrationAccess,
        new_registration: Registration,
        payment: Payment,
        refunds: Sequence[tuple[Money, Sequence[Money]]],
        remaining: Sequence[Money],
        *,
        failed: bool,
    ) -> Iterator[str]:
        """The messages about one transferred ticket. `refunds` and `remaining` cover only what the previous
        holder paid."""
        language, zone = self._pages.language(request), subject.entry.event.spec.time_zone
        text, currency = texts(language, "pages"), new_registration.seats[0].currency

        def format_amount(minor: int) -> str:
            return amount(minor, currency, language)

        sent_refunds = [(refund, sum_minor(parts)) for refund, parts in refunds if parts]
        if not sent_refunds and (new_registration.status in ACTIVE or not remaining):
            return
        if new_registration.status not in ACTIVE:
            yield text["given_cancelled"]
        for refund, minor in sent_refunds:
            if refund.at_ms is not UNSET:
                method = "online" if refund.source is MoneySource.PROVIDER else "otherwise"
                yield text[f"given_sent_{method}"].format(
                    amount=format_amount(minor), time=format_instant(refund.at_ms, zone, language)
                )
        payment_keys = {(money.source, money.reference) for money in remaining}
        refunds_due = [
            money
            for money in going_back(new_registration)
            if money.of_giver and (money.source, money.reference) in payment_keys
        ]
        refund_due_minor = sum_minor(refunds_due)
        if refund_due_minor > 0 and undecided_minor(new_registration):
            yield text["given_undecided"].format(amount=format_amount(refund_due_minor))
        elif refund_due_minor > 0:
            method = "online" if refunds_due[0].source is MoneySource.PROVIDER else "by_hand"
            if payment.returns_by_transfer(refunds_due[0].source):
                method = "transfer"
            method = "by_hand" if failed else method
            yield text[f"given_owed_{method}"].format(amount=format_amount(refund_due_minor))
        elif not sent_refunds:
            yield text["given_nothing"]

    async def _paid_by_previous_holder(
        self, subject: RegistrationAccess, new_registration: Registration, money: Sequence[Money]
    ) -> list[Money]:
        """The parts of `money` that the previous holder paid. If the ticket was transferred again, only
        online payments can be attributed."""
        previous, paid_parts = subject.registration, []
        transferred_directly = new_registration.id in transferred_registration_ids(previous)
        for part in money:
            if not part.of_giver:
                continue
            if part.source is MoneySource.PROVIDER:
                record = await self._records.get(subject.entry.event.organizer, part.reference)
                if record is not None and previous.id in (record.value.registration, *record.value.dates):
                    paid_parts.append(part)
            elif transferred_directly:
                paid_parts.append(part)
        return paid_parts

    async def _refund_failed(
        self, subject: RegistrationAccess, new_registration: Registration, money: Money
    ) -> bool:
        """Whether the refund of this money failed at the payment provider."""
        if money.source is not MoneySource.PROVIDER:
            return False
        record = await self._records.get(subject.entry.event.organizer, money.reference)
        return record is not None and record.value.has_failed(new_registration.id)
