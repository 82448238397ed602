"""Histories with money, for tests of the invariants."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Any

from tests.support.domain.partition import category, event_spec, under_rules
from tests.support.rules_versions import MONEY_SOURCES
from veltrix.domain import commands as ask
from veltrix.domain.event import BankTransfer, PaymentTerms
from veltrix.domain.facts import Fact, FactKind, NumberedFact
from veltrix.domain.registration import MoneySource, Registration
from veltrix.lab.invariants.money import check_money


class Books:
    """An event for 100 by bank transfer: what its facts say, and what was recorded."""

    def __init__(self, rules: int = MONEY_SOURCES) -> None:
        self.partition = under_rules(rules)
        adopted = Fact(FactKind.RULES_ADOPTED, "", "", rules_version=rules)
        self.facts = [NumberedFact(0, 0, -1, "", 0, "", adopted)]
        self.recorded: dict[int, int] = {}
        terms = PaymentTerms(transfer=BankTransfer("Conference", "DE02", 14))
        spec = event_spec(categories=(category("std", price_minor=100),), payment=terms)
        self.event = self.asks(ask.CreateEvent(spec, "key")).event
        self.asks(ask.OpenEvent())

    def asks(self, body: ask.Command, **rest: Any) -> Fact:
        """A command and its facts; the last one."""
        return self.add(self.partition.ask(body, getattr(self, "event", ""), **rest))

    def add(self, judgement: Any) -> Fact:
        """Keep the facts of a decision."""
        offset, now_ms = judgement.decision.offset, judgement.decision.log_time_ms
        self.facts += [
            NumberedFact(0, len(self.facts), offset, "", now_ms, "", each) for each in judgement.facts
        ]
        return judgement.facts[-1]

    def comes(self, *tickets: str) -> Registration:
        """Somebody registers."""
        made = self.add(self.partition.register(self.event, *tickets)).registration
        assert made is not None
        return made

    def pays(self, found: Registration, amount_minor: int) -> None:
        """Money arrives."""
        self.asks(ask.RecordPayment(found.id, found.person, amount_minor, source=MoneySource.TRANSFER))
        self.recorded[self.facts[-1].offset] = amount_minor

    def complaints(self, change: Callable[[Fact], Fact] = lambda fact: fact) -> str:
        """What is wrong, after a change of the last fact."""
        *facts, last = self.facts
        return "\n".join(check_money([*facts, replace(last, fact=change(last.fact))], self.recorded))
