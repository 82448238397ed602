"""The mails about several dates that somebody has booked together."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Final

from msgspec import UNSET

from veltrix.commands.booked_occurrences import DateTogether, is_same_person, not_called_off
from veltrix.commands.event_cache import EventCache
from veltrix.commands.feature_interfaces import SeriesReader
from veltrix.domain.event import EventSpec
from veltrix.domain.money.refunds import undecided_minor
from veltrix.domain.passes import cards_of
from veltrix.domain.registration import ACTIVE, PaymentMethod, Registration, RegistrationStatus
from veltrix.domain.rules.bookings import awaits_payment
from veltrix.formatting.formats import amount, day_and_time, minute, span
from veltrix.messaging.deliverability import MailReach, MailTrouble
from veltrix.messaging.direct_mail_rendering import DirectMail
from veltrix.messaging.direct_mails import Letters, mail_language
from veltrix.ports.registration import Ports
from veltrix.records.bookings import Booking
from veltrix.schemas.personal_data import decrypt_registrations
from veltrix.series.bookings.bank_transfer import transfer_view
from veltrix.series.bookings.mail_values import (
    BookingCancelledMail,
    BookingConfirmedMail,
    BookingDetails,
    BookingHeldMail,
    BookingLinksMail,
    BookingPaymentMail,
    BookingRefundDecidedMail,
    BookingRefundedMail,
    ConfirmedOccurrence,
    NewLink,
    OccurrenceTerms,
    RefundSummary,
)
from veltrix.series.bookings.refund_methods import coming_back, owed_by_way
from veltrix.series.bookings.refund_terms import BookedSpec, date_terms
from veltrix.web.links import Links

_SINGLE: Final = 1
Booked = Sequence[tuple[Registration, EventSpec]]
"""Dates with their events, the earliest first."""


class BookingMails:
    """Writes these mails."""

    def __init__(
        self,
        ports: Ports,
        links: Links,
        event_cache: EventCache,
        series_reader: SeriesReader,
        mail_reach: MailReach,
        letters: Letters,
    ) -> None:
        self._ports = ports
        self._links = links
        self._event_cache = event_cache
        self._series_reader = series_reader
        self._mail_reach = mail_reach
        self._letters = letters

    async def tell(self, organizer: str, booking: str, value: Booking) -> None:
        """Mail somebody until when to pay for their dates, and later which they have, each once. A single one
        that is confirmed has a mail of its own."""
        found = [await self._ports.queries.registration(each.registration) for each in value.dates]
        dates = [
            each for each in found if each is not None and each.status in ACTIVE and not each.is_passed_on
        ]
        dates = await not_called_off(self._event_cache, dates)
        dates = [each for each in dates if await is_same_person(self._ports.vault, dates[0], each)]
        unpaid = [each for each in dates if awaits_payment(each)]
        if not dates or (not unpaid and len(value.dates) <= _SINGLE):
            return
        specs = [(await self._event_cache.find(each.event)).event.spec for each in dates]
        booked = sorted(zip(dates, specs, strict=True), key=lambda pair: pair[1].starts_ms())
        write = self._to_pay if unpaid else self._confirmed
        await self._send(organizer, booked, write, f"{booking} {'held' if unpaid else 'dates'}")

    async def tell_done(
        self, organizer: str, job: str, dates: Sequence[DateTogether], paid_minor: int, due_minor: int
    ) -> None:
        """Mail somebody that one payment for all their dates has arrived, or was taken back as a mistake, or
        that they gave the dates back. `due_minor` is left to pay, also for dates that got nothing."""
        booked = [(each.registration, each.event.spec) for each in dates]
        paid = partial(self._paid, paid_minor=paid_minor, due_minor=due_minor)
        await self._send(organizer, booked, paid if paid_minor else self._given_back, job)

    async def tell_money(
        self, organizer: str, once: str, dates: Sequence[DateTogether], sent_minor: int
    ) -> None:
        """Mail somebody that so much was sent back for dates that they do not have any more, or with 0 what
        the organizer has decided about their money."""
        booked = [(each.registration, each.event.spec) for each in dates]
        await self._send(organizer, booked, partial(self._money, sent_minor=sent_minor), once)

    async def tell_address(self, organizer: str, once: str, dates: Sequence[DateTogether]) -> None:
        """Mail somebody whose address was corrected the new links to their card and their dates to come."""
        now_ms = self._ports.clock.now_ms()
        booked = [(each.registration, each.event.spec) for each in dates if each.stands]
        cards = [(each, spec) for each, spec in booked if cards_of(spec, each)]
        coming = [pair for pair in booked if pair not in cards and pair[1].ends_ms() > now_ms]
        if cards or coming:
            coming.sort(key=lambda pair: pair[1].starts_ms())
            await self._send(organizer, [*cards, *coming], self._new_links, once)

    async def _send(
        self, organizer: str, booked: Booked, write: Callable[[Booked, str], Awaitable[DirectMail]], once: str
    ) -> None:
        """Send a mail to whoever booked these dates, unless they get none."""
        (first, spec) = booked[0]
        person = (await decrypt_registrations(self._ports.vault, [first]))[0].person
        if person is None or not person.email:
            return
        if await self._mail_reach.mail_trouble(organizer, person.email) in (
            MailTrouble.RETURNED,
            MailTrouble.OFF,
        ):
            return
        mail = await write(booked, mail_language(person.locale, spec))
        await self._letters.send(organizer, person.email, person.name, mail, once=once)

    async def _details(self, booked: Booked, language: str) -> BookingDetails:
        now_ms = self._ports.clock.now_ms()
        methods = {
            registration.payment.method
            for registration, _ in booked
            if registration.payment is not UNSET and registration.total_minor()
        }
        together = [
            DateTogether(registration, (await self._event_cache.find(registration.event)).event)
            for registration, _ in booked
        ]
        dates = [BookedSpec(*pair) for pair in booked]
        first = None if await self._series_reader.is_alone(together[0].event) else dates[0]
        terms = [
            OccurrenceTerms(
                day_and_time(date.spec.starts_local, language), date_terms(date, first, now_ms, language)
            )
            for date in dates
        ]
        if len({text for _, text in terms}) == 1:
            terms = [OccurrenceTerms("", terms[0].text)]
        return BookingDetails(
            venues=_places(booked, language),
            pay_at_door=PaymentMethod.AT_DOOR in methods,
            bank_transfer=transfer_view(together, language, now_ms),
            refund_terms=[entry for entry in terms if entry.text],
        )

    async def _paid(self, booked: Booked, language: str, paid_minor: int, due_minor: int) -> DirectMail:
        return BookingPaymentMail(
            language,
            title=_titles(booked, language),
            days=_days(booked, language),
            amount=_amount(abs(paid_minor), booked, language),
            due=_amount(due_minor, booked, language) if due_minor else "",
            reversed=paid_minor < 0,
            cancelled=all(registration.status not in ACTIVE for registration, _ in booked),
            url=self._page(booked[0][0]),
        )

    async def _given_back(self, booked: Booked, language: str) -> DirectMail:
        cancelled = [pair for pair in booked if pair[0].status not in ACTIVE]
        return BookingCancelledMail(
            language,
            title=_titles(booked, language),
            days=_days(cancelled, language),
            refund=_refund_summary(cancelled, language),
            url=self._page(booked[0][0]),
        )

    async def _money(self, booked: Booked, language: str, sent_minor: int) -> DirectMail:
        title, url = _titles(booked, language), self._page(booked[0][0])
        if sent_minor:
            return BookingRefundedMail(language, title, _amount(sent_minor, booked, language), url)
        return BookingRefundDecidedMail(language, title, _refund_summary(booked, language), url)

    async def _to_pay(self, booked: Booked, language: str) -> DirectMail:
        first, spec = booked[0]
        deadline_ms = min(registration.hold_deadline_ms or 0 for registration, _ in booked)
        return BookingHeldMail(
            language,
            title=_titles(booked, language),
            days=_days(booked, language),
            deadline=minute(deadline_ms, spec.time_zone, language),
            total=_amount(_total_minor(booked), booked, language),
            url=self._page(first),
            details=await self._details(booked, language),
        )

    async def _confirmed(self, booked: Booked, language: str) -> DirectMail:
        venues_differ, total_minor = len(_places(booked, language)) > 1, _total_minor(booked)
        occurrences = [
            ConfirmedOccurrence(
                url=self._page(registration),
                when=span(spec.starts_ms(), spec.ends_ms(), spec.time_zone, language),
                title=spec.title.best(language),
                venue=spec.venue.best(language) if venues_differ and spec.venue is not None else "",
            )
            for registration, spec in booked
        ]
        return BookingConfirmedMail(
            language,
            title=_titles(booked, language),
            occurrences=occurrences,
            total=_amount(total_minor, booked, language) if total_minor else "",
            practice=booked[0][0].is_practice,
            details=await self._details(booked, language),
        )

    async def _new_links(self, booked: Booked, language: str) -> DirectMail:
        links = [
            NewLink(
                url=self._page(registration),
                when=span(spec.starts_ms(), spec.ends_ms(), spec.time_zone, language),
                title=spec.title.best(language),
                is_pass=bool(cards_of(spec, registration)),
                confirmed=registration.status is RegistrationStatus.CONFIRMED,
            )
            for registration, spec in booked
        ]
        return BookingLinksMail(language, _titles(booked[-1:], language), links)

    def _page(self, registration: Registration) -> str:
        return self._links.page(self._links.signer.link(registration.id, registration.holder))


def _titles(booked: Booked, language: str) -> str:
    """What was booked: mostly the same on all dates."""
    return ", ".join(dict.fromkeys(spec.title.best(language) for _, spec in booked))


def _places(booked: Booked, language: str) -> list[str]:
    """Where the dates are: mostly all at one place."""
    return list(dict.fromkeys(spec.venue.best(language) for _, spec in booked if spec.venue is not None))


def _days(booked: Booked, language: str) -> list[str]:
    return [day_and_time(spec.starts_local, language) for _, spec in booked]


def _refund_summary(cancelled: Booked, language: str) -> RefundSummary:
    registrations = [registration for registration, _ in cancelled]
    if not registrations or any(undecided_minor(registration) for registration in registrations):
        return RefundSummary()
    currency = registrations[0].seats[0].currency
    kept_minor = sum(registration.kept_minor() for registration in registrations)
    return RefundSummary(
        kept=amount(kept_minor, currency, language) if kept_minor else "",
        methods=coming_back(owed_by_way(registrations), currency, language),
    )


def _total_minor(booked: Booked) -> int:
    return sum(registration.total_minor() for registration, _ in booked)


def _amount(minor: int, booked: Booked, language: str) -> str:
    return amount(minor, booked[0][0].seats[0].currency, language)
