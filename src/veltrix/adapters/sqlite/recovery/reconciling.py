"""Reconciles database files restored from different points in time. Requires exclusive write access."""

from __future__ import annotations

import secrets
from contextlib import closing
from itertools import count
from pathlib import Path

from veltrix.adapters.sqlite import log, schema
from veltrix.adapters.sqlite.database import connect_existing, rows_of, single_row
from veltrix.adapters.sqlite.tables import OutreachFile
from veltrix.domain import limits
from veltrix.domain.identifiers import first_offset
from veltrix.ports.notification.notice_partitions import (
    ACTION_PARTITION,
    MESSAGE_PARTITION,
    TICKETS_PARTITION,
    fact_partition_of,
)


def set_aside(path: Path) -> None:
    """Rename a database and its WAL, so that another can take its place."""
    names = (f"{path.name}.replaced{number or ''}" for number in count())
    name = next(name for name in names if not path.with_name(name).exists())
    for suffix in ("-shm", "-wal", ""):
        if (file := path.with_name(path.name + suffix)).exists():
            file.rename(path.with_name(name + suffix))


def is_ledger_ahead(directory: Path) -> bool:
    """Whether the ledger has decided commands that its log lacks."""
    if (identity := single_row(directory / "log.db", "identity")) is None:
        return False
    topic_id, _, generation = identity
    heads = "SELECT partition, next_offset, topic_id FROM partitions"
    for partition, next_offset, bound_to in rows_of(
        directory / "ledger.db", schema.KIND, "partitions", heads
    ):
        last = next_offset - first_offset(generation) - 1
        query = f"SELECT 1 FROM records WHERE id = {partition << 48 | last}"
        if (
            bound_to == topic_id
            and last >= 0
            and not rows_of(directory / "log.db", log.KIND, "records", query)
        ):
            return True
    return False


def skip_key_ids(directory: Path) -> None:
    """Advance the vault's key ids far past any that were lost in the restore.

    The distance is random, because a backup can be restored twice.
    """
    distance = limits.RESTORE_SKIPPED_KEYS + secrets.randbelow(1_000 * limits.RESTORE_SKIPPED_KEYS)
    with closing(connect_existing(directory / "vault.db")) as connection:
        connection.execute(
            "INSERT INTO keys SELECT number + ?, zeroblob(length(cell)) FROM keys "
            "ORDER BY number DESC LIMIT 1",
            (distance,),
        )


def align_notices(directory: Path, *, is_outdated: bool) -> None:
    """Delete the notices of lost facts and admin actions, which would suppress new ones with their numbers.

    An outdated file skips the admin actions that it does not know, because their mails were sent.
    """
    actions = rows_of(directory / "outreach.db", OutreachFile.kind, "orders", "SELECT max(seq) FROM orders")
    action = (actions and actions[0][0]) or 0
    heads = "SELECT partition, next_seq - 1 FROM partitions"
    ends = dict(rows_of(directory / "ledger.db", schema.KIND, "partitions", heads))
    ends[ACTION_PARTITION] = ends[MESSAGE_PARTITION] = action
    ends[TICKETS_PARTITION] = (action + 1) * limits.TICKETS_AGAIN_MAX - 1
    beyond = "WHERE partition = ?1 AND seq > ?2"
    with closing(connect_existing(directory / "notices.db")) as connection:
        connection.execute("BEGIN IMMEDIATE")
        for (partition,) in connection.execute("SELECT DISTINCT partition FROM notices").fetchall():
            if (origin := fact_partition_of(partition)) in ends:
                ends[partition] = ends[origin]
        for statement in (
            f"DELETE FROM attempts WHERE place IN (SELECT place FROM notices {beyond})",
            f"DELETE FROM recipients WHERE (recipient, place) IN "
            f"(SELECT recipient, place FROM notices {beyond})",
            f"DELETE FROM notices {beyond}",
            f"DELETE FROM jobs {beyond}",
            f"UPDATE positions SET seq = ?2 {beyond}",
            f"UPDATE holds SET seq = ?2 {beyond}",
        ):
            connection.executemany(statement, ends.items())
        connection.execute(
            "UPDATE listed SET place = min(place, (SELECT coalesce(max(place), 0) FROM notices))"
        )
        connection.execute(
            "UPDATE progress SET seq = ?1, place = 0 WHERE seq > ?1 OR ?2", (action, is_outdated)
        )
        connection.execute("COMMIT")
