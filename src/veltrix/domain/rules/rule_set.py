"""The interface through which the decider uses one version of the rules."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from types import ModuleType
from typing import Any, Protocol

from veltrix.domain.commands import Command
from veltrix.domain.facts import Fact
from veltrix.domain.outcomes import Decided
from veltrix.domain.rules.context import Context
from veltrix.domain.state import EventState

Step = Callable[[Context, Any], Decided]
"""Decides the type of command that it is listed under."""

Steps = dict[type[Command], Step]


class Promotions(Protocol):
    """Returns up to `most` promotions from the waitlist; see `waitlist.promotion.promotions`."""

    def __call__(self, event: EventState, now_ms: int, most: int, *, offering: bool) -> list[Fact]: ...


@dataclass(frozen=True, slots=True)
class RuleSet:
    """One version of the rules.

    `complete_fact` adds what follows from a fact of an event, such as a corrected invoice, just before the
    fact is applied. It sees promotions too, and gets the log time. `limits` is the module with the version's
    limits. `promotes_in_rounds`: a promotion can make others due, because its add-ons then join the waitlist.
    `preceding` lists what is decided before a command of an event with days, as if it had arrived first.
    `ends_lapsed`: `promotions` also cancels lapsed tickets, so time alone can make it due.
    """

    steps: Steps
    promotions: Promotions
    complete_fact: Callable[[EventState, Fact, int], None]
    limits: ModuleType
    promotes_in_rounds: bool = True
    preceding: Callable[[EventState, Command], Sequence[Command]] | None = None
    ends_lapsed: bool = False
