"""Tests of `LogCheck`, which stops accepting commands while the command log does not match the ledger (the
database of processed commands).

`halted` maps each stopped partition of the log to the reason. `outage_reason` is set when too few brokers
are running.
"""

from __future__ import annotations

import shutil
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import httpx
import pytest

from tests.support.domain.partition import event_spec
from tests.support.filling.served import FULL_SCOPES, config_of, new_key, served
from tests.support.platform import EVENT, new_idempotency_key, order_body
from tests.support.processing.harness import ProcessingHarness
from veltrix.app.log_check import LogCheck
from veltrix.domain.values import replace
from veltrix.ports.errors import Mismatch, PortError, Unavailable
from veltrix.ports.log import LogIdentity

pytestmark = pytest.mark.extended


@pytest.fixture
async def harness_with_event() -> ProcessingHarness:
    """A processing harness whose log and ledger both contain the creation of one event."""
    harness = ProcessingHarness()
    harness.partition.create(event_spec())
    await harness.run_until_decided(await harness.processor(), await harness.append_partition_commands())
    return harness


@dataclass
class FakeLogState:
    """The health of the log's brokers, as set by a test."""

    error: PortError | None = None
    shortage_reason: str = ""

    async def check(self) -> None:
        if self.error is not None:
            raise self.error

    async def shortage(self) -> str:
        return self.shortage_reason


def replace_log(harness: ProcessingHarness) -> None:
    harness.log._identity = LogIdentity("another", partitions=1, generation=0)


def truncate_log(harness: ProcessingHarness) -> None:
    """Simulate a log that was restored from an older backup."""
    harness.log._records[0].pop()


def alter_last_record(harness: ProcessingHarness) -> None:
    records = harness.log._records[0]
    records[-1] = replace(records[-1], value=records[-1].value + b" ")


async def test_deleted_topic_halts_partitions_that_were_already_checked(
    harness_with_event: ProcessingHarness,
) -> None:
    state = FakeLogState()
    queries: Any = harness_with_event.ledger
    check = LogCheck(harness_with_event.log, queries, state=state)
    await check.check()
    assert check.halted == {}
    state.error = Mismatch("the topic veltrix.commands no longer exists")
    await check.check()
    assert check.halted == {0: "the topic veltrix.commands no longer exists"}
    state.error = None
    await check.check()
    assert check.halted == {}


async def test_only_a_shortage_of_brokers_stops_all_partitions(harness_with_event: ProcessingHarness) -> None:
    state = FakeLogState()
    queries: Any = harness_with_event.ledger
    check = LogCheck(harness_with_event.log, queries, state=state)
    for error, shortage, expected in (
        (Unavailable("no leader"), "", ""),
        (Unavailable("no leader"), "1 of 3", "1 of 3"),
        (None, "1 of 3", ""),
    ):
        state.error, state.shortage_reason = error, shortage
        await check.check()
        assert (check.outage_reason, check.halted) == (expected, {})


@pytest.mark.parametrize(
    ("corrupt", "reason"),
    [
        (replace_log, "veltrix restore --new-log"),
        (truncate_log, "the ledger is at offset"),
        (alter_last_record, "is not the one that was decided"),
    ],
)
async def test_mismatched_log_halts_partition_with_reason(
    harness_with_event: ProcessingHarness,
    monkeypatch: pytest.MonkeyPatch,
    corrupt: Callable[[ProcessingHarness], None],
    reason: str,
) -> None:
    monkeypatch.setattr("veltrix.app.log_check._RETRY_S", 0.0)
    queries: Any = harness_with_event.ledger
    records = list(harness_with_event.log._records[0])
    identity = harness_with_event.log.identity
    corrupt(harness_with_event)
    corrupt_check = LogCheck(harness_with_event.log, queries)
    await corrupt_check.check()
    assert reason in corrupt_check.halted[0]
    harness_with_event.log._records[0][:], harness_with_event.log._identity = records, identity
    repaired_check = LogCheck(harness_with_event.log, queries)
    await repaired_check.check()
    assert repaired_check.halted == {}


async def test_server_with_outdated_log_refuses_registrations(tmp_path: Path):
    """Even the first request is refused, before processing has noticed the mismatch."""
    config = config_of(tmp_path)
    log = config.data.directory / "log.db"
    older = tmp_path / "older"
    headers = {"authorization": f"Bearer {await new_key(config, 'acme', FULL_SCOPES)}"}
    async with served(config) as connect:
        created = await connect(**headers).post("/v1/events", json=EVENT)
        path = f"/v1/events/{created.json()['id']}"
        await connect(**headers).post(f"{path}/open")
    shutil.copyfile(log, older)

    async def register(client: httpx.AsyncClient) -> httpx.Response:
        key = {"idempotency-key": new_idempotency_key(), "prefer": "respond-async"}
        return await client.post(f"{path}/registrations", json=order_body(), headers=key)

    async with served(config) as connect:
        assert (await register(connect())).status_code == 202
    shutil.copyfile(older, log)
    async with served(config, decides=False) as connect:
        refused = await register(connect())
        assert refused.status_code == 503, refused.text
        assert "the ledger is at offset" in (await connect().get("/readyz")).text
