"""Compares names and other words as people write them: one rule for search, door, lists and duplicates.

`folded` ignores what keyboards and countries write differently: case, accents, quotes, dashes. `sounding`
also ignores spellings that are mixed up when somebody says a name: Müller and Mueller, Schmitt and Schmidt.
The door's `console/door/assets/names.js` does the same; `tests/support/names.json` has examples for both.
"""

from __future__ import annotations

import re
import unicodedata
from typing import Final

_LETTERS: Final = str.maketrans(
    {
        **{"ß": "ss", "ł": "l", "ø": "o", "đ": "d", "ð": "d", "þ": "th", "ı": "i", "æ": "ae", "œ": "oe"},
        **{"ħ": "h", "ς": "σ"},
    }
)  # that Unicode does not decompose
_UMLAUTS: Final = str.maketrans({"ä": "ae", "ö": "oe", "ü": "ue"})
_REMOVED: Final = re.compile(
    "['\"`\u00b4\u00a8\u2018-\u201f\u2032-\u2036\u02b9-\u02bf\u00ab\u00bb\u2039\u203a\uff07\uff02"
    "\u00ad\u200b-\u200f\u2060\ufeff]"
)
"""Quotes, apostrophes and invisible characters."""
_MARKS: Final = re.compile(
    "[\u0300-\u036f\u0591-\u05c7\u064b-\u065f\u0670\u1ab0-\u1aff\u1dc0-\u1dff\u20d0-\u20ff\u3099\u309a"
    "\ufe20-\ufe2f]+"
)
"""Accents, once they are separate characters."""
_GAPS: Final = re.compile(r"(?:[-\u2010-\u2015\u2212,;()\s]|\.(?=\s|$))+")
_AFTER_NAMES: Final = frozenset({"jr", "sr", "ii", "iii", "phd", "ph.d", "md", "msc", "bsc", "mba"})
_SOUNDS: Final = tuple(
    (re.compile(spelling), sound)
    for spelling, sound in (
        (r"([aou])e", r"\1"),
        (r"[ae][iy]", "ai"),
        (r"y", "i"),
        (r"ph", "f"),
        (r"dt|th|d", "t"),
        (r"tz", "z"),
        (r"c", "k"),
        (r"([a-z])\1+", r"\1"),
    )
)


def folded(text: str) -> str:
    """A text for comparison. Words are separated by one space."""
    if not text.isascii():
        text = unicodedata.normalize("NFKD", _REMOVED.sub("", text).lower().translate(_LETTERS))
        text = _MARKS.sub("", text)  # and quotes again, because some letters contain one
    return _GAPS.sub(" ", _REMOVED.sub("", text).lower()).strip()


def sounding(text: str) -> str:
    """A text for comparison by its sound, as far as the spelling tells it."""
    text = folded(text)
    for spelling, sound in _SOUNDS:
        text = spelling.sub(sound, text)
    return text


def same(name: str) -> str:
    """A key that is the same for a name in all its spellings: `Wolf, Sarah` and `sarah wolf`."""
    return " ".join(sorted(sounding(name).split()))


def spelled_out(text: str) -> str:
    """A text for sorting and addresses, with umlauts in two letters: `Müller` is `mueller`."""
    return folded(unicodedata.normalize("NFC", text).lower().translate(_UMLAUTS))


def by_last_name(name: str) -> tuple[str, str]:
    """A key that sorts people by their last name: `Ludwig van Beethoven` and `Wolf, Sarah` under b and w."""
    last, comma, _ = name.partition(",")
    words = name.split()
    if not comma and words:
        while len(words) > 1 and words[-1].rstrip(".").lower() in _AFTER_NAMES:
            words.pop()
        start, last_one = 1, len(words) - 1
        while start < last_one and not words[start].islower():
            start += 1
        while start < last_one and words[start].islower():
            start += 1
        last = " ".join(words[start:]) or name
    return spelled_out(last), spelled_out(name)


def search_words(text: str) -> list[tuple[str, str]]:
    """The words of a search, each as `folded` and as `sounding`. A text has it if it has either."""
    return [(word, sounding(word)) for word in folded(text).split()]
