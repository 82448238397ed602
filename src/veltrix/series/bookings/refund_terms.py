"""What comes back for dates that were booked together, in words."""

from __future__ import annotations

from typing import NamedTuple

from msgspec import UNSET

from veltrix.domain.event import EventSpec
from veltrix.domain.money.refunds import course_returns_ms, promised_to, promised_until
from veltrix.domain.registration import Registration
from veltrix.formatting.refund_terms import refund_terms


class BookedSpec(NamedTuple):
    """A date that somebody has, with its event."""

    registration: Registration
    spec: EventSpec


def date_terms(date: BookedSpec, first: BookedSpec | None, now_ms: int, language: str) -> str:
    """What comes back for a date, and until when. With the `first` one of a course that can only be given
    back as a whole, that is before it begins."""
    found, spec = date
    if found.payment is UNSET:
        return ""
    promised = promised_to(spec, found)
    if first is not None:
        known = promised_to(first.spec, first.registration)
        last_ms = max(course_returns_ms(first.spec), *(each.until_ms for each in known), 0)
        promised = promised_until(promised, last_ms)
    return refund_terms(promised, now_ms, spec.time_zone, language)
