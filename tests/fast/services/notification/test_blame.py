"""Tests for attributing an SMTP rejection either to the sending account, which pauses all mail, or to the
single mail, which is then refused.

`create_mail_provider(step, reply)` fakes a server that answers this SMTP step with `reply(recipient number)`,
where "" accepts the mail. `register(n)` queues n mails, and `wait(n, step_s)` advances the clock n times
while sending the mails that are due.
"""

from __future__ import annotations

import pytest

from tests.support.notification.provider import create_mail_provider
from tests.support.notification.smtp import plain_mail
from veltrix.adapters.smtp.answers import SmtpReply, classify_refusal

pytestmark = pytest.mark.extended

ACCOUNT_REJECTIONS = [
    "554 5.7.1 <ada@example.org>: Relay access denied",
    "454 4.7.1 <ada@example.org>: Relay access denied",
    "550 5.7.1 <ada@example.org>... Relaying denied",
    "550 relay not permitted",
    "550 5.7.1 Unable to relay",
    "553 5.7.1 <no-reply@example.org>: Sender address rejected: not logged in",
    "450 4.1.8 the sender's domain is not found",
    "550 5.1.7 no such sender",
    "554 Message rejected: Email address is not verified. The following identities failed",
    "554 Message rejected: Sending paused for this account.",
    "454 Throttling failure: Daily message quota exceeded.",
    "550 5.4.5 Daily user sending limit exceeded. For more information on Gmail",
    "550 5.4.5 Daily sending quota exceeded. pw9sm377827lbb.2 - gsmtp",
    "550 5.7.1 Daily SMTP relay limit exceeded for customer.",
    "550 5.7.60 SMTP; Client does not have permissions to send as this sender",
    "554 5.2.252 SendAsDenied; a@example.org not allowed to send as b@example.org",
    "550 The from address does not match a verified Sender Identity. Mail cannot be sent",
    "502 5.7.0 Your SMTP account is not yet activated. Please contact us",
    "550 Domain example.org has exceeded the max emails per hour (3/2 (150%)) allowed.",
    "554 5.2.0 STOREDRV.Submission.Exception:SubmissionQuotaExceededException",
    "550 5.1.90 You have reached your daily limit for message recipients",
    "450 Requested mail action not taken: mailbox unavailable\nMail send limit exceeded.",
    "550 5.1.0 <no-reply@tickets.example>: User unknown in virtual mailbox table",
    "550 No Such User Here\nSender verify failed",
    "450 4.7.1 <ada@example.org>: Recipient address rejected: Policy Rejection- Quota Exceeded",
    "451 4.3.0 Mail server temporarily rejected message",
    "554 Kontingent erschöpft",
]
SINGLE_MAIL_REJECTIONS = [
    "550 5.1.1 <eve@evil.test>: Recipient address rejected: mx said: 554 Relay access denied",
    "550 5.7.1 <relay access denied>: Recipient address rejected: Access denied",
    "552 5.2.2 The email account that you tried to reach is over quota",
    "550 5.2.1 The email account that you tried to reach is disabled",
    "554 delivery error: This account has been disabled or discontinued",
    "550 5.1.1 <ada@example.org>: Recipient address rejected: account suspended",
    "552 5.2.2 <ada@example.org>: Mailbox quota exceeded",
    "554 5.7.1 Message rejected: it looks like spam",
    "550 5.7.1 mx.evil.test said: 550 5.4.5 Daily user sending limit exceeded",
    "550 5.1.1 <a@evil.test>: mx said: Message rejected: Email address is not verified",
]
both_steps = pytest.mark.parametrize("step", ["RCPT", "content"])


@pytest.mark.parametrize(
    ("step", "reply"),
    [
        *((step, reply) for reply in ACCOUNT_REJECTIONS for step in ("RCPT", "content")),
        ("content", "554 5.2.2 mailbox full; STOREDRV.Submission.Exception:QuotaExceededException"),
    ],
)
async def test_all_mails_wait_while_the_account_is_at_fault(step, reply):
    """The outage lasts longer than the mails' retry schedule."""
    provider = await create_mail_provider(step, lambda _: reply)
    await provider.register(4)
    await provider.wait(20, step_s=5 * 3600)
    assert await provider.statuses() == {"pending": 4}
    assert await provider.is_paused() is True
    provider.reply = lambda _: ""
    await provider.wait(3, step_s=3600)
    assert await provider.statuses() == {"accepted": 4}
    assert await provider.is_paused() is False


@both_steps
@pytest.mark.parametrize("reply", SINGLE_MAIL_REJECTIONS)
async def test_single_rejections_refuse_those_mails_without_pausing_the_account(step, reply):
    provider = await create_mail_provider(step, lambda number: reply if number % 2 else "")
    await provider.register(9)
    await provider.wait(3, step_s=150)
    assert await provider.statuses() == {"accepted": 5, "refused": 4}
    assert await provider.is_paused() is False


async def test_a_limit_that_is_reached_twice_within_seconds_loses_no_mail():
    """The provider's per-minute limit resets after the rejection, and new mail exhausts it again before
    the retry.
    """
    provider = await create_mail_provider("RCPT", lambda number: "" if number else "550 5.7.1 no")
    await provider.register(4)
    await provider.wait(5, step_s=10)
    provider.reply = lambda _: ""
    await provider.wait(1, step_s=150)
    assert await provider.statuses() == {"accepted": 4}


async def test_lone_rejected_mail_is_retried_for_a_day_and_then_refused():
    """Without other mails, a bad mail cannot be distinguished from a daily sending limit."""
    provider = await create_mail_provider("content", lambda _: "554 5.2.0 no")
    await provider.register(1)
    await provider.wait(6 * 24, step_s=600)
    assert await provider.statuses() == {"pending": 1}
    assert await provider.is_paused() is False
    await provider.wait(6, step_s=3600)
    assert await provider.statuses() == {"refused": 1}


async def test_consecutive_bad_addresses_do_not_pause_the_account_permanently():
    provider = await create_mail_provider("RCPT", lambda number: "550 5.7.1 no" if number < 3 else "")
    for count in (3, 1, 1, 1):
        await provider.register(count)
        await provider.wait(12, step_s=600)
    assert await provider.statuses() == {"accepted": 3, "refused": 3}
    assert await provider.is_paused() is False


@pytest.mark.parametrize("processes", [1, 2])
@pytest.mark.parametrize("gap_s", [20, 170, 500])
async def test_a_rolling_limit_loses_no_mail(gap_s, processes):
    """The provider accepts occasional mails between its rejections."""

    def reply(_: int) -> str:
        return "554 5.2.0 no" if provider.accepted_within(3600) >= 5 else ""

    provider = await create_mail_provider("content", reply, processes)
    for _ in range(30):
        await provider.register(1)
        await provider.wait(gap_s // 10, step_s=10)
    await provider.wait(200, step_s=300)
    assert await provider.statuses() == {"accepted": 30}


@pytest.mark.parametrize("text", ["5.1.1 sender@example.org is unknown", "no such user", "5.1.10 null MX"])
def test_unknown_mailbox_bounces_immediately(text):
    attempt = classify_refusal(
        "RCPT", SmtpReply(code=550, raw_text=text.encode()), plain_mail(recipient="sender@example.org")
    )
    assert (attempt.bounced, attempt.ambiguous) == (True, False)
