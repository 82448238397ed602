"""Lists an event's times before and after a rescheduling, for its preview."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from veltrix.domain import limits
from veltrix.domain.events.event import Event, EventSpec, TicketType
from veltrix.domain.events.local_times import instant_ms
from veltrix.domain.rescheduling import sale_windows
from veltrix.domain.slots.timetable import item_start
from veltrix.domain.values import replace
from veltrix.features.messaging.message_schemas import HOUR_MS, Message
from veltrix.features.rescheduling.schemas import MovedTime
from veltrix.foundation.schemas.registration_responses import format_timestamp


def moved_times(
    before: Event, after: Event, messages: Iterable[Message], language: str, now_ms: int
) -> Iterator[MovedTime]:
    """Yield the times that the rescheduling moves, and the future sale openings that it leaves unchanged."""
    for (kind, name, old_ms), (_, _, new_ms) in zip(
        _times(before.spec, language), _times(after.spec, language), strict=True
    ):
        if not (old_ms and new_ms):
            continue
        is_future_opening = kind == "opening" and old_ms > now_ms
        if old_ms != new_ms or is_future_opening:
            yield MovedTime(kind, name, format_timestamp(old_ms), format_timestamp(new_ms))
    # A postponed event has no times, so compare with the times that it had before the postponement.
    planned = replace(before, spec=before.spec.as_planned())
    for message in messages:
        old_ms, new_ms = message.due_ms(planned), message.due_ms(after)
        if old_ms and new_ms and (old_ms != new_ms or message.is_missed(after)):
            words = message.body.texts.get(language) or next(iter(message.body.texts.values()))
            new_time = None if message.is_missed(after) else format_timestamp(new_ms)
            subject = words.subject_with_title(after.spec.title.best(language))
            yield MovedTime("message", subject, format_timestamp(old_ms), new_time)


def first_earlier_opening_ms(announced: EventSpec, earlier: EventSpec) -> int | None:
    """Return the first sale opening of `earlier` that differs from `announced`, or None if none differs."""
    pairs = zip(sale_windows(announced), sale_windows(earlier), strict=True)
    return min(
        (new.opens_ms or 0 for (_, old), (_, new) in pairs if old.opens_ms != new.opens_ms), default=None
    )


def _times(spec: EventSpec, language: str) -> Iterator[tuple[str, str, int | None]]:
    """Yield the kind, name and time of everything that a rescheduling can move."""
    # `remainder` omits the days that took place before a postponement.
    for day in spec.remainder().scheduled_days():
        yield "day", "", day.planned_start_ms(spec.time_zone)
    for item in spec.programme:
        yield (
            "programme",
            item.title.best(language),
            instant_ms(item_start(spec, item).isoformat(), spec.time_zone),
        )
    for owner, window in sale_windows(spec):
        name = ""  # the event's own sale window has no owner
        if isinstance(owner, TicketType):
            name = owner.title.best(language)
        elif owner:
            name = owner.label
        yield "opening", name, window.opens_ms
        yield "closing", name, window.closes_ms
    for check_in_list in spec.check_in_lists:
        if window_of_list := check_in_list.window:
            yield (
                "check_in",
                check_in_list.title.best(language),
                window_of_list.opens_ms or window_of_list.closes_ms,
            )
    yield "draw", "", spec.draw.closes_ms if spec.draw else None
    for hours in cancellation_hours(spec):
        yield "cancellation", "", spec.planned_start_ms() - hours * HOUR_MS
    reminder_hours = limits.REMINDERS_DEFAULT_H if spec.reminders is None else spec.reminders
    for hours in reminder_hours:
        yield "reminder", "", spec.planned_start_ms() - hours * HOUR_MS


def cancellation_hours(spec: EventSpec) -> list[int]:
    """Return the deadlines of the refund terms, in hours before the start."""
    deadlines = {step.hours for step in spec.refund_steps} | {spec.returning_until}
    return sorted((hours for hours in deadlines if hours is not None and spec.returning), reverse=True)
