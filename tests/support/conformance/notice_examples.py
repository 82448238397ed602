"""Builders of notices (queued mails and webhooks) and results, for tests of notice stores.

A notice reports a fact, which is identified by its partition and sequence number (`seq`).
"""

from __future__ import annotations

from dataclasses import replace

from veltrix.domain.identifiers import notice_id
from veltrix.ports.notification.channel import SendOutcome
from veltrix.ports.notification.notices import (
    ClaimedNotice,
    Notice,
    Notices,
    NoticeStatus,
    PlannedNotices,
    Result,
)

LEASE_MS = 60_000
OUTCOMES = {
    NoticeStatus.ACCEPTED: SendOutcome.ACCEPTED,
    NoticeStatus.PENDING: SendOutcome.NOT_SENT,
    NoticeStatus.UNKNOWN: SendOutcome.UNKNOWN,
}


def notice(seq: int, recipient: str = "anna", created_ms: int = 100, event: str = "evt") -> Notice:
    """Return a mail notice for fact `seq`. Each notice is about a different registration."""
    return Notice(
        notice_id(0, seq, recipient, "email"),
        "org",
        event,
        partition=0,
        seq=seq,
        kind="registration.confirmed",
        registration=f"reg_{recipient}_{seq}",
        recipient=recipient,
        channel="email",
        key_id="key",
        created_ms=created_ms,
        trace="trace",
    )


def mails(organizer: str, kind: str, count: int, created_ms: int = 100) -> list[Notice]:
    """Return an organizer's mails of one kind, each to another person."""
    return [
        replace(notice(seq, f"{organizer}-{kind}-{seq}", created_ms), organizer=organizer, kind=kind)
        for seq in range(1, count + 1)
    ]


def attempt_result(
    claimed: ClaimedNotice, status: NoticeStatus, next_ms: int | None = None, detail: str = ""
) -> Result:
    """Return the result of a delivery attempt that leaves the notice in `status`."""
    outcome = OUTCOMES.get(status, SendOutcome.REFUSED)
    # `fence` is the claim's fencing token, by which the store recognizes an outdated result.
    return Result(
        claimed.notice.id, claimed.fence, status, detail, at_ms=500, next_ms=next_ms, outcome=outcome
    )


async def enqueue_notices(store: Notices, *notices: Notice) -> None:
    """Store the notices and advance partition 0 by one fact."""
    position = await store.position(0)
    await store.record(0, position, position + 1, PlannedNotices(list(notices)))
