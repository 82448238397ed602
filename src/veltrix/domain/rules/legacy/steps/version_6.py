"""Frozen rules version 6: the steps that differ from version 5.

Payments have a source, and an unmatched bank payment extends a hold (`settling.py`). A transferred ticket
belongs to its new holder even while it is unpaid (`passing_on.py`).
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from veltrix.domain.commands import Cancel, Command, ExpireHold, QuestionPayment, RecordPayment, Transfer
from veltrix.domain.outcomes import StepResult
from veltrix.domain.rules.context import Context
from veltrix.domain.rules.legacy.steps import passing_on, settling
from veltrix.domain.rules.legacy.steps.door import STEPS_5

MONEY_SOURCES: Final = 6
"""The first rules version with payment sources and unmatched payments."""

STEPS_6: dict[type[Command], Callable[[Context, Command], StepResult]] = {
    **STEPS_5,
    Transfer: passing_on.transfer,  # type: ignore[dict-item] # each step takes the command it is filed under
    Cancel: passing_on.cancel,  # type: ignore[dict-item]
    RecordPayment: settling.record_payment,  # type: ignore[dict-item]
    QuestionPayment: settling.question_payment,  # type: ignore[dict-item]
    ExpireHold: settling.expire_hold,  # type: ignore[dict-item]
}
