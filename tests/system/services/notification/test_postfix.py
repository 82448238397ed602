"""Sending mail and reading bounces through an organizer's own account on a real Postfix and Dovecot."""

from __future__ import annotations

import smtplib

import pytest

from tests.support.messaging.accounts import mail_account_harness, until
from tests.support.notification.postfix import DOMAIN, MAILS_PER_PERIOD, PASSWORD, running_mail_host
from tests.support.platform import order_body
from veltrix.domain import limits


@pytest.fixture(scope="module")
def mail_host():
    with running_mail_host() as started:
        yield started


@pytest.fixture(autouse=True)
def _short_waits(monkeypatch):
    monkeypatch.setattr("veltrix.services.notification.admin_actions.ACTION_POLL_S", 0.1)
    monkeypatch.setattr("veltrix.services.notification.dispatcher.NOTICE_POLL_S", 0.1)
    monkeypatch.setattr("veltrix.foundation.jobs.due_times.JOB_POLL_S", 0.1)
    monkeypatch.setattr(limits, "RELAY_PAUSE_MAX_S", 0.1)
    monkeypatch.setattr(
        "veltrix.features.messaging.bounce_inboxes.IMAP_POLL_MS", round(limits.RETRY_MIN_S * 1000) + 500
    )
    monkeypatch.setattr("veltrix.adapters.smtp.inbox.IMAP_REPORTS_PER_SESSION", 2)
    monkeypatch.setattr("veltrix.services.notification.retry.delay_ms", lambda *_: 300)


async def save_account(harness, mailbox: str, port: int, **overrides):
    address = f"{mailbox}@{DOMAIN}"
    return await harness.save(port=port, sender=address, username=address, password=PASSWORD, **overrides)


def test_the_server_cannot_relay(mail_host):
    """The test server must be unable to deliver mail to other domains."""
    with smtplib.SMTP("127.0.0.1", mail_host.smtp, "client.test") as client:
        client.starttls(context=mail_host.tls)
        client.ehlo()
        client.mail(f"box0@{DOMAIN}")
        assert b"Relay access denied" in client.rcpt("ada@elsewhere.invalid")[1]
    assert "smtp" not in (mail_host.home / "master.cf").read_text().split()


@pytest.mark.parametrize(("port", "first"), [("limited_at_mail", 4), ("limited_at_rcpt", 12)])
async def test_rate_limited_mails_are_delayed_and_arrive_once(mail_host, tmp_path, port, first):
    """`port` names the SMTP port with the rate limit.

    Each case uses its own mailboxes, from number `first` on.
    """
    mailboxes = [f"box{first + number}" for number in range(2 * MAILS_PER_PERIOD)]
    earlier_refusals = mail_host.logs().count("rate limit exceeded")
    async with mail_account_harness(tmp_path, tls=mail_host.tls) as harness:
        event = await harness.platform.open_event()
        (await save_account(harness, "box0", getattr(mail_host, port))).raise_for_status()
        await harness.invite(event, *(f"{name}@{DOMAIN}" for name in mailboxes))
        await harness.until_invitations(event, sent=len(mailboxes))
        await until(lambda: all(len(mail_host.unread(name)) == 1 for name in mailboxes))
    assert mail_host.logs().count("rate limit exceeded") > earlier_refusals


@pytest.mark.parametrize(("mailbox", "security"), [("box1", "tls"), ("box2", "starttls")])
async def test_refusals_and_late_bounces_reach_the_organizer(mail_host, tmp_path, mailbox, security):
    """Bounces are matched although the server replaced the Message-ID.

    The server rejects `unknown` at once. Mails to `left`, `full` and `gone` bounce later, so the organizer's
    inbox has three bounces and its own invitation, which must all stay unread. An address with a full mailbox
    is not blocked.
    """
    imap = {
        "host": "127.0.0.1",
        "port": mail_host.imaps if security == "tls" else mail_host.imap,
        "security": security,
    }
    async with mail_account_harness(tmp_path, tls=mail_host.tls) as harness:
        platform = harness.platform
        event = await harness.platform.open_event()
        wrong_host_response = await save_account(
            harness, mailbox, mail_host.smtp, imap=imap | {"host": "alias.test"}
        )
        assert [error["field"] for error in wrong_host_response.json()["errors"]] == ["/imap/host"]
        (await save_account(harness, mailbox, mail_host.smtp)).raise_for_status()
        await platform.register(event, order_body() | {"contact": {"name": "Ada", "email": f"left@{DOMAIN}"}})
        await harness.invite(event, *(f"{name}@{DOMAIN}" for name in (mailbox, "unknown", "full", "gone")))
        await until(lambda: len(mail_host.unread(mailbox)) == 4)
        await harness.until_invitations(event, sent=3, undeliverable=1)
        (await save_account(harness, mailbox, mail_host.smtp, imap=imap)).raise_for_status()
        await harness.until_invitations(event, sent=1, undeliverable=3)

        async def is_ticket_refused():
            return len((await platform.organizer.get("/v1/notices?status=refused")).json()["items"]) == 4

        await until(is_ticket_refused)
        for name, expected_problem in {
            "unknown": "returned",
            "gone": "returned",
            "left": "returned",
            "full": "",
        }.items():
            assert (
                await platform.service.foundation.deliverability.delivery_problem("acme", f"{name}@{DOMAIN}")
                == expected_problem
            )
        assert await harness.status() == {"state": "working", "waiting": 0}
    assert [b"Message-ID: <replaced@" in mail for mail in mail_host.unread(mailbox)] == [True] * 4
