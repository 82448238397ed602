"""Tests for the final status of notices (queued mails) sent through a local SMTP server that rejects mails or
drops connections.

`mailing()` yields a harness that runs commands, a notification process, and the store of suppressed
addresses. The process queues mails with `plan()`, sends them with `dispatch()`, and does both with `run()`.
Notices are read as (notice, status, attempts, detail).
"""

from __future__ import annotations

import pytest

from tests.support.notification.harness import SIGNER, NoPoster, address_of
from tests.support.notification.mail_faults import mailing, run_retries
from tests.support.notification.mail_server import MailServer
from veltrix.adapters.memory import MemoryNotices
from veltrix.domain.commands import Cancel, Move
from veltrix.formats.encoding.encryption import AddressHashes
from veltrix.ports.notification.notices import NoticeStatus
from veltrix.ports.notification.settings import Reason, Suppression
from veltrix.services.notification.stores import NotificationStores

HASHES = AddressHashes.from_secret(SIGNER.secret)


async def notice_status(harness, registration) -> NoticeStatus:
    """Return the status of the registration's only notice."""
    _, status, _, _ = await harness.only_notice(registration)
    return status


async def test_unknown_mailbox_suppresses_later_notices():
    async with mailing(MailServer(answers={"RCPT": "550 5.1.1 unknown"})) as (harness, process, _):
        event = await harness.event()
        ada = await harness.register(event)
        await harness.publish()
        await process.run()
        assert await notice_status(harness, ada) is NoticeStatus.REFUSED
        await harness.submit(Cancel(ada.id), event)
        await harness.publish()
        await process.run()
        rows = await harness.notices.of_registration(ada.id)
        assert [(status, attempts) for _, status, attempts, _ in rows] == [
            (NoticeStatus.REFUSED, 1),
            (NoticeStatus.SUPPRESSED, 0),
        ]
        *_, suppression_detail = rows[1]
        assert "bounced" in suppression_detail


@pytest.mark.parametrize("reply", ["552 5.2.2 full", "550 5.7.1 spam", "554 5.7.1 no"])
async def test_full_mailbox_or_policy_rejection_does_not_suppress_later_notices(reply):
    server = MailServer(answers={"RCPT": reply})
    async with mailing(server) as (harness, process, _):
        event = await harness.event()
        ada = await harness.register(event)
        await harness.publish()
        await process.run()
        await run_retries(harness, process, days=8)  # a lone rejected mail is retried for days
        server.answers.clear()
        await harness.submit(Move(ada.id, ticket_number=1, ticket_type="stu"), event)
        await harness.publish()
        await process.plan()
        await run_retries(harness, process)
        rows = await harness.notices.of_registration(ada.id)
        assert [status for _, status, _, _ in rows] == [NoticeStatus.REFUSED, NoticeStatus.ACCEPTED]


async def test_unknown_outcome_is_not_retried_in_hold_mode():
    """With `on_unknown = hold`, an operator decides about a mail that may have arrived."""
    server = MailServer(drop="DATA")
    async with mailing(server) as (harness, _, notification_settings):
        notices = harness.notices
        assert isinstance(notices, MemoryNotices)
        process = harness.new_process(
            stores=NotificationStores(notification_settings, notices, notices, NoPoster(), b"k" * 32),
            hold=True,
        )
        ada = await harness.register(await harness.event())
        await harness.publish()
        await process.run()
        server.drop = ""
        await run_retries(harness, process)
        _, status, attempts, _ = await harness.only_notice(ada)
        assert status == NoticeStatus.UNKNOWN
        assert attempts == 1
        assert len(server.accepted) == 1


async def test_suppression_added_after_planning_still_applies():
    server = MailServer()
    async with mailing(server) as (harness, process, notification_settings):
        event = await harness.event()
        ada, bob = await harness.register(event), await harness.register(event, "Bob")
        await harness.publish()
        await process.plan()
        address = HASHES.of("org_1", address_of("Ada"))
        await notification_settings.suppress(
            [Suppression("org_1", address, "*", Reason.MANUAL, harness.clock.ms)]
        )
        await process.dispatch()
        assert await notice_status(harness, ada) is NoticeStatus.SUPPRESSED
        assert await notice_status(harness, bob) is NoticeStatus.ACCEPTED
        assert [recipients for _, recipients, *_ in server.accepted] == [["bob@example.org"]]
