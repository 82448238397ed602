"""Schedules follow-up checks before a command, such as a cancellation, is submitted.

The command may require an online refund, or may credit a visit back to a multi-visit pass. Normally the
message about the command's result triggers that work, but a crash can lose the message. So a check (the
announcement) is stored in advance.

`registration.card` is set if the registration is a pass, and `registration.visit` if it was booked with one.
"""

from __future__ import annotations

from typing import Protocol

from veltrix.domain.commands import (
    Cancel,
    Command,
    Move,
    RecordPayment,
    RecordRefund,
    ReleaseHold,
    ReturnMoney,
    Withdraw,
)
from veltrix.domain.orders.registration import Registration

_MAY_REFUND = Cancel | Move | RecordPayment | RecordRefund | ReleaseHold | ReturnMoney | Withdraw
"""Commands that may change how much of an online payment must be refunded."""
_MAY_RETURN_VISIT = Cancel | ReleaseHold | Withdraw


class RefundScheduler(Protocol):
    """Schedules refund checks. Implemented by `payments.online.refund_checks.RefundChecks`."""

    async def expect_refund(self, organizer: str, registration: Registration, told: bool) -> None:
        """Schedule a check of the registration's online payments.

        `told` means that the buyer is already informed, so a refund sends no mail of its own.
        """


class VisitScheduler(Protocol):
    """Schedules checks of pass visits. Implemented by `series.passes.visits.VisitStore`."""

    async def schedule_fallback_check(self, organizer: str, registration: Registration) -> None:
        """Schedule a check of the visit that the registration uses or, for a pass, of all its visits."""


class Announcer:
    """Passes each announcement to the features that it concerns."""

    def __init__(self, refunds: RefundScheduler, visits: VisitScheduler) -> None:
        self._refunds = refunds
        self._visits = visits

    async def announce(
        self, organizer: str, registration: Registration, command: Command, *, told: bool = False
    ) -> None:
        """Schedule the checks that `command` needs. Call this before submitting it.

        Set `told` if a combined mail about several occurrences already mentions the refund.
        """
        if isinstance(command, _MAY_REFUND):
            await self._refunds.expect_refund(organizer, registration, told)
        if (registration.visit or registration.card) and isinstance(command, _MAY_RETURN_VISIT):
            await self._visits.schedule_fallback_check(organizer, registration)
