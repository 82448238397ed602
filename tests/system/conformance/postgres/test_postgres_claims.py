"""Tests claims of notices on a real PostgreSQL server: their work, and concurrent claims."""

from __future__ import annotations

import asyncio
import math
from collections.abc import AsyncIterator, Iterable
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from tests.support.conformance.notice_examples import LEASE_MS, attempt_result, enqueue_notices, mails
from tests.support.conformance.on_postgres import ClosingNotices, open_pool
from tests.support.conformance.postgres_faults import superuser
from tests.support.engines import PostgresServer
from veltrix.adapters.postgres.connections import Connection
from veltrix.adapters.postgres.notices import (
    NOTICE_LISTING_ENTRIES_MAX,
    NOTICE_LISTING_REUSE_MS,
    PostgresNotices,
)
from veltrix.adapters.postgres.roles import NOTIFICATION
from veltrix.ports.notification.notices import ClaimedNotice, NoticeStatus

ROWS_READ = (
    "SELECT notification.entries_read() + pg_stat_get_xact_tuples_returned('notification.notices'::regclass)"
)
SHORT_SCAN = 100
"""The most rows and index entries that a claim of eight mails may read."""


class CountingNotices(ClosingNotices):
    """A store that counts the rows and index entries that its last claim has read."""

    rows_read = 0

    async def claim(self, *arguments: Any) -> list[ClaimedNotice]:
        self.rows_read = 0
        return await super().claim(*arguments)

    async def _write(self, query: str, values: Iterable[Any]) -> list[Any]:
        async def counted(connection: Connection) -> list[Any]:
            async with connection.transaction():
                before = await connection.fetchval(ROWS_READ)
                rows = await connection.fetch(query, *values)
                self.rows_read += await connection.fetchval(ROWS_READ) - before
                return rows

        return await self._postgres.write(counted)


@pytest.fixture
async def store(postgres_server: PostgresServer, tmp_path: Path) -> AsyncIterator[CountingNotices]:
    store = CountingNotices(await open_pool(tmp_path, postgres_server, NOTIFICATION))
    yield store
    await store.close()


async def accept(store: CountingNotices, claimed: list[ClaimedNotice]) -> None:
    await store.finish([attempt_result(claim, NoticeStatus.ACCEPTED) for claim in claimed])


@pytest.mark.parametrize("statistics", ["none", "one pending mail", "only sent mails"])
async def test_claim_is_a_short_scan_with_plans_from_an_almost_empty_table(
    store: CountingNotices, postgres_server: PostgresServer, monkeypatch, statistics
):
    """Each order has a cancellation and a refund that waits for it. Other mails are not due yet."""
    monkeypatch.setattr("veltrix.adapters.postgres.server.SLOW_CALL_S", math.inf)
    async with superuser(postgres_server) as admin:
        if statistics == "only sent mails":
            await enqueue_notices(store, *mails("earlier", "confirmed", 1_000))
            await admin.execute("""
                UPDATE notification.notices SET status = 'attempting';
                UPDATE notification.notices SET status = 'accepted', due_ms = NULL;
                ANALYZE notification.notices; TRUNCATE notification.notices
            """)
        await enqueue_notices(store, *mails("first", "confirmed", 1))
        if statistics == "one pending mail":
            await admin.execute("ANALYZE notification.notices")
    await accept(store, await store.claim(100, 8, LEASE_MS))
    cancellations = mails("acme", "event_cancelled", 1_000)
    refunds = [replace(mail, id=f"{mail.id}+", partition=1, kind="refunded") for mail in cancellations]
    await enqueue_notices(store, *cancellations, *refunds, *mails("acme", "held", 1_000, created_ms=9_000))
    assert [claim.notice for claim in await store.claim(100, 8, LEASE_MS)] == cancellations[:8]
    assert 0 < store.rows_read <= SHORT_SCAN


async def test_claims_share_one_pass_over_the_sent_mails_that_a_snapshot_keeps(
    store: CountingNotices, postgres_server: PostgresServer
):
    sent_count = NOTICE_LISTING_ENTRIES_MAX
    backlog = mails("acme", "event_cancelled", sent_count + 500)
    (ticket,) = mails("other", "confirmed", 1)
    await enqueue_notices(store, *backlog)
    async with superuser(postgres_server) as audit, audit.transaction(isolation="repeatable_read"):
        await audit.execute("SELECT FROM ledger.partitions")
        for _ in range(10):
            await accept(store, await store.claim(100, sent_count // 10, LEASE_MS))
        now_ms = 2 * LEASE_MS  # the ended leases are in the way too
        claimed = await store.claim(now_ms, 8, LEASE_MS)
        assert store.rows_read > sent_count
        for _ in range(20):
            claimed += await store.claim(now_ms, 8, LEASE_MS)
            assert store.rows_read <= SHORT_SCAN
        assert [claim.notice for claim in claimed] == backlog[sent_count : sent_count + 21 * 8]
        await enqueue_notices(store, ticket)
        (claim,) = await store.claim(now_ms + NOTICE_LISTING_REUSE_MS, 1, LEASE_MS)
        assert claim.notice == ticket


async def test_two_dispatchers_send_each_mail_once_and_in_sequence(store: CountingNotices):
    changes = [*mails("acme", "event_changed", 40), *mails("other", "event_changed", 40)]
    tickets = [replace(mail, id=f"{mail.id}+", partition=1, kind="promoted") for mail in changes[::-2]]
    await enqueue_notices(store, *changes, *tickets)
    sent: list[str] = []
    other = PostgresNotices(store._postgres)

    async def dispatch(claimed: list[ClaimedNotice]) -> None:
        sent.extend(claim.notice.id for claim in claimed)
        await accept(store, claimed)

    while any(claims := await asyncio.gather(other.claim(100, 4, LEASE_MS), store.claim(100, 4, LEASE_MS))):
        assert all(claims) or sent, "both dispatchers get mails"
        await asyncio.gather(*map(dispatch, claims))
    assert sorted(sent) == sorted(mail.id for mail in (*changes, *tickets))
    assert all(sent.index(ticket.id.removesuffix("+")) < sent.index(ticket.id) for ticket in tickets)
    assert await store.counts() == dict.fromkeys(NoticeStatus, 0) | {NoticeStatus.ACCEPTED: len(sent)}
