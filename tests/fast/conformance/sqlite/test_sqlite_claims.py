"""Tests that the work of a claim in SQLite does not grow with the number of waiting mails."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

from tests.support.conformance.notice_examples import LEASE_MS, enqueue_notices, mails
from veltrix.adapters.sqlite import SqliteNotices


async def instructions_of_a_claim(path: Path, backlog: int) -> int:
    """Each order has a cancellation and a refund that waits for it. Other mails are not due yet."""
    store = await SqliteNotices.open(path, synchronous="OFF")
    cancellations = mails("acme", "event_cancelled", backlog)
    refunds = [replace(mail, id=f"{mail.id}+", partition=1, kind="refunded") for mail in cancellations]
    await enqueue_notices(store, *cancellations, *refunds, *mails("acme", "held", backlog, created_ms=9_000))
    instructions: list[None] = []
    store._writer.connection.set_progress_handler(lambda: instructions.append(None), 1)
    claimed = await store.claim(now_ms=100, limit=8, lease_ms=LEASE_MS)
    count = len(instructions)
    await store.close()
    assert [claim.notice for claim in claimed] == cancellations[:8]
    return count


async def test_claim_does_the_same_work_with_a_hundred_times_the_backlog(tmp_path: Path):
    """This also fails if the index `notices_by_lane` differs from the expression in `claims.py`."""
    short = await instructions_of_a_claim(tmp_path / "short.db", 20)
    assert 0 < await instructions_of_a_claim(tmp_path / "long.db", 2_000) <= 1.1 * short
