"""Normalizes passwords with SASLprep (RFC 4013), as PostgreSQL and its clients do before they use SCRAM.

Without it the same password typed on another keyboard, or one with "²", would give another verifier.
"""

from __future__ import annotations

import stringprep
import unicodedata
from typing import Final

_PROHIBITED: Final = (
    stringprep.in_table_a1,  # unassigned in Unicode 3.2
    stringprep.in_table_c12,
    stringprep.in_table_c21_c22,
    stringprep.in_table_c3,
    stringprep.in_table_c4,
    stringprep.in_table_c5,
    stringprep.in_table_c6,
    stringprep.in_table_c7,
    stringprep.in_table_c8,
    stringprep.in_table_c9,
)


def normalized(password: str) -> str:
    """Return the normalized password. As in PostgreSQL, one that SASLprep prohibits is used unchanged."""
    if password.isascii():
        return password
    mapped = "".join(
        " " if stringprep.in_table_c12(char) else char
        for char in password
        if not stringprep.in_table_b1(char)
    )
    prepared = unicodedata.normalize("NFKC", mapped)
    if not prepared or any(prohibits(char) for char in prepared for prohibits in _PROHIBITED):
        return password
    return prepared if _has_one_direction(prepared) else password


def _has_one_direction(text: str) -> bool:
    """Check that right-to-left text starts and ends with such a letter and has no left-to-right ones."""
    if not any(map(stringprep.in_table_d1, text)):
        return True
    has_rtl_ends = stringprep.in_table_d1(text[0]) and stringprep.in_table_d1(text[-1])
    return has_rtl_ends and not any(map(stringprep.in_table_d2, text))
