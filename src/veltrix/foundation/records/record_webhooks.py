"""Queues webhooks about records that are stored outside the log, such as series, disputes and invitations.

Each webhook is stored as an admin action (a task for the notification service). The calling feature keeps a
change in its record as pending until the webhook is queued. A crash therefore only repeats the call to
`queue`, which is idempotent.
"""

from __future__ import annotations

from collections.abc import Mapping
from hashlib import blake2b
from typing import Final

import msgspec

from veltrix.formats.encoding.change_webhooks import ChangeData, ChangeKind, RecordChange
from veltrix.foundation.records.change_log import RecordChangeLog
from veltrix.foundation.records.notes import NoteChange
from veltrix.foundation.records.restores import RestoreStore
from veltrix.ports.notification.admin_actions import AdminAction, AdminActionKind
from veltrix.ports.registration import NotificationPorts
from veltrix.ports.system import Clock

_LISTED_KINDS: Final = ("dispute.", "note.", "refund.", "series.")
"""Prefixes of the kinds that also appear in GET /v1/changes. Other kinds are only sent as webhooks."""


class RecordWebhooks:
    def __init__(
        self,
        clock: Clock,
        notification: NotificationPorts,
        change_log: RecordChangeLog,
        restores: RestoreStore,
    ) -> None:
        self._change_log = change_log
        self._restores = restores
        self._clock = clock
        self._settings = notification.notification_settings

    async def endpoints_for(self, organizer: str, *kinds: ChangeKind) -> list[str]:
        """Return the ids of the enabled endpoints that subscribe to one of these kinds."""
        endpoints = await self._settings.endpoints(organizer)
        return [
            endpoint.id for endpoint in endpoints if endpoint.enabled and not endpoint.kinds.isdisjoint(kinds)
        ]

    async def queue(self, kind: ChangeKind, subject: str, idempotency_key: str, data: ChangeData) -> None:
        """Queue a webhook about the record with the id `subject` for all subscribed endpoints.

        The idempotency key distinguishes changes of the same record.
        """
        await self.queue_all(data.organizer, kind, {subject: data}, idempotency_key)

    async def queue_note(self, organizer: str, change: NoteChange) -> None:
        """Report a version of a note once.

        Call this for an unchanged note too, so that a retry completes an interrupted request.
        """
        if change.number and not change.erased:
            data = ChangeData(organizer, change.event)
            await self.queue(ChangeKind.NOTE_CHANGED, change.registration, str(change.number), data)

    async def queue_all(
        self, organizer: str, kind: ChangeKind, changes: Mapping[str, ChangeData], idempotency_key: str = ""
    ) -> None:
        """Queue webhooks for several changes, which are keyed by record id."""
        if not changes:
            return
        # A lost change may have had the same key, so the id also names the last restore.
        suffix = f"-{restore.code}" if (restore := await self._restores.last()) else ""
        changes_by_key: dict[str, RecordChange] = {}
        for subject, data in changes.items():
            key = blake2b(f"{kind} {subject} {idempotency_key}".encode(), digest_size=16).hexdigest()
            changes_by_key[key] = RecordChange(key + suffix, kind, subject, data)
        if kind.startswith(_LISTED_KINDS):
            for key, change in changes_by_key.items():
                await self._change_log.append(key, change)
        endpoint_ids = await self.endpoints_for(organizer, kind)
        if not endpoint_ids:
            return
        actions = list[AdminAction]()
        now_ms = self._clock.now_ms()
        for key, change in changes_by_key.items():
            payload = msgspec.json.encode(change)
            actions += [
                AdminAction(
                    AdminActionKind.WEBHOOK,
                    organizer,
                    now_ms,
                    target=target,
                    payload=payload,
                    request=f"{key} {target}",
                )
                for target in endpoint_ids
            ]
        await self._settings.add_actions(actions)
