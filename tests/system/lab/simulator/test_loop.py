"""The simulated event loop refuses operations that need the real operating system."""

from __future__ import annotations

import asyncio
import time
from random import Random

import pytest

from veltrix.lab.simulator.loop import Forbidden, SimulatedLoop


@pytest.fixture
def loop():
    loop = SimulatedLoop(Random(1))
    yield loop
    loop.dispose()


async def _use_thread() -> None:
    await asyncio.to_thread(time.monotonic)


async def _open_socket() -> None:
    await asyncio.open_connection("127.0.0.1", 9)


async def _start_process() -> None:
    await asyncio.create_subprocess_exec("true")


@pytest.mark.parametrize("operation", [_use_thread, _open_socket, _start_process])
def test_simulated_loop_refuses_threads_sockets_and_processes(loop: SimulatedLoop, operation):
    with pytest.raises((Forbidden, NotImplementedError)):
        loop.run(operation())
