"""Tests `EtcdCoordinator` on a real etcd cluster whose nodes or clients are killed, paused or unreachable.

The coordinator spreads resources, such as log partitions, evenly over the members of a group of processes. A
grant is the ownership of one resource, under a lease of two seconds by default. Its term is a fencing token
that rises with each new owner.
"""

from __future__ import annotations

import asyncio
import json
import signal
import subprocess
import sys
import time
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager
from dataclasses import replace
from pathlib import Path

import pytest

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.conformance import etcd_member
from tests.support.conformance.etcd_cluster import EtcdCluster, etcd_cluster
from tests.support.conformance.on_etcd import settings_in
from tests.support.conformance.relay import relay
from tests.support.engines import unavailable
from veltrix.adapters.etcd import EtcdClient, EtcdCoordinator, EtcdSettings
from veltrix.adapters.etcd.client import Listing
from veltrix.adapters.etcd.inspection import owned_resources
from veltrix.lab.cluster.processes import find
from veltrix.lab.cluster.tools import EngineMissing, Tools
from veltrix.lab.rehearsal.slowdowns import throttled
from veltrix.ports.coordinator import Grant
from veltrix.ports.errors import Unavailable
from veltrix.ports.ledger import Term

PARTITIONS = [f"partition/{number}" for number in range(4)]
LONG_LEASE_S = 600.0
"""Longer than a test waits, so that neither the end of a lease nor its renewal can cause a handover."""


@pytest.fixture(scope="module")
def etcd_nodes(engine_tools: Tools) -> Iterator[EtcdCluster]:
    """A three-member etcd cluster. Each test must leave it healthy."""
    try:
        with etcd_cluster(engine_tools) as cluster:
            yield cluster
    except EngineMissing as missing:
        unavailable(missing)


@pytest.fixture
def settings(etcd_nodes: EtcdCluster, tmp_path: Path) -> EtcdSettings:
    """Settings with all three endpoints and a key prefix unique to the test."""
    isolated = settings_in(tmp_path, etcd_nodes.endpoints[0])
    return EtcdSettings(etcd_nodes.endpoints, prefix=isolated.prefix)


class Owner:
    """A stand-in for a service: it acquires resources, releases lost grants and acquires them again."""

    def __init__(self, coordinator: EtcdCoordinator, client: EtcdClient, resources: list[str]) -> None:
        self.coordinator = coordinator
        self.client = client
        self.grants: dict[str, Grant] = {}
        self.history: list[tuple[str, Grant | None]] = []
        self._changed = asyncio.Event()
        self._tasks = [asyncio.create_task(self._own(resource)) for resource in resources]

    async def _own(self, resource: str) -> None:
        while True:
            grant = await self.coordinator.acquire(resource)
            self._record(resource, grant)
            await grant.lost.wait()
            self._record(resource, None)
            await self.coordinator.release(grant)

    def _record(self, resource: str, grant: Grant | None) -> None:
        if grant is None:
            self.grants.pop(resource, None)
        else:
            self.grants[resource] = grant
        self.history.append((resource, grant))
        self._changed.set()

    async def until(self, condition: Callable[[], bool]) -> None:
        """Wait until `condition` holds, checking after each change of ownership."""
        async with asyncio.timeout(HANG_TIMEOUT_S):
            while not condition():
                self._changed.clear()
                await self._changed.wait()

    def is_lease_certain(self) -> bool:
        return not self.coordinator.unsure

    async def wait_for_grants(self, number: int) -> None:
        """Wait until exactly `number` resources are owned."""
        await self.until(lambda: len(self.grants) == number)

    async def stop(self) -> None:
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        await self.coordinator.close()
        await self.client.close()


@asynccontextmanager
async def running_owner(settings: EtcdSettings, resources: list[str]) -> AsyncIterator[Owner]:
    """Run an owner that has its own etcd client."""
    client = await EtcdClient.open(settings)
    member = Owner(await EtcdCoordinator.open(client, group="processing"), client, resources)
    try:
        yield member
    finally:
        await member.stop()


async def test_grants_survive_the_death_of_the_etcd_leader(etcd_nodes: EtcdCluster, settings: EtcdSettings):
    async with running_owner(settings, PARTITIONS) as member:
        await member.wait_for_grants(4)
        grants = list(member.grants.values())
        leader = etcd_nodes.leader()
        etcd_nodes.kill(leader)
        try:
            new_grant = await asyncio.wait_for(member.coordinator.acquire("ticker"), HANG_TIMEOUT_S)
            await asyncio.sleep(4.0)  # twice the lease's TTL, so an unrenewed lease would expire
            assert not any(grant.lost.is_set() for grant in [*grants, new_grant])
            assert member.is_lease_certain()
        finally:
            etcd_nodes.start(leader)
            etcd_nodes.wait()
    assert [grant for _, grant in member.history] == grants


async def test_grants_are_kept_but_uncertain_while_etcd_is_paused_past_the_lease(
    etcd_nodes: EtcdCluster, settings: EtcdSettings
):
    async with running_owner(settings, PARTITIONS) as member:
        await member.wait_for_grants(4)
        original_grants = dict(member.grants)
        etcd_nodes.signal(signal.SIGSTOP)
        try:
            await asyncio.sleep(5.0)
            assert member.grants == original_grants
            assert not any(grant.lost.is_set() for grant in original_grants.values())
            assert not member.is_lease_certain()
        finally:
            etcd_nodes.signal(signal.SIGCONT)
        new_grant = await asyncio.wait_for(member.coordinator.acquire("ticker"), HANG_TIMEOUT_S)
        await member.wait_for_grants(4)
        assert member.is_lease_certain()
        for resource, grant in member.grants.items():
            assert grant is original_grants[resource] or grant.term > original_grants[resource].term
        assert new_grant.term > max(grant.term for grant in original_grants.values())


async def test_grants_survive_a_restart_of_all_etcd_members(etcd_nodes: EtcdCluster, settings: EtcdSettings):
    async with running_owner(settings, PARTITIONS) as member:
        await member.wait_for_grants(4)
        original_grants = dict(member.grants)
        etcd_nodes.kill()
        await asyncio.sleep(3.0)
        assert member.grants == original_grants
        assert not any(grant.lost.is_set() for grant in original_grants.values())
        etcd_nodes.start()
        etcd_nodes.wait()
        new_grant = await asyncio.wait_for(member.coordinator.acquire("ticker"), HANG_TIMEOUT_S)
        await member.wait_for_grants(4)
        assert all(grant.term >= original_grants[name].term for name, grant in member.grants.items())
        assert new_grant.term > max(grant.term for grant in original_grants.values())


async def test_owned_resources_lists_only_current_grants(settings: EtcdSettings):
    """`veltrix doctor` uses this list to detect a missing service."""
    client = await EtcdClient.open(settings)
    coordinator = await EtcdCoordinator.open(client, group="ticker")
    try:
        assert await owned_resources(settings) == frozenset()
        grant = await coordinator.acquire("ticker")
        await coordinator.acquire(PARTITIONS[0])
        assert await owned_resources(settings) == {"ticker", PARTITIONS[0]}
        await coordinator.release(grant)
        assert await owned_resources(settings) == {PARTITIONS[0]}
    finally:
        await coordinator.close()
        await client.close()


async def test_joining_member_gets_its_share_without_waiting_for_a_lease(settings: EtcdSettings):
    settings = replace(settings, lease_ttl_s=LONG_LEASE_S)
    async with running_owner(settings, PARTITIONS) as first:
        await first.wait_for_grants(4)
        async with running_owner(settings, PARTITIONS) as second:
            await second.wait_for_grants(2)
            await first.wait_for_grants(2)
            assert not set(first.grants) & set(second.grants)
            async with running_owner(settings, PARTITIONS) as third:
                await third.wait_for_grants(1)
                await asyncio.sleep(0.3)  # nothing else moves
                assert sorted(len(member.grants) for member in (first, second, third)) == [1, 1, 2]
                all_grants = {**first.grants, **second.grants, **third.grants}
                assert sorted(all_grants) == PARTITIONS


async def test_stopping_member_hands_over_its_resources_without_waiting_for_its_lease(settings: EtcdSettings):
    settings = replace(settings, lease_ttl_s=LONG_LEASE_S)
    async with running_owner(settings, PARTITIONS) as first:
        await first.wait_for_grants(4)
        async with running_owner(settings, PARTITIONS) as second:
            await second.wait_for_grants(2)
            terms = {resource: grant.term for resource, grant in second.grants.items()}
            await first.wait_for_grants(2)
        await first.wait_for_grants(4)
        assert all(first.grants[resource].term > term for resource, term in terms.items())


class MemberProcess:
    """An owner in a subprocess, which prints each change of ownership as a JSON line."""

    def __init__(self, settings: EtcdSettings, resources: list[str]) -> None:
        arguments = [settings.prefix, "processing", ",".join(settings.endpoints), *resources]
        self.process = subprocess.Popen(
            [sys.executable, etcd_member.__file__, *arguments], stdout=subprocess.PIPE, text=True
        )
        self.terms: dict[str, str] = {}
        """The term of each resource that the process owns, according to the lines read so far."""

    async def read_changes(self, wanted_kind: str, count: int) -> list[tuple[str, str]]:
        """Return the resource and term of the next `count` output lines of one kind."""
        assert self.process.stdout is not None
        changes: list[tuple[str, str]] = []
        async with asyncio.timeout(HANG_TIMEOUT_S):
            while len(changes) < count:
                line = await asyncio.to_thread(self.process.stdout.readline)
                assert line, "the member process exited"
                kind, resource, term = json.loads(line)
                if kind == "owns":
                    self.terms[resource] = term
                elif kind == "lost":
                    del self.terms[resource]
                if kind == wanted_kind:
                    changes.append((resource, term))
        return changes

    def end(self) -> None:
        """Kill the process, even if it is paused."""
        self.process.kill()
        self.process.wait()
        assert self.process.stdout is not None
        self.process.stdout.close()


@pytest.fixture
def member_process(settings: EtcdSettings) -> Iterator[MemberProcess]:
    """A process that owns partitions."""
    member = MemberProcess(settings, PARTITIONS)
    yield member
    member.end()


def parse_term(text: str) -> Term:
    """Parse a printed term. Compared as text, 1.10 would sort before 1.9."""
    return Term(*map(int, text.split(".")))


async def test_owner_paused_past_its_lease_loses_its_grants_and_rejoins(
    member_process: MemberProcess, settings: EtcdSettings
):
    original_terms = dict(await member_process.read_changes("owns", 4))
    member_process.process.send_signal(signal.SIGSTOP)
    async with running_owner(settings, PARTITIONS) as member:
        await member.wait_for_grants(4)
        assert all(grant.term > parse_term(original_terms[name]) for name, grant in member.grants.items())
        member_process.process.send_signal(signal.SIGCONT)
        lost_terms = dict(await member_process.read_changes("lost", 4))
        assert lost_terms == original_terms
        regained_terms = member_process.terms
        while len(regained_terms) < 2:  # on a busy machine, the process can lose a regained grant again
            await member_process.read_changes("owns", 1)
        await member.wait_for_grants(2)
        assert not set(regained_terms) & set(member.grants)
        assert not set(regained_terms.values()) & set(original_terms.values())


async def test_slow_member_hands_over_and_takes_back_when_alone(
    member_process: MemberProcess, settings: EtcdSettings
):
    """A member that runs a tenth of the time is better than no owner, but worse than a healthy one."""
    await member_process.read_changes("owns", 4)
    with throttled([find(member_process.process.pid)]):
        async with running_owner(settings, PARTITIONS) as healthy:
            await healthy.wait_for_grants(4)
        await member_process.read_changes("owns", 4)


async def test_hung_event_loop_hands_over_while_it_hangs(
    member_process: MemberProcess, settings: EtcdSettings
):
    """A separate thread keeps renewing the lease, but the partitions must move anyway."""
    await member_process.read_changes("owns", 4)
    async with running_owner(replace(settings, lease_ttl_s=LONG_LEASE_S), PARTITIONS) as hung:
        await hung.wait_for_grants(2)
        deadline_s = time.monotonic() + HANG_TIMEOUT_S
        prefix = f"{settings.prefix}/coordination/owners/"
        while hung.coordinator.member.encode() in {entry.value for entry in hung.client.list(prefix).entries}:
            assert time.monotonic() < deadline_s
            time.sleep(0.2)  # noqa: ASYNC251 - the hang
        await member_process.read_changes("owns", 2)
        await hung.wait_for_grants(0)


async def test_nothing_moves_when_all_members_hang(settings: EtcdSettings):
    """A hand-over needs a healthy member."""
    settings = replace(settings, lease_ttl_s=LONG_LEASE_S)
    async with running_owner(settings, PARTITIONS) as first:
        await first.wait_for_grants(4)
        async with running_owner(settings, PARTITIONS) as second:
            await second.wait_for_grants(2)
            grants = [*first.grants.values(), *second.grants.values()]
            time.sleep(5.0)  # noqa: ASYNC251 - both members share this event loop
            await asyncio.sleep(0.5)
            assert not any(grant.lost.is_set() for grant in grants)


async def test_killed_owner_is_replaced_after_its_two_second_lease(
    etcd_nodes: EtcdCluster, member_process: MemberProcess, settings: EtcdSettings
):
    async with running_owner(settings, PARTITIONS) as member:
        await member_process.read_changes("owns", 2)
        await member.wait_for_grants(2)
        assert await asyncio.to_thread(granted_ttls_s, etcd_nodes, settings) == {2}
        member_process.process.kill()
        await member.wait_for_grants(4)


def granted_ttls_s(cluster: EtcdCluster, settings: EtcdSettings) -> set[int]:
    """The durations of the leases that a test's keys are attached to."""
    keys = json.loads(cluster.ctl("get", "--prefix", settings.prefix, "--write-out=json"))["kvs"]
    leases = {f"{key['lease']:x}" for key in keys if "lease" in key}
    return {
        json.loads(cluster.ctl("lease", "timetolive", lease, "--write-out=json"))["granted-ttl"]
        for lease in leases
    }


async def test_release_during_a_broken_watch_is_noticed_despite_compaction(
    etcd_nodes: EtcdCluster, settings: EtcdSettings
):
    async with relay(etcd_nodes.endpoints[0]) as proxy, running_owner(settings, ["slot/1"]) as first:
        await first.wait_for_grants(1)
        async with running_owner(replace(settings, endpoints=(proxy.address,)), ["slot/1"]) as other:
            proxy.cut()
            await first.stop()
            etcd_nodes.ctl("compact", str((await read_revision(settings)).revision))
            proxy.heal()
            await other.wait_for_grants(1)
        async with running_owner(settings, ["slot/1"]) as last:
            await last.wait_for_grants(1)


async def read_revision(settings: EtcdSettings) -> Listing:
    client = await EtcdClient.open(settings)
    try:
        return await client.run(client.revision)
    finally:
        await client.close()


async def test_client_fails_over_from_a_silent_connection_without_losing_grants(
    etcd_nodes: EtcdCluster, settings: EtcdSettings
):
    async with relay(etcd_nodes.endpoints[0]) as proxy:
        proxied_settings = replace(settings, endpoints=(proxy.address, etcd_nodes.endpoints[1]))
        async with (
            running_owner(settings, ["ticker"]) as rival,
            running_owner(proxied_settings, [*PARTITIONS, "ticker"]) as member,
        ):
            await rival.wait_for_grants(1)
            await member.wait_for_grants(4)
            proxy.mute()
            await rival.stop()
            await member.wait_for_grants(5)
            assert not any(grant.lost.is_set() for grant in member.grants.values())
            assert [name for name, grant in member.history if grant is None] == []


async def test_client_skips_endpoints_that_refuse_or_do_not_respond(
    etcd_nodes: EtcdCluster, settings: EtcdSettings
):
    async with relay(etcd_nodes.endpoints[0]) as silent:
        silent.mute()
        proxied_settings = replace(settings, endpoints=("127.0.0.1:1", silent.address, *etcd_nodes.endpoints))
        async with (
            asyncio.timeout(HANG_TIMEOUT_S),
            running_owner(proxied_settings, ["partition/0"]) as member,
        ):
            await member.wait_for_grants(1)
    with pytest.raises(Unavailable, match=r"etcd\.endpoints"):
        await EtcdClient.open(EtcdSettings(("127.0.0.1:1",)))
