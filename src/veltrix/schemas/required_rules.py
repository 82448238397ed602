"""Determines which rules version an event's specification needs. During a rolling upgrade older processes
cannot decode newer fields, so a command with them must wait until its partition has adopted that version."""

from __future__ import annotations

from typing import Final

from veltrix.domain.event import EventSpec, QuestionKind

_FIRST_KINDS: Final = (QuestionKind.TEXT, QuestionKind.CHOICE, QuestionKind.BOOLEAN)


def needs_ticketing(spec: EventSpec) -> bool:
    """Whether the event uses features of the ticketing rules: payments, add-ons, discounts, newer question
    kinds."""
    return (
        spec.payment is not None
        or bool(spec.code_batches)
        or not (spec.passing_on and spec.returning)
        or any(code.discount or code.valid or not code.locks for code in spec.access_codes)
        or any(question.kind not in _FIRST_KINDS or question.asked_with for question in spec.form.questions)
        or any(
            category.addon_to is not None
            or category.summary
            or category.hidden
            or category.after
            or category.tax_bp
            for category in spec.categories
        )
    )


def needs_version_7(spec: EventSpec) -> bool:
    """Whether the event uses a field or value that rules before version 7 do not know."""
    payment = spec.payment
    return (
        bool(spec.programme or spec.metadata)
        or spec.archived
        or spec.returning_until is not None
        or bool(spec.refund_steps)
        or spec.full_refund is not None
        or spec.series is not None
        or any(
            category.minimum_minor is not None
            or category.needs_code
            or category.tax_parts
            or category.worth_minor is not None
            or category.card is not None
            for category in spec.categories
        )
        or (
            payment is not None
            and (
                payment.online is not None
                or not payment.cash_at_door
                or (payment.transfer is not None and payment.transfer.ends_days > 0)
            )
        )
    )
