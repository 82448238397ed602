"""Finds likely mistakes in events that the decider would accept."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime
from zoneinfo import ZoneInfo

from veltrix.domain.currencies import MINOR_DIGITS
from veltrix.domain.event import EventSpec
from veltrix.web.problems import FaultAt


def check_plausible(spec: EventSpec, now_ms: int, before: EventSpec | None = None) -> list[FaultAt]:
    """Likely mistakes, such as an event in the past. What was already so `before` may stay.

    Only checked on requests: the decider accepted such events once, so a replay must accept them too.
    """
    known = [] if before is None else list(_implausible(before, now_ms))
    return [fault for fault in _implausible(spec, now_ms) if fault not in known]


def _implausible(spec: EventSpec, now_ms: int) -> Iterator[FaultAt]:
    for name, local in (("/starts_at", spec.starts_local), ("/ends_at", spec.ends_local)):
        moment = datetime.fromisoformat(local).replace(tzinfo=ZoneInfo(spec.time_zone))
        if moment.timestamp() > moment.replace(fold=1).timestamp():  # true only for skipped times (PEP 495)
            yield FaultAt(name, "skipped_time")
    if spec.ends_ms() <= now_ms:
        yield FaultAt("/ends_at", "past")
    for index, category in enumerate(spec.categories):
        if category.currency not in MINOR_DIGITS:
            yield FaultAt(f"/categories/{index}/price/currency", "no_currency")
