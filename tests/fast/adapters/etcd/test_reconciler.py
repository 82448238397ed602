"""Tests of the `Reconciler`, which maintains a cluster member's keys in etcd, against a fake etcd.

A claim requests exclusive ownership of a key, and is granted with a term (fencing token) based on the etcd
revision. Each member also publishes its clock offset and the newest version of the decision rules that it
supports. All tests use the lease id 7.
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import Callable, Sequence
from types import SimpleNamespace
from typing import Any, cast

import pytest

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.platform import until
from veltrix.adapters.etcd import rpc_pb2 as rpc
from veltrix.adapters.etcd.client import Entry, EtcdClient, Listing, TxnResult
from veltrix.adapters.etcd.membership import Membership
from veltrix.adapters.etcd.names import KeyNames
from veltrix.adapters.etcd.reconciler import Claim, Reconciler
from veltrix.adapters.etcd.transport import LeaseGone
from veltrix.domain.limits import BASE_RULES, NEWEST_RULES

LAST_SEEN_REVISION = 44
"""The revision that the reconciler saw before etcd lost its data and began again at 1."""


class FakeEtcd:
    """The subset of the etcd client that the reconciler uses, starting at revision 1."""

    prefix = "/veltrix"

    def __init__(self) -> None:
        self.revision = 1
        self.keys: dict[str, Entry] = {}

    def txn(
        self,
        conditions: Sequence[rpc.Compare],
        then: Sequence[rpc.RequestOp],
        otherwise: Sequence[rpc.RequestOp] = (),
    ) -> TxnResult:
        created = {key: entry.create_revision for key, entry in self.keys.items()}
        succeeded = all(
            created.get(condition.key.decode(), 0) == condition.create_revision for condition in conditions
        )
        reads: list[Entry | None] = []
        for operation in then if succeeded else otherwise:
            if operation.WhichOneof("request") == "request_put":
                self.revision += 1
                put = operation.request_put
                revision = self.revision
                key = put.key.decode()
                self.keys[key] = Entry(key, put.value, created.get(key, revision), revision, put.lease)
            elif operation.WhichOneof("request") == "request_range":
                reads.append(self.keys.get(operation.request_range.key.decode()))
        return TxnResult(succeeded, self.revision, tuple(reads))

    def run_parallel(self, call: Callable[..., Any], arguments: Sequence[tuple[Any, ...]]) -> list[Any]:
        return [call(*args) for args in arguments]


async def test_no_claim_is_granted_after_etcd_reset_until_keys_are_listed_again():
    """The watch may report late that etcd restarted empty.

    Repeated writes in the meantime would raise the revision to its old value, and a term (fencing token)
    would be issued twice.
    """
    store = FakeEtcd()
    loop = asyncio.get_running_loop()
    listing_requests = list[bool]()
    reconciler = Reconciler(
        cast("EtcdClient", store), "processing", "me", loop, lambda: listing_requests.append(True)
    )
    reconciler.cache.apply_listing(Listing((), LAST_SEEN_REVISION, cluster_id=1))
    reconciler.has_listing = True
    reconciler.lease_begun(7)
    reconciler.start()
    claim = Claim(("slot/1",), loop.create_future())
    try:
        reconciler.claim(claim)
        await until(lambda: listing_requests)
        await asyncio.sleep(0.4)  # several retries, none of which may write
        assert not claim.future.done()
        assert store.revision < 5  # only the first attempt's few writes
        assert listing_requests == [True]
        with reconciler.lock:
            reconciler.cache.apply_listing(Listing(tuple(store.keys.values()), store.revision, cluster_id=2))
            reconciler.has_listing = True
            reconciler.wake()
        grant = await asyncio.wait_for(claim.future, HANG_TIMEOUT_S)
        # The low revision makes the reset detectable: the term cannot pass for a recent one.
        assert grant.term.revision < LAST_SEEN_REVISION
    finally:
        reconciler.stop()
        reconciler.join_thread()


class LeaseLosingEtcd(FakeEtcd):
    """A fake etcd whose lease expires, with its keys, while the first response is in flight."""

    reconciler: Reconciler | None = None
    """The reconciler to notify when the lease expires; None once it has expired."""

    def txn(
        self,
        conditions: Sequence[rpc.Compare],
        then: Sequence[rpc.RequestOp],
        otherwise: Sequence[rpc.RequestOp] = (),
    ) -> TxnResult:
        if self.reconciler is None and any(operation.request_put.lease for operation in then):
            raise LeaseGone("requested lease not found")
        result = super().txn(conditions, then, otherwise)
        if self.reconciler is not None:
            self.keys.clear()
            reconciler, self.reconciler = self.reconciler, None
            reconciler.lease_ended(7)
        return result


async def test_planned_keys_are_not_written_after_lease_expires():
    """Otherwise a process that was paused beyond its lease would leave keys that never expire."""
    store = LeaseLosingEtcd()
    loop = asyncio.get_running_loop()
    reconciler = Reconciler(cast("EtcdClient", store), "processing", "me", loop, lambda: None)
    store.reconciler = reconciler
    reconciler.cache.apply_listing(Listing((), revision=1, cluster_id=1))
    reconciler.has_listing = True
    claim = Claim(("slot/1",), loop.create_future())
    reconciler.claim(claim)
    reconciler.lease_begun(7)
    reconciler.start()
    try:
        await until(lambda: not reconciler.lease)
        await asyncio.sleep(0.3)  # several retries, none of which may write
        assert not store.keys
        assert not claim.future.done()
    finally:
        reconciler.stop()
        reconciler.join_thread()


@pytest.mark.parametrize("older_value", [b'{"wants":"","rules":%d}' % BASE_RULES, b"an unknown format"])
async def test_known_rules_version_is_the_lowest_among_all_members(older_value: bytes):
    store = FakeEtcd()
    loop = asyncio.get_running_loop()
    reconciler = Reconciler(cast("EtcdClient", store), "processing", "me", loop, lambda: None)
    members = "/veltrix/coordination/members"
    newer = Entry(f"{members}/ticker/new", b'{"wants":"","rules":%d}' % (NEWEST_RULES + 1), 2, 2, 7)
    older = Entry(f"{members}/registration/old", older_value, 3, 3, 7)
    reconciler.cache.apply_listing(Listing((newer, older), revision=3, cluster_id=1))
    assert reconciler.rules_known() == BASE_RULES
    reconciler.cache.apply_listing(Listing((newer,), revision=4, cluster_id=1))
    assert reconciler.rules_known() == NEWEST_RULES


async def test_members_exchange_clock_offsets_across_groups():
    """The result omits the member's own offset. Members of an earlier release publish none."""
    store = FakeEtcd()
    loop = asyncio.get_running_loop()
    reconciler = Reconciler(cast("EtcdClient", store), "processing", "me", loop, lambda: None)
    members = "/veltrix/coordination/members"
    entries = [
        Entry(f"{members}/ticker/one", b'{"wants":"","rules":4,"clock":86400}', 2, 2, 7),
        Entry(f"{members}/processing/me", b'{"wants":"","rules":4,"clock":5}', 3, 3, 7),
        Entry(f"{members}/registration/old", b'{"wants":""}', 4, 4, 7),
    ]
    reconciler.cache.apply_listing(Listing(tuple(entries), revision=4, cluster_id=1))
    assert reconciler.tell_clock(-60) == [86400]
    assert json.loads(reconciler._encode_membership(set()))["clock"] == -60
    reconciler.tell_clock(-61)
    assert json.loads(reconciler._encode_membership(set()))["clock"] == -60, (
        "a change of one second must not be published"
    )


async def test_member_that_lost_its_lease_first_asks_only_for_partitions_without_an_owner(monkeypatch):
    clock = SimpleNamespace(monotonic=lambda: 100.0)
    monkeypatch.setattr("veltrix.adapters.etcd.reconciler.time", clock)
    store, names, loop = FakeEtcd(), KeyNames(FakeEtcd.prefix), asyncio.get_running_loop()
    reconciler = Reconciler(cast("EtcdClient", store), "processing", "me", loop, lambda: None)
    owned = Entry(f"{names.owners}partition/0", b"other", 1, 1, 9)
    reconciler.cache.apply_listing(Listing((owned,), revision=1, cluster_id=1))
    reconciler.has_listing = True
    for number in range(2):
        reconciler.claim(Claim((f"partition/{number}",), loop.create_future()))
    reconciler.lease_ended(6)
    reconciler.lease_begun(7)

    def wanted():
        entry = store.keys.get(f"{names.members}processing/me")
        return entry and set(Membership.decode(entry.value).partitions)

    reconciler.start()
    try:
        await until(wanted)
        assert wanted() == {1}
        clock.monotonic = lambda: 200.0
        await until(lambda: wanted() == {0, 1})
    finally:
        reconciler.stop()
        reconciler.join_thread()
