"""Runs `veltrix cluster` on a directory."""

from __future__ import annotations

import json
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import Any

COMMAND_S = 300.0  # a cluster is up within seconds, or minutes where much else goes on


@dataclass(frozen=True)
class Console:
    """`veltrix cluster` on one directory."""

    directory: Path

    def run(self, *arguments: str, timeout_s: float = COMMAND_S) -> subprocess.CompletedProcess[str]:
        """Run a command."""
        command = [sys.executable, "-m", "veltrix", "cluster", *arguments, "--directory", str(self.directory)]
        return subprocess.run(command, capture_output=True, text=True, check=False, timeout=timeout_s)

    def ask(self, *arguments: str, code: int = 0, timeout_s: float = COMMAND_S) -> Any:
        """What a command prints for programs; it must end with the code."""
        ended = self.run(*arguments, "--json", timeout_s=timeout_s)
        assert ended.returncode == code, ended.stderr
        return json.loads(ended.stdout)

    def states(self, code: int) -> dict[str, str]:
        """The state of each process."""
        return {one["name"]: one["state"] for one in self.ask("status", code=code)["processes"]}
