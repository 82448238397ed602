"""The names of Veltrix' keys in etcd, all with one prefix."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

PARTITION_PREFIX: Final = "partition/"
"""Resources with this prefix are spread evenly over a group's members; others go to the first to ask."""


@dataclass(frozen=True, slots=True)
class KeyNames:
    """The keys below a prefix, which has no final slash."""

    prefix: str

    @property
    def epoch(self) -> str:
        """The key of the epoch, a counter that operators raise after restoring etcd."""
        return f"{self.prefix}/epoch"

    @property
    def coordination(self) -> str:
        """The prefix of all keys that are bound to a process's lease."""
        return f"{self.prefix}/coordination/"

    @property
    def owners(self) -> str:
        """The prefix of the owners of resources."""
        return f"{self.prefix}/coordination/owners/"

    @property
    def members(self) -> str:
        """The prefix of the running processes, by group."""
        return f"{self.prefix}/coordination/members/"

    @property
    def disks(self) -> str:
        """The prefix of the hosts' free disk space."""
        return f"{self.prefix}/disks/"

    @property
    def settings(self) -> str:
        """The key of the current cluster settings."""
        return f"{self.prefix}/settings/current"

    @property
    def settings_history(self) -> str:
        """The prefix of all versions of the cluster settings."""
        return f"{self.prefix}/settings/history/"
