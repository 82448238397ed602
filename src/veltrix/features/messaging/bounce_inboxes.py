"""Collects bounces from the inboxes of organizers' mail accounts."""

from __future__ import annotations

from contextlib import suppress
from typing import Final

import msgspec

from veltrix.domain.credentials import Signer
from veltrix.features.messaging.bounce_parser import UnusableReport
from veltrix.features.messaging.bounces import BounceHandler
from veltrix.foundation.jobs.due_work import DueWork, Retries
from veltrix.foundation.jobs.stalls import DOCUMENT_KINDS, WorkKind
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.foundation.web.problems import Problem
from veltrix.ports.notification.accounts import AccountFault, InboxPosition, MailAccounts, MailServers
from veltrix.ports.registration import Ports

IMAP_POLL_MS: Final = 120_000

_ID: Final = "inbox"

_KIND: Final = DOCUMENT_KINDS[WorkKind.BOUNCES]


class Inbox(msgspec.Struct):
    """The polling state of an IMAP inbox.

    `login` identifies the inbox that `position` belongs to, and `fault` is the reason why the last read
    failed.
    """

    login: str = ""
    position: InboxPosition = InboxPosition()
    fault: AccountFault | None = None


class BounceInboxes:
    """Polls each organizer's IMAP inbox in the background, and passes bounces to the `BounceHandler`."""

    def __init__(
        self,
        ports: Ports,
        signer: Signer,
        retries: Retries,
        accounts: MailAccounts,
        servers: MailServers,
        handler: BounceHandler,
    ) -> None:
        self._clock = ports.clock
        self._accounts = accounts
        self._servers = servers
        self._handler = handler
        self._records = RecordStore(ports.documents, signer, ports.entropy, _KIND, Inbox)
        self.work = DueWork(WorkKind.BOUNCES, self._records, self._read, retries)

    async def watch(self, organizer: str) -> None:
        """Start polling the inbox of the organizer's mail account."""
        now_ms = self._clock.now_ms()
        await self._records.update(
            organizer,
            _ID,
            lambda inbox: msgspec.structs.replace(inbox or Inbox(), fault=None),
            now_ms,
            due_ms=now_ms,
        )
        self.work.wake()

    async def fault(self, organizer: str) -> AccountFault | None:
        """Return why the last read of the organizer's inbox failed, or None."""
        record = await self._records.get(organizer, _ID)
        return None if record is None else record.value.fault

    async def _read(self, record: Record[Inbox]) -> Record[Inbox] | None:
        """Process one page of reports, and schedule the next poll. `due_ms=0` ends the polling."""
        organizer = record.document.organizer
        inbox = record.value
        account = await self._accounts.find(organizer)
        if account is None or account.imap is None:
            return await self._records.change(record, Inbox(), due_ms=0)
        login = f"{account.imap.host} {account.username}"
        position = inbox.position if inbox.login == login else InboxPosition()
        page = await self._servers.read_reports(account, position)
        now_ms = self._clock.now_ms()
        if isinstance(page, AccountFault):
            return await self._records.change(
                record, Inbox(login, position, page), due_ms=now_ms + IMAP_POLL_MS
            )
        for report in page.reports:
            with suppress(UnusableReport, Problem):  # the inbox also gets reports on mail not sent by Veltrix
                await self._handler.process(report, organizer)
        due_ms = now_ms if page.has_more else now_ms + IMAP_POLL_MS
        return await self._records.change(record, Inbox(login, page.position), due_ms=due_ms)
