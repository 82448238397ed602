"""Runs the fault simulator on a few fixed seeds, or with `--full` on new seeds until the time budget is
spent.

A failure on a new seed is a real bug, even if it is unrelated to your change. `make simulate` runs many more.
`explore` runs some seeds twice to check determinism, and `BASE_SEED` is one of them.
"""

from __future__ import annotations

import time
from itertools import count

import pytest

from veltrix.lab.simulator.explore import Sweep, explore

BUDGET_S = 10.0
BASE_SEED = 1_000_000
SEEDS_MIN = 3
SIMULATED_S = 10.0


@pytest.mark.quick
def test_seed_sweep_finds_no_violations(record_property, full: bool):
    base = int(time.time()) * 1_000 if full else BASE_SEED
    print("from seed", base)  # noqa: T201 - shown when this fails in any way
    sweep = Sweep()
    deadline_s = time.monotonic() + (BUDGET_S if full else 0)
    for result in explore(count(base), SIMULATED_S):
        sweep.add(result)
        if sweep.failed or (sweep.runs >= SEEDS_MIN and time.monotonic() > deadline_s):
            break
    summary = f"seeds {base} to {result.seed}, {sweep.twice} twice, {sweep.simulated_s:,.0f} simulated s"
    record_property("explored", summary)
    for result in sweep.failed:
        pytest.fail(
            f"veltrix simulate replay {result.seed} --seconds {SIMULATED_S:g}:\n"
            + "\n".join(result.complaints[:20])
        )
