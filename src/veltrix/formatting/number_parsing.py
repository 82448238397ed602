"""Reads numbers, percentages and amounts of money as people type them and as files have them.

`formats.py` writes them. `1.250` is more than a thousand in Germany, and little more than one in England. So
a text has up to two readings: one with each decimal sign. The language of the page decides between them, or
all rows of a file together. If that would be a guess, the caller gets an `Unread` with both, to ask.
"""

from __future__ import annotations

import re
import unicodedata
from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from decimal import Decimal
from functools import lru_cache
from typing import Any, Final

from veltrix.domain import limits
from veltrix.domain.currencies import MINOR_DIGITS
from veltrix.formatting.formats import amount, plain_number
from veltrix.texts import texts

POINTS: Final = (".", ",")
"""The decimal signs."""
_CHARS_MAX: Final = 60
_SAME: Final = str.maketrans(
    dict.fromkeys("\u2010\u2011\u2012\u2013\u2014\u2212\ufe63\uff0d", "-")
    | dict.fromkeys("’‘`´ʼ\u02b9\uff07\u066c", "'")
    | {
        "\u066b": ",",
        "\uff0c": ",",
        "\u060c": ",",
        "\uff0e": ".",
        "\uff08": "(",
        "\uff09": ")",
        "\uff05": "%",
    }
)
# A sign right after a letter ends an abbreviation: `Fr.12`.
_DIGITS: Final = re.compile(r"(?:(?<![^\W\d_])[.,])?\d[\d.,' ]*")
_NO_CENTS: Final = re.compile(r"(?<=\d)[.,:] ?(?:--?|=)(?=\D*$)")
"""The end of `219,-`, which is no minus."""
_FRACTION_OF_THREE: Final = 3


def _pattern(point: str) -> re.Pattern[str]:
    """A number with this decimal sign. Groups have three digits, or two before the last one as in India."""
    group = f"[{',' if point == '.' else '.'}' ]"
    three = rf"[1-9]\d{{0,2}}(?P<three>{group})\d{{3}}(?:(?P=three)\d{{3}})*"
    two = rf"[1-9]\d?(?P<two>{group})\d{{2}}(?:(?P=two)\d{{2}})*(?P=two)\d{{3}}"
    return re.compile(rf"(?P<whole>\d+|{three}|{two})?(?:{re.escape(point)}(?P<rest>\d*))?")


_PATTERNS: Final = {point: _pattern(point) for point in POINTS}

# What people write beside an amount, and the currencies that it may mean. Codes of ISO 4217 need no entry.
_DOLLARS: Final = "USD AUD CAD NZD SGD HKD MXN ARS CLP COP TWD BBD BMD BSD BZD FJD JMD TTD XCD"
_SIGNS: Final[Mapping[str, tuple[str, ...]]] = {
    sign: tuple(codes.split())
    for signs, codes in {
        "€ euro euros eur": "EUR",
        "£ pound pounds pfund": "GBP EGP GIP FKP SHP",
        "$ dollar dollars": _DOLLARS,
        "us$": "USD",
        "a$ au$": "AUD",
        "c$ ca$": "CAD",
        "nz$": "NZD",
        "s$": "SGD",
        "hk$": "HKD",
        "r$": "BRL",
        "fr sfr franken francs": "CHF",
        "¥ ￥ 円 yen": "JPY CNY",
        "元 yuan rmb": "CNY",
        "kr kronor kroner krónur": "SEK NOK DKK ISK",
        "zł zl złoty": "PLN",
        "kč kc": "CZK",
        "ft forint": "HUF",
        "lei leu": "RON MDL",
        "din дин": "RSD",
        "₺ tl": "TRY",
        "₹ rs": "INR PKR LKR NPR MUR",
        "₽ руб": "RUB",
        "₴ грн": "UAH",
        "₪": "ILS",
        "₩": "KRW",
        "฿": "THB",
        "₫": "VND",
        "₱": "PHP",
        "₦": "NGN",
        "₸": "KZT",
        "₾": "GEL",
        "rp": "IDR",
        "rm": "MYR",
        "kd": "KWD",
        "bd": "BHD",
        "dt": "TND",
    }.items()
    for sign in signs.split()
}
_PERCENT: Final = frozenset({"%", "percent", "prozent", "pct"})
_FREE: Final = frozenset({"free", "gratis", "frei"})


class Unread:
    """Why a text is no number: the code of the error text, and its parameters.

    Forms put it in the place of the number; the console's `MemberApi` refuses it there.
    """

    def __init__(self, code: str, **params: Any) -> None:
        self.code = code
        self.params = params

    def __repr__(self) -> str:
        return f"Unread({self.code!r}, {self.params!r})"


@dataclass(frozen=True, slots=True)
class Number:
    """A number in a text: its value for each decimal sign with which it can be read, and the words beside
    it."""

    readings: Mapping[str, Decimal]
    words: tuple[str, ...] = ()

    @property
    def point(self) -> str | None:
        """Its decimal sign, if only one is possible."""
        return next(iter(self.readings)) if len(self.readings) == 1 else None

    @property
    def sure(self) -> bool:
        """Whether all readings are the same number."""
        return len(set(self.readings.values())) == 1


def parse_number(text: str) -> Number | None:
    """The number in a text such as `CHF 1'250.-` or `(5,00 €)`; None if there is none, or more than one."""
    return _parsed(text) if len(text) <= _CHARS_MAX else None


@lru_cache(maxsize=8_192)
def _parsed(text: str) -> Number | None:
    text = _NO_CENTS.sub("", "".join(map(_plain, text.translate(_SAME))))
    match = _DIGITS.search(text)
    if match is None:
        return None
    digits, before, after = match.group().rstrip(" '"), text[: match.start()], text[match.end() :]
    words = (before + " " + after).casefold()
    negative = "-" in words or ("(" in before and ")" in after)
    if re.search(r"\d", words) or words.count("-") > 1:
        return None
    readings = {}
    for point, pattern in _PATTERNS.items():
        found = pattern.fullmatch(digits)
        if found is not None:
            whole, rest = re.sub(r"\D", "", found["whole"] or ""), found["rest"] or ""
            value = Decimal(f"{whole or '0'}.{rest or '0'}")
            readings[point] = -value if negative else value
    left = [word.strip(".:") for word in re.split(r"[-+() ]+", words)]
    return Number(readings, tuple(filter(None, left))) if readings else None


def _plain(char: str) -> str:
    """The character, or what it stands for in a number: digits of all scripts, spaces, nothing."""
    if char <= "~":
        return max(char, " ")
    digit = unicodedata.decimal(char, None)
    if digit is not None:
        return str(digit)
    return " " if char.isspace() else "" if unicodedata.category(char) == "Cf" else char


def read_whole(text: str) -> int | Unread:
    """A count, such as `1.000` or `1,000` seats."""
    number = parse_number(text)
    if number is None or number.words:
        return Unread("no_whole")
    whole = {value for value in number.readings.values() if value == value.to_integral_value()}
    return int(max(whole)) if whole else Unread("no_whole")


def read_percent(text: str, language: str) -> int | Unread:
    """A percentage in hundredths of a percent: 750 for `7.5`, `7,5 %` or `7.50`."""
    number = parse_number(text)
    if number is None or not set(number.words) <= _PERCENT:
        return Unread("no_number", example=plain_number(Decimal("7.5"), 1, language))
    hundredths = min(number.readings.values(), key=abs) * 100  # nobody gives 7,500 percent
    if hundredths != hundredths.to_integral_value():
        return Unread("many_decimals", most=2)
    return int(hundredths)


def read_amount(text: str, currency: str, language: str) -> int | Unread:
    """An amount in minor units of the currency, typed on a page in this language."""
    point, free = (texts(language, "formats")[name] for name in ("point", "free"))
    if text.strip().casefold() in {*_FREE, free}:
        return 0
    number = parse_number(text)
    digits = MINOR_DIGITS.get(currency, 2)
    if number is None or any(not _means_money(word) for word in number.words):
        return Unread("no_number", example=plain_number(Decimal("12.5"), digits, language))
    if any(not _means(word, currency) for word in number.words):
        return Unread("other_currency", currency=currency)
    if number.sure or digits == 0:
        value = max(number.readings.values(), key=abs)
    else:
        value = number.readings[point]
        if value != max(number.readings.values(), key=abs) and digits != _FRACTION_OF_THREE:
            return _both(number, currency, digits, language)
    minor = value.scaleb(digits)
    if minor != minor.to_integral_value():
        return Unread("many_decimals", most=digits)
    if abs(minor) > limits.PRICE_MAX_MINOR:
        return Unread("too_large", most=amount(limits.PRICE_MAX_MINOR, currency, language))
    return int(minor)


def decimal_sign(texts: Iterable[str], digits: int) -> str | None:
    """The decimal sign of the amounts in a file: of all that can only be read with one; None if they do not
    say.

    `digits`: the decimals of the currency. If it has three, banks write all of them; if it has none, none.
    """
    numbers = [number for number in map(parse_number, texts) if number is not None]
    votes = Counter(number.point for number in numbers if number.point is not None)
    if votes:
        (point, most), *others = votes.most_common()
        return point if not others or others[0][1] < most else None
    if digits not in (0, _FRACTION_OF_THREE):
        return None
    pick = max if digits == 0 else min
    likely = {
        pick(number.readings, key=lambda point: abs(number.readings[point]))
        for number in numbers
        if not number.sure
    }
    return likely.pop() if len(likely) == 1 else None


def currency_of(word: str, usual: str) -> str:
    """The currency that a code or a sign means; empty for other words. `usual` goes before others with its
    sign."""
    if word.upper() in MINOR_DIGITS:
        return word.upper()
    currencies = _SIGNS.get(word.casefold(), ("",))
    return usual if usual in currencies else currencies[0]


def _both(number: Number, currency: str, digits: int, language: str) -> Unread:
    """A question with both readings, and how to type each of them."""
    small, large = sorted(number.readings.values(), key=abs)
    small = round(small, digits)
    return Unread(
        "two_amounts",
        large=plain_number(large, 0, language),
        large_amount=amount(int(large.scaleb(digits)), currency, language),
        small=plain_number(small, digits, language),
        small_amount=amount(int(small.scaleb(digits)), currency, language),
    )


def _means(word: str, currency: str) -> bool:
    return word.upper() == currency or currency in _SIGNS.get(word, ())


def _means_money(word: str) -> bool:
    return word.upper() in MINOR_DIGITS or word in _SIGNS
