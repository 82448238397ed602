"""Building blocks for the steps of random payment scenarios.

A step chooses among the available options, acts, and may report violated invariants. Its choices are recorded
so that it can be replayed after earlier steps are removed.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Awaitable, Callable, Iterable, Iterator
from dataclasses import dataclass
from random import Random
from typing import TypeVar

from tests.support.money_stories.laws import Violation
from tests.support.money_stories.player import Player

T = TypeVar("T")


class StepNotPossible(Exception):
    """Raised to skip a step that cannot run now. Steps make all their choices before changing anything."""


@dataclass(frozen=True)
class Step:
    action: str
    choices: tuple[str, ...]


class Chooser:
    """A source of random or replayed choices. Each choice is recorded as the `label` of the chosen option."""

    def __init__(self, source: Random | Iterator[str]) -> None:
        self._source = source
        self.choices: list[str] = []

    def __call__(self, options: Iterable[T], label: Callable[[T], object] = str) -> T:
        labelled, repeats = dict[str, T](), Counter[str]()
        for option in options:
            name = str(label(option))
            repeats[name] += 1
            labelled[name if repeats[name] == 1 else f"{name} #{repeats[name]}"] = option
        if isinstance(self._source, Random):
            choice = self._source.choice(list(labelled)) if labelled else None
        else:
            choice = next(self._source, None)
        if choice not in labelled:
            raise StepNotPossible
        self.choices.append(choice)
        return labelled[choice]

    def one_in(self, n: int) -> bool:
        """Return True with a probability of 1/n."""
        return self([True, *[False] * (n - 1)])


Action = Callable[[Player, Chooser], Awaitable[Iterable[Violation] | None]]


def skip_unless(condition: object) -> None:
    """Skip the current step unless the condition holds."""
    if not condition:
        raise StepNotPossible
