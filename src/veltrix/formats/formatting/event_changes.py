"""Describes announced changes of an event's time and place, for mails, pages and wallet passes.

The text is specific to its reader. `reader_moves` lists the old and new times of the rescheduled days and
time slots for which the reader has tickets.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

from veltrix.domain.events.change_aspects import ChangeAspect
from veltrix.domain.events.event import Change, EventSpec
from veltrix.domain.mail.announcements import ScheduleMove, reveals_join_url
from veltrix.domain.slots.spanning import has_only_slots
from veltrix.domain.slots.timetable import find_slot
from veltrix.domain.values import replace
from veltrix.formats.formatting.formats import postponed_text
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.formatting.mail_cards import event_card, event_time
from veltrix.formats.formatting.slot_labels import slot_label
from veltrix.formats.texts import texts


class ChangeText(NamedTuple):
    """The texts of an announcement, such as "New place: Fire Station" and "Instead of Customs House"."""

    headline: str = ""
    instead: str = ""
    note: str = ""
    has_new_place: bool = False


NO_CHANGE: Final = ChangeText()


def change_text(
    changes: Iterable[Change],
    spec: EventSpec,
    locale: str,
    fmt: Formatter,
    reader_moves: Sequence[ScheduleMove] = (),
) -> ChangeText:
    """Describe the changes that led to `spec`.

    The headline is empty if nothing changed for this reader. If the reader's own days or slots were
    rescheduled, the first of them is shown instead of the event's overall time.
    """
    words = texts(fmt.language, "pages")["announcement"]
    headlines = []
    previous = []
    notes = []
    has_new_place = False
    for change in changes:
        is_place = change.aspect is ChangeAspect.PLACE
        old, new = _places(change, spec, locale, fmt) if is_place else _times(change, spec, fmt)
        if not is_place and (move := _main_move(reader_moves, change, spec)):
            before = replace(spec.on_day(move.old), time_zone=move.old_zone)
            old, new = _compared_times(before, spec.on_day(move.new), fmt)
        notes.append(change.note)
        if spec.postponed_ms and not is_place:
            headlines.append(postponed_text(fmt.language))
            previous.append(event_time(spec.remainder().as_planned(), fmt))
        elif old != new:
            headlines.append(words[change.aspect.value].format(new=new) if new else words["no_place"])
            previous.append(old)
            has_new_place |= is_place
    instead = words["instead"].format(old=_join_unique(previous)) if any(previous) else ""
    return ChangeText(_join_unique(headlines), instead, _join_unique(notes, " "), has_new_place)


def _main_move(reader_moves: Sequence[ScheduleMove], change: Change, spec: EventSpec) -> ScheduleMove | None:
    """Return the reader's rescheduled day or slot to show in the headline, if any.

    An add-on's slot qualifies only if the event consists entirely of slots.
    """
    for move in reader_moves:
        slot = find_slot(spec, move.new.key)
        is_side_activity = slot and spec.is_addon_row(slot.row) and not has_only_slots(spec)
        moved_day = slot.row.day if slot else move.new.key
        # A change without a day concerns the whole event.
        if not is_side_activity and change.day in (None, moved_day):
            return move
    return None


def slot_move_lines(reader_moves: Sequence[ScheduleMove], spec: EventSpec, fmt: Formatter) -> list[str]:
    """Describe each moved slot, as in "Maths (17:00 to 17:10) · Instead of Wed 20 Jan, 16:00"."""
    instead = texts(fmt.language, "pages")["announcement"]["instead"]
    return [
        _join_unique(
            (
                slot_label(spec, slot, fmt),
                instead.format(old=previous_start_text(move, spec, fmt, short=True)),
            )
        )
        for move in reader_moves
        if (slot := find_slot(spec, move.new.key))
    ]


def previous_start_text(move: ScheduleMove, spec: EventSpec, fmt: Formatter, *, short: bool = False) -> str:
    """Format the start before a move, with its time zone if that was corrected since."""
    start = fmt.when(move.old.planned_start, move.old_zone, short=short)
    return start if move.old_zone == spec.time_zone else with_zone_name(start, move.old_zone)


def with_zone_name(time: str, zone: str) -> str:
    """Append the time zone, unless the text names it already, as that of an online event does."""
    return time if f"({zone}" in time else f"{time} ({zone})"


def _compared_times(before: EventSpec, after: EventSpec, fmt: Formatter) -> tuple[str, str]:
    """Format the old and the new time, with their time zones if those differ."""
    old, new = event_time(before, fmt), event_time(after, fmt)
    if before.time_zone == after.time_zone:
        return old, new
    return with_zone_name(old, before.time_zone), with_zone_name(new, after.time_zone)


def _join_unique(parts: Iterable[str], separator: str = " · ") -> str:
    return separator.join(dict.fromkeys(filter(None, parts)))


def _places(change: Change, spec: EventSpec, locale: str, fmt: Formatter) -> tuple[str, str]:
    """Return the old and new venue, without addresses if the names differ.

    An old venue that was a link is omitted, because the link may be secret now.
    """
    old = change.venue.best(locale) if change.venue else ""
    new = spec.venue.best(locale) if spec.venue else event_card(spec, locale, fmt).venue
    if old != new and ("://" in old or reveals_join_url(old, spec)):
        old = ""
    names = old.partition(", ")[0], new.partition(", ")[0]
    return names if names[0] != names[1] else (old, new)


def _times(change: Change, spec: EventSpec, fmt: Formatter) -> tuple[str, str]:
    """Return the old and the new time as text. Both are empty for a day that is no longer upcoming."""
    if day := spec.day(change.day):
        if day not in spec.coming_days(fmt.now_ms):
            return "", ""
        spec = spec.on_day(day)
    spec = spec.remainder()  # without the days that took place before a postponement
    before = replace(
        spec, time_zone=change.time_zone, starts_local=change.starts_local, ends_local=change.ends_local
    )
    old, new = _compared_times(before, spec, fmt)
    if old == new and (spec.days or change.ends_postponement):  # perhaps several days in between have moved
        return "", event_card(spec, fmt.language, fmt).when
    return old, new
