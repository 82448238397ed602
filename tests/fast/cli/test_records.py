"""Listing records that were set aside and skipping one, on the data of a stopped `veltrix serve`."""

from __future__ import annotations

import asyncio
import json
from pathlib import Path

import pytest

from tests.support.domain.partition import Partition, event_spec
from veltrix.adapters.sqlite import DataDirectoryLock, SqliteLedger, SqliteLog
from veltrix.encoding.wire import encode_command
from veltrix.ports.ledger import Term
from veltrix.ports.log import Record


@pytest.fixture
def data(tmp_path: Path) -> Path:
    """A data directory whose log has three records, none of them decided."""
    made = tmp_path / "data"

    async def prepare() -> None:
        partition = Partition()
        partition.register(partition.create(event_spec()))
        log = await SqliteLog.open(made / "log.db")
        ledger = await SqliteLedger.open(made / "ledger.db")
        for envelope, _ in partition.log:
            await log.append(0, Record(encode_command(envelope)))
        await ledger.take_over(0, Term(1, 1), "owner", log.identity)
        await log.close()
        await ledger.close()

    asyncio.run(prepare())
    return made


def test_a_skipped_record_is_listed_and_the_audit_passes(here, data):
    """The reason is stored with the decision, and a replay skips the same record."""
    where = ("--data", str(data))
    assert here("record", "list", *where).stdout == "No record was set aside.\n"
    ended = here("record", "skip", "0", "0", "--reason", "it kills the server", *where)
    assert ended.stdout == (
        "Skipped record 0 of partition 0 (create_event). The partition continues after it.\n"
    )
    assert here("record", "list", *where).stdout.splitlines()[1].split(None, 2) == [
        *("0", "0", "skipped by an operator: it kills the server"),
    ]
    shown = json.loads(here("record", "skip", "0", "1", "--json", *where).stdout)
    assert (shown["kind"], shown["reason"]) == ("open_event", "skipped by an operator")
    assert len(json.loads(here("record", "list", "--json", *where).stdout)) == 2
    audited = here("audit", *where)
    assert "2 quarantined" in audited.stdout
    assert audited.returncode == 0


def test_only_the_next_record_can_be_skipped(here, data):
    """Another offset is refused with the one that the partition is at, and nothing is written."""
    ended = here("record", "skip", "0", "2", "--data", str(data))
    assert "record 2 is not the next one: partition 0 is at record 0" in ended.stderr
    assert ended.returncode == 3
    assert "they are 0 to 0" in here("record", "skip", "7", "0", "--data", str(data)).stderr
    assert here("record", "list", "--data", str(data)).stdout == "No record was set aside.\n"


def test_a_running_platform_must_be_stopped_first(here, data):
    """One process writes a data directory at a time."""
    with DataDirectoryLock(data):
        ended = here("record", "skip", "0", "0", "--data", str(data))
    assert "is in use by process" in ended.stderr


def test_without_data_there_is_nothing_to_skip(here, tmp_path):
    """The directory is named, and not created."""
    ended = here("record", "skip", "0", "0", "--data", str(tmp_path / "none"))
    assert "there is no data in" in ended.stderr
    assert not (tmp_path / "none").exists()
