"""Formats amounts, numbers, days and times in full.

This is for documents, exports, the API and the variables of organizers' mails, whose output must not change.
Pages and built-in mails use `Formatter`. Instants are in ms since the epoch, amounts in minor units.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from datetime import date, datetime, timedelta
from decimal import Decimal
from functools import lru_cache
from typing import Any, Final
from zoneinfo import ZoneInfo

from veltrix.domain.events.event import EventSpec
from veltrix.domain.languages import best_tag
from veltrix.domain.money.currencies import MINOR_DIGITS
from veltrix.formats.formatting import locales
from veltrix.formats.texts import LANGUAGES, STANDARD_LANGUAGES, texts

NO_BREAK: Final = locales.NO_BREAK
_OVERNIGHT_MAX_DURATION: Final = timedelta(hours=16)
_OVERNIGHT_END_HOUR: Final = 9
_EPOCH: Final = datetime(1970, 1, 1, tzinfo=ZoneInfo("UTC"))


def language_of(*tags: str, among: Sequence[str] = LANGUAGES) -> str:
    """Return the language in `among` that best matches the BCP 47 tags, by default the first one."""
    return best_tag(tags, among) or among[0]


@lru_cache(maxsize=256)
def offered_languages(
    organizer_languages: tuple[str, ...], event_languages: tuple[str, ...] = ()
) -> tuple[str, ...]:
    """Return the supported languages chosen for the event's pages, or else those of the organizer."""
    for chosen in (event_languages, organizer_languages):
        if offered := tuple(language for language in LANGUAGES if language in chosen):
            return offered
    return STANDARD_LANGUAGES


def written_languages(
    organizer_languages: tuple[str, ...], event_languages: Iterable[str]
) -> tuple[str, ...]:
    """Return the languages available for mails and invoices: the organizer's plus the event's."""
    return offered_languages((*offered_languages(organizer_languages), *event_languages))


def written_language(locale: str, spec: EventSpec, organizer_languages: tuple[str, ...]) -> str:
    """Choose the language of a mail or invoice by the reader's locale, or else by the event's title."""
    return language_of(
        locale, spec.title.default, among=written_languages(organizer_languages, spec.languages)
    )


@lru_cache(maxsize=2_048)
def amount(minor: int, currency: str, language: str, *, brief: bool = False) -> str:
    """An amount, e.g. `€1,234.50` or `1.234,50 €`. If `brief`, a whole amount has no decimals."""
    digits = MINOR_DIGITS.get(currency, 2)
    shown_digits = 0 if brief and not minor % 10**digits else digits
    return locales.format_currency(Decimal(minor).scaleb(-digits), currency, shown_digits, language)


def format_amount_input(minor: int, currency: str, language: str) -> str:
    """An amount for an input field: `1234.50` or `1234,50`."""
    digits = MINOR_DIGITS.get(currency, 2)
    return format_number_input(Decimal(minor).scaleb(-digits), digits, language)


def format_number_input(value: Decimal, digits: int, language: str) -> str:
    """A number for an input field, without thousands separators."""
    return f"{value:.{digits}f}".replace(".", locales.decimal_point(language))


def format_percent(basis_points: int, language: str) -> str:
    """A rate in hundredths of a percent, e.g. `7.5%` or `7,5 %`."""
    return locales.format_rate(Decimal(basis_points).scaleb(-4), language)


def format_percents(rates_bp: Iterable[int], language: str) -> str:
    """Format several rates, e.g. `19% / 7%`."""
    return " / ".join(format_percent(rate_bp, language) for rate_bp in rates_bp)


@lru_cache(maxsize=2_048)
def format_instant(ms: int, zone: str, language: str) -> str:
    """An instant to the minute in a time zone, with its offset, because the reader may be in another zone."""
    moment = local_datetime(ms, zone)
    day_and_time = _join_day_and_time(_weekday_and_day(moment, language), _clock(moment, language), language)
    return f"{day_and_time} ({_offset(moment)})"


def format_day(day: date, language: str) -> str:
    """A day without its weekday: `1 March 2030`."""
    return locales.format_date(day, language, year=True)


def format_local_datetime(local: str, language: str) -> str:
    """A local time such as `2030-03-01T18:00`: `Friday, 1 March 2030, 18:00`."""
    moment = datetime.fromisoformat(local)
    return _join_day_and_time(_weekday_and_day(moment, language), _clock(moment, language), language)


@lru_cache(maxsize=2_048)
def format_time_span(starts_ms: int, ends_ms: int, zone: str, language: str) -> str:
    """Format an event's start and end in its time zone, naming the day only once for a one-day event.

    UTC offsets are included only if they differ between start and end. Otherwise `zone_label` shows the
    offset.
    """
    starts, ends = local_datetime(starts_ms, zone), local_datetime(ends_ms, zone)
    same_day = starts.date() == ends.date()
    same_offset = starts.utcoffset() == ends.utcoffset()
    if same_day and same_offset:
        patterns = _patterns(language)
        return str(
            patterns["span"].format(
                day=_weekday_and_day(starts, language), hours=_hours(starts, ends, language)
            )
        )
    first, last = _clock(starts, language), _clock(ends, language)
    if not same_offset:
        first = f"{first} ({_offset(starts)})"
        last = f"{last} ({_offset(ends)})"
    until = last if same_day else _join_day_and_time(_weekday_and_day(ends, language), last, language)
    return f"{_join_day_and_time(_weekday_and_day(starts, language), first, language)} – {until}"


def is_overnight(starts: datetime, ends: datetime) -> bool:
    """Whether an event is short enough, and ends early enough, to belong to the day on which it starts."""
    return ends - starts < _OVERNIGHT_MAX_DURATION and ends.hour < _OVERNIGHT_END_HOUR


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


def _weekday_and_day(moment: datetime, language: str) -> str:
    """Format a day as `Friday, 1 March 2030`."""
    return locales.format_date(moment.date(), language, weekday=True, year=True, style="formal")


def _clock(moment: datetime, language: str) -> str:
    return str(_patterns(language)["clock"].format(time=locales.format_time(moment.time(), language)))


def _hours(starts: datetime, ends: datetime, language: str) -> str:
    return str(
        _patterns(language)["hours"].format(
            starts=locales.format_time(starts.time(), language),
            ends=locales.format_time(ends.time(), language),
        )
    )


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
    span = format_event_span(spec, language)
    zone = zone_label(spec.planned_start_ms(), spec.planned_end_ms(), spec.time_zone)
    return f"{span} ({zone})" if spec.has_date() else span


def format_event_span(spec: EventSpec, language: str) -> str:
    """Start and end without the zone, or what takes their place after a postponement."""
    if spec.postponed_ms:
        return postponed_text(language)
    span = format_time_span(spec.planned_start_ms(), spec.planned_end_ms(), spec.time_zone, language)
    return span if spec.has_date() else abandoned_text(span, language)


def abandoned_text(time: str, language: str) -> str:
    """Label a formatted time as one that was planned but no longer applies."""
    return str(texts(language, "formats")["abandoned"].format(time=time))


def postponed_text(language: str) -> str:
    """The text that takes the place of a postponed event's time."""
    return str(texts(language, "formats")["postponed"])


def list_separator(language: str) -> str:
    """The comma between the items of a list, with its space if the language has one."""
    return str(texts(language, "formats")["comma"])
