"""Spells names in ASCII as passports do.

The library `anyascii` converts letter by letter. The official rules for Greek (ELOT 743) and Bulgarian (the
Transliteration Act) differ from that in some cases, which are therefore converted first.
"""

from __future__ import annotations

import re
import unicodedata
from typing import Final

from anyascii import anyascii

_WORD: Final = re.compile(r"\w+")
_ACUTE: Final = "\u0301"
_RULES: Final = tuple(
    (re.compile(pattern), spelling)
    for pattern, spelling in (
        ("ου", "ou"),
        ("(?<=[αεη])υ(?=[θκξπσςτφχψ]|$)", "f"),
        ("(?<=[αεη])υ", "v"),
        ("γ(?=[γξχ])", "n"),
        ("^μπ|μπ$", "b"),
        # The euro area's Cyrillic names are Bulgarian, and anyascii spells these as in Russian.
        ("ия$", "ia"),
        ("х", "h"),
        ("щ", "sht"),
        ("ъ", "a"),
    )
)
_GREEK_OR_CYRILLIC: Final = re.compile("[\u0370-\u04ff\u1f00-\u1fff]")


def transliterate(text: str) -> str:
    return anyascii(_WORD.sub(lambda word: _spell(word[0]), unicodedata.normalize("NFC", text)))


def _spell(word: str) -> str:
    if not _GREEK_OR_CYRILLIC.search(word):
        return word
    spelled = unicodedata.normalize("NFC", unicodedata.normalize("NFD", word.lower()).replace(_ACUTE, ""))
    for pattern, spelling in _RULES:
        spelled = pattern.sub(spelling, spelled)
    spelled = anyascii(spelled)
    if word.isupper() and len(word) > 1:
        return spelled.upper()
    return spelled.capitalize() if word[0].isupper() else spelled
