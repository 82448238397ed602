"""Checks for the optional client libraries that a cluster needs."""

from __future__ import annotations

from importlib.util import find_spec
from typing import Final

from veltrix.ports.errors import Unavailable

CLIENTS: Final = {
    "confluent_kafka": "confluent-kafka",
    "asyncpg": "asyncpg",
    "grpc": "grpcio",
    "google.protobuf": "protobuf",
}
"""The package that provides each required module."""


def require_cluster_libraries() -> None:
    """Raise `Unavailable`, with the installation command, if a client library is missing."""
    missing = [package for module, package in CLIENTS.items() if not _is_installed(module)]
    if missing:
        raise Unavailable(
            f"a cluster needs {', '.join(missing)}, which is not installed; run: "
            "pip install 'veltrix[cluster]'"
        )


def _is_installed(module: str) -> bool:
    try:
        return find_spec(module) is not None
    except ModuleNotFoundError:  # the parent package is missing
        return False
