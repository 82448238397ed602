"""Moves an event's days, programme, deadlines and orders to a new time.

When an organizer postpones a festival by a week, `rescheduled` computes its new settings (`EventSpec`): each
day, programme item and sale deadline moves by a week too. A programme item can have a row of bookable time
slots, such as a tour every 30 minutes, which moves with it. Once the settings are saved, `rescheduled_order`
adjusts each order's check-ins and payment deadline.

Everything moves by wall-clock time, so 10:00 stays 10:00 across a change of daylight saving time or of the
time zone. If a course was paused, the days that already took place (`held_days`) keep their times, and so do
their programme items and deadlines.

Expired prices and codes stay expired, ticket types that are off sale stay off sale, and expired reservations
are not restored.
"""

from __future__ import annotations

from collections.abc import Collection
from copy import copy
from dataclasses import astuple
from datetime import datetime, timedelta
from zoneinfo import ZoneInfo

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.events.event import AccessCode, Day, Event, EventSpec, EventStatus, TicketType, Window
from veltrix.domain.events.local_times import existing_time, existing_times, instant_ms
from veltrix.domain.events.programme import ProgrammeItem
from veltrix.domain.money.transfer_calendar import transfer_due_ms
from veltrix.domain.money.unpaid import is_provisional
from veltrix.domain.orders.registration import PaymentMethod, Registration, RegistrationStatus, Ticket
from veltrix.domain.slots.spanning import extended_to_last_slot, outer_slots
from veltrix.domain.slots.timetable import is_night, item_date, item_period, item_start
from veltrix.domain.values import replace


def has_just_ended(event: Event, now_ms: int, *, is_unattended: bool) -> bool:
    """Whether an event has ended, but can still be rescheduled or cancelled."""
    period_ms = limits.RESCHEDULE_UNATTENDED_MS if is_unattended else limits.RESCHEDULE_AFTER_END_MS
    return event.status is EventStatus.ENDED and now_ms < event.spec.planned_end_ms() + period_ms


def time_between(old_local: str, new_local: str) -> timedelta:
    return datetime.fromisoformat(new_local) - datetime.fromisoformat(old_local)


def shifted_times(period: Day | EventSpec, shift: timedelta, zone: str) -> tuple[str, str]:
    starts, ends = (
        datetime.fromisoformat(local) + shift for local in (period.starts_local, period.ends_local)
    )
    return existing_times(starts, ends, zone)


def shifted_ms(at_ms: int, shift: timedelta, zone: str, new_zone: str = "") -> int:
    moment = datetime.fromtimestamp(at_ms / 1000, ZoneInfo(zone)).replace(tzinfo=ZoneInfo(new_zone or zone))
    # Adding even a zero shift would move a time in a repeated hour to that hour's first occurrence.
    return round((moment + shift if shift else moment).timestamp() * 1000)


def shift_to(spec: EventSpec, starts_local: str, ends_local: str) -> timedelta:
    """Return how far an event's contents move: like the start, unless the new period contains the old one."""
    is_extension = starts_local <= spec.starts_local and spec.ends_local <= ends_local
    return timedelta() if is_extension else time_between(spec.starts_local, starts_local)


def total_shift_minutes(event: Event, spec: EventSpec) -> int:
    """Return `Moves.shift_minutes` after a rescheduling to `spec`."""
    held_keys = {day.key for day in spec.held_days()}
    old = with_held_days(event.spec, held_keys).remainder()
    new = spec.remainder()
    zone_shift_ms = instant_ms(old.starts_local, new.time_zone) - old.planned_start_ms()
    shift = shift_to(old, new.starts_local, new.ends_local) + timedelta(milliseconds=zone_shift_ms)
    return event.moves.shift_minutes + shift // timedelta(minutes=1)


def with_held_days(spec: EventSpec, keys: Collection[str]) -> EventSpec:
    """Return the settings with exactly the days in `keys` marked as having taken place."""
    return replace(spec, days=tuple(replace(day, took_place=day.key in keys) for day in spec.days))


def with_recorded_move(before: EventSpec, after: EventSpec, key: str) -> EventSpec:
    """Return `after`, in which the day `key` was moved, with that day's total distance from the plan."""
    (old,) = (day for day in before.days if day.key == key)
    (new,) = (day for day in after.days if day.key == key)
    distance = old.distance_from_plan() + time_between(old.starts_local, new.starts_local)
    recorded = replace(new, moved_minutes=distance // timedelta(minutes=1))
    return replace(after, days=tuple(recorded if day is new else day for day in after.days))


def rescheduled(
    spec: EventSpec,
    starts_local: str,
    ends_local: str,
    now_ms: int | None,
    *,
    opens_earlier: bool = False,
    zone: str = "",
) -> EventSpec:
    """Return the event's settings at a new time, with days, programme and deadlines shifted like the start.

    The new times apply to `spec.remainder()`, the part of the event that has not taken place. They are in the
    new time `zone`, if one is given. Sales open earlier than announced only with `opens_earlier`. `now_ms` is
    None for a copy of an event, where no deadline has passed or been announced. Raises `ValueError` or
    `OverflowError` if a resulting time cannot be expressed.
    """
    shift = shift_to(spec.remainder(), starts_local, ends_local)
    zone = zone or spec.time_zone
    after = replace(spec, starts_local=starts_local, ends_local=ends_local, time_zone=zone, postponed_ms=None)
    after = after.with_days(_shifted_days(spec, shift, zone))
    after = replace(
        after, programme=tuple(_rescheduled_item(spec, after, item, shift) for item in spec.programme)
    )
    if shift or zone != spec.time_zone:
        after = _WindowShift(spec, after, shift, now_ms, opens_earlier).apply()
    return extended_to_last_slot(after)


def _shifted_days(spec: EventSpec, shift: timedelta, zone: str) -> list[Day]:
    """Shift all days except those that took place and those that were cancelled before a pause."""
    # The local start of the part that has not taken place, or "" if the event was not paused midway.
    remainder_start = spec.remainder().starts_local if spec.held_days() else ""
    days = []
    for day in spec.days:
        if day.took_place or day.starts_local < remainder_start:
            days.append(day)
        else:
            starts, ends = shifted_times(day, shift, zone)
            days.append(replace(day, starts_local=starts, ends_local=ends, moved_from=None))
    return sorted(days, key=lambda day: day.starts_local) if remainder_start else days


def _rescheduled_item(
    before: EventSpec, after: EventSpec, item: ProgrammeItem, shift: timedelta
) -> ProgrammeItem:
    """Shift a programme item, unless its day stays."""
    staying_dates = {day.starts_local[:10] for day in before.days if day in after.days}
    stays = item_date(before, item).isoformat() in staying_dates
    shifted = _shifted_item(before, after, item, timedelta() if stays else shift)
    # After a long pause, the item's day number can exceed the limit. The item then stays unchanged, so that
    # the event can still get its new date.
    return item if before.held_days() and shifted.day > limits.PROGRAMME_DAYS_MAX else shifted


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
    default_day_offset = 1 if is_night(shifted.time, period.starts_local) else 0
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


class _WindowShift:
    """Shifts the periods of sales, codes and check-in, and the draw. `spec` already has its new times.

    A sale that has opened stays open, and no sale opens earlier than announced without `opens_earlier`.
    """

    def __init__(
        self, before: EventSpec, spec: EventSpec, shift: timedelta, now_ms: int | None, opens_earlier: bool
    ) -> None:
        self._spec = spec
        self._shift = shift
        self._old_zone = before.time_zone
        self._last_held_day_end_ms = max(
            (day.planned_end_ms(before.time_zone) for day in before.held_days()), default=0
        )
        self._now_ms = now_ms
        self._passed_ms = now_ms and before.schedule_time_ms(now_ms)
        """Old times up to this one count as past. This time stands still while an event is postponed."""
        self._announced_openings_ms: set[int | None] = set()
        """The openings that must not move. A period that closes at one keeps its end, to leave no gap."""
        is_earlier = spec.remainder().planned_start_ms() < before.remainder().planned_start_ms()
        if now_ms is not None and is_earlier and not opens_earlier:
            self._announced_openings_ms = {
                window.opens_ms for _, window in sale_windows(spec) if (window.opens_ms or 0) > now_ms
            }

    def apply(self) -> EventSpec:
        spec, draw = self._spec, self._spec.draw
        # Entrants were told when the draw closes, so that time moves only in a copy, or if it would not be
        # before the new start.
        if draw and (self._now_ms is None or draw.closes_ms >= spec.planned_start_ms()):
            draw = replace(draw, closes_ms=self._shifted_ms(draw.closes_ms))
        return replace(
            spec,
            draw=draw,
            windows=tuple(map(self._sale_window, spec.windows)),
            ticket_types=tuple(map(self._ticket_type, spec.ticket_types)),
            access_codes=tuple(map(self._code, spec.access_codes)),
            code_batches=tuple(
                replace(batch, effect=self._code(batch.effect)) for batch in spec.code_batches
            ),
            check_in_lists=tuple(
                replace(check_in_list, window=check_in_list.window and self._window(check_in_list.window))
                for check_in_list in spec.check_in_lists
            ),
        )

    def _shifted_ms(self, at_ms: int) -> int:
        shift = self._shift if at_ms > self._last_held_day_end_ms else timedelta()
        return shifted_ms(at_ms, shift, self._old_zone, self._spec.time_zone)

    def _is_past(self, at_ms: int | None) -> bool:
        return at_ms is not None and self._passed_ms is not None and at_ms <= self._passed_ms

    def _window(self, window: Window) -> Window:
        return Window(*(at_ms and self._shifted_ms(at_ms) for at_ms in (window.opens_ms, window.closes_ms)))

    def _sale_window(self, window: Window) -> Window:
        """Shift a sale period.

        If the shifted deadline would pass before anybody can buy, the old deadline is kept, but capped at the
        event's new start.
        """
        opens_ms, closes_ms = astuple(self._window(window))
        if self._is_past(window.opens_ms) or window.opens_ms in self._announced_openings_ms:
            opens_ms = window.opens_ms
        if window.closes_ms is None or window.closes_ms in self._announced_openings_ms:
            return Window(opens_ms, window.closes_ms)
        would_be_over = closes_ms <= (self._now_ms or 0)
        would_precede_sale = self._announced_openings_ms and closes_ms <= self._first_sale_ms(window)
        if would_be_over or would_precede_sale:
            closes_ms = min(window.closes_ms, self._spec.remainder().planned_start_ms())
        if self._announced_openings_ms and closes_ms <= (opens_ms or 0):
            return window  # the shifted period would be empty
        return Window(opens_ms, closes_ms)

    def _first_sale_ms(self, window: Window) -> int:
        """Return when both this period and the first sale period of the whole event have opened."""
        return max(window.opens_ms or 0, min((sale.opens_ms or 0 for sale in self._spec.windows), default=0))

    def _ticket_type(self, ticket_type: TicketType) -> TicketType:
        """Ticket types taken off sale and expired price steps are not shifted."""
        window = ticket_type.window
        is_price_step = any(later.after == ticket_type.key for later in self._spec.ticket_types)
        if window is None or ticket_type.withdrawn or (is_price_step and self._is_past(window.closes_ms)):
            return ticket_type
        return replace(ticket_type, window=self._sale_window(window))

    def _code(self, code: AccessCode) -> AccessCode:
        if code.valid is None or self._is_past(code.valid.closes_ms):
            return code
        return replace(code, valid=self._sale_window(code.valid))


def sale_windows(spec: EventSpec) -> list[tuple[TicketType | AccessCode | None, Window]]:
    """Return each sale period with its ticket type or code, or with None if it applies to the whole event."""
    codes = (*spec.access_codes, *(batch.effect for batch in spec.code_batches))
    return [
        *((None, window) for window in spec.windows),
        *((ticket_type, ticket_type.window) for ticket_type in spec.ticket_types if ticket_type.window),
        *((code, code.valid) for code in codes if code.valid),
    ]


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
        # The set difference holds the slots that the edit has left outside their day.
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
        if slot.planned_start_ms < period.planned_start_ms() or slot.planned_end_ms > period.planned_end_ms()
    }


def rescheduled_order(event: Event, order: Registration) -> Registration:
    """Return a copy of the order, with the same version, adjusted to the event's last rescheduling.

    Used tickets become valid again if the organizer chose that, and a bank transfer's deadline is recomputed.
    """
    spec = event.spec
    rescheduling = event.moves
    after = copy(order)
    after.items = tuple(
        _revalidated(event, ticket)
        if ticket.checked_in_ms is not None and ticket.checked_in_ms < rescheduling.revalidated_ms
        else ticket
        for ticket in order.items
    )
    terms = spec.payment.transfer if spec.payment else None
    if terms and order.changed_ms <= rescheduling.rescheduled_ms and _has_usual_transfer_deadline(order):
        regular_deadline_ms = max(
            order.hold_deadline_ms or 0, order.decided_ms + terms.days * limits.PAYMENT_DAY_S * 1000
        )
        after.hold_deadline_ms = min(
            transfer_due_ms(spec, rescheduling.rescheduled_ms, regular_deadline_ms), spec.effective_end_ms()
        )
    return after


def _revalidated(event: Event, ticket: Ticket) -> Ticket:
    """Return a ticket without its earlier check-ins, except for those on days that took place."""
    past_list_keys = {day.key for day in event.spec.held_days()}
    past_list_keys |= {row.key for row in event.spec.slot_rows if row.day in past_list_keys}
    visits = ticket.visits or ()
    if not any(visit.list_key in past_list_keys for visit in visits):
        return replace(ticket, checked_in_ms=None, visits=UNSET)
    kept = (
        visit
        for visit in visits
        if visit.list_key in past_list_keys or visit.at_ms >= event.moves.revalidated_ms
    )
    return replace(ticket, visits=tuple(kept))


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
