"""Conformance tests for `Coordinator`, which grants each resource to one owner at a time.

Every grant has a term: an increasing number that serves as a fencing token.
"""

from __future__ import annotations

import asyncio

import pytest

from tests.support.conformance.adapters import AdapterUnderTest
from veltrix.adapters.memory import MemoryCluster, MemoryCoordinator
from veltrix.domain.limits import NEWEST_RULES
from veltrix.ports.coordinator import Coordinator
from veltrix.ports.errors import TermsBehind, Unavailable
from veltrix.ports.ledger import Term


async def test_free_resource_is_granted_immediately(coordinator: AdapterUnderTest[Coordinator]):
    grant = await coordinator.adapter.acquire("partition/3")
    assert (grant.resource, grant.owner) == ("partition/3", coordinator.adapter.member)
    assert not grant.lost.is_set()
    assert (await coordinator.open_second_instance()).member != coordinator.adapter.member


async def test_members_of_this_release_report_the_newest_rules_version(
    coordinator: AdapterUnderTest[Coordinator],
):
    await coordinator.open_second_instance()
    assert await coordinator.adapter.rules_known() == NEWEST_RULES


async def test_terms_increase_across_all_resources(coordinator: AdapterUnderTest[Coordinator]):
    terms = []
    for number in range(6):
        grant = await coordinator.adapter.acquire(f"partition/{number % 3}")
        terms.append(grant.term)
        await coordinator.adapter.release(grant)
    grants = await asyncio.gather(
        *(coordinator.adapter.acquire(f"partition/{number}") for number in range(5))
    )
    terms += sorted(grant.term for grant in grants)
    assert terms == sorted(set(terms))


async def test_waiters_acquire_a_released_resource_in_order(coordinator: AdapterUnderTest[Coordinator]):
    first = await coordinator.adapter.acquire("ticker")
    waiting = [asyncio.create_task(coordinator.adapter.acquire("ticker")) for _ in range(2)]
    await asyncio.sleep(0)
    assert not any(task.done() for task in waiting)
    await coordinator.adapter.release(first)
    assert first.lost.is_set()
    second = await waiting[0]
    assert second.term > first.term
    await coordinator.adapter.release(first)  # a second release must not affect the new owner
    await asyncio.sleep(0)
    assert not waiting[1].done()
    assert not second.lost.is_set()
    await coordinator.adapter.release(second)
    assert (await waiting[1]).term > second.term


async def test_cancelled_waiter_does_not_block_other_waiters(coordinator: AdapterUnderTest[Coordinator]):
    first = await coordinator.adapter.acquire("ticker")
    waiting = [asyncio.create_task(coordinator.adapter.acquire("ticker")) for _ in range(3)]
    await asyncio.sleep(0)
    waiting[0].cancel()
    await coordinator.adapter.release(first)
    if not waiting[1].cancel():  # it got the grant before `release` returned
        await coordinator.adapter.release(waiting[1].result())
    grant = await waiting[2]
    assert not grant.lost.is_set()


async def test_acquire_any_grants_the_first_free_resource(coordinator: AdapterUnderTest[Coordinator]):
    slots = [f"reply/{number}" for number in range(3)]
    grants = [await coordinator.adapter.acquire_any(slots) for _ in slots]
    assert [grant.resource for grant in grants] == slots
    waiting = asyncio.create_task(coordinator.adapter.acquire_any(slots))
    other = asyncio.create_task(coordinator.adapter.acquire_any(slots))
    await asyncio.sleep(0)
    assert not waiting.done()
    await coordinator.adapter.release(grants[1])
    assert (await waiting).resource == "reply/1"
    other.cancel()
    await coordinator.adapter.release(grants[2])
    assert (await coordinator.adapter.acquire("reply/2")).term > grants[2].term


async def test_term_that_was_never_granted_is_refused_or_exceeded(coordinator: AdapterUnderTest[Coordinator]):
    """An unknown higher term means that the coordinator's state was rolled back."""
    grant = await coordinator.adapter.acquire("partition/0")
    await coordinator.adapter.verify(grant.term)
    for number, term in enumerate((Term(grant.term.epoch, 2**60), Term(grant.term.epoch + 1, revision=1))):
        try:
            await coordinator.adapter.verify(term)
        except TermsBehind:
            continue
        assert (await coordinator.adapter.acquire(f"slot/{number}")).term > term


async def test_closing_coordinator_loses_grants_and_fails_waiters(coordinator: AdapterUnderTest[Coordinator]):
    grant = await coordinator.adapter.acquire("ticker")
    waiting = asyncio.create_task(coordinator.adapter.acquire("ticker"))
    await asyncio.sleep(0)
    await coordinator.adapter.close()
    await coordinator.adapter.close()
    assert grant.lost.is_set()
    with pytest.raises(Unavailable):
        await waiting
    with pytest.raises(Unavailable):
        await coordinator.adapter.acquire("partition/0")


async def test_terms_increase_across_restarts(persistent_coordinator: AdapterUnderTest[Coordinator]):
    terms = [
        (await persistent_coordinator.adapter.acquire(f"partition/{number}")).term for number in range(3)
    ]
    successor = await persistent_coordinator.open_second_instance()
    terms.append((await successor.acquire("partition/3")).term)
    reopened = await persistent_coordinator.reopen()
    terms.append((await reopened.acquire("partition/0")).term)
    assert terms == sorted(set(terms))


async def test_closing_a_memory_cluster_member_hands_over_its_grants():
    cluster = MemoryCluster(epoch=3)
    holder, successor = MemoryCoordinator(cluster, "one"), MemoryCoordinator(cluster, "two")
    first = await holder.acquire("partition/0")
    waiting = asyncio.create_task(successor.acquire("partition/0"))
    await asyncio.sleep(0)
    assert not waiting.done()
    await holder.close()
    second = await waiting
    assert (second.owner, second.term.epoch) == ("two", 3)
    assert first.lost.is_set()
    assert second.term > first.term
