"""Deletes the stored copies of mails whose addresses Veltrix has promised not to keep."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.foundation.jobs.due_work import DueWork, Retries
from veltrix.foundation.jobs.stalls import DOCUMENT_KINDS, WorkKind
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.ports.notification.admin_actions import BY_DELETION, AdminAction, AdminActionKind, direct_mail_id
from veltrix.ports.notification.notices import EMAIL, OPEN, UNSENT, NoticeFilter
from veltrix.ports.registration import NotificationPorts, Ports

_KIND: Final = DOCUMENT_KINDS[WorkKind.MAIL_DELETION]
_FIRST_CHECK_MS: Final = 60_000


class MailDeletion:
    def __init__(
        self, ports: Ports, signer: Signer, notification: NotificationPorts, retries: Retries
    ) -> None:
        self._clock = ports.clock
        self._notification = notification
        self._records = RecordStore(ports.documents, signer, ports.entropy, _KIND, tuple[int, ...])
        self.work = DueWork(WorkKind.MAIL_DELETION, self._records, self._delete, retries, concurrency=1)

    async def schedule(self, organizer: str, *actions: int) -> None:
        """Delete the direct mails of these admin actions once they have left, or else after a week."""
        now_ms, record_id = self._clock.now_ms(), f"{min(actions)}-{max(actions)}"
        await self._records.add(
            self._records.new(organizer, record_id, actions, now_ms, due_ms=now_ms + _FIRST_CHECK_MS)
        )

    async def _delete(self, record: Record[tuple[int, ...]]) -> None:
        organizer, created_ms = record.document.organizer, record.document.created_ms
        now_ms, deadline_ms = self._clock.now_ms(), created_ms + limits.SIGN_UP_LINK_DAYS * limits.DAY_MS
        unsent = {direct_mail_id(action, EMAIL): action for action in record.value}
        wanted = NoticeFilter(organizer, ids=tuple(unsent))
        for delivery in await self._notification.deliveries.search(wanted, None, len(unsent)):
            if delivery.status not in OPEN and delivery.shown_status != UNSENT:
                await self._notification.notification_settings.forget_payload(unsent.pop(delivery.notice.id))
        if unsent and now_ms < deadline_ms:
            due_ms = min(deadline_ms, now_ms + max(_FIRST_CHECK_MS, now_ms - created_ms))
            await self._records.change(record, tuple(unsent.values()), due_ms=due_ms)
            return
        for action in unsent.values():
            await self._notification.notification_settings.forget_payload(action)
        await delete_spool_files(self._notification, organizer, unsent, now_ms)
        await self._records.remove(organizer, record.id)


async def delete_spool_files(
    notification: NotificationPorts, organizer: str, notice_ids: Iterable[str], now_ms: int
) -> None:
    """Ask the notification service to delete the files to which it may have written these mails."""
    if ids := tuple(notice_ids):  # a filter without ids would drop all of the organizer's held mails
        wanted = NoticeFilter(organizer, ids=ids)
        await notification.notification_settings.add_action(
            AdminAction(AdminActionKind.DROP, organizer, now_ms, wanted, by=BY_DELETION)
        )
