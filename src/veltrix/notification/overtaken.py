"""Tells whether a mail that was held is outdated, because a later one was sent meanwhile."""

from __future__ import annotations

from typing import Final

from veltrix.domain.notices import NoticeKind
from veltrix.ports.notification.notices import HELD, HELD_UNKNOWN, Claimed, Notice, Notices, NoticeStatus

_OWN_TOPICS: Final = frozenset(
    {
        NoticeKind.INVOICE,
        NoticeKind.EVENT_CHANGED,
        NoticeKind.DRAW_MOVED,
        NoticeKind.REMINDER,
        NoticeKind.MESSAGE,
    }
)
"""These neither replace a mail about the state of a registration, nor are they replaced by one."""
_ABOUT_ONE_DAY: Final = frozenset({NoticeKind.DAY_MOVED, NoticeKind.DAY_CANCELLED})
"""A later one may be about another day."""


async def is_overtaken(notices: Notices, claimed: Claimed) -> bool:
    notice = claimed.notice
    if claimed.fence <= 1 or notice.to_endpoint or not notice.registration:  # a release raises the fence
        return False
    if notice.kind in _ABOUT_ONE_DAY:
        return False
    history = await notices.of_registration(notice.registration)
    was_held = any(other.id == notice.id and detail in (HELD, HELD_UNKNOWN) for other, *_, detail in history)
    return was_held and any(
        status is NoticeStatus.ACCEPTED
        and other.created_ms > notice.created_ms
        and _topic(other) == _topic(notice)
        for other, status, *_ in history
    )


def _topic(notice: Notice) -> tuple[str, str, str]:
    return (
        notice.recipient,
        notice.channel,
        notice.kind if notice.kind in _OWN_TOPICS | _ABOUT_ONE_DAY else "",
    )
