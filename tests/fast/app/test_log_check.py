"""Registration takes nothing in for a ledger that cannot decide it."""

from __future__ import annotations

import shutil
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import httpx
import pytest

from tests.support.domain.partition import event_spec
from tests.support.filling.served import EVERYTHING, config_of, new_key, served
from tests.support.house import EVENT, person, strong_key
from tests.support.processing.bench import Bench
from veltrix.app.log_check import LogCheck
from veltrix.ports.errors import Mismatch, PortError, Unavailable
from veltrix.ports.log import LogIdentity


@pytest.fixture
async def bench() -> Bench:
    """A partition in which an event was decided."""
    made = Bench()
    made.partition.create(event_spec())
    await made.run_until_decided(await made.processor(), await made.append_asked())
    return made


@dataclass
class State:
    """The servers of a log, as a test sets them."""

    error: PortError | None = None
    few: str = ""

    async def check(self) -> None:
        """Raises the error."""
        if self.error is not None:
            raise self.error

    async def shortage(self) -> str:
        """Why nothing can be appended."""
        return self.few


def another_log(bench: Bench) -> None:
    """The log is lost, and a new one is in its place."""
    bench.log._identity = LogIdentity("another", 1, 0)


def a_shorter_log(bench: Bench) -> None:
    """The log is from an older backup."""
    bench.log._records[0].pop()


def another_record(bench: Bench) -> None:
    """Under the same name the log holds something else."""
    records = bench.log._records[0]
    records[-1] = replace(records[-1], value=records[-1].value + b" ")


async def test_a_log_that_is_gone_halts_what_was_compared_before(bench: Bench) -> None:
    """A topic that is deleted while registration runs halts every partition, with the reason, although the
    ledger has not moved since the last comparison."""
    state = State()
    queries: Any = bench.ledger
    check = LogCheck(bench.log, queries, state=state)
    await check.check()
    assert check.halted == {}
    state.error = Mismatch("the topic veltrix.commands no longer exists")
    await check.check()
    assert check.halted == {0: "the topic veltrix.commands no longer exists"}
    state.error = None
    await check.check()
    assert check.halted == {}


async def test_only_a_shortage_of_brokers_stops_all_partitions(bench: Bench) -> None:
    """A partition without an answer is no reason to refuse commands for the others; too few brokers are."""
    state = State()
    queries: Any = bench.ledger
    check = LogCheck(bench.log, queries, state=state)
    for error, few, expected in (
        (Unavailable("no leader"), "", ""),
        (Unavailable("no leader"), "1 of 3", "1 of 3"),
        (None, "1 of 3", ""),
    ):
        state.error, state.few = error, few
        await check.check()
        assert (check.shortage, check.halted) == (expected, {})


@pytest.mark.parametrize(
    ("replaced", "said"),
    [
        (another_log, "veltrix restore --new-log"),
        (a_shorter_log, "the ledger is at offset"),
        (another_record, "is not the one that was decided"),
    ],
)
async def test_a_log_that_is_not_the_ledgers_takes_nothing_in(
    bench: Bench, monkeypatch: pytest.MonkeyPatch, replaced: Callable[[Bench], None], said: str
) -> None:
    """Each way in which they do not belong together halts the partition, and says which; a process that finds
    the right log there lets it go on."""
    monkeypatch.setattr("veltrix.app.log_check._RETRY_S", 0.0)
    queries: Any = bench.ledger
    records, identity = list(bench.log._records[0]), bench.log.identity
    replaced(bench)
    wrong = LogCheck(bench.log, queries)
    await wrong.check()
    assert said in wrong.halted[0]
    bench.log._records[0][:], bench.log._identity = records, identity
    right = LogCheck(bench.log, queries)
    await right.check()
    assert right.halted == {}


async def test_a_platform_with_an_older_log_takes_no_request(tmp_path: Path):
    """Not even the first one, before processing has found out."""
    config = config_of(tmp_path)
    log, older = config.data.directory / "log.db", tmp_path / "older"
    headers = {"authorization": f"Bearer {await new_key(config, 'acme', EVERYTHING)}"}
    async with served(config) as connect:
        made = await connect(**headers).post("/v1/events", json=EVENT)
        path = f"/v1/events/{made.json()['id']}"
        await connect(**headers).post(f"{path}/open")
    shutil.copyfile(log, older)

    async def register(client: httpx.AsyncClient) -> httpx.Response:
        key = {"idempotency-key": strong_key(), "prefer": "respond-async"}
        return await client.post(f"{path}/registrations", json=person(), headers=key)

    async with served(config) as connect:
        assert (await register(connect())).status_code == 202
    shutil.copyfile(older, log)
    async with served(config, decides=False) as connect:
        refused = await register(connect())
        assert refused.status_code == 503, refused.text
        assert "the ledger is at offset" in (await connect().get("/readyz")).text
