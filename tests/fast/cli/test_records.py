"""Tests of `veltrix record`, with which an operator skips a record of the command log that blocks processing.

`record skip PARTITION OFFSET` quarantines the record while the server is stopped, and `record list` shows the
quarantined records.
"""

from __future__ import annotations

import asyncio
import json
from pathlib import Path

import pytest

from tests.support.domain.partition import Partition, event_spec
from veltrix.adapters.sqlite import DataDirectoryLock, SqliteLedger, SqliteLog
from veltrix.formats.encoding.wire import encode_command
from veltrix.ports.ledger import Term
from veltrix.ports.log import Record


@pytest.fixture
def data(tmp_path: Path) -> Path:
    """A data directory whose log has three unprocessed commands: create an event, open it, and register."""
    directory = tmp_path / "data"

    async def prepare() -> None:
        partition = Partition()
        partition.register(partition.create(event_spec()))
        log = await SqliteLog.open(directory / "log.db")
        ledger = await SqliteLedger.open(directory / "ledger.db")
        for envelope, _ in partition.log:
            await log.append(0, Record(encode_command(envelope)))
        await ledger.take_over(0, Term(epoch=1, revision=1), "owner", log.identity)
        await log.close()
        await ledger.close()

    asyncio.run(prepare())
    return directory


def test_a_skipped_record_is_listed_and_the_audit_passes(run_in_process, data):
    """The reason is stored with the decision, and a replay skips the same record."""
    data_option = ("--data", str(data))
    assert run_in_process("record", "list", *data_option).stdout == "No record was set aside.\n"
    result = run_in_process("record", "skip", "0", "0", "--reason", "it kills the server", *data_option)
    assert result.stdout == (
        "Skipped record 0 of partition 0 (create_event). The partition continues after it.\n"
    )
    assert run_in_process("record", "list", *data_option).stdout.splitlines()[1].split(None, 2) == [
        *("0", "0", "skipped by an operator: it kills the server"),
    ]
    skipped = json.loads(run_in_process("record", "skip", "0", "1", "--json", *data_option).stdout)
    assert (skipped["kind"], skipped["reason"]) == ("open_event", "skipped by an operator")
    assert len(json.loads(run_in_process("record", "list", "--json", *data_option).stdout)) == 2
    audited = run_in_process("audit", *data_option)
    assert "2 quarantined" in audited.stdout
    assert audited.returncode == 0


def test_only_the_next_record_can_be_skipped(run_in_process, data):
    result = run_in_process("record", "skip", "0", "2", "--data", str(data))
    assert "record 2 is not the next one: partition 0 is at record 0" in result.stderr
    assert result.returncode == 3
    assert "they are 0 to 0" in run_in_process("record", "skip", "7", "0", "--data", str(data)).stderr
    assert run_in_process("record", "list", "--data", str(data)).stdout == "No record was set aside.\n"


def test_a_running_platform_must_be_stopped_first(run_in_process, data):
    """One process writes a data directory at a time."""
    with DataDirectoryLock(data):
        result = run_in_process("record", "skip", "0", "0", "--data", str(data))
    assert "is in use by process" in result.stderr


def test_without_data_there_is_nothing_to_skip(run_in_process, tmp_path):
    result = run_in_process("record", "skip", "0", "0", "--data", str(tmp_path / "none"))
    assert "there is no data in" in result.stderr
    assert not (tmp_path / "none").exists()
