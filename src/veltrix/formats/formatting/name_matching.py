"""Normalizes names for comparison: one rule for search, the door, sorted lists and duplicate detection.

`fold_name` ignores case, accents, quotes and dashes. `phonetic_key` also ignores spellings that sound alike:
Müller and Mueller, Schmitt and Schmidt. `search_key` adds the variants of other scripts. The door's
`pages/console/door/assets/names.js` does the same; `tests/support/names.json` has examples for both.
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
)  # letters that Unicode does not decompose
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
# What separates words: dashes, punctuation, spaces, and a full stop at the end of a word.
_GAPS: Final = re.compile(r"(?:[-\u2010-\u2015\u2212,;()\s]|\.(?=\s|$))+")
_NAME_SUFFIXES: Final = re.compile(
    r"(?:[\s,]+(?:(?i:jr|sr|ii|iii|ph\.?d|dphil|m\.?d|[mb]\.?sc|mba|ll\.?[mb]|esq|mph|cpa|dds|[mb]\.a)"
    r"|[MB]\.?Eng|Dr|Prof)\.?)+$"
)
_REMARKS: Final = re.compile(r"\([^()]*\)|\[[^][]*\]|\s[-\u2013\u2014|]\s.*")
# Each pattern is replaced in turn, so that spellings that sound alike become equal.
_SOUNDS: Final = tuple(
    (re.compile(spelling), sound)
    for spelling, sound in (
        (r"(?<=[aou])e", ""),  # Mueller, Muller
        (r"[ae][iy]", "ai"),  # Meyer, Maier
        (r"y", "i"),
        (r"ph", "f"),
        (r"dt|th|d", "t"),
        (r"tz", "z"),
        (r"c", "k"),
        (r"([a-z])(?=\1)", ""),  # double letters
    )
)
_SCRIPT_VARIANTS: Final = str.maketrans(
    {chr(hiragana + 0x60): chr(hiragana) for hiragana in range(0x3041, 0x3097)}  # katakana
    | {chr(zero + digit): str(digit) for zero in (0x660, 0x6F0) for digit in range(10)}  # Arabic and Persian
    | {"\u0629": "\u0647", "\u0649": "\u064a"}  # Arabic final letters, with or without dots
)
_OPTIONAL_GAPS: Final = re.compile("[\u0640\u30fb]|(?<=[0-9\u0600-\uffff]) (?=[0-9\u0600-\uffff])")
"""Arabic and Asian names and phone numbers are written with or without spaces, tatweels and middle dots."""


def fold_name(text: str) -> str:
    """The text without case, accents, quotes and dashes. Words are separated by one space."""
    if not text.isascii():
        text = unicodedata.normalize("NFKD", _REMOVED.sub("", text).lower().translate(_LETTERS))
        text = _MARKS.sub("", text)  # decomposing can produce new quotes, which are removed below
    return _GAPS.sub(" ", _REMOVED.sub("", text).lower()).strip()


def phonetic_key(text: str) -> str:
    """Like `fold_name`, and letters that sound alike are unified."""
    text = fold_name(text)
    for spelling, sound in _SOUNDS:
        text = spelling.sub(sound, text)
    return text


def search_key(text: str) -> str:
    """Like `phonetic_key`, without optional spaces and with one form of each kana and digit."""
    return _OPTIONAL_GAPS.sub("", phonetic_key(text).translate(_SCRIPT_VARIANTS))


def name_key(name: str) -> str:
    """A key that is the same for a name in all its spellings: `Wolf, Sarah` and `sarah wolf`.

    Imported bank payments are recognized by its digest, so a name keeps its key in every release.
    """
    return " ".join(sorted(phonetic_key(name).split()))


def contains_name(text: str, name: str) -> bool:
    """Whether the text has all words of the name, in any order and spelling."""
    words = set(phonetic_key(name).split())
    return bool(words) and words <= set(phonetic_key(text).split())


def fold_with_umlauts(text: str) -> str:
    """Like `fold_name`, with umlauts as two letters, for sorting and addresses: `Müller` is `mueller`."""
    return fold_name(unicodedata.normalize("NFC", text).lower().translate(_UMLAUTS))


def last_name_sort_key(name: str) -> tuple[str, str]:
    """A key that sorts people by their last name: `Ludwig van Beethoven` and `Wolf, Sarah` under b and w.

    Degrees and remarks do not count, as in `Wendy Carter, PhD` and `Tom Weiss (band)`.
    """
    name = _NAME_SUFFIXES.sub("", _REMARKS.sub(" ", name).strip()) or name
    last_name, comma, rest = name.partition(",")
    words = last_name.split()
    # Capitals after a full name are a degree too, as in `Ann Lee, RN`. Initials have dots.
    has_degree = len(words) > 1 and rest.isupper() and "." not in rest and not last_name.isupper()
    if words and (not comma or has_degree):
        # Skip the given names, and then lower-case particles such as "van".
        start = 1
        last_index = len(words) - 1
        while start < last_index and not words[start].islower():
            start += 1
        while start < last_index and words[start].islower():
            start += 1
        last_name = " ".join(words[start:]) or name
    return fold_with_umlauts(last_name), fold_with_umlauts(name)


def search_words(text: str) -> list[tuple[str, str]]:
    """The words of a search query, each folded and as its search key. A text matches a word if it has
    either form."""
    return [(word, search_key(word) or word) for word in fold_name(text).split()]


def matches_search(text: str, query: str) -> bool:
    """Whether the text contains each word of the query, in any spelling."""
    spellings = f"{fold_name(text)}\n{search_key(text)}"
    return all(word in spellings or key in spellings for word, key in search_words(query))
