"""Builders of notices (queued mails and webhooks) and delivery results, for tests of delivery stores.

A notice reports a fact, which is identified by its partition and sequence number (`seq`).
"""

from __future__ import annotations

from tests.support.conformance.adapters import NoticeStoreAdapter
from veltrix.domain.identifiers import notice_id
from veltrix.ports.notification.notices import (
    ClaimedNotice,
    ConcurrencyLimit,
    ConcurrencyLimits,
    Notice,
    NoticeStatus,
    PlannedNotices,
    Result,
)

LEASE_MS = 60_000
AMPLE_LIMITS = ConcurrencyLimits(ConcurrencyLimit(100))


def mail(seq: int, created_ms: int = 100, expires_ms: int | None = None) -> Notice:
    """Return a mail notice for fact `seq`. Each fact is about a different registration."""
    return Notice(
        notice_id(0, seq, "anna", "email"),
        "org",
        "evt",
        partition=0,
        seq=seq,
        kind="confirmed",
        registration=f"reg_{seq}",
        recipient="anna",
        channel="email",
        key_id="key",
        created_ms=created_ms,
        trace="",
        expires_ms=expires_ms,
    )


def webhook_notice(seq: int, endpoint: str = "ep_1", event: str = "evt", *, ordered: bool = False) -> Notice:
    """Return a webhook notice for fact `seq`."""
    return Notice(
        notice_id(0, seq, endpoint, "webhook"),
        "org",
        event,
        partition=0,
        seq=seq,
        kind="registration.confirmed",
        registration="reg_anna",
        recipient=endpoint,
        channel="webhook",
        key_id="",
        created_ms=100 + seq,
        trace="",
        expires_ms=None,
        ordered=ordered,
    )


def attempt_result(
    claimed: ClaimedNotice,
    status: NoticeStatus,
    at_ms: int = 500,
    next_ms: int | None = None,
    outcome: str = "",
) -> Result:
    """Return the result of an attempt to deliver a claimed notice."""
    # `fence` is the claim's fencing token, by which the store recognizes an outdated result.
    return Result(
        claimed.notice.id,
        claimed.fence,
        status,
        "said so",
        at_ms,
        next_ms,
        outcome,
        at_ms - 20,
        code=200,
        excerpt="hello",
    )


async def enqueue_notices(store: NoticeStoreAdapter, *notices: Notice) -> None:
    """Store the notices and advance partition 0 by one fact."""
    position = await store.position(0)
    await store.record(0, position, position + 1, PlannedNotices(list(notices)))
