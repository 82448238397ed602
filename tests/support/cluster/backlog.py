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
from veltrix.features.journal.conversion import concerns_journal
from veltrix.formats.encoding.wire import decode_fact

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
# The organizer's facts that the accounting journal has not processed yet.
_FACTS_AFTER_JOURNAL = """
    SELECT data FROM ledger.decisions decision
    LEFT JOIN registration.journal_cursors stored USING (partition)
    JOIN ledger.facts fact ON fact.partition = decision.partition
        AND fact.seq BETWEEN first_seq AND first_seq + decision.facts - 1
    WHERE organizer = $1 AND fact.seq > coalesce(stored.seq, 0)
"""
_DONE = """
    SELECT (SELECT count(*) FROM ledger.decisions WHERE organizer = $1 AND facts > 0 AND original IS NULL)
        + (SELECT count(*) FROM notification.notices WHERE organizer = $1)
"""


@dataclass(frozen=True)
class Backlog:
    """A snapshot of progress. `waiting` names pending work, and `done` counts accepted commands and mails."""

    waiting: tuple[str, ...]
    done: int


async def read_backlog(database: asyncpg.Pool, organizer: str) -> Backlog:
    """Read the backlog in one transaction, so that work that moves between tables is not missed."""
    horizon_ms = round((time.time() + HORIZON_S) * 1000)
    async with database.acquire() as connection, connection.transaction(isolation="repeatable_read"):
        waiting = [name for (name,) in await connection.fetch(_WAITING, organizer, horizon_ms)]
        facts = [decode_fact(data) for (data,) in await connection.fetch(_FACTS_AFTER_JOURNAL, organizer)]
        waiting += [f"the journal rows of {fact.fact.kind}" for fact in facts if concerns_journal(fact.fact)]
        return Backlog(tuple(waiting), await connection.fetchval(_DONE, organizer))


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
