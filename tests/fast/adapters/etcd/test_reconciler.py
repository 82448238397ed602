"""How a member reacts to changes in etcd, tested without etcd."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Callable, Sequence
from typing import Any, cast

from tests.support.house import until
from veltrix.adapters.etcd import rpc_pb2 as rpc
from veltrix.adapters.etcd.client import Entry, EtcdClient, Listing, Txn
from veltrix.adapters.etcd.reconciler import Claim, Reconciler
from veltrix.adapters.etcd.transport import LeaseGone
from veltrix.domain.decider import NEWEST_RULES

SEEN = 44


class Store:
    """As much of etcd as rounds ask for; it begins at revision 1."""

    prefix = "/veltrix"

    def __init__(self) -> None:
        self.revision = 1
        self.keys: dict[str, Entry] = {}

    def txn(
        self,
        conditions: Sequence[rpc.Compare],
        then: Sequence[rpc.RequestOp],
        otherwise: Sequence[rpc.RequestOp] = (),
    ) -> Txn:
        """One transaction."""
        created = {key: entry.create_revision for key, entry in self.keys.items()}
        holds = all(created.get(each.key.decode(), 0) == each.create_revision for each in conditions)
        reads: list[Entry | None] = []
        for asked in then if holds else otherwise:
            if asked.WhichOneof("request") == "request_put":
                self.revision += 1
                put, at = asked.request_put, self.revision
                key = put.key.decode()
                self.keys[key] = Entry(key, put.value, created.get(key, at), at, put.lease)
            elif asked.WhichOneof("request") == "request_range":
                reads.append(self.keys.get(asked.request_range.key.decode()))
        return Txn(holds, self.revision, tuple(reads))

    def together(self, call: Callable[..., Any], arguments: Sequence[tuple[Any, ...]]) -> list[Any]:
        """One after the other."""
        return [call(*given) for given in arguments]


async def test_nothing_is_won_from_an_etcd_that_went_back_in_time_until_it_was_listed():
    """The watch may tell late that etcd came back empty. Until it does no key is written again and again,
    which would bring its revision to where it was: a term that was given before would be given once more."""
    store, loop, asked = Store(), asyncio.get_running_loop(), list[bool]()
    reconciler = Reconciler(cast("EtcdClient", store), "processing", "me", loop, lambda: asked.append(True))
    reconciler.cache.listed(Listing((), SEEN, 1))
    reconciler.listed = True
    reconciler.lease_begun(7)
    reconciler.start()
    claim = Claim(("slot/1",), loop.create_future())
    try:
        reconciler.claim(claim)
        await until(lambda: asked)
        await asyncio.sleep(0.4)  # several retries, none of which may write
        assert not claim.future.done()
        assert store.revision < 5
        assert asked == [True]
        with reconciler.lock:
            reconciler.cache.listed(Listing(tuple(store.keys.values()), store.revision, 2))
            reconciler.listed = True
            reconciler.wake()
        grant = await asyncio.wait_for(claim.future, 10)
        assert grant.term.revision < SEEN
    finally:
        reconciler.stop()
        reconciler.finish()


class Losing(Store):
    """The lease ends while the first answer is under way, and with it what hangs on it."""

    reconciler: Reconciler | None = None

    def txn(
        self,
        conditions: Sequence[rpc.Compare],
        then: Sequence[rpc.RequestOp],
        otherwise: Sequence[rpc.RequestOp] = (),
    ) -> Txn:
        """One transaction."""
        if self.reconciler is None and any(each.request_put.lease for each in then):
            raise LeaseGone("requested lease not found")
        done = super().txn(conditions, then, otherwise)
        if self.reconciler is not None:
            self.keys.clear()
            reconciler, self.reconciler = self.reconciler, None
            reconciler.lease_ended(7)
        return done


async def test_what_was_planned_under_a_lease_is_not_written_without_one():
    """A process that was paused past its lease would leave keys that nothing ever takes away."""
    store, loop = Losing(), asyncio.get_running_loop()
    reconciler = Reconciler(cast("EtcdClient", store), "processing", "me", loop, lambda: None)
    store.reconciler = reconciler
    reconciler.cache.listed(Listing((), 1, 1))
    reconciler.listed = True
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
        reconciler.finish()


async def test_rules_are_known_that_the_oldest_process_knows():
    """Each member of any group says which rules it knows; one of an earlier release says nothing, and knows
    version 2. Once it is gone the others' count."""
    store, loop = Store(), asyncio.get_running_loop()
    reconciler = Reconciler(cast("EtcdClient", store), "processing", "me", loop, lambda: None)
    members = "/veltrix/coordination/members"
    newer = Entry(f"{members}/ticker/new", b'{"wants":"","rules":%d}' % (NEWEST_RULES + 1), 2, 2, 7)
    older = Entry(f"{members}/registration/old", b'{"wants":""}', 3, 3, 7)
    reconciler.cache.listed(Listing((newer, older), 3, 1))
    assert reconciler.rules_known() == 2
    reconciler.cache.listed(Listing((newer,), 4, 1))
    assert reconciler.rules_known() == NEWEST_RULES


async def test_members_tell_each_other_how_wrong_their_clocks_are():
    """Those of all groups, but not this one's own, and not those of an earlier release, which say nothing."""
    store, loop = Store(), asyncio.get_running_loop()
    reconciler = Reconciler(cast("EtcdClient", store), "processing", "me", loop, lambda: None)
    members = "/veltrix/coordination/members"
    told = [
        Entry(f"{members}/ticker/one", b'{"wants":"","rules":4,"clock":86400}', 2, 2, 7),
        Entry(f"{members}/processing/me", b'{"wants":"","rules":4,"clock":5}', 3, 3, 7),
        Entry(f"{members}/registration/old", b'{"wants":""}', 4, 4, 7),
    ]
    reconciler.cache.listed(Listing(tuple(told), 4, 1))
    assert reconciler.tell_clock(-60) == [86400]
    assert json.loads(reconciler._membership(set()))["clock"] == -60
    reconciler.tell_clock(-61)
    assert json.loads(reconciler._membership(set()))["clock"] == -60, (
        "a second more or less is not worth a write"
    )
