"""Runs `veltrix` commands against the cluster of a fault rehearsal."""

from __future__ import annotations

import json
import subprocess
import sys
from typing import Any, Final
from urllib.parse import urlsplit

from veltrix.lab.cluster.local import ClusterError, LocalCluster

ORGANIZER: Final = "rehearsal"


def new_key(cluster: LocalCluster) -> str:
    """Create an API key that may do everything, as an operator does."""
    scopes = ("--scope", "write", "--scope", "admin")
    return _create(cluster, "key", "create", *scopes)["key"]


def new_sign_in_path(cluster: LocalCluster) -> str:
    """Create an owner of the organizer, and return the path that signs the owner in to the console."""
    return urlsplit(_create(cluster, "member", "invite", "--name", "Demo")["url"]).path


def _create(cluster: LocalCluster, *arguments: str) -> dict[str, str]:
    result = _veltrix(cluster, *arguments, "--organizer", ORGANIZER, "--json")
    if result.returncode:
        raise ClusterError(f"veltrix {' '.join(arguments)} failed: {result.stderr.strip()}")
    return dict(json.loads(result.stdout))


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
