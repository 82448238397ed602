"""Injects one deliberate bug into this process, and runs the simulator until the bug is detected.

`python -m tests.support.simulator.mutants.search look NAME FIRST COUNT` tries the saved scenario, the last
successful seed, and COUNT seeds from FIRST, then prints the result as JSON. `keep` instead of `look`
minimizes the failing run, and writes tests/scenarios/NAME.json.
"""

from __future__ import annotations

import json
import re
import sys
import time
from collections.abc import Iterator
from dataclasses import asdict, dataclass, field, replace
from itertools import islice
from pathlib import Path
from typing import TYPE_CHECKING

from tests.support.paths import SCENARIOS
from tests.support.simulator.mutants.catalogue import MUTANTS
from tests.support.simulator.mutants.planting import Mutant, check, plant

if TYPE_CHECKING:  # Veltrix is imported only after the bug is planted
    from veltrix.lab.simulator.explore import Run

SECONDS = 10.0
"""Simulated seconds under faults in each run."""
SHRINK_RUNS = 100
KNOWN_SEEDS = Path(__file__).with_name("seeds.json")
"""The seed that last found each bug. Other code changes a seed's timing, but not its faults and clients."""


@dataclass(slots=True)
class Search:
    """The result of a search.

    `complaint` is the detecting error, if any, and `seed` the seed that caused it. `others` holds one
    unrelated error of each kind.
    """

    mutant: str
    complaint: str = ""
    seed: int | None = None
    runs: int = 0
    cpu_s: float = 0.0
    others: list[str] = field(default_factory=list)

    @property
    def passed(self) -> bool:
        """Whether the bug was found, or every run of an equivalent one passed."""
        return bool(self.complaint) != bool(MUTANTS[self.mutant].equivalent)


def known_seeds() -> dict[str, int]:
    return json.loads(KNOWN_SEEDS.read_text(encoding="utf-8"))


def scenario_of(name: str) -> Path:
    """Return the path of a mutant's saved scenario."""
    return SCENARIOS / (re.sub(r"[^a-z0-9]+", "-", name.lower()).strip("-") + ".json")


def _runs(mutant: Mutant, first: int, count: int) -> Iterator[tuple[int | None, Run]]:
    """Yield (seed, run), most promising first. The seed is None for the saved scenario."""
    from veltrix.lab.simulator.explore import run, run_plan, seeds_with
    from veltrix.lab.simulator.scenarios import from_text

    if (path := scenario_of(mutant.name)).exists():
        yield None, run_plan(from_text(path.read_text(encoding="utf-8"), any_python=True).plan)
    seeds = [known_seeds().get(mutant.name), *islice(seeds_with(mutant.features, first), count)]
    for seed in dict.fromkeys(seeds):
        if seed is not None:
            yield seed, run(seed, SECONDS, faults=mutant.faults)


def find_bug(mutant: Mutant, first: int, count: int) -> Search:
    """Run simulations until the mutant's intended invariant fails."""
    from veltrix.lab.simulator.shrink import kind_of

    search = Search(mutant.name)
    others = dict[str, str]()
    for seed, run in _runs(mutant, first, count):
        search.runs += 1
        if matching := mutant.own_complaints(run.complaints):
            search.seed, search.complaint = seed, matching[0]
            break
        others |= {kind_of(complaint): complaint for complaint in run.complaints}
    return replace(search, cpu_s=round(time.process_time(), 1), others=list(others.values()))


def save_scenario(mutant: Mutant, first: int, count: int) -> Search:
    """Shrink the first run that finds the bug, and save it."""
    from veltrix.lab.simulator.explore import run_plan
    from veltrix.lab.simulator.scenarios import Scenario, to_text
    from veltrix.lab.simulator.shrink import shrink_run

    for seed, run in _runs(mutant, first, count):
        if matching := mutant.own_complaints(run.complaints):
            plan, complaint = shrink_run(replace(run, complaints=matching), run_plan, max_runs=SHRINK_RUNS)
            scenario = Scenario(plan, f"{mutant.name} (breaks: {mutant.breaks})", complaint, mutant.name)
            scenario_of(mutant.name).write_text(to_text(scenario), encoding="utf-8")
            return Search(mutant.name, complaint, seed)
    return Search(mutant.name)


def main(action: str, name: str, first: str, count: str) -> None:
    mutant = MUTANTS[name]
    check(mutant)
    plant(mutant)
    search = {"look": find_bug, "keep": save_scenario}[action](mutant, int(first), int(count))
    sys.stdout.write(json.dumps(asdict(search)) + "\n")


if __name__ == "__main__":
    main(*sys.argv[1:])
