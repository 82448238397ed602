"""Computes when payment by bank transfer is offered, when it is due, and when its grace period ends.

If an event sets `transfers_in_time`, transfers are offered only while the money can arrive before the start.
"""

from __future__ import annotations

from veltrix.domain import limits
from veltrix.domain.events.event import EventSpec


def offers_transfer(spec: EventSpec, now_ms: int) -> bool:
    transfer = spec.payment.transfer if spec.payment else None
    # `ends_days` is the organizer's cut-off for transfers, in days before the event.
    if transfer is None or (transfer.ends_days and not transfer.offered(now_ms, spec.starts_ms())):
        return False
    return not spec.transfers_in_time or now_ms + limits.TRANSFER_TAKES_MS <= _must_arrive_ms(spec, now_ms)


def transfer_due_ms(spec: EventSpec, now_ms: int, usual_ms: int) -> int:
    """Return the deadline of a transfer requested now: `usual_ms`, or earlier if the start is near.

    A buyer who gets a seat at short notice, such as from the waitlist, has until the start.
    """
    if not spec.transfers_in_time or (needed_ms := _must_arrive_ms(spec, now_ms)) <= now_ms:
        return usual_ms
    has_time = now_ms + limits.TRANSFER_TAKES_MS <= needed_ms
    return min(usual_ms, needed_ms - limits.TRANSFER_DUE_LEAD_MS if has_time else needed_ms)


def grace_end_ms(spec: EventSpec, due_ms: int) -> int:
    """Return when the hold for a transfer due at `due_ms` ends.

    Without a grace period, that is `due_ms` at most.
    """
    last_ms = _next_start_ms(spec, due_ms) - limits.TRANSFER_GRACE_LEAD_MS
    return min(due_ms + spec.transfer_grace_days * limits.PAYMENT_DAY_S * 1000, last_ms)


def _must_arrive_ms(spec: EventSpec, now_ms: int) -> int:
    """Return when the money must arrive: at the event's start or, once it has begun, on the first day that
    a transfer can reach.
    """
    has_begun = spec.starts_ms() <= now_ms
    return _next_start_ms(spec, now_ms + limits.TRANSFER_TAKES_MS if has_begun else now_ms)


def _next_start_ms(spec: EventSpec, from_ms: int) -> int:
    """Return the start of the next day, or else of the event. For a sale of passes, return its end."""
    if spec.sells_passes:
        return spec.ends_ms()
    starts_ms = (day.starts_ms(spec.time_zone) for day in spec.scheduled_days())
    return next((start_ms for start_ms in starts_ms if start_ms >= from_ms), spec.starts_ms())
