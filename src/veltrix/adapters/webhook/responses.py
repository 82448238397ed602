"""Interprets the responses of webhook receivers, as Standard Webhooks 1.0 defines them.

The retry policy is in `services/notification/retry.py`.
"""

from __future__ import annotations

import re
from datetime import UTC, datetime
from email.utils import parsedate_to_datetime
from typing import Final

from veltrix.ports.notification.channel import SendOutcome

_GONE: Final = 410
_SECONDS: Final = re.compile(r"[0-9]{1,9}", re.ASCII)
_CONTROL_CHARACTERS: Final = re.compile(r"[\x00-\x08\x0b-\x1f\x7f-\x9f]")


def classify_status(status: int) -> SendOutcome:
    """Classify an HTTP status: 2xx is success, 410 a permanent failure, and any other is temporary.

    Redirects are temporary failures. They are not followed, because their target was not validated.
    Even a 404 is retried, because a faulty deployment often returns it.
    """
    if 200 <= status < 300:
        return SendOutcome.ACCEPTED
    return SendOutcome.REFUSED if status == _GONE else SendOutcome.NOT_SENT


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


def excerpt(content: bytes) -> str:
    """Decode the start of a response body as printable text."""
    return _CONTROL_CHARACTERS.sub("\N{REPLACEMENT CHARACTER}", content.decode("utf-8", "replace"))
