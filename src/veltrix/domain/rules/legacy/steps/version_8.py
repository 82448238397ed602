"""Frozen rules version 8: the steps that differ from version 7.

- A guest's address can change, which issues new ticket codes (`guests.py`).
- A transferred ticket keeps its right to a refund (`givers.py`).
- A closed online payment cannot be reopened (`online.py`).
- Organizers can retain money that arrived after the hold expired (`payments.py`).
- A promised refund cannot be retained (`../refunds.py`), and is due if the organizer cancels (`passes.py`).
- Real money turns a test ticket into a real one (`test_mode.py`).
- An unpaid invoice has a due date even without a hold, and the invoice of a cancelled event keeps charging a
  partial payment (`invoices.py`).
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from veltrix.domain.commands import Cancel, ChangeAnswers, Command, OpenPayment, RecordPayment, Transfer
from veltrix.domain.outcomes import StepResult
from veltrix.domain.rules.context import Context
from veltrix.domain.rules.legacy.steps import givers, guests, online, passes
from veltrix.domain.rules.legacy.steps.version_7 import STEPS_7

VERSION_8: Final = 8

STEPS_8: dict[type[Command], Callable[[Context, Command], StepResult]] = {
    **STEPS_7,
    ChangeAnswers: guests.change_answers_8,  # type: ignore[dict-item] # each step takes the command it is filed under
    OpenPayment: online.open_payment_8,  # type: ignore[dict-item]
    Cancel: passes.cancel_8,  # type: ignore[dict-item]
    Transfer: givers.transfer,  # type: ignore[dict-item]
    RecordPayment: givers.record_payment,  # type: ignore[dict-item]
}
