"""Whole runs of the explorer."""

from __future__ import annotations

import os
import subprocess
import sys

from veltrix.lab.simulator.explore import run

SEEDS = [0, 4, 6]
SECONDS = 8.0


def test_a_seed_is_one_history():
    """Another process with another hash seed comes to the same digest, step for step."""
    here = run(SEEDS[0], SECONDS).digest
    code = f"from veltrix.lab.simulator.explore import run; print(run({SEEDS[0]}, {SECONDS}).digest)"
    environment = {**os.environ, "PYTHONHASHSEED": "12345"}
    told = subprocess.run(
        [sys.executable, "-c", code], env=environment, capture_output=True, text=True, check=True, timeout=100
    )
    assert told.stdout.strip() == here
