"""To stay deterministic, a simulation forbids real clocks, randomness, threads, sockets and processes."""

from __future__ import annotations

import os
import random
import secrets
import socket
import subprocess
import sys
import threading
import time
import uuid
from collections.abc import Callable
from random import Random

import pytest

from veltrix.lab.simulator.environment import forbid_nondeterminism
from veltrix.lab.simulator.loop import Forbidden, SimulatedLoop

FORBIDDEN_CALLS: dict[str, Callable[[], object]] = {
    "a thread": lambda: threading.Thread(target=print).start(),
    "the wall clock": lambda: time.time() + 1,
    "the wall clock in nanoseconds": lambda: time.time_ns() + 1,
    "the monotonic clock": lambda: time.monotonic() + 1,
    "a sleep": lambda: time.sleep(0),
    "the operating system's randomness": lambda: os.urandom(1),
    "the shared generator": lambda: random.random() + 1,
    "a choice": lambda: random.choice([1]),
    "a generator without a seed": Random,
    "a secret": lambda: secrets.token_bytes(1),
    "a random identifier": lambda: str(uuid.uuid4()),
    "a socket": socket.socket,
    "a process": lambda: subprocess.Popen([sys.executable, "-c", ""]),
}


@pytest.mark.parametrize("call", FORBIDDEN_CALLS.values(), ids=FORBIDDEN_CALLS)
def test_nondeterministic_call_raises_forbidden_in_a_simulation(call: Callable[[], object]):
    loop = SimulatedLoop(Random(1))
    loop.environment.append(forbid_nondeterminism)

    async def main() -> None:
        call()

    with pytest.raises(Forbidden, match="in a simulation"):
        loop.run(main())
    loop.dispose()
