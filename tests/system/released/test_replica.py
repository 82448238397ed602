"""Tests restoring a lost server from the replica that a release wrote with Litestream."""

from __future__ import annotations

import time
from pathlib import Path

import pytest

from tests.support.e2e.running import wrong_clock
from tests.support.filling.platform import Question
from tests.support.filling.served import clients
from tests.support.released.stored import (
    REPLICAS,
    ExpectedChange,
    Release,
    fetch_responses,
    unexplained_differences,
)
from tests.support.released.write_replica import write_replica
from tests.support.replica.machine import Machine
from tests.support.replica.storage import replica_settings

NEW_PORT = ExpectedChange("Each server has its own port.", field="url")


async def assert_restorable(recording: Release, directory: Path) -> None:
    """Restore an hour after the recording. The audit passes, and orders and files read as they did."""
    recording.unpack_replica(directory)
    clock_offset = directory / "offset"
    clock_offset.write_text(str(round(recording.time_ms("embedded") / 1000 + 3600 - time.time())))
    machine = Machine(directory / "data")
    machine.settings = replica_settings(directory / "replica") | wrong_clock(clock_offset)

    report = await machine.restore()
    assert (report["verdict"], report["open_items"]) == ("PASS", [])

    recorded = recording.answers("embedded")
    requests = [Question(*request) for request in recorded]
    await machine.start()
    try:
        async with clients(base_url=machine.url, timeout=30, trust_env=False) as connect:
            current = await fetch_responses(connect, recording.users("embedded"), requests)
    finally:
        await machine.stop()
    assert unexplained_differences(recorded, current, [NEW_PORT]) == ""
    exit_code, output = await machine.run("audit")
    assert exit_code == 0, output


@pytest.mark.alike
@pytest.mark.parametrize("recording", REPLICAS, ids=lambda recording: recording.folder.parent.name)
async def test_the_replica_of_a_release_is_restored(recording: Release, tmp_path: Path):
    await assert_restorable(recording, tmp_path)


@pytest.mark.slow
async def test_the_replica_of_this_version_can_be_recorded_and_restored(tmp_path: Path):
    await write_replica(tmp_path, tmp_path)
    await assert_restorable(Release(tmp_path), tmp_path / "restored")
