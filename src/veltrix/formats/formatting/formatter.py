"""Formats dates, deadlines and money in everyday language, for all pages and mails.

Documents such as invoices need full dates and take them from `formats`. An `UnknownTime` stands for the
time of a postponed event, and is shown as the originally planned time with a label.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import date, datetime, timedelta
from functools import lru_cache
from typing import Any, Final, Literal
from zoneinfo import ZoneInfo

from veltrix.domain.events.times import UnknownTime
from veltrix.formats.formatting import formats, locales
from veltrix.formats.formatting.formats import list_separator
from veltrix.formats.texts import texts
from veltrix.formats.texts.plurals import babel_locale

Instant = int | str
"""Milliseconds since the epoch, or ISO 8601. A text without an offset is a local time in the given zone."""

# Dates within this window omit the year. The window is shorter than a year, so they are unambiguous.
_DAYS_BACK_WITHOUT_YEAR: Final = 90
_DAYS_AHEAD_WITHOUT_YEAR: Final = 270
_MINUTE: Final = timedelta(minutes=1)
_HOUR: Final = timedelta(hours=1)
_UTC: Final = ZoneInfo("UTC")


@dataclass(frozen=True, slots=True)
class Formatter:
    """Formats for one reader at one moment. Templates call it `fmt`."""

    language: str
    now_ms: int
    read_later: bool = False
    """Whether to avoid relative times such as "today", which go stale in mails and cached pages."""

    @property
    def comma(self) -> str:
        return list_separator(self.language)

    def money(self, minor: int, currency: str, *, column: bool = False) -> str:
        """Format an amount as `€149` or `€12.50`, or in a `column` always with cents."""
        return formats.amount(minor, currency, self.language, brief=not column).replace("-", "\N{MINUS SIGN}")

    def price(self, minor: int, currency: str) -> str:
        """Like `money`, but zero is `Free`."""
        return (
            self.money(minor, currency)
            if minor
            else str(texts(self.language, "formats")["free"]).capitalize()
        )

    def count(self, number: int) -> str:
        """Format a number as `3,206`."""
        return locales.format_count(number, self.language)

    def day(
        self,
        at: Instant | date | UnknownTime,
        zone: str = "UTC",
        *,
        weekday: bool = False,
        short: bool = False,
    ) -> str:
        """Format a day as `20 May`, `Thursday 20 May` or `Thu 20 May`, adding the year where needed."""
        if isinstance(at, UnknownTime):
            return self._as_abandoned(self.day(at.abandoned_ms, zone, weekday=weekday, short=short))
        day = at if isinstance(at, date) else _local(at, zone).date()
        return self._day(day, weekday=weekday, short=short, year=self._needs_year(day, zone))

    def month(self, day: date) -> str:
        """Format a month as `May`, or in another year as `May 2026`."""
        is_this_year = day.year == _local(self.now_ms, "UTC").year
        return locales.format_month(day.month, self.language, None if is_this_year else day.year)

    def weekdays(self) -> list[str]:
        """Return the short weekday names, `Mon` to `Sun`."""
        return locales.weekday_names(self.language, "abbreviated")

    def tile(self, at: Instant, zone: str) -> tuple[str, int]:
        """The short month and the day, for a calendar tile."""
        moment = _local(at, zone)
        return locales.format_month(moment.month, self.language, short=True), moment.day

    def time(self, at: Instant, zone: str) -> str:
        """Format a time of day as `09:00`."""
        return self._clock(_local(at, zone))

    def when(
        self,
        starts: Instant | UnknownTime,
        zone: str,
        ends: Instant | UnknownTime | None = None,
        *,
        short: bool = False,
    ) -> str:
        """When something takes place: `Thursday 20 May, 09:00`, `Thursday 20 May, 09:00 to 17:00`, or
        `Thursday 20 May, 09:00 to Friday 21 May, 17:00`."""
        if isinstance(starts, UnknownTime) or isinstance(ends, UnknownTime):
            return self._as_abandoned(self.when(_planned(starts), zone, ends and _planned(ends), short=short))
        first = _local(starts, zone)
        first_day = self.day(first.date(), zone, weekday=True, short=short)
        if ends is None:
            return self._at(first_day, first)
        last = _local(ends, zone)
        if _last_day(first, last) == first.date():
            return self._phrase("span", day=first_day, hours=self.hours(starts, ends, zone))
        last_day = self.day(last.date(), zone, weekday=True, short=short)
        return self._phrase("range", first=self._at(first_day, first), last=self._at(last_day, last))

    def days(
        self, starts: Instant | UnknownTime, ends: Instant | UnknownTime, zone: str, *, weekday: bool = False
    ) -> str:
        """The days of an event: `20 May`, `20 and 21 May`, `Thursday 20 to Friday 21 May`.

        An overnight event belongs to the day on which it starts.
        """
        if isinstance(starts, UnknownTime) or isinstance(ends, UnknownTime):
            return self._as_abandoned(self.days(_planned(starts), _planned(ends), zone, weekday=weekday))
        start = _local(starts, zone)
        first = start.date()
        last = _last_day(start, _local(ends, zone))
        if first == last:
            return self.day(first, zone, weekday=weekday)
        year = self._needs_year(first, zone) or self._needs_year(last, zone)
        same_year = first.year == last.year
        same_month = same_year and first.month == last.month
        return self._phrase(
            "pair" if (last - first).days == 1 and not weekday else "range",
            first=self._day(first, weekday=weekday, month=not same_month, year=year and not same_year),
            last=self._day(last, weekday=weekday, year=year),
        )

    def hours(self, starts: Instant, ends: Instant, zone: str) -> str:
        """Format a time range as `09:00 to 17:00`."""
        first, last = (locales.format_time(_local(at, zone).time(), self.language) for at in (starts, ends))
        return self._phrase("hours", starts=first, ends=last)

    def zone(self, at: Instant, zone: str, *later: Instant) -> str:
        """Format a zone as `Berlin time (UTC+1)`, for online events and readers elsewhere.

        Both offsets are shown if the clocks change before one of the `later` times.
        """
        offset = "/".join(dict.fromkeys(_utc_offset(time, zone) for time in (at, *later)))
        if "/" not in zone or zone.startswith("Etc/"):
            return offset
        city = _city(zone, self.language)
        # French shortens "de" before a vowel: "heure d'Athènes", but "heure de Berlin".
        return self._phrase("zone_vowel" if city[0] in "AEIOUÉÎ" else "zone", city=city, offset=offset)

    def deadline(self, at: Instant, zone: str, word: Literal["until", "by"] = "until") -> str:
        """Format a deadline, such as `until 20 April`, `by 18:00 today` or `for 30 more minutes`.

        The time is omitted only if the whole day counts, so that the text never promises too much.
        """
        end, now = _local(at, zone), _local(self.now_ms, zone)
        phrases = self._words[word]
        remaining = end.astimezone(_UTC) - now.astimezone(_UTC)
        if not self.read_later and _MINUTE <= remaining <= _HOUR:
            return str(phrases["minutes"].format(count=remaining // _MINUTE))
        whole_day = (end.hour, end.minute) in ((0, 0), (23, 59))
        last_day = (end - _MINUTE).date() if whole_day else end.date()
        days_left = (last_day - now.date()).days
        if not self.read_later and days_left in (0, 1):
            day = self._words["tomorrow" if days_left else "today"]
            phrase = "near_day" if whole_day else "near_time"
        else:
            day, phrase = self.day(last_day, zone), "day" if whole_day else "time"
        return str(phrases[phrase].format(day=day, clock=self._clock(end)))

    def ago(self, at: Instant, zone: str, *, with_time: bool = False) -> str:
        """A past moment: `5 minutes ago`, `yesterday`, `3 Jan`. With the time: `3 Jan, 10:12`."""
        then, now = _local(at, zone), _local(self.now_ms, zone)
        elapsed = now.astimezone(_UTC) - then.astimezone(_UTC)
        days_ago = (now.date() - then.date()).days
        if self.read_later or days_ago not in (0, 1):
            day = self.day(then.date(), zone, short=True)
        elif elapsed < _HOUR and not with_time:
            return self._phrase(
                "minutes_ago" if elapsed >= _MINUTE else "minutes_ago_zero", count=elapsed // _MINUTE
            )
        else:
            day = self._words["yesterday" if days_ago else "today"]
        return self._at(day, then) if with_time or not days_ago else day

    @property
    def _words(self) -> Mapping[str, Any]:
        words: Mapping[str, Any] = texts(self.language, "formats")["spoken"]
        return words

    def _as_abandoned(self, time: str) -> str:
        return formats.abandoned_text(time, self.language)

    def _phrase(self, name: str, **values: object) -> str:
        return str(self._words[name].format(**values))

    def _clock(self, moment: datetime) -> str:
        return self._phrase("clock", time=locales.format_time(moment.time(), self.language))

    def _at(self, day: str, moment: datetime) -> str:
        return self._phrase("moment", day=day, clock=self._clock(moment))

    def _needs_year(self, day: date, zone: str) -> bool:
        days_ahead = (day - _local(self.now_ms, zone).date()).days
        return not -_DAYS_BACK_WITHOUT_YEAR <= days_ahead <= _DAYS_AHEAD_WITHOUT_YEAR

    def _day(self, day: date, *, weekday: bool, year: bool, short: bool = False, month: bool = True) -> str:
        return locales.format_date(
            day, self.language, weekday=weekday, month=month, year=year, style="short" if short else "spoken"
        )


def _utc_offset(at: Instant, zone: str) -> str:
    minutes = round((_local(at, zone).utcoffset() or timedelta()) / _MINUTE)
    whole_hours, rest = divmod(abs(minutes), 60)
    sign = "+" if minutes > 0 else "\N{MINUS SIGN}"
    return "UTC" + (f"{sign}{whole_hours}" if minutes else "") + (f":{rest:02d}" if rest else "")


def _planned(at: Instant | UnknownTime) -> Instant:
    return at.abandoned_ms if isinstance(at, UnknownTime) else at


def _local(at: Instant, zone: str) -> datetime:
    if isinstance(at, int):
        return formats.local_datetime(at, zone)
    moment = datetime.fromisoformat(at)
    return moment.astimezone(ZoneInfo(zone)) if moment.tzinfo else moment.replace(tzinfo=ZoneInfo(zone))


def _last_day(starts: datetime, ends: datetime) -> date:
    if formats.is_overnight(starts, ends):
        return starts.date()
    return max(starts, ends - _MINUTE).date()


@lru_cache(maxsize=1_024)
def _city(zone: str, language: str) -> str:
    from babel.dates import get_timezone_location  # loading it would delay every start

    return str(get_timezone_location(ZoneInfo(zone), locale=babel_locale(language), return_city=True))
