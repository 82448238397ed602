"""Allocates the ids that keep a bank statement's payments from being recorded twice.

A payment gets a command id, under which it is recorded, or a "question" id, under which it is stored as
unmatched for the organizer's review.

Ids are derived from the event and the payment's references (or else its sender), amount and day. Payments
with equal values form a group, and differ by position: if Ada transfers €25 twice on one day, her payments
get positions 1 and 2.

An import also stores a `SeenPayment` for each imported payment, which "claims" its ids. An id that is
used but unclaimed is left to `features/upgrades/imported_transfers.py`.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable
from hashlib import blake2b
from itertools import count
from typing import NamedTuple

from veltrix.domain.identifiers import command_id
from veltrix.domain.outcomes import Decision, Outcome
from veltrix.features.payments.bank.statement_history import SeenPayment, day_comparison_key
from veltrix.features.payments.bank.statements.reader import StatementPayment, sender_of
from veltrix.features.payments.bank.unmatched_payments import (
    BankPayerDetails,
    QuestionIndex,
    UnmatchedPayment,
    question_id,
)
from veltrix.ports.queries import Queries


class IdGroup(NamedTuple):
    """The values from which a sequence of ids is derived."""

    event: str
    registration: str
    """The id of the registration that the payment refers to, if any."""
    payment_values: tuple[object, ...]
    """The payment's reference numbers (or sender), amount, currency and day."""

    @classmethod
    def for_payment(cls, payment: StatementPayment, event: str, registration: str = "") -> IdGroup:
        references_or_sender = tuple(payment.references.get(event, ())) or payment.sender
        return cls(
            event,
            registration,
            (references_or_sender, payment.amount_minor, payment.currency, day_comparison_key(payment.day)),
        )

    @classmethod
    def for_question(cls, question: UnmatchedPayment, payer: BankPayerDetails, event: str) -> IdGroup:
        """Return the id group of an unmatched payment that has no payment reference."""
        sender = sender_of(payer.name, payer.text)
        return cls(
            event, "", (sender, question.amount_minor, question.currency, day_comparison_key(question.day))
        )

    def key(self, position: int) -> str:
        return blake2b(repr((self.payment_values, position)).encode(), digest_size=16).hexdigest()


class PaymentIds(NamedTuple):
    """The ids of one position in a group. `command` is empty without a registration."""

    command: str
    question: str


class IdAllocator:
    """Allocates ids during the import of one file. The caller must hold the organizer's lock."""

    def __init__(
        self, queries: Queries, organizer: str, seen: Iterable[SeenPayment], questions: QuestionIndex
    ) -> None:
        self._queries = queries
        self._organizer = organizer
        self._questions = questions
        self._claimed = {
            claimed for payment in seen for claimed in (payment.command, *payment.questions) if claimed
        }
        # A cache by command id. A payment without a registration has the empty id, which needs no lookup.
        self._decisions: dict[str, Decision | None] = {"": None}
        self._last_position: dict[IdGroup, int] = defaultdict(int)

    async def decision(self, command: str) -> Decision | None:
        if command not in self._decisions:
            decided = await self._queries.decision(command)
            self._decisions[command] = None if decided is None else decided[0]
        return self._decisions[command]

    async def is_recorded(self, command: str) -> bool:
        decision = await self.decision(command)
        return decision is not None and decision.outcome is Outcome.ACCEPTED

    def command_id(self, group: IdGroup, key: str) -> str:
        return command_id((self._organizer, "bank payment", group.event, group.registration, key))

    def ids_at(self, group: IdGroup, position: int) -> PaymentIds:
        key = group.key(position)
        return PaymentIds(
            self.command_id(group, key) if group.registration else "", question_id(group.event, key)
        )

    async def unclaimed_ids(self, group: IdGroup, min_positions: int) -> list[PaymentIds]:
        """Return the group's ids that are used but unclaimed, searching at least `min_positions`."""
        unclaimed = list[PaymentIds]()
        for position in count(1):
            ids = self.ids_at(group, position)
            if not self._claimed.isdisjoint(ids):
                continue
            if ids.question in self._questions or await self.is_recorded(ids.command):
                unclaimed.append(ids)
            elif position >= min_positions and await self.decision(ids.command) is None:
                break
        return unclaimed

    async def reserve(self, group: IdGroup) -> PaymentIds:
        """Claim and return the group's first unused ids."""
        while True:
            self._last_position[group] += 1
            ids = self.ids_at(group, self._last_position[group])
            if (
                self._claimed.isdisjoint(ids)
                and ids.question not in self._questions
                and await self.decision(ids.command) is None
            ):
                self._claimed.update(filter(None, ids))
                return ids
