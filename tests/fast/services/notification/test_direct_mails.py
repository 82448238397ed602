"""Tests for direct mails, such as sign-in links, which the registration service renders and queues for the
notification service to send.

The queue entry is an `AdminAction` with the encrypted mail as its payload. A notice tracks the delivery, and
`DEAD` means that it failed for good.
"""

from __future__ import annotations

from dataclasses import replace
from email import message_from_bytes, policy
from email.message import EmailMessage

import msgspec
import pytest

from tests.support.notification.harness import SENDER, TEXTS
from tests.support.notification.mails import event
from veltrix.adapters.memory import MemoryNotificationSettings
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.formats.encoding.encryption import encrypt_secret
from veltrix.ports.branding import Branding
from veltrix.ports.notification.admin_actions import AdminAction, AdminActionKind
from veltrix.ports.notification.channel import Mail
from veltrix.ports.notification.notices import NoticeStatus
from veltrix.ports.notification.previews import CalendarEntry, Letter
from veltrix.services.notification.mail.direct_mails import (
    notice_for_direct_mail,
    open_direct_mail,
    with_sender,
)
from veltrix.services.notification.mail.previews import TemplatePreviews

ENCRYPTION_KEY = b"s" * 32


async def test_mail_queued_by_release_0_1_is_sent_to_the_ascii_domain():
    """Release 0.1 stored the address as it was typed."""
    content = msgspec.msgpack.encode(("me@straße.de", b"Subject: x\r\n\r\n"))
    payload = encrypt_secret(
        content, ENCRYPTION_KEY, nonce=b"n" * 12, owner="acme", name=AdminActionKind.DIRECT_MAIL
    )
    notification_settings = MemoryNotificationSettings()
    action = AdminAction(AdminActionKind.DIRECT_MAIL, "acme", created_ms=1, payload=payload)
    notice = notice_for_direct_mail(
        replace(action, seq=await notification_settings.add_action(action)), "email"
    )
    mail = await open_direct_mail(notification_settings, ENCRYPTION_KEY, notice, "acme@example.org")
    assert mail.recipient == "me@xn--strae-oqa.de"


async def test_a_withdrawn_mail_is_suppressed_and_a_damaged_one_fails():
    """Revoking an invitation removes its queued mail, which must not show up as a failure."""
    settings = MemoryNotificationSettings()
    action = AdminAction(AdminActionKind.DIRECT_MAIL, "acme", created_ms=1, payload=b"x" * 40)
    notice = notice_for_direct_mail(replace(action, seq=await settings.add_action(action)), "email")
    assert (
        await open_direct_mail(settings, ENCRYPTION_KEY, notice, "acme@example.org")
    ).status is NoticeStatus.DEAD
    await settings.forget_payload(notice.seq)
    assert (
        await open_direct_mail(settings, ENCRYPTION_KEY, notice, "acme@example.org")
    ).status is NoticeStatus.SUPPRESSED


async def test_sign_in_mail_expires_with_its_link_and_other_direct_mails_do_not():
    """A sign-in link is valid for 15 minutes (900,000 ms). A direct mail without a kind is a test mail."""
    action = AdminAction(AdminActionKind.DIRECT_MAIL, "acme", created_ms=1_000, seq=1)
    for kind, expires_ms in ((NoticeKind.SIGN_IN, 901_000), (NoticeKind.INVITATION, None), ("", None)):
        # The queue entry stores the mail's kind as its `target`.
        notice = notice_for_direct_mail(replace(action, target=kind), "email")
        assert (notice.kind, notice.expires_ms) == (kind or "test", expires_ms)
        assert notice.is_direct


def calendar_attachments(content: bytes) -> list[bytes]:
    """Return the mail's calendar files with their lines unfolded."""
    parts = message_from_bytes(content, policy=policy.default).iter_attachments()
    return [part.get_payload(decode=True).replace(b"\r\n ", b"") for part in parts]


def in_the_format_of_release_0_8(content: bytes) -> bytes:
    mail = EmailMessage(policy=policy.SMTP)
    mail.set_content("Text", cte="quoted-printable")
    for file in calendar_attachments(content):
        mail.add_attachment(file, "text", "calendar", filename="1.ics", params={"method": "REQUEST"})
    return mail.as_bytes()


# `bytes` leaves the mail in the current format.
@pytest.mark.parametrize("to_stored_format", [bytes, in_the_format_of_release_0_8])
def test_changing_the_sender_rewrites_calendar_attachments(to_stored_format):
    """The body text imitates a calendar part, and must not be mistaken for one."""
    entries = [CalendarEntry(event(), uid, sequence=1) for uid in "ab"]
    text = "\n--=_veltrix_mixed\nContent-Type: text/calendar; x\n\nHello\n"
    # The organizer's name is long enough to fold its calendar line, and imitates the address's prefix.
    branding = Branding("Töpferei mailto: " * 5)
    letter = Letter("Subject", text, text, "en", "Ada", entries, branding)
    queued, expected = (
        TemplatePreviews(SENDER, TEXTS).letter(
            replace(letter, sender=sender), "ada@example.org", "ltr_1", created_ms=0
        )
        for sender in ("", "box@club.example")
    )
    sent = with_sender(Mail("ntc_1", "", "ada@example.org", to_stored_format(queued)), "box@club.example")
    assert (
        calendar_attachments(sent.content) == calendar_attachments(expected) != calendar_attachments(queued)
    )
