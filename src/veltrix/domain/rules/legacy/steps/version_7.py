"""Frozen rules version 7: the steps that differ from version 6.

- Buyers can choose the price of some tickets (`prices.py`).
- Buyers can pay online (`online.py`), also in test mode (`test_mode.py`), and get invoices (`invoices.py`).
- Payments have a date (`money.py`).
- Organizers can correct addresses and add tickets (`by_organizer.py`).
- Events can be archived and deleted (`archiving.py`).
- Guests enter their own names (`guests.py`).
- Several dates can be booked together (`bookings.py`), or with a pass (`passes.py`).
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from veltrix.domain.commands import (
    AddTicket,
    Cancel,
    ChangeAnswers,
    ChangeEvent,
    ClosePayment,
    Command,
    ConfirmHold,
    CorrectPass,
    DeleteEvent,
    EndTestMode,
    ExpireHold,
    IssueInvoice,
    Move,
    OpenPayment,
    RecordPayment,
    Register,
    RemoveAttendee,
    ReturnMoney,
    ReturnVisit,
    Transfer,
    UsePass,
    Withdraw,
)
from veltrix.domain.outcomes import StepResult
from veltrix.domain.rules.context import Context
from veltrix.domain.rules.legacy.steps import (
    archiving,
    bookings,
    by_organizer,
    guests,
    invoices,
    online,
    passes,
    test_mode,
)
from veltrix.domain.rules.legacy.steps.version_6 import STEPS_6

VERSION_7: Final = 7

STEPS_7: dict[type[Command], Callable[[Context, Command], StepResult]] = {
    **STEPS_6,
    OpenPayment: online.open_payment,  # type: ignore[dict-item] # each step takes the command it is filed under
    Register: bookings.register,  # type: ignore[dict-item]
    ConfirmHold: bookings.confirm_hold,  # type: ignore[dict-item]
    ClosePayment: online.close_payment,  # type: ignore[dict-item]
    RecordPayment: online.record_payment,  # type: ignore[dict-item]
    ExpireHold: online.expire_hold,  # type: ignore[dict-item]
    Transfer: by_organizer.transfer,  # type: ignore[dict-item]
    RemoveAttendee: by_organizer.remove_data,  # type: ignore[dict-item]
    ChangeAnswers: guests.change_answers,  # type: ignore[dict-item]
    AddTicket: by_organizer.add_ticket,  # type: ignore[dict-item]
    ChangeEvent: archiving.change_event,  # type: ignore[dict-item]
    DeleteEvent: archiving.delete_event,  # type: ignore[dict-item]
    ReturnMoney: online.return_money,  # type: ignore[dict-item]
    IssueInvoice: invoices.issue_invoice,  # type: ignore[dict-item]
    EndTestMode: test_mode.end_test_mode,  # type: ignore[dict-item]
    UsePass: passes.use_pass,  # type: ignore[dict-item]
    ReturnVisit: passes.return_visit,  # type: ignore[dict-item]
    CorrectPass: passes.correct_pass,  # type: ignore[dict-item]
    Withdraw: passes.withdraw,  # type: ignore[dict-item]
    Cancel: passes.cancel,  # type: ignore[dict-item]
    Move: passes.move,  # type: ignore[dict-item]
}
