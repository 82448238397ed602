"""Interprets the responses of webhook receivers, as Standard Webhooks 1.0 defines them.

The retry policy is in `services/notification/retry.py`.
"""

from __future__ import annotations

import re
from typing import Final

from veltrix.ports.notification.channel import SendOutcome

_GONE: Final = 410
_CONTROL_CHARACTERS: Final = re.compile(r"[\x00-\x08\x0b-\x1f\x7f-\x9f]")


def classify_status(status: int) -> SendOutcome:
    """Classify an HTTP status: 2xx is success, 410 a permanent failure, and any other is temporary.

    Redirects are temporary failures. They are not followed, because their target was not validated.
    Even a 404 is retried, because a faulty deployment often returns it.
    """
    if 200 <= status < 300:
        return SendOutcome.ACCEPTED
    return SendOutcome.REFUSED if status == _GONE else SendOutcome.NOT_SENT


def excerpt(content: bytes) -> str:
    """Decode the start of a response body as printable text."""
    return _CONTROL_CHARACTERS.sub("\N{REPLACEMENT CHARACTER}", content.decode("utf-8", "replace"))
