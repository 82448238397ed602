"""Runs the `veltrix` command in a subprocess, isolated from the developer's configuration."""

from __future__ import annotations

import asyncio
import os
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.support import processes
from tests.support.clock import HANG_TIMEOUT_S


def environment(home: Path, **variables: str) -> dict[str, str]:
    """Return an environment with its own home directory and no inherited Veltrix or terminal settings."""
    inherited = {
        name: value
        for name, value in os.environ.items()
        if not name.startswith(("VELTRIX_", "XDG_", "COLUMNS", "NO_COLOR", "FORCE_COLOR"))
    }
    return inherited | {"HOME": str(home)} | variables


def veltrix(home: Path, *arguments: str, **variables: str) -> subprocess.CompletedProcess[str]:
    """Run `veltrix ARGUMENTS` and wait for it to exit."""

    async def run() -> subprocess.CompletedProcess[str]:
        process = await processes.veltrix(*arguments, env=environment(home, **variables), cwd=home)
        out, err = await asyncio.wait_for(process.communicate(), HANG_TIMEOUT_S)
        return subprocess.CompletedProcess(arguments, process.returncode, out.decode(), err.decode())

    with ThreadPoolExecutor() as thread:  # the caller may be an async test, whose thread has a loop
        return thread.submit(asyncio.run, run()).result()
