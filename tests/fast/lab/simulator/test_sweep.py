"""A few seeds, the same on every run. With `--full` they are new: what they find is a defect, whoever changed
what. `make simulate` runs many.

The first of them is run twice, for the base is a multiple of what `sweep` runs twice.
"""

from __future__ import annotations

import time
from itertools import count

import pytest

from veltrix.lab.simulator.explore import Sweep, explore

BUDGET_S = 10.0
BASE = 1_000_000
SEEDS_MIN = 3
SECONDS = 10.0


@pytest.mark.timeout(900)  # on a busy machine the last seed may take long; nothing is asserted about it
def test_seeds_find_nothing(record_property, full: bool):
    """With `--full` as many as the time allows, from a base that is printed. Nothing is found."""
    base = int(time.time()) * 1_000 if full else BASE
    print("from seed", base)  # noqa: T201 - shown when this fails in any way
    swept, ends_s = Sweep(), time.monotonic() + (BUDGET_S if full else 0)
    for found in explore(count(base), SECONDS):
        swept.add(found)
        if swept.failed or (swept.runs >= SEEDS_MIN and time.monotonic() > ends_s):
            break
    told = f"seeds {base} to {found.seed}, {swept.twice} twice, {swept.simulated_s:,.0f} simulated s"
    record_property("explored", told)
    for found in swept.failed:
        pytest.fail(
            f"veltrix simulate replay {found.seed} --seconds {SECONDS:g}:\n"
            + "\n".join(found.complaints[:20])
        )
