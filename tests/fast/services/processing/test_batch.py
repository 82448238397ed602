"""Tests that the same command log produces the same ledger (stored state), however it is split into batches.

`Partition` builds the commands, and `Replay` decides them into an in-memory ledger. Each command gets a
decision and may emit facts. Offset 0 adopts the rules and two more create and open an event, so the first
registration has offset 3. A quarantined command is skipped because deciding it raised. A "continuation" is a
system command that resumes waitlist promotions that did not fit into one decision.
"""

from __future__ import annotations

from random import Random
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.support.domain.partition import NOW_MS, Partition, event_spec, with_capacity
from tests.support.processing.keys import swept_keys
from tests.support.processing.replaying import (
    LOG,
    TERM,
    Replay,
    random_log,
    record,
    records_of,
    replayed,
    split_batches,
    started_partition,
)
from veltrix.domain import commands, decider, limits
from veltrix.domain.commands import Actor, Envelope
from veltrix.domain.events.event import Waitlist
from veltrix.domain.facts import FactKind
from veltrix.domain.identifiers import command_id
from veltrix.domain.orders.registration import RegistrationStatus
from veltrix.domain.outcomes import Outcome, Refusal
from veltrix.domain.values import replace
from veltrix.ports.log import LogRecord
from veltrix.services.processing.batch import Poisoned, decide_batch, merge, needs_of, read_entries

seeds = st.integers(0, 2**32)
sizes = st.lists(st.integers(1, 30), max_size=30)


@given(seed=seeds, sizes=sizes, cached=st.sampled_from([0, 1, 1_000]))
async def test_ledger_is_independent_of_batch_and_cache_sizes(seed: int, sizes: list[int], cached: int):
    records = random_log(Random(seed), length=60)
    one_by_one = await replayed(records)
    assert await replayed(records, [len(records)]) == one_by_one
    assert await replayed(records, sizes, events_cached=cached) == one_by_one


@given(seed=seeds, sizes=sizes)
async def test_batch_decisions_match_a_fully_loaded_partition(seed: int, sizes: list[int]):
    records = random_log(Random(seed), length=60)
    replay = Replay()
    partition = Partition()
    outcomes = [outcome for batch in split_batches(records, sizes) for outcome in await replay.decide(batch)]
    decisions = iter(decision for outcome in outcomes for decision in outcome.changes.decisions)
    for entry in (entry for log_record in records for entry in read_entries([log_record])):
        decision = next(decisions)
        if isinstance(entry.decoded, Envelope):
            partition.now_ms = entry.record.append_ms
            assert partition.judge(entry.decoded).decision == decision
        else:
            partition.state.next_offset += 1
            assert decision.refusal is entry.decoded.refusal
            assert decision.outcome is Outcome.REFUSED


@pytest.fixture
def partition() -> Partition:
    """Return an in-memory partition that is used only to build commands."""
    return started_partition()


def submitted_records(partition: Partition) -> list[LogRecord]:
    """Return the commands submitted to the partition as log records."""
    return records_of(partition.log)


async def test_duplicate_within_a_batch_refers_to_the_original(partition: Partition):
    event = partition.create(event_spec())
    partition.register(event)
    envelope, _ = partition.log[-1]
    values = [*partition.log, (envelope, NOW_MS), (replace(envelope, fingerprint="other"), NOW_MS)]
    [outcome] = await Replay().decide(records_of(values))
    first, again, other = outcome.changes.decisions[3:]
    assert first.outcome == Outcome.ACCEPTED
    assert again.outcome == Outcome.DUPLICATE
    assert other.outcome == Outcome.KEY_REUSED
    assert (again.original, other.original) == (3, 3)
    assert len(outcome.changes.facts) == 4


async def test_duplicate_in_a_later_batch_refers_to_the_original(partition: Partition):
    event = partition.create(event_spec())
    partition.register(event)
    envelope, _ = partition.log[-1]
    replay = Replay()
    await replay.decide(submitted_records(partition))
    [outcome] = await replay.decide([record(4, envelope)])
    assert [(decision.outcome, decision.original) for decision in outcome.changes.decisions] == [
        (Outcome.DUPLICATE, 3)
    ]


async def test_a_record_that_was_appended_twice_keeps_its_key(partition: Partition):
    """A duplicate shares its original's encryption key, which must not be swept as unused."""
    event = partition.create(event_spec())
    partition.register(event)
    envelope, _ = partition.log[-1]
    assert isinstance(envelope.body, commands.Register)
    again = replace(envelope.body, payload=replace(envelope.body.payload, key_id="key_" + "2" * 32))
    values = [*partition.log, (envelope, NOW_MS), (replace(envelope, body=again), NOW_MS)]
    replay = Replay()
    await replay.decide(records_of(values))
    unused = await swept_keys(replay.ledger, partition=0, after_offset=-1, before_ms=NOW_MS + 1, limit=100)
    assert unused == [(5, "key_" + "2" * 32)]


INVALID_RECORDS: dict[str, tuple[bytes, Refusal]] = {
    "empty": (b"", Refusal.MALFORMED),
    "garbage": (b"\xff\x00{", Refusal.MALFORMED),
    "unknown version": (b'{"v":2,"kind":"register"}', Refusal.UNKNOWN_VERSION),
    "unknown kind": (b'{"v":1,"kind":"dance"}', Refusal.UNKNOWN_VERSION),
    "oversized": (b"x" * (limits.RECORD_MAX_BYTES + 1), Refusal.OVERSIZED),
    "deep": (b"[" * 90_000, Refusal.MALFORMED),
}


@pytest.mark.parametrize("name", INVALID_RECORDS)
async def test_invalid_record_is_refused_and_processing_continues(partition: Partition, name: str):
    value, refusal = INVALID_RECORDS[name]
    event = partition.create(event_spec())
    partition.register(event)
    adopt, create, opened, register = partition.log
    values: list[tuple[Any, int]] = [adopt, create, (value, NOW_MS), opened, (value, NOW_MS), register]
    [outcome] = await Replay().decide(records_of(values))
    decisions = outcome.changes.decisions
    assert [decision.refusal for decision in decisions] == [None, None, refusal, None, refusal, None]
    assert [decision.offset for decision in decisions] == [0, 1, 2, 3, 4, 5]
    bad = decisions[2]
    assert bad.outcome is Outcome.REFUSED
    assert bad.detail
    assert (bad.command, bad.facts, bad.first_seq, bad.log_time_ms) == ("", 0, 0, NOW_MS)
    assert outcome.changes.new_offset == 6


def make_decision_raise(monkeypatch: pytest.MonkeyPatch, person: str) -> None:
    """Make the decision for one person raise after it has modified the state."""
    original_step = decider.RULES[limits.NEWEST_RULES][commands.Register]

    def step(context: Any, body: Any) -> Any:
        if body.person == person:
            context.event_state.pools["main"].taken += 1
            raise ZeroDivisionError("a defect")
        return original_step(context, body)

    monkeypatch.setitem(decider.RULES[limits.NEWEST_RULES], commands.Register, step)


async def test_raising_decision_aborts_the_batch_with_its_index(
    partition: Partition, monkeypatch: pytest.MonkeyPatch
):
    event = partition.create(event_spec())
    partition.register(event, person="ann")
    partition.register(event, person="bob")
    make_decision_raise(monkeypatch, "bob")
    with pytest.raises(Poisoned, match="ZeroDivisionError: a defect") as caught:
        await Replay().decide(submitted_records(partition))
    assert caught.value.index == 4


async def test_replay_with_the_quarantine_list_makes_the_same_ledger(
    partition: Partition, monkeypatch: pytest.MonkeyPatch
):
    """Replay takes the quarantine list as input, so the result is the same after the defect is fixed."""
    event = partition.create(event_spec())
    for person in ("ann", "bob", "cyd"):
        partition.register(event, person=person)
    partition.judge(partition.log[4][0])  # bob tries again
    records = submitted_records(partition)
    quarantined = {4: "ZeroDivisionError: a defect"}
    make_decision_raise(monkeypatch, "bob")
    live = Replay(quarantined)
    for log_record in records:
        await live.decide([log_record])
    monkeypatch.undo()
    rows = await live.rows()
    assert rows == await replayed(records, [len(records)], quarantined)
    assert rows == await replayed(records, [2, 2, 2], await live.ledger.quarantined(0))
    decisions = [(await live.ledger.decision(envelope.id)) for envelope, _ in partition.log]
    outcome = decisions[4]
    ledger = live.ledger
    assert outcome is not None
    assert (outcome[0].outcome, outcome[0].detail) == (Outcome.QUARANTINED, quarantined[4])
    assert outcome[0].key_id is not None
    assert (await ledger.head(0)).next_offset == 7  # type: ignore[union-attr]  # the partition exists


async def test_event_change_starts_a_new_batch(partition: Partition):
    """The ledger must see every intermediate capacity limit."""
    event = partition.create(event_spec(3))
    for version, capacity in ((2, 1), (3, 5)):
        partition.submit(
            commands.ChangeEvent(with_capacity(partition.event(event).spec, main=capacity), version), event
        )
        partition.register(event)
    outcomes = await Replay().decide(submitted_records(partition))
    assert [len(outcome.changes.decisions) for outcome in outcomes] == [3, 2, 2]


async def test_an_event_of_another_partition_is_unknown(partition: Partition):
    """A command on the wrong partition finds nothing: two owners could otherwise write one event."""
    replay = Replay()
    event = partition.create(event_spec())
    partition.register(event)
    await replay.decide(submitted_records(partition))
    other_partition = Replay(partition=1)
    other_partition.ledger = replay.ledger
    other_partition.log = replace(LOG, partitions=2)
    envelope = partition.envelope(commands.CloseEvent(), event)
    [outcome] = await other_partition.decide([record(0, envelope)])
    assert outcome.changes.decisions[0].refusal is Refusal.UNKNOWN_EVENT


async def test_each_reply_carries_its_commands_own_fact(partition: Partition):
    event = partition.create(event_spec(1, waitlist=Waitlist(5)))
    first = partition.registered(event)
    partition.register(event)
    partition.submit(commands.Cancel(first), event)
    partition.judge(partition.log[-1][0])
    records = [
        replace(log_record, reply_to="me" if log_record.offset > 1 else "")
        for log_record in submitted_records(partition)
    ]
    [outcome] = await Replay().decide(records)
    replies = outcome.replies["me"]
    assert [reply.decision.offset for reply in replies] == [2, 3, 4, 5, 6]
    kinds = [reply.own.fact.kind if reply.own is not None else None for reply in replies]
    assert kinds == [
        FactKind.EVENT_OPENED,
        FactKind.REGISTRATION_CONFIRMED,
        FactKind.REGISTRATION_WAITLISTED,
        FactKind.REGISTRATION_CANCELLED,
        None,
    ]
    assert outcome.changes.facts[-1].fact.kind is FactKind.REGISTRATION_PROMOTED


async def test_facts_are_numbered_without_a_gap(partition: Partition):
    event = partition.create(event_spec(2, waitlist=Waitlist(5)))
    holders = [partition.registered(event) for _ in range(4)]
    partition.submit(commands.Cancel(holders[0]), event)
    replay = Replay()
    outcomes = [
        outcome
        for log_record in submitted_records(partition)
        for outcome in await replay.decide([log_record])
    ]
    facts = [fact for outcome in outcomes for fact in outcome.changes.facts]
    assert [fact.seq for fact in facts] == list(range(1, len(facts) + 1))
    for outcome in outcomes:
        for decision in outcome.changes.decisions:
            decision_seqs = [fact.seq for fact in facts if fact.offset == decision.offset]
            assert len(decision_seqs) == decision.facts
            assert decision_seqs[:1] == ([decision.first_seq] if decision_seqs else [])


async def raise_capacity(partition: Partition, waiting: int, capacity: int) -> tuple[Replay, str]:
    """Create an event with `waiting` people on its waitlist, then raise its capacity."""
    event = partition.create(event_spec(1, waitlist=Waitlist(2 * waiting)))
    for _ in range(1 + waiting):
        partition.register(event)
    partition.submit(
        commands.ChangeEvent(with_capacity(partition.event(event).spec, main=capacity), if_version=2), event
    )
    replay = Replay()
    await replay.decide(submitted_records(partition))
    return replay, event


async def drain(replay: Replay, partition: Partition) -> list[int]:
    """Decide continuations until none is left, and return the number of facts of each."""
    counts: list[int] = []
    while replay.continuations:
        [due] = replay.continuations
        replay.continuations = []
        identity = command_id([due.organizer, "continue", due.event, str(due.offset)])
        envelope = Envelope(
            identity,
            due.organizer,
            due.event,
            commands.ContinuePromotions(),
            Actor.SYSTEM,
            partition.now_ms,
            "",
        )
        [outcome] = await replay.decide([record(replay.state.next_offset, envelope)])
        counts.append(len(outcome.changes.facts))
    return counts


async def test_continuations_promote_a_long_waitlist_in_order(partition: Partition):
    replay, event = await raise_capacity(partition, 1_000, 2_000)
    assert [due.event for due in replay.continuations] == [event]
    counts = await drain(replay, partition)
    per_decision = limits.PROMOTIONS_PER_DECISION
    remaining = 1_000 - per_decision
    assert counts == [per_decision] * (remaining // per_decision) + [remaining % per_decision]
    arrivals = [
        fact.fact.registration.arrival
        for fact in await replay.ledger.facts(partition=0, after_seq=0, limit=10_000)
        if fact.fact.kind is FactKind.REGISTRATION_PROMOTED and fact.fact.registration is not None
    ]
    assert len(arrivals) == 1_000
    assert arrivals == sorted(arrivals)


async def test_new_registration_does_not_overtake_pending_promotions(partition: Partition):
    replay, event = await raise_capacity(partition, 200, 201)
    partition.envelope(commands.OpenEvent(), event, actor=Actor.REGISTRANT)
    partition.register(event)
    latecomer, _ = partition.log[-1]
    [outcome] = await replay.decide([record(replay.state.next_offset, latecomer)])
    kinds = [fact.fact.kind for fact in outcome.changes.facts]
    assert kinds == [FactKind.REGISTRATION_PROMOTED] * limits.PROMOTIONS_PER_DECISION + [
        FactKind.REGISTRATION_WAITLISTED
    ]
    assert len(kinds) <= limits.FACTS_PER_DECISION
    replay.continuations = replay.continuations[-1:]
    await drain(replay, partition)
    registration = await replay.ledger.registration(outcome.changes.decisions[0].subject)
    assert registration is not None
    assert registration.status is RegistrationStatus.WAITLISTED
    view = await replay.ledger.event(event)
    assert view is not None
    assert (view.waiting, view.pools[0].free) == (1, 0)


async def test_batch_requests_at_most_one_continuation_per_event(partition: Partition):
    replay, event = await raise_capacity(partition, 300, 1_000)
    replay.continuations = []
    start = len(partition.log)
    for _ in range(3):
        partition.submit(commands.ContinuePromotions(), event)
    partition.judge(partition.log[start][0])  # this duplicate and the next command do not affect the event
    partition.submit(commands.ContinuePromotions(), event, organizer="org_2")
    [outcome] = await replay.decide(
        [record(start + n, entry[0]) for n, entry in enumerate(partition.log[start:])]
    )
    assert [(due.event, due.offset) for due in outcome.continuations] == [(event, start + 2)]
    start = len(partition.log)
    for _ in range(3):
        partition.submit(commands.ContinuePromotions(), event)
    [outcome] = await replay.decide(
        [record(start + n, entry[0]) for n, entry in enumerate(partition.log[start:])]
    )
    assert outcome.continuations == []


async def test_uncommitted_batch_does_not_modify_the_ledger(partition: Partition):
    event = partition.create(event_spec(waitlist=Waitlist(5)))
    partition.register(event)
    replay = Replay()
    await replay.decide(submitted_records(partition))
    before = await replay.rows()
    registered = partition.register(event)
    entries = read_entries([record(4, partition.log[-1][0])])
    needs = needs_of(Replay().state, entries)
    other = Replay()
    other.state.next_offset = 4
    merge(other.state, entries, await replay.ledger.load(0, needs))
    outcome = decide_batch(other.state, entries, TERM, {})
    assert registered.decision.refusal is None
    assert len(outcome.changes.registrations) == 1
    assert await replay.rows() == before


async def test_only_the_waitlist_stays_cached_after_a_batch(partition: Partition):
    event = partition.create(event_spec(1, waitlist=Waitlist(5), one_per_email=True))
    seated, _, waiting = [partition.registered(event, person=name) for name in ("a", "b", "c")]
    replay = Replay()
    await replay.decide(submitted_records(partition))
    start = len(partition.log)
    partition.submit(commands.Cancel(seated), event)
    partition.submit(commands.Cancel("reg_" + "0" * 32), "evt_" + "0" * 32)
    await replay.decide([record(start + n, entry[0]) for n, entry in enumerate(partition.log[start:])])
    assert list(replay.state.events) == [event]
    cached_event = replay.state.events[event]
    assert cached_event is not None
    assert list(cached_event.registrations) == [waiting]
    assert (cached_event.people, cached_event.ticket_owners, cached_event.is_fully_loaded) == ({}, {}, False)


async def test_cache_keeps_the_most_recent_events_with_their_waitlists(partition: Partition):
    events = [partition.create(event_spec(0, slug=f"conf-{n}", waitlist=Waitlist(5))) for n in range(3)]
    for event in events:
        partition.submit(
            commands.ChangeEvent(with_capacity(partition.event(event).spec, main=1), if_version=2), event
        )
        partition.register(event)
        partition.register(event)
    partition.submit(commands.ContinuePromotions(), events[0])
    replay = Replay()
    replay.events_cached = 2
    for log_record in submitted_records(partition):
        await replay.decide([log_record])
    assert set(replay.state.events) == {events[0], events[2]}
    cached_event = replay.state.events[events[2]]
    assert cached_event is not None
    assert len(cached_event.waiting) == len(cached_event.registrations) == 1
    assert cached_event.people == {}
    assert replay.state.decided == {}
