"""Tests of the partition processor, which reads commands from the log, decides them, commits and replies.

The tests inject a failure at each step. The fake ledger (database) raises the errors in `script` or those
returned by `refuse`, and records commit attempts in `tries`. Offset 0 adopts the rules, and offsets 1 and 2
create and open the event. "partition/0b" is a second lock name, which lets a successor start without the
first lock being released.

An owner is "fenced" when a successor with a higher term takes over. A record is "quarantined" when it is
skipped because it cannot be decided or stored.
"""

from __future__ import annotations

import asyncio
import errno
from collections.abc import Callable, Coroutine
from typing import Any
from zoneinfo import ZoneInfoNotFoundError

import pytest

from tests.support.domain.partition import event_spec, with_capacity
from tests.support.processing.harness import ProcessingHarness
from tests.support.processing.replaying import Replay, records_of
from veltrix.domain import commands, decider, limits
from veltrix.domain.commands import Actor
from veltrix.domain.decider import RulesUnknown
from veltrix.domain.events.event import Waitlist
from veltrix.domain.facts import FactKind
from veltrix.domain.outcomes import Outcome, Refusal
from veltrix.domain.values import replace
from veltrix.formats.encoding.wire import decode_command
from veltrix.observability.logging import captured
from veltrix.ports.errors import Fenced, Mismatch, OutcomeUnknown, Rejected, Unavailable
from veltrix.ports.ledger import Changes, Term
from veltrix.ports.log import LogIdentity, LogRecord, Record


@pytest.fixture
def harness() -> ProcessingHarness:
    """Return a processing setup with in-memory adapters."""
    return ProcessingHarness()


async def append_event(harness: ProcessingHarness, registrations: int = 3) -> tuple[str, int]:
    """Append an event with registrations to the log. Return its id and the last offset."""
    event = harness.partition.create(event_spec(waitlist=Waitlist(5)))
    for _ in range(registrations):
        harness.partition.register(event)
    return event, await harness.append_partition_commands()


async def rows_of(harness: ProcessingHarness) -> list[Any]:
    return [row async for row in harness.ledger.rows()]


async def expected_rows(harness: ProcessingHarness, quarantined: dict[int, str] | None = None) -> list[Any]:
    """Return the ledger rows that a plain replay of the log produces."""
    _, high = await harness.log.bounds(0)
    replay = Replay(quarantined)
    replay.log = harness.log.identity
    await replay.decide(await harness.log.read(partition=0, offset=0, max_records=high, wait_s=0))
    return await replay.rows()


async def test_every_command_is_decided_in_order_and_gets_a_reply(harness: ProcessingHarness):
    _, last = await append_event(harness)
    await harness.run_until_decided(await harness.processor(), last)
    assert await rows_of(harness) == await expected_rows(harness)
    assert [reply.decision.offset for reply in harness.received_replies] == list(range(last + 1))
    assert all(reply.own is not None for reply in harness.received_replies)


async def test_successor_resumes_at_the_ledgers_offset(harness: ProcessingHarness):
    event, last = await append_event(harness)
    first = await harness.processor()
    await harness.run_until_decided(first, last)
    await harness.coordinator.release(first.grant)
    harness.partition.register(event)
    new_last = await harness.append_partition_commands(last + 1)
    second = await harness.processor()
    assert second.grant.term > first.grant.term
    await harness.run_until_decided(second, new_last)
    assert await rows_of(harness) == await expected_rows(harness)
    assert harness.metrics.calls_to("decided").count(("register", "accepted", "")) == 4


async def test_fenced_owner_stops_without_committing(harness: ProcessingHarness):
    event, last = await append_event(harness)
    old = await harness.processor()
    running = asyncio.create_task(old.run())
    await harness.wait_until_decided(last)
    await harness.ledger.take_over(0, Term(epoch=9, revision=9), "successor", harness.log.identity)
    before = await rows_of(harness)
    harness.partition.register(event)
    await harness.append_partition_commands(last + 1)
    with pytest.raises(Fenced):
        await asyncio.wait_for(running, 20)
    assert await rows_of(harness) == before
    assert len(harness.received_replies) == last + 1, "nothing of an uncommitted batch leaves the process"


async def test_owner_with_an_old_term_cannot_start(harness: ProcessingHarness):
    await append_event(harness)
    await harness.ledger.take_over(0, Term(epoch=9, revision=9), "successor", harness.log.identity)
    with pytest.raises(Fenced):
        await (await harness.processor()).run()


@pytest.mark.parametrize(("when", "starts"), [("before", [0, 0, 3]), ("after", [0, 3])])
async def test_batch_with_an_unknown_commit_outcome_is_stored_once(
    harness: ProcessingHarness, when: str, starts: list[int]
):
    """The connection breaks before or after the first commit.

    `starts` lists the first offset of each commit attempt.
    """
    _, last = await append_event(harness)
    harness.ledger.script.append((when, OutcomeUnknown("the connection broke")))
    processor = await harness.processor()
    processor.batch_max = 3
    await harness.run_until_decided(processor, last)
    assert await rows_of(harness) == await expected_rows(harness)
    assert [start for start, _ in harness.ledger.tries] == starts


async def test_unknown_commit_outcome_after_a_takeover_raises_fenced(harness: ProcessingHarness):
    _, _ = await append_event(harness)
    processor = await harness.processor()

    def lose_ownership(_: Changes) -> Exception | None:
        harness.ledger.refuse = lambda _: None
        partition = harness.ledger._tables.partitions[0]
        partition.head = replace(partition.head, term=Term(epoch=9, revision=9), owner="successor")
        return OutcomeUnknown("the connection broke")

    harness.ledger.refuse = lose_ownership
    with pytest.raises(Fenced):
        await processor.run()
    assert await harness.next_offset() == 0


async def test_unavailable_ledger_stops_the_processor(harness: ProcessingHarness):
    await append_event(harness)
    harness.ledger.script.append(("before", Unavailable("no primary")))
    with pytest.raises(Unavailable):
        await (await harness.processor()).run()
    assert await harness.next_offset() == 0


def make_decisions_raise(monkeypatch: pytest.MonkeyPatch, *persons: str) -> None:
    """Make the decisions for these people raise."""
    original_step = decider.RULES[limits.NEWEST_RULES][commands.Register]

    def step(context: Any, body: Any) -> Any:
        if body.person in persons:
            raise ZeroDivisionError("a defect")
        return original_step(context, body)

    monkeypatch.setitem(decider.RULES[limits.NEWEST_RULES], commands.Register, step)


async def test_a_decision_that_raises_is_tried_alone_and_quarantined(
    harness: ProcessingHarness, monkeypatch: pytest.MonkeyPatch
):
    event = harness.partition.create(event_spec())
    people = ["ann", "bob", "cyd", "dan", "eva"]
    for person in people:
        harness.partition.register(event, person=person)
    last = await harness.append_partition_commands()
    make_decisions_raise(monkeypatch, "bob", "eva")
    await harness.run_until_decided(await harness.processor(), last)
    quarantined = await harness.ledger.quarantined(0)
    assert quarantined == {4: "ZeroDivisionError: a defect", 7: "ZeroDivisionError: a defect"}
    assert await rows_of(harness) == await expected_rows(harness, quarantined)
    assert [size for (size,) in harness.metrics.calls_to("batch")] == [4, 1, 2, 1], (
        "records before a failing one form one batch"
    )
    outcomes = {reply.decision.offset: reply.decision.outcome for reply in harness.received_replies}
    assert outcomes[4] is outcomes[7] is Outcome.QUARANTINED
    assert outcomes[5] is Outcome.ACCEPTED
    monkeypatch.undo()
    assert await rows_of(harness) == await expected_rows(harness, quarantined)


async def test_a_decision_that_raises_once_is_not_quarantined(
    harness: ProcessingHarness, monkeypatch: pytest.MonkeyPatch
):
    """The record is retried alone on freshly loaded state."""
    _, last = await append_event(harness)
    original_step = decider.RULES[limits.NEWEST_RULES][commands.Register]
    raised: list[int] = []

    def step(context: Any, body: Any) -> Any:
        if not raised:
            raised.append(context.arrival)
            raise ZeroDivisionError("a passing defect")
        return original_step(context, body)

    monkeypatch.setitem(decider.RULES[limits.NEWEST_RULES], commands.Register, step)
    await harness.run_until_decided(await harness.processor(), last)
    assert raised == [3]
    assert await harness.ledger.quarantined(0) == {}
    assert await rows_of(harness) == await expected_rows(harness)


@pytest.mark.parametrize("culprit", [0, 1, 4, 7])
async def test_rejected_batch_is_bisected_to_the_offending_record(harness: ProcessingHarness, culprit: int):
    _, last = await append_event(harness, 5)

    def violate_constraint(changes: Changes) -> Exception | None:
        broken = [
            decision
            for decision in changes.decisions
            if decision.offset == culprit and decision.outcome is not Outcome.QUARANTINED
        ]
        return Rejected("CHECK taken <= ceiling") if broken else None

    harness.ledger.refuse = violate_constraint
    await harness.run_until_decided(await harness.processor(), last)
    quarantined = await harness.ledger.quarantined(0)
    assert quarantined == {culprit: "CHECK taken <= ceiling"}
    assert await rows_of(harness) == await expected_rows(harness, quarantined)
    assert len(harness.ledger.tries) <= 12, "the batch must be bisected"


async def test_record_with_oversized_texts_is_quarantined_without_them(harness: ProcessingHarness):
    """The ledger rejects the record's refusal, and a quarantine would store the texts."""
    event = harness.partition.create(event_spec())
    harness.partition.register(event, person="x" * 6_000)
    harness.partition.register(event, person="bob")
    last = await harness.append_partition_commands()

    def reject_long_texts(changes: Changes) -> Exception | None:
        is_too_long = any(len(decision.person or "") > 2_000 for decision in changes.decisions)
        is_refused = any(decision.refusal is Refusal.MALFORMED for decision in changes.decisions)
        return Rejected("the row is too large for an index") if is_too_long or is_refused else None

    harness.ledger.refuse = reject_long_texts
    with captured() as lines:
        await harness.run_until_decided(await harness.processor(), last)
    quarantined = await harness.ledger.quarantined(0)
    assert quarantined == {3: "stored without its long texts: the row is too large for an index"}
    assert await rows_of(harness) == await expected_rows(harness, quarantined)
    assert [line["offset"] for line in lines if line["message"] == "quarantined"] == [3]
    assert [reply.decision.outcome for reply in harness.received_replies[-2:]] == [
        Outcome.QUARANTINED,
        Outcome.ACCEPTED,
    ]


async def test_nothing_is_quarantined_if_the_ledger_rejects_everything(harness: ProcessingHarness):
    await append_event(harness)
    harness.ledger.refuse = lambda _: Rejected("nothing is good enough")
    with captured() as lines, pytest.raises(Unavailable, match="cannot even be set aside"):
        await (await harness.processor()).run()
    assert "quarantined" not in [line["message"] for line in lines]
    assert await harness.next_offset() == 0


@pytest.mark.parametrize(
    "error", [MemoryError(), OSError(errno.EMFILE, "Too many open files"), ZoneInfoNotFoundError("no zones")]
)
async def test_errors_of_the_environment_quarantine_nothing(
    harness: ProcessingHarness, monkeypatch: pytest.MonkeyPatch, error: Exception
):
    _, last = await append_event(harness)

    def step(context: Any, body: Any) -> Any:
        raise error

    with monkeypatch.context() as patch:
        patch.setitem(decider.RULES[limits.NEWEST_RULES], commands.Register, step)
        with pytest.raises(Unavailable, match=type(error).__name__):
            await (await harness.processor()).run()
    await harness.run_until_decided(await harness.processor("partition/0b"), last)
    assert await harness.ledger.quarantined(0) == {}
    assert await rows_of(harness) == await expected_rows(harness)


async def test_repeated_unknown_commit_outcome_raises_unavailable(harness: ProcessingHarness):
    """A record that always breaks the connection must not cause an endless loop."""
    await append_event(harness)
    harness.ledger.refuse = lambda _: OutcomeUnknown("the server crashed")
    with pytest.raises(Unavailable, match="the commit of record 0 fails"):
        await (await harness.processor()).run()
    assert len(harness.ledger.tries) == 2


async def test_adoption_of_unknown_rules_is_quarantined(harness: ProcessingHarness):
    """Otherwise a stray `adopt_rules` would leave the partition without a capable owner."""
    event, _ = await append_event(harness)
    unknown = harness.partition.envelope(commands.AdoptRules(99), actor=Actor.SYSTEM)
    harness.partition.register(event)
    last = await harness.append(unknown, harness.partition.log[-1][0])
    await harness.run_until_decided(await harness.processor(), last)
    assert list(await harness.ledger.quarantined(0)) == [last - 1]
    head = await harness.ledger.head(0)
    assert head is not None
    assert head.rules_version == limits.NEWEST_RULES
    assert harness.received_replies[-1].decision.outcome is Outcome.ACCEPTED


async def test_rules_version_cannot_be_lowered(harness: ProcessingHarness):
    """Otherwise a stray `adopt_rules` could disable the checks of newer rules."""
    partition = harness.partition
    for version in (limits.NEWEST_RULES, limits.BASE_RULES):
        partition.submit(commands.AdoptRules(version), actor=Actor.SYSTEM)
    await harness.run_until_decided(await harness.processor(), await harness.append_partition_commands())
    assert [reply.decision.refusal for reply in harness.received_replies] == [None, None, Refusal.MALFORMED]
    head = await harness.ledger.head(0)
    assert head is not None
    assert head.rules_version == limits.NEWEST_RULES


async def test_garbage_does_not_stop_the_partition(harness: ProcessingHarness):
    event, _ = await append_event(harness)
    await harness.append(b"garbage", b'{"v":99}')
    harness.partition.register(event)
    last = await harness.append(harness.partition.log[-1][0])
    await harness.run_until_decided(await harness.processor(), last)
    refusals = [reply.decision.refusal for reply in harness.received_replies]
    assert refusals[-3:] == [Refusal.MALFORMED, Refusal.UNKNOWN_VERSION, None]


async def test_log_shorter_than_the_ledger_raises_mismatch(harness: ProcessingHarness):
    _, last = await append_event(harness)
    await harness.run_until_decided(await harness.processor(), last)
    harness.log._records[0].pop()
    with pytest.raises(Mismatch, match="Restore both from the same time"):
        await (await harness.processor("partition/0b")).run()


async def test_feed_ahead_of_the_ledger_raises_mismatch(
    harness: ProcessingHarness, monkeypatch: pytest.MonkeyPatch
):
    await append_event(harness)
    monkeypatch.setattr(harness.feed, "last_seq", delayed_last_seq(lambda: 99))
    with pytest.raises(Mismatch, match="veltrix restore"):
        await (await harness.processor()).run()


async def test_feed_advanced_by_a_successor_raises_fenced_instead_of_mismatch(
    harness: ProcessingHarness, monkeypatch: pytest.MonkeyPatch
):
    await append_event(harness)

    def lose_ownership() -> int:
        partition = harness.ledger._tables.partitions[0]
        partition.head = replace(partition.head, term=Term(epoch=9, revision=9), owner="successor")
        return 99

    monkeypatch.setattr(harness.feed, "last_seq", delayed_last_seq(lose_ownership))
    with pytest.raises(Fenced):
        await (await harness.processor()).run()


def delayed_last_seq(get_seq: Callable[[], int]) -> Callable[[int], Coroutine[Any, Any, int]]:
    """Return a `last_seq` stub that completes after concurrent calls."""

    async def late(_: int) -> int:
        for _ in range(10):
            await asyncio.sleep(0)
        return get_seq()

    return late


async def test_changed_last_record_raises_mismatch(harness: ProcessingHarness):
    _, last = await append_event(harness)
    await harness.run_until_decided(await harness.processor(), last)
    records = harness.log._records[0]
    records[last] = replace(records[last], value=records[last].value + b" ")
    with pytest.raises(Mismatch, match="Restore both from the same time"):
        await (await harness.processor("partition/0b")).run()


async def test_unreadable_last_record_raises_unavailable(
    harness: ProcessingHarness, monkeypatch: pytest.MonkeyPatch
):
    _, last = await append_event(harness)
    await harness.run_until_decided(await harness.processor(), last)

    async def read_nothing(*_: object) -> list[LogRecord]:
        return []

    monkeypatch.setattr(harness.log, "read", read_nothing)
    with pytest.raises(Unavailable):
        await (await harness.processor("partition/0b")).run()


async def test_a_log_of_another_topic_is_refused(harness: ProcessingHarness):
    _, last = await append_event(harness)
    await harness.run_until_decided(await harness.processor(), last)
    harness.log._identity = LogIdentity("another", partitions=1, generation=0)
    with pytest.raises(Mismatch):
        await (await harness.processor("partition/0b")).run()


async def test_partition_with_unknown_rules_is_not_taken_over(harness: ProcessingHarness):
    _, last = await append_event(harness)
    first = await harness.processor()
    await harness.run_until_decided(first, last)
    partition = harness.ledger._tables.partitions[0]
    partition.head = replace(partition.head, rules_version=99)
    with pytest.raises(RulesUnknown):
        await (await harness.processor("partition/0b")).run()
    assert partition.head.term == first.grant.term


async def test_continuations_drain_a_long_waitlist(harness: ProcessingHarness):
    """One decision promotes a limited number of people.

    The processor appends continuation commands for the rest of the 300.
    """
    event = harness.partition.create(event_spec(0, waitlist=Waitlist(1_000)))
    spec = harness.partition.event(event).spec
    harness.partition.submit(commands.ChangeEvent(with_capacity(spec, main=1), if_version=2), event)
    for _ in range(301):
        harness.partition.register(event)
    harness.partition.submit(commands.ChangeEvent(with_capacity(spec, main=500), if_version=3), event)
    last = await harness.append_partition_commands()
    processor = await harness.processor()
    running = asyncio.create_task(processor.run())
    continuations = -(-300 // limits.PROMOTIONS_PER_DECISION) - 1
    await harness.wait_until_decided(last + continuations)
    processor.stopping = True
    await running
    view = await harness.ledger.event(event)
    assert view is not None
    assert (view.waiting, view.pools[0].taken) == (0, 301)
    added = await harness.log.read(partition=0, offset=last + 1, max_records=100, wait_s=0)
    assert len(added) == continuations
    assert {decode_command(record.value).kind for record in added} == {"continue_promotions"}
    facts = await harness.ledger.facts(partition=0, after_seq=0, limit=10_000)
    arrivals = [
        fact.fact.registration.arrival
        for fact in facts
        if fact.fact.kind is FactKind.REGISTRATION_PROMOTED and fact.fact.registration is not None
    ]
    assert arrivals == sorted(arrivals)


async def test_stop_request_takes_effect_after_the_current_batch(harness: ProcessingHarness):
    _, last = await append_event(harness)
    processor = await harness.processor()
    processor.batch_max = 2

    def request_stop(_: Changes) -> None:
        processor.stopping = True

    harness.ledger.refuse = request_stop
    await processor.run()
    assert await harness.next_offset() == 2
    assert len(harness.received_replies) == 2
    assert last > 2


async def test_processor_exits_when_its_grant_is_lost(harness: ProcessingHarness):
    _, last = await append_event(harness)
    processor = await harness.processor()
    running = asyncio.create_task(processor.run())
    await harness.wait_until_decided(last)
    processor.grant.lost.set()
    await asyncio.wait_for(running, 20)


async def test_batch_size_is_limited(harness: ProcessingHarness):
    event, _ = await append_event(harness, 20)
    last = await harness.append(*more_registrations(harness, event))
    processor = await harness.processor()
    processor.batch_max = 7
    await harness.run_until_decided(processor, last)
    assert max(size for (size,) in harness.metrics.calls_to("batch")) == 7
    assert await rows_of(harness) == await expected_rows(harness)


def more_registrations(harness: ProcessingHarness, event: str) -> list[bytes]:
    """Return five more encoded registration commands for the event."""
    start = len(harness.partition.log)
    for _ in range(5):
        harness.partition.register(event)
    return [record.value for record in records_of(harness.partition.log[start:])]


async def test_record_without_a_reply_address_gets_no_reply(harness: ProcessingHarness):
    harness.partition.create(event_spec())
    for record in records_of(harness.partition.log):
        await harness.log.append(0, Record(record.value))
    await harness.run_until_decided(await harness.processor(), upto=2)
    assert harness.received_replies == []
