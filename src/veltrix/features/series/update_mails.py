"""The mail that notifies an attendee that occurrences of a series were changed or cancelled: one mail for all
occurrences that they have booked."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from msgspec import UNSET

from veltrix.domain.mail.announcements import ScheduleMove, changes_since, schedule_moves
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.money.orders import order_of
from veltrix.domain.money.returns import full_refund_for, used_items
from veltrix.domain.orders.registration import RegistrationStatus
from veltrix.domain.slots.schedule import party_schedule, scheduled_for, slots_span
from veltrix.domain.statement import has_payments, statement_of
from veltrix.features.messaging.deliverability import DeliverabilityChecker, DeliveryProblem
from veltrix.features.messaging.direct_mail_rendering import DirectMail
from veltrix.features.messaging.direct_mails import DirectMailer
from veltrix.features.series.update_recipients import AttendeeOccurrence
from veltrix.features.series.update_records import What
from veltrix.formats.formatting.event_changes import (
    NO_CHANGE,
    ChangeText,
    change_text,
    previous_start_text,
    with_zone_name,
)
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.formatting.mail_cards import EventCard, event_card, event_deadline
from veltrix.formats.formatting.refund_terms import offer_deadline
from veltrix.ports.system import Clock


class ChangedOccurrence(NamedTuple):
    """A changed occurrence, formatted for the mail."""

    url: str
    when: str
    venue: str
    moved_from: str
    """The previous start; empty if the start is unchanged."""
    full_refund_until: str
    """The deadline for a full refund; empty if none is offered."""
    paid_by_other: bool
    """Whether a refund would go to somebody other than the recipient."""
    join_url: str = ""
    used_tickets: str = ""
    """`stay_used` or `valid_again`, if a new start concerns tickets that were checked in."""


@dataclass(frozen=True)
class SeriesChangedMail(DirectMail):
    """The mail that announces a new time, venue or join link for booked occurrences."""

    kind = NoticeKind.SERIES_CHANGED
    title: str
    occurrences: Sequence[ChangedOccurrence]
    has_new_join_url: bool = False
    change: ChangeText = NO_CHANGE

    @property
    def url(self) -> str:
        return self.occurrences[0].url

    @property
    def card(self) -> EventCard:
        return EventCard(self.title)


class CancelledOccurrence(NamedTuple):
    """A cancelled occurrence as the mail lists it.

    With `booked_with_pass`, the visit is credited to the recipient's pass. `transferred` means that the
    recipient paid for the ticket but no longer holds it.
    """

    url: str
    when: str
    booked_with_pass: bool
    transferred: bool = False
    paid_elsewhere: bool = False
    has_payments: bool = False


@dataclass(frozen=True)
class SeriesCancelledMail(DirectMail):
    """The mail that announces cancelled occurrences. `refunded` means that refunds are automatic."""

    kind = NoticeKind.SERIES_CANCELLED
    title: str
    occurrences: Sequence[CancelledOccurrence]
    refunded: bool
    keeps_donation: bool = False
    note: str = ""

    @property
    def url(self) -> str:
        return self.occurrences[0].url

    @property
    def card(self) -> EventCard:
        return EventCard(self.title)


class SeriesUpdateMails:
    def __init__(self, clock: Clock, deliverability: DeliverabilityChecker, mailer: DirectMailer) -> None:
        self._clock = clock
        self._deliverability = deliverability
        self._mailer = mailer

    async def notify(
        self,
        organizer: str,
        email: str,
        name: str,
        locale: str,
        action: What,
        occurrences: Sequence[AttendeeOccurrence],
        dedup_key: str,
    ) -> None:
        """Send the mail, unless the address has bounced or is suppressed."""
        if await self._deliverability.delivery_problem(organizer, email) in (
            DeliveryProblem.RETURNED,
            DeliveryProblem.OFF,
        ):
            return
        spec = occurrences[0].view.event.spec
        language = await self._mailer.language(locale, spec, organizer, occurrences[0].view.event.id)
        title = spec.title.best(language)
        fmt = Formatter(language, self._clock.now_ms(), read_later=True)
        mail: DirectMail
        if action is What.CANCEL:
            refunded = any(
                occurrence.refunds and statement_of(occurrence.view.event, occurrence.registration).payments
                for occurrence in occurrences
            )
            mail = SeriesCancelledMail(
                language,
                title,
                [_format_cancelled(occurrence, fmt) for occurrence in occurrences],
                refunded,
                keeps_donation=any(each.keeps_donation and not each.guest_ticket for each in occurrences),
                note=occurrences[0].note,
            )
        else:
            changed = [_format_changed(occurrence, fmt) for occurrence in occurrences]
            mail = SeriesChangedMail(
                language,
                title,
                changed,
                occurrences[0].only_join_url_changed and bool(spec.join_url),
                _shared_change(occurrences, fmt),
            )
        entries = [entry for occurrence in occurrences for entry in occurrence.calendar]
        mail = replace(mail, calendar=entries, event=occurrences[0].view.event.id)
        order = order_of(occurrences[0].registration)
        await self._mailer.send(organizer, email, name, mail, dedup_key=f"{dedup_key} series", order=order)


def _shared_change(occurrences: Sequence[AttendeeOccurrence], fmt: Formatter) -> ChangeText:
    """Describe the change to the first occurrence. For later occurrences, the mail lists the new times."""
    event = occurrences[0].view.event
    return change_text(
        changes_since(event, event.version), event.spec, fmt.language, fmt, _moved_slots(occurrences[0])
    )


def _moved_slots(occurrence: AttendeeOccurrence) -> Sequence[ScheduleMove]:
    """Return the attendee's time slots that were moved, if their tickets are valid only during time slots."""
    event = occurrence.view.event
    schedule = party_schedule(event.spec, occurrence.registration)
    return schedule_moves(event, schedule, event.version) if slots_span(schedule) else ()


def _format_cancelled(occurrence: AttendeeOccurrence, fmt: Formatter) -> CancelledOccurrence:
    spec = scheduled_for(occurrence.registration, occurrence.view.event.spec)
    return CancelledOccurrence(
        occurrence.link,
        fmt.when(spec.starts_ms(), spec.time_zone),
        occurrence.holds_pass,
        occurrence.transferred,
        occurrence.registration.has_paid_elsewhere(),
        has_payments(occurrence.view.event, occurrence.registration),
    )


def _format_changed(occurrence: AttendeeOccurrence, fmt: Formatter) -> ChangedOccurrence:
    spec = occurrence.view.event.spec
    payment = occurrence.registration.payment
    offer = full_refund_for(spec, occurrence.registration, fmt.now_ms, occurrence.guest_ticket)
    full_refund_until = ""
    paid_by_other = False
    statement = statement_of(occurrence.view.event, occurrence.registration)
    used_tickets = _used_tickets_news(occurrence)
    if offer is not None and payment is not UNSET and statement.total_minor and used_tickets != "stay_used":
        full_refund_until = offer_deadline(offer, event_deadline(offer.until_ms, spec, fmt), fmt.language)
        paid_by_other = bool(occurrence.guest_ticket) or any(
            line.by_previous_holder and line.held_minor for line in statement.payments
        )
    moved_from = ""
    has_new_zone = False
    if moves := _moved_slots(occurrence):
        move = moves[0]
        spec, has_new_zone = spec.on_day(move.new), move.old_zone != spec.time_zone
        if has_new_zone or move.old.starts_local != move.new.starts_local:
            moved_from = previous_start_text(move, spec, fmt)
    elif span := slots_span(party_schedule(spec, occurrence.registration)):
        spec = spec.on_day(span)
    elif spec.starts_local != occurrence.previous_start:
        moved_from = fmt.when(occurrence.previous_start, spec.time_zone)
    card = event_card(spec, fmt.language, fmt)
    return ChangedOccurrence(
        url=occurrence.link,
        when=with_zone_name(card.when, spec.time_zone) if has_new_zone else card.when,
        venue=card.venue,
        moved_from=moved_from,
        full_refund_until=full_refund_until,
        paid_by_other=paid_by_other,
        join_url=occurrence.calendar[0].join_url if occurrence.calendar else "",
        used_tickets=used_tickets,
    )


def _used_tickets_news(occurrence: AttendeeOccurrence) -> str:
    """Return what the mail says about checked-in tickets after a new start, or "" for nothing.

    Every confirmed order gets "valid_again" after a revalidation, which may have cleared its check-ins.
    """
    event, order = occurrence.view.event, occurrence.registration
    if (
        order.status is not RegistrationStatus.CONFIRMED
        or event.spec.starts_local == occurrence.previous_start
    ):
        return ""
    # A rescheduling that makes used tickets valid again sets `revalidated_ms` to 1 ms after its own time. So
    # this holds only if the event's latest change was such a rescheduling.
    if event.moves.revalidated_ms > event.changed_ms:
        return "valid_again"
    return "stay_used" if used_items(order) else ""
