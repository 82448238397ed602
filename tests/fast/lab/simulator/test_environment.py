"""Tests for the simulator's guards against real time and randomness, and for its hooks in production code.

A site is a `buggify()` call that can inject a fault; a mark is a `sometimes()` call that records coverage.
"""

from __future__ import annotations

import os
import random
import re
import threading
import time
import uuid
from collections.abc import Callable
from pathlib import Path
from random import Random

import pytest

from veltrix.lab.simulator.environment import Buggify, forbid_nondeterminism
from veltrix.lab.simulator.loop import SimulatedLoop
from veltrix.ports import simulated
from veltrix.ports.simulated import MARKS, SITES, buggify, sometimes

pytestmark = pytest.mark.extended


@pytest.mark.parametrize(
    "guarded_call", [time.time, lambda: os.urandom(1), random.random, uuid.uuid4, Random]
)
def test_guards_are_removed_even_after_an_error(guarded_call: Callable[[], object]):
    with pytest.raises(ZeroDivisionError), forbid_nondeterminism():
        _ = 1 / 0
    guarded_call()


def test_guards_allow_seeded_randomness_and_other_threads():
    timestamps: list[float] = []
    began, ended = threading.Event(), threading.Event()

    def read_clock() -> None:
        began.wait()
        timestamps.append(time.time())
        ended.set()

    thread = threading.Thread(target=read_clock)
    thread.start()
    with forbid_nondeterminism():
        assert Random("seed").random() == Random("seed").random()
        began.set()
        ended.wait()
    thread.join()
    assert len(timestamps) == 1


SRC = Path(simulated.__file__).parents[1]


def names_passed_to(function: str) -> set[str]:
    """Return the string literals passed to `function` anywhere in the source."""
    names: set[str] = set()
    for path in SRC.rglob("*.py"):
        names |= set(re.findall(rf'\b{function}\("([^"]+)"\)', path.read_text(encoding="utf-8")))
    return names


def test_site_and_mark_tables_match_the_source():
    assert names_passed_to("buggify") == set(SITES)
    assert names_passed_to("sometimes") == set(MARKS)
    assert len(SITES) >= 10


def test_hooks_do_nothing_outside_a_simulation():
    assert not any(buggify(site) for site in SITES for _ in range(100))
    sometimes("not even in the table")


def run_sites(seed: int) -> tuple[dict[str, float], list[bool]]:
    """Return the sites that the seed enables, and the results of their `buggify()` calls."""
    loop = SimulatedLoop(Random(1))
    sites = Buggify(Random(seed))
    loop.environment.append(sites.installed)
    sites.is_disabled = False

    async def main() -> list[bool]:
        return [buggify(site) for _ in range(200) for site in sorted(SITES)]

    activations = loop.run(main())
    loop.dispose()
    assert sum(sites.site_counts.values()) == sum(activations)
    assert set(sites.site_counts) <= set(sites.probabilities)
    return sites.probabilities, activations


def test_seed_enables_a_reproducible_subset_of_sites():
    assert run_sites(1) == run_sites(1)
    enabled = [run_sites(seed)[0] for seed in range(20)]
    assert all(0 < len(shares) < len(SITES) for shares in enabled)
    assert set().union(*enabled) == set(SITES)


def test_no_fault_is_injected_outside_hosts_or_in_the_calm_phase():
    """The calm phase is the end of a run, in which faults stop so that the cluster can recover."""
    loop = SimulatedLoop(Random(1))
    sites = Buggify(Random(2))
    loop.environment.append(sites.installed)
    sites.is_disabled = False
    assert not any(sites.takes_rare_path(site) for site in SITES for _ in range(100))
    sites.is_disabled = True

    async def main() -> bool:
        return any(buggify(site) for site in SITES for _ in range(100))

    assert loop.run(main()) is False
    loop.dispose()


def test_unknown_site_or_mark_raises_an_assertion_error():
    sites = Buggify(Random(1))
    with pytest.raises(AssertionError, match="not in the table"):
        sites.takes_rare_path("nowhere")
    with pytest.raises(AssertionError, match="not in the table"):
        sites.count_mark("never")
