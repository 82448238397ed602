"""Adds the recipient's days and time slots, and what has happened to them, to a mail's `Variant`."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import UNSET

from veltrix.domain.events.event import Day
from veltrix.domain.events.programme import is_among
from veltrix.domain.facts import DAY_REFUND, DAYS_CANCELLED, LAPSED, SLOT_CANCELLED
from veltrix.domain.mail.announcements import schedule_moves
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.notices import day_of, only_moved_rows
from veltrix.domain.slots.schedule import (
    ScheduleEntry,
    as_scheduled,
    has_only_cancelled_days,
    overlapping_slots,
    party_schedule,
    slots_span,
    sorted_by_slot,
    stranded_tickets,
    ticket_schedule,
)
from veltrix.domain.values import replace
from veltrix.services.notification.mail.prepared_template import Variant
from veltrix.services.notification.mail.ticket_lines import TicketLine
from veltrix.services.notification.notice_data import NoticeData

_MOVE_NOTICES = (NoticeKind.EVENT_CHANGED, NoticeKind.DAY_MOVED, NoticeKind.SLOT_MOVED)


def with_day(variant: Variant, data: NoticeData) -> Variant:
    """Add the day of a multi-day event that the notice is about, if any, to the variant."""
    fact = data.fact
    spec = data.event.spec
    day = day_of(fact, spec)
    if day is None:
        return variant
    day_after_move = day_of(fact, fact.event_after.spec) if fact.event_after else None
    moved_from = None
    if day_after_move and variant.kind is NoticeKind.DAY_MOVED:
        moved_from = day_after_move.moved_from
    return variant._replace(
        day=day.key, moved_from=moved_from or "", is_price_reduced=fact.reason == DAY_REFUND
    )


def recipient_schedule(data: NoticeData, day: str, ticket_numbers: Sequence[int]) -> list[ScheduleEntry]:
    """Return the days and time slots of the tickets with the given numbers, including cancelled tickets.

    A non-empty `day` limits the result to that day.
    """
    spec = data.event.spec
    if not (spec.days or (spec.programme and spec.slot_rows)):
        return []
    return [
        entry for entry in party_schedule(spec, data.registration, ticket_numbers) if day in ("", entry.day)
    ]


def with_schedule(variant: Variant, data: NoticeData, schedule: Sequence[ScheduleEntry]) -> Variant:
    """Add the recipient's own days and time slots, and the changes to them, to the variant."""
    spec = as_scheduled(data.event.spec, schedule)
    span = slots_span(schedule)
    event_after_move = data.fact.event_after if variant.kind in _MOVE_NOTICES else None
    if not variant.day and has_only_cancelled_days(spec):
        span = Day("", spec.planned_start, spec.planned_end)
    if variant.kind is NoticeKind.TICKET_ENDED:
        variant = _with_early_end(variant, data, schedule)
    return variant._replace(
        days=tuple(day.key for day in spec.coming_days(data.notice.created_ms)),
        ticket_days=spec.days if spec.days != data.event.spec.days else (),
        span=span,
        schedule_moves=schedule_moves(data.event, schedule, event_after_move.version)
        if event_after_move
        else (),
        slot_cancelled=data.fact.reason == SLOT_CANCELLED,
        slot_note=data.fact.note or "",
        books_again=_books_again(data),
        needs_slot=data.fact.reason == SLOT_CANCELLED and _has_lost_last_slot(data),
        days_cancelled=data.fact.reason == DAYS_CANCELLED,
        lapsed=data.fact.reason == LAPSED,
    )


def _with_early_end(variant: Variant, data: NoticeData, schedule: Sequence[ScheduleEntry]) -> Variant:
    """Add the ended ticket's last day, and the coming days for which the recipient has no ticket left."""
    spec = data.event.spec
    ticket = data.registration.item(data.fact.ticket_number)
    kept = ticket_schedule(spec, data.registration, ticket)
    whole = ticket_schedule(spec, data.registration, replace(ticket, kept_days=UNSET))
    lost_keys = {entry.day for entry in whole} - {entry.day for entry in schedule}
    kept_days = [entry.period for entry in kept if entry.period in spec.scheduled_days()]
    return variant._replace(
        last_day=kept_days[-1] if kept_days else None,
        lost_days=tuple(day for day in spec.coming_days(data.notice.created_ms) if day.key in lost_keys),
        is_price_reduced=any(charge.amount_minor < 0 for charge in data.fact.charges),
    )


def _books_again(data: NoticeData) -> bool:
    """Whether a cancelled slot has ended a ticket, so that the mail offers to book another time."""
    order = data.registration
    is_about_whole_order = data.fact.ticket_number is None
    has_lost_ticket = is_about_whole_order or any(map(data.fact.is_about, order.tickets(with_ended=True)))
    # Only a cancellation mail makes the offer, and not for a `visit`, which was booked with a pass.
    offers_booking = (
        data.notice.kind in (NoticeKind.CANCELLED, NoticeKind.TICKET_CANCELLED) and not order.visit
    )
    return data.fact.reason == SLOT_CANCELLED and has_lost_ticket and offers_booking


def _has_lost_last_slot(data: NoticeData) -> bool:
    """Return whether the cancelled slot has left its ticket without a required slot."""
    tickets = data.registration.addons(with_ended=True)
    stranded = stranded_tickets(data.event.spec, data.registration)
    return any(
        ticket.addon and ticket.addon.ticket in stranded for ticket in tickets if data.fact.is_about(ticket)
    )


def with_moved_slots(variant: Variant, data: NoticeData, lines: Sequence[TicketLine]) -> Variant:
    """Add the recipient's rescheduled time slots, and the slots that they now overlap, to the variant."""
    if variant.kind is not NoticeKind.SLOT_MOVED:
        return variant
    ticket_numbers = {line.number for line in lines}
    spec = data.event.spec
    registration = data.registration
    moved_rows = only_moved_rows(data.fact)
    moved_tickets = [
        ticket
        for ticket in sorted_by_slot(spec, registration.places())
        if ticket.slot and is_among(ticket.slot, moved_rows)
        if (ticket.addon.ticket if ticket.addon else ticket.number) in ticket_numbers
    ]
    overlapped = (
        slot.key for ticket in moved_tickets for slot in overlapping_slots(spec, registration, ticket)
    )
    return variant._replace(
        moved_slots=tuple(ticket.slot for ticket in moved_tickets if ticket.slot),
        overlapped_slots=tuple(overlapped),
    )
