"""Computes when payment by bank transfer is offered, when it is due, and when its grace period ends.

If an event sets `transfers_in_time`, transfers are offered only while the money can arrive before the start.
For a start on Friday at 20:00, they are offered until Tuesday at 20:00 (`TRANSFER_TAKES_MS` earlier), and are
due by Thursday at 20:00 (`TRANSFER_DUE_LEAD_MS`). A grace period keeps overdue tickets reserved, in case the
money has arrived unnoticed, but ends by Friday at 19:00 (`TRANSFER_GRACE_LEAD_MS`).
"""

from __future__ import annotations

from veltrix.domain import limits
from veltrix.domain.events.event import EventSpec


def offers_transfer(spec: EventSpec, now_ms: int) -> bool:
    transfer = spec.payment.transfer if spec.payment else None
    if transfer is None:
        return False
    # `ends_days` is the organizer's cut-off for transfers, in days before the event.
    if transfer.ends_days and not transfer.offered(spec.schedule_time_ms(now_ms), spec.planned_start_ms()):
        return False
    return not spec.transfers_in_time or now_ms + limits.TRANSFER_TAKES_MS <= _must_arrive_ms(spec, now_ms)


def transfer_due_ms(spec: EventSpec, now_ms: int, regular_due_ms: int) -> int:
    """Return the deadline of a transfer requested now: `regular_due_ms`, or earlier if the start is near.

    A buyer who gets a seat at short notice, such as from the waitlist, has until the start.
    """
    if not spec.transfers_in_time:
        return regular_due_ms
    arrive_by_ms = _must_arrive_ms(spec, now_ms)
    if arrive_by_ms <= now_ms:
        return regular_due_ms
    can_arrive_in_time = now_ms + limits.TRANSFER_TAKES_MS <= arrive_by_ms
    latest_due_ms = arrive_by_ms - limits.TRANSFER_DUE_LEAD_MS if can_arrive_in_time else arrive_by_ms
    return min(regular_due_ms, latest_due_ms)


def grace_end_ms(spec: EventSpec, due_ms: int) -> int:
    """Return when the grace period of a transfer that is due at `due_ms` ends.

    A result that is not after `due_ms` means that there is no grace period.
    """
    latest_end_ms = _next_start_ms(spec, due_ms) - limits.TRANSFER_GRACE_LEAD_MS
    return min(due_ms + spec.transfer_grace_days * limits.PAYMENT_DAY_S * 1000, latest_end_ms)


def _must_arrive_ms(spec: EventSpec, now_ms: int) -> int:
    """Return when the money must arrive: at the event's start.

    If an event with several days has begun, return the start of its first day that a transfer can still
    reach.
    """
    return _next_start_ms(spec, now_ms + limits.TRANSFER_TAKES_MS if spec.has_begun(now_ms) else now_ms)


def _next_start_ms(spec: EventSpec, from_ms: int) -> int:
    """Return the start of the event's first scheduled day from `from_ms` on, or else the event's own start.

    For an event that is postponed or only sells multi-visit passes, return its effective end instead.
    """
    if spec.sells_passes or not spec.has_date():
        return spec.effective_end_ms()
    starts_ms = (day.planned_start_ms(spec.time_zone) for day in spec.scheduled_days())
    return next((start_ms for start_ms in starts_ms if start_ms >= from_ms), spec.planned_start_ms())
