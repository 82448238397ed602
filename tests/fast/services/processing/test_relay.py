"""Tests of the relay, which publishes committed facts from the ledger database to the feed.

The relay publishes in order and at least once, and then marks its position in the ledger. It also destroys
the encryption keys of erased people. `feed.published_seqs` lists the published sequence numbers, and
`feed.script` injects errors before or after a publication. Adopting the rules, and creating and opening the
event are facts 1 to 3, so the default five registrations end at fact 8.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Any
from unittest.mock import AsyncMock

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.support.clock import within
from tests.support.domain.partition import event_spec
from tests.support.payments.shop import create_held_order, online_shop, start_online_payment
from tests.support.processing.harness import ProcessingHarness
from veltrix.domain import commands, limits
from veltrix.domain.orders.registration import EncryptedPayload
from veltrix.domain.values import replace
from veltrix.ports.errors import Fenced, OutcomeUnknown, Unavailable
from veltrix.ports.ledger import Term
from veltrix.services.processing.processor import Processor
from veltrix.services.processing.relay import Relay

BROKER_DOWN = Unavailable("no broker")


@pytest.fixture(autouse=True)
def _no_backoff(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "BACKOFF_MIN_S", 0.0)
    monkeypatch.setattr(limits, "BACKOFF_MAX_S", 0.0)


async def decide_registrations(harness: ProcessingHarness, registrations: int = 5) -> Processor:
    """Decide some registrations and return the processor, whose relay has not run yet."""
    start = len(harness.partition.log) if harness.partition.state.events else 0
    if not start:
        harness.partition.create(event_spec(1_000))
    [event] = harness.partition.state.events
    for _ in range(registrations):
        harness.partition.register(event)
    last = await harness.append_partition_commands(start)
    processor = await harness.processor(f"partition/{start}")
    await harness.run_until_decided(processor, last)
    return processor


async def drain(relay: Relay) -> None:
    """Run the relay until it has published everything."""
    relay.stop()
    async with within(20):
        await relay.run()


async def relayed_seq(harness: ProcessingHarness) -> int:
    """Return the relay's position as stored in the ledger."""
    head = await harness.ledger.head(0)
    assert head is not None
    return head.relayed_seq


async def test_facts_are_published_in_order_and_the_position_is_stored():
    harness = ProcessingHarness()
    processor = await decide_registrations(harness)
    await drain(processor.relay)
    assert harness.feed.published_seqs == list(range(1, 9))
    assert harness.feed.offsets[-1] == 8
    assert await relayed_seq(harness) == 8


@given(script=st.lists(st.sampled_from([None, "before", "after"]), max_size=12), marks=st.integers(0, 3))
async def test_no_fact_is_skipped_if_publishing_or_marking_fails(script: list[str | None], marks: int):
    harness = ProcessingHarness()
    processor = await decide_registrations(harness)
    harness.feed.script.extend((when, BROKER_DOWN) if when else None for when in script)
    harness.ledger.mark_errors.extend([OutcomeUnknown("broken")] * marks)
    await drain(processor.relay)
    unique_seqs = list(dict.fromkeys(harness.feed.published_seqs))
    assert unique_seqs == list(range(1, 9))
    assert await relayed_seq(harness) == 8


async def test_position_advances_only_after_the_feed_acknowledges():
    harness = ProcessingHarness()
    processor = await decide_registrations(harness)
    harness.feed.script.extend([("before", BROKER_DOWN)] * 5)
    positions: list[int] = []
    original = harness.feed.publish

    async def recording_publish(*arguments: Any) -> None:
        positions.append(await relayed_seq(harness))
        await original(*arguments)

    harness.feed.publish = recording_publish  # type: ignore[assignment, method-assign] # test spy
    await drain(processor.relay)
    assert positions == [0] * 6
    assert await relayed_seq(harness) == 8


async def test_successor_publishes_the_remaining_facts():
    harness = ProcessingHarness()
    first = await decide_registrations(harness)
    await harness.coordinator.release(first.grant)
    second = await decide_registrations(harness, 2)
    await drain(second.relay)
    assert harness.feed.published_seqs == list(range(1, 11))


async def test_relay_with_an_old_term_raises_fenced():
    """A successor with a higher term has taken over the partition, so the ledger rejects the old owner's
    writes.
    """
    harness = ProcessingHarness()
    processor = await decide_registrations(harness)
    await harness.ledger.take_over(0, Term(epoch=9, revision=9), "successor", harness.log.identity)
    processor.relay.stop()
    with pytest.raises(Fenced):
        await processor.relay.run()
    assert await relayed_seq(harness) == 0


async def test_more_facts_than_fit_in_memory_are_read_from_the_ledger(monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr(limits, "RELAY_BUFFER_MAX", 3)
    monkeypatch.setattr(limits, "RELAY_PAGE", 4)
    harness = ProcessingHarness()
    processor = await decide_registrations(harness, 20)
    await drain(processor.relay)
    assert harness.feed.published_seqs == list(range(1, 24))


@pytest.mark.parametrize(("times_max", "expected"), [(10, [0, 10, 20]), (2, [0, 20, 20])])
async def test_ledger_stores_a_bounded_number_of_publication_times(
    monkeypatch: pytest.MonkeyPatch, times_max: int, expected: list[int]
):
    """Three pages, ending at facts 3, 6 and 8, are published 10 ms apart.

    With room for only two times, the last two pages share one. A fact that is republished after a failed mark
    keeps its first publication time.
    """
    monkeypatch.setattr(limits, "RELAY_BUFFER_MAX", 0)
    monkeypatch.setattr(limits, "RELAY_PAGE", 3)
    monkeypatch.setattr("veltrix.services.processing.relay.RELAY_TIMES_MAX", times_max)
    harness = ProcessingHarness()
    processor = await decide_registrations(harness)
    began_ms = harness.clock.ms
    publish = harness.feed.publish
    relayed = harness.ledger.relayed

    async def publish_slowly(*arguments: Any) -> None:
        await publish(*arguments)
        harness.clock.ms += 10

    async def restart_and_fail(*_: Any) -> None:
        harness.ledger.relayed = relayed  # type: ignore[method-assign] # fail only once
        head = await harness.ledger.head(0)
        assert head is not None
        processor.relay.resume(head)
        raise Unavailable("the ledger is away")

    harness.feed.publish = publish_slowly  # type: ignore[assignment, method-assign] # test stub
    harness.ledger.relayed = restart_and_fail  # type: ignore[assignment, method-assign] # test stub
    await drain(processor.relay)
    assert harness.feed.published_seqs == [*range(1, 9), *range(1, 9)]
    times = [(await harness.ledger.times(0, 0, seq))[1] for seq in (3, 6, 8)]
    assert times == [began_ms + offset_ms for offset_ms in expected]


async def test_facts_without_an_acknowledged_commit_are_not_published():
    """A failover could still lose such facts."""
    harness = ProcessingHarness()
    processor = await decide_registrations(harness)
    head = await harness.ledger.head(0)
    assert head is not None
    processor.relay.resume(replace(head, next_seq=head.next_seq - 2))
    await drain(processor.relay)
    assert harness.feed.published_seqs == list(range(1, 7))


async def test_taking_over_again_publishes_from_the_ledgers_position():
    """Duplicates are allowed, but gaps are not."""
    harness = ProcessingHarness()
    processor = await decide_registrations(harness)
    head = await harness.ledger.head(0)
    assert head is not None
    await drain(processor.relay)
    processor.relay.resume(replace(head, relayed_seq=3))
    await drain(processor.relay)
    assert harness.feed.published_seqs == [*range(1, 9), *range(4, 9)]


async def test_decisions_without_facts_move_the_offset_too():
    """Clients that watch their queue position need the offset even after a batch of duplicates."""
    harness = ProcessingHarness()
    processor = await decide_registrations(harness)
    harness.feed.script.append(("before", BROKER_DOWN))
    relaying = asyncio.create_task(processor.relay.run())
    await harness.metrics.until(lambda: bool(harness.metrics.calls_to("published")))
    harness.feed.script.append(("before", BROKER_DOWN))
    duplicate_offset = await harness.append(harness.partition.log[3][0])
    processor.stopping = False
    await harness.run_until_decided(processor, duplicate_offset)
    processor.relay.stop()
    await relaying
    assert harness.feed.offsets[-1] == duplicate_offset + 1


async def keys_left_after_erasure(
    harness: ProcessingHarness, inject_fault: Callable[[ProcessingHarness, Relay], None]
) -> dict[str, bytes]:
    """Erase Ann and return the keys that remain.

    Key 0 is Ann's registration, 1 is Bob's, 2 is Ann's refused request, 3 is her request after the erasure,
    and 4 is unused.
    """
    reserved = await harness.vault.reserve(5)
    keys = iter([key_id for key_id, _ in reserved])
    event = harness.partition.create(event_spec(one_per_email=True))
    for person in ("ann", "bob", "ann", "ann"):
        if person == "ann" and len(harness.partition.log) == 6:
            harness.partition.submit(commands.ErasePerson("ann"), event)
        harness.partition.register(event, person=person)
        envelope, append_ms = harness.partition.log[-1]
        assert isinstance(envelope.body, commands.Register)
        payload = EncryptedPayload(next(keys), envelope.id, form_version=1, sealed=b"sealed")
        harness.partition.log[-1] = (
            replace(envelope, body=replace(envelope.body, payload=payload)),
            append_ms,
        )
    last = await harness.append_partition_commands()
    processor = await harness.processor()
    await harness.run_until_decided(processor, last)
    inject_fault(harness, processor.relay)
    await drain(processor.relay)
    remaining = await harness.vault.keys([key_id for key_id, _ in reserved])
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
    harness = ProcessingHarness()

    def fail_three_times(harness: ProcessingHarness, _: Relay) -> None:
        original = harness.vault.destroy
        failures_left = [3]

        async def destroy(key_ids: Any) -> None:
            if failures_left[0]:
                failures_left[0] -= 1
                assert all(seq < 7 for seq in harness.feed.published_seqs), (
                    "published before the keys were destroyed"
                )
                raise Unavailable("the vault is away")
            await original(key_ids)

        harness.vault.destroy = destroy  # type: ignore[method-assign] # test stub

    assert set(await keys_left_after_erasure(harness, fail_three_times)) == {"key 1", "key 3", "key 4"}
    assert list(dict.fromkeys(harness.feed.published_seqs)) == list(range(1, 9))


async def test_an_opened_payment_is_published_without_reading_keys(monkeypatch):
    """Nobody decides while a stopping process publishes its backlog, so each query would delay all buyers."""
    async with online_shop() as (platform, _, event):
        _, link = await create_held_order(platform, event)
        keys_of = AsyncMock(wraps=platform.ledger.keys_of)
        monkeypatch.setattr(type(platform.ledger), "keys_of", keys_of)
        await start_online_payment(platform, link)
        await platform.stop_processing()
        head = await platform.ledger.head(0)
        assert head.relayed_seq == head.next_seq - 1
        keys_of.assert_not_awaited()


@pytest.mark.parametrize("erased_first", [True, False])
async def test_a_late_change_keeps_its_key_unless_its_person_was_erased(erased_first: bool):
    """A person's earlier keys may also be gone because their guest was erased.

    That must not destroy the key of a later change.
    """
    harness = ProcessingHarness()
    (old_key, _), (new_key, _) = await harness.vault.reserve(2)
    event = harness.partition.create(event_spec())
    registration = harness.partition.registered(event, person="ann")
    envelope, append_ms = harness.partition.log[-1]
    assert isinstance(envelope.body, commands.Register)
    payload = EncryptedPayload(old_key, envelope.id, form_version=1, sealed=b"sealed")
    harness.partition.log[-1] = (replace(envelope, body=replace(envelope.body, payload=payload)), append_ms)
    harness.partition.submit(commands.ErasePerson("ann" if erased_first else "bob"), event)
    changed = EncryptedPayload(new_key, envelope.id, form_version=1, sealed=b"sealed")
    harness.partition.submit(commands.ChangeAnswers(registration, "ann", changed, form_version=1), event)
    await harness.vault.destroy([old_key])
    last = await harness.append_partition_commands()
    processor = await harness.processor()
    await harness.run_until_decided(processor, last)
    await drain(processor.relay)
    assert bool(await harness.vault.keys([new_key])) is not erased_first


@pytest.mark.parametrize("erased", ["ann", "gina"])
async def test_guests_late_change_is_erased_with_the_guest_but_not_with_the_contact(erased: str):
    """Ann registers herself and her guest Gina.

    A guest's data has its own key. Gina's answers change after the erasure.
    """
    harness = ProcessingHarness()
    (contact, _), (old_key, _), (new_key, _) = await harness.vault.reserve(3)
    event = harness.partition.create(event_spec())
    envelope = harness.partition.envelope(commands.OpenEvent(), event)
    payloads = [
        EncryptedPayload(key, envelope.id, form_version=1, sealed=b"sealed")
        for key in (contact, old_key, new_key)
    ]
    envelope.body = commands.Register(
        "ann", payloads[0], ("std", "std"), form_version=1, guests=(None, commands.Guest("gina", payloads[1]))
    )
    registration = harness.partition.judge(envelope).decision.subject
    if erased == "gina":
        harness.partition.submit(commands.AttributeKey("gina", old_key, registration, whole=True), event)
    harness.partition.submit(commands.ErasePerson(erased), event)
    late = harness.partition.envelope(
        commands.ChangeAnswers(registration, "gina", payloads[2], form_version=1), event, holder=1
    )
    late.ticket_number = harness.partition.registration(registration).items[1].number
    assert harness.partition.judge(late).decision.refusal is None
    last = await harness.append_partition_commands()
    processor = await harness.processor()
    await harness.run_until_decided(processor, last)
    await drain(processor.relay)
    expected = {"ann": {old_key, new_key}, "gina": {contact}}
    assert set(await harness.vault.keys([contact, old_key, new_key])) == expected[erased]


async def test_a_guest_who_is_registered_again_after_an_erasure_keeps_a_change():
    """The erasure concerns only the data that existed then."""
    harness = ProcessingHarness()
    erased, *kept = [key_id for key_id, _ in await harness.vault.reserve(4)]
    event = harness.partition.create(event_spec())
    harness.partition.submit(commands.AttributeKey("gina", erased, whole=True), event)
    harness.partition.submit(commands.ErasePerson("gina"), event)
    envelope = harness.partition.envelope(commands.OpenEvent(), event)
    contact, guest, changed = (
        EncryptedPayload(key_id, envelope.id, form_version=1, sealed=b"sealed") for key_id in kept
    )
    envelope.body = commands.Register(
        "ann", contact, ("std", "std"), form_version=1, guests=(None, commands.Guest("gina", guest))
    )
    registration = harness.partition.judge(envelope).decision.subject
    change = harness.partition.envelope(
        commands.ChangeAnswers(registration, "gina", changed, form_version=1), event, holder=1
    )
    change.ticket_number = harness.partition.registration(registration).items[1].number
    assert harness.partition.judge(change).decision.refusal is None
    last = await harness.append_partition_commands()
    processor = await harness.processor()
    await harness.run_until_decided(processor, last)
    await drain(processor.relay)
    assert await harness.vault.existing([erased, *kept]) == set(kept)
