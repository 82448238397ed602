"""Builders of notices (queued mails and webhooks) and results, for tests of notice stores."""

from __future__ import annotations

from veltrix.domain.identifiers import notice_id
from veltrix.ports.notification.channel import Sent
from veltrix.ports.notification.notices import (
    Claimed,
    Notice,
    Notices,
    NoticeStatus,
    Planned,
    Result,
)

LEASE_MS = 60_000
OUTCOMES = {
    NoticeStatus.ACCEPTED: Sent.ACCEPTED,
    NoticeStatus.PENDING: Sent.NOT_SENT,
    NoticeStatus.UNKNOWN: Sent.UNKNOWN,
}


def notice(seq: int, recipient: str = "anna", created_ms: int = 100, event: str = "evt") -> Notice:
    """Return a mail notice for fact `seq`. Each notice is about a different registration."""
    return Notice(
        notice_id(0, seq, recipient, "email"),
        "org",
        event,
        0,
        seq,
        "registration.confirmed",
        f"reg_{recipient}_{seq}",
        recipient,
        "email",
        "key",
        created_ms,
        "trace",
    )


def result(claimed: Claimed, status: NoticeStatus, next_ms: int | None = None, detail: str = "") -> Result:
    """Return the result of a delivery attempt that leaves the notice in `status`."""
    outcome = OUTCOMES.get(status, Sent.REFUSED)
    return Result(claimed.notice.id, claimed.fence, status, detail, 500, next_ms, outcome)


async def plan(store: Notices, *notices: Notice) -> None:
    """Store the notices and advance partition 0 by one fact."""
    position = await store.position(0)
    await store.record(0, position, position + 1, Planned(list(notices)))
