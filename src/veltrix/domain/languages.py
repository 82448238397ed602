"""Language tags (BCP 47): parses them, and chooses the text that suits a reader best.

The choice follows the lookup of RFC 4647, with one addition. If no text has the reader's tag or a part of it,
any text in the same language is used: `de` finds `de-DE`.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from functools import lru_cache
from typing import Final

TAG_MAX_CHARS: Final = 35
"""The length that every implementation should support (RFC 5646, 4.4.1)."""
_TAG: Final = re.compile(r"(?:[A-Za-z]{2,8}|[XIxi](?=-))(?:-[A-Za-z0-9]{1,8}){0,15}")
_ENCODING: Final = re.compile(r"[.@].*", re.DOTALL)  # POSIX: de_DE.UTF-8, ca_ES@valencia
# Codes that browsers and systems still send, and their modern replacements.
_MODERN_CODES: Final = {"cmn": "zh", "in": "id", "iw": "he", "ji": "yi", "mo": "ro", "nb": "no", "nn": "no"}
_SCRIPTS: Final = {
    ("zh", ""): "hans",
    **dict.fromkeys((("zh", "tw"), ("zh", "hk"), ("zh", "mo")), "hant"),
    ("sr", ""): "cyrl",
    ("sr", "me"): "latn",
}
"""The script that a region uses for a language that is written in several scripts."""


@lru_cache(maxsize=4_096)
def tag_of(text: str) -> str | None:
    """A well-formed language tag with `-` for each `_`, or None. The language need not exist."""
    tag = text.strip().replace("_", "-")
    if "." in tag or "@" in tag:
        tag = _ENCODING.sub("", tag)
    return tag if _TAG.fullmatch(tag) else None


def canonical_tag(tag: str) -> str:
    """A tag in its recommended spelling (RFC 5646, 2.1.1): `zh-Hant-TW`."""
    language, *rest = tag.replace("_", "-").lower().split("-")
    subtags = [language]
    for part in rest:
        if len(part) == 2:  # a region
            subtags.append(part.upper())
        elif len(part) == 4:  # a script
            subtags.append(part.title())
        else:
            subtags.append(part)
    return "-".join(subtags)


def best_tag(wanted: Iterable[str], offered: Iterable[str]) -> str | None:
    """Return the offered tag that best matches `wanted`, which is in order of preference.

    Return None if no wanted language is offered. Letter case does not matter.
    """
    tags = tuple(offered)
    for tag in wanted:
        closest = _closest(tag, tags)
        if closest is not None:
            return closest
    return None


@lru_cache(maxsize=4_096)
def _closest(wanted: str, offered: tuple[str, ...]) -> str | None:
    """Return the offered tag of the same language that is closest to `wanted`. The first tag wins a tie."""
    if wanted in offered:
        return wanted
    parts = _subtags(wanted)
    best = None
    best_score = (False, False, -1)
    for tag in offered:
        offered_parts = _subtags(tag)
        if offered_parts[0] != parts[0]:
            continue
        common_length = 0
        for part, offered_part in zip(parts, offered_parts, strict=False):
            if part != offered_part:
                break
            common_length += 1
        # Prefer the same script, then a tag that is a prefix of `wanted`, then the most subtags in common.
        has_same_script = _script(parts) == _script(offered_parts)
        is_prefix = common_length == len(offered_parts)
        score = (has_same_script, is_prefix, common_length)
        if score > best_score:
            best, best_score = tag, score
    return best


def _subtags(tag: str) -> list[str]:
    """Split a tag into lower-case subtags, with the modern code of its language first."""
    language, *rest = tag.strip().replace("_", "-").lower().split("-")
    if len(language) == 1 and rest:  # private tags (x-…) and old registrations (i-…) have no language code
        return [f"{language}-{rest[0]}", *rest[1:]]
    return [_MODERN_CODES.get(language, language), *rest]


def _script(parts: list[str]) -> str:
    """Return the script that a tag's subtags name or imply, or "" if there is none."""
    language, *rest = parts
    for part in rest:
        if len(part) == 4 and part.isalpha():
            return part
        if (language, part) in _SCRIPTS:
            return _SCRIPTS[language, part]
    return _SCRIPTS.get((language, ""), "")
