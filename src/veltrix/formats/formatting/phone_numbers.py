"""Parses phone numbers from forms, the API and imported files.

Veltrix does not know a caller's country, so a number keeps its grouping and is not checked against a
numbering plan.
"""

from __future__ import annotations

import re
from typing import Final

from veltrix.formats.formatting.pasted_text import plain_text

_DIGIT_COUNTS: Final = range(4, 16)  # at most 15 by ITU-T E.164
_WHOLE_TEXT: Final = re.compile(r"(?:\(?\+)?[\d ()/.-]+")
_WITHIN_TEXT: Final = re.compile(r"(?:\(?\+)?\(?\d[\d ()/.-]*")


def parse_phone_number(text: str) -> str | None:
    """The phone number with ASCII digits, spaces and dashes; None if the text is anything else."""
    text = plain_text(text)
    return text if _WHOLE_TEXT.fullmatch(text) and sum(map(str.isdigit, text)) in _DIGIT_COUNTS else None


def find_phone_number(text: str) -> str | None:
    """The only phone number in a text such as `Mobile: 0171 234567`."""
    numbers = _WITHIN_TEXT.findall(plain_text(text))
    return parse_phone_number(numbers[0].rstrip(" (/.-")) if len(numbers) == 1 else None
