"""Runs the simulator against each deliberate bug in a subprocess, and checks that the failing seeds pass
without the bug.
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
from collections.abc import Iterable, Iterator

from tests.support.paths import ROOT
from tests.support.simulator.mutants.catalogue import MUTANTS
from tests.support.simulator.mutants.search import SECONDS, Search
from veltrix.lab.simulator.explore import run


class MatrixError(Exception):
    """The search could not run, because the patch no longer applies or the subprocess failed."""


def look_for(name: str, first: int = 0, max_seeds: int | None = None) -> Search:
    """Search for a mutant with up to `max_seeds` seeds, by default the mutant's own budget."""
    count = MUTANTS[name].seeds if max_seeds is None else max_seeds
    process = subprocess.run(
        [
            sys.executable,
            "-m",
            "tests.support.simulator.mutants.search",
            "look",
            name,
            str(first),
            str(count),
        ],
        cwd=ROOT,
        env={**os.environ, "PYTHONPATH": os.pathsep.join([str(ROOT / "src"), str(ROOT)])},
        capture_output=True,
        text=True,
        check=False,
    )
    if process.returncode:
        raise MatrixError(f"{name}: {process.stderr[-600:]}")
    return Search(**json.loads(process.stdout))


def failures_without_bugs(searches: Iterable[Search]) -> Iterator[str]:
    """Yield the seeds that also fail on unmodified code. Saved scenarios are checked by the test suite."""
    runs = {(search.seed, MUTANTS[search.mutant].faults) for search in searches if search.seed is not None}
    for seed, faults in sorted(runs):
        for complaint in run(seed, SECONDS, faults=faults).complaints[:1]:
            yield f"seed {seed} with {', '.join(faults) or 'its own faults'} fails without a bug: {complaint}"
