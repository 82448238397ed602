"""A snapshot of what etcd holds about a PostgreSQL cluster, on which `decisions.py` decides about failover.

Patroni, the failover manager, writes most of the keys, and the structs here mirror its JSON. Early failover
adds a few keys of its own; `keys.py` describes them.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, Final, TypeVar

from msgspec import Struct, json

from veltrix.adapters.etcd.client import Entry, EtcdClient
from veltrix.app.failover.keys import (
    CONFIG,
    DEPOSED,
    FAILOVER,
    LEADER,
    MEMBERS,
    PERMIT,
    PREFIX,
    RELEASE,
    SYNC,
)

T = TypeVar("T")

PATRONI_VERSION: Final = "4.1.6"
"""Patroni's keys are no documented interface. Repeat the failover trials before changing the version."""


class Tags(Struct):
    early_failover_silence_s: float = 0
    """Set only for a Patroni that was started with the fence."""


class Member(Struct):
    """What a running Patroni publishes about its node."""

    conn_url: str = ""
    api_url: str = ""
    version: str = ""
    state: str = ""
    role: str = ""
    replication_state: str = ""
    timeline: int = 0
    scheduled_restart: Any = None
    tags: Tags | None = None

    @property
    def is_running(self) -> bool:
        return self.state == "running"

    @property
    def has_fence(self) -> bool:
        return bool(self.tags and self.tags.early_failover_silence_s)


class Sync(Struct):
    """The voters: the standbys that may acknowledge the commits of `leader`."""

    leader: str | None = None
    sync_standby: str | None = None
    quorum: int | None = None


class SharedSettings(Struct):
    ttl: int = 30  # Patroni's default
    pause: Any = False
    synchronous_mode: Any = False
    synchronous_mode_strict: Any = False


class Release(Struct):
    """An early release of the leader key, which `primary` held with `lease`.

    Its window is open for as long as that lease could have lasted. The key is created by the release, and
    changed only to close the window, so its two revisions are the window's bounds.
    """

    primary: str
    timeline: int
    lease: int
    is_open: bool = True


class ClusterState:
    """The keys at one revision. Indexing a missing key gives an empty value and the revisions 0."""

    def __init__(self, entries: Iterable[Entry]) -> None:
        self._entries = {entry.key: entry for entry in entries}
        self.leader = self[LEADER].value.decode()
        self.permitted = self[PERMIT].value.decode()
        self.sync = self._decode(SYNC, Sync)
        self.settings = self._decode(CONFIG, SharedSettings)
        self.is_switching_over = bool(self._decode(FAILOVER, dict))
        self.release = self._decode(RELEASE, Release) if RELEASE in self else None
        self.members = {
            key.removeprefix(MEMBERS): self._decode(key, Member)
            for key in self._entries
            if key.startswith(MEMBERS)
        }
        self.standbys = self.members.keys() - {self.leader}
        self.has_early_failover = any(member.has_fence for member in self.members.values())
        # A term ends when the leader key changes, and when its holder is promoted again after a restart.
        self.term = b"%d" % max(self[LEADER].mod_revision, self[PERMIT].mod_revision)

    @property
    def deposed(self) -> str:
        """The node that cannot take the leader key; empty if all can."""
        return self.release.primary if self.release and DEPOSED + self.release.primary in self else ""

    def __contains__(self, key: str) -> bool:
        return key in self._entries

    def __getitem__(self, key: str) -> Entry:
        return self._entries.get(key) or Entry(key, b"", 0, 0, 0)

    def _decode(self, key: str, kind: type[T]) -> T:
        return json.decode(self[key].value or b"{}", type=kind, strict=False)


async def read_state(etcd: EtcdClient) -> ClusterState:
    """Read the keys linearizably. Raises `PortError`."""
    return ClusterState((await etcd.run(etcd.list, PREFIX)).entries)
