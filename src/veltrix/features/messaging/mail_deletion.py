"""Deletes the stored copies of direct mails whose addresses Veltrix has promised not to keep."""

from __future__ import annotations

from typing import Final

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.foundation.jobs.due_work import DueWork, Retries
from veltrix.foundation.jobs.stalls import DOCUMENT_KINDS, WorkKind
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.ports.notification.settings import NotificationSettingsStore
from veltrix.ports.registration import Ports

_KIND: Final = DOCUMENT_KINDS[WorkKind.MAIL_DELETION]


class MailDeletion:
    def __init__(
        self, ports: Ports, signer: Signer, admin_actions: NotificationSettingsStore, retries: Retries
    ) -> None:
        self._clock = ports.clock
        self._admin_actions = admin_actions
        self._records = RecordStore(ports.documents, signer, ports.entropy, _KIND, tuple[int, ...])
        self.work = DueWork(WorkKind.MAIL_DELETION, self._records, self._delete, retries, concurrency=1)

    async def schedule(self, organizer: str, *actions: int) -> None:
        """Delete the mails of these admin actions in a week."""
        now_ms = self._clock.now_ms()
        due_ms = now_ms + limits.SIGN_UP_LINK_DAYS * limits.DAY_MS
        record_id = f"{min(actions)}-{max(actions)}"
        await self._records.add(self._records.new(organizer, record_id, actions, now_ms, due_ms=due_ms))

    async def _delete(self, record: Record[tuple[int, ...]]) -> None:
        for action in record.value:
            await self._admin_actions.forget_payload(action)
        await self._records.remove(record.document.organizer, record.id)
