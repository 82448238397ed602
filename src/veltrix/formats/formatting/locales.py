"""Locale-specific formatting of dates, times and numbers, based on Babel's Unicode CLDR data.

A language tag may include the organizer's region, as in `en-US`. English, German and French use the project's
own patterns (the house style), on which issued invoices and organizers' templates rely. Babel is imported
lazily to keep startup fast.
"""

from __future__ import annotations

import re
from datetime import date, time
from decimal import Decimal
from functools import cache, lru_cache
from typing import Final, Literal, NamedTuple

from veltrix.formats.texts.plurals import babel_locale

NO_BREAK: Final = "\u00a0"
_NARROW_NO_BREAK: Final = "\u202f"
"""The narrow no-break space, which is replaced because many fonts lack it."""
_UNAMBIGUOUS_SYMBOLS: Final = {"EUR": "€", "GBP": "£"}
_CODE_BESIDE_DIGIT: Final = re.compile(r"(?<=[A-Z])(?=\d)|(?<=\d)(?=[A-Z])")
_DOTTED_DAY_PERIOD: Final = re.compile(r"\b([ap])\.\s?m\.$")
_CALENDAR_HEADING_MAX_CHARS: Final = 3


class _HouseStyle(NamedTuple):
    """Pieces of CLDR patterns, and the region whose formats the language has by default."""

    region: str
    day: str  # the day of the month
    first_day: str  # the first of the month, which is "1er" in French
    weekday: str  # the weekday's name and the separator after it
    formal_weekday: str  # the same in the "formal" style


_HOUSE_STYLES: Final = {
    "en": _HouseStyle("GB", "d", "d", "EEEE ", "EEEE, "),
    "de": _HouseStyle("DE", "d.", "d.", "EEEE, ", "EEEE, "),
    "fr": _HouseStyle("FR", "d", "d'er'", "EEEE ", "EEEE "),
}


@cache
def regional(language: str, region: str) -> str:
    """Add the region to a language tag if the language is official there, so `en-US` but not `en-DE`."""
    style = _HOUSE_STYLES.get(language)
    if not region or (style and style.region == region):
        return language
    from babel import languages, localedata

    tag = f"{language}-{region}"
    is_official = language.replace("-", "_") in languages.get_official_languages(region, de_facto=True)
    return tag if is_official and localedata.exists(tag.replace("-", "_")) else language


def browser_locale(language: str) -> str:
    """Return the locale with which browser scripts format dates and numbers as this module does."""
    if language in _HOUSE_STYLES:
        return "en-GB" if language == "en" else language
    return f"{language}-u-ca-gregory-nu-latn"


@lru_cache(maxsize=4_096)
def format_date(
    day: date,
    language: str,
    *,
    weekday: bool = False,
    month: bool = True,
    year: bool = False,
    style: Literal["short", "spoken", "formal"] = "spoken",
) -> str:
    """Format a date with the selected parts. `month=False` takes effect only with a house style."""
    locale = babel_locale(language)
    house = _HOUSE_STYLES.get(language.partition("-")[0])
    # A skeleton, such as "MMMMd", names the wanted parts and maps to the locale's pattern for them: y is the
    # year, M the month, d the day and E the weekday. Below, `text * flag` is empty if the flag is false.
    skeletons = locale.datetime_skeletons
    # A regional variant keeps the house style only if it puts the day first, which en-US does not.
    if house and (language in _HOUSE_STYLES or str(skeletons["MMMMd"]).startswith("d")):
        pattern = (house.formal_weekday if style == "formal" else house.weekday) * weekday
        pattern += (house.first_day if day.day == 1 else house.day) + f"{NO_BREAK}MMMM" * month + " y" * year
        if style == "short":
            pattern = pattern.replace("EEEE", "E").replace("MMMM", "MMM")
    elif style == "short":
        pattern = skeletons["y" * year + "MMM" + "E" * weekday + "d"]
    elif year:
        pattern = locale.date_formats["full" if weekday else "long"]
    elif weekday:
        pattern = str(skeletons.get("MMMMEd") or skeletons["MMMEd"])
        pattern = re.sub("E+(?=[,، ])", "EEEE", pattern)  # Japanese keeps its short weekday in brackets
    else:
        pattern = skeletons["MMMMd"]
    return _apply(pattern, day, language)


@lru_cache(maxsize=512)
def format_month(month: int, language: str, year: int | None = None, *, short: bool = False) -> str:
    """Format a stand-alone month name, which in languages such as Polish differs from that within a date."""
    if year:
        pattern = babel_locale(language).datetime_skeletons["yMMMM"]
    elif short:
        pattern = "MMM"
    else:
        pattern = "LLLL"
    return _apply(pattern, date(year or 1, month, 1), language)


def weekday_names(language: str, width: str = "wide") -> list[str]:
    """Return the names of the weekdays, starting with Monday."""
    names = babel_locale(language).days["format"][width]
    return [names[day] for day in range(7)]


def calendar_headings(language: str) -> list[str]:
    """The weekdays, short enough for a month's grid on a phone."""
    names = [name.rstrip(".") for name in weekday_names(language, "short")]
    return names if max(map(len, names)) <= _CALENDAR_HEADING_MAX_CHARS else weekday_names(language, "narrow")


@lru_cache(maxsize=2_048)
def format_time(at: time, language: str) -> str:
    """Format a time as `19:00` or `7:00 PM`. `p.m.` becomes `pm`, because a full stop often follows."""
    if language in _HOUSE_STYLES:
        return f"{at:%H:%M}"
    text = _apply(babel_locale(language).time_formats["short"], at, language)
    return _DOTTED_DAY_PERIOD.sub(r"\1m", text)


@cache
def decimal_point(language: str) -> str:
    """Return the decimal separator for input fields.

    The region is ignored, so that changing it cannot change a typed amount.
    """
    symbol = babel_locale(language.partition("-")[0]).number_symbols["latn"]["decimal"]
    return "," if symbol == "," else "."


@lru_cache(maxsize=1_024)
def format_count(number: int, language: str) -> str:
    """Format a number as `3,206`."""
    return _apply_to_number(babel_locale(language).decimal_formats[None].pattern, Decimal(number), language)


@lru_cache(maxsize=256)
def format_rate(rate: Decimal, language: str) -> str:
    """Format a rate such as 0.075 as `7.5%`."""
    pattern = re.sub("[#,]*0", "0.##", babel_locale(language).percent_formats[None].pattern)
    return _apply_to_number(pattern, rate, language)


def format_currency(value: Decimal, currency: str, digits: int, language: str) -> str:
    """An amount with this many decimals."""
    pattern = babel_locale(language).currency_formats["standard"].pattern
    pattern = pattern.replace(".00", "." + "0" * digits if digits else "")
    if language in _HOUSE_STYLES:  # used in many countries, so a symbol such as $ would be ambiguous
        pattern = pattern.replace("¤", _UNAMBIGUOUS_SYMBOLS.get(currency, "¤¤"))
    return _CODE_BESIDE_DIGIT.sub(NO_BREAK, _apply_to_number(pattern, value, language, currency))


def _apply(pattern: str, value: date | time, language: str) -> str:
    from babel.dates import parse_pattern

    return parse_pattern(pattern).apply(value, babel_locale(language)).replace(_NARROW_NO_BREAK, NO_BREAK)


def _apply_to_number(pattern: str, value: Decimal, language: str, currency: str | None = None) -> str:
    from babel.numbers import parse_pattern

    text: str = parse_pattern(pattern).apply(value, babel_locale(language), currency, currency_digits=False)
    return text.replace(_NARROW_NO_BREAK, NO_BREAK)
