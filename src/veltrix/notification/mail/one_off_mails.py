"""Mails that registration wrote: test mails, which organizers send to themselves, mails to sign in, and
those that people ask for on a page."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.notices import EVENT_INVITATION
from veltrix.encoding.encryption import DecryptionError, decrypt_secret
from veltrix.formatting.email_addresses import mailable_email
from veltrix.notification.sender import NoMessage
from veltrix.ports.notification.admin_actions import TEST_MAIL, AdminAction, AdminActionKind, one_off_mail_id
from veltrix.ports.notification.channel import Mail
from veltrix.ports.notification.notice_partitions import ACTION_PARTITION
from veltrix.ports.notification.notices import INVITATION, SIGN_IN, TRANSACTIONAL, Notice, NoticeStatus
from veltrix.ports.notification.settings import NotificationSettingsStore

UNREADABLE: Final = NoMessage(NoticeStatus.DEAD, "the stored mail cannot be decrypted")
_decoder = msgspec.msgpack.Decoder(tuple[str, bytes])


def is_test_mail(notice: Notice) -> bool:
    """Whether registration wrote the mail of a notice."""
    return notice.partition == ACTION_PARTITION and notice.kind in (
        TEST_MAIL,
        SIGN_IN,
        INVITATION,
        TRANSACTIONAL,
        EVENT_INVITATION,
    )


def notice_for_test_mail(action: AdminAction, channel: str) -> Notice:
    """The notice of a test mail. Its `seq` is the action's, which holds the encrypted mail.

    The action's target is the kind of another mail. A mail to sign in is useless when its link has expired.
    """
    return Notice(
        id=one_off_mail_id(action.seq, channel),
        organizer=action.organizer,
        event="",
        partition=ACTION_PARTITION,
        seq=action.seq,
        kind=action.target or TEST_MAIL,
        registration="",
        recipient=TEST_MAIL,
        channel=channel,
        key_id="",
        created_ms=action.created_ms,
        expires_ms=action.created_ms + limits.SIGN_IN_LINK_S * 1000 if action.target == SIGN_IN else None,
        thread="" if action.wanted is None else action.wanted.registration or "",
    )


async def ids_of_erased_mails(
    notification_settings: NotificationSettingsStore, organizer: str, channels: Sequence[str]
) -> list[str]:
    """The ids of the notices of an organizer's test mails whose content was deleted because it named somebody
    who was erased. Raises the port's errors."""
    found: list[str] = []
    at = 0
    while page := await notification_settings.actions(at, limits.ACTION_PAGE):
        at = page[-1].seq
        for action in page:
            theirs = action.kind is AdminActionKind.DIRECT_MAIL and action.organizer == organizer
            if theirs and not action.payload:
                found += [one_off_mail_id(action.seq, channel) for channel in channels]
    return found


async def open_test_mail(
    notification_settings: NotificationSettingsStore, secret_key: bytes, notice: Notice, sender: str
) -> Mail | NoMessage:
    """Decrypt the mail of a notice, or say why there is none. Raises the port's errors."""
    actions = await notification_settings.actions(notice.seq - 1, 1)
    if not actions or actions[0].seq != notice.seq or actions[0].kind is not AdminActionKind.DIRECT_MAIL:
        return UNREADABLE
    if not actions[0].payload:
        return NoMessage(NoticeStatus.SUPPRESSED, "it was withdrawn, or the person was erased")
    try:
        opened = decrypt_secret(actions[0].payload, secret_key, notice.organizer, AdminActionKind.DIRECT_MAIL)
        recipient, content = _decoder.decode(opened)
    except (DecryptionError, msgspec.DecodeError):
        return UNREADABLE
    # Actions of release 0.1 hold the address as it was typed.
    return Mail(notice.id, sender, mailable_email(recipient) or recipient, content)
