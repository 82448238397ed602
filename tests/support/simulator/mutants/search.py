"""One process with one bug in it: looks for it, or keeps a small scenario that finds it.

`python -m tests.support.simulator.mutants.search seeds NAME FIRST COUNT SECONDS` runs seeds until one fails,
and prints what was found as JSON; the empty name plants nothing. `… look …` helps the search: it tries the
saved scenario of the bug first, and then only runs with the features and faults that bring it out. `… keep …`
shrinks what such a search finds, and writes tests/scenarios/NAME.json.
"""

from __future__ import annotations

import json
import re
import sys
import time
from collections.abc import Iterator
from itertools import islice
from pathlib import Path
from typing import Any

from tests.support.paths import SCENARIOS
from tests.support.simulator.mutants.catalogue import MUTANTS
from tests.support.simulator.mutants.planting import Misplanted, plant

SHRINK_RUNS = 100


def scenario_of(name: str) -> Path:
    """Where the scenario of a mutant is kept."""
    return SCENARIOS / (re.sub(r"[^a-z0-9]+", "-", name.lower()).strip("-") + ".json")


def faults_of(name: str) -> tuple[str, ...]:
    """The kinds of faults that bring a mutant out; none where any may."""
    return MUTANTS[name].faults if name else ()


def seeds_of(name: str, first: int, count: int, *, helped: bool) -> Iterator[int]:
    """So many seeds from the first on; `helped`: only those whose runs have what the mutant needs. Low
    seeds have no disaster, courses or draws, so what is needed is always chosen."""
    from veltrix.lab.simulator.disasters.run import DISASTERS
    from veltrix.lab.simulator.explore import seeds_with

    features = MUTANTS[name].features if name else ()
    wanted = [feature for feature in features if helped or feature in (*DISASTERS, "courses", "draws")]
    return islice(seeds_with(wanted, first), count)


def look(name: str, first: int, count: int, seconds: float, *, helped: bool = True) -> dict[str, Any]:
    """Run seeds from `first` on until one fails; `helped`: the saved scenario first, and chosen faults."""
    from veltrix.lab.simulator.explore import Run, run, run_plan
    from veltrix.lab.simulator.scenarios import from_text

    began_s, simulated_s, runs, where = time.monotonic(), 0.0, 0, None
    found, faults = Run(first), faults_of(name) if helped else ()
    if helped and name and scenario_of(name).exists():
        scenario = from_text(scenario_of(name).read_text(encoding="utf-8"), any_python=True)
        found, runs, where = run_plan(scenario.plan), 1, "kept scenario"
        simulated_s += found.simulated_s
    for seed in seeds_of(name, first, count, helped=helped):
        if not found.passed:
            break
        runs, where = runs + 1, f"seed {seed}"
        try:
            found = run(seed, seconds, faults=faults)
        except AssertionError as error:  # some bugs show before the simulation has begun
            return _told(where, runs, [str(error)], simulated_s, began_s)
        simulated_s += found.simulated_s
        found.complaints = [text for text in found.complaints if not name or MUTANTS[name].complaint in text]
    return _told(None if found.passed else where, runs, found.complaints[:5], simulated_s, began_s)


def _told(
    found: str | None, runs: int, complaints: list[str], simulated_s: float, began_s: float
) -> dict[str, Any]:
    took_s = round(time.monotonic() - began_s, 1)
    return {
        "found": found,
        "runs": runs,
        "complaints": complaints,
        "simulated_s": round(simulated_s, 1),
        "took_s": took_s,
    }


def keep(name: str, first: int, count: int, seconds: float) -> dict[str, Any]:
    """Find it by a seed, shrink that, and write it down."""
    from veltrix.lab.simulator.explore import run, run_plan
    from veltrix.lab.simulator.scenarios import Scenario, to_text
    from veltrix.lab.simulator.shrink import shrunk

    for seed in seeds_of(name, first, count, helped=True):
        found = run(seed, seconds, faults=faults_of(name))
        if not found.passed:
            break
    else:
        return {"found": None}
    assert found.plan is not None
    small, complaint = shrunk(found, run_plan, most=SHRINK_RUNS)
    why = f"{name} (breaks: {MUTANTS[name].breaks})"
    kept = Scenario(small, found=why, complaint=complaint, mutant=name)
    scenario_of(name).write_text(to_text(kept), encoding="utf-8")
    return {"found": f"seed {seed}", "from": found.plan.size(), "to": small.size(), "complaint": complaint}


def main(what: str, name: str, first: str, count: str, seconds: str) -> int:
    """Plant, look or keep, tell."""
    try:
        if name:
            plant(MUTANTS[name])
        budget = name, int(first), int(count), float(seconds)
        told = keep(*budget) if what == "keep" else look(*budget, helped=what == "look")
    except Misplanted as error:
        told = {"misplanted": str(error)}
    sys.stdout.write(json.dumps(told) + "\n")
    return 2 if "misplanted" in told else 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
