"""Builds the SVG chart of ticket sales over time, optionally compared with an earlier event."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from datetime import datetime
from math import ceil
from typing import Final, NamedTuple
from zoneinfo import ZoneInfo

from veltrix.domain.events.times import EventTime, known_or
from veltrix.features.registrations.summaries import HourTotal
from veltrix.formats.formatting.formatter import Formatter
from veltrix.foundation.schemas.events import EventOut

HOUR_MS: Final = 3_600_000
_HOURS_PER_DAY: Final = 24
_TIME_INTERVALS: Final = 3
"""The number of intervals between labels on the time axis."""
_SHORT_AXIS_MAX_H: Final = 3 * _HOURS_PER_DAY
"""The longest time axis, in hours, that is labelled with times of day instead of dates."""
_WIDTH: Final = 600
_HEIGHT: Final = 200
_STEPS: Final = (1, 2, 5)
"""Axis labels are spaced by one of these numbers times a power of ten."""
_GRID_LINES_MAX: Final = 5


class Curve(NamedTuple):
    """An event's places taken per hour (counted from the Unix epoch), and its start time."""

    hours: dict[int, int]
    starts_ms: EventTime


class Chart(NamedTuple):
    """SVG paths and axis labels for a box of `width` by `height`."""

    line: str
    """The path of this event's cumulative sales."""
    area: str
    """The path of the filled area below `line`."""
    beside: str
    """The path of the earlier event's line; empty without a comparison."""
    then: int
    """The earlier event's places taken when its start was as far away as this event's is now."""
    counts: list[int]
    """The labels of the vertical axis, from the top down to 0."""
    times: list[str]
    """The labels of the time axis."""
    width: int = _WIDTH
    height: int = _HEIGHT


def curve_of(event: EventOut, hours: Sequence[HourTotal]) -> Curve:
    return Curve({_ms(hour.time) // HOUR_MS: hour.tickets for hour in hours if hour.tickets}, event.start)


def chart_of(current: Curve, earlier: Curve | None, zone: str, fmt: Formatter) -> Chart | None:
    """Build the chart, or return None if no ticket has been sold.

    The time axis ends now or, when comparing with an earlier event, at the event's start.
    """
    if not current.hours:
        return None
    now_hour = fmt.now_ms // HOUR_MS
    start_hour = known_or(current.starts_ms, fmt.now_ms) // HOUR_MS
    # The earlier event's sales, moved in time so that both events start at the same hour.
    shifted = {}
    if earlier is not None and isinstance(current.starts_ms, int) and isinstance(earlier.starts_ms, int):
        shift = (current.starts_ms - earlier.starts_ms) // HOUR_MS
        shifted = {hour + shift: count for hour, count in earlier.hours.items() if hour + shift <= start_hour}
    end_hour = max(start_hour if shifted else min(now_hour, start_hour), *current.hours) + 1
    first_hour, axis_hours = _time_axis(min([*current.hours, *shifted]), end_hour, zone)
    count_ticks = round_scale(max(sum(current.hours.values()), sum(shifted.values())))

    def line(tickets_by_hour: dict[int, int], until: int) -> str:
        """Return the SVG path of the cumulative sales, as a step line."""
        steps = [f"M0 {_HEIGHT}"]
        total = 0
        for hour in sorted(tickets_by_hour):
            total += tickets_by_hour[hour]
            steps.append(
                f"H{(hour - first_hour) / axis_hours * _WIDTH:.1f}"
                f"V{_HEIGHT - total / count_ticks[0] * _HEIGHT:.1f}"
            )
        return f"{''.join(steps)}H{(until - first_hour) / axis_hours * _WIDTH:.1f}"

    current_line = line(current.hours, min(now_hour + 1, end_hour))
    return Chart(
        line=current_line,
        area=f"{current_line}V{_HEIGHT}Z",
        beside=line(shifted, end_hour) if shifted else "",
        then=sum(count for hour, count in shifted.items() if hour <= now_hour),
        counts=count_ticks,
        times=list(_time_labels(first_hour, axis_hours, zone, fmt)),
    )


def _time_axis(first: int, end: int, zone: str) -> tuple[int, int]:
    """Return the first hour of the time axis and its length in hours.

    A long axis spans whole days from midnight.
    """
    # The length is rounded up, so that the labels fall on whole hours or days.
    if end - first <= _SHORT_AXIS_MAX_H:
        return first, ceil(max(end - first, 1) / _TIME_INTERVALS) * _TIME_INTERVALS
    moment = datetime.fromtimestamp(first * HOUR_MS / 1000, ZoneInfo(zone))
    midnight = first - moment.hour
    days = ceil((end - midnight) / _HOURS_PER_DAY)
    return midnight, ceil(days / _TIME_INTERVALS) * _TIME_INTERVALS * _HOURS_PER_DAY


def _time_labels(first: int, hours: int, zone: str, fmt: Formatter) -> Iterator[str]:
    for part in range(_TIME_INTERVALS + 1):
        time_ms = (first + hours * part // _TIME_INTERVALS) * HOUR_MS
        if hours <= _SHORT_AXIS_MAX_H:
            yield fmt.time(time_ms, zone)
        else:  # add two hours, so that a daylight saving change cannot yield the previous day
            yield fmt.day(time_ms + 2 * HOUR_MS, zone, short=True)


def round_scale(highest: int) -> list[int]:
    """Return evenly spaced round axis labels, descending from at least `highest` to 0."""
    step, step_index = 1, 0  # the steps are 1, 2, 5, 10, 20, 50, …
    while ceil(highest / step) > _GRID_LINES_MAX:
        step_index += 1
        step = _STEPS[step_index % len(_STEPS)] * 10 ** (step_index // len(_STEPS))
    top = ceil(highest / step) * step
    return list(range(top, -1, -step))


def _ms(time: str) -> int:
    return round(datetime.fromisoformat(time).timestamp() * 1000)
