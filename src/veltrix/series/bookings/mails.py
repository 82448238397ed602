"""The mails about a booking (several occurrences booked at once): payment request, confirmation, payment
received, cancellation, refund, and new links after an address correction. Each replaces the mails that the
single registrations would cause."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Final

from msgspec import UNSET

from veltrix.commands.booked_occurrences import (
    BookedOccurrence,
    booking_statement,
    is_same_person,
    total_amount_due,
    without_cancelled_events,
)
from veltrix.commands.calendar_sequence import entry_identity, latest_sequence
from veltrix.commands.event_cache import EventCache
from veltrix.commands.feature_interfaces import SeriesReader
from veltrix.domain.event import EventSpec
from veltrix.domain.money.orders import order_of
from veltrix.domain.passes import cards_of
from veltrix.domain.registration import ACTIVE, PaymentMethod, Registration, RegistrationStatus
from veltrix.domain.rules.bookings import awaits_payment
from veltrix.formatting.formats import amount, format_instant, format_local_datetime, format_time_span
from veltrix.messaging.deliverability import DeliverabilityChecker, DeliveryProblem
from veltrix.messaging.direct_mail_rendering import DirectMail
from veltrix.messaging.direct_mails import DirectMailer, mail_language
from veltrix.ports.notification.previews import CalendarEntry
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock
from veltrix.ports.vault import Vault
from veltrix.records.bookings import Booking
from veltrix.schemas.personal_data import decrypt_registrations
from veltrix.series.bookings.bank_transfer import bank_transfer_view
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
from veltrix.series.bookings.refund_methods import describe_refunds_due, refundable_by_method
from veltrix.series.bookings.refund_terms import BookedSpec, occurrence_refund_terms
from veltrix.web.links import Links

_SINGLE: Final = 1
BookedRegistrations = Sequence[tuple[Registration, EventSpec]]
"""Registrations with the specs of their events, the earliest first."""


class BookingMails:
    def __init__(
        self,
        queries: Queries,
        vault: Vault,
        clock: Clock,
        links: Links,
        event_cache: EventCache,
        series_reader: SeriesReader,
        deliverability: DeliverabilityChecker,
        mailer: DirectMailer,
    ) -> None:
        self._queries = queries
        self._vault = vault
        self._clock = clock
        self._links = links
        self._event_cache = event_cache
        self._series_reader = series_reader
        self._deliverability = deliverability
        self._mailer = mailer

    async def notify_booked(self, organizer: str, booking_id: str, booking: Booking) -> None:
        """Send the payment request if the booking is unpaid, else the confirmation, each once. A
        confirmed booking of one occurrence gets the ordinary confirmation instead."""
        loaded = [await self._queries.registration(occurrence.registration) for occurrence in booking.dates]
        registrations = [
            registration
            for registration in loaded
            if registration is not None and registration.status in ACTIVE and not registration.is_passed_on
        ]
        registrations = await without_cancelled_events(self._event_cache, registrations)
        registrations = [
            registration
            for registration in registrations
            if await is_same_person(self._vault, registrations[0], registration)
        ]
        unpaid = [registration for registration in registrations if awaits_payment(registration)]
        if not registrations or (not unpaid and len(booking.dates) <= _SINGLE):
            return
        specs = [
            (await self._event_cache.find(registration.event)).event.spec for registration in registrations
        ]
        booked = sorted(zip(registrations, specs, strict=True), key=lambda pair: pair[1].starts_ms())
        compose = self._payment_request_mail if unpaid else self._confirmation_mail
        await self._send(organizer, booked, compose, f"{booking_id} {'held' if unpaid else 'dates'}")

    async def notify_released(
        self, organizer: str, booking_id: str, registrations: Sequence[Registration]
    ) -> None:
        """Tell the buyer that a booking is cancelled although money has arrived for it. Expired occurrences
        whose refund is under way have a mail of their own."""
        booked = []
        for registration in registrations:
            occurrence = BookedOccurrence(
                registration, (await self._event_cache.find(registration.event)).event
            )
            is_told = registration.status is RegistrationStatus.EXPIRED and occurrence.statement.refunds
            if not (registration.is_passed_on or is_told):
                booked.append((registration, occurrence.event.spec))
        if booked:
            booked.sort(key=lambda pair: pair[1].starts_ms())
            await self._send(organizer, booked, self._cancellation_mail, f"{booking_id} released")

    async def notify_paid_or_cancelled(
        self,
        organizer: str,
        job: str,
        occurrences: Sequence[BookedOccurrence],
        paid_minor: int,
        due_minor: int,
    ) -> None:
        """Notify the holder of a payment (`paid_minor` > 0), its reversal (< 0), or the cancellation (0).
        `due_minor` is the amount due for the whole booking."""
        booked = [(occurrence.registration, occurrence.event.spec) for occurrence in occurrences]
        paid = partial(self._payment_mail, paid_minor=paid_minor, due_minor=due_minor)
        await self._send(organizer, booked, paid if paid_minor else self._cancellation_mail, job)

    async def notify_refund(
        self, organizer: str, once: str, occurrences: Sequence[BookedOccurrence], sent_minor: int
    ) -> None:
        """Notify the holder of a refund for cancelled occurrences; if `sent_minor` is 0, of the organizer's
        refund decision."""
        booked = [(occurrence.registration, occurrence.event.spec) for occurrence in occurrences]
        await self._send(organizer, booked, partial(self._refund_mail, sent_minor=sent_minor), once)

    async def notify_new_links(
        self, organizer: str, once: str, occurrences: Sequence[BookedOccurrence]
    ) -> None:
        """After an address correction, send the new links to the holder's pass and upcoming occurrences."""
        now_ms = self._clock.now_ms()
        booked = [
            (occurrence.registration, occurrence.event.spec)
            for occurrence in occurrences
            if occurrence.is_active
        ]
        passes = [(registration, spec) for registration, spec in booked if cards_of(spec, registration)]
        upcoming = [pair for pair in booked if pair not in passes and pair[1].ends_ms() > now_ms]
        if passes or upcoming:
            upcoming.sort(key=lambda pair: pair[1].starts_ms())
            await self._send(organizer, [*passes, *upcoming], self._new_links_mail, once)

    async def _send(
        self,
        organizer: str,
        booked: BookedRegistrations,
        compose: Callable[[BookedRegistrations, str], Awaitable[DirectMail]],
        once: str,
    ) -> None:
        """Send a mail to the booking's contact, unless they were erased or the address has bounced or is
        suppressed."""
        (first, spec) = booked[0]
        person = (await decrypt_registrations(self._vault, [first]))[0].person
        if person is None or not person.email:
            return
        if await self._deliverability.mail_trouble(organizer, person.email) in (
            DeliveryProblem.RETURNED,
            DeliveryProblem.OFF,
        ):
            return
        mail = await compose(booked, mail_language(person.locale, spec))
        await self._mailer.send(organizer, person.email, person.name, mail, once=once, order=order_of(first))

    async def _with_events(self, booked: BookedRegistrations) -> list[BookedOccurrence]:
        return [
            BookedOccurrence(registration, (await self._event_cache.find(registration.event)).event)
            for registration, _ in booked
        ]

    async def _calendar(self, booked: BookedRegistrations, status: RegistrationStatus) -> list[CalendarEntry]:
        """The contact's calendar entries for the registrations in this status."""
        registrations = [
            registration
            for registration, spec in booked
            if registration.status is status and not spec.sells_cards
        ]
        entries = []
        for registration, decrypted in zip(
            registrations, await decrypt_registrations(self._vault, registrations), strict=True
        ):
            cached = await self._event_cache.latest(registration.event)
            sequence = await latest_sequence(self._queries, cached)
            identity = entry_identity(registration.id, None, decrypted.person, sequence)
            entries.append(CalendarEntry(cached.event, *identity, cancelled=status not in ACTIVE))
        return entries

    async def _details(self, booked: BookedRegistrations, language: str) -> BookingDetails:
        now_ms = self._clock.now_ms()
        methods = {
            registration.payment.method
            for registration, _ in booked
            if registration.payment is not UNSET and registration.total_minor()
        }
        occurrences = await self._with_events(booked)
        booked_specs = [BookedSpec(*pair) for pair in booked]
        first = (
            None if await self._series_reader.is_sold_individually(occurrences[0].event) else booked_specs[0]
        )
        terms = [
            OccurrenceTerms(
                format_local_datetime(booked_spec.spec.starts_local, language),
                occurrence_refund_terms(booked_spec, first, now_ms, language),
            )
            for booked_spec in booked_specs
        ]
        if len({text for _, text in terms}) == 1:
            terms = [OccurrenceTerms("", terms[0].text)]
        return BookingDetails(
            venues=_venues(booked, language),
            pay_at_door=PaymentMethod.AT_DOOR in methods,
            bank_transfer=bank_transfer_view(occurrences, total_amount_due(occurrences), language, now_ms),
            refund_terms=[entry for entry in terms if entry.text],
        )

    async def _payment_mail(
        self, booked: BookedRegistrations, language: str, paid_minor: int, due_minor: int
    ) -> DirectMail:
        return BookingPaymentMail(
            language,
            title=_titles(booked, language),
            days=_format_starts(booked, language),
            amount=_amount(abs(paid_minor), booked, language),
            due=_amount(due_minor, booked, language) if due_minor else "",
            reversed=paid_minor < 0,
            cancelled=all(registration.status not in ACTIVE for registration, _ in booked),
            url=self._page_url(booked[0][0]),
        )

    async def _cancellation_mail(self, booked: BookedRegistrations, language: str) -> DirectMail:
        cancelled = [pair for pair in booked if pair[0].status not in ACTIVE]
        return BookingCancelledMail(
            language,
            title=_titles(booked, language),
            days=_format_starts(cancelled, language),
            refund=_refund_summary(await self._with_events(cancelled), language),
            calendar=await self._calendar(cancelled, RegistrationStatus.CANCELLED),
            url=self._page_url(booked[0][0]),
        )

    async def _refund_mail(self, booked: BookedRegistrations, language: str, sent_minor: int) -> DirectMail:
        title, url = _titles(booked, language), self._page_url(booked[0][0])
        if sent_minor:
            return BookingRefundedMail(language, title, _amount(sent_minor, booked, language), url)
        refund = _refund_summary(await self._with_events(booked), language)
        return BookingRefundDecidedMail(language, title, refund, url)

    async def _payment_request_mail(self, booked: BookedRegistrations, language: str) -> DirectMail:
        first, spec = booked[0]
        total_minor = booking_statement(await self._with_events(booked)).total_minor
        deadline_ms = min(registration.hold_deadline_ms or 0 for registration, _ in booked)
        return BookingHeldMail(
            language,
            title=_titles(booked, language),
            days=_format_starts(booked, language),
            deadline=format_instant(deadline_ms, spec.time_zone, language),
            total=_amount(total_minor, booked, language),
            url=self._page_url(first),
            details=await self._details(booked, language),
        )

    async def _confirmation_mail(self, booked: BookedRegistrations, language: str) -> DirectMail:
        venues_differ = len(_venues(booked, language)) > 1
        total_minor = booking_statement(await self._with_events(booked)).total_minor
        occurrences = [
            ConfirmedOccurrence(
                url=self._page_url(registration),
                when=format_time_span(spec.starts_ms(), spec.ends_ms(), spec.time_zone, language),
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
            calendar=await self._calendar(booked, RegistrationStatus.CONFIRMED),
            details=await self._details(booked, language),
        )

    async def _new_links_mail(self, booked: BookedRegistrations, language: str) -> DirectMail:
        links = [
            NewLink(
                url=self._page_url(registration),
                when=format_time_span(spec.starts_ms(), spec.ends_ms(), spec.time_zone, language),
                title=spec.title.best(language),
                is_pass=bool(cards_of(spec, registration)),
                confirmed=registration.status is RegistrationStatus.CONFIRMED,
            )
            for registration, spec in booked
        ]
        calendar = await self._calendar(booked, RegistrationStatus.CONFIRMED)
        return BookingLinksMail(language, _titles(booked[-1:], language), links, calendar=calendar)

    def _page_url(self, registration: Registration) -> str:
        return self._links.page(self._links.signer.link(registration.id, registration.holder))


def _titles(booked: BookedRegistrations, language: str) -> str:
    """The distinct titles of the occurrences, usually one."""
    return ", ".join(dict.fromkeys(spec.title.best(language) for _, spec in booked))


def _venues(booked: BookedRegistrations, language: str) -> list[str]:
    """The distinct venues of the occurrences, usually one."""
    return list(dict.fromkeys(spec.venue.best(language) for _, spec in booked if spec.venue is not None))


def _format_starts(booked: BookedRegistrations, language: str) -> list[str]:
    return [format_local_datetime(spec.starts_local, language) for _, spec in booked]


def _refund_summary(cancelled: Sequence[BookedOccurrence], language: str) -> RefundSummary:
    statement = booking_statement(cancelled)
    if not cancelled or statement.undecided_minor:
        return RefundSummary()
    return RefundSummary(
        kept=amount(statement.fee_minor, statement.currency, language) if statement.fee_minor else "",
        methods=describe_refunds_due(refundable_by_method(cancelled), statement.currency, language),
    )


def _amount(minor: int, booked: BookedRegistrations, language: str) -> str:
    return amount(minor, booked[0][0].seats[0].currency, language)
