"""The SQLite ledger knows what is new without looking, and finds what is not, however long ago it was."""

from __future__ import annotations

import asyncio
import random
import sqlite3
from collections.abc import AsyncIterator
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

from tests.support.conformance.batches import LOG, CommandGateway, by_hand, gateway
from tests.support.conformance.ledger_examples import decision
from tests.support.domain.partition import event_spec
from veltrix.adapters.sqlite import SqliteLedger, finding, known
from veltrix.adapters.sqlite.compression import unpacked
from veltrix.adapters.sqlite.known import KeyFilter
from veltrix.adapters.sqlite.schema import BLOCK_SHIFT, KIND
from veltrix.domain import limits
from veltrix.domain.outcomes import Outcome, Refusal
from veltrix.ports.errors import Rejected
from veltrix.ports.queries import Filter


@pytest.fixture
async def ledger(tmp_path: Path) -> AsyncIterator[SqliteLedger]:
    """A ledger."""
    ledger = await SqliteLedger.open(tmp_path / "ledger.db")
    yield ledger
    await ledger.close()


async def all_read(ledger: SqliteLedger) -> None:
    """Wait until the ledger knows everything that is stored."""
    reading = ledger._known._reading
    assert reading is not None
    await reading
    assert ledger._known._complete


async def on_a_new_log(ledger: SqliteLedger, at: CommandGateway) -> CommandGateway:
    """The same partition on the log that replaced its own, whose offsets are far higher: another block."""
    before = at.state.next_offset
    head = await ledger.rebind(at.partition, at.term, at.owner, replace(LOG, topic_id="log-2", generation=1))
    assert head.next_offset >> BLOCK_SHIFT > before >> BLOCK_SHIFT
    at.state.generation, at.state.next_offset = 1, head.next_offset
    at.state.events.clear()
    at.state.decided.clear()
    await all_read(ledger)
    return at


@pytest.mark.parametrize("seed", range(3))
def test_a_filter_forgets_nothing(seed: int):
    """Every text that was added is found, also after the filter grew; few others are."""
    drawn = random.Random(seed)
    texts = [f"cmd_{drawn.getrandbits(128):032x}" for _ in range(30_000)]
    known = KeyFilter(1_000)
    added, others = texts[:20_000], texts[20_000:]
    taken_for_old = sum(known.add(each) for each in added)
    assert all(each in known for each in added)
    assert taken_for_old < len(added) / 20
    assert sum(each in known for each in others) < len(others) / 20


def test_a_filter_is_bounded(monkeypatch: pytest.MonkeyPatch):
    """Beyond the limit it takes no more memory, and still forgets nothing."""
    monkeypatch.setattr(limits, "LEDGER_KEYS_REMEMBERED", 1_000)
    known = KeyFilter(1)
    texts = [f"cmd_{number}" for number in range(20_000)]
    for each in texts:
        known.add(each)
    assert sum(4 * len(words) for words, _ in known._parts) <= 6 * 1_000 * 2
    assert all(each in known for each in texts)


@pytest.mark.parametrize("reopened", [False, True])
async def test_what_is_in_an_old_block_is_found(ledger: SqliteLedger, tmp_path: Path, reopened: bool):
    """Long after, a command is not decided twice, a person is known, and their keys and history are found."""
    at = await gateway(ledger)
    event = await at.create(event_spec(one_per_email=True))
    asked = at.register(event, "anna")
    first = (await at.decide(asked)).registrations[0]
    if reopened:
        await ledger.close()
        ledger = await SqliteLedger.open(tmp_path / "ledger.db")
        at.ledger = ledger
    at = await on_a_new_log(ledger, at)
    repeated, again, berta = (
        await at.decide(asked, at.register(event, "anna"), at.register(event, "berta"))
    ).decisions
    assert (repeated.outcome, repeated.original is not None) == (Outcome.DUPLICATE, True)
    assert (again.outcome, berta.outcome) == (Outcome.REFUSED, Outcome.ACCEPTED)
    found = await ledger.decision(asked.id)
    assert found is not None
    assert found[0].subject == first.id
    assert (await ledger.keys_of(event, "anna", 1 << 47))[0] == first.box.key_id
    assert [each.subject for each, _ in await ledger.history(event, "anna", -1, 10)][:1] == [first.id]
    await ledger.close()


async def test_an_earlier_registration_is_found_in_an_old_block(ledger: SqliteLedger):
    """Who registered twice, months apart, is told about the first one; nobody else is."""
    at = await gateway(ledger)
    event = await at.create(event_spec())
    first = await at.registered(event, "anna")
    at = await on_a_new_log(ledger, at)
    second, other = await at.registered(event, "anna"), await at.registered(event, "berta")
    assert await ledger.earlier([second, other]) == {second.id: first.id}


@pytest.mark.parametrize("complete", [False, True])
async def test_a_first_decision_is_refused_in_another_block(ledger: SqliteLedger, complete: bool):
    """The index is unique within a block only, so the batch itself looks into the others."""
    at = await gateway(ledger)
    command = at.ask(at.register("evt_none").body)
    await at.decide(command)
    there = await gateway(ledger, 1)
    if complete:
        await all_read(ledger)
    else:
        await ledger._known.close()
    with pytest.raises(Rejected, match="decided before"):
        await ledger.commit(by_hand(there, decision(there, command=command.id)))
    await ledger.commit(by_hand(there, decision(there, command="cmd_other")))


OLDER = {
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
"""What older versions had in place of the tables by which decisions are found."""


def make_older(path: Path, version: int) -> None:
    """Turn a ledger into one of an older schema version."""
    with closing(sqlite3.connect(path, isolation_level=None)) as connection:
        if version == 1:
            connection.create_function("plain", 1, unpacked)
            connection.execute("UPDATE facts SET data = plain(data)")
            connection.execute("UPDATE registrations SET snapshot = plain(snapshot)")
        connection.execute("DROP TABLE decisions_by_command")
        connection.execute("DROP TABLE decisions_by_person")
        connection.executescript(OLDER[version])
        connection.execute(f"PRAGMA user_version = {version}")


@pytest.mark.parametrize("version", OLDER)
async def test_an_older_ledger_is_upgraded(tmp_path: Path, caplog: pytest.LogCaptureFixture, version: int):
    """Its rows stay readable, and its decisions are found by command and person; reading alone changes
    nothing."""
    path = tmp_path / "ledger.db"
    ledger = await SqliteLedger.open(path)
    at = await gateway(ledger)
    event = await at.create(event_spec())
    asked = at.register(event, "anna")
    first = (await at.decide(asked)).registrations[0]
    facts = await ledger.facts(0, 0, 10)
    rows = [row async for row in ledger.rows()]
    history = await ledger.history(event, "anna", -1, 10)
    await ledger.close()
    make_older(path, version)
    reader = await SqliteLedger.open(path, read_only=True)
    assert [row async for row in reader.rows()] == rows
    assert await reader.history(event, "anna", -1, 10) == history
    found = await reader.decision(asked.id)
    assert found is not None and found[0].subject == first.id
    await reader.close()
    assert version_of(path) == version
    ledger = await SqliteLedger.open(path)
    assert version_of(path) == KIND.version
    assert "upgrading" in caplog.text, "a long start must be explained"
    at.ledger = ledger
    await at.take_over()
    await all_read(ledger)
    assert await ledger.facts(0, 0, 10) == facts
    assert await ledger.history(event, "anna", -1, 10) == history
    assert await ledger.registration(first.id) == first
    second = await at.registered(event, "anna")
    assert await ledger.earlier([second]) == {second.id: first.id}
    await ledger.close()


@pytest.mark.parametrize("size", [1, 3, 8, 30])
async def test_decisions_are_found_on_both_sides_of_a_step(
    ledger: SqliteLedger, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, size: int
):
    """While batches move the newest decisions to the tables, each is found once by command and person.

    This holds for the writer, for other processes, and after a crash.
    """
    monkeypatch.setattr(finding, "STEP", 8)
    at = await gateway(ledger)
    event = await at.create(event_spec(10_000, one_per_email=True))
    asked = [at.register(event, f"p{number}") for number in range(40)]
    reader = await SqliteLedger.open(tmp_path / "ledger.db", read_only=True)
    for start in range(0, len(asked), size):
        await at.decide(*asked[start : start + size])
        for number in {0, start // 2, start}:
            for each in (ledger, reader):
                found = await each.decision(asked[number].id)
                assert found is not None
                assert await each.history(event, f"p{number}", -1, 10) == [found]
                (registration,) = await each.registrations(Filter(event, person=f"p{number}"), -1, 10)
                assert registration.id == found[0].subject
                assert await ledger.keys_of(event, f"p{number}", 1 << 47) == [registration.box.key_id]
    await reader.close()
    await ledger.close()
    ledger = at.ledger = await SqliteLedger.open(tmp_path / "ledger.db")
    await at.take_over()
    for _ in range(2):  # before and after all keys were read
        again = [at.register(event, f"p{number}") for number in range(40)]
        decisions = (await at.decide(*asked, *again)).decisions
        assert {each.outcome for each in decisions[:40]} == {Outcome.DUPLICATE}
        assert {each.refusal for each in decisions[40:]} == {Refusal.ALREADY_REGISTERED}
        await all_read(ledger)
    await ledger.close()


async def test_nothing_is_missed_that_moves_while_it_is_read(
    ledger: SqliteLedger, monkeypatch: pytest.MonkeyPatch
):
    """A step may end while the writer reads what is stored, from the tables and from the newest decisions."""
    monkeypatch.setattr(finding, "STEP", 8)
    monkeypatch.setattr(known, "_PAGE_ROWS", 1)
    at = await gateway(ledger)
    event = await at.create(event_spec(10_000))
    asked = [at.register(event, f"p{number}") for number in range(30)]
    await at.decide(*asked[:20])
    await ledger._known.read(ledger._snapshots)
    await asyncio.sleep(0)  # it has begun, and waits between two pages
    assert not ledger._known._complete
    await at.decide(*asked[20:])
    await all_read(ledger)
    ids = [each.id for each in asked]
    assert list(ledger._known.commands_among(ids)) == ids
    assert all(ledger._known.holds(f"p{number}") for number in range(30))


async def test_nothing_is_missed_that_is_decided_while_a_partition_is_taken(ledger: SqliteLedger):
    """At a start, some partitions decide already while others are taken over."""
    first, second = await gateway(ledger), await gateway(ledger, 1)
    event = await second.create(event_spec(10_000))
    asked = [second.register(event, f"p{number}") for number in range(20)]
    for each in asked:
        await asyncio.gather(first.take_over(), second.decide(each))
    await all_read(ledger)
    ids = [each.id for each in asked]
    assert list(ledger._known.commands_among(ids)) == ids


def version_of(path: Path) -> int:
    """The schema version of a file."""
    with closing(sqlite3.connect(path)) as connection:
        version: int = connection.execute("PRAGMA user_version").fetchone()[0]
        return version


async def test_registrations_go_on_while_old_ones_are_read(ledger: SqliteLedger):
    """What is decided meanwhile is known too, and closing in the middle leaves no task."""
    at = await gateway(ledger)
    event = await at.create(event_spec(1_000))
    for _ in range(5):
        await at.decide(*(at.register(event) for _ in range(20)))
    await ledger._known.read(ledger._snapshots)
    early = at.register(event, "early")
    await at.decide(early)
    await all_read(ledger)
    assert not ledger._known.commands_among([at.ask(early.body).id])
    assert ledger._known.commands_among([early.id]) == [early.id]
    await ledger._known.read(ledger._snapshots)
    await ledger.close()
    assert asyncio.all_tasks() == {asyncio.current_task()}
