"""Runs `veltrix` commands against the cluster of a fault rehearsal."""

from __future__ import annotations

import json
import subprocess
import sys
from typing import Any, Final

from veltrix.lab.cluster.local import ClusterError, LocalCluster

ORGANIZER: Final = "rehearsal"


def new_key(cluster: LocalCluster) -> str:
    """Create an API key that may do everything, as an operator does."""
    scopes = ("--scope", "write", "--scope", "admin")
    result = _veltrix(cluster, "key", "create", "--organizer", ORGANIZER, *scopes, "--json")
    if result.returncode:
        raise ClusterError(f"no API key could be made: {result.stderr.strip()}")
    return str(json.loads(result.stdout)["key"])


def audit(cluster: LocalCluster) -> dict[str, Any]:
    """Return the result of `veltrix audit`."""
    result = _veltrix(cluster, "audit", "--json")
    try:
        report: dict[str, Any] = json.loads(result.stdout)
    except ValueError:
        return {
            "verdict": "no verdict",
            "reason": result.stderr.strip()[-300:] or f"code {result.returncode}",
        }
    return report


def _veltrix(cluster: LocalCluster, *arguments: str) -> subprocess.CompletedProcess[str]:
    configuration = str(cluster.directory / "veltrix.toml")
    return subprocess.run(
        [sys.executable, "-m", "veltrix", *arguments, "--config", configuration],
        capture_output=True,
        text=True,
        check=False,
        cwd=cluster.directory,
    )
