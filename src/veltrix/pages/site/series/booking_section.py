"""Builds the section of a registration's page that shows the rest of its booking.

If Ada books Monday, Wednesday and Friday of a series together, each of these occurrences gets its own
registration and page. On Monday's page, this section links to the other two, shows the total and the amount
due for all three, and offers to pay or cancel them at once. If she has transferred Friday's ticket to
somebody else, that occurrence is no longer listed, but she may still owe its price.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Event
from veltrix.domain.money.bookings import is_incomplete
from veltrix.domain.money.refunds import course_returns_ms, has_full_refund_offer, usable_terms
from veltrix.domain.orders.registration import ACTIVE, Registration, RegistrationStatus
from veltrix.domain.slots.schedule import scheduled_for
from veltrix.domain.statement import holder_statement
from veltrix.features.payments.online.purchases import Purchases
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.features.registrations.booked_occurrences import (
    BookedOccurrence,
    BookingLookup,
    OrderOccurrences,
    booking_statement,
    may_cancel_occurrence,
    refund_and_fee_if_cancelled,
    total_amount_due,
)
from veltrix.features.series.bookings.bank_transfer import shared_transfer_view
from veltrix.formats.formatting.bank_transfers import BankTransferView
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.formatting.refund_terms import regular_terms
from veltrix.formats.formatting.seat_labels import ticket_seats_label
from veltrix.formats.texts import texts
from veltrix.foundation.commands.feature_interfaces import SeriesReader
from veltrix.foundation.web.requests import HttpRequest
from veltrix.pages.site.common.pages import Pages
from veltrix.pages.site.common.payment_view import paid_phrases, with_transfer_code
from veltrix.pages.site.series.booking_consents import BookingConsent, booking_consents
from veltrix.ports.system import Clock
from veltrix.ports.vault import Vault


class OccurrenceLink(NamedTuple):
    """Another occurrence of the same booking, with the link to its registration."""

    when: str
    link: str
    called_off: bool
    """Whether the organizer has cancelled the occurrence."""
    seats: str
    """The reserved seats as text, if any."""


class CancelledOccurrencesView(NamedTuple):
    """The cancelled registrations of a booking."""

    dates: list[OccurrenceLink]
    sums: list[str]
    """The total fee and the total refund, in words."""


class ActiveOccurrencesView(NamedTuple):
    """The number of active occurrences and tickets of a booking, and the phrases of its payment summary."""

    date_count: int
    ticket_count: int
    payment_summary: list[str]


class BookingSectionView(NamedTuple):
    """The booking section of the page. Amounts are formatted, and empty if zero."""

    dates: list[OccurrenceLink]
    """The booking's other occurrences."""
    total: str
    due: str
    pay_button_label: str
    """The label of the online payment button; empty if there is no button."""
    cancellable_dates: list[str]
    """The start times of the occurrences that can be cancelled together."""
    cancellation_refund: str
    """The refund for cancelling all `cancellable_dates`."""
    cancellation_fee: str
    """The fee for cancelling all `cancellable_dates`."""
    whole: bool
    """Whether the booking can be cancelled only as a whole."""
    terms: str
    """The cancellation terms of a course (a series that is sold only as a whole)."""
    transfer: BankTransferView | None
    others_stay: bool
    """Whether all other registrations of the booking are still valid."""
    payer_link: str
    """The secret link of the registration that starts the online payment."""
    expired: list[str]
    """The start times of the occurrences whose hold expired, if this registration's hold did too."""
    gone: CancelledOccurrencesView | None
    """The cancelled occurrences. Like `active`, shown only on an active registration."""
    active: ActiveOccurrencesView | None
    consents: list[BookingConsent]


def _active_view(active: Sequence[BookedOccurrence], fmt: Formatter) -> ActiveOccurrencesView:
    return ActiveOccurrencesView(
        date_count=len(active),
        ticket_count=sum(len(occurrence.registration.tickets()) for occurrence in active),
        payment_summary=paid_phrases(
            holder_statement((event, registration) for registration, event in active), fmt
        ),
    )


def _expired_occurrences(
    current: Registration, occurrences: Sequence[BookedOccurrence], fmt: Formatter
) -> list[str]:
    """Return the start times of the expired occurrences, if they include `current` and at least one other."""
    if current.status is not RegistrationStatus.EXPIRED:
        return []
    expired = [
        occurrence
        for occurrence in occurrences
        if occurrence.registration.status is RegistrationStatus.EXPIRED
    ]
    if len(expired) <= 1:
        return []
    return [_ticket_start(occurrence, fmt) for occurrence in expired]


class BookingSection:
    """The part of the registration's page that lists the other occurrences of its booking."""

    def __init__(
        self,
        clock: Clock,
        vault: Vault,
        signer: Signer,
        series_reader: SeriesReader,
        booked_occurrences: BookingLookup,
        pages: Pages,
        purchases: Purchases,
    ) -> None:
        self._clock = clock
        self._vault = vault
        self._signer = signer
        self._series_reader = series_reader
        self._pages = pages
        self._purchases = purchases
        self._booked_occurrences = booked_occurrences

    async def build_view(self, request: HttpRequest, access: RegistrationAccess) -> BookingSectionView | None:
        """Build the section; None for a single ticket's link, or if there are no other occurrences."""
        registration = access.registration
        if access.ticket_number is not None or not registration.booking:
            return None
        booking = await self._booked_occurrences.order_occurrences(registration)
        occurrences = booking.held  # the occurrences whose tickets the buyer has not transferred
        # A single occurrence needs the section only if the buyer still owes money for transferred tickets.
        if len(occurrences) == 1 and not booking.transferred_due():
            return None
        signer, active = self._signer, [occurrence for occurrence in occurrences if occurrence.is_active]
        now_ms, language = self._clock.now_ms(), self._pages.language(request)
        fmt = self._fmt(language)
        cancellable = [occurrence for occurrence in active if may_cancel_occurrence(occurrence, now_ms)]
        others = [occurrence for occurrence in occurrences if occurrence.registration.id != registration.id]
        other_links = [
            self._occurrence_link(other, language) for other in others if other.registration.status in ACTIVE
        ]
        total, due, refund, fee = await self._format_amounts(
            booking, cancellable, registration.currency, language, now_ms
        )
        is_course = len(active) > 1 and not await self._series_reader.is_sold_individually(
            access.cached_event.event
        )
        if is_course and active[0] not in cancellable:  # the course has begun
            cancellable, refund = [], ""
        cancellable_times = [_ticket_start(occurrence, fmt) for occurrence in cancellable]
        current, terms = BookedOccurrence(registration, access.cached_event.event), ""
        if is_course and current.is_active:
            terms = _course_terms(current, active[0], Formatter(language, now_ms, read_later=True))
        # Cancelling together is offered only for several occurrences.
        cancellable_times = cancellable_times if len(cancellable_times) > 1 else []
        paying_registration = registration if current.is_active or not active else active[0].registration
        pay_label = await self._pay_button(paying_registration, booking, language)
        # Even in a course, an occurrence that was rescheduled can be cancelled by itself.
        may_cancel_alone = has_full_refund_offer(current.event.spec, registration, now_ms)
        others_stay = all(other.is_active for other in others)
        return BookingSectionView(
            dates=other_links,
            total=total,
            due=due,
            pay_button_label=pay_label,
            cancellable_dates=cancellable_times,
            cancellation_refund=refund,
            cancellation_fee=fee,
            whole=is_course and not may_cancel_alone,
            terms=terms,
            transfer=_bank_transfer(booking, fmt),
            others_stay=others_stay,
            payer_link=signer.link(paying_registration.id, paying_registration.holder),
            expired=_expired_occurrences(registration, occurrences, fmt),
            gone=self._cancelled_view(occurrences, language) if registration.status in ACTIVE else None,
            active=_active_view(active, fmt) if current.is_active and len(active) > 1 else None,
            consents=await booking_consents(self._vault, signer, occurrences, registration.id, fmt),
        )

    def _fmt(self, language: str) -> Formatter:
        return Formatter(language, self._clock.now_ms())

    async def _format_amounts(
        self,
        booking: OrderOccurrences,
        cancellable: Sequence[BookedOccurrence],
        currency: str,
        language: str,
        now_ms: int,
    ) -> list[str]:
        """The total, the amount due, and the refund and fee for `cancellable`; each is empty if zero."""
        sums = (
            booking.total_minor,
            booking.due_minor,
            *refund_and_fee_if_cancelled(
                cancellable, await self._booked_occurrences.cancellation_fees(cancellable, now_ms), now_ms
            ),
        )
        return [self._fmt(language).money(minor, currency) if minor else "" for minor in sums]

    def _occurrence_link(self, occurrence: BookedOccurrence, language: str) -> OccurrenceLink:
        link = self._signer.link(occurrence.registration.id, occurrence.registration.holder)
        seats = occurrence.registration.reserved_seats().values() if occurrence.is_active else ()
        return OccurrenceLink(
            _ticket_start(occurrence, self._fmt(language)),
            link,
            occurrence.is_event_cancelled,
            ticket_seats_label(occurrence.event.spec, seats, language),
        )

    def _cancelled_view(
        self, occurrences: Sequence[BookedOccurrence], language: str
    ) -> CancelledOccurrencesView | None:
        """The cancelled registrations among `occurrences`; None unless one of them was paid."""
        cancelled = [
            occurrence
            for occurrence in occurrences
            if occurrence.registration.status is RegistrationStatus.CANCELLED
        ]
        statement = booking_statement(cancelled)
        if not statement.payments:
            return None
        sums = {
            "money_fee": statement.fee_minor,
            "money_refunded": statement.refunded_minor,
            "refund_open" if statement.undecided_minor else "refund_amount": statement.refundable_minor,
        }
        words = texts(language, "pages")
        fmt = self._fmt(language)
        return CancelledOccurrencesView(
            [self._occurrence_link(occurrence, language) for occurrence in cancelled],
            [
                words[key].format(amount=fmt.money(minor, statement.currency))
                for key, minor in sums.items()
                if minor
            ],
        )

    async def _pay_button(self, registration: Registration, booking: OrderOccurrences, language: str) -> str:
        """Return the label with the amount and occurrences that one online payment covers, or "" if none."""
        occurrences = booking.held
        transferred_due = dict[str, int]()
        if is_incomplete(registration):  # its seats are only held until the whole booking is paid
            unpaid = await self._purchases.payable_holds(occurrences)
        else:
            unpaid = await self._purchases.unpaid_confirmed(registration, occurrences)
            transferred_due = booking.transferred_due()
        payable = [occurrence for occurrence in occurrences if occurrence.registration in unpaid]
        if not payable:
            return ""
        unpaid_transferred = [
            occurrence for occurrence in booking.transferred if occurrence.registration.id in transferred_due
        ]
        count = len({occurrence.event.id for occurrence in (*payable, *unpaid_transferred)})
        due = self._fmt(language).money(
            total_amount_due(payable) + sum(transferred_due.values()), registration.currency
        )
        words = texts(language, "pages")
        return str(words["several_pay_now" if count > 1 else "pay_now"].format(amount=due, count=count))


def format_start(event: Event, fmt: Formatter) -> str:
    return fmt.when(event.spec.starts_ms(), event.spec.time_zone)


def _course_terms(current: BookedOccurrence, first: BookedOccurrence, fmt: Formatter) -> str:
    """Describe an occurrence's refund terms, which end with those of the course's first occurrence."""
    deadlines_ms = [step.until_ms for step in usable_terms(first.event.spec, first.registration)]
    last_ms = max([course_returns_ms(first.event.spec), *deadlines_ms])
    return regular_terms(current.event.spec, current.registration, fmt, last_ms=last_ms)


def _ticket_start(occurrence: BookedOccurrence, fmt: Formatter) -> str:
    """The start of an occurrence for its tickets, which may have an entry time."""
    spec = scheduled_for(occurrence.registration, occurrence.event.spec)
    return fmt.when(spec.starts_ms(), spec.time_zone)


def _bank_transfer(booking: OrderOccurrences, fmt: Formatter) -> BankTransferView | None:
    transfer = shared_transfer_view(booking.held, booking.due_minor, fmt)
    currency = booking.held[0].registration.currency
    return transfer and with_transfer_code(transfer, booking.due_minor, currency)
