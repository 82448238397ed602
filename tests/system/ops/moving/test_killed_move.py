"""Tests that `veltrix move`, which copies a single server's data into a cluster, resumes after being killed.

`die_at=n` kills the command just before its nth change.
"""

from __future__ import annotations

import asyncio
import random
import sqlite3
from contextlib import closing
from pathlib import Path

from tests.support.moving.killed import KILLED, CommandResult, veltrix
from tests.support.moving.prepared import Cluster
from tests.support.released.stored import PREVIOUS_RELEASE, RELEASES
from veltrix.app.data_directory import DataDirectory


async def _usable(cluster: Cluster) -> bool:
    """Return whether the cluster has partitions and none is marked as still being moved."""
    rows = await cluster.sql("SELECT topic_id LIKE 'moving:%' FROM ledger.partitions")
    return bool(rows) and not any(moving for (moving,) in rows)


async def test_killed_move_never_leaves_both_source_and_target_usable(
    cluster: Cluster, tmp_path: Path, full: bool
) -> None:
    """While neither is usable, the source names the command that completes the move.

    Without `--full`, the data is the oldest release's, which is much smaller.
    """
    data = DataDirectory(tmp_path / "old", tmp_path / "old" / "master.key")
    data.path.mkdir()
    release = PREVIOUS_RELEASE if full else RELEASES[0]
    release.unpack_embedded(data.path)

    async def move(die_at: int = 0) -> CommandResult:
        command = ("move", "--data", data.path, "--config", cluster.file)
        return await asyncio.to_thread(lambda: veltrix(tmp_path, *command, die_at=die_at))

    change_number = 0
    while True:  # each move goes on where the last one was killed
        change_number += 1 if full else random.Random(change_number).randint(10, 30)
        result = await move(change_number)
        source_usable = data.moved is None
        target_usable = await _usable(cluster)
        assert not (source_usable and target_usable), (
            f"killed before change {change_number}: both can be used"
        )
        if result.code != KILLED:
            break
        if not source_usable and not target_usable:
            refused = await asyncio.to_thread(veltrix, tmp_path, "serve", "--data", data.path)
            assert f"veltrix move --data {data.path} --config {cluster.file}" in refused.output
    assert result.code == 0, result.output
    assert (source_usable, target_usable) == (False, True)
    with closing(sqlite3.connect(data.path / "ledger.db")) as source:
        seals = source.execute("SELECT * FROM seals").fetchall()
    assert [tuple(row) for row in await cluster.sql("SELECT * FROM ledger.seals")] == seals != []
    repeated = await move()
    assert repeated.code == 0, repeated.output
    assert "was moved into this cluster before" in repeated.output, repeated.output
