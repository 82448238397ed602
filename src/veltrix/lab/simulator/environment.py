"""Patches the process for a simulation: clocks, randomness, rules versions, limits and `buggify` hooks.

A `buggify` site is a place in the product code where a simulation can force a rare path.
"""

from __future__ import annotations

import gc
import os
import random
import socket
import subprocess
import sys
import threading
import time
from collections import Counter
from collections.abc import Callable, Collection, Generator, Iterator, Mapping
from contextlib import contextmanager
from random import Random
from typing import Any, Final

import veltrix.services.processing.processor
from veltrix.domain import decider, limits
from veltrix.lab.simulator.loop import CURRENT_PROCESS, Forbidden
from veltrix.ports import simulated

CLOCK_FUNCTIONS: Final = (
    "time", "time_ns", "monotonic", "monotonic_ns", "perf_counter", "perf_counter_ns", "sleep",
)  # fmt: skip
RANDOM_FUNCTIONS: Final = (
    "random", "uniform", "randint", "randrange", "choice", "choices", "shuffle", "sample", "getrandbits",
    "randbytes", "gauss", "expovariate",
)  # fmt: skip
_EXEMPT_MODULES: Final = frozenset({"logging"})


def _guard(name: str, real: Callable[..., Any]) -> Callable[..., Any]:
    simulation_thread = threading.get_ident()

    def forbidden(*args: Any, **options: Any) -> Any:
        if (
            threading.get_ident() != simulation_thread
            or sys._getframe(1).f_globals.get("__name__") in _EXEMPT_MODULES
        ):
            return real(*args, **options)
        raise Forbidden(f"{name} in a simulation: time and chance enter through ports")

    return forbidden


def _require_seed(real: Callable[..., None]) -> Callable[..., None]:
    simulation_thread = threading.get_ident()

    def seed(self: random.Random, a: Any = None, *args: Any, **options: Any) -> None:
        if a is None and threading.get_ident() == simulation_thread:
            raise Forbidden("random.Random without a seed in a simulation")
        real(self, a, *args, **options)

    return seed


def _replacements() -> list[tuple[Any, str, Any]]:
    """Return what is replaced: (owner, name, replacement)."""
    patches: list[tuple[Any, str, Any]] = [
        (time, name, _guard(f"time.{name}", getattr(time, name))) for name in CLOCK_FUNCTIONS
    ]
    patches += [(random, name, _guard(f"random.{name}", getattr(random, name))) for name in RANDOM_FUNCTIONS]
    urandom = _guard("os.urandom", os.urandom)
    patches += [(os, "urandom", urandom), (random, "_urandom", urandom)]
    patches.append((random.Random, "seed", _require_seed(random.Random.seed)))
    for owner, name in (
        (threading.Thread, "start"),
        (socket.socket, "__init__"),
        (subprocess.Popen, "__init__"),
    ):
        patches.append((owner, name, _guard(f"{owner.__name__}.{name}", getattr(owner, name))))
    return patches


@contextmanager
def without_gc() -> Generator[None]:
    """Turn garbage collection off: finalizers would run at moments that depend on earlier runs.

    Around a whole run this also saves time, since the run's objects are collected once, when none is in use
    any more.
    """
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if was_enabled:
            gc.enable()


@contextmanager
def forbid_nondeterminism() -> Generator[None]:
    """Make threads, processes, sockets, real clocks and unseeded randomness raise `Forbidden`.

    They would make a run impossible to repeat. Python's own logging may read the clock, since nobody uses
    that time. Other threads of this process, such as a progress bar's, are not affected.
    """
    originals = [(owner, name, getattr(owner, name)) for owner, name, _ in _replacements()]
    for owner, name, guard in _replacements():
        setattr(owner, name, guard)
    try:
        with without_gc():
            yield
    finally:
        for owner, name, real in originals:
            setattr(owner, name, real)


class _RulesByRelease(Mapping[int, Any]):
    """The rules that the current host's release knows."""

    def __init__(self, rules: Mapping[int, Any], old_release_hosts: set[str]) -> None:
        self._rules = rules
        self._old_release_hosts = old_release_hosts

    def __getitem__(self, version: int) -> Any:
        if version == limits.NEWEST_RULES:
            process = CURRENT_PROCESS.get(None)
            if process is not None and process.host in self._old_release_hosts:
                raise KeyError(version)
        return self._rules[version]

    def __iter__(self) -> Iterator[int]:
        return (version for version in self._rules if version in self)

    def __len__(self) -> int:
        return sum(1 for _ in self)


@contextmanager
def simulate_releases(old_release_hosts: set[str]) -> Generator[None]:
    """Simulate two releases: hosts named in `old_release_hosts` do not know the newest rules version.

    The services look the rules up in module attributes, which are replaced for the time of a run.
    """
    rules_by_release: Any = _RulesByRelease(decider.RULES, old_release_hosts)
    modules: tuple[Any, ...] = (decider, veltrix.services.processing.processor)
    rules = decider.RULES
    try:
        for module in modules:
            module.RULES = rules_by_release
        yield
    finally:
        for module in modules:
            module.RULES = rules


LOWERED_LIMITS: Final[dict[str, tuple[float, ...]]] = {
    "PROMOTIONS_PER_DECISION": (2, 5),
    "UNDECIDED_SHARE_ONE_EVENT": (8 / limits.UNDECIDED_MAX, 20 / limits.UNDECIDED_MAX),
    "UNDECIDED_SHARE_REGISTRATIONS": (25 / limits.UNDECIDED_MAX,),
    "PAYMENT_DAY_S": (5, 10),
    "PAYMENT_MINUTE_S": (1, 2),
}
"""Limits that a run may lower, with the values it can choose: reaching the real ones would take thousands of
requests."""
LOWERED_DRAW_LIMITS: Final[dict[str, tuple[float, ...]]] = {
    "DRAWN_PER_DECISION": (1, 1, 3, limits.DRAWN_PER_DECISION),
    "BEACON_GIVE_UP_AFTER_MS": (1_000,),
}
"""The limits for every run with draws.

They split even a small draw into many steps, and let the organizer stop waiting for the beacon early.
"""


def choose_lowered_limits(random: Random) -> dict[str, float]:
    """Choose a random half of the limits, and a low value for each."""
    return {name: random.choice(values) for name, values in LOWERED_LIMITS.items() if random.random() < 0.5}


@contextmanager
def override_limits(overrides: Mapping[str, float]) -> Generator[None]:
    """Override limits. This must also cover the run's audit, which replays the decisions."""
    originals = {name: getattr(limits, name) for name in overrides}
    try:
        vars(limits).update(overrides)
        yield
    finally:
        vars(limits).update(originals)


SITE_PROBABILITIES: Final = (0.01, 0.05, 0.25)
"""The probabilities with which an active `buggify` site may take its rare path."""


class Buggify:
    """Implements two hooks: `buggify` forces a rare path, and `sometimes` counts that a place was reached.

    A random half of the `buggify` sites is active, each with its own probability. `only` restricts them
    further.
    """

    def __init__(self, random: Random, only: Collection[str] | None = None) -> None:
        self.probabilities = {
            site: random.choice(SITE_PROBABILITIES) for site in simulated.SITES if random.random() < 0.5
        }
        if only is not None:
            self.probabilities = {site: share for site, share in self.probabilities.items() if site in only}
        self._streams = {site: Random(random.getrandbits(64)) for site in simulated.SITES}  # noqa: S311 - seeded
        self.site_counts: Counter[str] = Counter()
        self.mark_counts: Counter[str] = Counter()
        self.is_disabled = True

    def takes_rare_path(self, site: str) -> bool:
        """Return whether the current host takes the rare path at this site. Code outside of hosts never
        does."""
        probability = self.probabilities.get(site)
        if probability is None:
            assert site in simulated.SITES, f"site {site!r} is not in the table"
            return False
        if (
            self.is_disabled
            or CURRENT_PROCESS.get(None) is None
            or self._streams[site].random() >= probability
        ):
            return False
        self.site_counts[site] += 1
        return True

    def count_mark(self, mark: str) -> None:
        """Count that a marked place in the code was reached."""
        assert mark in simulated.MARKS, f"mark {mark!r} is not in the table"
        self.mark_counts[mark] += 1

    @contextmanager
    def installed(self) -> Generator[None]:
        """Install the hooks for the time of a run."""
        simulated.install(self.takes_rare_path, self.count_mark)
        try:
            yield
        finally:
            simulated.install(None, None)
