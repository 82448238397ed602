"""The planned action for one payment of an imported bank statement.

A "question" is an unmatched payment, which the organizer must review. The API calls it a `PaymentQuestion`.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterable
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import Final, TypeVar

from veltrix.features.payments.bank.match_suggestions import MatchSuggestion
from veltrix.features.payments.bank.statement_history import SeenPayment
from veltrix.features.payments.bank.statement_matching import Balance, Match
from veltrix.features.payments.bank.statements.reader import StatementPayment
from veltrix.features.payments.bank.unmatched_payments import BankPayerDetails, Reason, SentRefund

T = TypeVar("T")
_WORKERS: Final = 64


class Action(Enum):
    """What the import does with a payment."""

    RECORD = auto()
    QUEUE_FOR_REVIEW = auto()  # create a question
    UNDER_REVIEW = auto()  # an earlier import created a question, which is still open
    ALREADY_RECORDED = auto()
    DISMISSED = auto()  # the organizer has decided not to record the payment
    OTHER_EVENT = auto()  # the payment is for an event that this import does not cover


@dataclass(slots=True)
class Plan:
    """The plan for one payment. The action is `RECORD` until the planner finds a reason against it."""

    payment: StatementPayment
    seen: SeenPayment
    """The history record by which later imports recognize the payment."""
    matches: list[Match]
    """The registrations whose payment references occur in the transfer's text."""
    other_event: str
    """The id of a referenced event that this import does not cover, if any."""
    action: Action = Action.RECORD
    is_partial: bool = False
    """Whether only part of the amount is for the registrations in `matches`."""
    may_be_duplicate: bool = False
    """Whether the transfer may have been imported before."""
    refund: SentRefund | None = None
    """The sent refund that the bank seems to have returned with this payment."""
    reason: Reason | None = None
    """Why the payment needs review."""
    suggestion: MatchSuggestion = field(default_factory=MatchSuggestion)
    question: str = ""
    """The id of the payment's question. Empty if it needs none, or if too many are open."""
    question_event: str = ""
    """The id of the event under which the question is listed."""

    def ignore_references(self) -> None:
        """Reset the plan to that of a payment without a reference."""
        self.matches = []
        self.other_event = ""
        self.is_partial = False
        self.action = Action.RECORD

    @property
    def distinct_matches(self) -> list[Match]:
        """The matches, keeping only the first for each balance.

        Several payment references can lead to the same debt: those of dates that were booked together, and
        those of a registration before and after it was moved to another date.
        """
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
    """Call `work` for the items concurrently.

    After an error no more calls start, and the first error is raised once the running calls have ended.
    """
    remaining = iter(items)
    errors = list[Exception]()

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
