"""Reconciles database files that were restored from different points in time.

The log holds commands, the ledger their results (numbered facts), the vault encryption keys, and `notices.db`
the mails and webhooks planned for facts and admin actions. Admin actions, such as resending tickets, are
stored in the table `orders`. The caller must have exclusive write access to the directory.
"""

from __future__ import annotations

import secrets
from contextlib import closing
from itertools import count
from pathlib import Path

from veltrix.adapters.sqlite import log, notice_schema, schema
from veltrix.adapters.sqlite.database import connect_existing, query_file, single_row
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
    # The first free name of ".replaced", ".replaced1", ".replaced2" and so on.
    names = (f"{path.name}.replaced{number or ''}" for number in count())
    name = next(name for name in names if not path.with_name(name).exists())
    for suffix in ("-shm", "-wal", ""):
        file = path.with_name(path.name + suffix)
        if file.exists():
            file.rename(path.with_name(name + suffix))


def is_ledger_ahead(directory: Path) -> bool:
    """Return whether the ledger has results of commands that are missing from the log."""
    identity = single_row(directory / "log.db", "identity")
    if identity is None:
        return False
    # The topic id identifies this log. A log that replaced a lost one has a higher generation and offsets.
    topic_id, _, generation = identity
    heads_query = "SELECT partition, next_offset, topic_id FROM partitions"
    heads = query_file(directory / "ledger.db", schema.KIND, "partitions", heads_query)
    for partition, next_offset, ledger_topic_id in heads:
        last_decided = next_offset - first_offset(generation) - 1
        if ledger_topic_id != topic_id or last_decided < 0:
            continue
        # A record's id has the partition in its high bits, and the offset in its low 48 bits.
        query = f"SELECT 1 FROM records WHERE id = {partition << 48 | last_decided}"
        if not query_file(directory / "log.db", log.KIND, "records", query):
            return True
    return False


def planned_seqs(directory: Path) -> dict[int, int]:
    """Return the number of the last fact whose notices are planned, by partition."""
    query = "SELECT partition, seq FROM positions"
    return dict(query_file(directory / "notices.db", notice_schema.KIND, "positions", query))


def skip_key_ids(directory: Path) -> None:
    """Advance the vault's key ids far past any that were lost in the restore.

    It inserts a destroyed key (all zeros) with a high number, after which new keys are numbered. The distance
    is random, because a backup can be restored twice.
    """
    distance = limits.RESTORE_SKIPPED_KEYS + secrets.randbelow(1_000 * limits.RESTORE_SKIPPED_KEYS)
    with closing(connect_existing(directory / "vault.db")) as connection:
        connection.execute(
            "INSERT INTO keys SELECT number + ?, zeroblob(length(cell)) FROM keys "
            "ORDER BY number DESC LIMIT 1",
            (distance,),
        )


def align_notices(directory: Path, *, is_outdated: bool) -> None:
    """Delete the notices whose facts or admin actions were lost in the restore.

    The lost sequence numbers will be reused, and new notices would otherwise be dropped as duplicates. If
    `notices.db` is older than the other files (`is_outdated`), all existing admin actions are marked as
    processed, because their mails were already sent.
    """
    actions = query_file(
        directory / "outreach.db", OutreachFile.kind, "orders", "SELECT max(seq) FROM orders"
    )
    max_action_seq = actions[0][0] if actions else None
    last_action_seq = max_action_seq or 0
    heads_query = "SELECT partition, next_seq - 1 FROM partitions"
    last_seqs = dict(query_file(directory / "ledger.db", schema.KIND, "partitions", heads_query))
    # Notices of admin actions use pseudo-partitions, and are numbered by their action. An action that resends
    # tickets has a range of `TICKET_RESEND_ORDERS_MAX` numbers.
    last_seqs[ACTION_PARTITION] = last_seqs[MESSAGE_PARTITION] = last_action_seq
    last_seqs[TICKETS_PARTITION] = (last_action_seq + 1) * limits.TICKET_RESEND_ORDERS_MAX - 1
    after_last_seq = "WHERE partition = ?1 AND seq > ?2"
    with closing(connect_existing(directory / "notices.db")) as connection:
        connection.execute("BEGIN IMMEDIATE")
        for (partition,) in connection.execute("SELECT DISTINCT partition FROM notices").fetchall():
            # Further pseudo-partitions, such as those of reminders, follow the partition of their fact.
            if (origin := fact_partition_of(partition)) in last_seqs:
                last_seqs[partition] = last_seqs[origin]
        # `place` is a notice's row number. `jobs` are mailings to a whole event. `positions` says up to which
        # fact notices are planned, and `holds` up to which fact they wait for an operator.
        for statement in (
            f"DELETE FROM attempts WHERE place IN (SELECT place FROM notices {after_last_seq})",
            f"DELETE FROM recipients WHERE (recipient, place) IN "
            f"(SELECT recipient, place FROM notices {after_last_seq})",
            f"DELETE FROM notices {after_last_seq}",
            f"DELETE FROM jobs {after_last_seq}",
            f"UPDATE positions SET seq = ?2 {after_last_seq}",
            f"UPDATE holds SET seq = ?2 {after_last_seq}",
        ):
            connection.executemany(statement, last_seqs.items())
        # `listed` holds the row number of the last notice that is indexed in `recipients`.
        connection.execute(
            "UPDATE listed SET place = min(place, (SELECT coalesce(max(place), 0) FROM notices))"
        )
        connection.execute(
            "UPDATE progress SET seq = ?1, place = 0 WHERE seq > ?1 OR ?2", (last_action_seq, is_outdated)
        )
        connection.execute("COMMIT")
