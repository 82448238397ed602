"""Moves that are killed before any change, on either side: one place works, and the same command ends it."""

from __future__ import annotations

import asyncio
import random
from pathlib import Path

from tests.support.moving.killed import KILLED, Ended, veltrix
from tests.support.moving.prepared import Cluster
from tests.support.released.stored import RELEASES
from veltrix.app.data_directory import DataDirectory


async def _usable(cluster: Cluster) -> bool:
    rows = await cluster.sql("SELECT topic_id LIKE 'moving:%' FROM ledger.partitions")
    return bool(rows) and not any(moving for (moving,) in rows)


async def test_a_killed_move_leaves_one_place_that_works(
    cluster: Cluster, tmp_path: Path, full: bool
) -> None:
    """Never both. Where neither works, the old place names the command that completes the move."""
    data = DataDirectory(tmp_path / "old", tmp_path / "old" / "master.key")
    data.path.mkdir()
    RELEASES[-1].unpack_embedded(data.path)

    async def move(die_at: int = 0) -> Ended:
        own = ("move", "--data", data.path, "--config", cluster.file)
        return await asyncio.to_thread(lambda: veltrix(tmp_path, *own, die_at=die_at))

    number = 0
    while True:  # each move goes on where the last one was killed
        number += 1 if full else random.Random(number).randint(20, 60)
        ended = await move(number)
        old, new = data.moved is None, await _usable(cluster)
        assert not (old and new), f"killed before change {number}: both can be used"
        if ended.code != KILLED:
            break
        if not old and not new:
            refused = await asyncio.to_thread(veltrix, tmp_path, "serve", "--data", data.path)
            assert f"veltrix move --data {data.path} --config {cluster.file}" in refused.said
    assert ended.code == 0, ended.said
    assert (old, new) == (False, True)
    again = await move()
    assert (again.code, "was moved into this cluster before" in again.said) == (0, True), again.said
