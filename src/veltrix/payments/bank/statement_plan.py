"""The planned action for one payment of an imported bank statement.

A "question" is an unmatched payment that the organizer must review.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterable
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import Final, TypeVar

from veltrix.payments.bank.match_suggestions import MatchSuggestion
from veltrix.payments.bank.statement_history import SeenPayment
from veltrix.payments.bank.statement_matching import Balance, Match
from veltrix.payments.bank.statements.reader import StatementPayment
from veltrix.payments.bank.unmatched_payments import BankPayerDetails, Reason, SentRefund

T = TypeVar("T")
_WORKERS: Final = 64


class Action(Enum):
    """What the import does with a payment. `ASK` creates a question; `WAIT` means that one is still open."""

    RECORD = auto()
    ASK = auto()
    WAIT = auto()
    KNOWN = auto()
    DISMISSED = auto()
    OTHER_EVENT = auto()


@dataclass(slots=True)
class Plan:
    """The plan for one payment. The action is `RECORD` until the planner finds a reason against it.

    `other_event` is a referenced event outside the scope. `partial` means that only part of the amount is for
    `matches`, and `doubtful` that the transfer may have been imported before. `refund` is the refund that the
    payment seems to return.

    The last four fields describe the question: `question` is its id (empty if too many are open), and `home`
    is the event that lists it.
    """

    payment: StatementPayment
    seen: SeenPayment
    matches: list[Match]
    other_event: str
    action: Action = Action.RECORD
    partial: bool = False
    doubtful: bool = False
    refund: SentRefund | None = None
    reason: Reason | None = None
    suggestion: MatchSuggestion = field(default_factory=MatchSuggestion)
    question: str = ""
    home: str = ""

    @property
    def targets(self) -> list[Match]:
        """One match for each balance: the references of a booking or a rebooking lead to the same one."""
        by_balance: dict[Balance, Match] = {}
        for match in self.matches:
            by_balance.setdefault(match.balance, match)
        return list(by_balance.values())

    @property
    def orders(self) -> list[str]:
        """The orders that the payment's references belong to."""
        return sorted({match.payer for match in self.matches} - {""})

    @property
    def payer(self) -> BankPayerDetails:
        return BankPayerDetails(self.payment.text, self.payment.payer, self.payment.account)


def plans_with_action(action: Action, plans: Iterable[Plan]) -> list[Plan]:
    return [plan for plan in plans if plan.action is action]


async def run_concurrently(work: Callable[[T], Awaitable[None]], items: Iterable[T]) -> None:
    """Work on several items at a time. After an error no more are begun, and the first error is raised once
    the others have ended."""
    remaining, errors = iter(items), list[Exception]()

    async def worker() -> None:
        for item in remaining:
            if errors:
                return
            try:
                await work(item)
            except Exception as error:
                errors.append(error)

    await asyncio.gather(*(worker() for _ in range(_WORKERS)))
    if errors:
        raise errors[0]
