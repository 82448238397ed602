"""Builds histories of registrations and payments, for tests of the invariant checker `check_money`.

A history is the facts that an in-memory partition produces when it decides commands.
Tests tamper with the last fact and expect a violation.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Any

from tests.support.domain.partition import Partition, event_spec, make_ticket_type
from veltrix.domain import commands
from veltrix.domain.events.event import BankTransfer, PaymentTerms
from veltrix.domain.facts import Fact, NumberedFact
from veltrix.domain.orders.registration import MoneySource, Registration
from veltrix.lab.invariants.money import check_money


class FactRecorder:
    """The facts and recorded payments of an event whose ticket costs 100 minor units by bank transfer."""

    def __init__(self, **settings: Any) -> None:
        self.partition = Partition()
        self.facts: list[NumberedFact] = []
        # The amount of each payment, keyed by the log offset of its command.
        self.recorded: dict[int, int] = {}
        terms = PaymentTerms(transfer=BankTransfer("Conference", "DE02", days=14))
        spec = event_spec(ticket_types=(make_ticket_type("std", price_minor=100),), payment=terms, **settings)
        self.event = self.decide(commands.CreateEvent(spec, "key")).event
        self.decide(commands.OpenEvent())

    def decide(self, body: commands.Command, **options: Any) -> Fact:
        """Decide a command and return its last fact."""
        return self.add(self.partition.submit(body, getattr(self, "event", ""), **options))

    def add(self, judgement: Any) -> Fact:
        """Append a decision's facts to the history, and return the last one."""
        offset, now_ms = judgement.decision.offset, judgement.decision.log_time_ms
        self.facts += [
            NumberedFact(
                partition=0,
                seq=seq,
                offset=offset,
                command="",
                log_time_ms=now_ms,
                trace="",
                fact=fact,
            )
            for seq, fact in enumerate(judgement.facts, len(self.facts) + 1)
        ]
        return judgement.facts[-1]

    def register(self, *tickets: str) -> Registration:
        registration = self.add(self.partition.register(self.event, *tickets)).registration
        assert registration is not None
        return registration

    def pay(self, registration: Registration, amount_minor: int) -> None:
        self.decide(
            commands.RecordPayment(
                registration.id, registration.person, amount_minor, source=MoneySource.TRANSFER
            )
        )
        self.recorded[self.facts[-1].offset] = amount_minor

    def violations(self, change: Callable[[Fact], Fact] = lambda fact: fact) -> str:
        """Apply `change` to the last fact, and return the violations that `check_money` reports."""
        *facts, last = self.facts
        return "\n".join(check_money([*facts, replace(last, fact=change(last.fact))], self.recorded))
