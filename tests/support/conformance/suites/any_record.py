"""Tests that arbitrary log records, as a third-party client might write them, never halt a log partition.

The processor must decide every record: accept it, refuse it, or quarantine it (set it aside after an error).
It stores the outcomes in the ledger, and replaying the log must give the same ledger rows. `rules` is a
version of the business rules.
"""

from __future__ import annotations

import asyncio
import json
import tempfile
from collections.abc import Awaitable, Callable, Iterator, Sequence
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.support.clock import within
from tests.support.conformance.adapters import LEDGERS, LedgerAdapter
from tests.support.conformance.any_record import letters
from tests.support.domain.partition import ORGANIZER, Partition, dummy_payload, event_spec
from tests.support.manual_clock import ManualClock
from tests.support.processing.replaying import Replay
from tests.support.wire.examples import BODIES
from veltrix.adapters.memory import MemoryCoordinator, MemoryFeed, MemoryLog, MemoryReplies, MemoryVault
from veltrix.domain import commands, limits
from veltrix.domain.commands import KINDS, Actor, Command, Envelope
from veltrix.domain.decider import RULES
from veltrix.domain.events.event import Holds, Waitlist
from veltrix.domain.identifiers import EVENT, command_id, entity_id
from veltrix.domain.limits import NEWEST_RULES
from veltrix.domain.outcomes import Outcome, Refusal
from veltrix.domain.values import replace
from veltrix.formats.encoding.wire import encode_command
from veltrix.observability.metrics import NullMetrics
from veltrix.ops.records import skip_record
from veltrix.ports.errors import Fenced, Rejected
from veltrix.ports.ledger import Term
from veltrix.ports.log import Record
from veltrix.services.processing.processor import Processor
from veltrix.services.processing.relay import Relay

REAL_LEDGERS = [name for name in LEDGERS if name != "simulated"]
NO_SYNC_OPTIONS = {"sqlite": {"synchronous": "OFF"}}  # these tests do not need durability
Opener = Callable[..., Awaitable[LedgerAdapter]]


arbitrary_json_values = st.one_of(
    st.sampled_from([600, 3_000, 6_000, 60_000]).map(letters),
    st.text(max_size=20),
    st.integers(-(2**53) + 1, 2**53 - 1),
    st.sampled_from([None, True, 0, -1, 2**31, 2**63, 1e300, "", [], {}, "\x00", "\\", '"', "é" * 700]),
    st.lists(st.text(max_size=5), max_size=3),
)


class SampleLog:
    """The log of a small event, and valid commands of every kind about it."""

    def __init__(self, rules: int) -> None:
        self.partition = Partition()
        self.partition.submit(commands.AdoptRules(rules), actor=Actor.SYSTEM)
        spec = event_spec(2, waitlist=Waitlist(5), holds=Holds(ttl_s=600), one_per_email=True)
        self.event = self.partition.create(spec)
        self.registration = self.partition.registered(self.event, person="ann")
        self.partition.registered(self.event, person="bob")
        self.partition.registered(self.event, person="cyd")

    @property
    def records(self) -> list[bytes]:
        """The records so far."""
        return [encode_command(envelope) for envelope, _ in self.partition.log]

    def command(self, kind: str, number: int = 0) -> dict[str, Any]:
        """Return a valid command of this kind as parsed JSON."""
        body: Any = BODIES[kind]
        if hasattr(body, "registration"):
            body = replace(body, registration=self.registration)
        if hasattr(body, "ticket_number"):
            body = replace(body, ticket_number=1)
        if isinstance(body, commands.ChangeEvent):
            body = replace(body, spec=self.partition.event(self.event).spec, if_version=2)
        envelope = self.envelope(body, f"{kind}/{number}")
        if isinstance(body, commands.Register):
            envelope.body = commands.Register("dan", dummy_payload(envelope.id), ("std",), form_version=1)
        value: dict[str, Any] = json.loads(encode_command(envelope))
        return value

    def envelope(self, body: Command, name: str, event: str | None = None) -> Envelope:
        """Wrap an organizer's command in an envelope whose command id is derived from `name`."""
        event_id = "" if isinstance(body, commands.CreateEvent | commands.AdoptRules) else event or self.event
        now_ms = self.partition.now_ms
        return Envelope(
            command_id([name]), ORGANIZER, event_id, body, Actor.ORGANIZER, now_ms, fingerprint="f"
        )

    def final_records(self) -> list[bytes]:
        """Return records that create another event and register for it, which must always succeed."""
        created = self.envelope(commands.CreateEvent(event_spec(slug="afterwards"), "key_hash"), "created")
        event = entity_id(EVENT, self.partition.now_ms, 0, created.id)
        registered = self.envelope(commands.OpenEvent(), "registered", event)
        registered.body = commands.Register("eve", dummy_payload(registered.id), ("std",), form_version=1)
        opened = self.envelope(commands.OpenEvent(), "opened", event)
        return [encode_command(envelope) for envelope in (created, opened, registered)]


def paths_of(value: Any, path: tuple[Any, ...] = ()) -> Iterator[tuple[Any, ...]]:
    """Yield the path of every value in a JSON document."""
    if path:
        yield path
    children: Any = ()
    if isinstance(value, dict):
        children = value.items()
    elif isinstance(value, list):
        children = enumerate(value)
    for key, child in children:
        yield from paths_of(child, (*path, key))


def replace_values_of_type(value: Any, value_type: type, replacement: Any) -> Any:
    """Replace every value of `value_type` in a command, except under `PRESERVED_KEYS`."""
    if isinstance(value, dict):
        return {
            key: child if key in PRESERVED_KEYS else replace_values_of_type(child, value_type, replacement)
            for key, child in value.items()
        }
    if isinstance(value, list):
        return [replace_values_of_type(child, value_type, replacement) for child in value]
    return replacement if type(value) is value_type else value


PRESERVED_KEYS = frozenset(
    ("v", "kind", "id", "organizer", "event", "actor", "registration", "spec", "sealed", "source", "payment")
)


def replace_value_at(value: Any, path: Sequence[Any], new: Any) -> Any:
    """Return a copy of a JSON document with `new` at `path`."""
    changed = json.loads(json.dumps(value))
    inner = changed
    for key in path[:-1]:
        inner = inner[key]
    inner[path[-1]] = new
    return changed


class CommitWatcher(NullMetrics):
    """Signals the commit after which `count` records are decided."""

    def __init__(self, count: int) -> None:
        super().__init__()
        self.remaining = count
        self.all_decided = asyncio.Event()

    def batch(self, partition: int, size: int, load_s: float, decide_s: float, commit_s: float) -> None:
        self.remaining -= size
        if not self.remaining:
            self.all_decided.set()


async def process_and_verify(ledger: LedgerAdapter, clock: ManualClock, records: Sequence[bytes]) -> None:
    """Process the records, and assert that all are decided and published and that a replay agrees."""
    log = MemoryLog(clock=clock)
    coordinator = MemoryCoordinator()
    metrics = CommitWatcher(len(records))
    for value in records:
        await log.append(0, Record(value))
    grant = await coordinator.acquire("partition/0")
    relay = Relay(0, grant, ledger, MemoryFeed(), MemoryVault(), clock, metrics)
    processor = Processor(0, grant, log, ledger, MemoryReplies(), relay, clock, metrics)
    running = asyncio.create_task(processor.run())
    all_decided = asyncio.create_task(metrics.all_decided.wait())
    async with within(60):
        await asyncio.wait({running, all_decided}, return_when=asyncio.FIRST_COMPLETED)
        all_decided.cancel()
        processor.stop()
        await running
        relay.stop()
        await relay.run()
    head = await ledger.head(0)
    assert head is not None
    assert (head.next_offset, head.relayed_seq) == (len(records), head.next_seq - 1)
    replay = Replay(await ledger.quarantined(0))
    replay.log = log.identity
    await replay.decide(await log.read(0, offset=0, max_records=len(records), wait_s=0))
    assert [row async for row in ledger.rows()] == await replay.rows()


@pytest.fixture(scope="module", params=REAL_LEDGERS)
def open_ledger(request) -> Opener:
    """Return a function that opens the ledger under test."""
    entry = LEDGERS[request.param]
    return partial(entry.open, **entry.options(request), **NO_SYNC_OPTIONS.get(request.param, {}))


@pytest.fixture(autouse=True, scope="module")
def short_reads() -> Iterator[None]:
    """Shorten log reads, because a processor checks for a stop request only between reads."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(limits, "READ_WAIT_S", 0.01)
        yield


@given(rules=st.sampled_from(sorted(RULES)), data=st.data())
def test_records_with_arbitrary_field_values_are_decided(
    open_ledger: Opener, rules: int, data: st.DataObject
):
    sample_log = SampleLog(rules)
    records = sample_log.records
    for number in range(data.draw(st.integers(1, 4))):
        command = sample_log.command(data.draw(st.sampled_from(sorted(KINDS))), number)
        for _ in range(data.draw(st.integers(1, 3))):
            path = data.draw(st.sampled_from(list(paths_of(command))))
            command = replace_value_at(command, path, data.draw(arbitrary_json_values))
        records.append(json.dumps(command).encode())
    records += sample_log.final_records()

    async def check(directory: Path) -> None:
        clock = ManualClock()
        ledger = await open_ledger(directory, clock=clock)
        try:
            await process_and_verify(ledger, clock, records)
            decision, _ = await ledger.decision(command_id(["registered"])) or (None, None)
            assert decision is not None
            assert decision.outcome is Outcome.ACCEPTED
        finally:
            await ledger.close()

    with tempfile.TemporaryDirectory() as directory:
        asyncio.run(check(Path(directory)))


EXTREME_NUMBERS = (
    0,
    -1,
    2**31,
    10**13,
    253_402_300_799_999,
    253_402_300_800_000,
    2**48,
    2**53 - 1,
    1 - 2**53,
)
"""Boundary integers. 253_402_300_799_999 is the last millisecond of the year 9999."""


@pytest.mark.parametrize("rules", sorted(RULES))
@pytest.mark.parametrize(
    ("kinds", "values"), [(int, EXTREME_NUMBERS), (str, (letters(600), letters(6_000), ""))]
)
async def test_extreme_values_in_all_fields_are_decided(
    open_ledger: Opener, tmp_path: Path, rules: int, kinds: type, values: tuple[Any, ...]
):
    """An extreme value may move log time, so a `CorrectTime` command follows, as the ticker would send it."""
    sample_log = SampleLog(rules)
    records = sample_log.records
    for number, value in enumerate(values):
        for kind in sorted(KINDS.keys() - {"adopt_rules"}):
            records.append(
                json.dumps(replace_values_of_type(sample_log.command(kind, number), kinds, value)).encode()
            )
    clock = ManualClock()
    ledger = await open_ledger(tmp_path, clock=clock)
    try:
        correction = encode_command(sample_log.envelope(commands.CorrectTime(clock.ms), "right"))
        await process_and_verify(ledger, clock, [*records, correction, *sample_log.final_records()])
        decision, _ = await ledger.decision(command_id(["registered"])) or (None, None)
        assert decision is not None
        assert decision.outcome is Outcome.ACCEPTED, decision.detail
    finally:
        await ledger.close()


async def test_skipping_a_record_quarantines_it_and_fences_the_owner(open_ledger: Opener, tmp_path: Path):
    clock = ManualClock()
    records = SampleLog(NEWEST_RULES).records
    log = MemoryLog(clock=clock)
    for value in records:
        await log.append(0, Record(value))
    ledger = await open_ledger(tmp_path, clock=clock)
    try:
        with pytest.raises(Rejected, match="never had an owner"):
            await skip_record(log, ledger, partition=0, offset=0, reason="")
        head = await ledger.take_over(0, Term(epoch=1, revision=1), "owner", log.identity)
        with pytest.raises(Rejected, match="record 1 is not the next one: partition 0 is at record 0"):
            await skip_record(log, ledger, partition=0, offset=1, reason="")
        for offset in range(2):
            decision = await skip_record(
                log, ledger, partition=0, offset=offset, reason="it kills the server"
            )
            assert (decision.outcome, decision.offset) == (Outcome.QUARANTINED, offset)
        assert await ledger.quarantined(0) == dict.fromkeys(
            (0, 1), "skipped by an operator: it kills the server"
        )
        with pytest.raises(Rejected, match="record 1 is decided already"):
            await skip_record(log, ledger, partition=0, offset=1, reason="")
        stale_owner = Replay()
        stale_owner.log = log.identity
        [outcome] = await stale_owner.decide(await log.read(0, offset=0, max_records=1, wait_s=0))
        with pytest.raises(Fenced):
            await ledger.commit(replace(outcome.changes, term=head.term))
        for offset in range(2, len(records)):
            await skip_record(log, ledger, partition=0, offset=offset, reason="")
        with pytest.raises(Rejected, match="has decided everything"):
            await skip_record(log, ledger, partition=0, offset=len(records), reason="")
        replay = Replay(await ledger.quarantined(0))
        replay.log = log.identity
        await replay.decide(await log.read(0, offset=0, max_records=len(records), wait_s=0))
        assert [row async for row in ledger.rows()] == await replay.rows()
    finally:
        await ledger.close()


@pytest.mark.parametrize("rules", sorted(RULES))
async def test_oversized_person_id_does_not_halt_the_partition(
    open_ledger: Opener, tmp_path: Path, rules: int
):
    """PostgreSQL cannot index 6,000 letters."""
    sample_log = SampleLog(rules)
    record = json.dumps(
        replace_value_at(sample_log.command("register"), ("body", "person"), letters(6_000))
    ).encode()
    clock = ManualClock()
    ledger = await open_ledger(tmp_path, clock=clock)
    try:
        await process_and_verify(ledger, clock, [*sample_log.records, record, *sample_log.final_records()])
        decision, _ = await ledger.decision(command_id(["register/0"])) or (None, None)
        assert decision is not None
        assert decision.refusal is Refusal.MALFORMED
        assert decision.detail == "body.person has 6000 characters; at most 500 are accepted"
    finally:
        await ledger.close()
