"""Parses numbers, percentages and amounts of money from forms and imported files; `formats.py` formats them.

`1.250` is 1250 in Germany and 1.25 in England, so a text has up to two readings, one for each decimal
separator. The page's language decides between them, or all rows of a file together. If it stays ambiguous,
the caller gets a `ParseFailure` with both readings, to show to the user.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from decimal import Decimal
from functools import lru_cache
from typing import Any, Final

from veltrix.domain import limits
from veltrix.domain.money.currencies import MINOR_DIGITS
from veltrix.formats.formatting.formats import amount, format_number_input
from veltrix.formats.formatting.locales import decimal_point
from veltrix.formats.formatting.pasted_text import plain_text
from veltrix.formats.texts import texts

DECIMAL_SEPARATORS: Final = (".", ",")
_CHARS_MAX: Final = 60
# A point or comma right after a letter ends an abbreviation, as in `Fr.12`.
_DIGITS: Final = re.compile(r"(?:(?<![^\W\d_])[.,])?\d[\d.,' ]*")
_NO_CENTS: Final = re.compile(r"(?<=\d)[.,:] ?(?:--?|=)(?=\D*$)")
"""Matches the suffix of `219,-`, which means "no cents" and is not a minus sign."""
# With three decimal places, as in KWD, a fraction looks like a group of thousands.
_THREE_DECIMALS: Final = 3
_WHOLE_DIGITS_MAX: Final = 18
# A numeric form answer as it is stored, without thousands separators.
_STORED_ANSWER: Final = re.compile(r"[-+]?\d{1,15}(?:[.,]\d{1,6})?", re.ASCII)


def _pattern(point: str) -> re.Pattern[str]:
    """A number with this decimal sign. Groups have three digits, or two before the last one as in India."""
    group = f"[{',' if point == '.' else '.'}' ]"
    western_grouping = rf"[1-9]\d{{0,2}}(?P<three>{group})\d{{3}}(?:(?P=three)\d{{3}})*"
    indian_grouping = rf"[1-9]\d?(?P<two>{group})\d{{2}}(?:(?P=two)\d{{2}})*(?P=two)\d{{3}}"
    return re.compile(
        rf"(?P<whole>\d+|{western_grouping}|{indian_grouping})?(?:{re.escape(point)}(?P<rest>\d*))?"
    )


_PATTERNS: Final = {point: _pattern(point) for point in DECIMAL_SEPARATORS}

# What people write beside an amount, and the currencies that it may mean. Codes of ISO 4217 need no entry.
_DOLLARS: Final = "USD AUD CAD NZD SGD HKD MXN ARS CLP COP TWD BBD BMD BSD BZD FJD JMD TTD XCD"
_CURRENCY_SYMBOLS: Final[Mapping[str, tuple[str, ...]]] = {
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
_LABELS: Final = frozenset(
    [
        "amount",
        "price",
        "total",
        "sum",
        "fee",
        "betrag",
        "preis",
        "summe",
        "gesamt",
        "montant",
        "prix",
        "tarif",
        "importe",
        "precio",
        "importo",
        "prezzo",
        "totale",
        "bedrag",
        "prijs",
        "totaal",
    ]
)
# Substitutions that normalize a typed amount before it is parsed.
_AMOUNT_CLEANUPS: Final = (
    (re.compile(r""""|(?<!\d)'|'(?!\d)"""), " "),  # quotes
    (re.compile(r"^ +|(?<=\S) *[.,;!]? *$"), ""),  # the end of a sentence
    (re.compile(r"(?i)^(\d+) ?([€$£]|euros?|eur|francs|franken|fr) ?(\d\d)$"), r"\1,\3 \2"),  # 12€50
    (re.compile(r"(?<=\d)([.,]) (?=\d\d(?!\d))"), r"\1"),  # phones add a space after a comma
)
_LABELLED: Final = re.compile(r"(\D*):(.*\d.*)")


class ParseFailure:
    """Why a text is not a valid number: the code of the error message, and its parameters.

    It is returned, not raised. Forms put it in place of the number, and the console reports it as that
    field's error.
    """

    def __init__(self, code: str, **params: Any) -> None:
        self.code = code
        self.params = params

    def __repr__(self) -> str:
        return f"ParseFailure({self.code!r}, {self.params!r})"


@dataclass(frozen=True, slots=True)
class ParsedNumber:
    """A number in a text: its value for each decimal separator that fits, and the words beside it."""

    readings: Mapping[str, Decimal]
    words: tuple[str, ...] = ()

    @property
    def point(self) -> str | None:
        """The decimal separator, if only one is possible."""
        return next(iter(self.readings)) if len(self.readings) == 1 else None

    @property
    def is_unambiguous(self) -> bool:
        """Whether all readings are the same number."""
        return len(set(self.readings.values())) == 1


def parse_number(text: str) -> ParsedNumber | None:
    """The number in a text such as `CHF 1'250.-` or `(5,00 €)`; None if there is none, or more than one."""
    return _parse_cached(text) if len(text) <= _CHARS_MAX else None


@lru_cache(maxsize=8_192)
def _parse_cached(text: str) -> ParsedNumber | None:
    text = _NO_CENTS.sub("", plain_text(text))
    match = _DIGITS.search(text)
    if match is None:
        return None
    digits = match.group().rstrip(" '")
    prefix = text[: match.start()]
    suffix = text[match.end() :]
    words = (prefix + " " + suffix).casefold()
    negative = "-" in words or ("(" in prefix and ")" in suffix)
    if re.search(r"\d", words) or words.count("-") > 1:
        return None
    readings = {}
    for point, pattern in _PATTERNS.items():
        reading = pattern.fullmatch(digits)
        if reading is not None:
            whole = re.sub(r"\D", "", reading["whole"] or "")
            fraction = reading["rest"] or ""
            value = Decimal(f"{whole or '0'}.{fraction}")
            readings[point] = -value if negative else value
    other_words = [word.strip(".:") for word in re.split(r"[-+() ]+", words)]
    return ParsedNumber(readings, tuple(filter(None, other_words))) if readings else None


def whole_number(text: str) -> int | None:
    """The value of a text with only digits, of any script, such as a hidden field; otherwise None."""
    text = text.strip()
    return int(text) if text.isdecimal() and len(text) <= _WHOLE_DIGITS_MAX else None


def parse_decimal(text: str, language: str) -> Decimal | None:
    """A number that was typed on a page in this language, which decides whether `1,000` is a thousand."""
    number = parse_number(text)
    if number is None or number.words:
        return None
    return number.readings[number.point or decimal_point(language)]


def answer_number(text: str) -> Decimal | None:
    """Parse a numeric form answer from the API or storage, where comma and point are both decimal
    separators.
    """
    return Decimal(text.replace(",", ".")) if _STORED_ANSWER.fullmatch(text.strip()) else None


def pad_if_ambiguous(text: str) -> str:
    """Pad a stored number for an input field, so that `1.125` (as `1.1250`) cannot be read as 1125."""
    number = parse_number(text)
    return text if number is None or number.is_unambiguous else f"{text.strip()}0"


def parse_count(text: str) -> int | ParseFailure:
    """A count, such as `1.000` or `1,000` seats."""
    number = parse_number(text)
    if number is None or number.words:
        return ParseFailure("no_whole")
    integer_readings = {value for value in number.readings.values() if value == value.to_integral_value()}
    return int(max(integer_readings)) if integer_readings else ParseFailure("no_whole")


def parse_percent(text: str, language: str) -> int | ParseFailure:
    """A percentage in hundredths of a percent: 750 for `7.5`, `7,5 %` or `7.50`."""
    number = parse_number(text)
    if number is None or not set(number.words) <= _PERCENT:
        return ParseFailure("no_number", example=format_number_input(Decimal("7.5"), 1, language))
    hundredths = min(number.readings.values(), key=abs) * 100  # nobody gives 7,500 percent
    if hundredths != hundredths.to_integral_value():
        return ParseFailure("many_decimals", most=2)
    return int(hundredths)


def parse_amount(text: str, currency: str, language: str) -> int | ParseFailure:
    """An amount in minor units of the currency, typed on a page in this language."""
    point = decimal_point(language)
    plain = plain_text(text) if len(text) <= limits.PASTED_VALUE_MAX_CHARS else ""
    if plain.casefold() in _free_words(language):
        return 0
    number = _typed_number(_without_local_symbol(plain, currency, language))
    digits = MINOR_DIGITS.get(currency, 2)
    if number is None or any(not _is_currency(word) for word in number.words):
        return ParseFailure("no_number", example=format_number_input(Decimal("12.5"), digits, language))
    if any(not _denotes_currency(word, currency) for word in number.words):
        return ParseFailure("other_currency", currency=currency)
    # In a currency without decimals, `1.250` can only mean thousands, which is the larger reading.
    if number.is_unambiguous or digits == 0:
        value = max(number.readings.values(), key=abs)
    else:
        value = number.readings[point]
        # If the page's language reads `1.250` as a fraction, the user may still have meant thousands.
        is_read_as_fraction = value != max(number.readings.values(), key=abs)
        if is_read_as_fraction and digits != _THREE_DECIMALS:
            return _ambiguous_amount(number, currency, digits, language)
    minor = value.scaleb(digits)
    if minor != minor.to_integral_value():
        return ParseFailure("many_decimals", most=digits)
    if abs(minor) > limits.PRICE_MAX_MINOR:
        return ParseFailure("too_large", most=amount(limits.PRICE_MAX_MINOR, currency, language))
    return int(minor)


def _without_local_symbol(text: str, currency: str, language: str) -> str:
    """Remove a symbol that only some languages print, such as `JP¥`."""
    symbol = plain_text(amount(0, currency, language, brief=True)).strip("0 .")
    if _denotes_currency(symbol.casefold(), currency):
        return text
    return re.sub(rf"{re.escape(symbol)}\.?", "", text, count=1)


def _free_words(language: str) -> list[str]:
    return sorted({*_FREE, texts(language, "formats")["free"]})


def _typed_number(plain: str) -> ParsedNumber | None:
    """Parse the text of an amount field. A leading label is ignored, except for any currency it names."""
    labelled = _LABELLED.fullmatch(plain)
    label, plain = labelled.groups() if labelled else ("", plain)
    for pattern, replacement in _AMOUNT_CLEANUPS:
        plain = pattern.sub(replacement, plain)
    number = parse_number(plain)
    if number is None:
        return None
    currencies = filter(_is_currency, re.split(r"""[ ()\[\]"'.]+""", label.casefold()))
    return ParsedNumber(number.readings, (*currencies, *(set(number.words) - _LABELS)))


def detect_decimal_separator(texts: Iterable[str], digits: int) -> str | None:
    """Infer a file's decimal separator by majority of its unambiguous amounts, or return None.

    If no amount reveals it, `digits` (the currency's decimal places) may: `1.250` has decimals in a currency
    with three places, and a thousands separator in a currency with none.
    """
    numbers = [number for number in map(parse_number, texts) if number is not None]
    votes = Counter(number.point for number in numbers if number.point is not None)
    if votes:
        (point, top_votes), *others = votes.most_common()
        return point if not others or others[0][1] < top_votes else None
    if digits not in (0, _THREE_DECIMALS):
        return None
    pick = max if digits == 0 else min
    likely = {
        pick(number.readings, key=lambda point: abs(number.readings[point]))
        for number in numbers
        if not number.is_unambiguous
    }
    return likely.pop() if len(likely) == 1 else None


def currency_of(word: str, usual: str) -> str:
    """The currency that a code or symbol means; empty for other words. `usual` wins if the symbol is
    shared."""
    if word.upper() in MINOR_DIGITS:
        return word.upper()
    currencies = _CURRENCY_SYMBOLS.get(word.casefold(), ("",))
    return usual if usual in currencies else currencies[0]


def _ambiguous_amount(number: ParsedNumber, currency: str, digits: int, language: str) -> ParseFailure:
    """The error for an ambiguous amount: both readings, and how to type each of them."""
    small, large = sorted(number.readings.values(), key=abs)
    small = round(small, digits)
    return ParseFailure(
        "two_amounts",
        large=format_number_input(large, 0, language),
        large_amount=amount(int(large.scaleb(digits)), currency, language),
        small=format_number_input(small, digits, language),
        small_amount=amount(int(small.scaleb(digits)), currency, language),
    )


def _denotes_currency(word: str, currency: str) -> bool:
    return word.upper() == currency or currency in _CURRENCY_SYMBOLS.get(word, ())


def _is_currency(word: str) -> bool:
    return word.upper() in MINOR_DIGITS or word in _CURRENCY_SYMBOLS
