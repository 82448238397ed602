"""The explorer, which simulates the platform with random faults, is deterministic for a given seed."""

from __future__ import annotations

import os
import subprocess
import sys

from tests.support.clock import HANG_TIMEOUT_S
from veltrix.lab.simulator.explore import run

SEEDS = [0, 4, 6]
SECONDS = 8.0


def test_same_seed_gives_the_same_digest_in_a_process_with_another_hash_seed():
    digest = run(SEEDS[0], SECONDS).digest
    code = f"from veltrix.lab.simulator.explore import run; print(run({SEEDS[0]}, {SECONDS}).digest)"
    environment = {**os.environ, "PYTHONHASHSEED": "12345"}
    result = subprocess.run(
        [sys.executable, "-c", code],
        env=environment,
        capture_output=True,
        text=True,
        check=True,
        timeout=HANG_TIMEOUT_S,
    )
    assert result.stdout.strip() == digest
