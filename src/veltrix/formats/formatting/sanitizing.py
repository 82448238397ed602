"""Sanitizes user input: removes invisible characters that have no effect, and keeps those that do.

Copied text contains zero-width characters, soft hyphens, byte-order marks and direction marks. Most have no
effect. Some do: a joiner shapes emoji and Persian words, a direction mark keeps an Arabic line in order. An
invisible character never becomes a space, because that would split a word.

The tables here are fixed, so that the result is the same for every version of Python and its Unicode tables.
"""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Iterator
from functools import lru_cache
from typing import Final

SOFT_HYPHEN: Final = "\u00ad"

# Control characters and Unicode's Default_Ignorable_Code_Point, including ranges reserved for it. Line ends
# and tabs are spaces and handled later.
_INVISIBLE: Final = (
    "\x00-\x08\x0e-\x1f\x7f-\x84\x86-\x9f\xad\u034f\u061c\u115f\u1160\u17b4\u17b5\u180b-\u180f\u200b-\u200f"
    "\u202a-\u202e\u2060-\u206f\u3164\ud800-\udfff\ufdd0-\ufdef\ufe00-\ufe0f\ufeff\uffa0\ufff0-\ufffc\ufffe\uffff"
    "\U0001bca0-\U0001bca3\U0001d173-\U0001d17a\U000e0000-\U000e0fff"
)
_BREAKS: Final = "\t\n\x0b\x0c\r\x85\u2028\u2029"
# Matches anything but spaces, printable ASCII without the backslash, and European and East Asian letters.
_MAY_NEED_SANITIZING: Final = re.compile(
    "[^ -\\[\\]-~\u00a1-\u00ac\u00ae-\u034e\u0370-\u058f\u3041-\u30ff\u4e00-\u9fff\uac00-\ud7a3]"
)
_INVISIBLE_RUN: Final = re.compile(f"[{_INVISIBLE}]+")
_INVISIBLE_OR_BREAK: Final = re.compile(f"[{_INVISIBLE}{_BREAKS}]")
_GAP: Final = re.compile(f"[ {_BREAKS}]+")
_LINE_END: Final = re.compile("\r\n|[\x0b\x0c\r\x85\u2028\u2029]")
_BLANK: Final = re.compile(r"[\s\u2800]*")
_NUL_OR_SURROGATE: Final = re.compile("[\0\ud800-\udfff]")

_RIGHT_TO_LEFT: Final = re.compile(
    "[\u0590-\u061b\u061d-\u08ff\ufb1d-\ufdcf\ufdf0-\ufdff\ufe70-\ufefc\U00010800-\U00010fff\U0001e800-\U0001efff]"
)
# Scripts whose letters change their shape next to a joiner: Arabic and related ones, Indic ones, Mongolian.
_JOINING_SCRIPT: Final = re.compile(
    "[\u0600-\u08ff\u0900-\u0dff\u0f00-\u109f\u1700-\u18af\u1900-\u1cff\ua800-\uabff\ufb50-\ufdff\ufe70-\ufefc"
    "\U00010a00-\U00011fff\U0001e900-\U0001e95f]"
)
_EMOJI: Final = re.compile(
    "[©®\u203c\u2049\u2122\u2139\u2190-\u21ff\u2300-\u27bf\u2900-\u297f\u2b00-\u2bff\u3030\u303d\u3297\u3299"
    "\U0001f000-\U0001fbff]"
)
# Characters with variants for variation selectors: emoji, ideographs, signs, some scripts.
_HAS_VARIANTS: Final = re.compile(
    "[#*0-9©®\u1000-\u109f\u203b-\u205e\u2070-\u2fff\u3001-\u33ff\u3400-\u9fff\ua840-\ua87f\uaa60-\uaa7f\uf900-\ufaff\uff00-\uff9f"
    "\U00010ac0-\U00010aff\U00013000-\U000143ff\U0001d000-\U0001fbff\U00020000-\U0003ffff]"
)
# Scripts without spaces, where a zero-width space allows a line break.
_SCRIPT_WITHOUT_SPACES: Final = re.compile(
    "[\u0e00-\u0fff\u1000-\u109f\u1780-\u17ff\u1950-\u1aaf\ua9e0-\ua9ff\uaa60-\uaadf]"
)
_MONGOLIAN: Final = re.compile("[\u1800-\u180a\u1810-\u18af]")
# The letters from which Korean syllables are composed.
_JAMO: Final = re.compile("[\u1100-\u115e\u1161-\u11ff\ua960-\ua97f\ud7b0-\ud7ff]")
_HEBREW_POINT: Final = re.compile("[\u0591-\u05c7]")
# A black flag followed by invisible tag characters is a regional flag emoji, such as Scotland's.
_FLAG: Final = "\U0001f3f4"
_FLAG_TAGS: Final = re.compile("[\U000e0030-\U000e0039\U000e0061-\U000e007a]{2,6}\U000e007f")

_POP_DIRECTION: Final = "\u202c"
_POP_ISOLATE: Final = "\u2069"
# Maps each control character that opens a text direction to the character that closes it.
_BIDI_CLOSER_BY_OPENER: Final = dict.fromkeys("\u202a\u202b\u202d\u202e", _POP_DIRECTION) | dict.fromkeys(
    "\u2066\u2067\u2068", _POP_ISOLATE
)
# The characters that open or close a text direction, and the line ends, which close all directions.
_BIDI_CONTROLS: Final = re.compile("[\u202a-\u202e\u2066-\u2069\n\x0b\x0c\r\x85\u2028\u2029]")
_OVERRIDES: Final = "\u202d\u202e"
_HYPHENS: Final = dict.fromkeys(map(ord, "\u2010\u2011\u2012\u2013\u2014\u2015\u2212\ufe58\ufe63\uff0d"), "-")
# Replacements from typographic to ASCII spellings; `_TO_TYPOGRAPHIC_SPELLING` has the reverse.
_TO_ASCII_SPELLING: Final = (
    *(("ä", "ae"), ("ö", "oe"), ("ü", "ue")),
    *((quote, "'") for quote in "\u2019\u2018\u00b4`"),
)
_TO_TYPOGRAPHIC_SPELLING: Final = (("ae", "ä"), ("oe", "ö"), ("ue", "ü"), ("'", "\u2019"))
_DIRECTION_MARKS: Final = "\u061c\u200e\u200f"


def sanitize_line(text: str, *, hyphens: bool = False) -> str:
    """Sanitize a single line: line ends and tabs become spaces, and surrounding spaces are removed.

    `hyphens` keeps soft hyphens.
    """
    if text.isascii() and text.isprintable():  # fast path, independent of Python's Unicode tables
        return text.strip()
    if _INVISIBLE_OR_BREAK.search(text):
        text = _GAP.sub(_one_space, _strip_invisible(text, hyphens))
    return text.strip()


def sanitize_multiline(text: str, *, hyphens: bool = False) -> str:
    """Sanitize a text of several lines; line ends become line feeds.

    `hyphens` keeps soft hyphens, which break an organizer's long words on narrow screens.
    """
    if not _INVISIBLE_OR_BREAK.search(text):
        return text
    return _LINE_END.sub("\n", _strip_invisible(text, hyphens))


def remove_invisible(text: str) -> str:
    """The text without any invisible character, for values in which none has an effect."""
    return _INVISIBLE_RUN.sub("", text)


def is_clean_json(content: bytes) -> bool:
    """Return True if no string in this compact JSON needs sanitizing.

    The check is conservative: it also returns False for some clean content, such as emoji or Arabic names.
    """
    if b'" ' in content or b' "' in content:
        return False
    return _MAY_NEED_SANITIZING.search(content.decode()) is None


def has_visible_text(text: str) -> bool:
    if text[:1].isascii() and text[:1].isalnum():  # fast path
        return True
    return _BLANK.fullmatch(sanitize_line(text)) is None


def has_encoding_error(text: str) -> bool:
    """Whether the text has a NUL or half of a surrogate pair, which a decoding error causes."""
    return _NUL_OR_SURROGATE.search(text) is not None


def is_right_to_left(text: str) -> bool:
    return not text.isascii() and _RIGHT_TO_LEFT.search(text) is not None


def code_spellings(code: str) -> tuple[str, ...]:
    """The normalized spellings of an entered access code; new codes are stored under the first.

    Letter case, typographic hyphens and extra spaces are ignored.
    """
    sanitized = sanitize_line(code)
    normalized = fold_case(sanitized.translate(_HYPHENS))
    return tuple(dict.fromkeys((normalized, "".join(normalized.split()), fold_case(sanitized))))


def code_variants(code: str) -> Iterator[str]:
    """Yield variants of a normalized access code, with straight or curly apostrophes and `ä` or `ae`."""
    for pairs in (_TO_ASCII_SPELLING, _TO_TYPOGRAPHIC_SPELLING):
        variant = code
        for old, new in pairs:
            variant = variant.replace(old, new)
            if old in code:
                yield code.replace(old, new)
        yield variant


def composed(text: str) -> str:
    """Letters and accents combined into one character if it exists (NFC)."""
    return text if text.isascii() else unicodedata.ucd_3_2_0.normalize("NFC", text)


def fold_case(text: str) -> str:
    """A text for comparisons that ignore letter case and the encoding of accents."""
    if text.isascii():
        return text.lower()
    while True:  # folding may separate an accent, and combining it may give a letter to fold
        result = composed("".join(map(_folded_char, composed(text))))
        if result == text:
            return result
        text = result


@lru_cache(maxsize=4_096)
def _folded_char(char: str) -> str:
    known = unicodedata.ucd_3_2_0.category(char) != "Cn"  # later letters fold in some versions of Python only
    return char.casefold() if known else char


def _one_space(gap: re.Match[str]) -> str:
    return " " if _INVISIBLE_OR_BREAK.search(gap[0]) else gap[0]


def _strip_invisible(text: str, hyphens: bool) -> str:
    """The text without the invisible characters that have no effect where they are."""
    bidi_positions = _balanced_bidi_positions(text) if is_right_to_left(text) else None

    def kept(run: re.Match[str]) -> str:
        previous_char = text[run.start() - 1] if run.start() else ""
        return "".join(
            _effective_chars(run, previous_char, text[run.end() : run.end() + 1], bidi_positions, hyphens)
        )

    return _INVISIBLE_RUN.sub(kept, text)


def _effective_chars(
    run: re.Match[str],
    previous_char: str,
    next_char: str,
    bidi_positions: frozenset[int] | None,
    hyphens: bool,
) -> Iterator[str]:
    """The characters of an invisible run that have an effect between `previous_char` and `next_char`."""
    text = run[0]
    last_kept = ""
    tags_end = 0
    if previous_char == _FLAG and (tags := _FLAG_TAGS.match(text)):
        yield tags[0]
        last_kept = _FLAG
        tags_end = tags.end()
    has_joiner = False
    for position, char in enumerate(text[tags_end:], start=run.start() + tags_end):
        if char in _DIRECTION_MARKS:
            keep = bidi_positions is not None and char != last_kept
        elif char in _BIDI_CLOSER_BY_OPENER or char in (_POP_DIRECTION, _POP_ISOLATE):
            keep = bidi_positions is not None and position in bidi_positions
        elif char in "\u200c\u200d":
            keep = not has_joiner and _joiner_has_effect(char, previous_char, next_char)
            has_joiner = has_joiner or keep
        else:
            # Keep only one such character, except after a different Mongolian selector (U+180B to U+180F).
            may_keep = not last_kept or ("\u180b" <= last_kept <= "\u180f" and char != last_kept)
            keep = may_keep and _has_effect(char, previous_char, next_char, hyphens)
        if keep:
            yield char
            if char == SOFT_HYPHEN:  # keep one per run, in addition to any other character
                hyphens = False
            else:
                last_kept = char


def _joiner_has_effect(char: str, previous_char: str, next_char: str) -> bool:
    """Whether a joiner or non-joiner changes the look of its neighbours."""
    if char == "\u200c":
        return bool(_JOINING_SCRIPT.match(previous_char) and _JOINING_SCRIPT.match(next_char))
    return bool(
        _JOINING_SCRIPT.match(previous_char)
        or _JOINING_SCRIPT.match(next_char)
        or (_EMOJI.match(previous_char) and _EMOJI.match(next_char))
    )


def _has_effect(char: str, previous_char: str, next_char: str, hyphens: bool) -> bool:
    """Whether another invisible character has an effect between these two."""
    if char == SOFT_HYPHEN:
        return hyphens and bool(previous_char.strip() and next_char.strip())
    if char == "\u200b":
        return bool(_SCRIPT_WITHOUT_SPACES.match(previous_char) and _SCRIPT_WITHOUT_SPACES.match(next_char))
    if "\ufe00" <= char <= "\ufe0f" or "\U000e0100" <= char <= "\U000e01ef":
        return bool(_HAS_VARIANTS.match(previous_char))
    if "\u180b" <= char <= "\u180f":
        return bool(_MONGOLIAN.match(previous_char))
    if char == "\u034f":
        return bool(_HEBREW_POINT.match(previous_char))
    return char in "\u115f\u1160" and bool(_JAMO.match(previous_char) or _JAMO.match(next_char))


def _balanced_bidi_positions(text: str) -> frozenset[int]:
    """The positions of isolates and embeddings that are opened and closed in the same paragraph (Unicode
    Annex 9).

    Overrides are left out, because they show letters in a misleading order.
    """
    positions: list[int] = []
    open_controls: list[tuple[int, str]] = []
    open_isolates = 0
    for match in _BIDI_CONTROLS.finditer(text):
        char = match[0]
        if char in _BIDI_CLOSER_BY_OPENER:
            open_controls.append((match.start(), char))
            open_isolates += _BIDI_CLOSER_BY_OPENER[char] == _POP_ISOLATE
        elif char == _POP_ISOLATE and open_isolates:
            # Closing an isolate also closes everything that was opened inside it.
            while _BIDI_CLOSER_BY_OPENER[open_controls[-1][1]] != char:
                open_controls.pop()
            positions += open_controls.pop()[0], match.start()
            open_isolates -= 1
        elif (
            char == _POP_DIRECTION and open_controls and _BIDI_CLOSER_BY_OPENER[open_controls[-1][1]] == char
        ):
            start, opening = open_controls.pop()
            if opening not in _OVERRIDES:
                positions += start, match.start()
        elif char in _BREAKS:
            open_controls.clear()
            open_isolates = 0
    return frozenset(positions)
