"""Detects mails that became outdated while they were held back for an operator's decision.

Such a mail is "overtaken" if its recipient has since been sent a newer mail on the same topic.
"""

from __future__ import annotations

from veltrix.domain.mail.kinds import spec_of
from veltrix.domain.mail.spec import Topic
from veltrix.ports.notification.notices import (
    HELD,
    HELD_UNKNOWN,
    ClaimedNotice,
    Notice,
    Notices,
    NoticeStatus,
)


async def is_overtaken(notices: Notices, claimed: ClaimedNotice) -> bool:
    """Return whether the notice was held, and a newer notice on the same topic has been delivered."""
    notice = claimed.notice
    # Releasing a held notice increments its fencing token, so a token of 1 means that it was never held.
    if claimed.fence <= 1 or notice.to_endpoint or not notice.registration:
        return False
    if spec_of(notice.kind).topic is Topic.DAY_OR_SLOT:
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
    """Return the key shared by notices that supersede each other: recipient, channel and kind.

    All notices about the state of the registration share one topic, so their kind is left empty.
    """
    return (
        notice.recipient,
        notice.channel,
        "" if spec_of(notice.kind).topic is Topic.REGISTRATION else notice.kind,
    )
