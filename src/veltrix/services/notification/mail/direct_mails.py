"""Queues and decrypts direct mails, such as sign-in links, which arrive here already rendered.

The registration service stores a direct mail, encrypted, in an admin action (a numbered task for the
notification service). The notice, which is the mail's entry in the delivery queue, refers to that action.
"""

from __future__ import annotations

import re
from base64 import b64decode
from collections.abc import Sequence
from typing import Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.mail.kinds import NoticeKind, spec_of
from veltrix.formats.encoding.encryption import DecryptionError, decrypt_secret
from veltrix.formats.formatting.email_addresses import mailable_email
from veltrix.ports.notification.admin_actions import (
    DIRECT_RECIPIENT,
    AdminAction,
    AdminActionKind,
    direct_mail_id,
)
from veltrix.ports.notification.channel import Mail
from veltrix.ports.notification.notice_partitions import ACTION_PARTITION
from veltrix.ports.notification.notices import Notice, NoticeStatus
from veltrix.ports.notification.settings import NotificationSettingsStore
from veltrix.services.notification.mail.calendar import with_organizer
from veltrix.services.notification.mail.mime import base64_lines
from veltrix.services.notification.sender import NoMessage

UNREADABLE: Final = NoMessage(NoticeStatus.DEAD, "the stored mail cannot be decrypted")
_decoder = msgspec.msgpack.Decoder(tuple[str, bytes])
# The first group of the next three patterns is kept. The rest of each match is what `with_sender` replaces:
# the From address, the domain of the Message-ID, and the base64 content of a calendar attachment.
_FROM: Final = re.compile(rb"^(From: (?:(?:.|\r\n[ \t])*<)?)[^\s<>]+(?=>?\r$)", re.MULTILINE)
_MESSAGE_ID: Final = re.compile(rb"^(Message-ID:\s+<[^@>]*@)[^>]*", re.MULTILINE)
# Mail text cannot fake a match: boundaries begin with "=_" or "==", which quoted-printable never contains.
_CALENDAR_PART: Final = re.compile(
    rb"(\n--=[_=](?:.+\r\n)+?Content-Type: text/calendar(?:.+\r\n)+\r\n)((?:[\w+/=]+\r\n)+)"
)


def notice_for_direct_mail(action: AdminAction, channel: str) -> Notice:
    """Create the notice for a direct mail.

    The notice's `seq` is the action's number. The action's `target` holds the mail's kind, and its filter
    `wanted` names the thread: the order whose mails must be sent in sequence.
    """
    lifetime_s = spec_of(action.target).lifetime_s
    return Notice(
        id=direct_mail_id(action.seq, channel),
        organizer=action.organizer,
        event="",
        partition=ACTION_PARTITION,
        seq=action.seq,
        kind=action.target or NoticeKind.TEST.value,
        registration="",
        recipient=DIRECT_RECIPIENT,
        channel=channel,
        key_id="",
        created_ms=action.created_ms,
        expires_ms=action.created_ms + lifetime_s * 1000 if lifetime_s else None,
        thread="" if action.wanted is None else action.wanted.registration or "",
    )


async def ids_of_erased_mails(
    notification_settings: NotificationSettingsStore, organizer: str, channels: Sequence[str]
) -> list[str]:
    """Return the notice ids of an organizer's direct mails whose content was deleted, as by an erasure."""
    notice_ids: list[str] = []
    last_seq = 0
    while page := await notification_settings.actions(last_seq, limits.ACTION_PAGE):
        last_seq = page[-1].seq
        for action in page:
            is_own_mail = action.kind is AdminActionKind.DIRECT_MAIL and action.organizer == organizer
            if is_own_mail and not action.payload:
                notice_ids += [direct_mail_id(action.seq, channel) for channel in channels]
    return notice_ids


async def open_direct_mail(
    notification_settings: NotificationSettingsStore, secret_key: bytes, notice: Notice, sender: str
) -> Mail | NoMessage:
    """Return a notice's decrypted mail, or a `NoMessage` with the reason why it cannot be sent."""
    # Read the notice's action, which is the first one after `seq - 1`.
    actions = await notification_settings.actions(after_seq=notice.seq - 1, limit=1)
    if not actions or actions[0].seq != notice.seq or actions[0].kind is not AdminActionKind.DIRECT_MAIL:
        return UNREADABLE
    if not actions[0].payload:
        return NoMessage(NoticeStatus.SUPPRESSED, "it was withdrawn, or the person was erased")
    try:
        decrypted = decrypt_secret(
            actions[0].payload, secret_key, notice.organizer, AdminActionKind.DIRECT_MAIL
        )
        recipient, content = _decoder.decode(decrypted)
    except (DecryptionError, msgspec.DecodeError):
        return UNREADABLE
    # A stored action may hold the address as it was typed.
    return Mail(notice.id, sender, mailable_email(recipient) or recipient, content)


def with_sender(mail: Mail, sender: str) -> Mail:
    """Return a stored mail with another sender address.

    The organizer may have added a mail account while the mail was queued.
    """
    head, _, body = mail.content.partition(b"\r\n\r\n")
    address = sender.encode()
    head = _FROM.sub(lambda match: match[1] + address, head + b"\r\n", count=1)
    head = _MESSAGE_ID.sub(lambda match: match[1] + address.rpartition(b"@")[2], head, count=1)
    body = _CALENDAR_PART.sub(
        lambda part: part[1] + base64_lines(with_organizer(b64decode(part[2]), sender)).encode(), body
    )
    return Mail(mail.notice, sender, mail.recipient, head + b"\r\n" + body)
