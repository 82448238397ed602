"""Selects the test cases (cells) of the sales matrix.

A cell combines a way to get tickets, a set of event features, and an interlude: something that happens to the
event before the tickets are issued.
"""

from dataclasses import dataclass
from datetime import timedelta
from functools import cached_property, reduce
from itertools import product
from operator import or_
from random import Random

from tests.support.matrix.axes import (
    AMENDING_WAYS,
    DRAWS,
    FEATURE_GROUPS,
    FEATURES,
    INTERLUDES,
    SERIES_WAYS,
    WAY_SETTINGS,
    Ending,
    Interlude,
    Prelude,
    Way,
    WayOut,
    private_slot,
)
from tests.support.matrix.sales import BASE, Sale

MAIN_INTERLUDE = "nothing"
"""The interlude that even a sampled run combines with every way and every feature."""
FIXED_COMBINATIONS = (
    ("second ticket cheaper", "limited code", "late joiners"),
    ("extra", "bank transfer"),
    ("tables", "question", "group ticket"),
)
"""Feature combinations that run with the main interlude, and with every interlude in a full run."""
DRAW_DELAY = timedelta(minutes=20)
"""The time between the interlude and the closing of a draw."""
_WAYS_WITH_ALL_FEATURES = [way for way in Way if way not in (*DRAWS, *SERIES_WAYS)]
"""The ways that support every feature."""
COMBINATIONS_IN_FULL = 10
"""Random feature combinations for each way and interlude, in a full run."""
COMBINATION_SHARE = 0.25
"""The share of those pairs that get one combination in a sampled run."""
RETURNED_FEATURES = (
    ("donation", "group ticket", "extra"),
    ("second ticket cheaper", "invoice"),
    ("donation", "limited code", "invoice"),
    ("group ticket", "group discount", "tables"),
    ("extra", "chosen price"),
)
"""The features that meet every ending. A sampled run takes the first two combinations, at the checkout."""
RETURNED_WAYS = (Way.CHECKOUT, Way.ORGANIZER_ADDS, Way.BOX_OFFICE, Way.APPROVAL)


@dataclass(frozen=True)
class Cell:
    way: Way
    features: tuple[str, ...]
    interlude_name: str
    ending: Ending | None = None
    """None if the buyer returns one ticket and uses the other."""

    def __str__(self) -> str:
        features = ", ".join(self.features) or "no feature"
        return " | ".join((self.way, features, self.interlude_name, *(self.ending or ())))

    @property
    def interlude(self) -> Interlude:
        return INTERLUDES[self.interlude_name]

    @cached_property
    def before(self) -> Sale:
        """The event and order settings before the interlude."""
        # An order that is amended begins with one person in its slot.
        features = FEATURES | ({"private slot": private_slot(1)} if self.way in AMENDING_WAYS else {})
        parts = [*(features[name] for name in self.features), WAY_SETTINGS.get(self.way, Sale())]
        if self.way in DRAWS:
            parts.append(Sale(event={"draw": {"closes_at": (self.interlude.until + DRAW_DELAY).isoformat()}}))
        return reduce(or_, parts, BASE | self.interlude.plan)

    @cached_property
    def after(self) -> Sale:
        """The event and order settings after the interlude."""
        return self.before | self.interlude.change


def cells_of(way: Way, *, full: bool, seed: int = 0) -> list[Cell]:
    return [cell for interlude in INTERLUDES for cell in _cells_with(way, interlude, full=full, seed=seed)]


def cells_ending_with(way_out: WayOut, *, full: bool) -> list[Cell]:
    """Return cells for events of a single day, whose door admits before the refund terms lapse."""
    sales = (
        product(RETURNED_WAYS, RETURNED_FEATURES) if full else product([Way.CHECKOUT], RETURNED_FEATURES[:2])
    )
    return [
        Cell(way, ("single day", *features), MAIN_INTERLUDE, Ending(prelude, way_out))
        for way, features in sales
        for prelude in Prelude
    ]


def _cells_with(way: Way, interlude: str, *, full: bool, seed: int) -> list[Cell]:
    """Return cells with single features and random combinations.

    A sampled run distributes the features of a minor interlude across the ways, so that all pairs still
    occur.
    """
    required_features = INTERLUDES[interlude].only_with
    features = list(required_features or FEATURES)
    if not (full or required_features or interlude == MAIN_INTERLUDE):
        features = (
            features[_WAYS_WITH_ALL_FEATURES.index(way) :: len(_WAYS_WITH_ALL_FEATURES)]
            if way in _WAYS_WITH_ALL_FEATURES
            else []
        )
    selections = [(), *((name,) for name in features)]
    if full or interlude == MAIN_INTERLUDE:
        selections += FIXED_COMBINATIONS
    random = Random(f"{way} {interlude} {seed}")
    if full:
        selections += [_combination(random) for _ in range(COMBINATIONS_IN_FULL)]
    elif random.random() < COMBINATION_SHARE:
        selections.append(_combination(random))
    return [
        Cell(way, names, interlude)
        for names in dict.fromkeys(selections)
        if INTERLUDES[interlude].fits(names)
    ]


def _combination(random: Random) -> tuple[str, ...]:
    """Return a random combination with at most one feature from each group."""
    return tuple(random.choice(list(group)) for group in FEATURE_GROUPS if random.random() < 0.5)
