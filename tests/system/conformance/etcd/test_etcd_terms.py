"""Tests `EtcdCoordinator` when responses are lost, the event loop is busy, or etcd is replaced.

A grant is the exclusive ownership of a resource. Its term is a fencing token made of an epoch and an etcd
revision. Revisions start again in a new etcd, so the operator must then raise the epoch.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.conformance.etcd_cluster import etcd_cluster
from tests.support.conformance.on_etcd import settings_in
from veltrix.adapters.etcd import (
    EtcdClient,
    EtcdCoordinator,
    EtcdSettings,
    prepare_epoch,
    raise_epoch,
    reconciler,
)
from veltrix.adapters.etcd.client import EtcdClient as Client
from veltrix.adapters.etcd.client import delete
from veltrix.lab.cluster.tools import Tools
from veltrix.ports.errors import OutcomeUnknown, Rejected, TermsBehind
from veltrix.ports.ledger import Term


@pytest.fixture
async def client(etcd_server: str, tmp_path: Path) -> AsyncIterator[EtcdClient]:
    """A client with a key prefix unique to the test."""
    etcd = await EtcdClient.open(settings_in(tmp_path, etcd_server))
    yield etcd
    await etcd.close()


@pytest.fixture
async def coordinator(client: EtcdClient) -> AsyncIterator[EtcdCoordinator]:
    member = await EtcdCoordinator.open(client, group="processing")
    yield member
    await member.close()


def owners(client: EtcdClient) -> dict[str, int]:
    """Return the creation revision of each owned resource's key."""
    prefix = f"{client.prefix}/coordination/owners/"
    return {entry.key.removeprefix(prefix): entry.create_revision for entry in client.list(prefix).entries}


async def test_lease_is_renewed_while_the_event_loop_is_blocked(coordinator: EtcdCoordinator):
    """The loop is blocked for 4.5 s, more than twice the lease's TTL."""
    grant = await coordinator.acquire("partition/0")
    until_s = time.monotonic() + 4.5
    while time.monotonic() < until_s:
        sum(range(10_000))
    assert not coordinator.unsure
    await asyncio.sleep(0.1)
    assert not grant.lost.is_set()
    assert (await coordinator.acquire("ticker")).term > grant.term


@pytest.mark.parametrize("request_arrived", [True, False])
async def test_lost_response_to_acquire_or_release_leaves_exactly_one_owner_key(
    client: EtcdClient, coordinator: EtcdCoordinator, monkeypatch: pytest.MonkeyPatch, request_arrived: bool
):
    losses_left = {"owners/partition/0": 1}
    real_txn = Client.txn

    def txn(self: EtcdClient, conditions: Any, then: Any, otherwise: Any = ()) -> Any:
        key = conditions[0].key.decode().partition("coordination/")[2] if conditions else ""
        if losses_left.get(key):
            losses_left[key] -= 1
            if request_arrived:
                real_txn(self, conditions, then, otherwise)
            raise OutcomeUnknown("the answer was lost")
        return real_txn(self, conditions, then, otherwise)

    monkeypatch.setattr(Client, "txn", txn)
    grant = await asyncio.wait_for(coordinator.acquire("partition/0"), HANG_TIMEOUT_S)
    assert owners(client) == {"partition/0": grant.term.revision}
    assert not grant.lost.is_set()
    losses_left["owners/partition/0"] = 1
    await coordinator.release(grant)
    new_grant = await asyncio.wait_for(coordinator.acquire("partition/0"), HANG_TIMEOUT_S)
    assert new_grant.term > grant.term
    assert owners(client) == {"partition/0": new_grant.term.revision}


async def test_deleting_the_owner_key_revokes_the_grant(client: EtcdClient, coordinator: EtcdCoordinator):
    grant = await coordinator.acquire("partition/0")
    client.txn([], [delete(f"{client.prefix}/coordination/owners/partition/0")])
    await asyncio.wait_for(grant.lost.wait(), HANG_TIMEOUT_S)
    await coordinator.release(grant)
    assert (await coordinator.acquire("partition/0")).term > grant.term


async def test_handover_is_forced_when_the_owner_does_not_release_in_time(
    client: EtcdClient, monkeypatch: pytest.MonkeyPatch
):
    monkeypatch.setattr(reconciler, "_HAND_OVER_MAX_S", 0.2)
    owner = await EtcdCoordinator.open(client, group="processing")
    unreleased_grants = [await owner.acquire(f"partition/{number}") for number in range(2)]
    successor = await EtcdCoordinator.open(client, group="processing")
    grant = await asyncio.wait_for(successor.acquire("partition/1"), HANG_TIMEOUT_S)
    assert unreleased_grants[1].lost.is_set()
    assert not unreleased_grants[0].lost.is_set()
    assert grant.term > unreleased_grants[1].term
    await successor.close()
    await owner.close()


async def test_raised_epoch_applies_to_new_terms_and_cannot_be_lowered(
    client: EtcdClient, coordinator: EtcdCoordinator
):
    assert prepare_epoch(client)
    assert not prepare_epoch(client)
    first_grant = await coordinator.acquire("partition/0")
    assert first_grant.term.epoch == 1
    assert raise_epoch(client) == 2
    assert raise_epoch(client, 5) == 5
    with pytest.raises(Rejected, match="can only be raised"):
        raise_epoch(client, 5)
    later_grant = await coordinator.acquire("partition/1")
    assert later_grant.term.epoch == 5
    assert later_grant.term > first_grant.term
    assert not first_grant.lost.is_set(), "raising the epoch must not revoke existing grants"
    await coordinator.verify(later_grant.term)
    with pytest.raises(TermsBehind, match="veltrix cluster epoch raise --to 7"):
        await coordinator.verify(Term(epoch=6, revision=1))


async def test_emptied_etcd_is_detected_and_repaired_by_raising_the_epoch(engine_tools: Tools):
    with etcd_cluster(engine_tools, size=1) as cluster:
        client = await EtcdClient.open(EtcdSettings(cluster.endpoints))
        coordinator = await EtcdCoordinator.open(client, group="processing")
        for number in range(20):  # raise the revision above what the new etcd will reach
            await coordinator.release(await coordinator.acquire(f"slot/{number}"))
        grant = await coordinator.acquire("partition/0")
        cluster.kill(0)
        data = cluster.members[0].directory / "data"
        data.rename(data.with_name("before"))
        cluster.start(0)
        await asyncio.wait_for(grant.lost.wait(), HANG_TIMEOUT_S)
        await coordinator.release(grant)
        new_grant = await asyncio.wait_for(coordinator.acquire("partition/0"), HANG_TIMEOUT_S)
        assert new_grant.term < grant.term
        with pytest.raises(TermsBehind, match="veltrix cluster epoch raise --to 2"):
            await coordinator.verify(grant.term)
        await client.run(raise_epoch, client, 2)
        await coordinator.release(new_grant)
        assert (await coordinator.acquire("partition/0")).term > grant.term
        await coordinator.close()
        await client.close()
