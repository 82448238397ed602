"""Schedules the polls of an open checkout for which no webhook arrives."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise
from typing import Final

from veltrix.domain.orders.registration import Registration
from veltrix.features.payments.online.records import PaymentRecord
from veltrix.foundation.records.store import Record

_INTERVALS_MS: Final = (180_000, 600_000, 3_600_000)
"""A checkout is polled every 3 minutes until it is 10 minutes old, every 10 minutes until it is an hour
old, and then hourly.
"""


def next_poll_ms(record: Record[PaymentRecord], registrations: Sequence[Registration], now_ms: int) -> int:
    """Return the time of the next poll, which is no later than the registrations' first hold deadline."""
    age_ms = now_ms - record.document.created_ms
    poll_ms = now_ms + _interval_ms(age_ms)
    for registration in registrations:
        if registration.hold_deadline_ms:
            poll_ms = min(poll_ms, registration.hold_deadline_ms)
    return poll_ms


def _interval_ms(age_ms: int) -> int:
    """Return the time between polls. Each interval applies until the checkout is as old as the next one."""
    for interval_ms, next_interval_ms in pairwise(_INTERVALS_MS):
        if age_ms < next_interval_ms:
            return interval_ms
    return _INTERVALS_MS[-1]
