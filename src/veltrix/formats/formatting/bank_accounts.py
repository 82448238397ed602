"""Reads IBANs and BICs as people paste them."""

from __future__ import annotations

import re
from typing import Final

from stdnum import bic as bic_format
from stdnum import iban as iban_registry

from veltrix.domain import limits
from veltrix.formats.formatting.pasted_text import Labels, plain_text

_IBAN: Final = re.compile(r"[A-Z]{2}[0-9]{2}[A-Z0-9]{10,30}")
_IBAN_START: Final = re.compile(r"(?:(?<![A-Z0-9])|(?<=IBAN))[A-Z] ?[A-Z] ?[0-9] ?[0-9]")
"""A country code and two check digits, such as "DE89", at the start of a word or right after "IBAN"."""
_IBAN_MAX_CHARS: Final = 34
_SEPARATORS: Final = re.compile(r"[\W_]+")
_BEFORE_BIC: Final = re.compile(r".*\b(?:B\.?I\.?C|SWIFT)\b(?=.*\w{2})|^[^:]*:")
"""Everything up to the last "BIC" or "SWIFT" that more text follows, or else up to the first colon."""
_BIC_LABELS: Final = Labels(
    "(?:bic|swift)?(?:code|kod|kode|koodi|codice|c[oó]digo|adresse?|address|adres|number|nummer) nr no n[°º]"
)
"""Labels in several languages, such as "Swiftcode" or "Nr". Spaces separate the alternative patterns."""
_AFTER_BIC: Final = re.compile(r"[(,;|].*|\bIBAN\b.*")
"""Trailing text, such as "(Commerzbank)" or "IBAN DE89…"."""


def is_iban(text: str) -> bool:
    """Whether the text is an IBAN without spaces and with correct check digits (ISO 13616)."""
    if not _IBAN.fullmatch(text):
        return False
    # Move the first four characters to the end, and replace the letters A to Z with 10 to 35.
    return int("".join(str(int(char, 36)) for char in text[4:] + text[:4])) % 97 == 1


def parse_iban(text: str) -> str | None:
    """The IBAN in a text, without spaces; None if there is no valid one, or several."""
    if len(text) > limits.PASTED_VALUE_MAX_CHARS:
        return None
    spaced = _SEPARATORS.sub(" ", plain_text(text).upper())
    candidates = [spaced[start.start() :].split() for start in _IBAN_START.finditer(spaced)]
    ibans = {iban for groups in candidates if (iban := _leading_iban(groups))}
    if not ibans and candidates and is_iban(joined := "".join(candidates[0])):
        return joined  # some countries use IBANs without being in the registry
    return ibans.pop() if len(ibans) == 1 else None


def _leading_iban(groups: list[str]) -> str:
    """Join leading character groups until they form a valid IBAN that no digit follows; else return ""."""
    iban = ""
    for group, following in zip(groups, [*groups[1:], ""], strict=True):
        iban += group
        if len(iban) > _IBAN_MAX_CHARS:
            break
        if (
            is_iban(iban)
            and not following[:1].isdigit()
            and iban_registry.is_valid(iban, check_country=False)
        ):
            return iban
    return ""


def parse_bic(text: str) -> str | None:
    """The BIC in a text, without spaces; empty for a blank text, and None if it has no valid one."""
    plain = plain_text(text).upper()
    if not plain:
        return ""
    unlabelled = _BIC_LABELS.remove(_BEFORE_BIC.sub("", plain, count=1))
    for candidate in (unlabelled, plain):  # a BIC may itself start like a label: `CODE DE FF`
        bic = _SEPARATORS.sub("", _AFTER_BIC.sub("", candidate))
        if bic.isascii() and bic_format.is_valid(bic) and not re.match(r"\W*(?:BIC|SWIFT)\b", candidate):
            return bic
    return None
