"""Describes the refund terms of one occurrence in a booking (several occurrences booked at once), for pages
and mails."""

from __future__ import annotations

from typing import NamedTuple

from msgspec import UNSET

from veltrix.domain.events.event import EventSpec
from veltrix.domain.money.refunds import cap_refund_deadlines, course_returns_ms, usable_terms
from veltrix.domain.orders.registration import Registration
from veltrix.formatting.refund_terms import refund_terms


class BookedSpec(NamedTuple):
    """A registration in a booking, with the spec of its event."""

    registration: Registration
    spec: EventSpec


def occurrence_refund_terms(
    occurrence: BookedSpec, first: BookedSpec | None, now_ms: int, language: str
) -> str:
    """Return a text that says how much is refunded until which deadline, or "" without payment terms.

    A course can only be cancelled as a whole. For a course, pass its first occurrence as `first`: all
    deadlines are then capped at the last deadline of the first occurrence.
    """
    registration, spec = occurrence
    if registration.payment is UNSET:
        return ""
    promised = usable_terms(spec, registration)
    if first is not None:
        first_terms = usable_terms(first.spec, first.registration)
        last_ms = max(course_returns_ms(first.spec), *(term.until_ms for term in first_terms), 0)
        promised = cap_refund_deadlines(promised, last_ms)
    return refund_terms(promised, now_ms, spec.time_zone, language)
