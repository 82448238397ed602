"""Reads codes as people paste them: access codes, ticket codes, keys and secrets, colours."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from veltrix.domain import limits
from veltrix.formats.formatting.pasted_text import Labels, plain_text, unwrapped
from veltrix.formats.formatting.sanitizing import code_variants, fold_case

_CODE_SPLIT_MAX_CHARS: Final = 24
"""In an entered access code up to this length, a missing separator is tried at every position."""

_LABELS: Final = Labels(
    r"\w*code \w*kod c[oó]digo codice coupon voucher gutschein promo(?:tion(?:nel|al)?)? discount access "
    r"rabatt sconto descuento r[ée]duction acc[èe]s your use dein ihr votre ton de d "
    r"ticket billet pass payment paiement \w*referenz r[ée]f[ée]rence r[ée]f verwendungszweck communication"
)
"""Patterns for the words that people paste along with a code, as in "Your promo code: SUN"."""
_SEPARATORS: Final = re.compile(r"[\s\-_./\u00b7]+")
_LETTERS_OR_DIGITS: Final = re.compile(r"[^\W\d_]+|\d+")
# `pages/console/door/assets/door_list.js` has the same pattern.
_TICKET: Final = re.compile(r"(?<![A-Z0-9])T[ ._-]*1((?:[ ._-]*[A-Z0-8]){23})(?![A-Z0-9])")
"""A ticket code: "T1" and 23 Base32 characters or their lookalikes, with any separators in between."""
_TICKET_LOOKALIKES: Final = str.maketrans("018", "OIB")
"""Base32 has no 0, 1 or 8, so these digits must be misread letters."""
_SECRET: Final = re.compile(r"(?<!\w)(?:vk|sk|rk|pk|whsec|live|test|access)_[\w+/= -]+", re.ASCII)
_HEX_COLOUR: Final = re.compile(r"(?:#|0x)?([0-9a-f]{6}|[0-9a-f]{3})")
_RGB_COLOUR: Final = re.compile(r"(?:rgb)?[ (]*([0-9]{1,3})[ ,;/]+([0-9]{1,3})[ ,;/]+([0-9]{1,3})")
_COLOUR_LABELS: Final = Labels("hex html web colou?r farbe couleur code")
_CHANNEL_MAX: Final = 255


def bare_codes(text: str) -> list[str]:
    """Return the candidates for the code in a text, longest first, since a code may start like a label."""
    plain = plain_text(text[: limits.PASTED_VALUE_MAX_CHARS])
    codes = (
        plain,
        unwrapped(plain),  # without surrounding quotes and punctuation
        plain.partition(":")[2].strip(" \"'"),  # after the first colon
        unwrapped(plain.rpartition(":")[2]),  # after the last colon
        _LABELS.remove(plain),
        # The last word, but only if the text has a label.
        unwrapped(plain.rpartition(" ")[2]) if _LABELS.remove(plain) != unwrapped(plain) else "",
    )
    return [code for code in dict.fromkeys(codes) if code]


def loose_spellings(text: str) -> Iterator[str]:
    """Yield the spellings under which the organizer may have saved the access code that a buyer typed.

    Codes are looked up by hash, so each variant of the separators must be tried.
    """
    codes = [fold_case(code) for code in bare_codes(text)]
    yield from codes
    for code in codes:
        yield from code_variants(code)
        parts = _SEPARATORS.split(code)
        joined = "".join(parts)
        for separator in ("", "-", " ", "_", "."):
            yield separator.join(parts)
            yield separator.join(run for part in parts for run in _LETTERS_OR_DIGITS.findall(part) or [part])
        if len(joined) <= _CODE_SPLIT_MAX_CHARS:
            for position in range(1, len(joined)):
                yield from (joined[:position] + separator + joined[position:] for separator in "- _")


def compact_code(text: str) -> str:
    """A plain code in capitals, without separators."""
    return _SEPARATORS.sub("", text).upper()


def find_ticket_code(text: str) -> str | None:
    """The complete ticket code in a text."""
    ticket = _TICKET.search(plain_text(text).upper())
    return None if ticket is None else "T1" + compact_code(ticket[1]).translate(_TICKET_LOOKALIKES)


def parse_secret(text: str) -> str:
    """An API key or a signing secret, ours or a payment provider's, even from a line such as
    `API_KEY="sk_…"` or broken over two lines."""
    plain = plain_text(text)
    secret = _SECRET.search(plain.rpartition(":")[2]) or _SECRET.search(plain)
    return plain if secret is None else secret[0].replace(" ", "")


def parse_colour(text: str) -> str:
    """A colour as `#3b3fb6`, also from `3B3FB6`, `#36b` or `rgb(59, 63, 182)`. Other texts stay invalid."""
    plain = plain_text(text).lower()
    bare = _COLOUR_LABELS.remove(plain.rpartition(":")[2])
    if (rgb := _RGB_COLOUR.fullmatch(bare)) and max(map(int, rgb.groups())) <= _CHANNEL_MAX:
        return "#" + bytes(map(int, rgb.groups())).hex()
    if digits := _HEX_COLOUR.fullmatch(bare.replace("# ", "#")):
        return "#" + re.sub(r"^(.)(.)(.)$", r"\1\1\2\2\3\3", digits[1])
    return plain
