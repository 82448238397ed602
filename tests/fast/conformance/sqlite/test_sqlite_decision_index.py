"""Tests of how the SQLite ledger (the main database) finds earlier decisions by command id and by person.

A decision is the stored outcome of a command. Looking it up detects duplicate commands and repeated
registrations, in two stages. An in-memory Bloom filter (`KeyFilter`), loaded in the background, rules out
unseen ids. The remaining ids are searched in a stored index, which is divided into blocks of log offsets and
written in batches.

A test's `driver` decides commands and commits the results to the ledger.
"""

from __future__ import annotations

import asyncio
import random
import sqlite3
from collections.abc import AsyncIterator
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

from tests.support.conformance.batches import LOG, PartitionOwner, build_changes, new_partition_owner
from tests.support.conformance.ledger_examples import decision
from tests.support.domain.partition import event_spec
from veltrix.adapters.sqlite import SqliteLedger, decision_index, key_filters
from veltrix.adapters.sqlite.compression import decompress_json
from veltrix.adapters.sqlite.key_filters import KeyFilter
from veltrix.adapters.sqlite.schema import BLOCK_SHIFT, KIND
from veltrix.domain.outcomes import Outcome, Refusal
from veltrix.ports.errors import Rejected
from veltrix.ports.queries import Filter

pytestmark = pytest.mark.extended

BEYOND_LOG_END = 1 << 47
"""An offset above that of every decision in these tests."""


@pytest.fixture
async def ledger(tmp_path: Path) -> AsyncIterator[SqliteLedger]:
    ledger = await SqliteLedger.open(tmp_path / "ledger.db")
    yield ledger
    await ledger.close()


async def wait_until_keys_loaded(ledger: SqliteLedger) -> None:
    load_task = ledger._key_filters._load_task
    assert load_task is not None
    await load_task
    assert ledger._key_filters._loaded


async def switch_to_new_log(ledger: SqliteLedger, driver: PartitionOwner) -> PartitionOwner:
    """Rebind the partition to a new log, whose much higher offsets fall into another index block."""
    old_offset = driver.state.next_offset
    head = await ledger.rebind(
        driver.partition, driver.term, driver.owner, replace(LOG, topic_id="log-2", generation=1)
    )
    assert head.next_offset >> BLOCK_SHIFT > old_offset >> BLOCK_SHIFT
    driver.state.generation, driver.state.next_offset = 1, head.next_offset
    driver.state.events.clear()
    driver.state.decided.clear()
    await wait_until_keys_loaded(ledger)
    return driver


@pytest.mark.parametrize("seed", range(3))
def test_growing_filter_has_no_false_negatives_and_few_false_positives(seed: int):
    rng = random.Random(seed)
    texts = [f"cmd_{rng.getrandbits(128):032x}" for _ in range(30_000)]
    key_filter = KeyFilter(expected=1_000)
    added, others = texts[:20_000], texts[20_000:]
    # `add` returns whether the text seemed to be present already. Less than 5% may seem so.
    false_positives = sum(key_filter.add(text) for text in added)
    assert all(text in key_filter for text in added)
    assert false_positives < len(added) / 20
    assert sum(text in key_filter for text in others) < len(others) / 20


def test_filter_memory_is_bounded_without_false_negatives(monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr("veltrix.adapters.sqlite.key_filters.LEDGER_KEYS_REMEMBERED", 1_000)
    key_filter = KeyFilter(expected=1)
    texts = [f"cmd_{number}" for number in range(20_000)]
    for text in texts:
        key_filter.add(text)
    used_bytes = sum(words.itemsize * len(words) for words, _ in key_filter._segments)
    largest_segment_bytes = 6 * key_filters.LEDGER_KEYS_REMEMBERED  # a key takes at most six bytes
    assert used_bytes <= 2 * largest_segment_bytes  # doubled to allow for the smaller, earlier segments
    assert all(text in key_filter for text in texts)


@pytest.mark.parametrize("reopened", [False, True])
async def test_commands_and_people_are_found_in_old_block(
    ledger: SqliteLedger, tmp_path: Path, reopened: bool
):
    driver = await new_partition_owner(ledger)
    event = await driver.create(event_spec(one_per_email=True))
    command = driver.register(event, "anna")
    first = (await driver.decide(command)).registrations[0]
    if reopened:
        await ledger.close()
        ledger = await SqliteLedger.open(tmp_path / "ledger.db")
        driver.ledger = ledger
    driver = await switch_to_new_log(ledger, driver)
    repeated, same_person, berta = (
        await driver.decide(command, driver.register(event, "anna"), driver.register(event, "berta"))
    ).decisions
    assert repeated.outcome == Outcome.DUPLICATE
    assert repeated.original is not None
    assert (same_person.outcome, berta.outcome) == (Outcome.REFUSED, Outcome.ACCEPTED)
    stored = await ledger.decision(command.id)
    assert stored is not None
    assert stored[0].subject == first.id
    # `keys_of` finds a person's encryption keys.
    assert (await ledger.keys_of(event, "anna", before_offset=BEYOND_LOG_END))[0] == first.payload.key_id
    assert [entry.subject for entry, _ in await ledger.history(event, "anna", after=-1, limit=10)][:1] == [
        first.id
    ]
    await ledger.close()


async def test_an_earlier_registration_is_found_in_an_old_block(ledger: SqliteLedger):
    driver = await new_partition_owner(ledger)
    event = await driver.create(event_spec())
    first = await driver.create_registration(event, "anna")
    driver = await switch_to_new_log(ledger, driver)
    second = await driver.create_registration(event, "anna")
    other = await driver.create_registration(event, "berta")
    assert await ledger.earlier([second, other]) == {second.id: first.id}


@pytest.mark.parametrize("is_filter_loaded", [False, True])
async def test_second_decision_of_command_is_rejected_across_blocks(
    ledger: SqliteLedger, is_filter_loaded: bool
):
    """The index is unique only within a block, so the commit must check the other blocks."""
    driver = await new_partition_owner(ledger)
    command = driver.envelope(driver.register("evt_none").body)
    await driver.decide(command)
    other_partition = await new_partition_owner(ledger, partition=1)
    if is_filter_loaded:
        await wait_until_keys_loaded(ledger)
    else:
        await ledger._key_filters.close()
    with pytest.raises(Rejected, match="decided before"):
        await ledger.commit(build_changes(other_partition, decision(other_partition, command=command.id)))
    await ledger.commit(build_changes(other_partition, decision(other_partition, command="cmd_other")))


OLD_INDEXES = {
    1: """
CREATE UNIQUE INDEX one_first_decision ON decisions (command) WHERE original IS NULL AND command <> '';
CREATE INDEX decisions_by_holder ON decisions (person)
    WHERE person IS NOT NULL AND outcome = 'accepted' AND kind IN ('register', 'transfer');
""",
    2: """
CREATE UNIQUE INDEX one_first_decision ON decisions (id >> 14, command)
    WHERE original IS NULL AND command <> '';
CREATE INDEX decisions_by_holder ON decisions (id >> 14, person)
    WHERE person IS NOT NULL AND outcome = 'accepted' AND kind IN ('register', 'transfer');
CREATE INDEX decisions_by_named ON decisions (id >> 14, person)
    WHERE person IS NOT NULL AND NOT (outcome = 'accepted' AND kind IN ('register', 'transfer'));
""",
}
"""The indexes that preceded the lookup tables, by schema version."""


def downgrade_schema(path: Path, version: int) -> None:
    with closing(sqlite3.connect(path, isolation_level=None)) as connection:
        if version == 1:
            connection.create_function("plain", 1, decompress_json)
            connection.execute("UPDATE facts SET data = plain(data)")
            connection.execute("UPDATE registrations SET snapshot = plain(snapshot)")
        connection.execute("DROP TABLE decisions_by_command")
        connection.execute("DROP TABLE decisions_by_person")
        connection.executescript(OLD_INDEXES[version])
        connection.execute(f"PRAGMA user_version = {version}")


@pytest.mark.parametrize("version", OLD_INDEXES)
async def test_an_older_ledger_is_upgraded(tmp_path: Path, caplog: pytest.LogCaptureFixture, version: int):
    """Rows stay readable and decisions are still found. Opening the ledger read-only does not upgrade it."""
    path = tmp_path / "ledger.db"
    ledger = await SqliteLedger.open(path)
    driver = await new_partition_owner(ledger)
    event = await driver.create(event_spec())
    command = driver.register(event, "anna")
    first = (await driver.decide(command)).registrations[0]
    facts = await ledger.facts(partition=0, after_seq=0, limit=10)
    rows = [row async for row in ledger.rows()]
    history = await ledger.history(event, "anna", after=-1, limit=10)
    await ledger.close()
    downgrade_schema(path, version)
    reader = await SqliteLedger.open(path, read_only=True)
    assert [row async for row in reader.rows()] == rows
    assert await reader.history(event, "anna", after=-1, limit=10) == history
    stored = await reader.decision(command.id)
    assert stored is not None and stored[0].subject == first.id
    await reader.close()
    assert schema_version(path) == version
    ledger = await SqliteLedger.open(path)
    assert schema_version(path) == KIND.version
    assert "upgrading" in caplog.text, "a long start must be explained"
    driver.ledger = ledger
    await driver.take_over()
    await wait_until_keys_loaded(ledger)
    assert await ledger.facts(partition=0, after_seq=0, limit=10) == facts
    assert await ledger.history(event, "anna", after=-1, limit=10) == history
    assert await ledger.registration(first.id) == first
    second = await driver.create_registration(event, "anna")
    assert await ledger.earlier([second]) == {second.id: first.id}
    await ledger.close()


@pytest.mark.parametrize("size", [1, 3, 8, 30])
async def test_decisions_are_found_before_and_after_being_indexed(
    ledger: SqliteLedger, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, size: int
):
    """This holds for the writer, for a read-only connection, and after reopening."""
    monkeypatch.setattr(decision_index, "INDEX_BATCH_SIZE", 8)
    driver = await new_partition_owner(ledger)
    event = await driver.create(event_spec(10_000, one_per_email=True))
    commands = [driver.register(event, f"p{number}") for number in range(40)]
    reader = await SqliteLedger.open(tmp_path / "ledger.db", read_only=True)
    for start in range(0, len(commands), size):
        await driver.decide(*commands[start : start + size])
        for number in {0, start // 2, start}:
            for store in (ledger, reader):
                stored = await store.decision(commands[number].id)
                assert stored is not None
                assert await store.history(event, f"p{number}", after=-1, limit=10) == [stored]
                (registration,) = await store.registrations(
                    Filter(event, person=f"p{number}"), after=-1, limit=10
                )
                assert registration.id == stored[0].subject
                assert await ledger.keys_of(event, f"p{number}", before_offset=BEYOND_LOG_END) == [
                    registration.payload.key_id
                ]
    await reader.close()
    await ledger.close()
    ledger = driver.ledger = await SqliteLedger.open(tmp_path / "ledger.db")
    await driver.take_over()
    for _ in range(2):  # before and after all keys were read
        new_commands = [driver.register(event, f"p{number}") for number in range(40)]
        decisions = (await driver.decide(*commands, *new_commands)).decisions
        assert {entry.outcome for entry in decisions[:40]} == {Outcome.DUPLICATE}
        assert {entry.refusal for entry in decisions[40:]} == {Refusal.ALREADY_REGISTERED}
        await wait_until_keys_loaded(ledger)
    await ledger.close()


async def test_key_loading_misses_no_decision_that_is_indexed_meanwhile(
    ledger: SqliteLedger, monkeypatch: pytest.MonkeyPatch
):
    monkeypatch.setattr(decision_index, "INDEX_BATCH_SIZE", 8)
    monkeypatch.setattr(key_filters, "_PAGE_ROWS", 1)
    driver = await new_partition_owner(ledger)
    event = await driver.create(event_spec(10_000))
    commands = [driver.register(event, f"p{number}") for number in range(30)]
    await driver.decide(*commands[:20])
    await ledger._key_filters.reload(ledger._snapshots)
    await asyncio.sleep(0)  # loading has started and paused between two pages
    assert not ledger._key_filters._loaded
    await driver.decide(*commands[20:])
    await wait_until_keys_loaded(ledger)
    ids = [command.id for command in commands]
    assert list(ledger._key_filters.possibly_decided(ids)) == ids
    assert all(ledger._key_filters.may_hold_registration(f"p{number}") for number in range(30))


async def test_key_loading_misses_no_decision_made_during_another_takeover(ledger: SqliteLedger):
    first, second = await new_partition_owner(ledger), await new_partition_owner(ledger, partition=1)
    event = await second.create(event_spec(10_000))
    commands = [second.register(event, f"p{number}") for number in range(20)]
    for command in commands:
        await asyncio.gather(first.take_over(), second.decide(command))
    await wait_until_keys_loaded(ledger)
    ids = [command.id for command in commands]
    assert list(ledger._key_filters.possibly_decided(ids)) == ids


def schema_version(path: Path) -> int:
    with closing(sqlite3.connect(path)) as connection:
        version: int = connection.execute("PRAGMA user_version").fetchone()[0]
        return version


async def test_commands_are_decided_during_key_loading_and_close_leaves_no_task(ledger: SqliteLedger):
    driver = await new_partition_owner(ledger)
    event = await driver.create(event_spec(1_000))
    for _ in range(5):
        await driver.decide(*(driver.register(event) for _ in range(20)))
    await ledger._key_filters.reload(ledger._snapshots)
    early = driver.register(event, "early")
    await driver.decide(early)
    await wait_until_keys_loaded(ledger)
    assert not ledger._key_filters.possibly_decided([driver.envelope(early.body).id])
    assert ledger._key_filters.possibly_decided([early.id]) == [early.id]
    await ledger._key_filters.reload(ledger._snapshots)
    await ledger.close()
    assert asyncio.all_tasks() == {asyncio.current_task()}
