"""Stores and changes a cluster's passwords, which are independent of each other."""

from __future__ import annotations

import json
import secrets
from collections.abc import Iterable, Mapping
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Final

from veltrix.adapters.master_key import derive
from veltrix.ops.setup.cluster_files.private_files import write_private
from veltrix.ops.setup.cluster_files.topology import SERVICES

PASSWORDS_FILE: Final = "passwords.json"
SEED_FILE: Final = "seed"
"""In a directory without `PASSWORDS_FILE`, all passwords are derived from this file."""
VELTRIX_ROLES: Final = tuple(
    f"veltrix_{name}" for name in ("owner", "audit", "processing", "notification", "registration")
)
DATABASE_ROLES: Final = ("postgres", "replicator", *VELTRIX_ROLES)
_PERMANENT: Final = ("identity", "backup")
"""The secrets that never change: the source of Kafka's cluster id, and the passphrase of the backups."""
_CHANGEABLE: Final = (
    *DATABASE_ROLES,
    *(f"{user}_etcd" for user in ("root", "patroni", *SERVICES)),
    "etcd_tokens",
    "patroni_api",
    "grafana",
)


@dataclass(frozen=True, slots=True)
class Passwords:
    """A cluster's passwords.

    `generation` counts the changes. While `is_changing`, some processes may still have the old passwords.
    """

    by_purpose: Mapping[str, str]
    generation: int = 0
    is_changing: bool = False

    @classmethod
    def new(cls) -> Passwords:
        return cls(_random(_PERMANENT + _CHANGEABLE))

    @classmethod
    def load(cls, directory: Path) -> Passwords:
        if (file := directory / PASSWORDS_FILE).exists():
            return cls(**json.loads(file.read_bytes()))
        seed = (directory / SEED_FILE).read_bytes()
        return cls({purpose: derive(seed, purpose).hex() for purpose in _PERMANENT + _CHANGEABLE})

    def save(self, directory: Path) -> None:
        write_private(directory, {PASSWORDS_FILE: json.dumps(asdict(self), indent=2) + "\n"})
        if self.generation:  # the seed gives only the first passwords
            (directory / SEED_FILE).unlink(missing_ok=True)

    def changed(self) -> Passwords:
        return Passwords({**self.by_purpose, **_random(_CHANGEABLE)}, self.generation + 1, is_changing=True)

    @property
    def patroni_user(self) -> str:
        """Patroni's user in etcd. Each generation has its own, so old and new work during a change."""
        return f"patroni-{self.generation}" if self.generation else "patroni"


def _random(purposes: Iterable[str]) -> dict[str, str]:
    return {purpose: secrets.token_hex(32) for purpose in purposes}
