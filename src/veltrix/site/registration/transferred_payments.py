"""What became of the money for tickets that somebody paid and passed on, for their page. It names nobody."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec import UNSET

from veltrix.commands.booked_occurrences import DatesTogether
from veltrix.domain.money.payers import going_back, sum_minor
from veltrix.domain.money.refunds import undecided_minor
from veltrix.domain.registration import ACTIVE, Money, MoneySource, Payment, Registration
from veltrix.formatting.formats import amount, minute
from veltrix.payments.online.records import PaymentRecord
from veltrix.ports.queries import Queries
from veltrix.records.store import Records
from veltrix.registrations.actions import Subject
from veltrix.registrations.transfers import received_from, received_ids
from veltrix.site.common.pages import Pages
from veltrix.texts import texts
from veltrix.web.requests import Call


class GivenMoney:
    """Makes this part of the page."""

    def __init__(
        self,
        queries: Queries,
        booked_occurrences: DatesTogether,
        pages: Pages,
        records: Records[PaymentRecord],
    ) -> None:
        self._queries = queries
        self._pages = pages
        self._records = records
        self._together = booked_occurrences

    async def said(self, call: Call, subject: Subject) -> list[str]:
        """What somebody who paid should know, if a ticket was cancelled or money went back."""
        giver = subject.registration
        if subject.seat is not None or not received_ids(giver):
            return []
        said: list[str] = []
        for given in await received_from(self._queries, giver):
            taker = await self._together.present(subject.entry.event.organizer, given.id) or given
            payment = taker.payment
            if payment is UNSET:
                continue
            returned = [(each, await self._theirs(subject, given, each.taken or ()))
                        for each in payment.returned or ()]  # fmt: skip
            left = await self._theirs(subject, given, payment.money or ())
            failed = any([await self._has_failed(subject, taker, each) for each in left])
            said += self._about(call, subject, taker, payment, returned, left, failed=failed)
        return said

    def _about(
        self,
        call: Call,
        subject: Subject,
        taker: Registration,
        payment: Payment,
        returned: Sequence[tuple[Money, Sequence[Money]]],
        left: Sequence[Money],
        *,
        failed: bool,
    ) -> Iterator[str]:
        """The sentences about one ticket. `returned` and `left` are the giver's money."""
        language, zone = self._pages.language(call), subject.entry.event.spec.time_zone
        text, currency = texts(language, "pages"), taker.seats[0].currency

        def shown(minor: int) -> str:
            return amount(minor, currency, language)

        sent = [(each, sum_minor(parts)) for each, parts in returned if parts]
        if not sent and (taker.status in ACTIVE or not left):
            return
        if taker.status not in ACTIVE:
            yield text["given_cancelled"]
        for each, minor in sent:
            if each.at_ms is not UNSET:
                way = "online" if each.source is MoneySource.PROVIDER else "otherwise"
                yield text[f"given_sent_{way}"].format(
                    amount=shown(minor), time=minute(each.at_ms, zone, language)
                )
        theirs = {(each.source, each.reference) for each in left}
        owed = [
            each for each in going_back(taker) if each.of_giver and (each.source, each.reference) in theirs
        ]
        owed_minor = sum_minor(owed)
        if owed_minor > 0 and undecided_minor(taker):
            yield text["given_undecided"].format(amount=shown(owed_minor))
        elif owed_minor > 0:
            way = "online" if owed[0].source is MoneySource.PROVIDER else "by_hand"
            if payment.returns_by_transfer(owed[0].source):
                way = "transfer"
            way = "by_hand" if failed else way
            yield text[f"given_owed_{way}"].format(amount=shown(owed_minor))
        elif not sent:
            yield text["given_nothing"]

    async def _theirs(self, subject: Subject, taker: Registration, money: Sequence[Money]) -> list[Money]:
        """The money that the giver paid. Of a ticket that was passed on again, only what was paid online is
        known to be theirs."""
        giver, found = subject.registration, []
        direct = taker.id in received_ids(giver)
        for each in money:
            if not each.of_giver:
                continue
            if each.source is MoneySource.PROVIDER:
                record = await self._records.get(subject.entry.event.organizer, each.reference)
                if record is not None and giver.id in (record.value.registration, *record.value.dates):
                    found.append(each)
            elif direct:
                found.append(each)
        return found

    async def _has_failed(self, subject: Subject, taker: Registration, money: Money) -> bool:
        """Whether the provider could not return it."""
        if money.source is not MoneySource.PROVIDER:
            return False
        record = await self._records.get(subject.entry.event.organizer, money.reference)
        return record is not None and record.value.has_failed(taker.id)
