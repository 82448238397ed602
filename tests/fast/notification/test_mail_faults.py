"""Tests for the final status of notices sent through a local SMTP server that rejects mails or drops
connections.
"""

from __future__ import annotations

import pytest

from tests.support.notification.harness import SIGNER, NoPoster, address_of
from tests.support.notification.mail_faults import mailing, run_retries
from tests.support.notification.mail_server import MailServer
from veltrix.adapters.memory import MemoryNotices
from veltrix.domain.commands import Cancel, Move
from veltrix.encoding.encryption import AddressHashes
from veltrix.notification.stores import NotificationStores
from veltrix.ports.notification.notices import NoticeStatus
from veltrix.ports.notification.settings import Reason, Suppression

HASHES = AddressHashes.from_secret(SIGNER.secret)


async def test_unknown_mailbox_suppresses_later_notices():
    async with mailing(MailServer(answers={"RCPT": "550 5.1.1 unknown"})) as (stage, parts, _):
        event = await stage.event()
        ada = await stage.register(event)
        await stage.publish()
        await parts.run()
        assert (await stage.only_notice(ada))[1] is NoticeStatus.REFUSED
        await stage.submit(Cancel(ada.id), event)
        await stage.publish()
        await parts.run()
        rows = await stage.notices.of_registration(ada.id)
        assert [(status, attempts) for _, status, attempts, _ in rows] == [
            (NoticeStatus.REFUSED, 1),
            (NoticeStatus.SUPPRESSED, 0),
        ]
        assert "bounced" in rows[1][3]


@pytest.mark.parametrize("reply", ["552 5.2.2 full", "550 5.7.1 spam", "554 5.7.1 no"])
async def test_full_mailbox_or_policy_rejection_does_not_suppress_later_notices(reply):
    server = MailServer(answers={"RCPT": reply})
    async with mailing(server) as (stage, parts, _):
        event = await stage.event()
        ada = await stage.register(event)
        await stage.publish()
        await parts.run()
        await run_retries(stage, parts, days=8)  # without other mail, only time shows that the account works
        server.answers.clear()
        await stage.submit(Move(ada.id, seat=1, category="stu"), event)
        await stage.publish()
        await parts.plan()
        await run_retries(stage, parts)
        rows = await stage.notices.of_registration(ada.id)
        assert [status for _, status, _, _ in rows] == [NoticeStatus.REFUSED, NoticeStatus.ACCEPTED]


async def test_unknown_outcome_is_not_retried_in_hold_mode():
    """With `on_unknown = hold`, an operator decides about a mail that may have arrived."""
    server = MailServer(drop="DATA")
    async with mailing(server) as (stage, _, notification_settings):
        notices = stage.notices
        assert isinstance(notices, MemoryNotices)
        parts = stage.new_process(
            stores=NotificationStores(notification_settings, notices, notices, NoPoster(), b"k" * 32),
            hold=True,
        )
        ada = await stage.register(await stage.event())
        await stage.publish()
        await parts.run()
        server.drop = ""
        await run_retries(stage, parts)
        _, status, attempts, _ = await stage.only_notice(ada)
        assert (status, attempts, len(server.accepted)) == (NoticeStatus.UNKNOWN, 1, 1)


async def test_suppression_added_after_planning_still_applies():
    server = MailServer()
    async with mailing(server) as (stage, parts, notification_settings):
        event = await stage.event()
        ada, bob = await stage.register(event), await stage.register(event, "Bob")
        await stage.publish()
        await parts.plan()
        address = HASHES.of("org_1", address_of("Ada"))
        await notification_settings.suppress(
            [Suppression("org_1", address, "*", Reason.MANUAL, stage.clock.ms)]
        )
        await parts.dispatch()
        assert (await stage.only_notice(ada))[1] is NoticeStatus.SUPPRESSED
        assert (await stage.only_notice(bob))[1] is NoticeStatus.ACCEPTED
        assert [mail[1] for mail in server.accepted] == [["bob@example.org"]]
