"""Builds and sends the mails about a booking (several occurrences of a series, booked at once).

If Ada books four evenings of a class, she has four registrations, but should not get four confirmations. She
gets one mail, whose summary box (`card`) lists the evenings. The same goes for payment requests, payments,
cancellations, refunds and new links.

Each public method selects the registrations, and passes them to `_send` with a method that composes the mail.
Callers may repeat their work after a crash, so a `dedup_key` makes sure that each mail is sent once.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from itertools import starmap
from typing import Final

from msgspec import UNSET

from veltrix.domain.events.event import EventSpec
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.money.bookings import is_held_until_paid, shared_deadline_ms
from veltrix.domain.money.orders import order_of
from veltrix.domain.notices import was_paid
from veltrix.domain.orders.registration import ACTIVE, PaymentMethod, Registration, RegistrationStatus
from veltrix.domain.passes import pass_terms_of
from veltrix.domain.slots.schedule import scheduled_for
from veltrix.domain.values import replace
from veltrix.features.events.calendar_sequence import calendar_entries, latest_sequence
from veltrix.features.messaging.deliverability import DeliverabilityChecker, DeliveryProblem
from veltrix.features.messaging.direct_mail_rendering import DirectMail
from veltrix.features.messaging.direct_mails import DirectMailer
from veltrix.features.registrations.booked_occurrences import (
    BookedOccurrence,
    booking_member,
    booking_statement,
    is_same_person,
    total_amount_due,
    without_cancelled_events,
)
from veltrix.features.series.bookings.bank_transfer import shared_transfer_view
from veltrix.features.series.bookings.mail_values import (
    BookingCancelledMail,
    BookingConfirmedMail,
    BookingHeldMail,
    BookingLinksMail,
    BookingPaymentMail,
    BookingRefundDecidedMail,
    BookingRefundedMail,
    NewLink,
    RefundSummary,
)
from veltrix.features.series.bookings.refund_methods import describe_refunds_due, refundable_by_method
from veltrix.formats.encoding.requested_files import missing_files_text
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.formatting.mail_cards import EventCard, dates_card, event_deadline, event_time
from veltrix.formats.formatting.seat_labels import ticket_seats_label
from veltrix.formats.formatting.slot_labels import ticket_kind_label
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.records.bookings import Booking
from veltrix.foundation.records.presentations import PresentationStore
from veltrix.foundation.schemas.personal_data import decrypt_registrations
from veltrix.foundation.web.links import Links
from veltrix.ports.notification.previews import CalendarEntry, ReplacedNotice
from veltrix.ports.notification.withheld_mails import WithheldMails
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock
from veltrix.ports.vault import Vault

_SINGLE_OCCURRENCE: Final = 1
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
        deliverability: DeliverabilityChecker,
        mailer: DirectMailer,
        withheld: WithheldMails,
        presentations: PresentationStore,
    ) -> None:
        self._withheld = withheld
        self._presentations = presentations
        self._queries = queries
        self._vault = vault
        self._clock = clock
        self._links = links
        self._event_cache = event_cache
        self._deliverability = deliverability
        self._mailer = mailer

    async def request_payment(
        self, organizer: str, booking_id: str, booking: Booking, *, is_update: bool
    ) -> None:
        """Send the payment request, unless the booking is paid.

        `is_update` means that a request was sent before, and the dates have changed or the deadline is
        earlier.
        """
        booked = await self._active_registrations(booking)
        if any(is_held_until_paid(registration) for registration, _ in booked):
            dedup_key = f"{booking_id} held"
            if is_update:
                dedup_key += f" {len(booking.replacements)} {booking.pay_by_ms}"
            await self._send(organizer, booked, self._payment_request_mail, dedup_key, NoticeKind.HELD)

    async def notify_confirmed(self, organizer: str, booking_id: str, booking: Booking) -> None:
        """Send the confirmation for the occurrences that are not awaiting payment.

        If the buyer pays in several bank transfers, a new confirmation is sent whenever more occurrences are
        paid. A booking of a single occurrence gets the ordinary confirmation instead.
        """
        active = await self._active_registrations(booking)
        booked = [
            (registration, spec) for registration, spec in active if not is_held_until_paid(registration)
        ]
        if booked and len(booking.dates) > _SINGLE_OCCURRENCE:
            # For a transfer that arrives in parts, `announced` lists the registrations confirmed so far; more
            # may have been paid since. Their count is in the key, so that each increase sends a new mail.
            confirmed = {*booking.announced, *(registration.id for registration, _ in booked)}
            dedup_key = f"{booking_id} dates {len(confirmed)}" if booking.announced else f"{booking_id} dates"
            await self._send(organizer, booked, self._confirmation_mail, dedup_key, NoticeKind.CONFIRMED)

    async def _active_registrations(self, booking: Booking) -> BookedRegistrations:
        """The active registrations that the buyer still holds, for dates that take place."""
        loaded = [
            await booking_member(self._queries, occurrence.registration) for occurrence in booking.dates
        ]
        registrations = [
            registration
            for registration in loaded
            if registration is not None and registration.status in ACTIVE and not registration.is_passed_on
        ]
        registrations = await without_cancelled_events(self._event_cache, registrations)
        # An address correction updates one registration at a time. Keep only those with the first one's
        # address, to which their secret links may be sent.
        registrations = [
            registration
            for registration in registrations
            if await is_same_person(self._vault, registrations[0], registration)
        ]
        specs = [
            (await self._event_cache.find(registration.event)).event.spec for registration in registrations
        ]
        return sorted(zip(registrations, specs, strict=True), key=_planned_start_ms)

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
            has_own_mail = registration.status is RegistrationStatus.EXPIRED and occurrence.statement.refunds
            if not (registration.is_passed_on or has_own_mail):
                booked.append((registration, occurrence.event.spec))
        if booked:
            booked.sort(key=_planned_start_ms)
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
        payment_mail = partial(self._payment_mail, paid_minor=paid_minor, due_minor=due_minor)
        await self._send(organizer, booked, payment_mail if paid_minor else self._cancellation_mail, job)

    async def notify_refund(
        self, organizer: str, dedup_key: str, occurrences: Sequence[BookedOccurrence], sent_minor: int
    ) -> None:
        """Mail the holder that `sent_minor` was refunded or, if it is 0, what the organizer decided to
        refund.
        """
        booked = [(occurrence.registration, occurrence.event.spec) for occurrence in occurrences]
        await self._send(organizer, booked, partial(self._refund_mail, sent_minor=sent_minor), dedup_key)

    async def notify_new_links(
        self, organizer: str, dedup_key: str, occurrences: Sequence[BookedOccurrence]
    ) -> None:
        """After an address correction, send the new links to the holder's pass and upcoming occurrences."""
        now_ms = self._clock.now_ms()
        booked = [
            (occurrence.registration, occurrence.event.spec)
            for occurrence in occurrences
            if occurrence.is_active
        ]
        passes = [(registration, spec) for registration, spec in booked if pass_terms_of(spec, registration)]
        upcoming = [pair for pair in booked if pair not in passes and not pair[1].has_ended(now_ms)]
        if passes or upcoming:
            upcoming.sort(key=_planned_start_ms)
            await self._send(organizer, [*passes, *upcoming], self._new_links_mail, dedup_key)

    async def _send(
        self,
        organizer: str,
        booked: BookedRegistrations,
        compose: Callable[[BookedRegistrations, Formatter], Awaitable[DirectMail]],
        dedup_key: str,
        replaces: NoticeKind | None = None,
    ) -> None:
        """Send a mail to the booking's contact, unless they were erased or their address gets no mail.

        `compose` builds the mail. `replaces` is the kind of the single registration's mail that it replaces.
        """
        (first, spec) = booked[0]
        registrations = [registration for registration, _ in booked]
        contacts = [data.person for data in await decrypt_registrations(self._vault, registrations)]
        person = contacts[0]
        if person is None or not person.email:
            return
        # `combined` is the hash of a mailbox that was over its mail limit, or "". `max` prefers a hash to "".
        limited_mailbox = max(contact.combined for contact in contacts if contact)
        if (
            # An address over its mail limit gets one combined mail instead, unless something was paid.
            limited_mailbox
            and not any(map(was_paid, registrations))
            and await self._withheld.is_combined(
                organizer, person.email, limited_mailbox, self._clock.now_ms()
            )
        ):
            return
        if await self._deliverability.delivery_problem(organizer, person.email) in (
            DeliveryProblem.RETURNED,
            DeliveryProblem.OFF,
        ):
            return
        language = await self._mailer.language(person.locale, spec, organizer, first.event)
        fmt = Formatter(language, self._clock.now_ms(), read_later=True)
        mail = replace(await compose(booked, fmt), event=first.event)
        # Name the ordinary mail that this one replaces, so that the organizer's template for it applies.
        if replaces:
            event = replace(
                (await self._event_cache.find(first.event)).event, spec=scheduled_for(first, spec)
            )
            shown = replace(first, hold_deadline_ms=shared_deadline_ms(registrations))
            join_url = (await self._presentations.find(event)).for_holder(event, first).join_url
            notice = ReplacedNotice(replaces, event, shown, person.locale, self._page_url(first), join_url)
            mail = replace(mail, replaces=notice)
        await self._mailer.send(
            organizer, person.email, person.name, mail, dedup_key=dedup_key, order=order_of(first)
        )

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
            if registration.status is status and not spec.sells_passes
        ]
        entries = []
        for registration, decrypted in zip(
            registrations, await decrypt_registrations(self._vault, registrations), strict=True
        ):
            cached = await self._event_cache.latest(registration.event)
            sequence = await latest_sequence(self._queries, cached)
            presentation = await self._presentations.find(cached.event)
            entries += calendar_entries(
                cached.event, registration, None, decrypted.person, sequence, presentation
            )
        return entries

    async def _payment_mail(
        self, booked: BookedRegistrations, fmt: Formatter, paid_minor: int, due_minor: int
    ) -> DirectMail:
        """Build the mail about a payment.

        It omits the dates of a cancelled booking, which may have moved since.
        """
        title = _titles(booked, fmt)
        is_cancelled = all(registration.status not in ACTIVE for registration, _ in booked)
        return BookingPaymentMail(
            fmt.language,
            title=title,
            card=EventCard(title) if is_cancelled else _summary_card(booked, fmt),
            payment=_format_amount(abs(paid_minor), booked, fmt),
            amount=_format_amount(due_minor, booked, fmt),
            amount_label="due" if due_minor else "",
            reversed=paid_minor < 0,
            cancelled=is_cancelled,
            url=self._page_url(booked[0][0]),
        )

    async def _cancellation_mail(self, booked: BookedRegistrations, fmt: Formatter) -> DirectMail:
        cancelled = [
            (registration, spec) for registration, spec in booked if registration.status not in ACTIVE
        ]
        return BookingCancelledMail(
            fmt.language,
            title=_titles(booked, fmt),
            card=_summary_card(cancelled or booked, fmt),
            refund=_refund_summary(await self._with_events(cancelled), fmt),
            calendar=await self._calendar(cancelled, RegistrationStatus.CANCELLED),
            url=self._page_url(booked[0][0]),
        )

    async def _refund_mail(self, booked: BookedRegistrations, fmt: Formatter, sent_minor: int) -> DirectMail:
        title = _titles(booked, fmt)
        url = self._page_url(booked[0][0])
        if sent_minor:
            return BookingRefundedMail(fmt.language, title, _format_amount(sent_minor, booked, fmt), url)
        refund = _refund_summary(await self._with_events(booked), fmt)
        return BookingRefundDecidedMail(fmt.language, title, refund, url)

    async def _payment_request_mail(self, booked: BookedRegistrations, fmt: Formatter) -> DirectMail:
        first, spec = booked[0]
        occurrences = await self._with_events(booked)
        due_minor = total_amount_due(occurrences)
        deadline_ms = shared_deadline_ms(registration for registration, _ in booked)
        return BookingHeldMail(
            fmt.language,
            title=_titles(booked, fmt),
            card=_summary_card(booked, fmt),
            deadline=event_deadline(deadline_ms or fmt.now_ms, spec, fmt),
            amount=_format_amount(due_minor, booked, fmt),
            bank_transfer=shared_transfer_view(occurrences, due_minor, fmt),
            url=self._page_url(first),
        )

    async def _confirmation_mail(self, booked: BookedRegistrations, fmt: Formatter) -> DirectMail:
        """Build the confirmation.

        Each date links to its own page, which stays valid if the first date is transferred.
        """
        first, spec = booked[0]
        occurrences = await self._with_events(booked)
        due_minor = total_amount_due(occurrences)
        paid_minor = booking_statement(occurrences).paid_minor
        at_door = first.payment is not UNSET and first.payment.method is PaymentMethod.AT_DOOR
        due_label = "at_door" if at_door else "due"
        schedules_with_urls = [
            (scheduled_for(registration, spec), self._page_url(registration)) for registration, spec in booked
        ]
        details = [_seats_and_addons(registration, spec, fmt) for registration, spec in booked]
        (personal_data,) = await decrypt_registrations(self._vault, [first])
        event = occurrences[0].event
        presentation = await self._presentations.find(event)
        return BookingConfirmedMail(
            fmt.language,
            title=_titles(booked, fmt),
            card=dates_card(schedules_with_urls, fmt, details),
            first_day=fmt.day(schedules_with_urls[0][0].starts_ms(), spec.time_zone),
            amount=_format_amount(due_minor, booked, fmt),
            amount_label=due_label if due_minor else "",
            paid=_format_amount(paid_minor, booked, fmt) if paid_minor else "",
            missing_files=missing_files_text(
                spec.form, first, replace(personal_data, tickets={}), fmt.language
            ),
            test_mode=first.is_test_mode,
            instructions=presentation.for_holder(event, first, languages=(fmt.language,)).instructions,
            bank_transfer=shared_transfer_view(occurrences, due_minor, fmt),
            url=self._page_url(first),
            calendar=await self._calendar(booked, RegistrationStatus.CONFIRMED),
        )

    async def _new_links_mail(self, booked: BookedRegistrations, fmt: Formatter) -> DirectMail:
        links = [
            NewLink(
                url=self._page_url(registration),
                when=event_time(scheduled_for(registration, spec), fmt),
                title=spec.title.best(fmt.language),
                is_pass=bool(pass_terms_of(spec, registration)),
            )
            for registration, spec in booked
        ]
        calendar = await self._calendar(booked, RegistrationStatus.CONFIRMED)
        # Passes come first in `booked`, so the mail takes its title from an occurrence if there is one.
        return BookingLinksMail(fmt.language, _titles(booked[-1:], fmt), links, calendar=calendar)

    def _page_url(self, registration: Registration) -> str:
        return self._links.page(self._links.signer.link(registration.id, registration.holder))


def _planned_start_ms(booked: tuple[Registration, EventSpec]) -> int:
    _, spec = booked
    return spec.planned_start_ms()


def _titles(booked: BookedRegistrations, fmt: Formatter) -> str:
    """The distinct titles of the occurrences, usually one."""
    return fmt.comma.join(dict.fromkeys(spec.title.best(fmt.language) for _, spec in booked))


def _seats_and_addons(registration: Registration, spec: EventSpec, fmt: Formatter) -> str:
    addons = (
        ticket_kind_label(spec, ticket.kind, fmt) for ticket in registration.addons() if ticket.has_place
    )
    seats = ticket_seats_label(spec, registration.reserved_seats().values(), fmt.language)
    return " · ".join(filter(None, (seats, *dict.fromkeys(addons))))


def _summary_card(booked: BookedRegistrations, fmt: Formatter) -> EventCard:
    specs = sorted(starmap(scheduled_for, booked), key=EventSpec.planned_start_ms)
    return dates_card([(spec, "") for spec in specs], fmt)


def _refund_summary(cancelled: Sequence[BookedOccurrence], fmt: Formatter) -> RefundSummary:
    """Return the cancellation fee and the refund, or an empty summary until the organizer has decided."""
    statement = booking_statement(cancelled)
    if not cancelled or statement.undecided_minor:
        return RefundSummary()
    by_method = refundable_by_method(cancelled)
    currency = statement.currency
    return RefundSummary(
        kept=fmt.money(statement.fee_minor, currency) if statement.fee_minor else "",
        amount=fmt.money(sum(by_method.values()), currency) if by_method else "",
        methods=describe_refunds_due(by_method, currency, fmt),
    )


def _format_amount(minor: int, booked: BookedRegistrations, fmt: Formatter) -> str:
    return fmt.money(minor, booked[0][0].currency)
