"""Finds likely mistakes in an event that the business rules would accept.

Examples are an end in the past, a local time that daylight saving skips, an unknown currency, and payment at
the door of an online event.
"""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime
from zoneinfo import ZoneInfo

from veltrix.domain.events.event import EventSpec
from veltrix.domain.money.currencies import MINOR_DIGITS
from veltrix.formats.formatting.venues import Attendance, attendance_of
from veltrix.foundation.web.problems import FieldFault


def check_plausible(spec: EventSpec, now_ms: int, current: EventSpec | None = None) -> list[FieldFault]:
    """Return the likely mistakes of a specification, except those that `current` already had.

    This is checked on requests rather than in the business rules, because the command log already contains
    such events, and replaying it must still accept them.
    """
    existing_faults = [] if current is None else list(_find_likely_mistakes(current, now_ms))
    return [fault for fault in _find_likely_mistakes(spec, now_ms) if fault not in existing_faults]


def is_skipped_time(local: str, zone: str) -> bool:
    moment = datetime.fromisoformat(local).replace(tzinfo=ZoneInfo(zone))
    return moment.timestamp() > moment.replace(fold=1).timestamp()  # true only for skipped times (PEP 495)


def _find_likely_mistakes(spec: EventSpec, now_ms: int) -> Iterator[FieldFault]:
    times = {} if spec.days else {"/starts_at": spec.starts_local, "/ends_at": spec.ends_local}
    for index, day in enumerate(spec.days):
        times |= {f"/days/{index}/starts_at": day.starts_local, f"/days/{index}/ends_at": day.ends_local}
    for name, local in times.items():
        if is_skipped_time(local, spec.time_zone):
            yield FieldFault(name, "skipped_time")
    if spec.has_ended(now_ms):
        yield FieldFault("/days" if spec.days else "/ends_at", "past")
    if spec.draw is not None and spec.draw.closes_ms <= now_ms:
        yield FieldFault("/draw/closes_at", "past")
    is_online = (
        spec.join_url is not None and attendance_of(spec) is Attendance.ONLINE and not spec.sells_passes
    )
    if (
        is_online
        and spec.payment
        and spec.payment.at_door
        and any(item.may_cost for item in spec.ticket_types)
    ):
        yield FieldFault("/payment/at_door", "no_door")
    for index, ticket_type in enumerate(spec.ticket_types):
        if ticket_type.currency not in MINOR_DIGITS:
            yield FieldFault(f"/categories/{index}/price/currency", "no_currency")
