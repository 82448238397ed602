"""The relay publishes committed facts from the ledger to the feed, in order and at least once, and then marks
its position in the ledger.

It also destroys the keys of erased people.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.support.domain.partition import event_spec
from tests.support.processing.bench import ProcessingHarness
from tests.support.rules_versions import TICKETING
from veltrix.domain import commands as ask
from veltrix.domain import limits
from veltrix.domain.commands import Actor
from veltrix.domain.orders.registration import EncryptedPayload
from veltrix.ports.errors import Fenced, OutcomeUnknown, Unavailable
from veltrix.ports.ledger import Term
from veltrix.processing.processor import Processor
from veltrix.processing.relay import Relay

BROKER_DOWN = Unavailable("no broker")


@pytest.fixture(autouse=True)
def _no_backoff(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "BACKOFF_MIN_S", 0.0)
    monkeypatch.setattr(limits, "BACKOFF_MAX_S", 0.0)


async def decide_registrations(bench: ProcessingHarness, registrations: int = 5) -> Processor:
    """Decide some registrations and return the processor, whose relay has not run yet."""
    start = len(bench.partition.log)
    if not start:
        bench.partition.create(event_spec(1_000))
    [event] = bench.partition.state.events
    for _ in range(registrations):
        bench.partition.register(event)
    last = await bench.append_asked(start)
    processor = await bench.processor(f"partition/{start}")
    await bench.run_until_decided(processor, last)
    return processor


async def drain(relay: Relay) -> None:
    """Run the relay until it has published everything."""
    relay.stop()
    await asyncio.wait_for(relay.run(), 20)


async def relayed_seq(bench: ProcessingHarness) -> int:
    """Return the relay's position as stored in the ledger."""
    head = await bench.ledger.head(0)
    assert head is not None
    return head.relayed_seq


async def test_facts_are_published_in_order_and_the_position_is_stored():
    bench = ProcessingHarness()
    processor = await decide_registrations(bench)
    await drain(processor.relay)
    assert bench.feed.out == list(range(1, 8))
    assert bench.feed.offsets[-1] == 7
    assert await relayed_seq(bench) == 7


@given(script=st.lists(st.sampled_from([None, "before", "after"]), max_size=12), marks=st.integers(0, 3))
async def test_no_fact_is_skipped_if_publishing_or_marking_fails(script: list[str | None], marks: int):
    bench = ProcessingHarness()
    processor = await decide_registrations(bench)
    bench.feed.script.extend((when, BROKER_DOWN) if when else None for when in script)
    bench.ledger.mark_errors.extend([OutcomeUnknown("broken")] * marks)
    await drain(processor.relay)
    unique_seqs = list(dict.fromkeys(bench.feed.out))
    assert unique_seqs == list(range(1, 8))
    assert await relayed_seq(bench) == 7


async def test_position_advances_only_after_the_feed_acknowledges():
    bench = ProcessingHarness()
    processor = await decide_registrations(bench)
    bench.feed.script.extend([("before", BROKER_DOWN)] * 5)
    positions: list[int] = []
    original = bench.feed.publish

    async def recording_publish(*arguments: Any) -> None:
        positions.append(await relayed_seq(bench))
        await original(*arguments)

    bench.feed.publish = recording_publish  # type: ignore[assignment, method-assign] # test spy
    await drain(processor.relay)
    assert positions == [0] * 6
    assert await relayed_seq(bench) == 7


async def test_successor_publishes_the_remaining_facts():
    bench = ProcessingHarness()
    first = await decide_registrations(bench)
    await bench.coordinator.release(first.grant)
    second = await decide_registrations(bench, 2)
    await drain(second.relay)
    assert bench.feed.out == list(range(1, 10))


async def test_relay_with_an_old_term_raises_fenced():
    bench = ProcessingHarness()
    processor = await decide_registrations(bench)
    await bench.ledger.take_over(0, Term(9, 9), "successor", bench.log.identity)
    processor.relay.stop()
    with pytest.raises(Fenced):
        await processor.relay.run()
    assert await relayed_seq(bench) == 0


async def test_more_facts_than_fit_in_memory_are_read_from_the_ledger(monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr(limits, "RELAY_BUFFER_MAX", 3)
    monkeypatch.setattr(limits, "RELAY_PAGE", 4)
    bench = ProcessingHarness()
    processor = await decide_registrations(bench, 20)
    await drain(processor.relay)
    assert bench.feed.out == list(range(1, 23))


@pytest.mark.parametrize(("times_max", "expected"), [(10, [0, 10, 20]), (2, [0, 20, 20])])
async def test_ledger_stores_a_bounded_number_of_publication_times(
    monkeypatch: pytest.MonkeyPatch, times_max: int, expected: list[int]
):
    """A fact that is republished after a failed mark keeps its first publication time."""
    monkeypatch.setattr(limits, "RELAY_BUFFER_MAX", 0)
    monkeypatch.setattr(limits, "RELAY_PAGE", 3)
    monkeypatch.setattr(limits, "RELAY_TIMES_MAX", times_max)
    bench = ProcessingHarness()
    processor = await decide_registrations(bench)
    began_ms = bench.clock.ms
    publish, relayed = bench.feed.publish, bench.ledger.relayed

    async def publish_slowly(*arguments: Any) -> None:
        await publish(*arguments)
        bench.clock.ms += 10

    async def taken_over_again(*_: Any) -> None:
        bench.ledger.relayed = relayed  # type: ignore[method-assign] # fail only once
        head = await bench.ledger.head(0)
        assert head is not None
        processor.relay.resume(head)
        raise Unavailable("the ledger is away")

    bench.feed.publish = publish_slowly  # type: ignore[assignment, method-assign] # test stub
    bench.ledger.relayed = taken_over_again  # type: ignore[assignment, method-assign] # test stub
    await drain(processor.relay)
    assert bench.feed.out == [*range(1, 8), *range(1, 8)]
    times = [(await bench.ledger.times(0, 0, seq))[1] for seq in (3, 6, 7)]
    assert times == [began_ms + offset_ms for offset_ms in expected]


async def test_facts_without_an_acknowledged_commit_are_not_published():
    """A failover could still lose such facts."""
    bench = ProcessingHarness()
    processor = await decide_registrations(bench)
    head = await bench.ledger.head(0)
    assert head is not None
    processor.relay.resume(replace(head, next_seq=head.next_seq - 2))
    await drain(processor.relay)
    assert bench.feed.out == list(range(1, 6))


async def test_taking_over_again_publishes_from_the_ledgers_position():
    """Duplicates are allowed, but gaps are not."""
    bench = ProcessingHarness()
    processor = await decide_registrations(bench)
    head = await bench.ledger.head(0)
    assert head is not None
    await drain(processor.relay)
    processor.relay.resume(replace(head, relayed_seq=3))
    await drain(processor.relay)
    assert bench.feed.out == [*range(1, 8), *range(4, 8)]


async def test_decisions_without_facts_move_the_offset_too():
    """Clients that watch their queue position need the offset even after a batch of duplicates."""
    bench = ProcessingHarness()
    processor = await decide_registrations(bench)
    bench.feed.script.append(("before", BROKER_DOWN))
    relaying = asyncio.create_task(processor.relay.run())
    await bench.signals.until(lambda: bool(bench.signals.of("published")))
    bench.feed.script.append(("before", BROKER_DOWN))
    duplicate_offset = await bench.append(bench.partition.log[2][0])
    processor.stopping = False
    await bench.run_until_decided(processor, duplicate_offset)
    processor.relay.stop()
    await relaying
    assert bench.feed.offsets[-1] == duplicate_offset + 1


async def keys_left_after_erasure(
    bench: ProcessingHarness, inject_fault: Callable[[ProcessingHarness, Relay], None]
) -> dict[str, bytes]:
    """Erase Ann and return the keys that remain.

    Key 0 is Ann's registration, 1 is Bob's, 2 is Ann's refused request, 3 is her request after the erasure,
    and 4 is unused.
    """
    reserved = await bench.vault.reserve(5)
    keys = iter([key_id for key_id, _ in reserved])
    event = bench.partition.create(event_spec(one_per_email=True))
    for person in ("ann", "bob", "ann", "ann"):
        if person == "ann" and len(bench.partition.log) == 5:
            bench.partition.ask(ask.ErasePerson("ann"), event)
        bench.partition.register(event, person=person)
        envelope, append_ms = bench.partition.log[-1]
        assert isinstance(envelope.body, ask.Register)
        box = EncryptedPayload(next(keys), envelope.id, 1, b"sealed")
        bench.partition.log[-1] = (replace(envelope, body=replace(envelope.body, box=box)), append_ms)
    last = await bench.append_asked()
    processor = await bench.processor()
    await bench.run_until_decided(processor, last)
    inject_fault(bench, processor.relay)
    await drain(processor.relay)
    remaining = await bench.vault.keys([key_id for key_id, _ in reserved])
    return {
        f"key {number}": remaining[key_id]
        for number, (key_id, _) in enumerate(reserved)
        if key_id in remaining
    }


async def test_erasure_destroys_only_the_persons_earlier_keys():
    assert set(await keys_left_after_erasure(ProcessingHarness(), lambda *_: None)) == {
        "key 1",
        "key 3",
        "key 4",
    }


async def test_erasure_is_published_only_after_the_vault_recovers():
    bench = ProcessingHarness()

    def fail_three_times(bench: ProcessingHarness, _: Relay) -> None:
        original, failures_left = bench.vault.destroy, [3]

        async def destroy(key_ids: Any) -> None:
            if failures_left[0]:
                failures_left[0] -= 1
                assert all(seq < 6 for seq in bench.feed.out), "published before the keys were destroyed"
                raise Unavailable("the vault is away")
            await original(key_ids)

        bench.vault.destroy = destroy  # type: ignore[method-assign] # test stub

    assert set(await keys_left_after_erasure(bench, fail_three_times)) == {"key 1", "key 3", "key 4"}
    assert list(dict.fromkeys(bench.feed.out)) == list(range(1, 8))


@pytest.mark.parametrize("erased_first", [True, False])
async def test_a_late_change_keeps_its_key_unless_its_person_was_erased(erased_first: bool):
    """A person's earlier keys may also be gone because their guest was erased.

    That must not destroy the key of a later change.
    """
    bench = ProcessingHarness()
    (old, _), (new, _) = await bench.vault.reserve(2)
    event = bench.partition.create(event_spec())
    registration = bench.partition.registered(event, person="ann")
    envelope, append_ms = bench.partition.log[-1]
    assert isinstance(envelope.body, ask.Register)
    box = EncryptedPayload(old, envelope.id, 1, b"sealed")
    bench.partition.log[-1] = (replace(envelope, body=replace(envelope.body, box=box)), append_ms)
    bench.partition.ask(ask.ErasePerson("ann" if erased_first else "bob"), event)
    changed = EncryptedPayload(new, envelope.id, 1, b"sealed")
    bench.partition.ask(ask.ChangeAnswers(registration, "ann", changed, 1), event)
    await bench.vault.destroy([old])
    last = await bench.append_asked()
    processor = await bench.processor()
    await bench.run_until_decided(processor, last)
    await drain(processor.relay)
    assert bool(await bench.vault.keys([new])) is not erased_first


@pytest.mark.parametrize("erased", ["ann", "gina"])
async def test_guests_late_change_is_erased_with_the_guest_but_not_with_the_contact(erased: str):
    bench = ProcessingHarness()
    (contact, _), (old, _), (new, _) = await bench.vault.reserve(3)
    bench.partition.ask(ask.AdoptRules(TICKETING), actor=Actor.SYSTEM)
    event = bench.partition.create(event_spec())
    envelope = bench.partition.envelope(ask.OpenEvent(), event)
    boxes = [EncryptedPayload(key, envelope.id, 1, b"sealed") for key in (contact, old, new)]
    envelope.body = ask.Register(
        "ann", boxes[0], ("std", "std"), 1, guests=(None, ask.Guest("gina", boxes[1]))
    )
    registration = bench.partition.judge(envelope).decision.subject
    if erased == "gina":
        bench.partition.ask(ask.AttributeKey("gina", old, registration, whole=True), event)
    bench.partition.ask(ask.ErasePerson(erased), event)
    late = bench.partition.envelope(ask.ChangeAnswers(registration, "gina", boxes[2], 1), event, holder=1)
    late.seat = bench.partition.registration(registration).seats[1].number
    assert bench.partition.judge(late).decision.refusal is None
    last = await bench.append_asked()
    processor = await bench.processor()
    await bench.run_until_decided(processor, last)
    await drain(processor.relay)
    expected = {"ann": {old, new}, "gina": {contact}}
    assert set(await bench.vault.keys([contact, old, new])) == expected[erased]


async def test_a_guest_who_is_registered_again_after_an_erasure_keeps_a_change():
    """The erasure concerns only the data that existed then."""
    bench = ProcessingHarness()
    erased, *kept = [key_id for key_id, _ in await bench.vault.reserve(4)]
    bench.partition.ask(ask.AdoptRules(TICKETING), actor=Actor.SYSTEM)
    event = bench.partition.create(event_spec())
    bench.partition.ask(ask.AttributeKey("gina", erased, whole=True), event)
    bench.partition.ask(ask.ErasePerson("gina"), event)
    envelope = bench.partition.envelope(ask.OpenEvent(), event)
    contact, guest, changed = (EncryptedPayload(key_id, envelope.id, 1, b"sealed") for key_id in kept)
    envelope.body = ask.Register("ann", contact, ("std", "std"), 1, guests=(None, ask.Guest("gina", guest)))
    registration = bench.partition.judge(envelope).decision.subject
    change = bench.partition.envelope(ask.ChangeAnswers(registration, "gina", changed, 1), event, holder=1)
    change.seat = bench.partition.registration(registration).seats[1].number
    assert bench.partition.judge(change).decision.refusal is None
    last = await bench.append_asked()
    processor = await bench.processor()
    await bench.run_until_decided(processor, last)
    await drain(processor.relay)
    assert await bench.vault.existing([erased, *kept]) == set(kept)
