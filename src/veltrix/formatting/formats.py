"""Formats times and prices for people, as `formats.toml` of their language says.

That is much faster than a locale library, and `Europe/Berlin, UTC+02:00` or a free ticket are in none.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from datetime import date, datetime, timedelta
from decimal import Decimal
from functools import lru_cache
from typing import Any, Final
from zoneinfo import ZoneInfo

from veltrix.domain.currencies import MINOR_DIGITS
from veltrix.domain.event import EventSpec
from veltrix.domain.languages import best_tag
from veltrix.texts import LANGUAGES, texts

NO_BREAK: Final = "\u00a0"
# Only signs that mean the same currency everywhere.
_SIGNS: Final = {"EUR": "€", "GBP": "£"}
_NIGHT: Final = timedelta(hours=16)
_MORNING_H: Final = 9
_EPOCH: Final = datetime(1970, 1, 1, tzinfo=ZoneInfo("UTC"))


def language_of(*tags: str) -> str:
    """The language of the first BCP 47 tag that has texts, else English."""
    return best_tag(tags, LANGUAGES) or LANGUAGES[0]


def money(minor: int, currency: str, language: str) -> str:
    """An amount in minor units, e.g. `€1,234.50` or `1.234,50 €`; zero is a word."""
    return amount(minor, currency, language) if minor else str(_forms(language)["free"])


def amount(minor: int, currency: str, language: str) -> str:
    """Like `money`, but zero is a number."""
    forms, digits, sign = _forms(language), MINOR_DIGITS.get(currency, 2), _SIGNS.get(currency)
    whole, rest = divmod(abs(minor), 10**digits)
    number = f"{whole:,}".replace(",", forms["group"])
    if digits:
        number += f"{forms['point']}{rest:0{digits}d}"
    form = forms["amount"] if sign else forms["amount_by_code"]
    return str(form.format(minus="-" if minor < 0 else "", number=number, sign=sign, code=currency))


def round_amount(minor: int, currency: str, language: str) -> str:
    """Like `amount`, without the digits after the point if all are zero: `€24,310`."""
    digits = MINOR_DIGITS.get(currency, 2)
    text = amount(minor, currency, language)
    return text if not digits or minor % 10**digits else re.sub(rf"[.,]0{{{digits}}}(?=\D*$)", "", text)


def plain_amount(minor: int, currency: str, language: str) -> str:
    """An amount for a field to type in: `1234.50` or `1234,50`."""
    digits = MINOR_DIGITS.get(currency, 2)
    return plain_number(Decimal(minor).scaleb(-digits), digits, language)


def whole(value: int, language: str) -> str:
    """A number of things, e.g. `3,206`."""
    return f"{value:,}".replace(",", _forms(language)["group"])


def plain_number(value: Decimal, digits: int, language: str) -> str:
    """A number as somebody may type it, without a separator of thousands."""
    return f"{value:.{digits}f}".replace(".", _forms(language)["point"])


def percent(basis_points: int, language: str) -> str:
    """A rate in hundredths of a percent, e.g. `7.5%` or `7,5 %`."""
    whole, rest = divmod(basis_points, 100)
    number = f"{whole}.{rest:02d}".rstrip("0").rstrip(".") if rest else str(whole)
    forms = _forms(language)
    return str(forms["percent"].format(number=number.replace(".", forms["point"])))


def percents(rates_bp: Iterable[int], language: str) -> str:
    """Some rates, e.g. `19% / 7%`."""
    return " / ".join(percent(each, language) for each in rates_bp)


@lru_cache(maxsize=2_048)
def minute(ms: int, zone: str, language: str) -> str:
    """An instant to the minute in a time zone, with its offset, because the reader may be in another zone."""
    moment = _moment(ms, zone)
    return f"{_at(_day(moment, language), _clock(moment, language), language)} ({_offset(moment)})"


def short_minute(ms: int, zone: str, language: str) -> str:
    """An instant for lists: `7 Mar 2030, 18:00` or `7.3.2030, 18:00`; in UTC it says so."""
    moment = _moment(ms, zone)
    forms = _forms(language)
    month = forms["months"][moment.month - 1]
    day = forms["short_day"].format(day=moment.day, month=month, number=moment.month, year=moment.year)
    return f"{day}, {moment:%H:%M}" + (f"{NO_BREAK}UTC" if zone == "UTC" else "")


def clock_time(ms: int, zone: str, language: str) -> str:
    """The time of day of an instant: `18:00`."""
    return _clock(_moment(ms, zone), language)


def day_near(
    ms: int, now_ms: int, zone: str, language: str, *, ends: bool = False, dated: bool = False
) -> str:
    """A day and time as people say it now: `tomorrow`, `Sunday, 18:00`, `1 March`, `1 March 2030`.

    Midnight is left out. With `ends` it is the end of the day before. `dated`: always with the date, for
    readers in other time zones, whose today may be another day.
    """
    moment, now, forms = _moment(ms, zone), _moment(now_ms, zone), _forms(language)
    last_minute = moment.hour == 23 and moment.minute == 59
    clock = _clock(moment, language) if moment.hour or moment.minute else ""
    if ends and (last_minute or not clock):
        moment, clock = _moment(ms - 60_000, zone) if not clock else moment, ""
    days = (moment.date() - now.date()).days
    if dated:
        days = -1
    if 0 <= days < len(forms["near"]):
        day = forms["near"][days]
    elif 0 <= days < len(forms["weekdays"]):
        day = forms["weekdays"][moment.weekday()]
    else:
        day = _date(moment, language) if moment.year == now.year else calendar_day(moment, language)
    return _at(day, clock, language) if clock else str(day)


def calendar_day(day: date, language: str) -> str:
    """A day without its weekday: `1 March 2030`."""
    return str(_forms(language)["with_year"].format(day=_date(day, language), year=day.year))


def day_and_time(local: str, language: str) -> str:
    """A local time such as `2030-03-01T18:00`: `Friday, 1 March 2030, 18:00`."""
    moment = datetime.fromisoformat(local)
    return _at(_day(moment, language), _clock(moment, language), language)


def short_day_and_time(at_ms: int, zone: str, language: str) -> str:
    """An instant for a list to choose from on a phone: `Fri, 1 Mar 2030, 18:00`."""
    forms = _forms(language)
    weekday = forms["weekdays"][_moment(at_ms, zone).weekday()]
    return str(forms["short_weekday"].format(weekday=weekday, day=short_minute(at_ms, zone, language)))


def month_name(day: date, language: str) -> str:
    """A month with its year: `March 2030`."""
    return f"{_forms(language)['months'][day.month - 1]} {day.year}"


def long_day(day: date, language: str) -> str:
    """A day with its weekday: `Friday, 1 March 2030`."""
    return _day(datetime(day.year, day.month, day.day), language)  # noqa: DTZ001 - only its day matters


@lru_cache(maxsize=2_048)
def span(starts_ms: int, ends_ms: int, zone: str, language: str) -> str:
    """The time of an event in its own zone, with the day only once if it is one day.

    If the offset changes during the event, both ends have theirs; else `zone_label` has it.
    """
    starts, ends = _moment(starts_ms, zone), _moment(ends_ms, zone)
    one_day, one_offset = starts.date() == ends.date(), starts.utcoffset() == ends.utcoffset()
    if one_day and one_offset:
        forms = _forms(language)
        return str(forms["span"].format(day=_day(starts, language), hours=_hours(starts, ends, language)))
    first, last = _clock(starts, language), _clock(ends, language)
    if not one_offset:
        first, last = f"{first} ({_offset(starts)})", f"{last} ({_offset(ends)})"
    until = last if one_day else _at(_day(ends, language), last, language)
    return f"{_at(_day(starts, language), first, language)} – {until}"


def day_and_hours(starts_ms: int, ends_ms: int, zone: str, language: str) -> tuple[str, str]:
    """The time of an event in two lines: its day and its hours, or else its begin and its end.

    A night belongs to the day on which it begins.
    """
    starts, ends = _moment(starts_ms, zone), _moment(ends_ms, zone)
    if starts.utcoffset() == ends.utcoffset() and (
        starts.date() == ends.date() or (ends - starts < _NIGHT and ends.hour < _MORNING_H)
    ):
        return _day(starts, language), _hours(starts, ends, language)
    first, _, last = span(starts_ms, ends_ms, zone, language).partition(" – ")
    return first, f"– {last}"


@lru_cache(maxsize=2_048)
def zone_label(starts_ms: int, ends_ms: int, zone: str) -> str:
    """The zone's name with its offset, e.g. `Europe/Berlin, UTC+02:00`; only the name if the offset
    changes."""
    offset, later = _offset(_moment(starts_ms, zone)), _offset(_moment(ends_ms, zone))
    name = zone.replace("_", " ")
    if name in ("UTC", "Etc/UTC"):
        return offset
    return f"{name}, {offset}" if offset == later else name


def short_month(ms: int, zone: str, language: str) -> tuple[str, int]:
    """The month of an instant in few letters, and its day, as on a leaf of a calendar."""
    moment, months = _moment(ms, zone), _forms(language)["months"]
    month = months[moment.month - 1]
    alone = sum(each.startswith(month[:3]) for each in months) == 1  # not so in French: juin, juillet
    return month[: 3 if alone else 4], moment.day


@lru_cache(maxsize=2_048)
def local_time(ms: int, zone: str) -> str:
    """An instant in a time zone as ISO 8601 with its offset: `2027-05-01T10:00:00+02:00`."""
    return _moment(ms, zone).isoformat(timespec="seconds")


def local_day(ms: int, zone: str) -> date:
    """The day of an instant in a time zone."""
    return _moment(ms, zone).date()


def _moment(ms: int, zone: str) -> datetime:
    return (_EPOCH + timedelta(milliseconds=ms)).astimezone(ZoneInfo(zone))


def _forms(language: str) -> Mapping[str, Any]:
    return texts(language, "formats")


def _date(day: date, language: str) -> str:
    """`1 March`."""
    forms = _forms(language)
    number = forms["first_day"] if day.day == 1 else day.day
    return str(forms["day"].format(day=number, month=forms["months"][day.month - 1]))


def _day(moment: datetime, language: str) -> str:
    """`Friday, 1 March 2030`."""
    forms = _forms(language)
    weekday = forms["weekdays"][moment.weekday()]
    return str(forms["with_weekday"].format(weekday=weekday, day=calendar_day(moment, language)))


def _clock(moment: datetime, language: str) -> str:
    return str(_forms(language)["clock"].format(time=f"{moment:%H:%M}"))


def _hours(starts: datetime, ends: datetime, language: str) -> str:
    return str(_forms(language)["hours"].format(starts=f"{starts:%H:%M}", ends=f"{ends:%H:%M}"))


def _at(day: str, clock: str, language: str) -> str:
    return str(_forms(language)["moment"].format(day=day, clock=clock))


def _offset(moment: datetime) -> str:
    offset = moment.utcoffset() or timedelta()
    if not offset:
        return "UTC"
    minutes = round(abs(offset).total_seconds() / 60)
    return f"UTC{'-' if offset < timedelta() else '+'}{minutes // 60:02d}:{minutes % 60:02d}"


def grouped(iban: str) -> str:
    """An IBAN in groups of four, as banks print it."""
    plain = "".join(iban.split())
    return " ".join(plain[at : at + 4] for at in range(0, len(plain), 4))


def when(spec: EventSpec, language: str) -> str:
    """Start and end, in the event's time zone."""
    times = spec.starts_ms(), spec.ends_ms(), spec.time_zone
    return f"{span(*times, language)} ({zone_label(*times)})"
