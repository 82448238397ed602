"""Validates and normalizes the Leitweg-ID, by which German public bodies route electronic invoices."""

from __future__ import annotations

import re
from typing import Final

from stdnum.de import leitweg

from veltrix.formats.formatting.pasted_text import plain_text, unwrapped

_AFFIXES: Final = re.compile(r"^(\D*:|LEITWEG-?ID)?\W*(0204:)?")
"""Prefixes that people paste with the ID: a label, and the code of the address scheme."""


def parse_leitweg_id(text: str) -> str | None:
    """Return the entered ID as it is written on invoices; None if its format or its check digits are
    wrong."""
    leitweg_id = _AFFIXES.sub("", unwrapped(plain_text(text)).replace(" ", "").upper())
    return leitweg_id if leitweg.is_valid(leitweg_id) else None
