"""Test mails, which organizers send to themselves."""

from __future__ import annotations

from dataclasses import replace

import msgspec

from veltrix.adapters.memory import MemoryNotificationSettings
from veltrix.encoding.encryption import encrypt_secret
from veltrix.notification.mail.one_off_mails import is_test_mail, notice_for_test_mail, open_test_mail
from veltrix.ports.notification.admin_actions import AdminAction, AdminActionKind
from veltrix.ports.notification.notices import INVITATION, SIGN_IN, NoticeStatus

KEY = b"s" * 32


async def test_an_order_of_release_0_1_reaches_the_right_domain():
    """It holds the address as it was typed; the mail server gets the domain in ASCII."""
    content = msgspec.msgpack.encode(("me@straße.de", b"Subject: x\r\n\r\n"))
    payload = encrypt_secret(content, KEY, b"n" * 12, "acme", AdminActionKind.DIRECT_MAIL)
    notification_settings, action = (
        MemoryNotificationSettings(),
        AdminAction(AdminActionKind.DIRECT_MAIL, "acme", 1, payload=payload),
    )
    notice = notice_for_test_mail(
        replace(action, seq=await notification_settings.add_action(action)), "email"
    )
    mail = await open_test_mail(notification_settings, KEY, notice, "acme@example.org")
    assert mail.recipient == "me@xn--strae-oqa.de"


async def test_a_withdrawn_mail_is_suppressed_and_a_damaged_one_fails():
    """Revoking an invitation removes its queued mail, which is no failure for the operator to look into."""
    settings, action = (
        MemoryNotificationSettings(),
        AdminAction(AdminActionKind.DIRECT_MAIL, "acme", 1, payload=b"x" * 40),
    )
    notice = notice_for_test_mail(replace(action, seq=await settings.add_action(action)), "email")
    assert (await open_test_mail(settings, KEY, notice, "acme@example.org")).status is NoticeStatus.DEAD
    await settings.forget_payload(notice.seq)
    assert (await open_test_mail(settings, KEY, notice, "acme@example.org")).status is NoticeStatus.SUPPRESSED


async def test_a_mail_to_sign_in_expires_with_its_link():
    """It is no test mail in lists, and is not sent when its link is over. Invitations last longer."""
    action = AdminAction(AdminActionKind.DIRECT_MAIL, "acme", 1_000, seq=1)
    for kind, expires_ms in ((SIGN_IN, 901_000), (INVITATION, None), ("", None)):
        notice = notice_for_test_mail(replace(action, target=kind), "email")
        assert (notice.kind, notice.expires_ms) == (kind or "test", expires_ms)
        assert is_test_mail(notice)
