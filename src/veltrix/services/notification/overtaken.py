"""Detects mails that became outdated while they waited for a retry, the budget or an operator's decision.

Such a mail is "overtaken" if its recipient has since been sent a newer mail that supersedes it.
"""

from __future__ import annotations

from typing import Final

from veltrix.domain.mail.kinds import NoticeKind, spec_of
from veltrix.domain.mail.spec import Source, Topic
from veltrix.domain.orders.registration import RegistrationStatus
from veltrix.ports.notification.notices import (
    HELD,
    HELD_UNKNOWN,
    ClaimedNotice,
    Notices,
    NoticeStatus,
)

_EVENT_CHANGE_KINDS: Final = (
    NoticeKind.EVENT_CHANGED,
    NoticeKind.EVENT_CANCELLED,
    NoticeKind.DAY_MOVED,
    NoticeKind.DAY_CANCELLED,
    NoticeKind.SLOT_MOVED,
)


async def is_overtaken(notices: Notices, claimed: ClaimedNotice) -> bool:
    """Return whether the mail has waited, and a newer mail that supersedes it has been delivered."""
    notice = claimed.notice
    # Each claim and each release increments the fencing token, so a token of 1 means that neither preceded.
    is_first_claim = claimed.fence <= 1
    if notice.to_endpoint or not notice.registration:
        return False
    # An organizer's message is checked even on its first claim, as it may have waited before it was queued.
    if is_first_claim and notice.kind != NoticeKind.MESSAGE:
        return False
    history = await notices.of_registration(notice.registration)
    # The detail says why the mail has waited. A mail that is sent again on request has none.
    reason = next(detail for other, *_, detail in history if other.id == notice.id)
    was_held = reason in (HELD, HELD_UNKNOWN)
    if not (is_first_claim or reason):
        return False
    for other, status, *_ in history:
        is_newer_delivery = status is NoticeStatus.ACCEPTED and other.created_ms > notice.created_ms
        if not is_newer_delivery or (other.recipient, other.channel) != (notice.recipient, notice.channel):
            continue
        if _contradicts(other.kind, notice.kind) or (was_held and _has_same_topic(other.kind, notice.kind)):
            return True
    return False


def _contradicts(later_kind: str, earlier_kind: str) -> bool:
    """Return whether the later mail has ended the tickets, or the status, that the earlier mail shows."""
    later, earlier = spec_of(later_kind), spec_of(earlier_kind)
    if earlier_kind == NoticeKind.MESSAGE:  # its free text may name any time or place
        return later_kind in _EVENT_CHANGE_KINDS or later.ends_participation
    if later.ends_participation or later_kind == NoticeKind.EVENT_CANCELLED:
        # Only False says that the earlier mail shows valid tickets. None leaves that to the registration.
        return earlier.layout.ended is False
    # A confirmation's tickets stay valid while an addition to the order awaits its payment.
    is_provisional = earlier.status not in (None, RegistrationStatus.CONFIRMED)
    return is_provisional and later.source is Source.FACT and later.status not in (None, earlier.status)


def _has_same_topic(later_kind: str, earlier_kind: str) -> bool:
    topic = spec_of(earlier_kind).topic
    if topic is Topic.SAME_KIND:
        return later_kind == earlier_kind
    later_topic = spec_of(later_kind).topic
    return topic is Topic.REGISTRATION and later_topic is Topic.REGISTRATION
