"""Reads how long a server asks its client to wait."""

from __future__ import annotations

import re
from datetime import UTC, datetime
from email.utils import parsedate_to_datetime
from typing import Final

_SECONDS: Final = re.compile(r"[0-9]{1,9}", re.ASCII)


def retry_after_s(value: str | None, now_s: float) -> float | None:
    """Parse `Retry-After` (RFC 9110, 10.2.3) into seconds from now.

    Return None if it is missing or invalid.
    """
    text = "" if value is None else value.strip()
    if _SECONDS.fullmatch(text):
        return float(text)
    try:
        retry_at = parsedate_to_datetime(text)
    except (ValueError, IndexError, TypeError, OverflowError):
        return None
    if retry_at.tzinfo is None:
        retry_at = retry_at.replace(tzinfo=UTC)
    return max(0.0, (retry_at - datetime.fromtimestamp(now_s, UTC)).total_seconds())
