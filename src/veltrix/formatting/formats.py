"""Formats amounts, numbers, days and times in full, by the patterns in each language's `formats.toml`.

This is for documents, exports, the API and the variables of organizers' mails, whose output must not change.
Pages and built-in mails use `Formatter`. Instants are in ms since the epoch, amounts in minor units.
"""

from __future__ import annotations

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
# Only symbols that mean the same currency everywhere.
_CURRENCY_SYMBOLS: Final = {"EUR": "€", "GBP": "£"}
_NIGHT: Final = timedelta(hours=16)
_MORNING_H: Final = 9
_EPOCH: Final = datetime(1970, 1, 1, tzinfo=ZoneInfo("UTC"))


def language_of(*tags: str) -> str:
    """The language of the first BCP 47 tag that has texts, else English."""
    return best_tag(tags, LANGUAGES) or LANGUAGES[0]


def amount(minor: int, currency: str, language: str) -> str:
    """An amount with all its decimals, e.g. `€1,234.50` or `1.234,50 €`."""
    patterns, digits, symbol = (
        _patterns(language),
        MINOR_DIGITS.get(currency, 2),
        _CURRENCY_SYMBOLS.get(currency),
    )
    units, fraction = divmod(abs(minor), 10**digits)
    number = f"{units:,}".replace(",", patterns["group"])
    if digits:
        number += f"{patterns['point']}{fraction:0{digits}d}"
    pattern = patterns["amount"] if symbol else patterns["amount_by_code"]
    return str(pattern.format(minus="-" if minor < 0 else "", number=number, sign=symbol, code=currency))


def format_amount_input(minor: int, currency: str, language: str) -> str:
    """An amount for an input field: `1234.50` or `1234,50`."""
    digits = MINOR_DIGITS.get(currency, 2)
    return format_number_input(Decimal(minor).scaleb(-digits), digits, language)


def format_number_input(value: Decimal, digits: int, language: str) -> str:
    """A number for an input field, without thousands separators."""
    return f"{value:.{digits}f}".replace(".", _patterns(language)["point"])


def format_percent(basis_points: int, language: str) -> str:
    """A rate in hundredths of a percent, e.g. `7.5%` or `7,5 %`."""
    units, fraction = divmod(basis_points, 100)
    number = f"{units}.{fraction:02d}".rstrip("0").rstrip(".") if fraction else str(units)
    patterns = _patterns(language)
    return str(patterns["percent"].format(number=number.replace(".", patterns["point"])))


def format_percents(rates_bp: Iterable[int], language: str) -> str:
    """Some rates, e.g. `19% / 7%`."""
    return " / ".join(format_percent(rate_bp, language) for rate_bp in rates_bp)


@lru_cache(maxsize=2_048)
def format_instant(ms: int, zone: str, language: str) -> str:
    """An instant to the minute in a time zone, with its offset, because the reader may be in another zone."""
    moment = local_datetime(ms, zone)
    day_and_time = _join_day_and_time(_weekday_and_day(moment, language), _clock(moment, language), language)
    return f"{day_and_time} ({_offset(moment)})"


def format_day(day: date, language: str) -> str:
    """A day without its weekday: `1 March 2030`."""
    return str(_patterns(language)["with_year"].format(day=_day_and_month(day, language), year=day.year))


def format_local_datetime(local: str, language: str) -> str:
    """A local time such as `2030-03-01T18:00`: `Friday, 1 March 2030, 18:00`."""
    moment = datetime.fromisoformat(local)
    return _join_day_and_time(_weekday_and_day(moment, language), _clock(moment, language), language)


@lru_cache(maxsize=2_048)
def format_time_span(starts_ms: int, ends_ms: int, zone: str, language: str) -> str:
    """The time of an event in its own zone, with the day only once if it is one day.

    If the offset changes during the event, both ends have theirs; else `zone_label` has it.
    """
    starts, ends = local_datetime(starts_ms, zone), local_datetime(ends_ms, zone)
    one_day, one_offset = starts.date() == ends.date(), starts.utcoffset() == ends.utcoffset()
    if one_day and one_offset:
        patterns = _patterns(language)
        return str(
            patterns["span"].format(
                day=_weekday_and_day(starts, language), hours=_hours(starts, ends, language)
            )
        )
    first, last = _clock(starts, language), _clock(ends, language)
    if not one_offset:
        first, last = f"{first} ({_offset(starts)})", f"{last} ({_offset(ends)})"
    until = last if one_day else _join_day_and_time(_weekday_and_day(ends, language), last, language)
    return f"{_join_day_and_time(_weekday_and_day(starts, language), first, language)} – {until}"


def is_overnight(starts: datetime, ends: datetime) -> bool:
    """Whether an event is short enough, and ends early enough, to belong to the day on which it starts."""
    return ends - starts < _NIGHT and ends.hour < _MORNING_H


def format_day_and_hours(starts_ms: int, ends_ms: int, zone: str, language: str) -> tuple[str, str]:
    """The time of an event in two lines: its day and its hours, or else its start and its end.

    An overnight event belongs to the day on which it starts.
    """
    starts, ends = local_datetime(starts_ms, zone), local_datetime(ends_ms, zone)
    if starts.utcoffset() == ends.utcoffset() and (
        starts.date() == ends.date() or is_overnight(starts, ends)
    ):
        return _weekday_and_day(starts, language), _hours(starts, ends, language)
    first, _, last = format_time_span(starts_ms, ends_ms, zone, language).partition(" – ")
    return first, f"– {last}"


@lru_cache(maxsize=2_048)
def zone_label(starts_ms: int, ends_ms: int, zone: str) -> str:
    """The zone's name with its offset, e.g. `Europe/Berlin, UTC+02:00`; only the name if the offset
    changes."""
    offset, end_offset = _offset(local_datetime(starts_ms, zone)), _offset(local_datetime(ends_ms, zone))
    name = zone.replace("_", " ")
    if name in ("UTC", "Etc/UTC"):
        return offset
    return f"{name}, {offset}" if offset == end_offset else name


@lru_cache(maxsize=2_048)
def format_iso_local(ms: int, zone: str) -> str:
    """An instant in a time zone as ISO 8601 with its offset: `2027-05-01T10:00:00+02:00`."""
    return local_datetime(ms, zone).isoformat(timespec="seconds")


def local_day(ms: int, zone: str) -> date:
    """The day of an instant in a time zone."""
    return local_datetime(ms, zone).date()


def local_datetime(ms: int, zone: str) -> datetime:
    """An instant in a time zone."""
    return (_EPOCH + timedelta(milliseconds=ms)).astimezone(ZoneInfo(zone))


def _patterns(language: str) -> Mapping[str, Any]:
    return texts(language, "formats")


def _day_and_month(day: date, language: str) -> str:
    """`1 March`."""
    patterns = _patterns(language)
    number = patterns["first_day"] if day.day == 1 else day.day
    return str(patterns["day"].format(day=number, month=patterns["months"][day.month - 1]))


def _weekday_and_day(moment: datetime, language: str) -> str:
    """`Friday, 1 March 2030`."""
    patterns = _patterns(language)
    weekday = patterns["weekdays"][moment.weekday()]
    return str(patterns["with_weekday"].format(weekday=weekday, day=format_day(moment, language)))


def _clock(moment: datetime, language: str) -> str:
    return str(_patterns(language)["clock"].format(time=f"{moment:%H:%M}"))


def _hours(starts: datetime, ends: datetime, language: str) -> str:
    return str(_patterns(language)["hours"].format(starts=f"{starts:%H:%M}", ends=f"{ends:%H:%M}"))


def _join_day_and_time(day: str, clock: str, language: str) -> str:
    return str(_patterns(language)["moment"].format(day=day, clock=clock))


def _offset(moment: datetime) -> str:
    offset = moment.utcoffset() or timedelta()
    if not offset:
        return "UTC"
    minutes = round(abs(offset).total_seconds() / 60)
    return f"UTC{'-' if offset < timedelta() else '+'}{minutes // 60:02d}:{minutes % 60:02d}"


def mask_iban(iban: str) -> str:
    """Enough of an IBAN for its owner to recognize it."""
    compact = "".join(iban.split())
    return f"{compact[:4]} … {compact[-4:]}"


def format_iban(iban: str) -> str:
    """An IBAN in groups of four, as banks print it."""
    compact = "".join(iban.split())
    return " ".join(compact[start : start + 4] for start in range(0, len(compact), 4))


def format_event_time(spec: EventSpec, language: str) -> str:
    """Start and end, in the event's time zone."""
    times = spec.starts_ms(), spec.ends_ms(), spec.time_zone
    return f"{format_time_span(*times, language)} ({zone_label(*times)})"
