"""Waits, after the faults have ended, until a simulated cluster has nothing left to do."""

from __future__ import annotations

import asyncio
from typing import Any, Final

from veltrix.lab.simulator.cluster import Cluster

CONVERGENCE_TIMEOUT_S: Final = 900.0
"""After healing, everything must be complete within this simulated time. A mail's lease and retries need most
of it."""
POLL_INTERVAL_S: Final = 0.25


def advance_mail_retries(cluster: Cluster) -> None:
    """Bring mail retries forward, as an operator would: after five failures, the backoff is an hour."""
    notices: Any = cluster.engines.notices
    notices.make_due_by(cluster.clock.now_ms() + round(CONVERGENCE_TIMEOUT_S / 2 * 1000))


async def await_convergence(cluster: Cluster) -> list[str]:
    """Wait until all work is done, including the next day's checks. Return a violation on timeout."""
    pending = await _await_work(cluster)
    # `shop` holds the payment provider and the shared stores, in runs with online payments.
    if not pending and cluster.shop is not None and await cluster.shop.skip_a_day(cluster.clock.now_ms()):
        pending = await _await_work(cluster)
    if pending:
        return [f"not converged {CONVERGENCE_TIMEOUT_S:.0f} simulated seconds after calm: {pending}"]
    return []


async def _await_work(cluster: Cluster) -> str:
    """Wait until no work is pending. On timeout, return a description of what is left."""
    deadline_s = cluster.loop.time() + CONVERGENCE_TIMEOUT_S
    while True:
        pending = await _work_in_partitions(cluster) or await _other_work(cluster)
        if not pending or cluster.loop.time() >= deadline_s:
            return pending
        await asyncio.sleep(POLL_INTERVAL_S)


async def _work_in_partitions(cluster: Cluster) -> str:
    """Describe unfinished work on the log's commands and the resulting facts, or return "" if there is
    none.
    """
    engines = cluster.engines
    for partition in range(cluster.partitions):
        _, end = await engines.log.bounds(partition)
        head = await engines.ledger.head(partition)
        if head is None or head.next_offset < end:
            return "undecided commands"
        if head.relayed_seq < head.next_seq - 1:
            return "unpublished facts"
        if await engines.notices.position(partition) < head.next_seq - 1:
            return "unplanned notices"
    return ""


async def _other_work(cluster: Cluster) -> str:
    """Describe unfinished mail, payment or draw work, or return "" if there is none."""
    notices: Any = cluster.engines.notices
    ledger = cluster.engines.ledger
    if notices.open or await cluster.notification_settings.actions((await notices.progress()).seq, limit=1):
        return "unsent mails"
    if cluster.mail_provider is not None and cluster.mail_provider.reports_pending:
        return "bounces on their way"
    if cluster.shop is not None:  # the run includes online payments
        for number, stored in ledger._tables.partitions.items():
            if not await cluster.shop.has_journal_of(number, stored.facts):
                return "missing journal rows"
            if not await cluster.shop.has_reacted_to(number, len(stored.facts)):
                return "facts without their reactions"
        if await cluster.shop.has_due_jobs(cluster.clock.now_ms(), ledger):
            return "due jobs"
        if not await cluster.shop.is_settled(cluster.clock.now_ms(), cluster.registrations):
            return "due payments or records"
    return "pending draws" if await ledger.pending_draws() else ""
