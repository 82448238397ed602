"""The fast suite refuses every way to start a process."""

import asyncio
import multiprocessing
import os
import subprocess

import pytest
import uvloop


async def spawn():
    await asyncio.create_subprocess_exec("true")


@pytest.mark.parametrize(
    "start",
    [
        pytest.param(lambda: subprocess.run(["true"], check=True), id="subprocess"),
        pytest.param(lambda: os.system("true"), id="os.system"),
        pytest.param(lambda: multiprocessing.Process(target=print).start(), id="multiprocessing"),
        pytest.param(lambda: uvloop.run(spawn()), id="uvloop"),
    ],
)
def test_starting_a_process_fails_with_advice_to_move_the_test(start):
    with pytest.raises(pytest.fail.Exception, match="move it to tests/system"):
        start()
