"""Extracts a name for the greeting from the text beside a pasted address. An uncertain name stays empty."""

from __future__ import annotations

import re
from collections.abc import Sequence
from email.errors import HeaderParseError
from email.header import decode_header, make_header
from email.utils import unquote
from typing import Final

from veltrix.domain import limits
from veltrix.formats.formatting.name_matching import fold_name, fold_with_umlauts
from veltrix.formats.formatting.sanitizing import has_encoding_error, sanitize_line

# Text that is not part of a name: brackets, a quoted nickname, or a suffix such as " - Sales".
_REMARK: Final = re.compile(r"\([^()]*\)|\[[^\[\]]*\]|(?<= )\"[^\"]*\"(?= )| (?:[|/–—-]|via) .*")
# The punctuation to strip from both ends of a name.
_SURROUNDING_PUNCTUATION: Final = " \"'<>:,;-–—“”„«»"
_TITLE: Final = re.compile(r"(?:(?:dr|prof|dipl|ing|med|mag|mrs?|ms|mme|herr|frau)\b[. -]*)+", re.IGNORECASE)
_SUFFIX: Final = re.compile(
    r"(?:Jr|Sr|Ph\.?D|M\.?D|Esq|II|III|IV|MBA|Inc|Ltd|LLC|GmbH|AG|[MB]\.?(?:A|Sc))\.?"
)
# A single word with optional particles, such as "van der Berg".
_FAMILY_NAME: Final = re.compile(
    r"(?:(?:v[ao]n|de[lnrs]?|d[aiu]|dos|l[ae]|te[nr]?|zu[mr]?|[ae]l|st\.|dr\.|prof\.) )*\S+", re.IGNORECASE
)
# Characters and domain endings that do not occur in a name.
_NOT_IN_NAME: Final = re.compile(r"[@()\[\]<>\"=:;|/?!]|\w\.[a-z]{2}")


def display_name(text: str, address: str, *, is_last_first: bool = False) -> str:
    """Normalize a display name, so that `Wolf, Tom, Dr. (Sales)` becomes `Dr. Tom Wolf`."""
    text = text.strip()[: 2 * limits.NAME_MAX_CHARS]
    text = sanitize_line(_decoded(unquote(text)))
    text = " ".join(text.split())
    without_remarks = _REMARK.sub("", text).strip(_SURROUNDING_PUNCTUATION)
    text = without_remarks or text.strip(_SURROUNDING_PUNCTUATION + "()[]")
    parts = [part for part in map(str.strip, text.split(",")) if part and not _SUFFIX.fullmatch(part)]
    titles = [part for part in parts if _TITLE.fullmatch(part)]
    match [part for part in parts if part not in titles]:
        case [name]:
            names = [name]
        case [last, first] if (
            is_last_first
            or _FAMILY_NAME.fullmatch(last)
            or (" " not in first and occurs_in(first, address) and occurs_in(last, address))
        ):
            names = [first, last]
        case _:
            return ""
    words = " ".join([*titles, *names]).split()
    # Move abbreviated titles to the front. The stable sort keeps the other words in order.
    name = " ".join(sorted(words, key=lambda word: not (word.endswith(".") and _TITLE.fullmatch(word))))
    return name if is_name(name) and not has_encoding_error(name) else ""


def name_among(cells: Sequence[str], address: str, leading: int) -> str:
    """Find the name in a row without headings, whose first `leading` cells precede the address.

    The address is used to distinguish a name from a company or a town.
    """
    names = [name for cell in cells[: limits.PASTED_COLUMNS_MAX] if (name := display_name(cell, address))]
    names = [name for name in names if not any(map(str.isdigit, name))]
    names_in_address = [name for name in names if occurs_in(name, address)]
    # "Tom Wolf | Acme | wolf@…": the first of several cells has more than one word, and no other cell matches
    # the address.
    if leading > 1 and len(names) > 1 and names_in_address in ([], names[:1]) and " " in names[0]:
        has_family_name = occurs_in(names[0].split()[-1], address)  # otherwise these may be two given names
        return names[0] if has_family_name else ""
    # There is only one candidate, or only one matches and is a full name: "Acme | Tom Wolf | wolf@…".
    if len(names) == 1 or (len(names_in_address) == 1 and " " in names_in_address[0]):
        return (names_in_address or names)[0]
    # "Tom Wolf | info@… | Berlin": nothing matches, but only the first candidate has several words.
    if names and not names_in_address and [name for name in names if " " in name] == names[:1]:
        return names[0]
    # Otherwise, look for a given name and a family name in two separate cells. Either both match
    # ("Acme | Tom | Wolf | tom.wolf@…"), or the first matches and is followed by the second
    # ("Tom | Wolf | Acme | tom@…"), or they are the only candidates.
    if len(names_in_address) == 2:
        pair = names_in_address
    elif names_in_address == names[:1]:
        pair = names[:2]
    else:
        pair = names
    if len(pair) != 2 or not _FAMILY_NAME.fullmatch(pair[1]) or (" " in pair[0] and not names_in_address):
        return ""
    # In "Wolf | Tom | tom.wolf@…", the address suggests that the second cell is the given name.
    may_be_reversed = fold_name(address).startswith(fold_name(pair[1]))
    return "" if may_be_reversed else " ".join(pair)[: limits.NAME_MAX_CHARS]


def is_name(text: str) -> bool:
    return (
        len(text) <= limits.NAME_MAX_CHARS and any(map(str.isalpha, text)) and not _NOT_IN_NAME.search(text)
    )


def occurs_in(name: str, address: str) -> bool:
    """Whether a word of the name is part of the address, before its domain."""
    mailbox = fold_name(address[: limits.EMAIL_MAX_CHARS].partition("@")[0])
    words = re.findall(r"\w{2,}", f"{fold_name(name)} {fold_with_umlauts(name)}")
    return any(word in mailbox for word in words)


def _decoded(text: str) -> str:
    """Decode the RFC 2047 encoded words that appear in text copied from a mail's source."""
    try:
        return str(make_header(decode_header(text))) if "=?" in text else text
    except (HeaderParseError, LookupError, ValueError):
        return ""
