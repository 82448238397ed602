"""Rules version 8: the invoice of a cancelled event keeps what was paid of it (`invoices.py`). Friends get
another address and new codes (`guests.py`). Passed-on tickets keep their refunds (`givers.py`). A payment
that was closed stays closed (`online.py`). Organizers can keep money that came after the time to pay
(`payments.py`), but not what was promised (`refunds.py`), which goes back by itself if they cancel a ticket
(`passes.py`). Real money makes a test ticket real (`test_mode.py`). An invoice has a due date also if nothing
is held (`invoices.py`).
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
