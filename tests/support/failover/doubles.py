"""A cluster in memory for the real watchers and fences. Its nodes are "a" (the primary), "b" and "c"."""

import json
from dataclasses import dataclass

from veltrix.adapters.etcd import rpc_pb2 as rpc
from veltrix.adapters.etcd.client import Entry, Listing, TxnResult, delete, put
from veltrix.adapters.postgres.replication import ServerStatus
from veltrix.app.failover import keys
from veltrix.app.failover.state import PATRONI_VERSION, ClusterState
from veltrix.domain import limits
from veltrix.ops.setup.cluster_files.postgres import shared_settings
from veltrix.ports.errors import PortError, Unavailable

LEASE = 7
"""The lease of the first primary."""


class Etcd:
    """The keys of a steady cluster, with their history. No lease expires."""

    def __init__(self):
        self.history: list[dict[str, Entry]] = [{}]
        self.revoked = set()
        self.is_down = False
        self.txn([], [put(keys.LEADER, b"a", LEASE)])
        self.update(keys.CONFIG, **shared_settings())
        self.update(keys.SYNC, leader="a", sync_standby="b,c", quorum=1)
        for name in "abc":
            self.write(keys.WATCHERS + name, b"")
            self.update(
                keys.MEMBERS + name,
                conn_url=f"//{name}",
                version=PATRONI_VERSION,
                state="running",
                role="primary" if name == "a" else "replica",
                replication_state="streaming",
                timeline=1,
                tags={"early_failover_silence_s": 2},
            )

    @property
    def state(self):
        return ClusterState(self.history[-1].values())

    def write(self, key, value):
        self.txn([], [delete(key) if value is None else put(key, value)])

    def update(self, key, **fields):
        self.write(key, json.dumps(json.loads(self.state[key].value or "{}") | fields).encode())

    def release(self):
        self.write(keys.LEADER, None)
        self.update(keys.RELEASE, primary="a", timeline=1, lease=LEASE)

    def close_window(self):
        self.update(keys.RELEASE, is_open=False)

    def elect(self, name):
        self.write(keys.LEADER, None)
        self.write(keys.LEADER, name.encode())

    # The methods of `EtcdClient`

    async def run(self, call, *arguments):
        if self.is_down:
            raise Unavailable("etcd is down")
        return call(*arguments)

    def list(self, _prefix):
        return Listing(tuple(self.history[-1].values()), len(self.history) - 1, 1)

    def value_at(self, key, revision):
        return (entry := self.history[revision].get(key)) and entry.value

    def put_expiring(self, key, value, _ttl_s):
        self.write(key, value)

    def lease_revoke(self, lease):
        self.revoked.add(lease)

    def txn(self, conditions, changes):
        state, entries, revision = self.state, dict(self.history[-1]), len(self.history)
        for condition in conditions:
            field = "mod_revision" if condition.target == rpc.Compare.MOD else "create_revision"
            if getattr(state[condition.key.decode()], field) != getattr(condition, field):
                return TxnResult(False, revision - 1, ())
        for change in changes:
            entries.pop(change.request_delete_range.key.decode(), None)
            if key := (new := change.request_put).key.decode():
                entries[key] = Entry(
                    key, new.value, state[key].create_revision or revision, revision, new.lease
                )
        self.history.append(entries)
        return TxnResult(True, revision, ())


def primary(timeline=1):
    return ServerStatus(True, timeline, None, None)


def standby(of, timeline=1, wal_end=100):
    return ServerStatus(False, timeline, of, wal_end)


class Servers(dict):
    """Each server's status, or the error that asking it raises."""

    def __init__(self):
        super().__init__(a=primary(), b=standby(of="a"), c=standby(of="a"))

    async def status(self, url):
        if isinstance(status := self[url[-1]], PortError):
            raise status
        return status

    async def has_sent(self, url, name, position):
        """A stream lingers after its standby has left, so this does not ask whom the standby follows."""
        return not isinstance(self[name], PortError) and self[url[-1]].wal_end >= position


@dataclass
class Node:
    name: str
    etcd: Etcd
    servers: Servers
    silence_s = limits.EARLY_FAILOVER_SILENCE_S
    has_failsafe_call = False
    has_working_fence = True

    @property
    def url(self):
        return f"//{self.name}"

    async def is_in_failsafe_mode(self, _api_url):
        return self.has_failsafe_call

    async def does_fence_work(self):
        return self.has_working_fence
