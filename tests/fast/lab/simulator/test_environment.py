"""While a simulation runs the real world is out of reach; outside of one, everything is as it was."""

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

from veltrix.lab.simulator.environment import Buggify, guarded
from veltrix.lab.simulator.loop import SimulatedLoop
from veltrix.ports import simulated
from veltrix.ports.simulated import MARKS, SITES, buggify, sometimes


@pytest.mark.parametrize("reach", [time.time, lambda: os.urandom(1), random.random, uuid.uuid4, Random])
def test_afterwards_all_is_as_it_was(reach: Callable[[], object]):
    """The guards end with the run, also when it fails."""
    with pytest.raises(ZeroDivisionError), guarded():
        _ = 1 / 0
    reach()


def test_seeded_chance_and_other_threads_go_on():
    """A generator with a seed is repeatable, so it is allowed; a progress bar's thread is no part of it."""
    looked: list[float] = []
    began, ended = threading.Event(), threading.Event()

    def look() -> None:
        began.wait()
        looked.append(time.time())
        ended.set()

    thread = threading.Thread(target=look)
    thread.start()
    with guarded():
        assert Random("seed").random() == Random("seed").random()
        began.set()
        ended.wait()
    thread.join()
    assert len(looked) == 1


SRC = Path(simulated.__file__).parents[1]


def named(function: str) -> set[str]:
    """What the code asks or tells, by the name it gives."""
    found: set[str] = set()
    for path in SRC.rglob("*.py"):
        found |= set(re.findall(rf'\b{function}\("([^"]+)"\)', path.read_text(encoding="utf-8")))
    return found


def test_the_tables_name_what_the_code_has():
    """Every site and every mark in the code stands in its table, and nothing else does; there are many."""
    assert named("buggify") == set(SITES)
    assert named("sometimes") == set(MARKS)
    assert len(SITES) >= 10


def test_production_is_never_difficult():
    """Outside of a simulation no site is difficult, and a mark tells nobody."""
    assert not any(buggify(site) for site in SITES for _ in range(100))
    sometimes("not even in the table")


def drawn(seed: int) -> tuple[dict[str, float], list[bool]]:
    """Which sites a seed enables, and what they say in a run."""
    loop, sites = SimulatedLoop(Random(1)), Buggify(Random(seed))
    loop.environment.append(sites.installed)
    sites.calm = False

    async def main() -> list[bool]:
        return [buggify(site) for _ in range(200) for site in sorted(SITES)]

    said = loop.run(main())
    loop.dispose()
    assert sum(sites.reached.values()) == sum(said)
    assert set(sites.reached) <= set(sites.shares)
    return sites.shares, said


def test_a_run_draws_a_half_of_the_sites():
    """The seed decides which sites are difficult, and when; over some seeds each of them is."""
    assert drawn(1) == drawn(1)
    enabled = [drawn(seed)[0] for seed in range(20)]
    assert all(0 < len(shares) < len(SITES) for shares in enabled)
    assert set().union(*enabled) == set(SITES)


def test_who_only_watches_and_who_is_calm_meets_no_difficulty():
    """Code that belongs to no host, and everybody once all is calm, is left alone."""
    loop, sites = SimulatedLoop(Random(1)), Buggify(Random(2))
    loop.environment.append(sites.installed)
    sites.calm = False
    assert not any(sites.activated(site) for site in SITES for _ in range(100))
    sites.calm = True

    async def main() -> bool:
        return any(buggify(site) for site in SITES for _ in range(100))

    assert loop.run(main()) is False
    loop.dispose()


def test_an_unknown_name_is_a_defect():
    """A site or a mark that is not in its table is an error where it is met, so that none is forgotten."""
    sites = Buggify(Random(1))
    with pytest.raises(AssertionError, match="not in the table"):
        sites.activated("nowhere")
    with pytest.raises(AssertionError, match="not in the table"):
        sites.marked("never")
