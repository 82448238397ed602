"""Tests that all ledger adapters have the same rows and query results after the same random command log.

The ledger is the database of events, registrations and command outcomes. Hypothesis generates the log, and
SQLite and PostgreSQL are compared with the in-memory ledger under varying batch and cache sizes.
"""

from __future__ import annotations

import asyncio
import tempfile
from collections.abc import Awaitable, Callable
from functools import partial
from pathlib import Path
from random import Random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from tests.support.conformance.adapters import LEDGERS, LedgerAdapter
from tests.support.conformance.batches import LOG, TERM, in_batches, ledger_rows
from tests.support.domain.partition import Partition
from tests.support.domain.random_commands import CommandGenerator, any_intent, any_spec
from tests.support.manual_clock import ManualClock
from tests.support.processing.replaying import started_partition
from veltrix.domain import limits
from veltrix.domain.commands import CreateEvent, Envelope, OpenEvent
from veltrix.domain.orders.registration import PaymentState, RegistrationStatus
from veltrix.domain.state import PartitionState, RequiredKeys, collect_needs
from veltrix.ports.event_query import EventOrder, EventQuery
from veltrix.ports.log import LogRecord
from veltrix.ports.queries import Filter
from veltrix.services.processing.batch import decide_batch, forget_touched, read_entries
from veltrix.services.processing.loading import load_state

OTHER_LEDGERS = [name for name in LEDGERS if name not in ("memory", "simulated")]  # both store rows in memory
NO_SYNC_OPTIONS = {"sqlite": {"synchronous": "OFF"}}  # these tests do not need durability


def random_partition(random: Random, length: int) -> Partition:
    """Return a partition with two open events and up to `length` random commands."""
    partition = started_partition()
    generator = CommandGenerator(partition, [])
    for slug in ("first", "second"):
        judgement = partition.judge(partition.envelope(CreateEvent(any_spec(random, slug), "key_hash")))
        assert judgement.decision.refusal is None, judgement.decision.detail
        generator.events.append(judgement.decision.event)
        partition.judge(partition.envelope(OpenEvent(), judgement.decision.event))
    for _ in range(length):
        envelope = generator.envelope(any_intent(random))
        if envelope is not None:
            partition.judge(envelope)
    return partition


async def replay(ledger: LedgerAdapter, batches: list[list[LogRecord]], events_cached: int) -> None:
    """Process the batches and commit the results. A command that changes an event starts a new batch."""
    head = await ledger.take_over(0, TERM, "me", LOG)
    state = PartitionState(
        0, next_offset=head.next_offset, rules_version=head.rules_version, next_seq=head.next_seq
    )
    for batch in batches:
        remaining = batch
        while remaining:
            entries = read_entries(remaining)
            await load_state(state, entries, ledger)
            outcome = decide_batch(state, entries, TERM, {})
            await ledger.commit(outcome.changes)
            forget_touched(state, events_cached)
            remaining = remaining[len(entries) :]


async def query_results(ledger: LedgerAdapter, log: list[tuple[Envelope, int]]) -> list[object]:
    """Query the ledger about everything that the log mentions."""
    needs = RequiredKeys()
    for envelope, _ in log:
        collect_needs(envelope, needs)
    loaded = await ledger.load(0, needs)
    results: list[object] = [
        sorted(loaded.decided.items()),
        sorted(loaded.slugs.items()),
        loaded.registrations,
        sorted(loaded.people.items()),
        sorted(loaded.ticket_owners.items()),
        await ledger.quarantined(0),
        await ledger.facts(0, after_seq=0, limit=10_000),
        await ledger.unaccepted_with_keys(0, after_offset=-1, before_ms=10**15, limit=1_000),
        await ledger.events(EventQuery("org_1", order=EventOrder.ID), after="", limit=10),
    ]
    for event in sorted(needs.events):
        view = await ledger.event(event)
        state = loaded.events[event]
        results += [
            view,
            state and (state.pools, state.next_ticket_number, state.code_uses, state.registrations),
        ]
        results += [state and sorted(state.waiting.lines())]
        results += [await ledger.registrations(Filter(event), after=-1, limit=1_000)]
        for status in RegistrationStatus:
            results.append(await ledger.registrations(Filter(event, frozenset({status})), after=-1, limit=3))
        for payment in PaymentState:
            results.append(
                await ledger.registrations(Filter(event, payments=frozenset({payment})), after=-1, limit=3)
            )
        results.append(await ledger.registrations(Filter(event, waiting_addons=True), after=-1, limit=1_000))
        for ticket_type in () if view is None else view.event.spec.ticket_types:
            results.append(
                await ledger.registrations(Filter(event, ticket_type=ticket_type.key), after=-1, limit=3)
            )
        for number in range(10):
            person = f"person-{number}"
            results.append(await ledger.registrations(Filter(event, guest=person), after=-1, limit=1_000))
            results.append(await ledger.registrations(Filter(event, person=person), after=-1, limit=1_000))
            results.append(await ledger.keys_of(event, person, len(log) // 2))
    for command in sorted(needs.commands):
        results.append(await ledger.decision(command))
    return results


@pytest.fixture(scope="module", params=OTHER_LEDGERS)
def open_other(request) -> Callable[..., Awaitable[LedgerAdapter]]:
    """Return a function that opens the ledger to compare with the in-memory one."""
    entry = LEDGERS[request.param]
    return partial(entry.open, **entry.options(request), **NO_SYNC_OPTIONS.get(request.param, {}))


@settings(max_examples=settings().max_examples // 2)
@given(
    random=st.randoms(use_true_random=False),
    length=st.integers(20, 120),
    sizes=st.lists(st.integers(1, 20), min_size=1, max_size=4),
    events_cached=st.sampled_from([0, 1, limits.EVENTS_CACHED]),
)
def test_ledger_matches_memory_ledger_for_any_log_and_batching(
    open_other: Callable[..., Awaitable[LedgerAdapter]],
    random: Random,
    length: int,
    sizes: list[int],
    events_cached: int,
):
    partition = random_partition(random, length)

    async def compare(directory: Path) -> None:
        clock = ManualClock()
        memory = await LEDGERS["memory"].open(directory, clock=clock)
        other = await open_other(directory, clock=clock)
        try:
            await replay(memory, in_batches(partition.log, [1_000]), limits.EVENTS_CACHED)
            await replay(other, in_batches(partition.log, sizes), events_cached)
            assert await ledger_rows(other) == await ledger_rows(memory)
            clock.ms *= 2  # skip past all hold expiries, whose exact times depend on the batching
            for due_ms in (partition.now_ms, 10**15):
                assert await other.due(0, due_ms, limit=5) == await memory.due(0, due_ms, limit=5)
            results = await query_results(other, partition.log)
            expected = await query_results(memory, partition.log)
            for result, expected_result in zip(results, expected, strict=True):
                assert result == expected_result
        finally:
            await other.close()
            await memory.close()

    with tempfile.TemporaryDirectory() as directory:
        asyncio.run(compare(Path(directory)))
