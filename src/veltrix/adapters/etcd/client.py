"""A small, thread-safe client for version 3 of etcd's API, with blocking calls.

The calls block because leases and watches must not wait for a busy event loop: they run in their own threads.
Coroutines use `run`.

Each attempt has a deadline and requires a leader (`hasleader`), so a member that is cut off returns an error
instead of old data. When an endpoint does not answer, the client switches to the next one. Reads and other
repeatable calls are tried at every endpoint. Transactions are not: if one was sent and got no clear answer,
it raises `OutcomeUnknown`, and the caller must read the result back.
"""

from __future__ import annotations

import asyncio
import secrets
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Final, TypeVar

from google.protobuf.message import Message

from veltrix.adapters.etcd import rpc_pb2 as rpc
from veltrix.adapters.etcd.caller import Caller
from veltrix.adapters.etcd.settings import EtcdSettings
from veltrix.adapters.etcd.transport import (
    LEASE_GRANT,
    LEASE_KEEP_ALIVE,
    LEASE_REVOKE,
    MEMBER_LIST,
    RANGE,
    TXN,
    WATCH,
    LeaseGone,
    Stream,
)
from veltrix.ports.errors import PortError, Unavailable

T = TypeVar("T")

_THREADS: Final = 8


@dataclass(frozen=True, slots=True)
class Entry:
    """A key and its value at a revision. `lease` is 0 for a key without one."""

    key: str
    value: bytes
    create_revision: int
    mod_revision: int
    lease: int

    @classmethod
    def from_protobuf(cls, kv: rpc.KeyValue) -> Entry:
        return cls(kv.key.decode(), kv.value, kv.create_revision, kv.mod_revision, kv.lease)


@dataclass(frozen=True, slots=True)
class Listing:
    """The result of a read, with the revision and the cluster's id."""

    entries: tuple[Entry, ...]
    revision: int
    cluster_id: int


@dataclass(frozen=True, slots=True)
class TxnResult:
    """The result of a transaction. `reads` has an entry for each read of the executed branch, None for a
    missing key."""

    succeeded: bool
    revision: int
    reads: tuple[Entry | None, ...]


def prefix_end(prefix: str) -> bytes:
    """Return the exclusive end of the range of keys that begin with `prefix`."""
    encoded = prefix.encode()
    return encoded[:-1] + bytes([encoded[-1] + 1])


def created_at(key: str, revision: int) -> rpc.Compare:
    """Build the condition that the key was created at `revision` (0: that it does not exist)."""
    return rpc.Compare(target=rpc.Compare.CREATE, key=key.encode(), create_revision=revision)


def changed_at(key: str, revision: int) -> rpc.Compare:
    """Build the condition that the key was last changed at `revision` (0: that it does not exist)."""
    return rpc.Compare(target=rpc.Compare.MOD, key=key.encode(), mod_revision=revision)


def put(key: str, value: bytes, lease: int = 0) -> rpc.RequestOp:
    """Build an operation that writes a key, optionally bound to a lease."""
    return rpc.RequestOp(request_put=rpc.PutRequest(key=key.encode(), value=value, lease=lease))


def delete(key: str) -> rpc.RequestOp:
    """Build an operation that deletes a key."""
    return rpc.RequestOp(request_delete_range=rpc.DeleteRangeRequest(key=key.encode()))


def read(key: str) -> rpc.RequestOp:
    """Build an operation that reads a key."""
    return rpc.RequestOp(request_range=rpc.RangeRequest(key=key.encode()))


class EtcdClient:
    """A blocking, thread-safe etcd client. Create one per process with `open`."""

    def __init__(self, settings: EtcdSettings) -> None:
        self.settings = settings
        self.prefix = settings.prefix.rstrip("/")
        self._caller = Caller(settings)
        self._pool = ThreadPoolExecutor(_THREADS, thread_name_prefix="etcd-call")
        self._closed = False

    @classmethod
    async def open(cls, settings: EtcdSettings) -> EtcdClient:
        """Connect and check that etcd answers. Raises `Unavailable` or `Mismatch`, with the remedy."""
        client = cls(settings)
        try:
            await client.run(client.revision)
        except BaseException:
            await client.close()
            raise
        return client

    async def close(self) -> None:
        """Close the client, so that waiting callers get an error. Safe to call twice."""
        if self._closed:
            return
        self._closed = True
        self._caller.close()
        self._pool.shutdown(wait=False, cancel_futures=True)

    async def run(self, call: Callable[..., T], *arguments: object) -> T:
        """Run a blocking function in a thread. It continues if the caller is cancelled."""
        if self._closed:
            raise Unavailable("the etcd client is closed")
        return await asyncio.get_running_loop().run_in_executor(self._pool, call, *arguments)

    def run_parallel(
        self, call: Callable[..., T], arguments: Sequence[tuple[object, ...]]
    ) -> list[T | PortError]:
        """Call a function with each argument tuple in parallel. A `PortError` is returned as the result."""

        def call_or_error(call_args: tuple[object, ...]) -> T | PortError:
            try:
                return call(*call_args)
            except PortError as error:
                return error

        if len(arguments) == 1:
            return [call_or_error(arguments[0])]
        try:
            return list(self._pool.map(call_or_error, arguments))
        except RuntimeError:  # the pool is shut down
            return [Unavailable("the etcd client is closed") for _ in arguments]

    def get_with_revision(self, key: str) -> tuple[Entry | None, int]:
        """Read a key linearizably, and return its entry and the store's current revision."""
        listing = self._range(rpc.RangeRequest(key=key.encode()))
        return (listing.entries[0] if listing.entries else None), listing.revision

    def value_at(self, key: str, revision: int) -> bytes | None:
        """Read a key as it was at a revision. Raises `PortError` if that has been compacted."""
        listing = self._range(rpc.RangeRequest(key=key.encode(), revision=revision))
        return listing.entries[0].value if listing.entries else None

    def list(self, prefix: str) -> Listing:
        """Read all keys that begin with `prefix` linearizably, in sorted order."""
        return self._range(rpc.RangeRequest(key=prefix.encode(), range_end=prefix_end(prefix)))

    def revision(self) -> Listing:
        """Read the store's current revision linearizably, as a listing without entries."""
        return self._range(rpc.RangeRequest(key=f"{self.prefix}/".encode(), count_only=True))

    def txn(
        self,
        conditions: Sequence[rpc.Compare],
        then: Sequence[rpc.RequestOp],
        otherwise: Sequence[rpc.RequestOp] = (),
    ) -> TxnResult:
        """Run `then` if all conditions hold, else `otherwise`. After `OutcomeUnknown`, read the keys back."""
        response = self._caller.call_once(
            TXN, rpc.TxnRequest(compare=conditions, success=then, failure=otherwise)
        )
        reads = [
            Entry.from_protobuf(response.response_range.kvs[0]) if response.response_range.kvs else None
            for response in response.responses
            if response.WhichOneof("response") == "response_range"
        ]
        return TxnResult(response.succeeded, response.header.revision, tuple(reads))

    def put_expiring(self, key: str, value: bytes, ttl_s: int) -> None:
        """Write a key with a new lease of its own."""
        lease = secrets.randbits(62)
        self.lease_grant(lease, ttl_s)
        self.txn([], [put(key, value, lease)])

    def lease_grant(self, lease: int, ttl_s: int) -> int:
        """Create a lease with the id `lease`, and return the granted TTL in seconds.

        After `OutcomeUnknown`, retry with another id; the first lease expires by itself.
        """
        return self._caller.call_once(LEASE_GRANT, rpc.LeaseGrantRequest(ID=lease, TTL=ttl_s)).TTL

    def lease_keep_alive(self, lease: int, timeout_s: float) -> int:
        """Renew a lease; returns how many seconds it lasts from now on. Raises `LeaseGone`."""
        request = rpc.LeaseKeepAliveRequest(ID=lease)
        ttl_s = self._caller.call_idempotent(LEASE_KEEP_ALIVE, request, timeout_s).TTL
        if ttl_s <= 0:
            raise LeaseGone("the lease has ended")
        return ttl_s

    def lease_revoke(self, lease: int) -> None:
        """End a lease and delete its keys. Does nothing if it has ended. May be repeated."""
        try:
            self._caller.call_idempotent(LEASE_REVOKE, rpc.LeaseRevokeRequest(ID=lease))
        except LeaseGone:
            return

    def members(self) -> Sequence[rpc.Member]:
        """Return the members of the etcd cluster."""
        return self._caller.call_idempotent(MEMBER_LIST, rpc.MemberListRequest()).members

    def watch(self, requests: Iterator[Message]) -> Stream[rpc.WatchResponse]:
        """Start a watch at the current endpoint. Use `Follower`, which also handles interruptions."""
        return self._caller.stream(WATCH, requests)

    def report_broken_watch(self, stream: Stream[rpc.WatchResponse], *, renew_login: bool) -> None:
        """Switch endpoints after a broken watch. If `renew_login` is set, also log in again."""
        self._caller.fail_over(stream.endpoint)
        if renew_login:
            self._caller.forget_login()

    def _range(self, request: rpc.RangeRequest) -> Listing:
        response = self._caller.call_idempotent(RANGE, request)
        return Listing(
            tuple(Entry.from_protobuf(kv) for kv in response.kvs),
            response.header.revision,
            response.header.cluster_id,
        )
