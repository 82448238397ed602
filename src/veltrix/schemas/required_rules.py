"""Which rules version an event needs, because older processes cannot read all of it."""

from __future__ import annotations

from typing import Final

from veltrix.domain.event import EventSpec, QuestionKind

_FIRST_KINDS: Final = (QuestionKind.TEXT, QuestionKind.CHOICE, QuestionKind.BOOLEAN)


def needs_ticketing(spec: EventSpec) -> bool:
    """Whether it has anything that older processes cannot read."""
    return (
        spec.payment is not None
        or bool(spec.code_batches)
        or not (spec.passing_on and spec.returning)
        or any(code.discount or code.valid or not code.locks for code in spec.access_codes)
        or any(each.kind not in _FIRST_KINDS or each.asked_with for each in spec.form.questions)
        or any(
            each.addon_to is not None or each.summary or each.hidden or each.after or each.tax_bp
            for each in spec.categories
        )
    )


def needs_version_7(spec: EventSpec) -> bool:
    """Whether it has a field or a value that older rules do not know."""
    payment = spec.payment
    return (
        bool(spec.programme or spec.metadata)
        or spec.archived
        or spec.returning_until is not None
        or bool(spec.refund_steps)
        or spec.full_refund is not None
        or spec.series is not None
        or any(
            each.minimum_minor is not None
            or each.needs_code
            or each.tax_parts
            or each.worth_minor is not None
            or each.card is not None
            for each in spec.categories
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
