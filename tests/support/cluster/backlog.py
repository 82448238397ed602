"""Reads an organizer's pending background work (jobs, mails, accounting journal rows) from a cluster's
database.

Work that a dead process had claimed stays in the backlog until its lease expires and another process
completes it. In the queries, a decision is the stored outcome of a command.
"""

from __future__ import annotations

import time
from dataclasses import dataclass

import asyncpg

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.features.invoices.reconciler import _subject_of as registration_to_invoice
from veltrix.features.journal.conversion import concerns_journal
from veltrix.features.payments.online.reactions import _registration_to_check as registration_to_refund
from veltrix.formats.encoding.wire import decode_fact
from veltrix.foundation.jobs.reactions import ReactionName
from veltrix.foundation.records.store import RecordStore
from veltrix.ports.documents import Document
from veltrix.ports.journal import Cursor

HORIZON_S = 2 * limits.INVOICE_DEBOUNCE_S
"""How far ahead scheduled work counts as pending.

This covers leases, retries and invoice delays, but not reminders or polls of open checkouts.
"""

# The number of the organizer's last fact in each partition. `original` is set if a command is a duplicate.
_LAST_FACTS = """
    SELECT partition, max(first_seq + facts - 1) AS seq FROM ledger.decisions
    WHERE organizer = $1 AND facts > 0 AND original IS NULL GROUP BY partition
"""
_WAITING = f"""
    SELECT 'the record ' || kind || ' ' || id FROM registration.documents
    WHERE organizer = $1 AND due_ms BETWEEN 1 AND $2
        AND kind NOT IN ('payment_account', 'series', 'task_review', 'unresolved_refund')
    UNION ALL SELECT 'the first job of the series ' || id FROM registration.documents
    WHERE organizer = $1 AND kind = 'series'
        AND NOT EXISTS (SELECT FROM registration.documents WHERE organizer = $1 AND kind = 'job')
    UNION ALL SELECT 'the mail ' || kind || ', ' || status FROM notification.notices
    WHERE organizer = $1 AND status IN ('pending', 'attempting', 'unknown') AND coalesce(due_ms, 0) <= $2
    UNION ALL SELECT 'the mails ' || kind FROM notification.jobs WHERE organizer = $1
    UNION ALL SELECT 'the action ' || kind FROM outreach.orders
    WHERE organizer = $1 AND seq > (SELECT seq FROM notification.progress)
    UNION ALL SELECT 'the notices of partition ' || partition
    FROM ({_LAST_FACTS}) last LEFT JOIN notification.positions planned USING (partition)
    WHERE coalesce(planned.seq, 0) < last.seq
"""
"""A query that describes each piece of work of organizer $1 that is due by time $2.

It skips payment accounts and unresolved refunds, which are always marked as due so that they can be listed,
and series and task reviews, which only wait for a routine check. A record with `due_ms` 0 is not scheduled.
`outreach.orders` is the queue of actions for the notification service, such as sending a prepared mail.
"""
_FACTS = """
    SELECT data FROM ledger.decisions decision JOIN ledger.facts fact ON fact.partition = decision.partition
        AND fact.seq BETWEEN first_seq AND first_seq + decision.facts - 1
    WHERE organizer = $1
"""
_READERS = {
    "journal": lambda numbered: concerns_journal(numbered.fact),
    ReactionName.REFUNDS: registration_to_refund,
    ReactionName.INVOICES: registration_to_invoice,
}
"""The readers of facts that handle money, each with the test of whether it must handle a fact."""
_DONE = """
    SELECT (SELECT count(*) FROM ledger.decisions WHERE organizer = $1 AND facts > 0 AND original IS NULL)
        + (SELECT count(*) FROM notification.notices WHERE organizer = $1)
"""


@dataclass(frozen=True)
class Backlog:
    """A snapshot of progress. `waiting` names pending work, and `done` counts accepted commands and mails."""

    waiting: tuple[str, ...]
    done: int


async def read_backlog(database: asyncpg.Pool, signer: Signer, organizer: str) -> Backlog:
    """Read the backlog in one transaction, so that work that moves between tables is not missed."""
    horizon_ms = round((time.time() + HORIZON_S) * 1000)
    async with database.acquire() as connection, connection.transaction(isolation="repeatable_read"):
        waiting = [name for (name,) in await connection.fetch(_WAITING, organizer, horizon_ms)]
        cursors = await _read_cursors(connection, signer)
        waiting += [
            f"the fact {numbered.fact.kind} for the {reader}"
            for numbered in [decode_fact(data) for (data,) in await connection.fetch(_FACTS, organizer)]
            for reader, is_relevant in _READERS.items()
            if numbered.seq > cursors.get(f"{reader}/{numbered.partition}", 0) and is_relevant(numbered)
        ]
        return Backlog(tuple(waiting), await connection.fetchval(_DONE, organizer))


async def _read_cursors(connection: asyncpg.Connection, signer: Signer) -> dict[str, int]:
    """Return the number of the last handled fact by reader and partition, such as `refunds/3`."""
    records = RecordStore(None, signer, None, "reaction_cursor", Cursor)
    reactions = await connection.fetch(
        "SELECT organizer, kind, id, content, created_ms FROM registration.documents"
        " WHERE organizer = '' AND kind = $1",
        records.kind,
    )
    journal = await connection.fetch("SELECT 'journal/' || partition, seq FROM registration.journal_cursors")
    return dict(journal) | {row["id"]: records._decrypt(Document(*row)).value.seq for row in reactions}


async def claimed_jobs(database: asyncpg.Pool) -> list[tuple[str, str]]:
    """Return (organizer, job id) for each event job, such as a rebooking, that was just leased."""
    now_s = time.time()
    rows = await database.fetch(
        "SELECT organizer, id FROM registration.documents"
        " WHERE kind = 'job' AND event <> '' AND due_ms BETWEEN $1 AND $2",
        round((now_s + limits.JOB_LEASE_S - 1) * 1000),
        round((now_s + limits.JOB_LEASE_S + 1) * 1000),
    )
    return [tuple(row) for row in rows]
