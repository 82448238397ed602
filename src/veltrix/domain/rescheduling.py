"""Moves an event's days, programme, deadlines and orders to a new time.

When an organizer postpones a festival by a week, `rescheduled` computes its new settings (`EventSpec`): each
day, programme item and sale deadline moves by a week too. A programme item can have a row of bookable time
slots, such as a tour every 30 minutes, which moves with it. Once the settings are saved, `rescheduled_order`
adjusts each order's check-ins and payment deadline.

Everything moves by wall-clock time, so 10:00 stays 10:00 across a change of daylight saving time.
"""

from __future__ import annotations

from copy import copy
from dataclasses import replace
from datetime import datetime, timedelta
from zoneinfo import ZoneInfo

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.events.event import Day, Event, EventSpec, EventStatus, TicketType, Window
from veltrix.domain.events.local_times import existing_time, existing_times
from veltrix.domain.events.programme import ProgrammeItem
from veltrix.domain.money.transfer_calendar import transfer_due_ms
from veltrix.domain.money.unpaid import is_provisional
from veltrix.domain.orders.registration import PaymentMethod, Registration, RegistrationStatus
from veltrix.domain.slots.spanning import extended_to_last_slot, outer_slots
from veltrix.domain.slots.timetable import is_night, item_date, item_period, item_start


def has_just_ended(event: Event, now_ms: int) -> bool:
    """Whether an event has ended, but can still be rescheduled or cancelled."""
    return (
        event.status is EventStatus.ENDED and now_ms < event.spec.ends_ms() + limits.RESCHEDULE_AFTER_END_MS
    )


def time_between(old_local: str, new_local: str) -> timedelta:
    return datetime.fromisoformat(new_local) - datetime.fromisoformat(old_local)


def shifted_times(period: Day | EventSpec, shift: timedelta, zone: str) -> tuple[str, str]:
    starts, ends = (
        datetime.fromisoformat(local) + shift for local in (period.starts_local, period.ends_local)
    )
    return existing_times(starts, ends, zone)


def rescheduled(spec: EventSpec, starts_local: str, ends_local: str, now_ms: int) -> EventSpec:
    """Return the event's settings at a new time, with days, programme and deadlines shifted like the start.

    Nothing is shifted if the new period contains the old period. Raises `ValueError` or `OverflowError` if a
    resulting time cannot be expressed.
    """
    is_extension = starts_local <= spec.starts_local and spec.ends_local <= ends_local
    shift = timedelta() if is_extension else time_between(spec.starts_local, starts_local)
    after = replace(spec, starts_local=starts_local, ends_local=ends_local).with_days(
        Day(day.key, *shifted_times(day, shift, spec.time_zone), day.cancelled, refund=day.refund)
        for day in spec.days
    )
    programme = tuple(_shifted_item(spec, after, item, shift) for item in spec.programme)
    return extended_to_last_slot(_with_shifted_windows(replace(after, programme=programme), shift, now_ms))


def _shifted_item(
    before: EventSpec, after: EventSpec, item: ProgrammeItem, shift: timedelta
) -> ProgrammeItem:
    """Shift a programme item, keeping its day if it starts on that date or in the following night.

    An item stores an event day and a clock time, not a date. Friday's 23:00 concert, shifted by two hours,
    stays in Friday's programme at 01:00, with a `day_offset` of 1 because the calendar says Saturday.
    """
    starts = datetime.fromisoformat(existing_time(item_start(before, item) + shift, after.time_zone))
    shifted = replace(item, time=f"{starts:%H:%M}")
    period = item_period(after, item)
    # By default, a time at night falls on the calendar date after the item's day.
    default_day_offset = is_night(shifted.time, period.starts_local)
    day_offset = (starts.date() - item_date(after, item)).days
    # A period without a key is the whole event. Its items can move to another day number.
    if not period.key and day_offset != default_day_offset:
        shifted = replace(shifted, day=item.day + day_offset)
        day_offset = 0
    if day_offset not in (0, 1) or shifted.day < 1:
        raise ValueError("the item would be on a date that its day does not have")
    if slot_row := item.slots:
        shift_days = (item_date(after, shifted) - item_date(before, item)).days
        # Weekdays are numbered from 1 to 7.
        weekdays = sorted((weekday - 1 + shift_days) % 7 + 1 for weekday in slot_row.weekdays)
        shifted = replace(shifted, slots=replace(slot_row, weekdays=tuple(weekdays)))
    # `next_date` says whether the item is after its day's midnight. None keeps the default.
    return replace(shifted, next_date=None if day_offset == default_day_offset else bool(day_offset))


def _with_shifted_windows(spec: EventSpec, shift: timedelta, now_ms: int) -> EventSpec:
    """Shift the sale and check-in windows.

    A sale that has opened stays open. Ticket types taken off sale and expired price steps are not shifted.
    """

    def shifted_ms(at_ms: int) -> int:
        return round(
            (datetime.fromtimestamp(at_ms / 1000, ZoneInfo(spec.time_zone)) + shift).timestamp() * 1000
        )

    def deadline_ms(at_ms: int) -> int:
        """Shift a deadline. If it would then be over, keep it, but no later than the event's new start."""
        return shifted_ms(at_ms) if shifted_ms(at_ms) > now_ms else min(at_ms, spec.starts_ms())

    def shift_sale_window(window: Window) -> Window:
        opens_ms, closes_ms = window.opens_ms, window.closes_ms
        return Window(
            shifted_ms(opens_ms) if opens_ms and opens_ms > now_ms else opens_ms,
            closes_ms and deadline_ms(closes_ms),
        )

    def shift_check_in_window(window: Window) -> Window:
        return Window(*(at_ms and shifted_ms(at_ms) for at_ms in (window.opens_ms, window.closes_ms)))

    def shift_ticket_type(ticket_type: TicketType) -> TicketType:
        if ticket_type.window is None or ticket_type.withdrawn:
            return ticket_type
        has_closed = (ticket_type.window.closes_ms or limits.CLOCK_MAX_MS) <= now_ms
        # A ticket type that another type follows (`after`) is a price step, such as an early-bird price.
        if has_closed and any(later.after == ticket_type.key for later in spec.categories):
            return ticket_type
        return replace(ticket_type, window=shift_sale_window(ticket_type.window))

    if not shift:
        return spec
    draw = spec.draw
    if draw and draw.closes_ms >= spec.starts_ms():  # otherwise it keeps the time that entrants were told
        draw = replace(draw, closes_ms=shifted_ms(draw.closes_ms))
    return replace(
        spec,
        draw=draw,
        windows=tuple(map(shift_sale_window, spec.windows)),
        categories=tuple(map(shift_ticket_type, spec.categories)),
        check_in_lists=tuple(
            replace(
                check_in_list, window=check_in_list.window and shift_check_in_window(check_in_list.window)
            )
            for check_in_list in spec.check_in_lists
        ),
    )


def with_slots_shifted(before: EventSpec, spec: EventSpec) -> EventSpec:
    """Shift the programme along with a moved day or event, if time slots would otherwise fall outside it.

    `spec` is the edited version of `before`. A programme that the organizer has edited too is left alone.
    """
    if spec.programme != before.programme:
        return spec
    shifts = {}
    for day_key in {row.day for row in spec.slot_rows}:
        old_period = before.day(day_key) or before
        new_period = spec.day(day_key) or spec
        shift = time_between(old_period.starts_local, new_period.starts_local)
        keeps_duration = shift == time_between(old_period.ends_local, new_period.ends_local)
        if keeps_duration and _slots_outside(spec, day_key) - _slots_outside(before, day_key):
            shifts[day_key or ""] = shift
    try:
        programme = tuple(
            _shifted_item(before, spec, item, shifts[day_key])
            if (day_key := item_period(spec, item).key) in shifts
            else item
            for item in spec.programme
        )
    except (ValueError, OverflowError):
        return spec
    return replace(spec, programme=programme)


def _slots_outside(spec: EventSpec, day_key: str | None) -> set[str]:
    period = spec.on_day(day) if (day := spec.day(day_key)) else spec
    return {
        slot.key
        for slot in outer_slots(spec, day_key)
        if slot.starts_ms < period.starts_ms() or slot.ends_ms > period.ends_ms()
    }


def rescheduled_order(event: Event, order: Registration) -> Registration:
    """Return a copy of the order, with the same version, adjusted to the event's last rescheduling.

    Used tickets become valid again if the organizer chose that, and a bank transfer's deadline is recomputed.
    """
    spec = event.spec
    rescheduling = event.moves
    after = copy(order)
    after.seats = tuple(
        replace(ticket, checked_in_ms=None, visits=UNSET)
        if ticket.checked_in_ms is not None and ticket.checked_in_ms < rescheduling.revalidated_ms
        else ticket
        for ticket in order.seats
    )
    terms = spec.payment.transfer if spec.payment else None
    if terms and order.changed_ms <= rescheduling.rescheduled_ms and _has_usual_transfer_deadline(order):
        regular_deadline_ms = max(
            order.hold_deadline_ms or 0, order.decided_ms + terms.days * limits.PAYMENT_DAY_S * 1000
        )
        after.hold_deadline_ms = min(
            transfer_due_ms(spec, rescheduling.rescheduled_ms, regular_deadline_ms), spec.ends_ms()
        )
    return after


def _has_usual_transfer_deadline(order: Registration) -> bool:
    """Whether the order awaits a bank transfer, and is neither overdue nor awaiting e-mail verification."""
    payment = order.payment
    if (
        order.status is not RegistrationStatus.HELD
        or not payment
        or payment.method is not PaymentMethod.TRANSFER
    ):
        return False
    return not (payment.overdue or payment.missed_ms or is_provisional(order))
