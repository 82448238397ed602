"""Tests the audit of decisions that it cannot replay, because their rules are sealed or their log is lost.

The audit folds their facts instead. The input is the recorded logs of each released rules version.
"""

import msgspec
import pytest

from tests.support.released.rules_replay import (
    fold,
    new_partition,
    path_of,
    read_recording,
    recorded_versions,
)
from veltrix.adapters.generations import with_generation_offsets
from veltrix.adapters.memory import MemoryLedger, MemoryLog
from veltrix.domain.limits import BASE_RULES
from veltrix.domain.outcomes import Decision
from veltrix.domain.values import replace
from veltrix.formats.encoding.wire import decode_fact
from veltrix.ops.temporary_stores import audit_on_disk
from veltrix.ports.ledger import Term
from veltrix.ports.log import LogRecord
from veltrix.services.processing.batch import collect_changes, decide_batch, read_entries, record_hash
from veltrix.services.processing.sealing import seal_ledger

pytestmark = pytest.mark.extended

TERM = Term(epoch=1, revision=1)
"""The fencing token that a writer to the ledger needs. These tests have only one writer."""


def ignore_progress(*_):
    pass


async def replay_across_logs(recorded, lengths):
    """Process a recording in consecutive logs of these lengths, and return the last log and the ledger.

    With `lengths` of [60, 0], a log of 60 commands is lost, and its replacement is still empty.
    """
    ledger = MemoryLedger()
    partition = recorded.partition
    steps = iter(recorded.steps)
    state = new_partition(partition)
    for generation, length in enumerate(lengths):
        log = MemoryLog(partition + 1, topic_id=f"log-{generation}", generation=generation)
        # Switch the ledger to the new log. Each generation of the log has its own range of offsets.
        head = await ledger.rebind(partition, TERM, "test", log.identity)
        state.generation, state.next_offset = generation, head.next_offset
        state.rules_version = head.rules_version
        for offset, step in zip(range(length), steps, strict=False):
            log._records[partition].append(LogRecord(offset, step.append_ms, step.record.encode("latin-1")))
            entries = read_entries(
                await with_generation_offsets(log).read(
                    partition=partition, offset=state.next_offset, max_records=1, wait_s=0
                )
            )
            if step.result.decision["rules_version"] < BASE_RULES:
                await ledger.commit(as_recorded(state, step))
            else:
                await ledger.commit(decide_batch(state, entries, TERM, {}).changes)
    await seal_ledger(ledger, ignore_progress)
    return with_generation_offsets(log), ledger


def as_recorded(state, step):
    """Return the changes that a step has recorded, at the state's next offset."""
    offset = state.next_offset
    fold(state, step.result)
    state.next_offset = offset + 1
    decision = msgspec.convert(step.result.decision | {"offset": offset}, Decision)
    facts = [replace(decode_fact(bytes(fact)), offset=offset) for fact in step.result.facts]
    return collect_changes(state, TERM, offset, record_hash(step.record.encode("latin-1")), [decision], facts)


@pytest.mark.alike  # without --full, only the first case runs, so the newest version comes first
@pytest.mark.parametrize("rules_version", recorded_versions()[::-1])
async def test_recorded_logs_pass_after_their_loss(rules_version, request):
    """The facts alone rebuild every row, under each released rules version."""
    logs = read_recording(path_of(rules_version)).logs
    sample = logs if request.config.getoption("--full") else logs[::10]
    for recorded in sample:
        report = await audit_on_disk(
            *await replay_across_logs(recorded, [len(recorded.steps), 0]), ignore_progress
        )
        assert report.passed, (recorded.source, report)
        assert (report.before_checkpoint, report.commands) == (len(recorded.steps), 0)


@pytest.mark.alike(every=7)
@pytest.mark.parametrize("rules_version", range(BASE_RULES - 1, 0, -1))
async def test_recorded_logs_of_sealed_rules_pass_without_a_replay(rules_version, full):
    for recorded in read_recording(path_of(rules_version)).logs[:: 1 if full else 40]:
        count = len(recorded.steps)
        report = await audit_on_disk(*await replay_across_logs(recorded, [count]), ignore_progress)
        assert (report.passed, report.commands, report.sealed) == (True, count, count), recorded.source


@pytest.mark.parametrize("is_log_lost", [False, True])
async def test_audit_passes_after_capacities_changed(is_log_lost, full):
    """The audit uses large batches, although each command was committed alone.

    Cancelling a day lowers the capacity of its slots. With `--full`, every recorded log is audited.
    """
    logs = [
        log
        for log in read_recording(path_of(recorded_versions()[-1])).logs
        if full or any(step.result.decision["kind"] == "cancel_day" for step in log.steps)
    ]
    assert logs
    for log in logs:
        lengths = [len(log.steps), 0] if is_log_lost else [len(log.steps)]
        report = await audit_on_disk(*await replay_across_logs(log, lengths), ignore_progress)
        assert report.passed, (log.source, report)


@pytest.fixture(scope="module")
def recorded():
    """Return a recorded log of the base rules with at least 60 commands."""
    return next(log for log in read_recording(path_of(BASE_RULES)).logs if len(log.steps) >= 60)


async def test_the_replay_continues_from_the_checkpoint(recorded):
    """Three logs with 20, 0 and 20 commands were lost, and the current one has 20."""
    report = await audit_on_disk(*await replay_across_logs(recorded, [20, 0, 20, 20]), ignore_progress)
    assert (report.passed, report.before_checkpoint, report.commands) == (True, 40, 20), report


def miscount_taken_seats(tables, partition):
    key, pool = next(iter(tables.pools.items()))
    tables.pools[key] = replace(pool, taken=pool.taken + 1)


@pytest.mark.parametrize(
    "damage",
    [
        miscount_taken_seats,
        lambda tables, partition: tables.tickets.popitem(),
        lambda tables, partition: partition.decisions.pop(5),
        lambda tables, partition: partition.facts.pop(1),
        lambda tables, partition: partition.facts.pop(),
    ],
)
async def test_damage_before_the_checkpoint_fails_the_audit(recorded, damage):
    """The checkpoint is verified, not copied."""
    log, ledger = await replay_across_logs(recorded, [60, 0])
    damage(ledger._tables, ledger._tables.partitions[recorded.partition])
    assert not (await audit_on_disk(log, ledger, ignore_progress)).passed
