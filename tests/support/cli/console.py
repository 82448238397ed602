"""Runs the `veltrix` command in a subprocess, isolated from the developer's configuration."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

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
    return subprocess.run(
        [sys.executable, "-m", "veltrix", *arguments],
        env=environment(home, **variables),
        cwd=home,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        encoding="utf-8",
        timeout=HANG_TIMEOUT_S,
        check=False,
    )
