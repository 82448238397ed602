"""Simulates months of random failures, and counts their effects on commands and buyers.

The failures of each unit (such as a server) are a Poisson process. Commands are only counted between outages,
and simulated individually during one. If too few units of a group are up, intake (accepting commands) stops
until enough are repaired.
"""

from __future__ import annotations

import math
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from random import Random
from typing import Final

from veltrix.lab.simulator.availability.profile import Behaviour, Failure, MinMedianMax, Profile, Stops

DAY_S: Final = 86_400.0
MONTH_S: Final = 365.25 / 12 * DAY_S
DECIDED_OBJECTIVE_S: Final = 1.0
NOTIFIED_OBJECTIVE_S: Final = 60.0
JOURNEY_STEPS: Final = 5
"""A paying buyer needs the event's page, the checkout, the order, the payment and the ticket's page."""
JOURNEY_S: Final = 180.0
_NORMAL_APPROXIMATION_MIN: Final = 50.0


@dataclass(frozen=True, slots=True)
class ServiceOutage:
    """A period in which one function of the platform was unavailable."""

    cause: str
    stops: Stops
    start_s: float
    end_s: float


@dataclass(slots=True)
class Outcome:
    """The totals of a simulation. The `…_by` counters are keyed by the cause of failure.

    Each command belongs to one buyer's journey. `journeys_failed` is the expected number with an error page
    or a longer wait than the buyer's patience, and `journeys_delayed` the number with any noticeable wait.
    """

    months: float
    commands: int = 0
    refused: int = 0
    decided_late: int = 0
    told_late: int = 0
    """The number of commands whose notification took longer than `NOTIFIED_OBJECTIVE_S`."""
    lost: int = 0
    doubled: int = 0
    """The number of duplicate executions of commands."""
    wrong_notices: int = 0
    """The number of notifications about lost or duplicated commands."""
    timed_out: int = 0
    failures: int = 0
    journeys_failed: float = 0.0
    journeys_delayed: float = 0.0
    longest_s: float = 0.0
    """The duration of the longest outage."""
    refused_by: Counter[str] = field(default_factory=Counter)
    late_by: Counter[str] = field(default_factory=Counter)
    failures_by: Counter[str] = field(default_factory=Counter)

    def add(self, other: Outcome) -> None:
        """Add the totals of another simulation to this one."""
        self.months += other.months
        for name in ("commands", "refused", "decided_late", "told_late", "lost", "doubled"):
            setattr(self, name, getattr(self, name) + getattr(other, name))
        for name in ("wrong_notices", "timed_out", "failures", "journeys_failed", "journeys_delayed"):
            setattr(self, name, getattr(self, name) + getattr(other, name))
        self.longest_s = max(self.longest_s, other.longest_s)
        self.refused_by += other.refused_by
        self.late_by += other.late_by
        self.failures_by += other.failures_by

    @property
    def accepted(self) -> float:
        """Share of commands that were accepted at their first request."""
        return 1 - self.refused / max(1, self.commands)

    @property
    def completed(self) -> float:
        """Share of journeys that reach the ticket without an error page."""
        return max(0.0, 1 - self.journeys_failed / max(1, self.commands))

    @property
    def in_time(self) -> float:
        """Share of commands that were accepted and decided within a second."""
        return 1 - (self.refused + self.decided_late) / max(1, self.commands)


def simulate(profile: Profile, seed: int, months: float, *, slower: float = 1.0) -> Outcome:
    """Simulate a profile for `months`, deterministically for a seed. `slower` scales recovery times."""
    random = Random(f"{seed}/{profile.title}")  # noqa: S311 - repeatable on purpose
    end_s = months * MONTH_S
    outcome = Outcome(months)
    outcome.commands = _poisson(random, profile.commands_per_s * end_s)
    outages: list[ServiceOutage] = []
    downtimes_by_group: defaultdict[tuple[str, int, int], list[tuple[float, float]]] = defaultdict(list)
    for failure in profile.failure:
        for at_s, recovered_s, repaired_s in _draw_failures(random, failure, end_s, slower):
            outages.append(ServiceOutage(failure.cause, failure.stops, at_s, min(end_s, recovered_s)))
            outcome.failures_by[failure.cause] += 1
            _count_lost_and_repeated(random, profile, failure, outcome)
            if failure.group:
                downtimes_by_group[failure.group, failure.units, failure.needs].append((at_s, repaired_s))
    for (group, units, required_units), downtimes in downtimes_by_group.items():
        outages.extend(_without_quorum(group, units - required_units, downtimes, end_s))
    outcome.failures = sum(outcome.failures_by.values())
    for outage in sorted(outages, key=lambda outage: (outage.start_s, outage.end_s, outage.cause)):
        if outage.stops is not Stops.NOTHING:
            outcome.longest_s = max(outcome.longest_s, outage.end_s - outage.start_s)
            _simulate_outage(random, profile, outage, outcome)
        if outage.stops in (Stops.INTAKE, Stops.DECIDING):
            _interrupt_journeys(profile, outage, outcome)
    unaffected_commands = outcome.commands - outcome.refused - outcome.decided_late
    late = _poisson(random, max(0, unaffected_commands) * profile.behaviour.decided_late)
    outcome.decided_late += late
    if late:
        outcome.late_by["slow though nothing had failed"] += late
    return outcome


def _draw_failures(
    random: Random, failure: Failure, end_s: float, slower: float
) -> Iterator[tuple[float, float, float]]:
    """Yield the failure, recovery and repair time of each failure. A unit cannot fail while it is down."""
    for _ in range(failure.units):
        at_s = 0.0
        while (at_s := at_s + random.expovariate(1 / (failure.every_days * DAY_S))) < end_s:
            recovered_s = at_s + _draw(random, failure.recovery_s) * slower
            repaired_s = max(recovered_s, at_s + _draw(random, failure.repair_h) * 3600)
            yield at_s, recovered_s, repaired_s
            at_s = repaired_s


def _draw(random: Random, spread: MinMedianMax) -> float:
    """Draw a value from (minimum, median, maximum), equally likely on either side of the median."""
    minimum, median, maximum = spread
    return random.uniform(minimum, median) if random.random() < 0.5 else random.uniform(median, maximum)


def _poisson(random: Random, mean: float) -> int:
    """Draw from a Poisson distribution, by Knuth's method or, for large means, a normal approximation."""
    if mean > _NORMAL_APPROXIMATION_MIN:
        return max(0, round(random.gauss(mean, math.sqrt(mean))))
    limit = math.exp(-mean)
    product = random.random()
    count = 0
    while product > limit:
        product *= random.random()
        count += 1
    return count


def _count_lost_and_repeated(random: Random, profile: Profile, failure: Failure, outcome: Outcome) -> None:
    """Count the commands from just before a failure that it loses or repeats."""
    lost = _poisson(random, profile.commands_per_s * failure.loses_s)
    outcome.lost += lost
    outcome.wrong_notices += lost  # each lost command had already been notified
    repeated = _poisson(random, profile.commands_per_s * failure.repeats_s)
    if not profile.behaviour.dedupe:
        outcome.doubled += repeated
        outcome.wrong_notices += repeated


def _without_quorum(
    group: str, spare: int, downtimes: Sequence[tuple[float, float]], end_s: float
) -> Iterator[ServiceOutage]:
    """Yield the outages in which more than `spare` units of a group are down."""
    changes = sorted([(start, 1) for start, _ in downtimes] + [(end, -1) for _, end in downtimes])
    units_down = 0
    since_s = 0.0
    for at_s, change in changes:
        units_down_before = units_down
        units_down = units_down + change
        if units_down_before <= spare < units_down:
            since_s = at_s
        elif units_down <= spare < units_down_before and since_s < end_s:
            yield ServiceOutage(f"{group}: too few left", Stops.INTAKE, since_s, min(at_s, end_s))


def _simulate_outage(random: Random, profile: Profile, outage: ServiceOutage, outcome: Outcome) -> None:
    """Simulate each command that arrives during an outage."""
    length_s = outage.end_s - outage.start_s
    drain_s = profile.commands_per_s * length_s / profile.behaviour.decided_per_s
    for _ in range(_poisson(random, profile.commands_per_s * length_s)):
        remaining_s = random.uniform(0.0, length_s)
        if outage.stops is Stops.INTAKE:
            _simulate_blocked_request(random, profile.behaviour, outage, remaining_s, outcome)
        elif outage.stops is Stops.DECIDING and remaining_s + drain_s > DECIDED_OBJECTIVE_S:
            outcome.decided_late += 1
            outcome.late_by[outage.cause] += 1
        elif outage.stops is Stops.NOTIFYING and remaining_s > NOTIFIED_OBJECTIVE_S:
            outcome.told_late += 1


def _interrupt_journeys(profile: Profile, outage: ServiceOutage, outcome: Outcome) -> None:
    """Count the journeys with a step during an outage. Intake outages are assumed to show no waiting page."""

    def waiting_longer_than(wait_s: float) -> float:
        # A step waits longer than `wait_s` if it falls into this first part of the outage.
        window_s = max(0.0, outage.end_s - outage.start_s - wait_s)
        # Each step can hit a short window separately. A long window hits every journey that overlaps it.
        return profile.commands_per_s * min(JOURNEY_STEPS * window_s, window_s + JOURNEY_S)

    behaviour = profile.behaviour
    has_waiting_page = outage.stops is Stops.DECIDING and behaviour.pages_wait
    outcome.journeys_failed += waiting_longer_than(
        behaviour.patience_s if has_waiting_page else behaviour.held_s
    )
    outcome.journeys_delayed += waiting_longer_than(DECIDED_OBJECTIVE_S)


def _simulate_blocked_request(
    random: Random, behaviour: Behaviour, outage: ServiceOutage, remaining_s: float, outcome: Outcome
) -> None:
    """Simulate a request during an intake outage: it is delayed, refused, or times out."""
    max_wait_s = behaviour.held_s or behaviour.patience_s
    if remaining_s <= max_wait_s:
        if remaining_s > DECIDED_OBJECTIVE_S:
            outcome.decided_late += 1
            outcome.late_by[outage.cause] += 1
        return
    outcome.refused += 1
    outcome.refused_by[outage.cause] += 1
    if behaviour.held_s:
        return  # the response tells the client to retry with the same key
    outcome.timed_out += 1
    if behaviour.dedupe:
        return
    attempts = min(behaviour.attempts_max, 1 + int(remaining_s / behaviour.patience_s))
    executions = sum(random.random() < behaviour.executed_late for _ in range(attempts - 1)) + 1
    outcome.doubled += executions - 1
    outcome.wrong_notices += executions - 1
