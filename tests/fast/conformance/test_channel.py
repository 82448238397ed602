"""Conformance tests for `MailTransport`, which makes one delivery attempt and reports failures without
raising.

The `channel` fixture provides each implementation in turn. A notice id ("ntc_…") identifies a mail, and
`forget` deletes any stored copies of the given mails.
"""

from __future__ import annotations

from tests.support.conformance.adapters import AdapterUnderTest
from veltrix.adapters.memory import MemoryMailbox
from veltrix.ports.notification.channel import Attempt, Mail, MailTransport, SendOutcome

CONTENT = (
    b"From: Conference <conf@example.org>\r\nTo: Anna <anna@example.org>\r\nSubject: You are in\r\n"
    b"Message-ID: <ntc_1@example.org>\r\nMIME-Version: 1.0\r\nContent-Type: text/plain; charset=utf-8\r\n"
    b"Content-Transfer-Encoding: 8bit\r\n\r\nSee you there, J\xc3\xbcrgen.\r\n"
)


def make_mail(notice: str = "ntc_1", recipient: str = "anna@example.org") -> Mail:
    return Mail(notice, "conf@example.org", recipient, CONTENT)


async def test_transport_is_named_email_and_accepts_mail(channel: AdapterUnderTest[MailTransport]):
    assert channel.adapter.name == "email"
    attempt = await channel.adapter.send(make_mail())
    assert attempt.sent is SendOutcome.ACCEPTED
    assert attempt.retry_after_s is None


async def test_the_same_notice_may_be_sent_again(channel: AdapterUnderTest[MailTransport]):
    """A mail is retried when the response to the first attempt is lost."""
    attempts = [await channel.adapter.send(make_mail()) for _ in range(2)]
    assert [attempt.sent for attempt in attempts] == [SendOutcome.ACCEPTED, SendOutcome.ACCEPTED]


async def test_attempt_detail_contains_no_personal_data(channel: AdapterUnderTest[MailTransport]):
    for recipient in ("anna@example.org", "no address at all"):
        attempt = await channel.adapter.send(make_mail("ntc_2", recipient))
        assert recipient not in attempt.detail
        assert "Anna" not in attempt.detail


async def test_forget_accepts_any_ids_and_allows_resending(channel: AdapterUnderTest[MailTransport]):
    await channel.adapter.send(make_mail())
    await channel.adapter.forget(["ntc_1", "ntc_none"])
    await channel.adapter.forget([])
    assert (await channel.adapter.send(make_mail())).sent is SendOutcome.ACCEPTED


async def test_closing_twice_is_harmless(channel: AdapterUnderTest[MailTransport]):
    await channel.adapter.send(make_mail())
    await channel.adapter.close()
    await channel.adapter.close()


async def test_memory_mailbox_returns_scripted_outcomes_then_accepts():
    mailbox = MemoryMailbox()
    later = Attempt(SendOutcome.NOT_SENT, "try later", retry_after_s=3.0)
    mailbox.script(SendOutcome.REFUSED, later, SendOutcome.UNKNOWN)
    attempts = [await mailbox.send(make_mail(f"ntc_{number}")) for number in range(4)]
    assert attempts == [
        Attempt(SendOutcome.REFUSED),
        later,
        Attempt(SendOutcome.UNKNOWN),
        Attempt(SendOutcome.ACCEPTED),
    ]
    assert list(mailbox.sent) == ["ntc_2", "ntc_3"]
    assert len(mailbox.tries) == 4
    await mailbox.forget(["ntc_3"])
    assert list(mailbox.sent) == ["ntc_2"]
