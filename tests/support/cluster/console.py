"""Runs `veltrix cluster` commands in a subprocess, for tests of a local cluster."""

from __future__ import annotations

import json
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import Any

COMMAND_S = 300.0  # starting a cluster can take minutes on a busy machine


@dataclass(frozen=True)
class ClusterCli:
    """A runner of `veltrix cluster` commands for the cluster in `directory`."""

    directory: Path

    def run(self, *arguments: str, timeout_s: float = COMMAND_S) -> subprocess.CompletedProcess[str]:
        command = [sys.executable, "-m", "veltrix", "cluster", *arguments, "--directory", str(self.directory)]
        return subprocess.run(command, capture_output=True, text=True, check=False, timeout=timeout_s)

    def run_json(self, *arguments: str, code: int = 0, timeout_s: float = COMMAND_S) -> Any:
        """Run a command with `--json`, assert its exit code and return the parsed output."""
        result = self.run(*arguments, "--json", timeout_s=timeout_s)
        assert result.returncode == code, result.stderr
        return json.loads(result.stdout)

    def states(self, code: int) -> dict[str, str]:
        """Return each process's state by name, asserting that `status` exits with `code`."""
        return {
            process["name"]: process["state"] for process in self.run_json("status", code=code)["processes"]
        }
