"""Removes what is copied along with a value: labels, quotes, typographic and invisible characters.

The readers of amounts, bank accounts, tax numbers and codes all begin here.
"""

from __future__ import annotations

import re
import unicodedata
from typing import Final

from veltrix.formats.formatting.sanitizing import remove_invisible

_TO_ASCII: Final = str.maketrans(
    {chr(code + 0xFEE0): chr(code) for code in range(ord("!"), ord("~") + 1)}  # full-width forms
    # Typographic dashes, single quotes and double quotes.
    | dict.fromkeys("\u2010\u2011\u2012\u2013\u2014\u2015\u2043\u2212\ufe58\ufe63", "-")
    | dict.fromkeys("\u2018\u2019\u201a\u201b\u2039\u203a`\u00b4\u02bc\u02b9\u2032\u066c", "'")
    | dict.fromkeys("\u201c\u201d\u201e\u201f\u00ab\u00bb\u2033\u300c\u300d\u300e\u300f", '"')
    # The Arabic decimal point and comma, the ideographic comma and full stop, and the Braille blank.
    | {"\u066b": ".", "\u060c": ",", "\u3001": ",", "\u3002": ".", "\u2800": " "}
)
_NON_ASCII_DIGIT: Final = re.compile(r"(?![0-9])\d")
_KANA_DASH: Final = re.compile(r"(?<=\d)[\u30fc\uff70]")
"""Japanese keyboards type the long vowel mark with the key of the hyphen."""
# The characters to strip from both ends of a value.
_SURROUNDING_CHARS: Final = " \"'()[]<>*.,;:!?\u2022"


def plain_text(text: str) -> str:
    """The text without invisible characters, with ASCII digits, dashes and quotes, and single spaces."""
    text = _KANA_DASH.sub("-", remove_invisible(text)).translate(_TO_ASCII)
    return " ".join(_NON_ASCII_DIGIT.sub(lambda digit: str(unicodedata.decimal(digit[0])), text).split())


def unwrapped(text: str) -> str:
    """A plain text without the quotes, brackets and punctuation around it."""
    return text.strip(_SURROUNDING_CHARS)


class Labels:
    """The words that people write before one kind of value. `words` are patterns, separated by spaces.

    For example, `Labels("promo code").remove("Promo code: SUN")` returns "SUN".
    """

    def __init__(self, words: str) -> None:
        word = "|".join(words.split())
        self._pattern = re.compile(
            rf"(?:[\W_]*(?:{word})"  # a label, after any spaces or punctuation
            r"(?![^\W_]))"  # as a whole word: no letter or digit follows
            r"{1,8}"  # several labels in a row, as in "your promo code"
            r"[\W_]*(?=\w)",  # the separator before the value, which must not be empty
            re.IGNORECASE,
        )

    def remove(self, text: str) -> str:
        """Strip leading labels, and surrounding quotes and punctuation, from the result of `plain_text`."""
        label = self._pattern.match(text)
        return unwrapped(text if label is None else text[label.end() :])
