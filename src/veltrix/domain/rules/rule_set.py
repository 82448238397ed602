"""The interface to one version of the business rules.

The decider turns each logged command into facts. Replaying the log must give the same facts, so the rules are
versioned and the decider calls them only through a `RuleSet`.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from types import ModuleType
from typing import Any, Protocol

from veltrix.domain.commands import Command
from veltrix.domain.facts import Fact
from veltrix.domain.outcomes import StepResult
from veltrix.domain.rules.context import Context
from veltrix.domain.state import EventState

Step = Callable[[Context, Any], StepResult]
"""A function that decides one type of command."""

Steps = dict[type[Command], Step]


class Promotions(Protocol):
    """Returns up to `most` promotions from the waitlist; see `waitlist_promotion.promotions`.

    `offering` means that seats have just become free, so any waiting order that fits may take them.
    """

    def __call__(self, event: EventState, now_ms: int, most: int, *, offering: bool) -> list[Fact]: ...


@dataclass(frozen=True, slots=True)
class RuleSet:
    """The functions and limits that make up one version of the rules."""

    steps: Steps
    promotions: Promotions
    complete_fact: Callable[[EventState, Fact, int], None]
    """Adds derived data, such as a corrected invoice, just before a fact is applied.

    It is also called for waitlist promotions. The last argument is the decision time in milliseconds.
    """
    limits: ModuleType
    """The module that defines this version's limits."""
    promotes_in_rounds: bool = True
    """Whether a promotion can trigger more, because the order's add-ons then join the waitlist."""
    preceding_commands: Callable[[EventState, Command], Sequence[Command]] | None = None
    """Returns the commands to decide before a given command, as if they had arrived first."""
    cancels_lapsed_tickets: bool = False
    """Whether `promotions` also cancels waitlisted tickets whose days or time slot are over.

    If so, it can produce facts merely because time has passed.
    """
